package notify_test

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/notify/pagerduty"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/roster"
	"mailquorum/internal/secret"
	"mailquorum/tests/fake/pagersim"
)

// body is a receipt in its wire format.
type body struct {
	Alert       wire.Alert `cbor:"11,keyasint"`
	Action      string     `cbor:"2,keyasint"`
	Round       uint8      `cbor:"3,keyasint,omitempty"`
	Destination string     `cbor:"4,keyasint"`
	State       uint8      `cbor:"5,keyasint"`
	Attempt     uint32     `cbor:"6,keyasint"`
	Maybe       bool       `cbor:"7,keyasint,omitempty"`
	At          int64      `cbor:"8,keyasint"`
}

func TestReceiptsOfOthersAreChecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start()
		defer w.stop()
		n := w.nodes[0]
		good := body{Alert: alertID(1).ToWire(), Action: "trigger", Destination: "pagerduty", State: 3, Attempt: 1, At: 1000}
		with := func(change func(*body)) body { b := good; change(&b); return b }
		for name, c := range map[string]struct {
			from, by string // the named sender, and the signer
			kind     wire.Kind
			body     any
			err      error
		}{
			"an agent's":        {"a1", "a1", wire.KindReceipt, good, wire.ErrUnknown},
			"a stranger's":      {"nobody", "a1", wire.KindReceipt, good, wire.ErrUnknown},
			"signed by another": {"c2", "c3", wire.KindReceipt, good, wire.ErrSignature},
			"of another kind":   {"c2", "c2", wire.KindNodeState, good, wire.ErrMalformed},
			"no receipt":        {"c2", "c2", wire.KindReceipt, "trigger", wire.ErrMalformed},
			"of a foreign key": {
				"c2", "c2", wire.KindReceipt, with(func(b *body) { b.Alert.Cluster = "other" }), wire.ErrMalformed,
			},
			"of a long key": {
				"c2", "c2", wire.KindReceipt, with(func(b *body) {
					b.Alert.Subject += strings.Repeat("x", 255)
				}), wire.ErrMalformed,
			},
			"of an unknown action": {
				"c2", "c2", wire.KindReceipt, with(func(b *body) { b.Action = "acknowledge" }), wire.ErrMalformed,
			},
			"in an unknown state":   {"c2", "c2", wire.KindReceipt, with(func(b *body) { b.State = 4 }), wire.ErrMalformed},
			"in no state":           {"c2", "c2", wire.KindReceipt, with(func(b *body) { b.State = 0 }), wire.ErrMalformed},
			"of attempt 0":          {"c2", "c2", wire.KindReceipt, with(func(b *body) { b.Attempt = 0 }), wire.ErrMalformed},
			"of the hundredth time": {"c2", "c2", wire.KindReceipt, with(func(b *body) { b.Round = 100 }), wire.ErrMalformed},
			"from the year 40000":   {"c2", "c2", wire.KindReceipt, with(func(b *body) { b.At = 1 << 50 }), wire.ErrMalformed},
			"with markup in it": {"c2", "c2", wire.KindReceipt,
				with(func(b *body) { b.Destination = "<b>\n" }), wire.ErrMalformed},
		} {
			raw := wire.Seal(cluster, c.kind, c.from, w.keys[c.by], wire.Marshal(c.body))
			e, err := wire.Parse(raw)
			if err != nil {
				t.Fatal(err)
			}
			if news, err := n.p.ReceiveReceipt(time.Now(), e, raw); news || !errors.Is(err, c.err) {
				t.Errorf("ReceiveReceipt of a bad receipt (%s) = %v, %v; want false, %v", name, news, err, c.err)
			}
		}
		raw := wire.Seal(cluster, wire.KindReceipt, "c2", w.keys["c2"], wire.Marshal(good))
		e, err := wire.Parse(raw)
		if err != nil {
			t.Fatal(err)
		}
		for _, first := range []bool{true, false} {
			if news, err := n.p.ReceiveReceipt(time.Now(), e, raw); news != first || err != nil {
				t.Errorf("ReceiveReceipt of a good receipt (new: %v) = %v, %v; want %v, nil", first, news, err, first)
			}
		}
		got := n.store.AllReceipts()
		if len(got) != 1 {
			t.Fatalf("stored receipts = %+v, want only the good one", got)
		}
		want(t, "state of the stored receipt", got[0].State, store.Sent)
		want(t, "coordinator of the stored receipt", got[0].Coordinator, "c2")
		if !bytes.Equal(got[0].Raw, raw) {
			t.Errorf("Raw of the stored receipt = %x, want the signed message %x", got[0].Raw, raw)
		}

		// Two receipts count even if they arrive before the decision. A single receipt does not, and neither
		// do much older ones.
		good.Alert = alertID(2).ToWire()
		for _, by := range []string{"c2", "c3"} {
			raw := wire.Seal(cluster, wire.KindReceipt, by, w.keys[by], wire.Marshal(good))
			n.receive(n.p, raw)
		}
		n.decide(alertID(1), true)
		n.decide(alertID(2), true)
		sleep(time.Minute)
		want(t, "triggers sent for an alert with one receipt and one with two", len(w.calls(store.Trigger, false)), 1)
		for _, by := range []string{"c2", "c3"} {
			raw := wire.Seal(cluster, wire.KindReceipt, by, w.keys[by],
				wire.Marshal(with(func(b *body) { b.Alert = alertID(3).ToWire() })))
			n.receive(n.p, raw)
		}
		sleep(time.Minute)
		n.decide(alertID(3), true)
		sleep(time.Minute)
		want(t, "triggers sent after a third alert, whose receipts are old", len(w.calls(store.Trigger, false)), 2)
	})
}

