package coordinator

import (
	"fmt"
	"testing"
	"time"

	"mailquorum/coordinator/health"
	"mailquorum/coordinator/records/store"
	"mailquorum/coordinator/statusfeed"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

func TestAHundredTenantsAreOneDeclaration(t *testing.T) {
	var all []statusfeed.Notice
	for i := range 100 {
		domain := fmt.Sprintf("c%d.test", i)
		n := api.ProviderNotice{
			Provider: "microsoft",
			ID:       "EX1",
			Kind:     api.NoticeIncident,
			Title:    "Mail is late",
			Domains:  []string{domain},
		}
		all = append(all, statusfeed.Notice{ProviderNotice: n, Services: []string{domain + "-inbound"}})
	}
	all[0].Ended = time.Unix(1, 0)

	got := mergeTenants(all)
	if len(got) != 1 {
		t.Fatalf("the notices of 100 tenants are merged into %d, want 1", len(got))
	}
	wantEqual(t, "services of the merged notice", len(got[0].Services), 100)
	wantEqual(t, "title of the merged notice", got[0].Title, "Mail is late")
	if !got[0].Ended.IsZero() {
		t.Errorf("Ended of the merged notice = %v, want zero: it has ended for only one tenant", got[0].Ended)
	}

	all[7].Title = "Mail to c7.test is late"
	if got := mergeTenants(all)[0].Title; got != "EX1" {
		t.Errorf("merged title when the tenants' titles differ = %q, want the notice's ID, EX1", got)
	}
	if got := linkNotice(api.Incident{}, all[7].ProviderNotice).Notices[0].Title; got != "EX1" {
		t.Errorf("title of a tenant's notice in an incident = %q, want the notice's ID, EX1", got)
	}
}

func TestADeclaredTicketIsRememberedWhileItsNoticeIsNews(t *testing.T) {
	play(t, func(s *stage) {
		now := time.Now()
		alert := api.AlertID{Cluster: s.c.node.Roster.Cluster, Subject: api.NewSubject(health.Declared, "acme/1"), Epoch: 1}
		s.c.notifier.commitTicket(health.Change{Action: store.Trigger, Alert: alert, At: now})
		s.c.notifier.commitTicket(health.Change{Action: store.Resolve, Alert: alert, At: now})

		st := s.c.cfg.Store
		for _, j := range st.ListJobs(false) {
			st.UpdateJob(j.JobID, func(j *store.Job) { j.State = store.Done })
		}
		isKnownAfter := func(days int) bool {
			st.Prune(now.AddDate(0, 0, days))
			return len(health.ListTickets(st.ListJobs(true), nil)) > 0
		}
		wantEqual(s, "whether the resolved ticket is known after 3 days", isKnownAfter(3), true)
		wantEqual(s, "whether the resolved ticket is known after 5 days", isKnownAfter(5), false)
	})
}

func TestWhichNoticesAreAboutOurIncident(t *testing.T) {
	onset := time.Date(2027, 3, 6, 11, 0, 0, 0, time.UTC)
	for name, c := range map[string]struct {
		change func(*statusfeed.Notice, *api.Incident)
		want   bool
	}{
		"meanwhile":       {func(*statusfeed.Notice, *api.Incident) {}, true},
		"soon afterwards": {func(n *statusfeed.Notice, in *api.Incident) { n.Posted = in.Closed.Add(time.Hour) }, true},
		"much later":      {func(n *statusfeed.Notice, in *api.Incident) { n.Posted = in.Closed.Add(2 * time.Hour) }, false},
		"the day before":  {func(n *statusfeed.Notice, _ *api.Incident) { n.Posted = onset.AddDate(0, 0, -1) }, false},
		"over before":     {func(n *statusfeed.Notice, _ *api.Incident) { n.Ended = onset.Add(-time.Minute) }, false},
		"no suspect":      {func(n *statusfeed.Notice, _ *api.Incident) { n.Provider = "microsoft" }, false},
		"another tenant":  {func(n *statusfeed.Notice, _ *api.Incident) { n.Services = []string{"b"} }, false},
		"a blind monitor": {func(_ *statusfeed.Notice, in *api.Incident) { in.Subject = "blind/acme" }, false},
	} {
		t.Run(name, func(t *testing.T) {
			n := statusfeed.Notice{
				ProviderNotice: api.ProviderNotice{Provider: "acme", Posted: onset.Add(-time.Hour)},
				Services:       []string{"a"},
			}
			in := api.Incident{
				Subject:  "delivery/acme",
				Services: []string{"a"},
				Suspects: []roster.Provider{{Kind: roster.Gateway, Name: "acme"}},
				Onset:    onset,
				Closed:   onset.Add(3 * time.Hour),
			}
			c.change(&n, &in)
			wantEqual(t, "isAbout(notice, incident)", isAbout(n, in), c.want)
		})
	}
}
