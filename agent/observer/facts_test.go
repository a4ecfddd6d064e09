package observer

import (
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/decision/blame"
	"mailquorum/internal/roster"
	"mailquorum/internal/wording"
	"mailquorum/probes"
	"mailquorum/probes/message"
)

// history feeds Facts with one canary a minute.
type history struct {
	Facts
	now time.Time
}

func newHistory(mx ...Exchanger) *history {
	h := &history{now: time.Date(2026, 3, 2, 9, 0, 0, 0, time.UTC)}
	h.RecordMX(h.now, mx)
	return h
}

func (h *history) arrive(n int, c probes.Canary) {
	for range n {
		h.now = h.now.Add(time.Minute)
		c.Route = "in"
		c.Sent = h.now
		h.RecordArrival(h.now, c, true)
	}
}

func (h *history) restart(t *testing.T) {
	saved, _ := json.Marshal(h.Facts)
	h.Facts = Facts{}
	if err := json.Unmarshal(saved, &h.Facts); err != nil {
		t.Fatal(err)
	}
}

// wantTold compares the changes of the path that the region reports now.
func (h *history) wantTold(t *testing.T, when string, want ...string) {
	t.Helper()
	var got []string
	for _, c := range h.Changes(h.now, roster.DefaultTiming()) {
		got = append(got, wording.PathChange(c, "example.com", nil))
	}
	if !slices.Equal(got, want) {
		t.Errorf("changes of the path %s = %q, want %q", when, got, want)
	}
}

func through(host, protocol string) probes.Canary {
	return probes.Canary{Hops: message.ParseHeader([]byte("Received: by box.test with LMTP\n" +
		"Received: from sender.test by " + host + " with " + protocol + "\n" +
		"Received: from monitor by sender.test with ESMTPSA\n")).Hops()}
}

func TestAResultMustStayChangedToBeTold(t *testing.T) {
	withDKIM := func(result string) (c probes.Canary) {
		c.Auth.DKIM = result
		return c
	}
	h := newHistory()
	h.arrive(5, withDKIM("pass"))
	h.arrive(2, withDKIM("fail"))
	h.arrive(1, withDKIM("pass"))
	h.arrive(5, withDKIM("temperror"))
	h.wantTold(t, "after two DKIM failures and five temporary errors")

	h.arrive(3, withDKIM("fail"))
	h.wantTold(t, "after three DKIM failures in a row", "The DKIM result on route in changed from pass to fail.")

	h.now = h.now.Add(25 * time.Hour)
	h.wantTold(t, "25 hours after the DKIM result changed")
}

func TestOnlyTheLossOfTLSIsTold(t *testing.T) {
	h := newHistory()
	h.arrive(5, through("mx.test", "ESMTPS"))
	h.arrive(3, through("mx.test", "ESMTP"))
	h.wantTold(t, "after three mails without TLS",
		"Mail on route in travels further in clear text: its hops without TLS went from 0 to 1.")

	h.arrive(3, through("mx.test", "ESMTPS"))
	h.wantTold(t, "after TLS has returned")
}

// Exchange and Mimecast name the same protocol with and without TLS.
func TestTheLossOfTLSIsToldWhereAServerShowsItInAComment(t *testing.T) {
	for name, x := range map[string]struct{ with, without string }{
		"Exchange": {
			"Microsoft SMTP Server (version=TLS1_3, cipher=TLS_AES_256_GCM_SHA384) id 15.20.1.1",
			"Microsoft SMTP Server id 15.20.1.1",
		},
		"Mimecast": {
			"ESMTP with STARTTLS (version=TLSv1.3, cipher=TLS_AES_256_GCM_SHA384) id uk-mta-1",
			"ESMTP id uk-mta-1",
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHistory()
			h.arrive(5, through("mx.test", x.with))
			h.arrive(3, through("mx.test", x.without))
			h.wantTold(t, "after three mails without the comment about TLS",
				"Mail on route in travels further in clear text: its hops without TLS went from 0 to 1.")
		})
	}
}

func TestAChangeDuringARestartIsTold(t *testing.T) {
	h := newHistory(Exchanger{10, "mx1.test"}, Exchanger{20, "mx2.test"})
	h.restart(t)

	h.RecordMX(h.now, []Exchanger{{20, "mx2.test"}, {10, "mx1.test"}})
	h.wantTold(t, "after a restart, with the same MX records in another order")
	h.RecordMX(h.now, []Exchanger{{10, "mx.new.test"}})
	h.wantTold(t, "after a restart, with new MX records",
		"The MX records of example.com changed from 10 mx1.test, 20 mx2.test to 10 mx.new.test.")
}

