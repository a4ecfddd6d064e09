package traffic

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/internal/api"
)

func TestAGroupDrawsAllMessagesAndCountsThoseWithAResult(t *testing.T) {
	g := NewGroup(minutes(0, 120))
	for i, r := range []downtime.Result{onTime, overdue, followUp, underWay, cutOff} {
		c := sent(10-i, r, 0)
		c.Region = []string{"eu", "us"}[i%2]
		g.Add(Service{Name: c.ID.String()}, c)
	}

	got, want := g.Draw(), api.Mail{Sent: 3, Failed: 1, OnTime: 1, Awaited: 1, SetAside: 1}
	if len(got.Bars) != 5 || !got.Bars[0].Sent.Equal(at(6)) || got.Mail != want {
		t.Errorf("got %+v, want five bars in the order of sending, and the count %+v", got, want)
	}
}

func TestASlotHasTheWorstStateOfItsDomains(t *testing.T) {
	const day = 1440
	span := func(from, to int, state downtime.State) downtime.Span {
		return downtime.Span{From: at(from), To: at(to), State: state}
	}
	got := FindStates(minutes(0, 90*day), time.FixedZone("", 3600), [][]downtime.Span{
		{span(day, 4*day, downtime.Up)},
		{span(day, 3*day-10, downtime.Up), span(3*day-10, 3*day, downtime.Down)},
		{span(2*day, 3*day, downtime.Losing)},
	})

	want := []api.SlotState{
		{Range: minutes(0, day-60), State: api.Unknown, Domains: 3},
		{Range: minutes(day-60, 2*day-60), State: api.Up, Domains: 2},
		{Range: minutes(2*day-60, 3*day-60), State: api.Degraded, Domains: 1},
		{Range: minutes(3*day-60, 4*day-60), State: api.Down, Domains: 1},
	}
	if diff := cmp.Diff(want, got[:4]); diff != "" {
		t.Errorf("the first days, an hour east of UTC (-want +got):\n%s", diff)
	}
}
