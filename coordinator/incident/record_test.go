package incident

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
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

func drawRecord(t *rapid.T) verdict.Record {
	closed := uint64(rapid.IntRange(0, 3).Draw(t, "closed"))
	cert := rapid.Custom(func(t *rapid.T) verdict.Certificate {
		var c verdict.Certificate
		for range rapid.IntRange(0, 2).Draw(t, "reports") {
			c.Reports = append(c.Reports, []byte{byte(rapid.IntRange(0, 2).Draw(t, "byte"))})
		}
		return c
	})
	return verdict.Record{Provider: "mail", Closed: closed, Opened: closed + uint64(rapid.IntRange(0, 1).Draw(t, "open")),
		Onset: int64(rapid.IntRange(0, 3).Draw(t, "onset")), Down: cert.Draw(t, "down"), Up: cert.Draw(t, "up"),
		Blinds: uint64(rapid.IntRange(0, 2).Draw(t, "blinds")), Regionals: uint64(rapid.IntRange(0, 2).Draw(t, "regionals")),
		Accounts: uint64(rapid.IntRange(0, 2).Draw(t, "accounts")), Outage: rapid.Bool().Draw(t, "outage"), First: uint64(rapid.IntRange(0, 2).Draw(t, "first"))}
}

// TestMergeIsAJoin: commutative, associative, idempotent, and neither counter ever
// falls.
func TestMergeIsAJoin(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a, b, c := drawRecord(t), drawRecord(t), drawRecord(t)
		same := func(law string, x, y verdict.Record) {
			if d := cmp.Diff(x, y); d != "" {
				t.Fatalf("not %s: %s", law, d)
			}
		}
		ab := verdict.MergeRecords(a, b)
		same("commutative", ab, verdict.MergeRecords(b, a))
		same("associative", verdict.MergeRecords(ab, c), verdict.MergeRecords(a, verdict.MergeRecords(b, c)))
		same("idempotent", verdict.MergeRecords(a, a), a)
		same("absorbing", verdict.MergeRecords(ab, a), ab)
		same("with a unit", verdict.MergeRecords(a, verdict.Record{}), a)
		if ab.Opened != max(a.Opened, b.Opened) || ab.Closed != max(a.Closed, b.Closed) || ab.Opened-ab.Closed > 1 {
			t.Fatalf("%+v", ab)
		}
		whole := func(r verdict.Record) verdict.Record { r.Blinds, r.Regionals, r.Accounts = 0, 0, 0; return r }
		if ab := whole(ab); cmp.Diff(ab, whole(a)) != "" && cmp.Diff(ab, whole(b)) != "" {
			t.Fatalf("%+v has parts of both %+v and %+v", ab, a, b)
		}
		if ab.VotingEpoch() != ab.Closed+1 || ab.Open() != (ab.Opened > ab.Closed) {
			t.Fatalf("%+v", ab)
		}
	})
}

