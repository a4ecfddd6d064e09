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
)

// regions are those of a tale. The first three also coordinate.
var regions = []string{"eu-west", "us-east", "ap-south", "sa-east", "eu-north"}

// tale is a world to which things happen, line by line:
//
//	part 0 1 1 0 2         the regions, in order, are cut into parts
//	join                   all find each other again
//	provider fails         it refuses connections; or works
//	crash REGION           without notifying the others
//	leave REGION           it stops and notifies the others
//	start REGION [empty]   again; with its databases, or without
//	thief REGION           it stops, and a thief uses its key; "gone" brings it back
//	clock REGION 1h0m0s    its clock jumps by so much from the truth
//	wait 1m0s              checks the invariants meanwhile
//	expect 1               so many outages were opened until now
type tale struct {
	*bubble
	told   []string
	broken bool
	mended time.Time // when the provider came back
	down   []string  // nodes that are not running, the first to stop first
	quit   func()    // ends the lies; nil: nobody lies

	parted time.Time       // when the regions were cut into the parts that they are in
	minor  map[string]bool // nodes that can hear no quorum of regions since then
}

func newTale(b *bubble) *tale {
	return &tale{bubble: b, mended: time.Now()}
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
		s.Hosts[f[1]].SetDown(true)
		s.stop(f[1])
		s.Hosts[f[1]].SetDown(false)
	case "leave":
		s.stop(f[1])
	case "start":
		s.restart(f[1], f[2] == "empty")
	case "thief":
		s.thief(f[1])
	case "clock":
		s.Hosts[f[1]].SetClockOffset(s.duration(f[2]))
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
	size := map[string]int{}
	for i, region := range regions {
		if i < len(sides) {
			side[region] = sides[i]
		}
		size[side[region]]++
	}

	s.parted = time.Now()
	s.minor = map[string]bool{}
	for i, a := range regions {
		s.minor[a] = size[side[a]] < roster.QuorumSize(len(regions))
		for _, b := range regions[:i] {
			s.Network.Cut(s.Hosts[a].Name, s.Hosts[b].Name, side[a] != side[b])
		}
	}
}

func (s *tale) provider(broken bool) {
	if err := s.Tenant.SetSMTPDown(broken); err != nil {
		s.Error(err)
	}
	if s.broken && !broken {
		s.mended = time.Now()
	}
	s.broken = broken
}

func (s *tale) stop(n string) {
	if s.Hosts[n].Parts().Node == nil {
		s.Fatalf("%s does not run", n)
	}
	s.must(s.Hosts[n].Stop())
	s.down = append(s.down, n)
}

func (s *tale) restart(n string, empty bool) {
	i := slices.Index(s.down, n)
	if i < 0 {
		s.Fatalf("%s is not down", n)
	}
	s.down = slices.Delete(s.down, i, i+1)
	if empty {
		files, err := filepath.Glob(s.Hosts[n].StatePath("*.db*"))
		if len(files) == 0 {
			s.Fatalf("%s has no databases (%v)", n, err)
		}
		for _, f := range files {
			if err := os.Remove(f); err != nil {
				s.Error(err)
			}
		}
	}
	s.Hosts[n].Start()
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
	for _, c := range s.Coordinators() {
		for _, n := range c.Status().Nodes {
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
		s.Hosts[name].Start()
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
	for name, c := range s.Coordinators() {
		open := 0
		for _, in := range c.Incidents() {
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
	for name := range s.Coordinators() {
		for _, m := range s.Hosts[name].Parts().Store.ListMachines() {
			machine := incident.NewMachine(s.roster(), api.Subject(m.Subject).Provider())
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
	for _, h := range s.Hosts {
		h.SetClockOffset(0)
	}
	for len(s.down) > 0 {
		s.do("start " + s.down[0])
	}
	s.within(time.Hour, "all is well, everywhere", func() bool {
		s.check()
		for _, c := range s.Coordinators() {
			for _, in := range c.Incidents() {
				if in.State != "closed" {
					return false
				}
			}
		}
		return len(s.records()) == 1 && s.isShownByAll(upEverywhere) && !slices.ContainsFunc(s.Pager.Incidents(), func(a pagerdutytest.Incident) bool { return a.Open() })
	})
}
