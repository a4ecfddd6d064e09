package web

import (
	"fmt"
	"html"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
)

// customerCase is the outage of d0.test's incoming mail, which a case of TestCustomerTexts changes.
type customerCase struct {
	st                *api.Status
	in                *api.Incident
	internal, out, mx *api.Service
}

func (c customerCase) alsoAffect(s *api.Service) {
	s.State = api.Down
	s.Condition = verdict.Stuck
	s.Incident = c.in.ID
	c.in.Services = append(c.in.Services, s.Name)
}

func (c customerCase) close(m api.Mail) {
	c.mx.State = api.Up
	c.mx.Incident = ""
	c.in.State = api.IncidentClosed
	c.in.Closed = c.st.Now
	c.count(m)
	c.in.Final, c.in.Settled = true, m.Lost > 0
}

func (c customerCase) count(m api.Mail) {
	c.in.Tally = api.Tally{Mail: m, MailByService: map[string]api.Mail{c.in.Services[0]: m}}
	c.in.MailUntil = c.in.Onset.Add(time.Minute)
}

var customerCases = []struct {
	name   string
	change func(customerCase)
}{
	{"incoming mail is stuck", func(customerCase) {}},
	{"incoming and outgoing mail is stuck", func(c customerCase) { c.alsoAffect(c.out) }},
	{"all mail is stuck", func(c customerCase) { c.alsoAffect(c.out); c.alsoAffect(c.internal) }},
	{"internal mail is unknown", func(c customerCase) { c.internal.State = api.NotConfirmed }},
	{"mail is refused", func(c customerCase) {
		c.mx.Condition = verdict.Refused
		c.in.Mail = api.Mail{Sent: 9, Failed: 9}
	}},
	{"the mailbox cannot be read", func(c customerCase) {
		c.alsoAffect(c.internal)
		c.mx.Condition, c.internal.Condition, c.in.OnlyUnreadable = verdict.Unreadable, verdict.Unreadable, true
	}},
	{"two faults at once", func(c customerCase) {
		c.alsoAffect(c.out)
		c.out.Condition = verdict.Refused
	}},
	{"a share of the mail vanishes", func(c customerCase) {
		c.mx.State = api.Degraded
		c.mx.Condition = verdict.PartlyFailing
		c.mx.Extent = api.ExtentSome
		c.in.Mail = api.Mail{Sent: 9, OnTime: 6, Missing: 3}
	}},
	{"too short for an alert", func(c customerCase) { c.in.Alerts = 0 }},
	{"working again", func(c customerCase) {
		c.mx.State = api.Recovering
		c.count(api.Mail{Sent: 9, Delayed: 7, Awaited: 2, Longest: time.Minute})
	}},
	{"over, and all has arrived", func(c customerCase) { c.close(api.Mail{Sent: 9, Delayed: 9, Longest: time.Minute}) }},
	{"over, with a backlog", func(c customerCase) { c.close(api.Mail{Sent: 61, Delayed: 12, Missing: 49}) }},
	{"over, with a backlog and refusals", func(c customerCase) { c.close(api.Mail{Sent: 9, Failed: 4, Missing: 5}) }},
	{"over, and the mail may have bounced", func(c customerCase) {
		c.close(api.Mail{Sent: 9, Missing: 9})
		c.in.Backlogs = map[string]api.Backlog{c.mx.Name: {From: c.in.Onset, Until: c.in.Closed, Accepted: 9, MayHaveBounced: true}}
	}},
	{"over, and only one region was refused and misses mail", func(c customerCase) {
		c.close(api.Mail{Sent: 30, Delayed: 20, Failed: 4, Missing: 6, Longest: time.Minute})
		c.in.Votes.Ballots = []vote.Row{{Region: "eu"}, {Region: "us"}, {Region: "ap"}}
		c.in.MailByRegion = map[string]api.Mail{"ap": {Sent: 10, Failed: 4, Missing: 6}}
	}},
	{"over, and one is missing", func(c customerCase) { c.close(api.Mail{Sent: 9, OnTime: 8, Missing: 1}) }},
	{"over for eight days, and mail is lost", func(c customerCase) {
		c.in.Onset = c.in.Onset.AddDate(0, 0, -8)
		c.close(api.Mail{Sent: 9, Lost: 9})
		c.in.Closed = c.in.Closed.AddDate(0, 0, -8)
	}},
	{"the monitor cannot test", func(c customerCase) {
		c.mx.State = api.Blind
		c.st.Incidents = nil
	}},
	{"mail that has never worked arrives late", func(c customerCase) {
		c.mx.State, c.mx.Since, c.mx.LastArrival = api.Unknown, c.st.Now.Add(-time.Hour), c.st.Now
		c.st.Incidents = nil
	}},
}

