package incident

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/internal/verdict"
	"mailquorum/internal/vote"
	"mailquorum/internal/wire"
)

// three is the smallest cluster with a quorum: agents in three regions, and two
// coordinators.
func three() *roster.Roster {
	r := wiretest.NewRoster([]string{"mail"}, "a", "b", "c")
	r.Nodes = r.Nodes[:len(r.Nodes)-1] // coordinator-c
	r.Timing = roster.Timing{CloseHold: 20 * time.Second, Regional: 30 * time.Second, Blind: 40 * time.Second, Linger: 30 * time.Second,
		Reopen: 2 * time.Minute, Deadline: 30 * time.Second, Interval: 5 * time.Second}
	return r
}

// check verifies the invariants of one coordinator's notices.
func check(t interface{ Fatalf(string, ...any) }, notices []Notice) {
	opened, closed := map[string]bool{}, map[string]bool{}
	episode := map[api.Subject]bool{}
	var last uint64
	for i, n := range notices {
		if n.Alert != (api.AlertID{Cluster: "test", Subject: n.Subject, Epoch: n.Epoch}) || n.Text == "" || strings.Contains(n.Text, "%!") || i > 0 && n.At.Before(notices[i-1].At) {
			t.Fatalf("notice %d: %+v", i, n)
		}
		if n.First > n.Epoch || n.Kind == NoticeOpened && n.First != n.Epoch || n.Kind == NoticeReturned && n.First == n.Epoch {
			t.Fatalf("%s/%d of the incident that began with %d", n.Kind, n.Epoch, n.First)
		}
		if n.Subject.Kind() != api.SubjectDelivery {
			if episode[n.Subject] != (n.Kind == NoticeClosed) || n.Page != (n.Class == api.LevelBlind) {
				t.Fatalf("%s out of turn: %v", n.Kind, kinds(notices[:i+1]))
			}
			episode[n.Subject] = n.Kind == NoticeOpened
			continue
		}
		switch n.Kind {
		case NoticeOpened, NoticeReturned:
			if opened[n.Alert.Key()] || n.Epoch <= last || !n.Page {
				t.Fatalf("opened again: %v", kinds(notices[:i+1]))
			}
			if len(opened) > len(closed) {
				t.Fatalf("two open at once: %v", kinds(notices[:i+1]))
			}
			opened[n.Alert.Key()], last = true, n.Epoch
		case NoticeClosed:
			if !opened[n.Alert.Key()] || closed[n.Alert.Key()] || !n.Page {
				t.Fatalf("closed without being open: %v", kinds(notices[:i+1]))
			}
			closed[n.Alert.Key()] = true
		case NoticeRecovering, NoticeReopened:
			if !opened[n.Alert.Key()] || closed[n.Alert.Key()] || n.Page {
				t.Fatalf("%s while not open: %v", n.Kind, kinds(notices[:i+1]))
			}
		}
	}
}

func kinds(notices []Notice) []string {
	var out []string
	for _, n := range notices {
		kind := string(n.Kind)
		if n.Subject.Kind() != api.SubjectDelivery {
			kind = string(n.Class) + map[NoticeKind]string{NoticeClosed: "-over"}[n.Kind]
		}
		out = append(out, fmt.Sprintf("%s/%d", kind, n.Epoch))
	}
	return out
}

// sound verifies a machine's invariants.
func sound(t interface{ Fatalf(string, ...any) }, r *roster.Roster, m *Machine, before verdict.Record) verdict.Record {
	rec := m.Record()
	if rec.Opened < rec.Closed || rec.Opened > rec.Closed+1 || rec.Opened < before.Opened || rec.Closed < before.Closed {
		t.Fatalf("opened %d, closed %d, after %d and %d", rec.Opened, rec.Closed, before.Opened, before.Closed)
	}
	if err := rec.Verify(r); err != nil {
		t.Fatalf("its own record: %v", err)
	}
	if (m.State() == api.IncidentOpen || m.State() == api.IncidentRecovering) != rec.Open() {
		t.Fatalf("%q with opened %d, closed %d", m.State(), rec.Opened, rec.Closed)
	}
	return rec
}

