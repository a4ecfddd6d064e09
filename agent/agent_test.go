package agent

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/probes"
	"mailquorum/tests/fake/mailsim"
)

// A region regains its vote after a restart, once it has scanned the mailbox. Each new roster causes
// such a restart.
func TestOpinionsOutliveARestart(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		same := func(want vote.Opinion) {
			before := w.ballot().Vote
			w.stop()
			w.start()
			time.Sleep(2 * time.Second)
			if after := w.ballot().Vote; before.Opinion != want || after.Opinion != want || after.Since.Sub(before.Since).Abs() > time.Second {
				w.Errorf("want %v; before the restart %+v, after it %+v", want, before, after)
			}
		}
		time.Sleep(10 * time.Minute)
		same(vote.Up)
		w.provider.Set(mailsim.Drop)
		w.has(15*time.Minute, probes.Lost)
		same(vote.Down)
	})
}

// An agent returns to a mailbox with thousands of foreign mails. It sees new canaries at once, and
// does not judge mail that it had no time to read.
func TestABacklogIsNoOutage(t *testing.T) {
	const others = 10_000 // over a slow link they take more than a minute to read
	inWorld(t, nil, func(w *world) {
		time.Sleep(10 * time.Minute)
		w.provider.Set(mailsim.Hold)
		time.Sleep(2 * time.Minute)
		w.stop()
		w.provider.Set(mailsim.Mode{})
		w.provider.Release()
		time.Sleep(10 * time.Second)
		for i := range others {
			if err := w.provider.Put("canary", "INBOX", fmt.Appendf(nil, "From: a@b\r\nMessage-ID: <%d@b>\r\n\r\nbuy\r\n", i)); err != nil {
				w.Fatal(err)
			}
		}
		w.network.Delay("agent-here", "mail.provider.test", 250*time.Millisecond)
		restarted := time.Now()
		w.start()
		delivered := w.outcomes()[probes.Delivered]
		for s := range 120 {
			time.Sleep(time.Second)
			v := w.ballot().Vote
			held := v.Reason == vote.Slow && v.Last.Before(restarted) // that mail was slow indeed
			if v.Opinion == vote.Down && !held || v.Reason == vote.Overdue {
				w.Fatalf("after %d s: %+v", s, v)
			}
			if s == 70 {
				_, oldest := w.agent.routes[0].pending()
				if now := w.outcomes()[probes.Delivered]; now == delivered || oldest < time.Since(restarted) {
					w.Errorf("%d new canaries seen, and the oldest unread one is %v old: want new ones before the backlog", now-delivered, oldest)
				}
			}
		}
		time.Sleep(5 * time.Minute)
		if o := w.outcomes(); o[probes.Lost]+o[probes.Unknown]+o[probes.Late] > 0 {
			w.Errorf("%v", o)
		}
		w.stop()
		w.start()
		if at := w.agent.mailboxes[0].FolderPlaces()["INBOX"]; at.UID < others {
			w.Errorf("all is read anew: %+v", at)
		}
	})
}

// Another mail program deletes canaries before the agent sees them. The region cannot judge them, so
// it reports no outage.
func TestAnotherProgramDeletesCanaries(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		time.Sleep(10 * time.Minute)
		w.network.Delay("agent-here", "mail.provider.test", 50*time.Millisecond)
		ctx, stop := context.WithCancel(context.Background())
		var other sync.WaitGroup
		defer other.Wait()
		defer stop()
		other.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
				if w.inbox() > 0 {
					if err := w.provider.EmptyFolder("canary", "INBOX"); err != nil {
						w.Error(err)
					}
				}
			}
		})
		var v vote.Vote
		for s := range 600 {
			time.Sleep(time.Second)
			v = w.ballot().Vote
			if v.Opinion == vote.Down {
				w.Fatalf("after %d s: %+v", s, v)
			}
		}
		if o := w.outcomes(); v.Opinion != vote.Unsettled || v.Reason != vote.NoData || o[probes.Lost] > 0 {
			w.Errorf("%+v, outcomes %v", v, o)
		}
	})
}

// Mail in flight is recognised after the node has got another key.
func TestCanariesOutliveTheKeyOfTheirNode(t *testing.T) {
	next := roster.GenerateKey()
	changed := false
	change := func(c *Config) {
		if changed {
			c.Node.Key = next
			return
		}
		c.Node.Roster.Nodes[c.Node.Roster.NodeIndex(c.Node.Name)].Next = next.Public()
	}
	inWorld(t, change, func(w *world) {
		w.provider.Set(mailsim.Hold)
		w.within(2*time.Minute, "a canary is under way", func() bool { return len(w.canaries()) > 0 && !w.canaries()[0].Accepted.IsZero() })
		w.stop()
		changed = true
		w.start()
		w.provider.Set(mailsim.Mode{})
		w.provider.Release()
		w.within(2*time.Minute, "it is found", func() bool { return w.canaries()[0].Outcome == probes.Delivered })
		w.has(3*time.Minute, probes.Delivered)
	})
}

// The agent skips a corrupt journal row and keeps running.
func TestARottenRowStopsNobody(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.provider.Set(mailsim.Hold)
		w.within(2*time.Minute, "a canary is under way", func() bool { return len(w.canaries()) > 0 })
		time.Sleep(time.Minute)
		change := func(do string) {
			if err := w.journal.Write(func(tx *sql.Tx) error {
				_, err := tx.Exec(do + ` WHERE sent = (SELECT min(sent) FROM canary)`)
				return err
			}); err != nil {
				w.Fatal(err)
			}
		}
		change(`UPDATE canary SET crc = crc + 1`)
		w.stop()
		w.start()
		change(`DELETE FROM canary`) // the test itself reads all rows
		w.provider.Release()
		w.has(3*time.Minute, probes.Delivered)
	})
}

// lines is a log, to be read while it is written.
type lines struct {
	mu sync.Mutex
	b  strings.Builder
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(b)
}

// count counts the lines that contain all of the words.
func (l *lines) count(words ...string) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for line := range strings.Lines(l.b.String()) {
		all := true
		for _, w := range words {
			all = all && strings.Contains(line, w)
		}
		if all {
			n++
		}
	}
	return n
}

// The peers know a higher boot number for the agent, because its clock was set back or another process
// has its key. The agent continues above that number, and the peers accept its reports.
func TestAnAgentGoesOnAboveTheBootNumberThatPeersKnow(t *testing.T) {
	var log lines
	inWorld(t, func(c *Config) { c.Node.Log = slog.New(slog.NewTextHandler(&log, nil)) }, func(w *world) {
		time.Sleep(time.Minute)
		if log.count("higher boot number") > 0 {
			w.Error("logged of one process")
		}
		boot := w.agent.node.Board().Entry("agent-here").State.Boot
		other := wire.NodeState{Roster: w.roster.Hash(), Boot: boot + 1e9, Seq: 7}
		w.agent.node.Receive(other.Seal(w.roster.Cluster, "agent-here", wiretest.Key("agent-here")))
		time.Sleep(time.Minute)
		if e := w.agent.node.Board().Entry("agent-here"); e.State.Boot != other.Boot+1 {
			w.Errorf("boot %d is heard, the other had %d", e.State.Boot, other.Boot)
		}
		if n := log.count("level=WARN", "higher boot number"); n != 1 {
			w.Errorf("logged %d times, want once", n)
		}
	})
}
