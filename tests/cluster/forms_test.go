//go:build !race

package cluster

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/html"

	"mailquorum/coordinator/web"
	"mailquorum/internal/api"
	"mailquorum/tests/fake/mailsim"
)

// This file uses the links and forms of a service provider's pages as a browser does.

// spreadsWithin is the time in which a remark reaches all coordinators, and their public views are rendered anew.
const spreadsWithin = 15 * time.Second

// providerFile has n customers behind one gateway. It lacks the controls, which only cost CPU time here.
func providerFile(n int) string {
	return edited(CustomersFile(n), `controls: ["tls://control-1.test", "tls://control-2.test", "tls://control-3.test"]`+"\n", "")
}

// atProvider runs a tale on one host.
func atProvider(t *testing.T, file string, tale func(b *bubble)) {
	onOneHost(t, file, func(b *bubble, _ *Host) { tale(b) })
}

func viewOf(customer int) string { return "/public/domains/" + CustomerDomain(customer) + "/" }

// documentsOf returns the page, the feed and the JSON of a customer's public view.
func documentsOf(customer int) []string {
	view := viewOf(customer)
	return []string{view, view + "feed.atom", view + "api/v2/summary.json"}
}

// browse sends a request of ann's browser, and returns the page. Unlike askAsAnn, it accepts a refusal.
func (b *bubble) browse(path string, form url.Values) (status int, page *html.Node) {
	b.Helper()
	w := b.sendAsAnn(path, form)
	page, err := html.Parse(w.Body)
	b.must(err)
	return w.Code, page
}

func (b *bubble) sendAsAnn(path string, form url.Values) *httptest.ResponseRecorder {
	r := httptest.NewRequest("GET", "http://localhost"+path, strings.NewReader(form.Encode()))
	if form != nil {
		r.Method = "POST"
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}

	w := httptest.NewRecorder()
	b.Hosts[measured].Parts().Handler.ServeHTTP(w, web.WithUser(r, "ann"))
	return w
}

func attributeOf(n *html.Node, name string) (value string, ok bool) {
	for _, a := range n.Attr {
		if a.Key == name {
			return a.Val, true
		}
	}
	return "", false
}

func textOfNode(n *html.Node) (text string) {
	for part := range n.Descendants() {
		if part.Type == html.TextNode {
			text += part.Data
		}
	}
	return text
}

// resolveLink returns the path and the query to which a link on a page leads.
func (b *bubble) resolveLink(page, link string) string {
	b.Helper()
	base, err := url.Parse(page)
	b.must(err)
	target, err := base.Parse(link)
	b.must(err)
	return target.RequestURI()
}

// follow returns where the first link leads whose text matches a pattern.
func (b *bubble) follow(path, pattern string) string {
	b.Helper()
	_, page := b.browse(path, nil)
	for n := range page.Descendants() {
		if link, _ := attributeOf(n, "href"); n.Data == "a" && regexp.MustCompile(pattern).MatchString(textOfNode(n)) {
			return b.resolveLink(path, link)
		}
	}
	b.Fatalf("%s has no link %q:\n%s", path, pattern, b.readText(path))
	return ""
}

// filledForm is a form with the values that a browser would send.
type filledForm struct {
	action string
	values url.Values
}

// fillIn loads a page, and types a text into the form with an ID. All other fields stay as the page has them.
func (b *bubble) fillIn(path, id, text string) filledForm {
	b.Helper()
	_, page := b.browse(path, nil)
	for n := range page.Descendants() {
		if own, _ := attributeOf(n, "id"); n.Data == "form" && own == id {
			action, _ := attributeOf(n, "action")
			f := filledForm{b.resolveLink(path, action), readFields(n)}
			if text != "" {
				f.values.Set("text", text)
			}
			return f
		}
	}
	b.Fatalf("%s has no form %q", path, id)
	return filledForm{}
}

