package agent

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/agent/region"
	"mailquorum/internal/cluster/node"
	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/probes"
)

// arrival returns a canary that was sent and seen at these seconds of Unix time.
func arrival(sent, seen int64) probes.Canary {
	c := probes.Canary{Outcome: probes.Delivered, Sent: time.Unix(sent, 0), Seen: time.Unix(seen, 0)}
	c.Latency = c.Seen.Sub(c.Sent)
	return c
}

// newIdleRoute returns a route that sends nothing, so that only the test changes its metrics.
func newIdleRoute(t *testing.T) (*route, *state) {
	ro := wiretest.NewRoster([]string{"mail"}, "eu")
	n, err := node.New(node.Config{Roster: ro, Name: "agent-eu", Key: wiretest.Key("agent-eu")})
	if err != nil {
		t.Fatal(err)
	}

	r := &route{Route: Route{Name: "relay", Service: "mail"}, agent: &Agent{node: n}}
	s := &state{node: n, routes: map[region.RouteID]*route{r.id: r}, uncounted: map[probes.ID]*region.RoutedCanary{}}
	return r, s
}

func TestTheLatestResultIsThatOfTheNewestMessage(t *testing.T) {
	failure := func(sent int64) probes.Canary { return probes.Canary{Outcome: probes.Lost, Sent: time.Unix(sent, 0)} }
	atOurPort := arrival(300, 390)
	atOurPort.SetAside = excuse.Port

	var l latest
	for _, step := range []struct {
		name   string
		canary probes.Canary
		want   string
	}{
		{"an arrival", arrival(100, 103), "103 3s false"},
		{"the failure of an older message", failure(90), "103 3s false"},
		{"that of a newer one", failure(101), "103 3s true"},
		{"another old failure", failure(95), "103 3s true"},
		{"old mail from a backlog", arrival(90, 200), "200 3s false"},
		{"a wait at our own port", atOurPort, "390 3s false"},
		{"a newer arrival", arrival(400, 405), "405 5s false"},
		{"the clock was set back", arrival(10, 17), "17 7s false"},
	} {
		l.record(step.canary)
		if got := fmt.Sprint(l.arrived.Unix(), l.latency, l.hasFailed); got != step.want {
			t.Errorf("after %s: arrival, latency and failure = %s, want %s", step.name, got, step.want)
		}
	}
}

func TestARouteRestoresOnlyItsOwnResults(t *testing.T) {
	r, _ := newIdleRoute(t)
	for name, change := range map[string]func(*probes.Canary){
		"its own":         func(*probes.Canary) {},
		"another service": func(c *probes.Canary) { c.Service = "other" },
		"another route":   func(c *probes.Canary) { c.Route = "other" },
		"another mailbox": func(c *probes.Canary) { c.Mailbox = "other" },
		"one under way":   func(c *probes.Canary) { c.Outcome = probes.InFlight },
		"a scan":          func(c *probes.Canary) { c.IsScan = true },
	} {
		c := r.NewCanary(time.Now())
		c.Outcome, r.latest = probes.Failed, latest{}
		change(&c)
		restoreLatest(nil, []*route{r}).(replayedJournal).show(c)
		if want := name == "its own"; r.latest.hasFailed != want {
			t.Errorf("%s: the route has failed: %v, want %v", name, r.latest.hasFailed, want)
		}
	}
}

func TestTheLabelOfEachOutcome(t *testing.T) {
	for want, canaries := range map[string][]probes.Canary{
		"delivered": {{Outcome: probes.Delivered}, {Outcome: probes.Junked}},
		"overdue":   {{Outcome: probes.Lost}, {Outcome: probes.Late}, {Outcome: probes.Unknown, Stage: probes.StageTransit}},
		"refused":   {{Outcome: probes.Bounced}, {Outcome: probes.Failed, SetAside: excuse.Network, HasFailed: true}},
		"not_counted": {
			{Outcome: probes.Unknown},
			{Outcome: probes.Failed, SetAside: excuse.Network},
			{Outcome: probes.Late, SetAside: excuse.Port, HasFailed: true},
		},
	} {
		for i, c := range canaries {
			if got := classifyOutcome(c); got != want {
				t.Errorf("case %d of %s is %s", i+1, want, got)
			}
		}
	}
}