// TestGoodRecordsMergeIntoAGoodOne: two partitioned coordinators open one epoch hours apart, and may
// close it. They use different regions' votes, under one signed roster or the next. The merge once
// combined one's onset with the other's certificate. That record could not be verified, so the
// incident never closed, and the next outage paged nobody.
func TestGoodRecordsMergeIntoAGoodOne(t *testing.T) {
	old, next := five(), five()
	old.Version = 4
	next.Version = 5
	next.Timing.CloseHold = 2 * time.Minute
	next.Earlier = func(hash [8]byte) *roster.Roster {
		if hash == old.Hash() {
			return old
		}
		return nil
	}
	var good []verdict.Record
	for _, r := range []*roster.Roster{old, next} {
		w := newWorld(r)
		if r == next {
			w.Now = w.Now.Add(9 * time.Hour)
		}
		for range 3 {
			for _, left := range []string{"a", "e"} { // the region that is up all the time
				w.machines[first] = NewMachine(r, "provider")
				w.NodeBoard(first)
				began := w.Now
				for i := range 40 {
					o := vote.Down
					if i > 3 {
						o = vote.Up
					}
					w.Round(10*time.Second, func(n roster.Node) []wire.Vote {
						if n.Region == left {
							return []wire.Vote{{Opinion: vote.Up, Epoch: 1}}
						}
						return []wire.Vote{{Opinion: o, Epoch: 1, Since: began.UnixMilli()}}
					})
					w.step(first)
					if rec := w.machines[first].Record(); rec.Opened > 0 && (len(good) == 0 || verdict.CompareRecords(good[len(good)-1], rec) != 0) {
						good = append(good, rec)
					}
				}
			}
			w.Now = w.Now.Add(4 * time.Hour)
		}
	}
	if len(good) != 24 {
		t.Fatalf("%d records, want an open and a closed one of each of 12 lives", len(good))
	}
	draw := rapid.Custom(func(t *rapid.T) verdict.Record {
		r := rapid.SampledFrom(good).Draw(t, "record")
		r.Onset += rapid.Int64Range(-25*3600, 60).Draw(t, "earlier")
		r.First = rapid.SampledFrom([]uint64{0, r.Opened}).Draw(t, "first")
		r.Outage, r.Blinds = rapid.Bool().Draw(t, "outage"), rapid.Uint64Range(0, 2).Draw(t, "blinds")
		return r
	}).Filter(func(r verdict.Record) bool { return r.Verify(next) == nil })
	rapid.Check(t, func(t *rapid.T) {
		a, b := draw.Draw(t, "a"), draw.Draw(t, "b")
		if err := verdict.MergeRecords(a, b).Verify(next); err != nil {
			t.Fatal(err)
		}
	})
}

// world is a cluster whose coordinators have machines.
type world struct {
	*wiretest.Cluster
	machines map[string]*Machine
	notices  map[string][]Notice
}

// newWorld gives machines to the coordinators named.
func newWorld(r *roster.Roster, coordinators ...string) *world {
	w := &world{Cluster: wiretest.New(r), machines: map[string]*Machine{}, notices: map[string][]Notice{}}
	for _, n := range coordinators {
		w.NodeBoard(n)
		w.machines[n] = NewMachine(r, "provider")
	}
	return w
}

func (w *world) verdict(node string) verdict.Verdict {
	ballots := verdict.Collect(w.NodeBoard(node), w.Roster, wire.Delivery, "mail", w.Now)
	return verdict.CountBallots(wire.Delivery, "mail", w.machines[node].Record().VotingEpoch(), ballots, w.Now)
}

func (w *world) step(node string) []Notice {
	out := w.machines[node].Step(w.Now, verdict.FromBoard(w.NodeBoard(node), w.Now))
	w.notices[node] = append(w.notices[node], out...)
	return out
}

// everybody lets all agents vote o on the epoch of the first coordinator.
func (w *world) everybody(d time.Duration, o vote.Opinion) {
	epoch := w.machines[w.Roster.Coordinators()[0].Name].Record().VotingEpoch()
	w.Round(d, func(roster.Node) []wire.Vote {
		return []wire.Vote{{Opinion: o, Epoch: epoch, Since: w.Now.UnixMilli()}}
	})
}

func (w *world) until(t testing.TB, node string, state api.IncidentState, o vote.Opinion) {
	t.Helper()
	for range 60 {
		w.everybody(10*time.Second, o)
		w.step(node)
		if w.machines[node].State() == state {
			return
		}
	}
	t.Fatalf("%s never %s:\n%s", node, state, w.verdict(node).FormatTable())
}

func five() *roster.Roster {
	r := wiretest.NewRoster([]string{"mail", "other"}, "a", "b", "c", "d", "e")
	r.Services[1].Provider = "other"
	return r
}

const (
	first  = "coordinator-a"
	second = "coordinator-b"
)

