package notify_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/cluster/wire"
	"mailquorum/tests/fake/pagersim"
)

// act is one thing that happens in a schedule.
type act struct {
	at   time.Duration
	what string
	node int
	arg  int
}

func (a act) String() string { return fmt.Sprintf("%v %s %d %d", a.at, a.what, a.node, a.arg) }

var (
	rough = []string{
		"open", "close", "crash", "restart", "restart", "cut", "heal", "meet",
		"pd", "pd well", "far", "near", "slow", "quick", "rename",
	}
	benign = []string{"open", "close", "pd", "pd well", "far", "near", "quick", "meet"}
	faults = []pagersim.Fault{
		{Status: http.StatusTooManyRequests, RetryAfter: 20},
		{Status: http.StatusTooManyRequests},
		{Status: http.StatusServiceUnavailable},
		{Cut: true, Accept: true},
		{Cut: true, Accept: true, Hang: time.Minute},
		{Status: http.StatusInternalServerError, Accept: true, Hang: 3 * time.Second},
	}
)

func schedule(kinds []string) *rapid.Generator[[]act] {
	one := rapid.Custom(func(t *rapid.T) act {
		return act{
			at:   time.Duration(rapid.IntRange(0, 600_000).Draw(t, "ms")) * time.Millisecond,
			what: rapid.SampledFrom(kinds).Draw(t, "what"),
			node: rapid.IntRange(0, 2).Draw(t, "node"),
			arg:  rapid.IntRange(0, 9).Draw(t, "arg"),
		}
	})
	return rapid.Custom(func(t *rapid.T) []act {
		acts := rapid.SliceOfN(one, 2, 30).Draw(t, "acts")
		slices.SortStableFunc(acts, func(a, b act) int { return int(a.at - b.at) })
		return acts
	})
}

// story plays a schedule: incidents open and close one after the other, under
// keys of their own, and each node that lives and is not cut off learns of it
// within a second.
type story struct {
	*world
	epoch  int
	open   bool
	since  time.Time               // when the newest incident opened
	well   time.Time               // since when some node has been able to alert; zero: none can
	faulty bool                    // PagerDuty has a fault
	knows  [3]map[api.AlertID]bool // the newest decision that each node took for each key
	lies   uint32
	wrong  []string
}

func (s *story) want() map[api.AlertID]bool {
	out := map[api.AlertID]bool{}
	for e := 1; e <= s.epoch; e++ {
		out[alertID(e)] = e == s.epoch && s.open
	}
	return out
}

// teach gives each reachable node the decisions that it lacks.
func (s *story) teach() {
	for i, n := range s.nodes {
		if n.p == nil || n.group != 0 {
			continue
		}
		for k, open := range s.want() {
			if was, ok := s.knows[i][k]; !ok || was != open {
				s.knows[i][k] = open
				n.decide(k, open)
			}
		}
	}
}

// patience is how long an alert may take once some coordinator can send it: it may just
// have begun the longest pause between two attempts, on each of three nodes.
const patience = 4 * time.Minute

// owed records an opening that alerted nobody, although some node had enough time to send it.
func (s *story) owed() {
	now, well := time.Now(), false
	if s.open && !s.well.IsZero() && now.Sub(s.well) >= patience && now.Sub(s.since) >= patience && !s.triggered(s.epoch) {
		s.wrong = append(s.wrong, fmt.Sprintf("no trigger of %s was accepted, want one: a node could send it for %v",
			alertID(s.epoch).Key(), patience))
	}
	for _, n := range s.nodes {
		well = well || n.p != nil && n.group == 0 && !n.noPD && n.slow == 0
	}
	switch {
	case !well || s.faulty:
		s.well = time.Time{}
	case s.well.IsZero():
		s.well = now
	}
}

// triggered reports whether a trigger of the epoch was accepted, by any destination.
func (s *story) triggered(epoch int) bool {
	return slices.ContainsFunc(append(s.pd.RecordedCalls(), s.second.RecordedCalls()...), func(c pagersim.Call) bool {
		return c.Accepted && c.Action == string(store.Trigger) && strings.TrimSuffix(c.Key, "/low") == alertID(epoch).Key()
	})
}

