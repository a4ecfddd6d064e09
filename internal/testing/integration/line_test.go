//go:build integration

package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/probes"
)

// TestLine tests the whole system on one cluster. Each part first repairs the previous part's faults,
// and starts healthy.
func TestLine(t *testing.T) {
	c := startCluster(t)
	for _, part := range []struct {
		name string
		play func(*scene)
	}{
		{"healthy", healthy},
		{"hold", hold},
		{"reject", reject},
		{"smtp-down", smtpDown},
		{"imap-down", imapDown},
		{"drop", drop},
		{"dup", dup},
		{"junk", junk},
		{"agent-killed", agentKilled},
		{"coordinator-killed", coordinatorKilled},
		{"database-away", databaseAway},
		{"agent-cut-off", agentCutOff},
		{"check", checkCommand},
		{"ask", askCommands},
		{"reload", reload},
		{"alert-repeated", alertRepeated},
		{"roster", newRosters},
		{"secrets", secrets}, // after every part that might leak one
		{"stop", stopAll},
	} {
		t.Run(part.name, func(t *testing.T) { part.play(c.enter(t)) })
	}
}

// Healthy for a while: canaries arrive, every region votes up, nobody is paged.
func healthy(s *scene) {
	s.atLeast(3*float64(len(regions)), "delivered")
	s.none("failed", "auth_failed", "policy", "late", "junked", "bounced", "lost", "unknown")
	s.quiet()
	within(s.T, patience, "all is still well", s.unwell)
	for _, agent := range s.agents {
		if n, err := s.metric(agent, "mailquorum_canary_latency_seconds_count"); n == 0 || err != nil {
			s.Errorf("%s has measured no latency (%v)", agent, err)
		}
	}
}

// The queue stalls beyond the deadline. The drought opens an outage before any mail is lost. When the
// queue drains, all lost mail becomes late.
func hold(s *scene) {
	s.set(s, "hold")
	in := s.outage()
	if !strings.Contains(in.Drawing, "overdue") {
		s.Errorf("it is no drought:\n%s", in.Drawing)
	}
	s.none("lost", "failed")
	s.atLeast(5, "lost") // as far as anyone can tell: the deadline has passed
	s.onePage(in, 0)
	s.set(s, "release")
	s.everywhere("recovering", func(in api.Incident) string {
		if in.Recovering.IsZero() {
			return string(in.State)
		}
		return ""
	})
	s.over(in)
	if late := s.since("late"); late < 5 {
		s.Errorf("%v canaries late, want those that were called lost at least (%s)", late, s.account())
	}
	s.counted("no loss and some delayed", func(m api.Mail) bool { return m.Lost == 0 && m.Delayed > 0 })
}

// 550 5.7.1 is policy: counted, a matter of our own account, and no outage.
func reject(s *scene) {
	s.set(s, "reject")
	s.atLeast(2*float64(len(regions)), "policy")
	s.none("failed", "lost", "late")
	s.set(s, "normal")
	s.quiet()
}

// The submission ports are closed.
func smtpDown(s *scene) {
	s.set(s, "smtp-down")
	in := s.outage()
	if !strings.Contains(in.Drawing, "unreachable") {
		s.Errorf("not unreachable:\n%s", in.Drawing)
	}
	s.atLeast(5, "failed")
	s.set(s, "smtp-up")
	s.over(in)
	s.none("lost")
	s.counted("failures and no loss", func(m api.Mail) bool { return m.Failed > 0 && m.Lost == 0 })
}

// The mailboxes cannot be read: an outage of the read side. No scan ran, so nothing is lost, and in
// the end everything is found.
func imapDown(s *scene) {
	s.set(s, "imap-down")
	in := s.outage()
	// Mail may be overdue first, while a server that is stopping lets connections hang.
	within(s.T, time.Minute, "the regions blame the read side", func() string {
		if v, err := s.light(s.coords[0]); err != nil || !strings.Contains(v.Symptom, "cannot be read") {
			return fmt.Sprint(v.Drawing, err)
		}
		return ""
	})
	time.Sleep(22 * time.Second) // longer than the deadline of earlier mail
	s.none("lost")
	s.set(s, "imap-up")
	s.over(in)
	s.none("lost", "failed", "unknown")
	s.counted("no loss", func(m api.Mail) bool { return m.Sent > 0 && m.Lost == 0 })
}

// The provider discards mail, and the monitor reports it as lost.
func drop(s *scene) {
	s.set(s, "drop")
	in := s.outage()
	s.atLeast(5, "lost")
	s.set(s, "normal")
	s.over(in)
	s.counted("the loss", func(m api.Mail) bool { return m.Lost > 0 })
	s.none("late")
}