// readFields returns what a form sends with its first button.
func readFields(form *html.Node) url.Values {
	values, hasButton := url.Values{}, false
	for n := range form.Descendants() {
		name, _ := attributeOf(n, "name")
		value, _ := attributeOf(n, "value")
		kind, _ := attributeOf(n, "type")
		_, isChecked := attributeOf(n, "checked")

		switch {
		case name == "":
		case n.Data == "select":
			values.Add(name, chosenOption(n))
		case n.Data == "button" && !hasButton:
			values.Add(name, value)
			hasButton = true
		case n.Data == "input" && (isChecked || kind != "checkbox" && kind != "radio"):
			values.Add(name, value)
		}
	}
	return values
}

func chosenOption(list *html.Node) (value string) {
	isFirst := true
	for n := range list.Descendants() {
		if _, isChosen := attributeOf(n, "selected"); n.Data == "option" && (isFirst || isChosen) {
			value, _ = attributeOf(n, "value")
			isFirst = false
		}
	}
	return value
}

// submit sends a form, which must be taken. It returns the page to which that leads.
func (b *bubble) submit(f filledForm) (next string) {
	b.Helper()
	w := b.sendAsAnn(f.action, f.values)
	if w.Code >= http.StatusBadRequest {
		b.Fatalf("%s answers %d: %s", f.action, w.Code, w.Body)
	}
	return b.resolveLink(f.action, w.Header().Get("Location"))
}

// updateFormOf returns the page to which a customer's own page leads the operator who wants to tell its users.
func (b *bubble) updateFormOf(customer int) string {
	b.Helper()
	return b.follow("/?domain="+CustomerDomain(customer), `(?i)tell (the|your) users`)
}

func (b *bubble) awaitStuckInPublic(customer int) {
	b.Helper()
	b.within(30*time.Minute, "the outage on "+viewOf(customer), func() bool {
		return regexp.MustCompile(`<h1>[^<]*stuck`).MatchString(b.askAsAnn(measured, viewOf(customer), nil))
	})
}

// wantTimes fails the test unless each of some documents has a text n times.
func (b *bubble) wantTimes(when string, n int, text string, paths ...string) {
	b.Helper()
	for _, path := range paths {
		if got := strings.Count(b.askAsAnn(measured, path, nil), text); got != n {
			b.Errorf("%s, %s has %q %d times, want %d", when, path, text, got, n)
		}
	}
}

// A double click, or a phone that sends the form again.
func TestAFormThatIsSentTwicePublishesOnce(t *testing.T) {
	const update, announcement = "We have called the provider.", "Outlook cannot connect."
	atProvider(t, providerFile(1), func(b *bubble) {
		b.Gateway.Set(mailsim.Hold)
		b.awaitStuckInPublic(1)

		for _, f := range []filledForm{
			b.fillIn(b.updateFormOf(1), "update", update),
			b.fillIn("/act/", "announcement", announcement),
		} {
			b.submit(f)
			time.Sleep(1200 * time.Millisecond)
			b.submit(f)
		}
		time.Sleep(spreadsWithin)
		b.wantTimes("after a double click", 1, update, documentsOf(1)...)
		b.wantTimes("after a double click", 1, announcement, documentsOf(1)...)
	})
}

// A person may say the same again later.
func TestTheSameUpdateCanBePublishedAgainLater(t *testing.T) {
	const update = "There is no news yet."
	atProvider(t, providerFile(1), func(b *bubble) {
		b.Gateway.Set(mailsim.Hold)
		b.awaitStuckInPublic(1)
		for range 2 {
			b.submit(b.fillIn(b.updateFormOf(1), "update", update))
			time.Sleep(15 * time.Minute)
		}
		b.wantTimes("after two updates", 2, update, documentsOf(1)...)
	})
}