// TestRecordRefused: a record without a valid proof changes nothing.
func TestRecordRefused(t *testing.T) {
	r := five()
	w := newWorld(r, first)
	w.until(t, first, api.IncidentOpen, vote.Down)
	open := w.machines[first].Record()
	w.until(t, first, api.IncidentClosed, vote.Up)
	closed := w.machines[first].Record()
	before := newWorld(r, first)
	before.until(t, first, api.IncidentOpen, vote.Down) // of another life, at the same epoch
	for _, rec := range []verdict.Record{open, closed, verdict.Record{Provider: "provider"}} {
		if err := rec.Verify(r); err != nil {
			t.Fatalf("a good record: %v", err)
		}
	}
	other := five()
	other.Version = 7

	change := func(rec verdict.Record, f func(*verdict.Record)) verdict.Record { f(&rec); return rec }
	for _, x := range []struct {
		name string
		rec  verdict.Record
		want string
	}{
		{"no provider", change(open, func(r *verdict.Record) { r.Provider = "none" }), "no such provider"},
		{"another provider's service", change(open, func(r *verdict.Record) { r.Provider = "other" }), "has no service"},
		{"another service", change(open, func(r *verdict.Record) { r.Provider, r.Service = "other", "other" }), "does not vote"},
		{"opened without proof", change(open, func(r *verdict.Record) { r.Down = verdict.Certificate{} }), "it is empty"},
		{"closed without proof", change(open, func(r *verdict.Record) { r.Closed++ }), "certificate of the close"},
		{"a later epoch", change(open, func(r *verdict.Record) { r.Opened, r.Closed = 9, 8 }), "epoch 9"},
		{"two ahead", change(open, func(r *verdict.Record) { r.Opened += 1 }), "opened 2, closed 0"},
		{"closed ahead", change(closed, func(r *verdict.Record) { r.Closed++ }), "opened 1, closed 2"},
		{"closed by the down votes", change(closed, func(r *verdict.Record) { r.Up = r.Down }), "closed(1)"},
		{"opened by the up votes", change(closed, func(r *verdict.Record) { r.Down = r.Up }), "opened(1)"},
		{"a fabled onset", change(open, func(r *verdict.Record) { r.Onset = 1 }), "onset"},
		{"an onset to come", change(open, func(r *verdict.Record) { r.Onset += 1 << 20 }), "onset"},
		{"no onset", change(open, func(r *verdict.Record) { r.Onset = 0 }), "onset"},
		{"of an incident to come", change(open, func(r *verdict.Record) { r.First = 2 }), "began with 2"},
		{"nothing opened, with a proof", change(verdict.Record{Provider: "provider"}, func(r *verdict.Record) { r.Down = open.Down }), "no epoch was opened"},
	} {
		err := x.rec.Verify(r)
		if !errors.Is(err, verdict.ErrRecord) || !strings.Contains(err.Error(), x.want) {
			t.Errorf("%s: %v, want %q", x.name, err, x.want)
		}
		m := NewMachine(r, "provider")
		was := string(m.Snapshot())
		if n, err := m.Merge(w.Now, x.rec); len(n) != 0 || err == nil && x.rec.Opened > 0 || string(m.Snapshot()) != was {
			t.Errorf("%s: merged with %v, %v", x.name, n, err)
		}
	}
	if err := open.Verify(other); !errors.Is(err, verdict.ErrRecord) {
		t.Errorf("of another roster: %v", err)
	}
	// Any changed byte of a certificate.
	rapid.Check(t, func(t *rapid.T) {
		rec := rapid.SampledFrom([]verdict.Record{open, closed}).Draw(t, "record")
		cert := &rec.Down
		if !rec.Open() && rapid.Bool().Draw(t, "up") {
			cert = &rec.Up
		}
		cert.Reports = slices.Clone(cert.Reports)
		i := rapid.IntRange(0, len(cert.Reports)-1).Draw(t, "report")
		raw := slices.Clone(cert.Reports[i])
		raw[rapid.IntRange(0, len(raw)-1).Draw(t, "byte")] ^= byte(rapid.IntRange(1, 255).Draw(t, "bits"))
		cert.Reports[i] = raw
		if rec.Verify(r) == nil {
			t.Fatal("a changed byte changes nothing")
		}
	})
}

