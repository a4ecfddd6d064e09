package notify_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/internal/api"
	"mailquorum/tests/fake/pagersim"
)

func TestAnAlertWaitsUntilItsDestinationAcceptsIt(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		alert := api.AlertID{Cluster: cluster, Subject: "delivery/mx", Epoch: 1}
		decided := time.Now()
		list := func() []api.WaitingAlert { return w.nodes[0].p.ListWaitingAlerts(time.Now()) }
		isUnheard := func(a api.WaitingAlert) bool {
			return a.IsUnheard && a.Since.Sub(decided) < 20*time.Second && strings.Contains(a.Answer, "429")
		}

		w.pd.SetFault(pagersim.Fault{Status: http.StatusTooManyRequests})
		w.second.SetFault(pagersim.Fault{Status: http.StatusTooManyRequests})
		w.decide(alert, true)
		sleep(3 * time.Minute)
		w.revision, w.severity = 2, notify.Critical
		w.decide(alert, true)
		sleep(3 * time.Minute)
		want(t, "unheard since the first attempt, after an update", slices.ContainsFunc(list(), isUnheard), true)

		w.nodes[0].set(alert, notify.Hold)
		want(t, "waiting while it is held back", len(list()), 0)
		w.nodes[0].set(alert, notify.Send)

		w.second.SetFault(pagersim.Fault{})
		sleep(2 * time.Minute)
		want(t, "waiting once the stand-in has it", len(list()), 1)
		want(t, "unheard once the stand-in has it", slices.ContainsFunc(list(), isUnheard), false)

		w.pd.SetFault(pagersim.Fault{})
		sleep(2 * time.Minute)
		want(t, "waiting once both have it", len(list()), 0)
	})
}
