package observer

import (
	"encoding/binary"
	"fmt"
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
	providers := []roster.Provider{
		{Kind: roster.Outside, Name: "relay"}, {Kind: roster.Monitor}, {Kind: roster.Mailbox, Name: "tenant"},
	}
	service := func(d roster.Direction, crosses ...int) roster.Service {
		path := &roster.Path{
			Direction:  d,
			Providers:  providers,
			HasControl: true,
			Routes:     []roster.PathRoute{{Name: string(d), Crosses: crosses}},
		}
		return roster.Service{
			Provider: "tenant",
			Path:     path,
			Routes:   []roster.Route{{Name: string(d), MaySuppress: d == roster.Inbound}},
		}
	}
	ro := &roster.Roster{
		Regions:  []roster.Region{{Name: "eu"}},
		Services: []roster.Service{service(roster.Inbound, 0, 2), service(roster.Outbound, 2, 1)},
	}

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
		t.Run(c.name, func(t *testing.T) {
			w := newEndsWorld()
			if c.route == inbound {
				w.lose(inbound, 0) // only the second absence in a row is checked
			}
			w.arrives = c.arrives
			if got := w.lose(c.route, c.after); got != c.want {
				t.Errorf("ruling on a canary, %v after a scan missed it = %q, want %q", c.after, got, c.want)
			}
		})
	}
}

func TestAControlCanaryThatWasNotSentExcusesNothing(t *testing.T) {
	w := newEndsWorld()
	w.refuses = true
	for i := range 3 {
		if got := w.lose(outbound, 2*time.Second); got != counts {
			t.Fatalf("ruling on lost canary %d while the relay accepts no control canary = %q, want %q", i+1, got, counts)
		}
		if c, _ := w.feed.Find(w.serial); !c.IsUnchecked {
			t.Fatalf("lost canary %d while the relay accepts no control canary = %+v, want IsUnchecked", i+1, c)
		}
	}

	unchecked := w.serial
	w.refuses = false
	w.wait(10 * time.Minute)
	w.lose(outbound, 2*time.Second)
	w.RecordScan(w.now, outbound, w.now, time.Time{})
	if c, _ := w.feed.Find(unchecked); !c.IsUnchecked {
		t.Errorf("canary that was lost before control canaries worked again = %+v, want IsUnchecked still", c)
	}
	if c, _ := w.feed.Find(w.serial); c.IsUnchecked {
		t.Errorf("canary that was lost after control canaries worked again = %+v, want IsUnchecked false", c)
	}
}

func TestOnlyAPortThatStayedOpenExcusesNothingAfterAStart(t *testing.T) {
	for _, x := range []struct {
		isPortKept bool
		pause      time.Duration
		isExcused  bool
	}{{true, time.Second, false}, {true, 5 * time.Minute, true}, {false, time.Second, true}} {
		t.Run(fmt.Sprintf("isPortKept=%t pause=%v", x.isPortKept, x.pause), func(t *testing.T) {
			w := newEndsWorld()
			c := w.send(outbound)
			now := w.now.Add(x.pause)

			again := New(w.roster, 0, w.order)
			again.Restore(now, w.Save(w.now), "canary@mon.test")
			again.RecordCanary(now, outbound, c, true)
			again.RecordStart(now, x.isPortKept)
			if got := again.MayHaveMetClosedPort(now, outbound, c); got != x.isExcused {
				t.Errorf("a canary from before the restart may have met a closed port = %t, want %t", got, x.isExcused)
			}
		})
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
			t.Fatalf("observation of a canary that a scan missed after a minute = %+v, want it absent", c)
		}

		w.deliver(inbound)
		slow.Outcome, slow.Seen, slow.Latency = probes.Delivered, w.now, w.now.Sub(slow.Sent)
		w.RecordCanary(w.now, inbound, slow, false)
		w.wait(10 * time.Minute)
	}
	if len(w.sent) > 0 {
		t.Errorf("extra mail by ExtraKind, after five slow canaries far apart = %v, want none", w.sent)
	}
}

// After scattered losses, the region sends a series of mails from the same sender to its own port. If all of them
// arrive, the sender is cleared. If none does, the port may be closed. Neither shows that the sender drops mail.
func TestScatteredLossesAreNotTheSendersWithoutEvidence(t *testing.T) {
	for _, arrives := range []bool{true, false} {
		t.Run(fmt.Sprint("the series arrives=", arrives), func(t *testing.T) {
			w := newEndsWorld()
			w.arrives = map[ExtraKind]bool{LossCheck: arrives}
			for range 5 {
				w.lose(inbound, 0)
				w.deliver(inbound)
				w.wait(10 * time.Minute)
			}
			if dropped := w.ends.senders[inbound].Dropped; len(dropped) > 0 {
				t.Errorf("losses that are set aside as the sender's = %v, want none", dropped)
			}
			if got := w.sent[LossCheck]; got != seriesLength {
				t.Errorf("mails that check the sender after five losses = %d, want one series of %d", got, seriesLength)
			}
		})
	}
}