// A proxy sends the second click to another host, before or after that has heard of the first.
func TestAFormHasOneEffectAtWhicheverHost(t *testing.T) {
	inBubble(t, providerFile(1), func(b *bubble) {
		b.Gateway.Set(mailsim.Hold)
		b.awaitStuckInPublic(1)

		const act = "/act/" + firstOutage
		forms := []filledForm{
			b.fillIn(act, "update", "An update."), b.fillIn(act, "note", "A note."),
			b.fillIn("/act/", "announcement", "An announcement."), b.fillIn("/act/", "silence", "A silence."),
		}
		time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(2*time.Second - time.Millisecond)))
		for i, region := range b.Regions() { // the first two are in different seconds
			for _, f := range forms {
				b.askAsAnn(region, f.action, f.values)
			}
			time.Sleep([]time.Duration{2 * time.Millisecond, time.Minute, 0}[i])
		}

		b.Gateway.Release()
		b.within(30*time.Minute, "the close", func() bool { return b.firstOutageAt(measured).Final })
		time.Sleep(5 * time.Minute) // the hosts agree on one version of the incident
		for _, region := range b.Regions() {
			for path, texts := range map[string][]string{
				viewOf(1):                   {"An update.", "An announcement."},
				"/incidents/" + firstOutage: {"An update.", "A note.", "A silence."},
			} {
				for _, text := range texts {
					if n := strings.Count(b.askAsAnn(region, path, nil), text); n != 1 {
						b.Errorf("%s at %s has %q %d times, want once", path, region, text, n)
					}
				}
			}
		}
	})
}

func TestTheLimitOfATextCountsCharacters(t *testing.T) {
	atProvider(t, providerFile(1), func(b *bubble) {
		longest := strings.Repeat("停", 1998) + "\n止"
		b.submit(b.fillIn("/act/", "announcement", strings.Replace(longest, "\n", "\r\n", 1)))
		time.Sleep(spreadsWithin)
		b.wantTimes("at the limit", 1, longest, viewOf(1))

		f := b.fillIn("/act/", "announcement", longest+"!")
		status, page := b.browse(f.action, f.values)
		text := textOfNode(page)
		if status != http.StatusBadRequest || !strings.Contains(text, "2001 characters") || !strings.Contains(text, longest+"!") {
			b.Errorf("one character more gets status %d, want 400 with the reason and the text: %s", status, text)
		}
	})
}

func TestASilenceCanBeShortenedAndEnded(t *testing.T) {
	atProvider(t, providerFile(1), func(b *bubble) {
		b.Gateway.Set(mailsim.Hold)
		b.awaitStuckInPublic(1)
		clock := func(d time.Duration) string { return time.Now().UTC().Add(d).Format("15:04") + " UTC" }
		send := func(path, id, length string) (confirmation string) {
			f := b.fillIn(path, id, "")
			f.values.Set("for", length)
			return b.readText(b.submit(f))
		}
		want := func(what, page, words string, silences int) {
			b.Helper()
			if n := len(b.coordinator(measured).Status().Silences); !strings.Contains(page, words) || n != silences {
				b.Errorf("%s: want %q and %d silences, got %d:\n%s", what, words, silences, n, page)
			}
			time.Sleep(2 * time.Minute)
		}

		want("an hour", send("/act/", "silence", "1h"), "until "+clock(time.Hour), 1)
		stale := b.fillIn("/act/", "end-"+b.coordinator(measured).Status().Silences[0].ID, "")
		want("half an hour", send("/act/", "silence", "30m"), "until "+clock(30*time.Minute), 1)
		want("a stale tab", b.readText(b.submit(stale)), "already ended", 1)

		// Another person's silence is not cut short by chance, but by its own form.
		bobs, err := b.coordinator(measured).AddRemark(api.Remark{
			Kind: api.Silence, Author: "bob", Text: "migration", Until: time.Now().Add(4 * time.Hour)})
		b.must(err)
		want("within bob's", send("/act/", "silence", "10m"), "stay off until "+clock(4*time.Hour)+", because of the silence by bob", 2)
		want("changing bob's", send(b.follow("/", "End or change it"), "change-"+bobs.ID, "20m"), "until "+clock(20*time.Minute), 2)

		for _, q := range b.coordinator(measured).Status().Silences {
			b.submit(b.fillIn("/act/", "end-"+q.ID, ""))
		}
		want("the end", b.readText("/"), "", 0)
		for _, path := range []string{"/incidents/" + firstOutage, "/reports/" + firstOutage} {
			b.wantText(path, "(silence by bob): migration", "ann ended the silence.")
		}
	})
}
