package region

import (
	"testing"
	"time"

	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// playContent plays a mark for each hour. A plain canary arrives at ".", and is refused as unknown at "x". A content
// canary arrives at "c", and is refused for its PDF at "b". At "u" its own address is unknown, so it arrives only at the
// plain one. "R" is a restart. The answer has an "o" or a "p" for each content canary, by the address that it went to.
func playContent(marks string) (addresses string, isUnknown bool) {
	timing := roster.Timing{}.WithDefaults()
	a := &contentAddress{}
	var journal []probes.Canary
	for hour, mark := range marks {
		c := probes.Canary{Sent: epoch.Add(time.Duration(hour) * time.Hour), Outcome: probes.Delivered}
		if mark == 'R' {
			a = &contentAddress{}
			for _, old := range journal[max(0, len(journal)-3):] {
				a.replay(old, timing)
			}
			continue
		}

		if c.IsContent = mark != '.' && mark != 'x'; c.IsContent {
			c.AddressUnknownSince = a.choose(c.Sent, timing)
			addresses += map[bool]string{true: "o", false: "p"}[c.AddressUnknownSince.IsZero()]
		}
		if mark == 'x' || mark == 'u' && c.AddressUnknownSince.IsZero() {
			c.Outcome, c.Reply = probes.Bounced, probes.Reply{Code: 550, Enhanced: "5.1.1"}
		} else if mark == 'b' {
			c.Outcome, c.Reply = probes.Bounced, probes.Reply{Code: 554, Enhanced: "5.7.0"}
		}
		a.record(c, timing)
		journal = append(journal, c)
	}
	return addresses, !a.unknownSince.IsZero()
}

func TestWhereContentCanariesGo(t *testing.T) {
	for name, c := range map[string]struct {
		marks, want string
		isUnknown   bool
	}{
		"their address works":               {"c.c.c", "ooo", false},
		"it is unknown":                     {"u.uuu", "oopp", true},
		"it is refused only once":           {"u.c.u.c", "oooo", false},
		"a filter refuses the PDF":          {"b.b.b", "ooo", false},
		"the whole mailbox is unknown":      {"uxuxu.c", "oooo", false},
		"no plain mail shows that it works": {"uuu", "ooo", false},
		"it is tried again, ever later":     {"u.uuuuuuuuuuuuuuu", "oopppppppopppppp", true},
		"it works again":                    {"u.ucccccccccc", "oopppppppooo", false},
		"a restart tries it once":           {"u.uuuuRuu", "oopppop", true},
		"a restart after the repair":        {"u.uuuuRcc", "oopppoo", false},
	} {
		t.Run(name, func(t *testing.T) {
			if got, isUnknown := playContent(c.marks); got != c.want || isUnknown != c.isUnknown {
				t.Errorf("they went to %s, and the address is unknown = %t; want %s and %t", got, isUnknown, c.want, c.isUnknown)
			}
		})
	}
}
