package web

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/roster"
)

// withProviders gives each domain of domainOutage a gateway and a mailbox provider, by its number.
func withProviders(f fixed, of func(domain int) (gateway, mailbox string)) fixed {
	for i, s := range f.status.Services {
		gateway, mailbox := of(i / 3)
		s.Path.Providers = append(providers[:3:3],
			roster.Provider{Kind: roster.Gateway, Name: gateway}, roster.Provider{Kind: roster.Mailbox, Name: mailbox})
	}
	return f
}

// readGroups returns the headings of the overview's groups. "names" stands where the domains are listed.
func readGroups(t *testing.T, f fixed, path string) string {
	_, body, _ := get(t, Handler(f, Options{}), path)
	body = strings.Replace(body, `<section id="domains">`, "<h3>names</h3>", 1)
	headings := strings.Join(regexp.MustCompile(`<h3>.*?</h3>`).FindAllString(body, -1), "; ")
	return regexp.MustCompile(`<[^>]*>`).ReplaceAllString(headings, "")
}

func TestOverviewDrawsEachGroupOnce(t *testing.T) {
	two := withProviders(domainOutage(100), func(i int) (string, string) {
		return []string{"globex", "acme"}[i/80], "microsoft"
	})
	wantEqual(t, "two groups", readGroups(t, two, "/"),
		"Acme and Microsoft 20 domains; names; Globex and Microsoft 80 domains")
	wantPage(t, two, "/", "Inbound mail stuck for 1 of 20", "Outbound mail working")

	own := withProviders(domainOutage(100), func(i int) (string, string) { return "acme", fmt.Sprintf("mx%d.test", i) })
	wantEqual(t, "a server for each domain", readGroups(t, own, "/"),
		"Acme and mx99.test d99.test; names; Acme and 99 mailbox providers 99 domains")
	wantEqual(t, "one of them, when it is found", readGroups(t, own, "/?find=d42"), "Acme and mx42.test d42.test; names")

	for i := range own.status.Services {
		own.status.Services[i].State, own.status.Services[i].Condition = api.Down, verdict.Stuck
	}
	wantEqual(t, "all of them down", readGroups(t, own, "/"), "Acme and 100 mailbox providers 100 domains; names")
}

// countedOutage is inferredOutage after a count, in which a message of d4.test has arrived and one of d5.test has not.
func countedOutage() fixed {
	f := inferredOutage()
	in := &f.status.Incidents[0]
	in.DomainCount = 12
	in.Inferred = map[string]api.Inference{}
	for i := range 6 {
		in.Inferred[fmt.Sprintf("d%d.test-inbound", i)] = api.Inference{From: in.Services[0]}
	}
	in.MailByService = map[string]api.Mail{"d4.test-inbound": {Sent: 1, OnTime: 1}, "d5.test-inbound": {Sent: 1, Missing: 1}}
	return f
}

func TestOverviewSetsTheInferredDomainsApart(t *testing.T) {
	f := countedOutage()
	f.status.Incidents[0].Summary = "For 12 domains (6 confirmed), inbound mail is stuck"
	wantPage(t, f, "/", "For 12 domains, inbound mail is stuck", "12 domains (7 confirmed by test messages)",
		"7 stuck Inbound mail is stuck. Their own test messages show the trouble. d10.test d11.test d5.test d6.test d7.test d8.test d9.test "+
			"5 probably stuck Inbound mail is stuck. This is inferred from other domains with the same providers. d0.test d1.test")

	outbound := &f.status.Services[1]
	outbound.State, outbound.Condition = api.Down, verdict.Refused
	wantPage(t, f, "/", "Inbound mail is stuck. Outbound mail is refused. Its own test messages show the trouble. d0.test")
}

