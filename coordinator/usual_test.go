package coordinator

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/probes"
)

// Mail takes a second during some calm minutes, and then 2 minutes during two incidents in a row. Only the calm
// minutes count towards the usual latency, and one of them is too few.
func TestWhatIsUsualTakesEnoughMailOutsideOfIncidents(t *testing.T) {
	for calmMinutes, want := range map[int]time.Duration{1: 0, 5: time.Second} {
		t.Run(fmt.Sprintf("%d calm minutes", calmMinutes), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				st := store.NewInMemory()
				c := coordinator(t, st)
				began := time.Now()
				at := func(minute int) time.Time { return began.Add(time.Duration(calmMinutes+minute) * time.Minute) }
				fillTimed(t, c, began, calmMinutes+20, func(minute int, _ string) (probes.Outcome, time.Duration) {
					if minute < calmMinutes {
						return probes.Delivered, time.Second
					}
					return probes.Delivered, 2 * time.Minute
				})

				first := api.Incident{
					ID:       firstIncident,
					Subject:  "delivery/provider",
					Services: []string{"mail"},
					Onset:    at(0),
					Closed:   at(10),
				}
				second := first
				second.ID = "delivery/provider/2"
				second.Onset = at(10)
				second.Closed = at(20)
				st.Note(store.Change{Incident: &first})
				st.Note(store.Change{Incident: &second})
				time.Sleep(time.Until(at(25)))

				wantEqual(t, "usual latency in the overview", c.Overview().Services[0].Usual, want)
				for _, id := range []string{first.ID, second.ID} {
					in, err := c.records.RecountIncident(id, c.records.NewMeter(time.Now()))
					if err != nil {
						t.Fatalf("recounting %s: %v", id, err)
					}
					wantEqual(t, "usual latency of "+id, in.Mail.Usual, want)
					wantEqual(t, "mail on time during "+id, in.Mail.OnTime, 0)
				}
			})
		})
	}
}
