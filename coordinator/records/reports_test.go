package records

import (
	"testing"
	"time"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
)

// The outage is in the last hour of December in UTC, and so in January in the monitor's zone.
func TestEachRowOfAnSLAHasTheMonthOfTheMonitorsZone(t *testing.T) {
	inPast(t, func(p *past) {
		p.Zone = time.FixedZone("CET", 3600)
		p.ListMaintenance = func(_, _ time.Time) []api.Remark { return nil }
		p.send(aIn, 80, 50, mailTaking(2))
		in := p.addOutage(aIn, 50, 30)
		p.send(aIn, 30, 0, mailTaking(2))
		in.Suspects = p.Node.Roster.Services[0].Path.Providers[:1]
		in.Suspicions = []api.Suspicion{{Service: aIn, From: in.Onset, Suspects: in.Suspects}}
		p.Store.Note(store.Change{Incident: &in})

		accounts, err := p.SLA(api.Period{Begin: api.MonthOf(ago(60)).Begin, Months: 3}, "")
		p.want("error", err, nil)

		var december, january []int
		for _, whole := range accounts {
			for _, row := range append(whole.Charges, whole) {
				if whole.Service == aIn && row.To.Equal(ago(60)) {
					december = append(december, row.Down)
				}
				if whole.Service == aIn && row.From.Equal(ago(60)) {
					january = append(january, row.Down)
				}
			}
		}
		p.want("minutes of the gateway, the mailboxes and the whole in December", december, []int{0, 0, 0})
		p.want("in January", january, []int{20, 0, 20})
	})
}
