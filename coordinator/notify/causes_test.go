package notify

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/internal/wording"
)

func TestWhichAlertsAreHeldBack(t *testing.T) {
	now := time.Date(2000, 1, 1, 12, 0, 0, 0, time.UTC)
	ago := func(minutes int) time.Time { return now.Add(-time.Duration(minutes) * time.Minute) }

	// Each service has its turn within 30 minutes.
	account := func(name string) Cause {
		return Cause{What: wording.BlindCause{Account: name}, Until: now, Turn: 30 * time.Minute, IsCurrent: true}
	}
	relay, own, unknown := account("relay"), account("own"), account("")
	joined := func(c Cause, minutes int) Cause { c.Since = ago(minutes); return c }
	ended := func(c Cause, minutes int) Cause { c.Until, c.IsCurrent = ago(minutes), false; return c }
	failed := func(c Cause, minutes int) Cause { c.Confirmed = ago(minutes); return c }
	bounce := Cause{What: wording.BlindCause{Bounce: "spam"}, Until: now, Turn: 30 * time.Minute, IsCurrent: true}
	worked := func(c Cause, minutes int) Cause { c.Worked = ago(minutes); return c }
	silenced := func(c Cause, isOld bool) Cause { c.IsSilenced, c.WasSilenced = true, isOld; return c }

	fresh := func(causes ...Cause) blindAlert { return blindAlert{causes: causes, queued: now} }
	due := func(causes ...Cause) blindAlert { return blindAlert{causes: causes, queued: ago(1)} }
	tried := func(causes ...Cause) blindAlert { return blindAlert{causes: causes, queued: ago(1), isTried: true} }
	sent := func(causes ...Cause) blindAlert { return blindAlert{causes: causes, accepted: ago(60), isTried: true} }

	type alerts = []blindAlert // their keys are a, b and c
	for _, tt := range []struct {
		name   string
		alerts alerts
		held   string // in capitals if the destination has heard of the causes
	}{
		{"a lone alert goes at once", alerts{fresh(relay)}, ""},
		{"so does one whose cause has changed", alerts{due(ended(relay, 1), joined(own, 1))}, ""},
		{"several wait for a moment", alerts{fresh(relay), fresh(relay)}, "ab"},
		{"then the first key goes", alerts{due(relay), due(relay), due(relay)}, "bc"},
		{"unless another is being tried", alerts{due(relay), tried(relay)}, "a"},
		{"or has been sent", alerts{tried(relay), sent(relay)}, "A"},
		{"alerts that are out get their updates", alerts{sent(relay), sent(relay)}, ""},
		{"another team's alert covers nothing", alerts{due(), due(relay)}, "a"},

		{"two causes", alerts{sent(relay), due(own)}, ""},
		{"unknown causes may differ", alerts{sent(unknown), due(unknown)}, ""},
		{"two alerts cover a third", alerts{sent(relay), sent(own), due(relay, own)}, "C"},
		{"a second cause is new", alerts{sent(relay), due(relay, joined(own, 9))}, "B"},
		{"it has lasted", alerts{sent(relay), due(relay, joined(own, 11))}, ""},
		{"it is over", alerts{sent(relay), due(relay, ended(own, 1))}, "B"},
		{"a cause joined before the alert was sent", alerts{sent(own, joined(relay, 61)), due(relay)}, "B"},
		{"it joined afterwards", alerts{sent(own, joined(relay, 59)), due(relay)}, ""},

		{"bounces in the same words", alerts{sent(bounce), due(worked(bounce, 51))}, "B"},
		{"of mail that went on working after the alert", alerts{sent(bounce), due(worked(bounce, 49))}, ""},
		{"one account stays one cause", alerts{sent(relay), due(worked(relay, 49))}, "B"},

		{"a silenced alert covers nothing", alerts{due(silenced(relay, false)), due(relay)}, "a"},
		{"a sent one has just been silenced", alerts{sent(silenced(relay, false)), due(relay)}, "B"},
		{"that was ten minutes ago", alerts{sent(silenced(relay, true)), due(relay), due(relay)}, "c"},

		{"after a repair, the other awaits its turn", alerts{sent(ended(relay, 39)), due(relay)}, "B"},
		{"it has had its turn", alerts{sent(ended(relay, 41)), due(relay)}, ""},
		{"it failed before all hosts had noticed", alerts{sent(ended(relay, 15)), due(failed(relay, 6))}, "B"},
		{"it has failed anew", alerts{sent(ended(relay, 15)), due(failed(relay, 4))}, ""},
		{"an alert that ended unsent covers nothing", alerts{tried(ended(relay, 1)), due(relay)}, "a"},
	} {
		for i := range tt.alerts {
			tt.alerts[i].id.Subject = api.Subject("abc"[i : i+1])
		}
		slices.Reverse(tt.alerts)

		var held []string
		for id, why := range selectHeldBack(now, tt.alerts, roster.Timing{}.WithDefaults()) {
			key := string(id.Subject)
			if why == heard {
				key = strings.ToUpper(key)
			}
			held = append(held, key)
		}
		slices.Sort(held)
		if got := strings.Join(held, ""); got != tt.held {
			t.Errorf("%s: %q are held back, want %q", tt.name, got, tt.held)
		}
	}
}

// named is a destination that is never used.
type named string

func (n named) Name() string                    { return string(n) }
func (named) Send(context.Context, Event) error { return nil }

// If an alert wrongly counts as accepted, the destination is not woken for other alerts with the same cause either.
func TestOnlyItsOwnDestinationOrStandInAcceptsAnAlert(t *testing.T) {
	id := api.AlertID{Subject: "blind/mx", Epoch: 1}
	for name, c := range map[string]struct {
		receipts   map[string]store.ReceiptState // by destination
		isAccepted bool
	}{
		"its own":                        {map[string]store.ReceiptState{"ours": store.Sent}, true},
		"another team's":                 {map[string]store.ReceiptState{"ours": store.Failed, "theirs": store.Sent}, false},
		"the stand-in, for it":           {map[string]store.ReceiptState{"ours": store.Failed, "stand-in": store.Sent}, true},
		"the stand-in, for another team": {map[string]store.ReceiptState{"theirs": store.Failed, "stand-in": store.Sent}, false},
	} {
		p := &Pipeline{cfg: Config{Store: store.NewInMemory()}}
		for to, state := range c.receipts {
			r := store.Receipt{State: state, Attempt: 1, At: time.Now(), Seen: time.Now()}
			r.ReceiptID = store.ReceiptID{JobID: store.JobID{Alert: id, Action: store.Trigger}, Destination: to, Coordinator: "c1"}
			p.cfg.Store.Note(store.Change{Receipts: []store.Receipt{r}})
		}

		a := p.newBlindAlert(Route{To: named("ours"), StandIn: named("stand-in")}, id, nil, nil)
		if got := !a.accepted.IsZero(); got != c.isAccepted {
			t.Errorf("%s: accepted = %t, want %t", name, got, c.isAccepted)
		}
	}
}