// TestCustomerTexts compares the public page, the feed and the draft of an update in all cases with
// testdata/customer.golden. With -update it rewrites the file.
func TestCustomerTexts(t *testing.T) {
	tags := regexp.MustCompile(`</?span[^>]*>|<svg.*?</svg>`)
	texts := regexp.MustCompile(`>([^<]*[^<\s][^<]*)<`)

	var got strings.Builder
	write := func(label, markup string) {
		var parts []string
		for _, m := range texts.FindAllStringSubmatch(tags.ReplaceAllString(markup, ""), -1) {
			parts = append(parts, strings.TrimSpace(html.UnescapeString(m[1])))
		}
		if parts != nil {
			fmt.Fprintf(&got, "%-7s%s\n", label, strings.Join(parts, "\n       "))
		}
	}

	for _, c := range customerCases {
		f := withGoodVotes(domainOutage(1), 0)
		st := &f.status
		st.Cluster = "monitor-3f9a2c"
		in := &st.Incidents[0]
		in.Mail = api.Mail{Sent: 9, Missing: 5, Awaited: 4}
		c.change(customerCase{st, in, &st.Services[0], &st.Services[1], &st.Services[2]})

		opt := Options{Services: map[string]ServiceInfo{}}
		for _, s := range st.Services {
			opt.Services[s.Name] = ServiceInfo{Domain: "d0.test", DomainName: "d0.test"}
		}
		_, page, _ := get(t, PublicHandler(f, opt), "/")
		_, feed, _ := get(t, PublicHandler(f, opt), "/feed.atom")
		wantTexts(t, "public page when "+c.name, page, []string{">Email status: d0.test</b>"}, st.Cluster)

		fmt.Fprintf(&got, "\n== %s\n", c.name)
		write("page", regexp.MustCompile(`(?s)<h1>.*?</section>`).FindString(page))
		write("feed",
			html.UnescapeString(strings.Join(regexp.MustCompile(`<entry>\s*<title>.*|<content.*`).FindAllString(feed, -1), "")))
		if st.Incidents != nil {
			fmt.Fprintf(&got, "draft  %s\n", draftUpdate(*st, *in))
		}
	}

	const path = "testdata/customer.golden"
	if *update {
		os.WriteFile(path, []byte(got.String()), 0o644)
	}
	want, _ := os.ReadFile(path)
	if diff := cmp.Diff(string(want), got.String()); diff != "" {
		t.Errorf("texts differ from %s; run with -update if this is meant (-want +got):\n%s", path, diff)
	}
}

func TestTheLastWordIsOnlyForItsDomains(t *testing.T) {
	const automatic, written = "may still be waiting", "That mail has bounced."
	f := domainOutage(2)
	st := &f.status
	in := &st.Incidents[0]
	in.Services = []string{"d0.test-inbound", "d1.test-inbound"}
	in.State, in.Closed = api.IncidentClosed, st.Now.Add(-time.Second)
	in.Backlogs = map[string]api.Backlog{in.Services[0]: {Accepted: 7}, in.Services[1]: {Accepted: 9}}

	opt := Options{Services: map[string]ServiceInfo{}}
	for i, s := range st.Services {
		st.Services[i] = api.Service{Name: s.Name, State: api.Up, Path: s.Path}
		opt.Services[s.Name] = ServiceInfo{Domain: s.Domain(), DomainName: s.Domain()}
	}
	f.updates = []api.Remark{{ID: "a", Incident: in.ID, At: st.Now, Services: in.Services[:1], Text: written}}

	for path, c := range map[string]struct{ wanted, unwanted []string }{
		"/":                 {[]string{written, automatic, "none of our 9"}, nil},
		"/domains/d0.test/": {[]string{written, "Please read our update", `class="hero slow"`}, []string{automatic}},
		"/domains/d1.test/": {[]string{automatic}, []string{written}},
	} {
		_, page, _ := get(t, PublicHandler(f, opt), path)
		wantTexts(t, path, page, c.wanted, c.unwanted...)
	}
}

func TestThePublicViewSaysEachSentenceOnce(t *testing.T) {
	f := domainOutage(1)
	in := f.status.Incidents[0]
	in.State, in.Closed = api.IncidentClosed, f.status.Now.Add(-time.Second)
	in.Backlogs = map[string]api.Backlog{in.Services[0]: {Accepted: 7}}
	earlier := in
	earlier.ID += "0"
	earlier.Backlogs = map[string]api.Backlog{in.Services[0]: {Accepted: 9}}
	f.status.Incidents = []api.Incident{in, earlier}

	_, page, _ := get(t, PublicHandler(f, Options{}), "/")
	for _, text := range []string{"none of our 7", "none of our 9", "It may then arrive twice."} {
		if n := strings.Count(page, text); n != 1 {
			t.Errorf("the page says %q %d times:\n%s", text, n, page)
		}
	}
}