func TestOverviewSaysWhoseMailMayBeWaiting(t *testing.T) {
	f := countedOutage()
	for i := range f.status.Services {
		s := &f.status.Services[i]
		s.State, s.Incident, s.Suspects = api.Up, "", nil
	}
	in := &f.status.Incidents[0]
	in.State, in.Closed = api.IncidentClosed, f.status.Now

	in.MailByService["d6.test-inbound"] = api.Mail{Sent: 9, Missing: 9}
	wantPage(t, f, "/", "1 working Some of its own earlier test messages have not arrived. d6.test 11 working d0.test")

	in.MailByService["d7.test-inbound"] = api.Mail{Sent: 2, Missing: 2}
	wantPage(t, f, "/", "have not arrived. d5.test d6.test d7.test 9 working Earlier mail may not have arrived. This is inferred")
}

func TestOverviewFindsADomain(t *testing.T) {
	f := domainOutage(100)
	wantPage(t, f, "/?find=+D42&period=1d", "1 of 100 domains", "1 working d42.test", "?find=D42&amp;period=7d")
	wantPage(t, f, "/?find=bob@d4&view=table", "11 of 100 domains", "11 working")
	wantPage(t, f, "/?find=<b>", `No monitored domain has "&lt;b&gt;" in its name.`)
	wantPage(t, f, "/?at=2026-11-21T14:10", "?domain=d42.test&amp;period=2h&amp;at=2026-11-21T14:10", "1 stuck now")
}

func TestADomainShowsItsGroupApart(t *testing.T) {
	f := countedOutage()
	held := api.Canary{Service: "d7.test-inbound", Region: "eu", Sent: f.status.Now.Add(-time.Minute), Fate: api.FateMissing}
	f.peers = map[string]api.GroupTraffic{
		"d0.test-inbound": {Domains: 11, Mail: api.Mail{Sent: 9, OnTime: 6, Delayed: 1, Missing: 2}, Bars: []api.Bar{{Canary: held}}},
	}
	wantPage(t, f, "/?domain=d0.test", "11 other domains", "2 of 9 not arrived, 1 late", "not arrived; d7.test, from eu")

	_, opt := twoCustomers()
	wantTexts(t, "its public view", readAll(t, PublicHandler(f, opt), "/domains/d0.test/"), nil, "d7.test", "other domains")
}

func TestAnIncidentDrawsOnePathOnce(t *testing.T) {
	f := withProviders(countedOutage(), func(i int) (string, string) { return "acme", []string{"microsoft", "google"}[i/11] })
	_, body, _ := get(t, Handler(f, Options{}), "/incidents/delivery/acme/3")
	wantEqual(t, "drawings", strings.Count(body, `<details class="domain"`), 2)
	wantTexts(t, "the incident's page", body, []string{"<b>11 domains</b>", "each domain", "<b>d11.test</b>"})
}

func TestATitleNamesTheOneDomainThatIsStillDown(t *testing.T) {
	wantPage(t, countedOutage(), "/", "d11.test: inbound mail is") // only that has an impact
}

func TestAMovedDomainKeepsTheSuspectsOfItsOutage(t *testing.T) {
	f := withProviders(countedOutage(), func(int) (string, string) { return "globex", "microsoft" })
	in := &f.status.Incidents[0]
	in.Suspects = providers[3:]
	in.Suspicions = []api.Suspicion{{Service: in.Services[0], From: in.Onset, Suspects: in.Suspects}}
	for _, domain := range []string{"d6.test", "d0.test"} {
		wantPage(t, f, "/?domain="+domain, "at Acme or Microsoft")
	}
}

func TestADomainsPageLinksToItsOwnDocuments(t *testing.T) {
	wantPage(t, countedOutage(), "/?domain=d5.test", `reports/delivery/acme/3?domain=d5.test">Report<`,
		"canaries/delivery/acme/3?domain=d5.test", "support/delivery/acme/3?domain=d5.test")
	wantPage(t, countedOutage(), "/?domain=d0.test",
		"Report of all affected domains", "Test messages of all affected domains as CSV")
}