// TestRecordWire: a record survives the mesh, and fits into one message.
func TestRecordWire(t *testing.T) {
	w := newWorld(five(), first)
	w.until(t, first, api.IncidentOpen, vote.Down)
	w.until(t, first, api.IncidentClosed, vote.Up)
	in := w.machines[first].Record()
	raw := wire.Seal("test", wire.KindIncident, first, wiretest.Key(first), wire.Marshal(&in))
	e, err := wire.Parse(raw)
	if err != nil {
		t.Fatal(err)
	}
	var out verdict.Record
	if err := wire.Unmarshal(e.Body, &out); err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(in, out); d != "" {
		t.Error(d)
	}
	t.Logf("closed record of five regions: %d bytes", len(raw))
}

// TestKeptUpVotesCloseNothing: up votes from before the outage have the same epoch. Replaying them
// cannot close the incident.
func TestKeptUpVotesCloseNothing(t *testing.T) {
	w := newWorld(five(), first)
	w.everybody(time.Second, vote.Up)
	w.everybody(time.Second, vote.Up)
	kept, ok := w.verdict(first).Certificate(vote.Up)
	if !ok {
		t.Fatal("no votes to keep")
	}
	w.until(t, first, api.IncidentOpen, vote.Down)
	forged := w.machines[first].Record()
	forged.Closed, forged.Up = forged.Opened, kept
	if n, err := w.machines[first].Merge(w.Now, forged); err == nil || len(n) > 0 || w.machines[first].State() != api.IncidentOpen {
		t.Errorf("%v, %v, %s", n, err, w.machines[first].State())
	}
}

// A bundle drops its oldest rosters, and no agent accepts a certificate without its roster. The
// regions then vote on epoch 1 again. They must be heard, and no alert's key may repeat.
func TestAForgottenRosterEndsTheIncidentAndNumbersGoOn(t *testing.T) {
	w := newWorld(five(), first)
	w.until(t, first, api.IncidentOpen, vote.Down)
	snapshot := w.machines[first].Snapshot()

	changed := five()
	if err := NewMachine(five(), "other").Restore(snapshot); err == nil {
		t.Error("another subject's snapshot")
	}
	if err := NewMachine(five(), "provider").Restore([]byte("{")); err == nil {
		t.Error("half a snapshot")
	}

	changed.Version = 3
	next := newWorld(changed, first)
	m := next.machines[first]
	if err := m.Restore(snapshot); err != nil {
		t.Fatal(err)
	}
	if m.Record().VotingEpoch() != 1 || m.Record().Verify(changed) != nil {
		t.Errorf("%s, epoch %d", m.State(), m.Record().VotingEpoch())
	}
	next.Now = w.Now
	for range 3 {
		next.everybody(time.Second, vote.Down)
		next.step(first)
	}
	var got []string
	for _, n := range next.notices[first] {
		got = append(got, string(n.Kind)+" "+n.Alert.Key())
	}
	want := []string{"closed mailquorum/test/delivery/provider/1", "opened mailquorum/test/delivery/provider/2"}
	if d := cmp.Diff(want, got); d != "" {
		t.Error(d)
	}
}

func TestSubjects(t *testing.T) {
	s := api.NewSubject(api.SubjectDelivery, "mimecast")
	if s != "delivery/mimecast" || s.Kind() != api.SubjectDelivery || s.Provider() != "mimecast" {
		t.Error(s)
	}
	if rec := (verdict.Record{Provider: "provider"}); rec.VotingEpoch() != 1 || rec.Verify(five()) != nil || !rec.OnsetTime().IsZero() {
		t.Errorf("before the first incident: %+v", rec)
	}
}

