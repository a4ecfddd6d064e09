package observer

import (
	"encoding/binary"
	"testing"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/probes"
)

var (
	inbound  = Route{Service: 0}
	outbound = Route{Service: 1}
)

// endsWorld is a region with one relay and its own port. Extra mail arrives at once if arrives says so.
type endsWorld struct {
	*Observer
	now     time.Time
	arrives map[ExtraKind]bool
	refuses bool // the relay accepts no extra mail
	sent    map[ExtraKind]int
	serial  uint64
}

func newEndsWorld() *endsWorld {
	providers := []roster.Provider{{Kind: roster.Outside, Name: "relay"}, {Kind: roster.Monitor}, {Kind: roster.Mailbox, Name: "tenant"}}
	service := func(d roster.Direction, crosses ...int) roster.Service {
		path := &roster.Path{Direction: d, Providers: providers, HasControl: true, Routes: []roster.PathRoute{{Name: string(d), Crosses: crosses}}}
		return roster.Service{Provider: "tenant", Path: path, Routes: []roster.Route{{Name: string(d), MaySuppress: d == roster.Inbound}}}
	}
	ro := &roster.Roster{Regions: []roster.Region{{Name: "eu"}}, Services: []roster.Service{service(roster.Inbound, 0, 2), service(roster.Outbound, 2, 1)}}

	w := &endsWorld{
		Observer: New(ro, 0, []Route{inbound, outbound}),
		now:      time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC),
		arrives:  map[ExtraKind]bool{Control: true},
		sent:     map[ExtraKind]int{},
	}
	w.Restore(w.now, Saved{}, "canary@mon.test")
	w.wait(time.Minute)
	w.deliver(outbound)
	w.wait(10 * time.Minute)
	clear(w.sent)
	return w
}

func (w *endsWorld) wait(d time.Duration) {
	for end := w.now.Add(d); w.now.Before(end); w.now = w.now.Add(time.Second) {
		due, _ := w.Extras(w.now)
		for _, x := range due {
			w.sent[x.Kind]++
			if x.Kind == Control && !w.refuses {
				w.RecordControlSent(w.now)
			}

			switch {
			case w.refuses && x.Kind != FollowUp:
				w.RecordExtra(w.now, x, false)
			case w.arrives[x.Kind] && x.Kind == FollowUp:
				w.deliver(x.Route)
			case w.arrives[x.Kind]:
				x.Sent = w.now
				x.Plus = "fresh"
				w.RecordExtra(w.now, x, true)
			}
		}
	}
}

func (w *endsWorld) send(route Route) probes.Canary {
	w.serial++
	c := probes.Canary{Sent: w.now, Outcome: probes.InFlight}
	binary.BigEndian.PutUint64(c.ID[:], w.serial)
	w.RecordCanary(w.now, route, c, true)
	return c
}

func (w *endsWorld) deliver(route Route) {
	c := w.send(route)
	w.now = w.now.Add(time.Second)
	c.Outcome = probes.Delivered
	c.Seen = w.now
	c.Latency = time.Second
	w.RecordCanary(w.now, route, c, false)
}

// ruling is what a region says of a missing canary.
type ruling string

const (
	counts    ruling = "it counts"
	undecided ruling = "it waits for a control canary"
	ownEnd    ruling = "it is set aside"
)

// lose sends a canary that does not arrive, and returns what the region says of it after a while.
func (w *endsWorld) lose(route Route, after time.Duration) ruling {
	w.send(route)
	id := w.serial
	w.wait(2 * time.Minute)
	w.RecordScan(w.now, route, w.now, time.Time{})
	w.wait(after)

	switch c, _ := w.feed.Find(id); {
	case !c.IsAbsent():
		return undecided
	case c.Excuse != "":
		return ownEnd
	}
	return counts
}

func TestAControlCanaryTellsWhoseFailureItIs(t *testing.T) {
	type kinds = map[ExtraKind]bool
	for _, c := range []struct {
		name    string
		route   Route
		arrives kinds
		after   time.Duration
		want    ruling
	}{
		{"inbound, the control arrives", inbound, kinds{Control: true}, time.Second, counts},
		{"outbound, the control arrives", outbound, kinds{Control: true}, time.Second, counts},
		{"inbound, nothing has arrived yet", inbound, nil, 50 * time.Second, undecided},
		{"outbound, nothing has arrived yet", outbound, nil, 50 * time.Second, undecided},
		{"inbound, nothing arrives", inbound, nil, 62 * time.Second, counts},
		{"outbound, nothing arrives", outbound, nil, 62 * time.Second, ownEnd},
		{"inbound, only the domain's mail arrives", inbound, kinds{FollowUp: true}, 32 * time.Second, ownEnd},
	} {
		w := newEndsWorld()
		if c.route == inbound {
			w.lose(inbound, 0) // only the second absence in a row is checked
		}
		w.arrives = c.arrives
		if got := w.lose(c.route, c.after); got != c.want {
			t.Errorf("%s: the ruling is %q, want %q", c.name, got, c.want)
		}
	}
}

