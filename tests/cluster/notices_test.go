//go:build !race

package cluster

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"mailquorum/coordinator/report"
	"mailquorum/internal/api"
	"mailquorum/tests/fake/graphtest"
	"mailquorum/tests/fake/mailsim"
)

// statuspage answers with a Statuspage's summary, or fails while it has none.
type statuspage struct{ summary atomic.Pointer[string] }

func (s *statuspage) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	if summary := s.summary.Load(); summary != nil {
		io.WriteString(w, *summary)
	} else {
		w.WriteHeader(http.StatusBadGateway)
	}
}

func (s *statuspage) list(incidents ...string) {
	s.summary.Store(new(`{"incidents": [` + strings.Join(incidents, ",") + "]}"))
}

// postedNow returns an incident of a Statuspage.
func postedNow(id, name, status, impact string) string {
	const format = `{"id": %q, "name": %q, "status": %q, "impact": %q, "created_at": %q}`
	return fmt.Sprintf(format, id, name, status, impact, time.Now().Format(time.RFC3339))
}

// withStatus gives a provider the page that serveStatuspage serves.
func withStatus(file, provider string) string {
	return file + "providers: {" + provider + `: {status: "https://status.provider.test", status_allow: [10.0.0.0/8]}}` + "\n"
}

func (b *bubble) serveStatuspage() *statuspage {
	s := &statuspage{}
	b.must(b.serveHTTPS("status.provider.test", s))
	return s
}

var htmlTag = regexp.MustCompile(`</?span[^>]*>`)

// wantOnPage checks that a page has each text, or lacks it if it begins with "!".
func (b *bubble) wantOnPage(path string, texts ...string) {
	b.Helper()
	page := htmlTag.ReplaceAllString(b.requestPage(path, "identity").String(), "")
	for _, text := range texts {
		if text, isUnwanted := strings.CutPrefix(text, "!"); strings.Contains(page, text) == isUnwanted {
			b.Errorf("%s has %q: %v\n%s", path, text, isUnwanted, page)
		}
	}
}

func (b *bubble) wantNotInPublic(text string, domains ...string) {
	b.Helper()
	for _, file := range []string{"", "feed.atom"} {
		b.wantOnPage("/public/"+file, "!"+text)
		for _, domain := range domains {
			b.wantOnPage("/public/domains/"+domain+"/"+file, "!"+text)
		}
	}
}

func TestADeclaredIncidentIsOneTicket(t *testing.T) {
	inBubble(t, withStatus(ticketsFile, "tenant.test"), func(b *bubble) {
		const declared = `warning: tenant.test reports an incident: "Webmail is down"`
		page := b.serveStatuspage()
		incident := postedNow("a1", "Webmail is down", "investigating", "major")
		page.list(incident, postedNow("a2", "New spam filter", "monitoring", "none"), postedNow("a3", "Mail was late", "resolved", "major"))
		time.Sleep(15 * time.Minute)
		if got := b.tickets(); got != nil {
			b.Fatalf("tickets without status_only: %q", got)
		}
		b.wantOnPage("/", "Webmail is down")

		b.edit("status_allow", "status_only: [mail, spam], status_allow")
		b.apply()
		time.Sleep(5 * time.Minute)
		b.awaitTickets(declared)
		b.wantOnPage("/", "Mail is working", `href="https://status.provider.test/incidents/a1"`, "New spam filter", "!Mail was late")
		b.wantNotInPublic("Webmail", Domain)

		page.summary.Store(nil)
		for _, h := range b.Hosts {
			b.must(h.Stop())
			h.Start()
		}
		time.Sleep(5 * time.Minute)
		b.awaitTickets(declared)
		b.wantOnPage("/", "The notices of tenant.test cannot be read: the server answers with the status 502.")

		page.list()
		b.awaitTickets(declared, "resolved: tenant.test no longer reports the incident")

		page.list(incident)
		time.Sleep(8 * time.Minute)
		b.awaitTickets(declared, "resolved")
		b.wantOnPage("/", "Webmail is down")
		b.quiet()
	})
}