// The relay holds new mail, but still retries what it had deferred before.
func TestAnOldControlCanaryClearsNoSender(t *testing.T) {
	w := newEndsWorld()
	w.lose(inbound, 0)
	w.arrives = nil
	if got := w.lose(inbound, 5*time.Second); got != undecided {
		t.Fatalf("ruling on the second lost canary, before any control canary arrives = %q, want %q", got, undecided)
	}

	w.RecordExtra(w.now, Extra{Route: inbound, Kind: Control, Sent: w.now.Add(-10 * time.Minute)}, true)
	w.wait(time.Minute)
	if c, _ := w.feed.Find(w.serial); c.Excuse == "" {
		t.Errorf("lost canary after only a control canary of ten minutes ago arrived = %+v, want it to have an excuse", c)
	}
}

func TestAnAddressTestOfAnEarlierOutageMovesNoRoute(t *testing.T) {
	w := newEndsWorld()
	old := Extra{Route: inbound, Kind: FreshAddress, Sent: w.now, Plus: "fresh"}
	w.deliver(inbound)
	w.lose(inbound, time.Minute)

	w.RecordExtra(w.now, old, true)
	if plus := w.Plus(inbound); plus != "" {
		t.Errorf("the route has moved to the plus address %q, want it to stay", plus)
	}
}

// Each of three regions has a reserve of 109 messages at a relay, from which its follow-up canaries are paid too.
func TestADayOfOutageTakesFewExtraMails(t *testing.T) {
	w := newEndsWorld()
	for end := w.now.Add(roster.Day); w.now.Before(end); w.Prune(w.now) {
		if got := w.lose(inbound, 5*time.Minute); got != counts {
			t.Fatalf("ruling on a lost canary at %v, while control canaries arrive = %q, want %q", w.now, got, counts)
		}
	}
	if got := w.sent[Control]; got > 30 {
		t.Errorf("control canaries in a day of outage = %d, want at most 30", got)
	}
	if got := w.sent[FreshAddress]; got < 10 || got > 45 {
		t.Errorf("trials of fresh addresses in a day of outage = %d, want 10 to 45", got)
	}
}

func TestARestartKeepsWhatIsKnownOfTheEnds(t *testing.T) {
	w := newEndsWorld()
	w.lose(inbound, 0)
	w.arrives = nil
	w.lose(inbound, 2*time.Minute) // the port seems to be closed
	w.arrives = map[ExtraKind]bool{FreshAddress: true}
	w.lose(inbound, time.Second)

	// The doubt about the port lasts an hour. If the port has a new name, it lasts until mail first arrives there.
	for recipient, wantsFirstArrival := range map[string]bool{"canary@mon.test": false, "canary@moved.test": true} {
		t.Run(recipient, func(t *testing.T) {
			again := New(w.roster, 0, w.order)
			again.Restore(w.now, w.Save(w.now), recipient)
			isInDoubt := func(at time.Time) bool { return again.MayHaveMetClosedPort(at, outbound, probes.Canary{Sent: at}) }

			if got := again.Plus(inbound); got != "fresh" {
				t.Errorf("plus address of the inbound route after a restart = %q, want \"fresh\" as before", got)
			}
			if !isInDoubt(w.now.Add(50 * time.Minute)) {
				t.Error("the port is in doubt 50 minutes after a restart = false, want true")
			}
			if got := isInDoubt(w.now.Add(time.Hour)); got != wantsFirstArrival {
				t.Errorf("the port is in doubt an hour after a restart = %t, want %t", got, wantsFirstArrival)
			}
		})
	}
}

// Each server of a gateway remembers for itself that our port was closed.
func TestOneArrivalDoesNotShowThatAllServersAreBack(t *testing.T) {
	for _, isOneMissing := range []bool{false, true} {
		w := newEndsWorld()
		w.ends.recordClosure(w.now, w.now, w.ends.toPort[outbound])
		w.now = w.now.Add(time.Second)
		if isOneMissing {
			w.send(outbound)
			w.now = w.now.Add(time.Second)
		}
		w.deliver(outbound)

		later := w.now.Add(time.Minute)
		if got := w.MayHaveMetClosedPort(later, outbound, probes.Canary{Sent: later}); got != isOneMissing {
			t.Errorf("after an arrival, with an earlier canary missing = %t: the port is in doubt = %t, want %[1]t",
				isOneMissing, got)
		}
	}
}
