package wire_test

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
)

var now = wiretest.Start

func accept(t testing.TB, b *wire.Board, at time.Time, raw []byte) error {
	t.Helper()
	e, err := wire.Parse(raw)
	if err != nil {
		return err
	}
	_, err = b.Accept(at, e, raw)
	return err
}

// message is a report of a node, with the fields that the test needs.
func message(r *roster.Roster, node string, boot, seq uint64, change func(*wire.NodeState)) []byte {
	rep := wire.NodeState{Roster: r.Hash(), Boot: boot, Seq: seq}
	if change != nil {
		change(&rep)
	}
	return rep.Seal(r.Cluster, node, wiretest.Key(node))
}

func TestBoardTellsWhyAReportDoesNotCount(t *testing.T) {
	r := wiretest.NewRoster([]string{"mail"}, "a", "b", "c")
	other := wiretest.NewRoster([]string{"mail", "more"}, "a", "b", "c")
	flipped := message(r, "agent-a", 1, 9, nil)
	flipped[len(flipped)-1] ^= 1 // the last byte of the signature
	b := wire.NewBoard(r, "coordinator-a")
	for _, c := range []struct {
		name string
		raw  []byte
		want error
	}{
		{"of this roster", message(r, "agent-a", 1, 5, nil), nil},
		{"again", message(r, "agent-a", 1, 5, nil), wire.ErrStale},
		{"an older one", message(r, "agent-a", 1, 4, nil), wire.ErrStale},
		{"a newer one", message(r, "agent-a", 1, 6, nil), nil},
		{"of the next start", message(r, "agent-a", 2, 1, nil), nil},
		{"of the start before", message(r, "agent-a", 1, 900, nil), wire.ErrStale},
		{"a broken signature", message(r, "agent-b", 1, 1, nil)[:40], wire.ErrMalformed},
		{"a changed signature", flipped, wire.ErrStale},
		{"of another roster", message(other, "agent-b", 1, 1, nil), wire.ErrRoster},
		{"of another cluster", (&wire.NodeState{Roster: r.Hash(), Boot: 1, Seq: 1}).Seal("elsewhere", "agent-b", wiretest.Key("agent-b")), wire.ErrSignature},
		{"of a stranger", message(r, "agent-x", 1, 1, nil), wire.ErrUnknown},
		{"under another's name", (&wire.NodeState{Roster: r.Hash(), Boot: 1, Seq: 1}).Seal(r.Cluster, "agent-b", wiretest.Key("agent-c")), wire.ErrSignature},
		{"with two votes on one service", wire.Seal(r.Cluster, wire.KindNodeState, "agent-b", wiretest.Key("agent-b"),
			wire.Marshal(&wire.NodeState{Roster: r.Hash(), Boot: 1, Seq: 1, Votes: make([]wire.Vote, 2)})), wire.ErrMalformed},
		{"no report", wire.Seal(r.Cluster, wire.KindIncident, "agent-b", wiretest.Key("agent-b"), nil), wire.ErrMalformed},
	} {
		if err := accept(t, b, now, c.raw); !errors.Is(err, c.want) {
			t.Errorf("a report %s: %v, want %v", c.name, err, c.want)
		}
	}
}

