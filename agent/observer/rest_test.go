package observer

import (
	"testing"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// A run of failed scans ends at its last scan when the region stops scanning that mailbox. The hour of rest that
// follows is not a part of it.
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
		t.Error("follow-up canaries are useful for a mailbox whose last scan failed = true, want false")
	}

	next := began.Add(time.Hour)
	o.RecordScan(next, route, next, time.Time{})
	if !o.IsUseful(route) {
		t.Error("follow-up canaries are useful after a scan has worked again = false, want true")
	}
	scans := o.Feed().After(0)
	if len(scans) != 1 {
		t.Fatalf("observations of one run of failed scans = %d, want 1", len(scans))
	}
	if got := scans[0].Latency; got != time.Minute {
		t.Errorf("length of a run of scans that failed for a minute, before an hour of rest = %v, want 1m", got)
	}
}
