package report

import (
	"testing"
	"time"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// Each case has five test messages on a route that has since been removed, and five on one that has stayed.
func TestMailThatNobodyLooksForIsNoBacklog(t *testing.T) {
	held := downtime.Result{Outcome: probes.Lost, Stage: probes.StageTransit, HasFailed: true}
	late := downtime.Result{Outcome: probes.Late, HasFailed: true}
	givenUp := downtime.Result{Outcome: probes.Unknown, Stage: probes.StageRetrieve, HasFailed: true}

	for name, x := range map[string]struct {
		removed, kept downtime.Result
		abandoned     int
		figure        string // whether the backlog was cleared
	}{
		"the rest has arrived":        {held, late, 5, "Not known"},
		"the rest is a real backlog":  {held, held, 5, "Not yet"},
		"all arrived before the edit": {late, late, 0, "11:14 UTC"},
		"its mailbox was replaced":    {late, givenUp, 5, "Not known"},
	} {
		t.Run(name, func(t *testing.T) {
			counter := Counter{
				Roster:     &roster.Roster{},
				IsOrphaned: func(_ string, c downtime.Canary) bool { return c.Route == "removed" },
				Read: func(_ string, from, to time.Time, f func(downtime.Canary)) error {
					for i := range 5 {
						if sent := start.Add(time.Duration(i) * time.Minute); !sent.Before(from) && sent.Before(to) {
							f(downtime.Canary{Route: "removed", Sent: sent, Latency: 10 * time.Minute, Result: x.removed})
							f(downtime.Canary{Route: "kept", Sent: sent, Latency: 10 * time.Minute, Result: x.kept})
						}
					}
					return nil
				},
			}

			now := start.Add(time.Hour)
			in := api.Incident{Subject: "delivery/acme", Services: []string{"in"}, State: api.IncidentClosed, Onset: start, Closed: now}
			var err error
			if in.Tally, err = counter.CountMail(in, now, nil); err != nil {
				t.Fatal(err)
			}

			figure, _ := backlogFigure(api.Report{Incident: in, Now: now})
			if in.Mail.Abandoned != x.abandoned || figure.Value != x.figure {
				t.Errorf("%d are abandoned, and the figure is %q; want %d and %q", in.Mail.Abandoned, figure.Value, x.abandoned, x.figure)
			}
		})
	}
}
