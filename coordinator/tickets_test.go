package coordinator

import (
	"testing"
	"time"

	"mailquorum/coordinator/health"
)

// No region sends its state in this test, so the no-vote ticket stays open. The outbox forgets other alerts
// without an incident after a day. If it forgot this one, the ticket would be sent again.
func TestATicketOfDaysIsSentOnce(t *testing.T) {
	playTeams(t, nil, func(s *stage, in, _, both *team) {
		go s.c.watchHealth(s.Context())
		time.Sleep(27 * time.Hour)

		in.want(s, string(health.NoVote))
		both.want(s, string(health.NoVote))
	})
}
