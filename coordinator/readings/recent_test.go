package readings

import (
	"testing"
	"time"

	"mailquorum/coordinator/records/history"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/vote"
	"mailquorum/probes"
)

func TestNoSubmissionExplainsAnUnreadableMailbox(t *testing.T) {
	now := time.Now()
	refused := []history.Row{{Region: "eu", Canary: probes.Canary{Sent: now, Outcome: probes.Failed, Error: "of a submission"}}}
	for reason, want := range map[vote.Reason]string{vote.Unreadable: "of a scan", vote.Refused: "of a submission"} {
		g := api.Region{Name: "eu", Vote: vote.Vote{Reason: reason, Since: now}, Reply: "of a scan"}
		addRecentMail(&g, nil, refused, time.Minute)
		wantEqual(t, "reply of a region that votes "+reason.String(), g.Reply, want)
	}
}