func TestAControlCanaryThatWasNotSentExcusesNothing(t *testing.T) {
	w := newEndsWorld()
	w.refuses = true
	for range 3 {
		got := w.lose(outbound, 2*time.Second)
		if c, _ := w.feed.Find(w.serial); got != counts || !c.IsUnchecked {
			t.Fatalf("the ruling is %q for %+v", got, c)
		}
	}

	unchecked := w.serial
	w.refuses = false
	w.wait(10 * time.Minute)
	w.lose(outbound, 2*time.Second)
	w.RecordScan(w.now, outbound, w.now, time.Time{})
	for id, want := range map[uint64]bool{unchecked: true, w.serial: false} {
		if c, _ := w.feed.Find(id); c.IsUnchecked != want {
			t.Errorf("after a control canary has arrived: %+v, want IsUnchecked %v", c, want)
		}
	}
}

func TestOnlyAPortThatStayedOpenExcusesNothingAfterAStart(t *testing.T) {
	for _, x := range []struct {
		isPortKept bool
		pause      time.Duration
		isExcused  bool
	}{{true, time.Second, false}, {true, 5 * time.Minute, true}, {false, time.Second, true}} {
		w := newEndsWorld()
		c := w.send(outbound)
		now := w.now.Add(x.pause)

		again := New(w.roster, 0, w.order)
		again.Restore(now, w.Save(w.now), "canary@mon.test")
		again.RecordCanary(now, outbound, c, true)
		again.RecordStart(now, x.isPortKept)
		if got := again.MayHaveMetClosedPort(now, outbound, c); got != x.isExcused {
			t.Errorf("%+v: got %v", x, got)
		}
	}
}

func TestOneSlowMessageTakesNoExtraMail(t *testing.T) {
	w := newEndsWorld()
	for range 5 {
		slow := w.send(inbound)
		w.wait(time.Minute)
		w.RecordScan(w.now, inbound, w.now, time.Time{})
		w.wait(30 * time.Second)
		if c, _ := w.feed.Find(w.serial); !c.IsAbsent() {
			t.Fatalf("the absence is not reported: %+v", c)
		}

		w.deliver(inbound)
		slow.Outcome, slow.Seen, slow.Latency = probes.Delivered, w.now, w.now.Sub(slow.Sent)
		w.RecordCanary(w.now, inbound, slow, false)
		w.wait(10 * time.Minute)
	}
	if len(w.sent) > 0 {
		t.Errorf("extra mail, by kind: %v", w.sent)
	}
}

// A series that arrives in full clears the sender, and one of which nothing arrives may have met a closed port.
func TestScatteredLossesAreNotTheSendersWithoutEvidence(t *testing.T) {
	for _, arrives := range []bool{true, false} {
		w := newEndsWorld()
		w.arrives = map[ExtraKind]bool{LossCheck: arrives}
		for range 5 {
			w.lose(inbound, 0)
			w.deliver(inbound)
			w.wait(10 * time.Minute)
		}
		if dropped := w.ends.senders[inbound].Dropped; len(dropped) > 0 || w.sent[LossCheck] != seriesLength {
			t.Errorf("if the series arrives (%v), %d losses are set aside, after this extra mail: %v", arrives, len(dropped), w.sent)
		}
	}
}

// The relay holds new mail, but still retries what it had deferred before.
func TestAnOldControlCanaryClearsNoSender(t *testing.T) {
	w := newEndsWorld()
	w.lose(inbound, 0)
	w.arrives = nil
	if got := w.lose(inbound, 5*time.Second); got != undecided {
		t.Fatalf("the ruling is %q", got)
	}

	w.RecordExtra(w.now, Extra{Route: inbound, Kind: Control, Sent: w.now.Add(-10 * time.Minute)}, true)
	w.wait(time.Minute)
	if c, _ := w.feed.Find(w.serial); c.Excuse == "" {
		t.Errorf("the absence counts against the domain: %+v", c)
	}
}

// Each of three regions has a reserve of 109 messages at a relay, from which its follow-up canaries are paid too.
func TestADayOfOutageTakesFewExtraMails(t *testing.T) {
	w := newEndsWorld()
	for end := w.now.Add(roster.Day); w.now.Before(end); w.Prune(w.now) {
		if got := w.lose(inbound, 5*time.Minute); got != counts {
			t.Fatalf("at %v, the ruling is %q", w.now, got)
		}
	}
	if w.sent[Control] > 30 || w.sent[FreshAddress] > 45 || w.sent[FreshAddress] < 10 {
		t.Errorf("%d control canaries and %d trials of fresh addresses", w.sent[Control], w.sent[FreshAddress])
	}
}

func TestARestartKeepsWhatIsKnownOfTheEnds(t *testing.T) {
	w := newEndsWorld()
	w.lose(inbound, 0)
	w.arrives = nil
	w.lose(inbound, 2*time.Minute) // the port seems to be closed
	w.arrives = map[ExtraKind]bool{FreshAddress: true}
	w.lose(inbound, time.Second)

	for recipient, wantsFirstArrival := range map[string]bool{"canary@mon.test": false, "canary@moved.test": true} {
		again := New(w.roster, 0, w.order)
		again.Restore(w.now, w.Save(w.now), recipient)
		isInDoubt := func(at time.Time) bool { return again.MayHaveMetClosedPort(at, outbound, probes.Canary{Sent: at}) }

		if again.Plus(inbound) != "fresh" {
			t.Error("the route has gone back to the suppressed address")
		}
		if !isInDoubt(w.now.Add(50*time.Minute)) || isInDoubt(w.now.Add(time.Hour)) != wantsFirstArrival {
			t.Errorf("%s: want a doubt of one hour, or until the first arrival at a new name", recipient)
		}
	}
}