// TestMachinesAgree: two coordinators lose reports, are partitioned, restart, and gossip occasionally.
// Agents adopt their records and vote at random. Each opened epoch must have a proof. Each coordinator
// opens it once and closes it at most once. Both agree after they exchange records.
func TestMachinesAgree(t *testing.T) {
	r := three()
	opinions := []vote.Opinion{vote.Down, vote.Down, vote.Down, vote.Up, vote.Up, vote.Up, vote.Abstain, vote.Unsettled}
	epochs := 0
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(r, first, second)
		known := map[string]verdict.Record{} // what each agent knows
		before := map[string]verdict.Record{}
		for _, n := range r.Nodes {
			known[n.Name] = verdict.Record{Provider: "provider"}
			before[n.Name] = known[n.Name]
		}
		gossip := func(from, to string) {
			rec := w.machines[from].Record()
			if m := w.machines[to]; m != nil {
				out, err := m.Merge(w.Now, rec)
				if err != nil {
					t.Fatalf("%s refuses the record of %s: %v", to, from, err)
				}
				w.notices[to] = append(w.notices[to], out...)
				if again, err := m.Merge(w.Now, rec); len(again) > 0 || err != nil {
					t.Fatalf("merged twice: %v, %v", again, err)
				}
			}
			known[to] = verdict.MergeRecords(known[to], rec)
		}
		all := rapid.SampledFrom(opinions).Draw(t, "opinion")
		for range rapid.IntRange(5, 15).Draw(t, "rounds") {
			if rapid.IntRange(0, 3).Draw(t, "changes") == 0 {
				all = rapid.SampledFrom(opinions).Draw(t, "opinion")
			}
			deaf := rapid.SampledFrom([]string{"", "", "", first, second}).Draw(t, "deaf")
			w.Hears = func(to, from string) bool { return to != deaf }
			odd := rapid.SampledFrom([]string{"", "", "agent-a", "agent-b", "agent-c"}).Draw(t, "odd")
			oddly := rapid.SampledFrom(opinions).Draw(t, "oddly")
			w.Round(rapid.SampledFrom([]time.Duration{time.Second, 5 * time.Second, 11 * time.Second}).Draw(t, "pause"), func(n roster.Node) []wire.Vote {
				o := all
				if n.Name == odd {
					o = oddly
				}
				return []wire.Vote{{Opinion: o, Epoch: known[n.Name].VotingEpoch(), Since: w.Now.UnixMilli()}}
			})
			for _, c := range []string{first, second} {
				w.step(c)
				before[c] = sound(t, r, w.machines[c], before[c])
				for _, n := range r.Nodes {
					if rapid.IntRange(0, 2).Draw(t, "gossip") == 0 && n.Name != c && deaf != c {
						gossip(c, n.Name)
					}
				}
				if rapid.IntRange(0, 9).Draw(t, "restart") == 0 {
					snapshot := w.machines[c].Snapshot()
					w.machines[c] = NewMachine(r, "provider")
					if err := w.machines[c].Restore(snapshot); err != nil {
						t.Fatalf("%v", err)
					}
					w.Restart(c)
				}
				before[c] = sound(t, r, w.machines[c], before[c])
			}
		}
		gossip(first, second)
		gossip(second, first)
		check(t, w.notices[first])
		check(t, w.notices[second])
		a, b := w.machines[first].Record(), w.machines[second].Record()
		isBlind := w.machines[first].s.Blind.isOpen() || w.machines[second].s.Blind.isOpen()
		if isBlind { // no record ends that: only the votes that the coordinator hears itself
			a.Blinds = b.Blinds
		}
		if d := cmp.Diff(a, b); d != "" {
			t.Fatalf("after hearing each other: %s", d)
		}
		// Both have announced the newest epoch, under one key.
		keys := [2]string{}
		for i, c := range []string{first, second} {
			for _, n := range w.notices[c] {
				if (n.Kind == NoticeOpened || n.Kind == NoticeReturned) && n.Class == api.LevelOutage && n.Epoch == a.Opened {
					keys[i] = n.Alert.Key()
				}
			}
		}
		if a.Opened > 0 && (keys[0] != keys[1] || keys[0] == "") {
			t.Fatalf("keys %q of epoch %d\n%v\n%v", keys, a.Opened, kinds(w.notices[first]), kinds(w.notices[second]))
		}
		epochs += int(a.Opened)
	})
	if epochs == 0 {
		t.Error("nothing was ever opened")
	}
}

