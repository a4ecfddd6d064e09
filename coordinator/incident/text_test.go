package incident

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/internal/verdict"
	"mailquorum/internal/vote"
	"mailquorum/internal/wire"
	"mailquorum/probes"
)

var rewrite = flag.Bool("rewrite", false, "write the answers of the test pages anew")

// TestStories reads text pages: the events, ----, and the notices of the first region's coordinator. A
// page uses these commands:
//
//	regions NAME[@DOMAIN][/ACCOUNTS] ...        who votes, on the service "mail"
//	alerts FOR SLOW                             those of the service; default 0s 0s
//	subject account                             the votes are on our account; delivery is up
//	vote WHO=OPINION[:REASON[:STAGE[:CODE]]] .. from now on; WHO is all or names with commas; silent for none
//	count WHO sent=.. late=.. lost=.. pending=.. failed=.. delivered=..
//	trouble WHO [PART NAME WORDS ...]           its faults: a control, mailbox or route; nothing
//	run DURATION [every DURATION]               reports and steps, every 5s by default
//	sleep DURATION                              no reports or steps
//	restart                                     the coordinator comes back from its snapshot
//	drawing                                     the vote as it stands
//	waits                                       the reason it stays open
func TestStories(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatal("no stories", err)
	}
	for _, f := range files {
		t.Run(strings.TrimSuffix(filepath.Base(f), ".txt"), func(t *testing.T) {
			b, err := os.ReadFile(f)
			if err != nil {
				t.Fatal(err)
			}
			var out strings.Builder
			s := &story{t: t}
			for i, block := range strings.Split(strings.TrimRight(string(b), "\n"), "\n\n") {
				question, want, _ := strings.Cut(block+"\n", "----\n")
				s.said.Reset()
				for line := range strings.Lines(question) {
					s.do(strings.TrimSuffix(line, "\n"))
				}
				if i > 0 {
					out.WriteByte('\n')
				}
				out.WriteString(question)
				if s.said.Len() > 0 {
					out.WriteString("----\n" + s.said.String())
				}
				if got := s.said.String(); got != want && !*rewrite {
					t.Errorf("%s\ngot\n%swant\n%s", question, got, want)
				}
			}
			if *rewrite {
				if err := os.WriteFile(f, []byte(out.String()), 0o644); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

// story is one coordinator in a cluster whose votes the page dictates.
type story struct {
	t        *testing.T
	c        *wiretest.Cluster
	m        *Machine
	self     string
	question wire.Question
	votes    map[string]wire.Vote
	said     strings.Builder
}

func (s *story) do(line string) {
	s.t.Helper()
	words := strings.Fields(line)
	if len(words) == 0 || words[0] == "#" {
		return
	}
	switch words[0] {
	case "regions":
		s.begin(words[1:])
	case "alerts":
		s.c.Roster.Services[0].For = s.duration(words[1])
		s.c.Roster.Services[0].Slow = s.duration(words[2])
		s.c = wiretest.New(s.c.Roster)
		s.c.NodeBoard(s.self)
	case "subject":
		s.question = wire.Account
	case "vote":
		for _, w := range words[1:] {
			who, what, _ := strings.Cut(w, "=")
			for _, region := range s.regions(who) {
				s.vote(region, what)
			}
		}
	case "count":
		for _, region := range s.regions(words[1]) {
			v := s.votes[region]
			v.Count = s.count(words[2:])
			s.votes[region] = v
		}
	case "trouble":
		for _, region := range s.regions(words[1]) {
			s.c.Faults[region] = nil
			if len(words) > 2 {
				part := map[string]wire.Part{"control": wire.Control, "mailbox": wire.Mailbox, "route": wire.Route}[words[2]]
				s.c.Faults[region] = []wire.Fault{{Part: part, Name: words[3], Reason: strings.Join(words[4:], " "), Since: s.c.Now.UnixMilli(), Services: []uint16{0}}}
			}
		}
	case "run":
		every := 5 * time.Second
		if len(words) == 4 {
			every = s.duration(words[3])
		}
		for end := s.c.Now.Add(s.duration(words[1])); s.c.Now.Before(end); {
			s.round(every)
		}
	case "sleep":
		s.c.Now = s.c.Now.Add(s.duration(words[1]))
	case "restart":
		b := s.m.Snapshot()
		s.m = NewMachine(s.c.Roster, "provider")
		if err := s.m.Restore(b); err != nil {
			s.t.Fatal(err)
		}
		s.c.Restart(s.self)
	case "drawing":
		s.said.WriteString(s.verdict().FormatTable())
	case "waits":
		fmt.Fprintln(&s.said, cmp.Or(s.m.WaitingReason(s.c.Now), "nothing"))
	default:
		s.t.Fatalf("unknown word in %q", line)
	}
}

func (s *story) begin(regions []string) {
	r := &roster.Roster{Cluster: "acme", Services: []roster.Service{{Name: "mail", Provider: "provider"}}}
	s.votes = map[string]wire.Vote{}
	for _, g := range regions {
		g, account, _ := strings.Cut(g, "/")
		name, domain, _ := strings.Cut(g, "@")
		r.Regions = append(r.Regions, roster.Region{Name: name, Domain: domain})
		wiretest.AddNode(r, name, roster.Agent, name)
		wiretest.SetCredentials(r, name, account)
	}
	s.self, s.question = "coordinator", wire.Delivery
	wiretest.AddNode(r, s.self, roster.Coordinator, r.Regions[0].Name)
	s.c = wiretest.New(r)
	s.c.Faults = map[string][]wire.Fault{}
	s.c.NodeBoard(s.self)
	s.m = NewMachine(r, "provider")
}

func (s *story) regions(who string) []string {
	if who != "all" {
		return strings.Split(who, ",")
	}
	var all []string
	for _, g := range s.c.Roster.Regions {
		all = append(all, g.Name)
	}
	return all
}

func (s *story) vote(region, what string) {
	parts := strings.Split(what, ":")
	if parts[0] == "silent" {
		delete(s.votes, region)
		return
	}
	v := vote.Vote{}
	if err := v.Opinion.UnmarshalText([]byte(parts[0])); err != nil {
		s.t.Fatal(err)
	}
	if v.Opinion == vote.Down || v.Opinion == vote.Abstain {
		v.Since = s.c.Now
	}
	if len(parts) > 1 {
		if err := v.Reason.UnmarshalText([]byte(strings.ReplaceAll(parts[1], "_", " "))); err != nil {
			s.t.Fatal(err)
		}
	}
	if len(parts) > 2 {
		if err := v.Stage.UnmarshalText([]byte(parts[2])); err != nil {
			s.t.Fatal(err)
		}
	}
	if len(parts) > 3 {
		v.Code = s.number(parts[3])
	}
	if v.Opinion == vote.Abstain && v.Stage != probes.StageNone {
		v.Weight = 10
	}
	q := s.question
	s.votes[region] = wire.MakeVote(q, 0, 0, v, s.votes[region].Count)
}

func (s *story) count(words []string) wire.Count {
	var c wire.Count
	fields := map[string]*uint32{"sent": &c.Sent, "late": &c.Late, "lost": &c.Lost, "pending": &c.Pending, "failed": &c.Failed, "delivered": &c.Delivered}
	for _, w := range words {
		key, value, _ := strings.Cut(w, "=")
		*fields[key] = uint32(s.number(value))
	}
	return c
}

// round lets all nodes report, and steps the coordinator.
func (s *story) round(d time.Duration) {
	epoch := s.m.Record().VotingEpoch()
	s.c.Round(0, func(n roster.Node) []wire.Vote {
		v, ok := s.votes[n.Name]
		if !ok {
			return nil
		}
		v.Epoch, v.Recent = epoch, vote.Recent{Backlog: v.Count.Pending, Usual: 4 * time.Second}
		if v.Reason == vote.Slow {
			v.Recent.OnTime, v.Recent.Delayed, v.Recent.Delay = 6, 3, 3*time.Minute
		} else if v.Opinion == vote.Down {
			v.Blocked = uint32(s.c.Now.UnixMilli() - v.Since)
		}
		if s.question == wire.Account {
			return []wire.Vote{{Opinion: vote.Up, Epoch: epoch}, v}
		}
		return []wire.Vote{v}
	})
	for _, n := range s.m.Step(s.c.Now, verdict.FromBoard(s.c.NodeBoard(s.self), s.c.Now)) {
		s.say(n)
	}
	s.c.Now = s.c.Now.Add(d)
}

func (s *story) verdict() verdict.Verdict {
	delivery, account := s.m.Verdicts("mail")
	return []verdict.Verdict{delivery, account}[s.question]
}

func (s *story) say(n Notice) {
	how := "ticket"
	if n.Page {
		how = "page"
	}
	if n.Early || n.Kind == NoticeRecovering || n.Kind == NoticeReopened || n.Kind == NoticeScope {
		how = "note"
	}
	fmt.Fprintf(&s.said, "%s %s %s (%s)\n", clock(n.At), n.Kind, n.Alert.Key(), how)
	fmt.Fprintf(&s.said, "  %s\n", n.Text)
	if (n.Kind == NoticeOpened || n.Kind == NoticeReturned) && n.Class != api.LevelBlind && n.Class != api.LevelRegional {
		for line := range strings.Lines(n.Votes.String()) {
			s.said.WriteString("  | " + line)
		}
	}
}

// clock is the time since the story began.
func clock(t time.Time) string {
	d := t.Sub(wiretest.Start)
	return fmt.Sprintf("%d:%02d:%02d", d/time.Hour, d%time.Hour/time.Minute, d%time.Minute/time.Second)
}

func (s *story) duration(w string) time.Duration {
	d, err := time.ParseDuration(w)
	if err != nil {
		s.t.Fatal(err)
	}
	return d
}

func (s *story) number(w string) int {
	n, err := strconv.Atoi(w)
	if err != nil {
		s.t.Fatal(err)
	}
	return n
}