func TestTheOverviewHasOnlyTheOutagesOfItsTime(t *testing.T) {
	f := domainOutage(2)
	ticket := closedOutage(10, 20, "d0.test-inbound")
	ticket.Subject, ticket.Level = "regional/acme", api.LevelRegional
	f.status.Incidents = append(f.status.Incidents, ticket,
		closedOutage(-6, 30, "d0.test-outbound"), closedOutage(-90, -70, "d0.test-inbound"))

	view := viewedTime{At: atMinute(0), Now: f.status.Now}
	p := (&server{source: f}).describeOverview(frame{}, f.status, f.status.Domains(), view, false)
	wantPrinted(t, "events", each(p.Events, func(e event) any { return e.Link }), "[incidents/delivery/acme/-6]")
	wantPrinted(t, "looks and alerts of the lanes",
		each(p.Above[0].Lanes, func(l directionLane) any { return []any{l.look, l.Lane.Alerts} }),
		"[[{down now stuck for 1 of 2} []] [{up now working} [50]] [{up now working} []]]")
}

func TestADomainIsListedApartWhileItsMailIsAwaited(t *testing.T) {
	for name, c := range map[string]struct {
		closed  time.Time
		missing int
		want    string
	}{
		"all has arrived":      {time.Time{}, 0, "[2 up]"},
		"the incident is open": {time.Time{}, 9, "[1 slow 1 up]"},
		"it has just closed":   {atMinute(110), 9, "[1 slow 1 up]"},
		"it closed weeks ago":  {atMinute(-20 * 1440), 9, "[2 up]"},
	} {
		st := domainOutage(2).status
		st.Services[5].State, st.Services[5].Suspects = api.Recovering, nil
		in := &st.Incidents[0]
		in.State, in.Closed = api.IncidentRecovering, c.closed
		if !c.closed.IsZero() {
			in.State = api.IncidentClosed
		}
		in.Mail = api.Mail{Sent: 9, Missing: c.missing}
		in.MailByService = map[string]api.Mail{"d1.test-inbound": in.Mail}

		describe := func(l domainList) any { return fmt.Sprint(len(l.Names), " ", l.Tone) }
		wantPrinted(t, "sizes and tones if "+name, each(listDomains(st, st.Domains(), viewedTime{}), describe), c.want)
	}
}

func TestADomainsUptimeIsThatOfItsWorstDirection(t *testing.T) {
	uptime, monitored := lowestUptime([][]api.Day{
		{{Watched: 24 * time.Hour}},
		{{Watched: 12 * time.Hour, Down: time.Hour}, {Watched: 8 * time.Hour, Down: time.Hour, Unknown: 4 * time.Hour}},
		{{Watched: 24 * time.Hour, Down: time.Hour}},
		{{Unknown: 24 * time.Hour}},
	}, 24*time.Hour)
	wantEqual(t, "uptime", uptime+" of "+monitored, "90 % of 20 hours; 4 h not monitored")
}

func TestAnUntriedDomainIsNotSaidToWorkAgain(t *testing.T) {
	f := countedOutage()
	f.status.Incidents[0].State = api.IncidentRecovering
	for i := range f.status.Services {
		if s := &f.status.Services[i]; s.Name == "d0.test-inbound" {
			s.State, s.Incident = api.NotConfirmed, ""
		} else if s.IsFailing() {
			s.State = api.Recovering
		}
	}
	wantPage(t, f, "/", "Mail is working again where it was tested")

	f.status.Incidents = nil
	wantPage(t, f, "/", "It is unknown whether mail works for d0.test", "they have sent none since an outage")
}

func TestOverviewShowsAndFindsTitles(t *testing.T) {
	f := domainOutage(3)
	opt := optionsOf(f)
	for name, info := range opt.Services {
		if info.DomainName == "d1.test" {
			info.Domain = "Harbour Dental"
			opt.Services[name] = info
		}
	}

	for _, path := range []string{"/?find=harbour", "/?find=DENTAL&view=table"} {
		_, page, _ := get(t, Handler(f, opt), path)
		wantTexts(t, path, page, []string{"1 of 3 domains", "Harbour Dental", "?domain=d1.test"}, "?domain=d2.test")
	}
}