// TestConcurrentOpen: two coordinators that see the outage through different regions open the same
// epoch, and so page under the same key. Their later gossip changes nothing.
func TestConcurrentOpen(t *testing.T) {
	w := newWorld(five(), first, second)
	w.everybody(time.Second, vote.Up)
	w.Hears = func(to, from string) bool {
		return !(to == first && (from == "agent-d" || from == "agent-e")) && !(to == second && (from == "agent-a" || from == "agent-b"))
	}
	for range 3 {
		w.everybody(time.Second, vote.Down)
	}
	a, b := w.step(first), w.step(second)
	if len(a) != 1 || len(b) != 1 || a[0].Alert.Key() != b[0].Alert.Key() || a[0].Kind != NoticeOpened {
		t.Fatalf("%v and %v", kinds(a), kinds(b))
	}
	if cmp.Equal(w.machines[first].Record().Down, w.machines[second].Record().Down) {
		t.Fatal("they hold the same certificate: the test shows nothing")
	}
	for _, x := range [][2]string{{first, second}, {second, first}} {
		if n, err := w.machines[x[0]].Merge(w.Now, w.machines[x[1]].Record()); len(n) > 0 || err != nil {
			t.Errorf("%v, %v", kinds(n), err)
		}
	}
	if d := cmp.Diff(w.machines[first].Record(), w.machines[second].Record()); d != "" {
		t.Error(d)
	}
	// Either can close on the certificate that both hold now.
	w.Hears = nil
	w.until(t, second, api.IncidentClosed, vote.Up)
	n, err := w.machines[first].Merge(w.Now, w.machines[second].Record())
	if err != nil || len(n) != 1 || n[0].Kind != NoticeClosed || n[0].Alert.Key() != a[0].Alert.Key() {
		t.Errorf("%v, %v", kinds(n), err)
	}
	if w.machines[first].State() != api.IncidentClosed {
		t.Error(w.machines[first].State())
	}
}

// TestMergeCatchesUp: a returning coordinator learns of each event exactly once, in order.
func TestMergeCatchesUp(t *testing.T) {
	w := newWorld(five(), first, second)
	m := w.machines[second]
	merge := func(want ...string) {
		t.Helper()
		for range 2 {
			n, err := m.Merge(w.Now, w.machines[first].Record())
			if d := cmp.Diff(want, kinds(n)); err != nil || d != "" {
				t.Fatalf("%v\n%s", err, d)
			}
			for _, x := range n {
				if (x.Kind == NoticeOpened || x.Kind == NoticeReturned) && !strings.Contains(x.Votes.String(), "in trouble: 3 of 5 regions (need 3)") {
					t.Errorf("drawing:\n%s", x.Votes.String())
				}
			}
			want = nil
		}
	}
	merge()
	w.until(t, first, api.IncidentOpen, vote.Down)
	merge("opened/1")
	w.until(t, first, api.IncidentClosed, vote.Up)
	merge("closed/1")
	w.until(t, first, api.IncidentOpen, vote.Down)
	w.until(t, first, api.IncidentClosed, vote.Up)
	merge("returned/2", "closed/2")
	w.until(t, first, api.IncidentOpen, vote.Down)
	merge("returned/3")
	w.until(t, first, api.IncidentClosed, vote.Up)
	w.until(t, first, api.IncidentOpen, vote.Down)
	merge("closed/3", "returned/4")
	if !m.Current().Intermittent || m.holdDuration() != 8*time.Minute {
		t.Errorf("intermittent %v, hold %v", m.Current().Intermittent, m.holdDuration())
	}
	if n, err := m.Merge(w.Now, verdict.Record{Provider: "other"}); err == nil || len(n) > 0 {
		t.Error("took the record of another subject")
	}
}

