package readings

import (
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/internal/api"
)

func TestTheFiguresOfTheMetricsAreReadAsOftenAsTheyChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rd := fillHour(t)
		find := func(st api.Status) api.ServiceFigures {
			defer synctest.Wait()
			return rd.Figures(st)["mail"]
		}

		outage := api.Incident{Subject: "delivery/provider"}
		for _, x := range []struct {
			name     string
			watched  time.Duration
			incident api.Incident
			want     time.Duration
		}{
			{"in the first minutes", time.Minute, api.Incident{}, time.Minute},
			{"after 40 minutes", 40 * time.Minute, api.Incident{}, 5 * time.Minute},
			{"after a day", day, api.Incident{}, 14 * time.Minute},
			{"in an outage", day, outage, 2 * time.Minute},
			{"in a new monitor's outage", time.Minute, outage, time.Minute},
			{"after an outage", day, api.Incident{Subject: outage.Subject, Closed: time.Now()}, 14 * time.Minute},
			{"with a ticket", day, api.Incident{Subject: "regional/provider"}, 14 * time.Minute},
		} {
			rd.figures.get(0, func() (map[string]api.ServiceFigures, error) {
				return map[string]api.ServiceFigures{"old": {Month: api.Uptime{Watched: x.watched}}, "new": {}}, nil
			})
			wantRenewal(t, "the figures "+x.name, x.want, func() int {
				find(api.Status{Incidents: []api.Incident{x.incident}})
				return len(rd.figures.last())
			})
		}

		time.Sleep(15 * time.Minute)
		wantEqual(t, "messages while the history catches up", find(api.Status{CatchingUp: true}).Day.Mail.Sent, 0)
		wantEqual(t, "messages of a reading that is 15 minutes old", find(api.Status{}).Day.Mail.Sent, 180)
		time.Sleep(15*time.Minute + time.Second)
		wantEqual(t, "messages of an older one", find(api.Status{}).Day.Mail.Sent, 0)
	})
}
