package pace

import (
	"testing"
	"time"

	"mailquorum/internal/roster"
)

func TestMailToCustomersLeavesTheReserveForCanaries(t *testing.T) {
	for name, c := range map[string]struct {
		direction roster.Direction
		isUrgent  bool
		want      int
	}{
		"an alert from an outside account": {roster.Inbound, true, 45},
		"a ticket from the own mailbox":    {roster.Outbound, false, 45},
		"an alert from the own mailbox":    {roster.Outbound, true, 75},
	} {
		reserves := []roster.Reserve{{Name: "b receives", Size: 101}, {Name: "a sends", Size: 101}}
		service := roster.Service{Path: &roster.Path{Direction: c.direction}, Routes: []roster.Route{{Reserves: reserves}}}
		p := &Pacer{
			roster:   &roster.Roster{Services: []roster.Service{service}},
			timing:   roster.Timing{}.WithDefaults(),
			reserves: map[string]*reserve{"a sends": {size: 101}, "b receives": {size: 101}},
		}

		var paid int
		now := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
		for range 200 {
			now = now.Add(time.Minute)
			if p.PayForMail(Mail{At: now, IsAlert: c.isUrgent}) {
				paid++
			}
		}
		if paid != c.want || len(p.reserves["b receives"].mail) > 0 {
			t.Errorf("%s: the sender has paid for %d, want %d, and nothing from the receiver", name, paid, c.want)
		}
		if sends := p.reserves["a sends"]; sends.allows(now, optionalSpare, -1) || !sends.allows(now, 0, -1) {
			t.Errorf("%s: the mail must count against the reserve, and leave enough to confirm an outage", name)
		}
		if !p.PayForMail(Mail{At: now.Add(roster.Day), IsAlert: c.isUrgent}) {
			t.Errorf("%s: nothing is paid for a day later", name)
		}
	}
}

func TestFollowUpsCannotTakeWhatIsKeptForAlerts(t *testing.T) {
	for name, c := range map[string]struct{ customers, wantCanaries, wantAlerts int }{
		"no customer gets mail": {0, 90, 0},
		"ten do":                {10, 82, 8},
		"too many do":           {500, 60, 30},
	} {
		route := roster.Route{Reserves: []roster.Reserve{{Name: "a sends", Size: 90}}, MaySuppress: true}
		service := roster.Service{Path: &roster.Path{Direction: roster.Inbound}, Routes: []roster.Route{route}}
		r := &reserve{size: 90}
		p := &Pacer{
			roster:   &roster.Roster{Services: []roster.Service{service}, Regions: make([]roster.Region, 3)},
			timing:   roster.Timing{}.WithDefaults(),
			reserves: map[string]*reserve{"a sends": r},
		}
		p.KeepForAlerts(map[string]int{"a sends": c.customers})

		now := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
		for r.allows(now, 0, -1) {
			r.spend(now, -1)
		}
		if p.PayForMail(Mail{At: now}) || p.PayForMail(Mail{At: now, IsAlert: true}) {
			t.Errorf("%s: a spent reserve has paid for a ticket or an update", name)
		}
		for p.PayForMail(Mail{At: now, IsAlert: true, IsEssential: true}) {
		}
		if len(r.spent) != c.wantCanaries || len(r.mail) != c.wantAlerts {
			t.Errorf("%s: it has paid for %d canaries and %d alerts, want %d and %d",
				name, len(r.spent), len(r.mail), c.wantCanaries, c.wantAlerts)
		}
	}
}