// TestBlindDecidesNothing: while too few regions have an opinion, nothing opens or closes, however
// they vote.
func TestBlindDecidesNothing(t *testing.T) {
	for _, start := range []api.IncidentState{api.IncidentClosed, api.IncidentOpen} {
		rapid.Check(t, func(t *rapid.T) {
			w := newWorld(five(), first)
			for range 2 {
				w.everybody(time.Second, vote.Up)
			}
			if start == api.IncidentOpen {
				w.everybody(time.Second, vote.Down)
				w.step(first)
			}
			before := w.machines[first].Record()
			if before.Open() != (start == api.IncidentOpen) {
				t.Fatalf("%s", w.verdict(first).FormatTable())
			}
			for range 7 {
				tells := rapid.IntRange(0, 2).Draw(t, "tell")
				o := rapid.SampledFrom([]vote.Opinion{vote.Up, vote.Down}).Draw(t, "opinion")
				i := 0
				w.Round(0, func(roster.Node) []wire.Vote {
					i++
					v := wire.Vote{Opinion: o, Epoch: before.VotingEpoch()}
					if i > tells {
						v.Opinion = rapid.SampledFrom([]vote.Opinion{vote.Abstain, vote.Unsettled}).Draw(t, "cannot")
					}
					return []wire.Vote{v}
				})
				w.step(first)
				w.Now = w.Now.Add(2 * time.Minute)
			}
			if after := w.machines[first].Record(); after.Opened != before.Opened || after.Closed != before.Closed {
				t.Fatalf("opened %d, closed %d", after.Opened, after.Closed)
			}
			check(t, w.notices[first])
			if kinds := strings.Join(kinds(w.notices[first]), " "); !strings.Contains(kinds, "blind/1") {
				t.Fatalf("it does not say that it is blind: %s", kinds)
			}
		})
	}
}

// TestMinorityNeverPages: q-1 regions cast arbitrary votes on arbitrary epochs for hours. Nobody is
// paged.
func TestMinorityNeverPages(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(five(), first)
		for range 10 {
			i := 0
			w.Round(15*time.Second, func(roster.Node) []wire.Vote {
				i++
				if i > 2 {
					return []wire.Vote{{Opinion: vote.Up, Epoch: 1}}
				}
				return []wire.Vote{{Opinion: vote.Opinion(rapid.IntRange(0, 3).Draw(t, "opinion")),
					Epoch: uint64(rapid.IntRange(0, 2).Draw(t, "epoch")), Weight: 65535}}
			})
			w.step(first)
		}
		for _, n := range w.notices[first] {
			if n.Page {
				t.Fatalf("%+v", n)
			}
		}
	})
}

// One region cannot turn a delay into an outage, whatever it claims.
func TestOneRegionCannotRaiseAnIncident(t *testing.T) {
	w := newWorld(three(), first)
	began := w.Now
	for range 20 {
		w.Round(5*time.Second, func(n roster.Node) []wire.Vote {
			v := vote.Vote{Opinion: vote.Down, Reason: vote.Overdue, Since: began, Arrived: w.Now.Add(time.Millisecond), Recent: vote.Recent{Due: 40}}
			if n.Region == "a" {
				v = vote.Vote{Opinion: vote.Down, Reason: vote.Refused, Since: w.Now.Add(time.Hour), Recent: vote.Recent{Due: 1e6, Lost: 1e6}}
			}
			return []wire.Vote{wire.MakeVote(wire.Delivery, 0, 1, v, wire.Count{})}
		})
		w.step(first)
	}
	if n := w.notices[first]; len(n) != 1 || n[0].Class != api.LevelDegraded || n[0].Page {
		t.Errorf("%+v", n)
	}
}