func TestConfigurationIsChecked(t *testing.T) {
	w := newWorld(t)
	dest := func(name string) notify.Destination {
		d, err := pagerduty.New(pagerduty.Config{Name: name, RoutingKey: secret.New("x")})
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	for name, c := range map[string]notify.Config{
		"no coordinator": {Self: "a1"},
		"bad name":       {Self: "c1", Routes: []notify.Route{{To: dest("no name")}}},
		"twice":          {Self: "c1", Routes: []notify.Route{{To: dest("a"), StandIn: dest("a")}}},
	} {
		t.Run(name, func(t *testing.T) {
			c.Roster, c.Store = w.roster, store.NewInMemory()
			if _, err := notify.New(c); err == nil {
				t.Error("New accepts the configuration, want an error")
			}
		})
	}
	t.Run("valid", func(t *testing.T) {
		routes := []notify.Route{{To: dest("a"), StandIn: dest("b")}}
		c := notify.Config{Self: "c1", Roster: w.roster, Store: store.NewInMemory(), Routes: routes}
		if _, err := notify.New(c); err != nil {
			t.Errorf("error of New = %v, want nil", err)
		}
	})
}

func TestNoDestinationEndsTheJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start()
		defer w.stop()
		ticket := event(alertID(1))
		ticket.Class = "account"
		n := w.nodes[0]
		n.store.Note(store.Change{Jobs: []store.Job{notify.TriggerJob(time.Now(), ticket)}})
		n.p.Wake()
		sleep(time.Second)
		j, _ := n.store.FindJob(store.JobID{Alert: alertID(1), Action: store.Trigger})
		want(t, "state of a ticket that no route matches", j.State, store.Dropped)
		want(t, "reason for that state", j.Why, "no destination is configured for it")
	})
}

// A stolen coordinator key can sign any receipt. The others still alert in time and resolve
// the alert.
func TestAStolenKeyHushesNobody(t *testing.T) {
	receipt := func(action store.Action, state store.ReceiptState) body {
		return body{Alert: alertID(1).ToWire(), Action: string(action), Destination: "pagerduty", State: uint8(state)}
	}
	for name, lies := range map[string][]body{
		"it was sent":            {receipt(store.Trigger, store.Sent)},
		"it is about to be sent": {receipt(store.Trigger, store.Intent)},
		"it may have been sent":  {receipt(store.Trigger, store.Failed)},
		"it was sent, and ended": {receipt(store.Trigger, store.Sent), receipt(store.Resolve, store.Sent)},
		"it is about to be sent and to be ended": {receipt(store.Trigger, store.Intent),
			receipt(store.Resolve, store.Intent)},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				thief := w.ranked(alertID(1))[0]
				thief.crash()
				ctx, cancel := context.WithCancel(t.Context())
				lie := func(attempt uint32) {
					for _, b := range lies {
						b.Attempt, b.Maybe, b.At = attempt, true, time.Now().Add(10*365*24*time.Hour).UnixMilli()
						raw := wire.Seal(cluster, wire.KindReceipt, thief.name, w.keys[thief.name], wire.Marshal(b))
						for _, n := range w.nodes {
							if n != thief {
								n.receive(n.p, raw)
							}
						}
					}
				}
				lie(1)
				go func() {
					for n := uint32(2); ctx.Err() == nil; n++ {
						time.Sleep(time.Second)
						lie(n)
					}
				}()
				sleep(time.Second)
				opened := time.Now()
				w.decide(alertID(1), true)
				sleep(time.Minute)
				want(t, "alerts a minute after the decision", len(w.pd.Incidents()), 1)
				w.wantOpenedAfter(t, opened, 0, 4*rank)
				w.decide(alertID(1), false)
				sleep(5 * time.Minute)
				want(t, "alerts after the close", len(w.pd.Incidents()), 1)
				want(t, "alerts open after the close", w.openAlerts(), 0)
				cancel()
				sleep(time.Minute)
			})
		})
	}
}