// TestSignedRostersCarryOn: where an operator signs rosters, an incident goes on
// under the next one, without the node that was removed: the same epoch, one
// opened and one closed notice, and a record that proves itself to a newcomer.
func TestSignedRostersCarryOn(t *testing.T) {
	old, next := five(), five()
	old.Version = 4
	next.Version = 5
	next.Nodes = next.Nodes[1:]
	next.Regions[0], next.Regions[4] = next.Regions[4], next.Regions[0]
	w := newWorld(old, first)
	w.until(t, first, api.IncidentOpen, vote.Down)
	opened := w.machines[first].Record()

	if err := opened.Verify(next); err == nil {
		t.Error("proved under a roster that is not known")
	}
	next.Earlier = func(hash [8]byte) *roster.Roster {
		if hash == old.Hash() {
			return old
		}
		return nil
	}
	if err := opened.Verify(next); err != nil {
		t.Errorf("not proved any more: %v", err)
	}
	now := newWorld(next, first, second)
	now.Now = w.Now.Add(10 * time.Second)
	if err := now.machines[first].Restore(w.machines[first].Snapshot()); err != nil {
		t.Fatal(err)
	}
	if n, err := now.machines[second].Merge(now.Now, opened); err != nil || len(n) != 1 || n[0].Kind != NoticeOpened {
		t.Errorf("a new coordinator hears of it: %v, %v", kinds(n), err)
	}
	if m := now.machines[first]; m.State() != api.IncidentOpen || m.Record().VotingEpoch() != opened.Opened {
		t.Fatalf("%s, epoch %d", m.State(), m.Record().VotingEpoch())
	}
	now.until(t, first, api.IncidentClosed, vote.Up)
	closed := now.machines[first].Record()
	if got := kinds(now.notices[first]); len(got) != 2 || got[1] != fmt.Sprintf("closed/%d", opened.Opened) {
		t.Errorf("notices %v", got)
	}
	if err := closed.Verify(next); err != nil || closed.Closed != opened.Opened {
		t.Errorf("closed %d: %v", closed.Closed, err)
	}
	if n, err := now.machines[second].Merge(now.Now, closed); err != nil || len(n) != 1 || n[0].Kind != NoticeClosed {
		t.Errorf("the new coordinator hears of the close: %v, %v", kinds(n), err)
	}
	// Votes of the old roster cannot end what was opened under the new one.
	now.until(t, first, api.IncidentOpen, vote.Down)
	forged := now.machines[first].Record()
	if forged.Up = opened.Down; forged.Up.After(next, forged.Down) == nil {
		t.Error("the old roster's votes come after the new one's")
	}
}

// TestNewerRecordStaysOnTheShelf: messages can arrive out of order. A coordinator's older record must
// not replace its newer one.
func TestNewerRecordStaysOnTheShelf(t *testing.T) {
	said := []verdict.Record{{Provider: "mx", Opened: 2, Closed: 1, Onset: 50}, {Provider: "mx", Opened: 2, Closed: 1, Onset: 40},
		{Provider: "mx", Opened: 2, Closed: 2, Onset: 40}, {Provider: "mx", Opened: 3, Closed: 2, Onset: 90}}
	for i, older := range said {
		for _, newer := range said[i+1:] {
			for _, both := range [][]verdict.Record{{older, newer}, {newer, older}} {
				var s wire.RetainedMessages
				for _, r := range both {
					s.Put(r.ToRetained("c1", wire.Marshal(&r)))
				}
				if got := s.Raw(); len(got) != 1 || !bytes.Equal(got[0], wire.Marshal(&newer)) {
					t.Errorf("%+v gave way to %+v", newer, older)
				}
			}
		}
	}
}

func TestTheLargestRecordFitsIntoAMessage(t *testing.T) {
	const most = 1<<63 - 1
	name := strings.Repeat("n", roster.MaxName)
	quorum := roster.QuorumSize(roster.MaxRegions)
	r := verdict.Record{
		Provider: name, Service: name, Opened: most, Closed: most, First: most, Onset: most, Outage: true,
		Blinds: most, Regionals: most, Accounts: most,
		Downtime: slices.Repeat([]verdict.Span{{Service: name, From: most, To: most}}, verdict.MaxSpans),
	}
	r.Down.Reports = slices.Repeat([][]byte{make([]byte, wire.MaxCertificate/quorum)}, quorum)
	r.Up = r.Down

	if n := len(wire.Seal(name, wire.KindIncident, name, wiretest.Key(name), wire.Marshal(&r))); n > wire.MaxMessage {
		t.Errorf("%d bytes, and %d fit", n, wire.MaxMessage)
	}
}
