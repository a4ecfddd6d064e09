package observer

import (
	"testing"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/probes"
)

func TestAFailedLookEndsWhenTheMailboxRests(t *testing.T) {
	ro := &roster.Roster{Regions: []roster.Region{{Name: "eu"}}, Services: []roster.Service{{
		Routes:    []roster.Route{{Name: "in"}},
		Mailboxes: []string{"one@example.test", "two@example.test"},
	}}}
	route := Route{Variant: roster.Variant{Mailbox: 1}}
	o := New(ro, 0, []Route{route})

	began := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	refusal := &probes.Error{Outcome: probes.AuthFailed, Stage: probes.StageRetrieve}
	o.RecordFailedScan(began, route, refusal)
	o.RecordFailedScan(began.Add(time.Minute), route, refusal)
	o.RecordRest(route)
	if o.IsUseful(route) {
		t.Error("a follow-up canary would go to a mailbox that cannot be read")
	}

	next := began.Add(time.Hour)
	o.RecordScan(next, route, next, time.Time{})
	if scans := o.Feed().After(0); len(scans) != 1 || scans[0].Latency != time.Minute || !o.IsUseful(route) {
		t.Errorf("want one run of a minute, and follow-up canaries again: %+v", scans)
	}
}
