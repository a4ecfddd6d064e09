//go:build !race

package demo

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/pagerdutytest"
	"mailquorum/internal/testing/testnet"
)

// tale is a world to which things happen, line by line:
//
//	part 0 1 1 0 2         the regions, in order, are cut into parts
//	join                   all find each other again
//	provider fails         it refuses connections; or works
//	crash NODE             without notifying the others
//	leave NODE             it stops and notifies the others
//	start NODE [empty]     again; with its disk, or an empty one
//	thief AGENT            it stops, and a thief uses its key; "gone" brings it back
//	clock AGENT 1h0m0s     its clock jumps by so much from the truth
//	wait 1m0s              checks the invariants meanwhile
//	expect 1               so many outages were opened until now
type tale struct {
	*bubble
	net    *testnet.Network
	told   []string
	broken bool
	mended time.Time // when the provider came back
	down   []string  // nodes that are not running, the first to stop first
	quit   func()    // ends the lies; nil: nobody lies

	parted time.Time       // when the regions were cut into the parts that they are in
	minor  map[string]bool // nodes that can hear no quorum of regions since then
}

func newTale(b *bubble) *tale {
	return &tale{bubble: b, net: b.opt.Fabric.(*testnet.Network), mended: time.Now()}
}

// do runs one line.
func (s *tale) do(line string) {
	s.Helper()
	s.told = append(s.told, line)
	s.Log(line)
	f := append(strings.Fields(line), "", "", "")
	switch f[0] {
	case "part", "join":
		s.cut(f[1:])
	case "provider":
		s.provider(f[1] == "fails")
	case "crash":
		s.net.Isolate(f[1], true)
		s.stop(f[1])
		s.net.Isolate(f[1], false)
	case "leave":
		s.stop(f[1])
	case "start":
		s.restart(f[1], f[2] == "empty")
	case "thief":
		s.thief(f[1])
	case "clock":
		s.mu.Lock()
		s.ahead[f[1]] = s.duration(f[2])
		s.mu.Unlock()
	case "wait":
		for end := time.Now().Add(s.duration(f[1])); time.Now().Before(end); time.Sleep(5 * time.Second) {
			s.check()
		}
	case "expect":
		epochs := map[uint64]bool{}
		for _, n := range s.of(incident.NoticeOpened, api.SubjectDelivery) {
			epochs[n.Epoch] = true
		}
		if want, err := strconv.Atoi(f[1]); err != nil || len(epochs) != want {
			s.Errorf("%d outages were opened, want %s", len(epochs), f[1])
		}
	default:
		s.Fatalf("%s: nothing is called so", line)
	}
}

func (s *tale) duration(text string) time.Duration {
	d, err := time.ParseDuration(text)
	if err != nil {
		s.Fatal(err)
	}
	return d
}

// cut partitions the regions by their sides.
func (s *tale) cut(sides []string) {
	side := map[string]string{}
	for i, g := range regions {
		if i < len(sides) {
			side[g.Name] = sides[i]
		}
	}
	s.parted, s.minor = time.Now(), map[string]bool{}
	for _, n := range s.Roster.Nodes {
		with := 0
		for _, g := range regions {
			if side[g.Name] == side[n.Region] {
				with++
			}
		}
		s.minor[n.Name] = with < roster.QuorumSize(len(regions))
	}
	for i, a := range s.Roster.Nodes {
		for _, b := range s.Roster.Nodes[:i] {
			s.net.Cut(a.Name, b.Name, side[a.Region] != side[b.Region])
		}
	}
}

func (s *tale) provider(broken bool) {
	if err := s.Provider.SetSMTPDown(broken); err != nil {
		s.Error(err)
	}
	if s.broken && !broken {
		s.mended = time.Now()
	}
	s.broken = broken
}

func (s *tale) stop(n string) {
	var err error
	switch c, a := s.Coords[n], s.Agents[n]; {
	case c != nil:
		delete(s.Coords, n)
		err = c.Stop()
	case a != nil:
		delete(s.Agents, n)
		err = a.Stop()
	default:
		s.Fatalf("%s does not run", n)
	}
	if err != nil {
		s.Error(err)
	}
	s.down = append(s.down, n)
}

func (s *tale) restart(n string, empty bool) {
	i := slices.Index(s.down, n)
	if i < 0 {
		s.Fatalf("%s is not down", n)
	}
	s.down = slices.Delete(s.down, i, i+1)
	if empty {
		files, err := filepath.Glob(filepath.Join(s.opt.Dir, n+"*"))
		if err != nil {
			s.Fatal(err)
		}
		for _, f := range files {
			if err := os.Remove(f); err != nil {
				s.Error(err)
			}
		}
	}
	if err := s.StartNode(n, nil); err != nil {
		s.Fatal(err)
	}
}