// TestBoardAge: without an echo nothing bounds the age. With one, the receiver measures the age on its
// own clock, from when it sent the echoed report.
func TestBoardAge(t *testing.T) {
	r := wiretest.NewRoster([]string{"mail"}, "a", "b", "c")
	b := wire.NewBoard(r, "coordinator-a")
	me := uint16(r.NodeIndex("coordinator-a"))
	echo := func(boot, seq uint64) func(*wire.NodeState) {
		return func(p *wire.NodeState) {
			p.Wall = now.Add(time.Hour).UnixMilli() // wrong, and irrelevant
			p.Echo = []wire.Echo{{Node: me, Boot: boot, Seq: seq}}
		}
	}
	age := func(at time.Time) string {
		d, ok := b.ReportAge(at, b.Entry("agent-a"))
		if !ok {
			return "unbounded"
		}
		return d.String()
	}
	step := func(at time.Time, seq uint64, change func(*wire.NodeState), want string) {
		t.Helper()
		if err := accept(t, b, at, message(r, "agent-a", 1, seq, change)); err != nil {
			t.Fatal(err)
		}
		if got := age(at); got != want {
			t.Errorf("report %d: age %s, want %s", seq, got, want)
		}
	}
	for seq := range uint64(400) {
		b.RecordSent(now.Add(time.Duration(seq)*time.Second), 3, seq+1)
	}
	at := now.Add(400 * time.Second)
	step(at, 1, nil, "unbounded")
	step(at, 2, echo(2, 399), "unbounded")            // of an earlier start
	step(at, 3, echo(3, 100), "unbounded")            // sent too long ago to be remembered
	step(at, 4, echo(3, 9000), "unbounded")           // never sent
	step(at, 5, echo(3, 391), "10s")                  //
	step(at.Add(time.Second), 6, echo(3, 390), "11s") // a later report is not older than an earlier one
	step(at.Add(time.Second), 7, nil, "11s")
	step(at.Add(time.Second), 8, echo(3, 400), "2s")
	if got := age(at.Add(time.Minute)); got != "1m1s" {
		t.Errorf("a minute later: %s", got)
	}
	b.RecordSent(at, 4, 1) // restarted: it has forgotten its earlier reports
	step(at, 9, echo(4, 1), "0s")
}

// TestBoardKeepsTheFirstReportUnderANumber: a second one is refused and named as such; the same
// one in another envelope is only stale.
func TestBoardKeepsTheFirstReportUnderANumber(t *testing.T) {
	r := wiretest.NewRoster([]string{"mail"}, "a", "b", "c")
	b := wire.NewBoard(r, "coordinator-a")
	raw := message(r, "agent-a", 1, 1, nil)
	second := message(r, "agent-a", 1, 1, func(p *wire.NodeState) { p.Wall = 1 })
	forged := bytes.Clone(second)
	forged[len(forged)-1] ^= 1
	for _, c := range []struct {
		name string
		raw  []byte
		want error
	}{
		{"the first", raw, nil},
		{"a second with a forged signature", forged, wire.ErrSignature},
		{"a second", second, wire.ErrDuplicate},
		{"the next", message(r, "agent-a", 1, 2, nil), nil},
	} {
		if err := accept(t, b, now, c.raw); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", c.name, err, c.want)
		}
		if e := b.Entry("agent-a"); e == nil || e.State.Wall != 0 {
			t.Errorf("%s: the board has %+v", c.name, e)
		}
	}
}

// TestRaiseBoot: a node whose peers know a higher boot number of it goes on above that, once in
// Timing.Fresh.
func TestRaiseBoot(t *testing.T) {
	r := wiretest.NewRoster([]string{"mail"}, "a", "b", "c")
	b := wire.NewBoard(r, "agent-a")
	fresh := r.Timing.WithDefaults().Fresh
	for _, c := range []struct {
		heard uint64 // 0: nothing new
		after time.Duration
		want  uint64
	}{{0, 0, 5}, {4, 0, 5}, {5, 0, 5}, {9, 0, 10}, {20, fresh - 1, 5}, {0, fresh, 21}} {
		if c.heard > 0 {
			if err := accept(t, b, now, message(r, "agent-a", c.heard, 1, nil)); err != nil {
				t.Fatal(err)
			}
		}
		if boot, raised := b.RaiseBoot(now.Add(c.after), 5); boot != c.want || raised != (c.want != 5) {
			t.Errorf("heard %d: %d, %v, want %d", c.heard, boot, raised, c.want)
		}
	}
}

// A node that has lost its database, and whose clock is wrong, may start with its last boot number again.
func TestRaiseBootAfterARepeatedNumber(t *testing.T) {
	r := wiretest.NewRoster([]string{"mail"}, "a", "b", "c")
	b := wire.NewBoard(r, "agent-a")
	if err := accept(t, b, now, message(r, "agent-a", 5, 100, nil)); err != nil {
		t.Fatal(err)
	}

	b.PutOwn(now, wire.NodeState{Boot: 5, Seq: 1}, nil)
	if boot, raised := b.RaiseBoot(now, 5); boot != 6 || !raised {
		t.Errorf("boot %d, %v", boot, raised)
	}
}