func TestNewRecordsAreSuspectUntilMailUsesThem(t *testing.T) {
	h := newHistory(Exchanger{10, "old.test"})
	check := func(when string, want blame.MX) {
		t.Helper()
		h.RecordMX(h.now, h.MX)
		if got := h.stateOfMX(h.now, h.now, roster.DefaultTiming()); got != want {
			names := map[blame.MX]string{blame.Doubtful: "doubtful", blame.Sound: "sound", blame.Broken: "broken"}
			t.Errorf("the MX records are %s %s, want %s", names[got], when, names[want])
		}
	}

	check("at first", blame.Sound)
	h.RecordMX(h.now, []Exchanger{{10, "new.test"}})
	check("after a change", blame.Broken)
	h.arrive(1, through("old.test", "ESMTPS")) // from the sender's cache
	check("after mail through the old server", blame.Doubtful)
	h.arrive(1, through("new.test", "ESMTPS"))
	check("after mail through the new server", blame.Sound)
}

func TestRecordsThatChangeAfterAStopAreOnlyOneMoreSuspect(t *testing.T) {
	// Each word takes a minute. "old", "new", "typo" and "none" are the answers to lookups.
	for story, want := range map[string]blame.MX{
		"stop old new":               blame.Doubtful,
		"stop old restart new":       blame.Doubtful,
		"stop old new restart new":   blame.Doubtful,
		"stop old typo new":          blame.Doubtful,
		"stop old new stop new":      blame.Doubtful,
		"stop old none":              blame.Broken,
		"stop typo":                  blame.Broken,
		"typo stop typo":             blame.Broken,
		"typo stop typo old":         blame.Broken,
		"stop old new arrival new":   blame.Sound,
		"stop old new arrival typo":  blame.Broken,
		"stop old arrival stop typo": blame.Broken,
	} {
		h := newHistory(Exchanger{10, "old.test"})
		var stopped time.Time
		for _, event := range strings.Fields(story) {
			h.now = h.now.Add(time.Minute)
			switch event {
			case "stop":
				stopped = h.now
			case "arrival":
				stopped = time.Time{}
				h.arrive(1, through(h.MX[0].Host, "ESMTPS"))
			case "restart":
				h.restart(t)
			case "none":
				h.RecordMX(h.now, nil)
			default:
				h.RecordMX(h.now, []Exchanger{{10, event + ".test"}})
			}
			if !stopped.IsZero() {
				h.RecordStop(stopped)
			}
		}
		if got := h.stateOfMX(h.now, stopped, roster.DefaultTiming()); got != want {
			t.Errorf("the state of the MX records after %q = %d, want %d", story, got, want)
		}
	}
}

func TestADeadPreferredExchangerIsTold(t *testing.T) {
	h := newHistory(Exchanger{10, "mx1.test"}, Exchanger{20, "mx2.test"})
	h.arrive(30, through("mx1.test", "ESMTPS"))
	h.arrive(1, through("mx2.test", "ESMTPS"))
	h.wantTold(t, "after one mail through the backup server")

	h.arrive(5, through("mx2.test", "ESMTPS"))
	h.wantTold(t, "after six mails through the backup server",
		"No mail to example.com comes through mx1.test any more, although its MX records prefer that server.")
	h.arrive(1, through("mx1.test", "ESMTPS"))
	h.wantTold(t, "after mail through the preferred server again")
}

// Two servers of equal preference get mail at random. One region may take one of them for idle now and then, since a
// ticket takes a quorum and two minutes.
func TestChanceRarelyMakesAnExchangerIdle(t *testing.T) {
	hosts := []string{"mx1.test", "mx2.test"}
	h := newHistory(Exchanger{10, hosts[0]}, Exchanger{10, hosts[1]})
	random := rand.New(rand.NewPCG(1, 2))
	const canaries = 30 * 24 * 60
	idle := 0
	for range canaries {
		h.arrive(1, through(hosts[random.IntN(2)], "ESMTPS"))
		idle += len(h.Changes(h.now, roster.DefaultTiming()))
	}
	if idle > canaries/2000 {
		t.Errorf("a server in use is called idle after %d of %d canaries, want at most %d", idle, canaries, canaries/2000)
	}
}