// The service that opened an incident leaves the roster. Another one keeps it open, and
// proves its close.
func TestTheOpeningServiceLeaves(t *testing.T) {
	old, next := wiretest.NewRoster([]string{"gone", "mail"}, "a", "b", "c"), wiretest.NewRoster([]string{"mail"}, "a", "b", "c")
	old.Version = 1
	next.Version = 2
	next.Earlier = old.FindByHash
	w := newWorld(old, first)
	for range 3 {
		w.Round(time.Second, func(roster.Node) []wire.Vote {
			return []wire.Vote{{Opinion: vote.Down, Epoch: 1}, {Service: 1, Opinion: vote.Down, Epoch: 1}}
		})
		w.step(first)
	}
	after := newWorld(next, first)
	after.Now = w.Now
	m := after.machines[first]
	if err := m.Restore(w.machines[first].Snapshot()); err != nil || m.Record().Service != "gone" {
		t.Fatal(err, m.Record().Service)
	}
	for range 6 {
		after.until(t, first, api.IncidentOpen, vote.Down)
	}
	after.until(t, first, api.IncidentClosed, vote.Up)
	n := after.notices[first]
	if got := strings.Join(kinds(n), " "); got != "scope/1 recovering/1 closed/1" || !strings.Contains(n[0].Text, "gone was taken out") {
		t.Errorf("%s: %s", got, n[0].Text)
	}
	if err := m.Record().Verify(next); err != nil || m.Record().Open() {
		t.Errorf("open %v: %v", m.Record().Open(), err)
	}
}

// TestUnproven: a quorum that cannot be certified opens nothing, and the machine reports that.
func TestUnproven(t *testing.T) {
	w := newWorld(five(), first)
	w.Hears = func(to, from string) bool {
		return strings.HasPrefix(to, "coordinator") || strings.HasPrefix(from, "coordinator")
	}
	for range 3 {
		w.everybody(time.Second, vote.Down)
	}
	if n := w.step(first); len(n) > 0 || w.machines[first].Unproven() == nil {
		t.Errorf("%v, %v", kinds(n), w.machines[first].Unproven())
	}
	w.Hears = nil
	for range 2 {
		w.everybody(time.Second, vote.Down)
	}
	if n := w.step(first); len(n) != 1 || w.machines[first].Unproven() != nil {
		t.Errorf("%v, %v", kinds(n), w.machines[first].Unproven())
	}
}

// TestNoProofKeepsTheNextOutageFromPaging: the regions cannot reach each other, so neither a recovery
// nor the next outage can be certified. People are still notified once of each. The proofs follow
// later.
func TestNoProofKeepsTheNextOutageFromPaging(t *testing.T) {
	w := newWorld(five(), first)
	var paged []string
	say := func(d time.Duration, o vote.Opinion) {
		for end := w.Now.Add(d); w.Now.Before(end); {
			w.everybody(10*time.Second, o)
			for _, n := range w.step(first) {
				if n.Page {
					paged = append(paged, string(n.Kind)+" "+n.Alert.Key())
				}
			}
		}
	}
	part := func() {
		w.Hears = func(to, from string) bool {
			return strings.HasPrefix(to, "coordinator") || strings.HasPrefix(from, "coordinator")
		}
		for _, n := range w.Roster.Nodes {
			if n.Role == roster.Agent {
				w.Restart(n.Name)
			}
		}
	}
	say(time.Minute, vote.Down)
	part()
	say(40*time.Minute, vote.Up)
	if m := w.machines[first]; m.State() != api.IncidentClosed || !m.Record().Open() || m.Unproven() == nil {
		t.Errorf("%s, %v", m.State(), m.Unproven())
	}
	say(5*time.Minute, vote.Down)
	w.Hears = nil
	say(40*time.Minute, vote.Up)
	part()
	say(5*time.Minute, vote.Down)
	w.Hears = nil
	say(5*time.Minute, vote.Down)
	want := []string{"opened mailquorum/test/delivery/provider/1", "closed mailquorum/test/delivery/provider/1",
		"returned mailquorum/test/again-1/delivery/provider/1", "closed mailquorum/test/again-1/delivery/provider/1",
		"opened mailquorum/test/blind/provider/1", "returned mailquorum/test/delivery/provider/2", "closed mailquorum/test/blind/provider/1"}
	if d := cmp.Diff(want, paged); d != "" {
		t.Error(d)
	}
}