func (s *story) play(a act) {
	s.owed()
	defer s.owed()
	n := s.nodes[a.node]
	lock := func(f func()) { s.mu.Lock(); f(); s.mu.Unlock() }
	switch a.what {
	case "open":
		if !s.open {
			s.open, s.since = true, time.Now()
			s.epoch++
		}
	case "revise":
		s.revision++
		s.severity = []notify.Severity{notify.Warning, notify.Critical}[a.arg%2]
		for _, knows := range s.knows {
			delete(knows, alertID(s.epoch))
		}
	case "close":
		s.open = false
	case "crash":
		n.crash()
	case "restart":
		if n.p == nil {
			n.start()
		}
	case "rename": // PagerDuty's name changes in the configuration, and the coordinators restart in turn
		s.rename(map[string]string{"": "oncall", "oncall": ""}[s.called])
	case "cut":
		lock(func() { n.group = 1 + a.node })
		for k := range s.want() { // its votes go stale
			time.AfterFunc(20*time.Second, func() {
				s.mu.Lock()
				defer s.mu.Unlock()
				if n.group != 0 && n.open[k] == notify.Send {
					n.open[k] = notify.Hold
				}
			})
		}
	case "heal":
		lock(func() { n.group = 0 })
		s.knows[a.node] = map[api.AlertID]bool{}
		s.meet()
	case "meet":
		s.meet()
	case "pd":
		s.pd.SetFault(faults[a.arg%len(faults)])
		s.faulty = true
	case "pd well":
		s.pd.SetFault(pagersim.Fault{})
		s.faulty = false
	case "lie":
		s.lie(a.arg)
	case "far", "near":
		lock(func() { n.noPD = a.what == "far" })
	case "slow", "quick":
		lock(func() {
			n.slow = map[bool]time.Duration{true: time.Duration(a.arg) * time.Second, false: 0}[a.what == "slow"]
		})
	}
	s.teach()
}

// lie forges receipts with the first node's key. They show this alert and the next as sent and
// resolved, or about to be, at every destination.
func (s *story) lie(arg int) {
	s.lies++
	for _, to := range []string{"pagerduty", "oncall", "second"} {
		for i, action := range []store.Action{store.Trigger, store.Resolve, store.Trigger, store.Resolve} {
			raw := wire.Seal(cluster, wire.KindReceipt, "c1", s.keys["c1"],
				wire.Marshal(body{
					Alert:       alertID(s.epoch + i/2).ToWire(),
					Action:      string(action),
					Destination: to,
					State:       uint8(1 + arg%3),
					Attempt:     1000 + s.lies,
					Maybe:       true,
					At:          time.Now().Add(time.Hour).UnixMilli(),
				}))
			for _, n := range s.nodes {
				if n.p != nil {
					n.receive(n.p, raw)
				}
			}
		}
	}
}

// tell runs a schedule, and then 90 minutes without faults. lost is the percentage of gossip messages
// that arrive only after the mesh repairs their loss. lag is the longest delay between an event's
// response and its effect, which reorders events.
func tell(t *testing.T, acts []act, lost int, lag time.Duration, stayOpen bool) (wrong []string, w *world) {
	synctest.Test(t, func(t *testing.T) {
		s := &story{world: newWorld(t)}
		r := rand.New(rand.NewPCG(uint64(lost), uint64(len(acts))))
		for i, pd := range []*pagersim.Server{s.pd, s.second} {
			lags := rand.New(rand.NewPCG(uint64(lag), uint64(len(acts)+i)))
			// The server's lock guards lags.
			pd.SetLag(func() time.Duration { return time.Duration(lags.Int64N(int64(lag) + 1)) })
		}
		s.lose = func() bool { return r.IntN(100) < lost }
		for i := range s.knows {
			s.knows[i] = map[api.AlertID]bool{}
		}
		s.start()
		began := time.Now()
		for _, a := range acts {
			time.Sleep(time.Until(began.Add(a.at)))
			s.play(a)
		}
		if stayOpen {
			s.play(act{what: "open"})
		}
		for i := range s.nodes {
			for _, what := range []string{"heal", "restart", "near", "quick", "pd well"} {
				s.play(act{what: what, node: i})
			}
		}
		s.mu.Lock()
		s.lose = func() bool { return false }
		s.mu.Unlock()
		limit := 5 * time.Minute
		switch {
		case s.severity != notify.Warning:
		case s.lies > 0: // false receipts can buy the longest pause of each coordinator
			limit = 50 * time.Minute
		default: // after attempts that may have arrived, a ticket waits for up to 12 minutes
			limit = 15 * time.Minute
		}
		time.Sleep(limit)
		if s.open {
			if !slices.ContainsFunc(s.calls(store.Trigger, true), func(c pagersim.Call) bool {
				return strings.TrimSuffix(c.Key, "/low") == alertID(s.epoch).Key()
			}) {
				s.wrong = append(s.wrong, fmt.Sprintf(
					"PagerDuty has no trigger of %s %v after the last fault, want one", alertID(s.epoch).Key(), limit))
			}
		}
		s.play(act{what: "close"})
		time.Sleep(90 * time.Minute)
		synctest.Wait()
		for _, i := range s.pd.Incidents() {
			if i.Open() {
				s.wrong = append(s.wrong, i.Key+" is open at PagerDuty 90 minutes after the close, want it resolved")
			}
		}
		for _, i := range s.second.Incidents() {
			if i.Open() {
				s.wrong = append(s.wrong, i.Key+" is open at the stand-in 90 minutes after the close, want it resolved")
			}
		}
		for _, n := range s.nodes {
			for _, j := range n.store.ListJobs(false) {
				s.wrong = append(s.wrong, fmt.Sprintf("%s still has to %s %s at the end, want no waiting job",
					n.name, j.Action, j.Alert.Key()))
			}
		}
		for _, c := range append(s.pd.RecordedCalls(), s.second.RecordedCalls()...) {
			if c.Effect == "limited" {
				s.wrong = append(s.wrong, fmt.Sprintf("the call at %v exceeds the rate limit, want none that does", c.At))
			}
		}
		s.mu.Lock()
		s.wrong = append(s.wrong, s.late...)
		s.mu.Unlock()
		s.stop()
		wrong, w = s.wrong, s.world
	})
	return wrong, w
}

