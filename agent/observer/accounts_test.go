package observer

import (
	"encoding/json"
	"testing"
	"time"

	"pgregory.net/rapid"

	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// restarted returns an observer with the saved state of old, or a new one if old is nil. Its account has that password.
func restarted(t *rapid.T, old *Observer, now time.Time, password string) *Observer {
	var saved Saved
	if old != nil {
		text, err := json.Marshal(old.Save(now))
		if err != nil {
			t.Fatalf("saving the observer's state: %v", err)
		}
		if err := json.Unmarshal(text, &saved); err != nil {
			t.Fatalf("reading the observer's saved state: %v", err)
		}
	}

	o := New(&roster.Roster{}, 0, nil)
	o.UsePassword("inside", password)
	o.Restore(now, saved, "")
	return o
}

// Logins for sending and for reading are tried at random times with a wrong password, and the host restarts now and
// then.
func TestAWrongPasswordIsRefusedAtMostFourTimesInTenMinutes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
		o := restarted(t, nil, now, "wrong")
		var refused []time.Time
		hasTried := map[bool]bool{}

		for range rapid.IntRange(1, 200).Draw(t, "tries") {
			now = now.Add(time.Duration(rapid.IntRange(0, 200).Draw(t, "pause")) * time.Second)
			if rapid.IntRange(0, 9).Draw(t, "restart") == 0 {
				o = restarted(t, o, now, "wrong")
			}

			l := Login{Account: "inside", IsReading: rapid.Bool().Draw(t, "reading")}
			switch next := o.BeginLogin(now, l); {
			case next.IsZero():
				o.RecordLogin(now, l, &probes.Error{Stage: probes.StageAuth, Outcome: probes.AuthFailed})
				refused = append(refused, now)
				hasTried[l.IsReading] = true
			case !hasTried[l.IsReading]:
				t.Fatalf("the login %+v has never been refused and is held back until %v, want it tried at once", l, next)
			case next.Sub(refused[len(refused)-1]) > refusalWindow:
				t.Fatalf("the login %+v is held back for %v after the last refusal, want at most %v",
					l, next.Sub(refused[len(refused)-1]), refusalWindow)
			}

			if n := len(refused); n >= 5 && refused[n-1].Sub(refused[n-5]) <= 10*time.Minute {
				t.Fatalf("five refusals within ten minutes, want at most four: %v", refused[n-5:])
			}
		}

		if next := restarted(t, o, now, "new").BeginLogin(now, Login{Account: "inside"}); !next.IsZero() {
			t.Fatalf("a new password is held back until %v, want it tried at once", next)
		}
	})
}