// TestLongOnset: an outage whose votes date its onset nearly Linger ago opens, however short Reopen
// is. With a Reopen of a third of that it once did not open before Linger was over.
func TestLongOnset(t *testing.T) {
	r := three()
	r.Timing.Reopen = 2 * time.Second
	w := newWorld(r, first)
	began := w.Now
	w.Now = began.Add(r.Timing.Linger - 4*time.Second)
	for range 3 {
		w.Round(time.Second, func(roster.Node) []wire.Vote {
			return []wire.Vote{{Opinion: vote.Down, Epoch: 1, Since: began.UnixMilli()}}
		})
	}
	if n := w.step(first); len(n) != 1 || n[0].Kind != NoticeOpened || n[0].Onset.Unix() != began.Unix() {
		t.Errorf("%v, onset %v of %v: %v", kinds(n), w.machines[first].Record().OnsetTime(), began, w.machines[first].Unproven())
	}
}

// TestTicketsBeginWithTheFirstFailure, not with the vote that follows some of them.
func TestTicketsBeginWithTheFirstFailure(t *testing.T) {
	w := newWorld(three(), first)
	began := w.Now
	w.Now = began.Add(20 * time.Second)
	for end := w.Now.Add(time.Minute); w.Now.Before(end); w.step(first) {
		w.Round(5*time.Second, func(n roster.Node) []wire.Vote {
			if n.Region == "a" {
				return []wire.Vote{{Opinion: vote.Down, Epoch: 1, Since: began.UnixMilli()}}
			}
			return []wire.Vote{{Opinion: vote.Up, Epoch: 1}}
		})
	}
	if n := w.notices[first]; len(n) != 1 || n[0].Class != api.LevelRegional || n[0].Onset.Unix() != began.Unix() {
		t.Errorf("%+v, want the onset %v", n, began)
	}
}

// TestEpisodesAreNumberedAlike: coordinators that see a blindness begin at about the same time give it
// the same key, without any proof. A coordinator that lies about the number can neither cause nor
// suppress a page.
func TestEpisodesAreNumberedAlike(t *testing.T) {
	w := newWorld(five(), first, second)
	silence := func(d time.Duration) {
		for end := w.Now.Add(d); w.Now.Before(end); {
			w.everybody(15*time.Second, vote.Abstain)
			// Each hears of the other between their steps.
			for _, x := range [][2]string{{first, second}, {second, first}} {
				w.step(x[0])
				if _, err := w.machines[x[1]].Merge(w.Now, w.machines[x[0]].Record()); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	up := func(d time.Duration, at ...string) {
		for end := w.Now.Add(d); w.Now.Before(end); {
			w.everybody(15*time.Second, vote.Up)
			for _, c := range at {
				w.step(c)
			}
		}
	}
	silence(11 * time.Minute)
	up(2*time.Minute, first, second)
	silence(11 * time.Minute)
	up(31*time.Minute, first)
	liar := w.machines[first].Record()
	liar.Blinds = 1 << 50
	if n, err := w.machines[second].Merge(w.Now, liar); len(n) > 0 || err != nil {
		t.Errorf("%v, %v", n, err)
	}
	up(31*time.Minute, second)
	silence(11 * time.Minute)
	liar = w.machines[first].Record()
	liar.Blinds = 9 // while it is blind: the key of what is open does not change
	if _, err := w.machines[second].Merge(w.Now, liar); err != nil {
		t.Fatal(err)
	}
	up(31*time.Minute, first, second)
	want := []string{"blind/1", "blind-over/1", "blind/2", "blind-over/2", "blind/3", "blind-over/3"}
	for _, c := range []string{first, second} {
		if d := cmp.Diff(want, kinds(w.notices[c])); d != "" {
			t.Errorf("%s: %s", c, d)
		}
	}
}

// State returns the state of the newest delivery incident, or "" before the first.
func (m *Machine) State() api.IncidentState { return m.s.State }