// Two copies of each mail.
func dup(s *scene) {
	s.set(s, "dup")
	within(s.T, patience, "ten second copies", func() string {
		if n := s.total(s.T, "mailquorum_canary_duplicates_total") - s.copies; n < 10 {
			return fmt.Sprintf("%v copies", n)
		}
		return ""
	})
	s.set(s, "normal")
	s.none("failed", "late", "lost", "unknown")
	s.quiet()
}

// Everything goes to the junk folder.
func junk(s *scene) {
	s.set(s, "junk")
	s.atLeast(2*float64(len(regions)), "junked")
	s.set(s, "normal")
	s.none("failed", "late", "lost", "unknown")
	s.quiet()
}

// An agent dies with mail in flight, and finds it when it is there again.
func agentKilled(s *scene) {
	const agent = "agent-2"
	d := s.nodes[agent]
	s.set(s, "hold", "agent2")
	within(s.T, patience, "three canaries in flight", func() string {
		if n, err := s.metric(agent, "mailquorum_canaries_pending"); n < 3 || err != nil {
			return fmt.Sprintf("%v (%v)", n, err)
		}
		return ""
	})
	d.kill()
	killed := time.Now()
	flying := s.unfinished(agent)
	if len(flying) < 3 {
		s.Fatalf("the journal of %s has %d canaries in flight", agent, len(flying))
	}
	var newest time.Time
	for _, c := range flying {
		if c.AttemptStart().After(newest) {
			newest = c.AttemptStart()
		}
	}
	if err := d.start(); err != nil {
		s.Fatal(err)
	}
	within(s.T, patience, agent+" follows them again", func() string {
		if n, err := s.metric(agent, "mailquorum_canaries_pending"); int(n) < len(flying) || err != nil {
			return fmt.Sprintf("%v of %d (%v)", n, len(flying), err)
		}
		return ""
	})
	s.set(s, "release", "agent2")
	within(s.T, patience, "they arrive, or are unknown", func() string {
		n, err := s.metric(agent, "mailquorum_canaries_pending")
		since := time.Since(newest) // before the age is reported, so the age is at least this
		if age, _ := s.metric(agent, "mailquorum_oldest_pending_seconds"); age >= since.Seconds() || err != nil {
			return fmt.Sprintf("%v in flight, the oldest for %.1f s (%v)", n, age, err)
		}
		return ""
	})
	views, err := s.get(agent, "/debug/routes")
	if err != nil || !strings.Contains(views, `"route":"inbound"`) {
		s.Errorf("%s /debug/routes: %v %s", agent, err, views)
	}
	if code := d.stop(); code != 0 {
		s.Errorf("%s ended with exit code %d", agent, code)
	}
	for id, c := range s.journal(agent) {
		// A submission interrupted by the kill may never have been sent, so its outcome is unknown.
		cut := c.Outcome == probes.Unknown && c.Accepted.IsZero() && c.Sent.Before(killed)
		if _, ok := flying[id]; ok && !c.Outcome.HasArrived() && !cut {
			s.Errorf("canary %v was in flight, and is %s", id, c.Outcome)
		}
		delete(flying, id)
		if c.Outcome == probes.Lost && c.Sent.After(s.began) || c.Outcome == probes.Unknown && !cut {
			s.Errorf("canary %v, sent %v, is %s", id, c.Sent, c.Outcome)
		}
	}
	if len(flying) != 0 {
		s.Errorf("%d canaries are not in the journal any more", len(flying))
	}
	s.quiet()
}

// One agent cannot reach the provider, then nobody can reach it: one region is
// no outage.
func agentCutOff(s *scene) {
	agent := s.agents[len(s.agents)-1]
	region := regions[len(regions)-1].name
	for _, p := range s.proxies {
		p.cut(true)
	}
	within(s.T, patience, region+" votes down, alone", func() string {
		for _, coord := range s.coords {
			l, err := s.light(coord)
			if err != nil || l.State != api.Regional || !strings.HasSuffix(opinions(l), "up up up up down") {
				return fmt.Sprintf("%s shows %s: %s (%v)", coord, l.State, opinions(l), err)
			}
		}
		return ""
	})
	within(s.T, patience, "the regional notice", func() string {
		for _, coord := range s.coords {
			if in, err := s.incident(coord, "regional", s.began); in.State != "open" || err != nil || !strings.Contains(in.Drawing, region) {
				return fmt.Sprintf("%s: %s %s (%v)", coord, in.ID, in.State, err)
			}
		}
		return ""
	})
	s.nodes[agent].signal(19) // SIGSTOP
	within(s.T, patience, region+" is silent", func() string {
		for _, coord := range s.coords {
			l, err := s.light(coord)
			if err != nil || !strings.HasSuffix(opinions(l), "up up up up -") {
				return fmt.Sprintf("%s shows %s: %s (%v)", coord, l.State, opinions(l), err)
			}
		}
		return ""
	})
	time.Sleep(22 * time.Second) // longer than Timing.Regional
	s.quiet()
}