// Coordinators crash and are cut off, gossip is lost, PagerDuty refuses events or accepts them without
// confirming. Every incident is one alert while events have their effect within 30 s, and two at most
// otherwise.
func TestWhateverHappensPeopleAreToldAndAlertsEnd(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		acts := schedule(rough).Draw(rt, "schedule")
		lag := rapid.SampledFrom([]time.Duration{0, 30 * time.Second, time.Minute}).Draw(rt, "lag")
		wrong, w := tell(t, acts, rapid.SampledFrom([]int{0, 0, 20, 80}).Draw(rt, "lost"),
			lag, rapid.Bool().Draw(rt, "stays open"))
		most := 1
		if lag > 30*time.Second {
			most = 2
		}
		for k, n := range alerts(w) {
			if n > most {
				wrong = append(wrong, fmt.Sprintf("%d alerts for %s, want at most %d", n, k, most))
			}
		}
		if len(wrong) > 0 {
			rt.Fatal(explain(wrong, acts, w))
		}
	})
}

// Under the same faults, people are told and alerts end, also while somebody forges one coordinator's receipts.
func TestOneStolenKey(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		acts := schedule(append([]string{"lie", "lie", "lie"}, rough...)).Draw(rt, "schedule")
		wrong, w := tell(t, acts, rapid.SampledFrom([]int{0, 20}).Draw(rt, "lost"), 0, rapid.Bool().Draw(rt, "stays open"))
		for k, n := range alerts(w) {
			if n > 1 {
				wrong = append(wrong, fmt.Sprintf("%d alerts for %s, want at most 1", n, k))
			}
		}
		if len(wrong) > 0 {
			rt.Fatal(explain(wrong, acts, w))
		}
	})
}

// Under the same faults, alerts that are raised and lowered reach people, and none stays open.
func TestUpdatedAlertsEnd(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		acts := schedule(append([]string{"revise", "revise", "revise", "lie"}, rough...)).Draw(rt, "schedule")
		acts = append([]act{{what: "revise"}, {what: "open"}}, acts...)
		if wrong, w := tell(t, acts, 20, 30*time.Second, rapid.Bool().Draw(rt, "stays open")); len(wrong) > 0 {
			rt.Fatal(explain(wrong, acts, w))
		}
	})
}

// alerts counts the alerts that PagerDuty opened, by their key.
func alerts(w *world) map[string]int {
	out := map[string]int{}
	for _, i := range w.pd.Incidents() {
		out[i.Key]++
	}
	return out
}

// While all coordinators run and are connected, every incident is one alert at PagerDuty. PagerDuty
// may refuse events, accept them without confirming, and reorder them within 30 s. No trigger follows
// an accepted resolve.
func TestOneAlertPerIncidentWhileAllLive(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		acts := schedule(benign).Draw(rt, "schedule")
		wrong, w := tell(t, acts, 0, rapid.SampledFrom([]time.Duration{0, 30 * time.Second}).Draw(rt, "lag"), true)
		for k, n := range alerts(w) {
			if n != 1 {
				wrong = append(wrong, fmt.Sprintf("%d alerts for %s, want 1", n, k))
			}
		}
		resolved := map[string]bool{}
		for _, c := range w.pd.RecordedCalls() {
			if c.Accepted && c.Action == string(store.Trigger) && resolved[c.Key] {
				wrong = append(wrong, c.Key+" was triggered after its resolve, want no trigger after it")
			}
			resolved[c.Key] = resolved[c.Key] || c.Accepted && c.Action == string(store.Resolve)
		}
		if len(wrong) > 0 {
			rt.Fatal(explain(wrong, acts, w))
		}
	})
}

// explain returns the failure message of a schedule: what went wrong, what was played, and what PagerDuty got.
func explain(wrong []string, acts []act, w *world) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s\nschedule (time, act, node, argument): %v\n", strings.Join(wrong, "\n"), acts)
	b.WriteString("calls to PagerDuty (time, action, key, status, effect):\n")
	for _, c := range w.pd.RecordedCalls() {
		fmt.Fprintf(&b, "%s %s %s %d %s\n", c.At.Format("15:04:05.000"), c.Action, c.Key, c.Status, c.Effect)
	}
	return b.String()
}