// A chat room gets one trigger for a short outage. After five minutes a second coordinator
// repeats it, because the first receipt may be forged.
func TestAMessageIsRepeatedOnceAndLater(t *testing.T) {
	for _, x := range []struct {
		name     string
		lies     bool
		lasts    time.Duration
		triggers int
	}{
		{"a short outage", false, 4 * time.Minute, 1},
		{"a long one", false, time.Hour, 2},
		{"a long one, and the first coordinator lies", true, time.Hour, 1},
	} {
		t.Run(x.name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				chat := &forgetful{name: "remembers"}
				ctx, cancel := context.WithCancel(t.Context())
				var all []*notify.Pipeline
				open := notify.Send
				first := w.ranked(alertID(1))[0].name
				for _, n := range w.nodes {
					n.stop()
					n.store = store.NewInMemory()
					p, err := notify.New(notify.Config{Self: n.name, Roster: w.roster,
						Store: n.store, Routes: []notify.Route{{To: chat}},
						Needed: func(e notify.Event) notify.Need {
							if e.Action == store.Resolve {
								return notify.Send
							}
							return open
						},
						Seal: func(b []byte) []byte { return wire.Seal(cluster, wire.KindReceipt, n.name, w.keys[n.name], b) },
						Gossip: func(msg []byte) {
							for i, p := range all {
								if w.nodes[i] != n {
									w.nodes[i].receive(p, msg)
								}
							}
						}})
					if err != nil {
						t.Fatal(err)
					}
					all = append(all, p)
				}
				for i, p := range all {
					if !x.lies || w.nodes[i].name != first {
						go p.Run(ctx)
					}
				}
				sleep(settle)
				if x.lies {
					raw := wire.Seal(cluster, wire.KindReceipt, first, w.keys[first],
						wire.Marshal(body{Alert: alertID(1).ToWire(), Action: "trigger", Destination: chat.name, State: 3, Attempt: 1}))
					for i, p := range all {
						w.nodes[i].receive(p, raw)
					}
				}
				for i, n := range w.nodes {
					n.store.Note(store.Change{Jobs: []store.Job{notify.TriggerJob(time.Now(), event(alertID(1)))}})
					all[i].Wake()
				}
				sleep(x.lasts)
				want(t, "messages in the chat room before the close", len(chat.got), x.triggers)
				for i, p := range all {
					if w.nodes[i].name != first {
						want(t, "CountWaiting() at "+w.nodes[i].name, p.CountWaiting(), 0)
					}
				}
				open = notify.Drop
				for i, n := range w.nodes {
					n.store.Note(store.Change{Jobs: notify.ResolveJobs(time.Now(), rank, event(alertID(1)))})
					all[i].Wake()
				}
				sleep(time.Hour)
				want(t, "messages in the chat room after the close", len(chat.got), x.triggers+1)
				for i, e := range chat.got {
					followsReceipt := e.Action == store.Trigger && (i > 0 || x.lies)
					want(t, "IsCopy of a "+string(e.Action), e.IsCopy, followsReceipt)
				}
				cancel()
				sleep(time.Minute)
			})
		})
	}
}

// Later triggers take effect only after a minute. A resolve must wait for them, or they
// would open a new alert.
func TestNoResolveOvertakesATrigger(t *testing.T) {
	for name, play := range map[string]func(w *world){
		"nobody knows whether they were accepted": func(w *world) {
			w.pd.SetFault(pagersim.Fault{Accept: true, Cut: true})
			w.decide(alertID(1), true)
			sleep(25 * time.Second)
			w.pd.SetFault(pagersim.Fault{})
			w.decide(alertID(1), false)
		},
		"one coordinator is cut off, and sends its own": func(w *world) {
			ranked := w.ranked(alertID(1))
			last := ranked[2]
			last.group = 1
			w.decide(alertID(1), true)
			sleep(20 * time.Second)
			last.set(alertID(1), notify.Hold) // its votes are stale
			for _, n := range ranked[:2] {
				n.decide(alertID(1), false)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				began, first := time.Now(), true
				w.pd.SetLag(func() time.Duration { // the server's lock guards first
					if first || time.Since(began) > 30*time.Second {
						first = false
						return 0
					}
					return time.Minute
				})
				play(w)
				sleep(10 * time.Minute)
				want(t, "alerts after delayed triggers and a close", len(w.pd.Incidents()), 1)
				want(t, "alerts open after the close", w.openAlerts(), 0)
			})
		})
	}
}

// The thief of a coordinator's key says in advance that a ticket was sent. Then the key is replaced in the roster,
// and the forged receipt no longer counts.
func TestAReceiptOfARemovedKeyHidesNoTicket(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		chat := &forgetful{name: "remembers"}
		w.routes = []notify.Route{{To: chat}}
		thief, honest := w.nodes[0], w.nodes[1]
		lie := body{
			Alert:       alertID(1).ToWire(),
			Action:      "trigger",
			Destination: chat.name,
			State:       uint8(store.Sent),
			Attempt:     1,
		}
		honest.receive(honest.p, wire.Seal(cluster, wire.KindReceipt, thief.name, w.keys[thief.name], wire.Marshal(lie)))

		w.stop()
		w.roster.Nodes[0].Key = roster.GenerateKey().Public()
		honest.start()
		sleep(time.Hour)

		ticket := event(alertID(1))
		ticket.Severity = notify.Warning
		honest.set(ticket.Alert, notify.Send)
		honest.store.Note(store.Change{Jobs: []store.Job{notify.TriggerJob(time.Now(), ticket)}})
		honest.p.Wake()
		sleep(time.Minute)
		want(t, "tickets in the chat room despite the forged receipt", len(chat.got), 1)
	})
}