func TestAFailureIsCountedOnceItsRegionHasJudgedIt(t *testing.T) {
	for name, c := range map[string]struct {
		outcome   probes.Outcome
		judgement probes.Canary
		after     time.Duration
		want      string
	}{
		"the provider's": {probes.Failed, probes.Canary{HasFailed: true}, 30 * time.Second, outcomeRefused},
		"our own":        {probes.Failed, probes.Canary{SetAside: excuse.Network}, 30 * time.Second, outcomeNotCounted},
		"nobody's":       {probes.Unknown, probes.Canary{}, 30 * time.Second, outcomeNotCounted},
		"never judged":   {probes.Lost, probes.Canary{}, 5 * time.Minute, outcomeOverdue},
	} {
		r, s := newIdleRoute(t)
		failure := probes.Canary{Outcome: c.outcome, Resolved: time.Now()}
		s.recordResults(region.Changes{Resolved: []region.RoutedCanary{{Canary: failure}}})
		s.recordResults(region.Changes{Store: []probes.Canary{c.judgement}})

		var got [3]uint64
		for i, age := range []time.Duration{c.after - 1, c.after, time.Hour} {
			s.countFailures(failure.Resolved.Add(age))
			got[i] = r.outcomeCounter(c.want).Get()
		}
		if got != [3]uint64{0, 1, 1} {
			t.Errorf("%s: %s before, at and after %v = %v, want 0, 1 and 1", name, c.want, c.after, got)
		}
	}
}

func TestOnlyTheFirstOutcomeOfAScheduledMessageIsCounted(t *testing.T) {
	r, s := newIdleRoute(t)
	followUp := arrival(30, 37)
	followUp.Confirm = true
	s.recordResults(region.Changes{Resolved: []region.RoutedCanary{
		{Canary: arrival(10, 12)}, {Canary: arrival(1, 20), IsRevised: true}, {Canary: followUp},
	}})

	if n := r.outcomeCounter(outcomeDelivered).Get(); n != 1 || r.latest.latency != 7*time.Second {
		t.Errorf("%d delivered, the last in %v, want 1, and the follow-up's 7 s", n, r.latest.latency)
	}
}

func TestTheLatencyLeavesOutFollowUpsAndWaitsAtOurPort(t *testing.T) {
	r, s := newIdleRoute(t)
	for i, c := range []probes.Canary{
		{Outcome: probes.Delivered},
		{Outcome: probes.Delivered, Confirm: true},
		{Outcome: probes.Late, SetAside: excuse.Port, Stage: probes.StageTransit},
		{Outcome: probes.Lost, Stage: probes.StageTransit},
	} {
		c.Latency, c.Transit = 10*time.Second<<i, time.Second<<i
		r.countOutcome(c)
	}

	var page strings.Builder
	s.node.Metrics.WritePrometheus(&page)
	for _, want := range []string{
		`canary_latency_seconds_sum{provider="provider",direction="none",region="eu"} 10`,
		`stage_duration_seconds_sum{provider="provider",direction="none",stage="transit",region="eu"} 3`,
		`stage_failures_total{provider="provider",direction="none",stage="transit",region="eu"} 1`,
	} {
		if !strings.Contains(page.String(), want+"\n") {
			t.Errorf("the metrics lack %s:\n%s", want, &page)
		}
	}
}

func TestAttachmentsAndTheBypassHaveDirectionsOfTheirOwn(t *testing.T) {
	r, s := newIdleRoute(t)
	service := &s.node.Roster.Services[0]
	service.Path = &roster.Path{Domain: "example.test", Direction: roster.Inbound}
	service.Routes = append(service.Routes, roster.Route{Interval: time.Hour})

	for direction, id := range map[string]region.RouteID{
		"inbound": {}, "inbound_content": {Variant: roster.Variant{IsContent: true}}, "inbound_bypass": {Route: 1},
	} {
		r.id = id
		want := fmt.Sprintf("[relay mail example.test %s eu] [provider %[1]s eu]", direction)
		if got := fmt.Sprint(r.labels(), r.providerLabels()); got != want {
			t.Errorf("labels = %s, want %s", got, want)
		}
	}
}

func TestTheGaugesOfARouteHaveItsLatestResult(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		r := w.agent.routes[0]
		for want, l := range map[string]latest{
			`["" "" ""]`:      {},
			`["0" "" ""]`:     {hasFailed: true},
			`["1" "200" ""]`:  {arrived: time.Unix(200, 0)},
			`["0" "200" "3"]`: {arrived: time.Unix(200, 0), sent: time.Unix(100, 0), latency: 3 * time.Second, hasFailed: true},
		} {
			synctest.Wait()
			w.agent.state.mu.Lock()
			r.latest = l
			w.agent.state.mu.Unlock()

			var values []string
			for _, name := range []string{"route_up", "last_arrival_timestamp_seconds", "last_arrival_latency_seconds"} {
				values = append(values, w.metric("mailquorum_"+name+"{"+routeLabels+"}"))
			}
			if got := fmt.Sprintf("%q", values); got != want {
				t.Errorf("route_up, and the time and latency of the last arrival = %s, want %s", got, want)
			}
		}
	})
}