// thief starts or stops a thief who sends reports with a stopped agent's key.
func (s *tale) thief(name string) {
	if s.quit != nil {
		s.quit()
	}
	if name == "gone" {
		return
	}
	boot := uint64(0)
	for _, c := range s.Coords {
		for _, n := range c.Daemon.Status().Nodes {
			if n.Name == name {
				boot = max(boot, n.Boot)
			}
		}
	}
	s.stop(name)
	s.down = s.down[:len(s.down)-1]
	end := s.speak(name, boot+1)
	s.quit = func() {
		end()
		s.quit = nil
		if err := s.StartNode(name, nil); err != nil {
			s.Fatal(err)
		}
	}
}

// settled is how long after its return the provider's failure may still be seen.
const settled = 3 * time.Minute

// check verifies the invariants: a coordinator has one outage open at most, all call the same outage
// by the same key, nobody opens one while the provider is well, none has two alerts, and a minority
// decides nothing.
func (s *tale) check() {
	s.minority(incident.NoticeOpened)
	s.minority(incident.NoticeClosed)
	keys := map[uint64]string{}
	for name, c := range s.Coords {
		open := 0
		for _, in := range c.Daemon.Incidents() {
			if !in.IsDelivery() {
				continue
			}
			if in.State != "closed" {
				open++
			}
			if k := keys[in.Epoch]; k != "" && k != in.Key {
				s.Errorf("epoch %d is %s on %s, and %s elsewhere", in.Epoch, in.Key, name, k)
			}
			keys[in.Epoch] = in.Key
		}
		if open > 1 {
			s.Errorf("%s has %d outages open", name, open)
		}
	}
	if !s.broken && time.Since(s.mended) > settled {
		for _, n := range s.of(incident.NoticeOpened, api.SubjectDelivery) {
			if n.At.After(s.mended.Add(settled)) && n.Onset.After(s.mended.Add(settled)) {
				s.Fatalf("%s opened %s while the provider was well:\n%s", n.node, n.Alert.Key(), n.Votes.String())
			}
		}
	}
	alerts := map[string]int{}
	for _, a := range s.Pager.Incidents() {
		if alerts[a.Key]++; alerts[a.Key] > 1 && !strings.Contains(a.Key, "/blind/") {
			s.Fatalf("a second alert under %s", a.Key)
		}
	}
}

// minority verifies that only a quorum opens and closes outages. A coordinator in the minority may
// still learn of decisions made until shortly after the partition.
func (s *tale) minority(kind incident.NoticeKind) {
	known, until := map[uint64]bool{}, s.parted.Add(2*time.Minute)
	for _, n := range s.of(kind, api.SubjectDelivery) {
		if !n.At.After(until) {
			known[n.Epoch] = true
		} else if s.minor[n.node] && !known[n.Epoch] {
			s.Fatalf("%s, which hears no quorum, says %s of epoch %d:\n%s", n.node, kind, n.Epoch, n.Votes.String())
		}
	}
}

// records are the numbers of the newest outage that was opened, and closed, as the
// coordinators that run know them: one entry when they agree.
func (s *tale) records() map[[2]uint64]bool {
	all := map[[2]uint64]bool{}
	for name := range s.Coords {
		for _, m := range s.stores[name].ListMachines() {
			machine := incident.NewMachine(s.Roster, api.Subject(m.Subject).Provider())
			if err := machine.Restore(m.Snapshot); err != nil {
				s.Fatal(err)
			}
			r := machine.Record()
			all[[2]uint64{r.Opened, r.Closed}] = true
		}
	}
	return all
}

// end repairs all faults, and expects the coordinators to agree soon.
func (s *tale) end() {
	s.do("thief gone")
	s.do("join")
	s.do("provider works")
	s.mu.Lock()
	clear(s.ahead)
	s.mu.Unlock()
	for len(s.down) > 0 {
		s.do("start " + s.down[0])
	}
	s.within(time.Hour, "all is well, everywhere", func() bool {
		s.check()
		for _, c := range s.Coords {
			for _, in := range c.Daemon.Incidents() {
				if in.State != "closed" {
					return false
				}
			}
		}
		return len(s.records()) == 1 && s.isShownByAll(upEverywhere) && !slices.ContainsFunc(s.Pager.Incidents(), func(a pagerdutytest.Incident) bool { return a.Open() })
	})
}
