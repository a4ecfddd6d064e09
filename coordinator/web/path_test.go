package web

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

var parties = []roster.Party{
	{Kind: roster.Outside, Name: "posteo"}, {Kind: roster.Outside, Name: "fastmail"}, {Kind: roster.DNS, Name: "d0.test"},
	{Kind: roster.Gateway, Name: "acme"}, {Kind: roster.Mailbox, Name: "microsoft"},
}

// domainOutage has domains named d0.test and so on. The gateway stops the inbound mail of the last.
func domainOutage(domains int) fixed {
	f := outage()
	f.status.Services = nil
	crosses := map[roster.Direction][]int{roster.Inbound: {0, 1, 2, 3, 4}, roster.Outbound: {0, 1, 2, 3, 4}, roster.Internal: {4}}
	for i := range domains {
		for _, direction := range []roster.Direction{roster.Internal, roster.Outbound, roster.Inbound} {
			path := &roster.Path{Domain: fmt.Sprintf("d%d.test", i), Direction: direction, Parties: parties, Routes: []roster.PathRoute{{Crosses: crosses[direction]}}}
			f.status.Services = append(f.status.Services, api.Service{Name: path.Domain + "-" + string(direction), State: api.Up, Path: path})
		}
	}

	in := &f.status.Incidents[0]
	s := &f.status.Services[len(f.status.Services)-1]
	s.State = api.Down
	s.Incident = in.ID
	s.Suspects = parties[3:4]
	s.Usual = 9 * time.Second
	s.Legs = map[roster.PartyKind]time.Duration{roster.Outside: 0, roster.Gateway: 7 * time.Second, roster.Mailbox: 2 * time.Second}

	in.Services = []string{s.Name}
	in.Suspects = s.Suspects
	in.Scope = []api.Scope{{Service: s.Name, Level: api.LevelOutage, Suspects: s.Suspects}}
	in.Downtime = []api.Downtime{{Service: s.Name, From: in.Onset, Suspects: s.Suspects}}
	return f
}

func TestPagesDrawThePath(t *testing.T) {
	const (
		inbound  = "outside · under 1 s PosteoFastmail DNS d0.test gateway · 7 s Acme: at fault mailboxes · 2 s Microsoft"
		outbound = "mailboxes Microsoft gateway Acme DNS d0.test outside PosteoFastmail"
	)
	f := domainOutage(1)
	in := &f.status.Incidents[0]
	wantPage(t, f, "/", "d0.test trouble at Acme inbound down, usually 9 s "+inbound+" outbound works "+outbound+" internal works mailboxes Microsoft")

	// A closed incident keeps its marks.
	s := &f.status.Services[2]
	s.State = api.Up
	s.Suspects = nil
	in.Scope = nil
	in.Closed = f.status.Now
	wantPage(t, f, "/incidents/"+in.ID, "inbound hit, usually 9 s "+inbound+" outbound not hit "+outbound)

	s.Suspects = parties[:1]
	wantPage(t, f, "/", "works, but a route is in trouble", "Posteo: at faultFastmail")
}

func TestPagesNameWhomToCall(t *testing.T) {
	f := domainOutage(1)
	f.status.Services[2].Suspects = parties[3:]
	f.status.Incidents[0].Suspects = parties[3:]
	wantPage(t, f, "/", "Acme: may be at fault", "Microsoft: may be at fault", "Contact Acme. Contact Microsoft: 555 0100.")

	f.status.Incidents[0].Suspects = parties[2:3]
	wantPage(t, f, "/", "Contact the operator of the DNS of d0.test. Send")
}

func TestOfManyDomainsOnlyTheTroubledAreOpen(t *testing.T) {
	f := domainOutage(16)
	for path, want := range map[string]int{"/": 16, "/incidents/" + f.status.Incidents[0].ID: 1} {
		_, body, _ := get(t, Handler(f, Options{}), path)
		domains := strings.Split(body, `<details class="domain" `)[1:]
		if len(domains) != want || !strings.HasPrefix(domains[0], `id="path-d15.test-down" open`) || strings.Contains(body, `-up" open`) {
			t.Errorf("%s draws %d domains, want %d, with only the first open:\n%s", path, len(domains), want, body)
		}
	}
}

func TestManyServicesAreFolded(t *testing.T) {
	f := domainOutage(16)
	for i := range 5 {
		f.status.Services[i].State = api.Down
	}

	wantPage(t, f, "/", "42 serviceswork")
	_, body, _ := get(t, Handler(f, Options{}), "/")
	if strings.Count(body, `<section class="card trouble`) != 3 || strings.Count(body, `<details class="card trouble`) != 3 {
		t.Errorf("of six services in trouble, want three folded:\n%s", body)
	}
}