// A relay needs no key to write an envelope anew. Nodes would take each form for a new message, and retain its padding.
func TestAMessageHasOneEncoding(t *testing.T) {
	raw := message(wiretest.NewRoster([]string{"mail"}, "a", "b", "c"), "agent-a", 1, 1, nil)
	if _, err := wire.Parse(raw); err != nil {
		t.Fatal(err)
	}

	for name, other := range map[string][]byte{
		"a further field":         pad(t, raw),
		"a longer form of a key":  slices.Concat(raw[:1], []byte{0x18}, raw[1:]),
		"fields in another order": slices.Concat(raw[:1], raw[3:], raw[1:3]),
	} {
		if _, err := wire.Parse(other); !errors.Is(err, wire.ErrMalformed) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// pad writes an envelope with a field that no version knows.
func pad(t *testing.T, raw []byte) []byte {
	t.Helper()
	var fields map[int]any
	if err := cbor.Unmarshal(raw, &fields); err != nil {
		t.Fatal(err)
	}
	fields[99] = bytes.Repeat([]byte("x"), 5000)
	out, err := cbor.Marshal(fields)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// TestBoardIsAJoin: in whatever order and however often messages arrive, the
// newest of each node remains.
func TestBoardIsAJoin(t *testing.T) {
	r := wiretest.NewRoster([]string{"mail"}, "a", "b", "c")
	var all [][]byte
	want := map[string][2]uint64{}
	for _, n := range []string{"agent-a", "agent-b", "coordinator-b"} {
		for boot := uint64(1); boot <= 2; boot++ {
			for seq := uint64(1); seq <= 3; seq++ {
				all = append(all, message(r, n, boot, seq, nil))
			}
		}
		want[n] = [2]uint64{2, 3}
	}
	rapid.Check(t, func(t *rapid.T) {
		b := wire.NewBoard(r, "coordinator-a")
		for _, raw := range append(rapid.Permutation(all).Draw(t, "order"), rapid.SliceOfN(rapid.SampledFrom(all), 0, 5).Draw(t, "again")...) {
			e, _ := wire.Parse(raw)
			b.Accept(now, e, raw)
		}
		got := map[string][2]uint64{}
		for _, n := range r.Nodes {
			if e := b.Entry(n.Name); e != nil {
				got[n.Name] = [2]uint64{e.State.Boot, e.State.Seq}
			}
		}
		if d := cmp.Diff(want, got); d != "" {
			t.Fatal(d)
		}
	})
}

func TestBoardOwnReportIsFresh(t *testing.T) {
	r := wiretest.NewRoster([]string{"mail"}, "a", "b", "c")
	b := wire.NewBoard(r, "agent-a")
	if err := accept(t, b, now, message(r, "agent-a", 1, 1, nil)); err != nil {
		t.Fatal(err)
	}
	if age, ok := b.ReportAge(now, b.At(r.NodeIndex("agent-a"))); !ok || age != 0 {
		t.Errorf("own report: age %v, %v", age, ok)
	}
	if got := b.Echo(); len(got) != 0 {
		t.Errorf("it echoes itself: %v", got)
	}
	if b.Roster() != r {
		t.Error("another roster")
	}
}

func TestBoardEchoesWhatItHeard(t *testing.T) {
	r := wiretest.NewRoster([]string{"mail"}, "a", "b", "c")
	b := wire.NewBoard(r, "agent-c")
	for _, raw := range [][]byte{message(r, "agent-b", 4, 7, nil), message(r, "agent-a", 2, 9, nil)} {
		if err := accept(t, b, now, raw); err != nil {
			t.Fatal(err)
		}
	}
	want := []wire.Echo{{Node: uint16(r.NodeIndex("agent-a")), Boot: 2, Seq: 9}, {Node: uint16(r.NodeIndex("agent-b")), Boot: 4, Seq: 7}}
	if got := b.Echo(); !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}
