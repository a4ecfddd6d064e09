package incident

import (
	"testing"
	"time"

	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/roster"
)

// As old observations expire, the remaining failures of a long incident can look like a share again.
func TestTheFailuresOfAClosedIncidentOpenNoOther(t *testing.T) {
	closed := time.Date(2027, 3, 6, 9, 0, 0, 0, time.UTC)
	ro := &roster.Roster{Services: []roster.Service{{Name: "mail", Provider: "acme"}}}

	for lastFailure, want := range map[time.Duration]bool{-time.Hour: false, time.Minute: true} {
		m := NewMachine(ro, "acme")
		m.s.Closed = closed
		share := &verdict.Share{Finding: verdict.Finding{From: closed.Add(-5 * time.Hour), Until: closed.Add(lastFailure)}}
		m.Step(closed.Add(10*time.Minute), &verdict.Result{Verdicts: []*verdict.Verdict{{Service: "mail", Share: share}}})
		if m.IsOpen() != want {
			t.Errorf("with the last failure %v after the close, an incident is open = %t, want %t", lastFailure, !want, want)
		}
	}
}