func TestOurIncidentLinksTheProvidersNotice(t *testing.T) {
	inBubble(t, withStatus(withTickets(edited(File, "[outside-1, outside-2]", "[outside-1]")), "acme"), func(b *bubble) {
		page := b.serveStatuspage()
		b.Gateway.Set(mailsim.Hold)
		b.awaitAlert(b.Pager, 1)
		posted := time.Now().UTC().Format(time.TimeOnly)
		page.list(postedNow("a1", "Inbound mail queues are growing", "investigating", "major"))
		time.Sleep(12 * time.Minute)

		in := b.coordinator(measured).Incidents()[0]
		detected := "Detected at " + in.Opened.UTC().Format(time.TimeOnly)
		b.wantOnPage("/", detected+", confirmed by Acme at "+posted, "https://status.provider.test/incidents/a1")
		b.wantNotInPublic("queues are growing", Domain)
		b.wantNotInPublic("has confirmed", Domain)

		b.Gateway.Release()
		b.awaitResolve()
		time.Sleep(7 * time.Minute) // the provider's incident is still open
		b.oneOfEach(b.Pager)
		if got := b.tickets(); got != nil {
			b.Errorf("tickets: %q", got)
		}

		r, err := b.coordinator("us-east").Report(in.ID, "")
		b.must(err)
		if text := b.markdown(report.NewIncidentReport(r)); !strings.Contains(text, "confirmed by Acme at 2000-01-01 "+posted) {
			b.Error("the report lacks the acknowledgement")
		}

		now := time.Now().UTC()
		_, err = b.coordinator(measured).AddRemark(api.Remark{Kind: api.ProviderConfirmed, Incident: in.ID, Author: "ann", At: now})
		b.must(err)
		b.wantOnPage("/incidents/"+in.ID, "confirmed by the provider at "+now.Format(time.TimeOnly), "/incidents/a1", "!"+"Acme at "+posted)
	})
}

func TestATenantsNoticesStayUnderItsDomain(t *testing.T) {
	const domain = "provider.test"
	const account = "  cloud: {username: " + graphtest.User + `, graph: "https://graph.test", provider: microsoft, ` +
		`oauth: {method: secret, tenant: "https://graph.test/t", client_id: ` + graphtest.ClientID + "}}\n"
	const issues = `{"value": [{"id": "EX42", "service": "Exchange Online", "classification": "incident", "title": "Outlook hangs",
		"posts": [{"createdDateTime": "2000-01-01T00:00:00Z"}]}]}`

	inBubble(t, ticketsFile, func(b *bubble) {
		l, err := b.Network.Listen("graph.test:443")
		b.must(err)
		tenant := graphtest.NewTenant()
		tenant.CA = b.CA
		defer tenant.Serve(l, "graph.test")()

		b.writeSecret("cloud", graphtest.ClientSecret)
		b.edit("accounts:\n", "accounts:\n"+account, "domains:\n", "domains:\n  "+domain+": {account: cloud}\n")
		b.apply()
		time.Sleep(3 * time.Minute)
		b.wantOnPage("/?domain="+domain, "!What the providers say")

		tenant.Issues.Store(new(issues))
		time.Sleep(time.Hour)
		b.awaitTickets(`warning: Microsoft reports an incident: "Outlook hangs"`)
		b.wantOnPage("/?domain="+domain, "Outlook hangs", "admin.microsoft.com/#/servicehealth/:/alerts/EX42")
		b.wantOnPage("/?domain="+Domain, "!What the providers say", "!EX42")
		b.wantOnPage("/", "1 for its tenant", "!Outlook hangs")
		b.wantNotInPublic("Outlook hangs", domain, Domain)
		b.wantNotInPublic("EX42", domain, Domain)
		b.quiet()
	})
}

// A provider whose logins fail for everybody looks like one that refuses only our password.
func TestAMonitorThatCannotTestNamesTheProvidersNotice(t *testing.T) {
	inBubble(t, withStatus(dayFile, "tenant.test"), func(b *bubble) {
		page := b.serveStatuspage()
		page.list()
		b.edit("status_allow", "status_only: [logins], status_allow")
		b.apply()
		b.changePassword(true)
		time.Sleep(3 * time.Minute)
		page.list(postedNow("a1", "Mail logins are failing", "investigating", "major"))
		b.awaitText(20*time.Minute, 1, "The monitor cannot test")

		messages := b.Room.Messages()
		alert := messages[slices.IndexFunc(messages, func(m string) bool { return strings.Contains(m, "The monitor cannot test") })]
		for _, want := range []string{"The reply is: ", `may be the cause: "Mail logins are failing"`, "all users: ask tenant.test."} {
			if !strings.Contains(alert, want) {
				b.Errorf("the alert lacks %q: %s", want, alert)
			}
		}
		b.awaitText(10*time.Minute, 1, "could not test all mail when this ticket was opened")
	})
}
