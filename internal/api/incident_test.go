package api

import (
	"testing"
	"time"
)

// Another coordinator may decide and page some milliseconds before this one decides.
func TestAPageFollowsItsIncidentInTheMilestones(t *testing.T) {
	opened := time.Date(2027, 3, 6, 22, 0, 0, 0, time.UTC)
	in := Incident{State: IncidentOpen, Opened: opened, Timeline: []Event{
		{At: opened.Add(-30 * time.Millisecond), What: Paged, Via: "on-call"},
		{At: opened, What: "opened"},
	}}

	if got := in.Milestones(); len(got) != 2 || got[1].What != Paged {
		t.Errorf("got %+v, want the page last", got)
	}
}
