//go:build !race

package cluster

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"mailquorum/coordinator/health"
	"mailquorum/coordinator/incident"
	"mailquorum/daemon"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/quorum"
	"mailquorum/internal/roster"
	"mailquorum/setup"
	"mailquorum/tests/fake/pagersim"
)

// regions are those of a tale. The first three also coordinate.
var regions = []string{"eu-west", "us-east", "ap-south", "sa-east", "eu-north"}

var taleFile = trackedFile + MoreRegions

// tale is a world to which things happen, line by line:
//
//	part 0 1 1 0 2         the regions, in order, are cut into parts
//	join                   all find each other again
//	provider fails         it refuses connections; or works
//	crash REGION           without notifying the others
//	leave REGION           it stops and notifies the others
//	backup                 all restart, and their state is copied meanwhile
//	start REGION [empty]   again; with its databases, or without
//	start REGION old       again, with the state of its backup
//	cable REGION           it has no network; "mended" ends that
//	path REGION            it cannot reach the provider; "mended" ends that
//	disk REGION            it cannot write its databases; "mended" ends that
//	apply                  the configuration changes, on the hosts that can be reached
//	thief REGION           it stops, and a thief uses its key; "gone" brings it back
//	clock REGION 1h0m0s    its clock jumps by so much from the truth
//	maintenance 10m0s      a coordinator records a window of that length, from now on
//	wait 1m0s              checks the invariants meanwhile
//	expect 1               so many outages were opened until now
type tale struct {
	*bubble
	told   []string
	broken bool
	mended time.Time // when the provider came back
	down   []string  // nodes that are not running, the first to stop first
	quit   func()    // ends the lies; nil: nobody lies

	parted time.Time         // when the regions were cut into the parts that they are in
	minor  map[string]bool   // nodes that can hear no quorum of regions since then
	side   map[string]string // by region; empty while they are not cut

	faults        map[string]string    // the region with a fault of its cable, path or disk, or with a thief
	troubled      map[string]time.Time // by region: when its own trouble was last seen
	pathFails     time.Time            // when a broken path was last seen
	changed       time.Time            // when the last thing happened
	outages       int                  // of the provider, so far
	applies       int
	backups       map[string]string // directories, by region
	unalerted     []window          // the outages since the last alert, and that one
	windows       []window          // of maintenance, from when all hosts have heard of them
	hasWrongClock bool              // some host has had one, by which a window may be over
	judged        int               // alerts that were found to be justified
}

// window is a span of time. It has no end while it lasts.
type window struct{ from, until time.Time }

func newTale(b *bubble) *tale {
	return &tale{
		bubble: b, mended: time.Now(), changed: time.Now(),
		faults: map[string]string{}, troubled: map[string]time.Time{}, backups: map[string]string{},
	}
}

// do runs one line.
func (s *tale) do(line string) {
	s.Helper()
	s.told = append(s.told, line)
	s.Log(line)
	f := append(strings.Fields(line), "", "", "")
	if f[0] != "wait" && f[0] != "expect" {
		s.checkAlerts()
		defer func() { s.changed = time.Now() }()
	}

	switch f[0] {
	case "part", "join":
		s.cut(f[1:])
	case "provider":
		s.provider(f[1] == "fails")
	case "crash":
		s.Hosts[f[1]].SetDown(true)
		s.stop(f[1])
		s.Hosts[f[1]].SetDown(s.faults["cable"] == f[1])
	case "leave":
		s.stop(f[1])
	case "start":
		s.restart(f[1], f[2])
	case "backup":
		s.backUp()
	case "cable", "path", "disk":
		s.moveFault(f[0], f[1])
	case "apply":
		s.change()
	case "maintenance":
		s.recordWindow(s.duration(f[1]))
	case "thief":
		s.thief(f[1])
	case "clock":
		s.Hosts[f[1]].SetClockOffset(s.duration(f[2]))
		s.hasWrongClock = true
	case "wait":
		for end := time.Now().Add(s.duration(f[1])); time.Now().Before(end); time.Sleep(5 * time.Second) {
			s.check()
		}
	case "expect":
		epochs := map[uint64]bool{}
		for _, n := range s.of(incident.TransitionOpened, api.SubjectDelivery) {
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

	s.side = side
	s.parted = time.Now()
	s.minor = map[string]bool{}
	for i, a := range regions {
		s.minor[a] = size[side[a]] < quorum.Size(len(regions))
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
		s.unalerted[len(s.unalerted)-1].until = s.mended
	}
	if broken && !s.broken {
		s.outages++
		s.unalerted = append(s.unalerted, window{from: time.Now()})
	}
	s.broken = broken
}

// recordWindow has a coordinator record maintenance. The caller makes sure that all hosts can hear it.
func (s *tale) recordWindow(lasts time.Duration) {
	now := time.Now()
	_, err := s.coordinator(regions[2]).AddRemark(api.Remark{Kind: api.Maintenance, Author: "test", From: now, Until: now.Add(lasts)})
	s.must(err)
	time.Sleep(5 * time.Second)
	s.windows = append(s.windows, window{time.Now(), now.Add(lasts)})
}

// isInMaintenance reports whether t is in a window.
func (s *tale) isInMaintenance(t time.Time) bool {
	return slices.ContainsFunc(s.windows, func(w window) bool { return t.After(w.from) && t.Before(w.until) })
}

// checkAlertIsDue verifies that an outage alerts neither before alerts.for nor during maintenance. Earlier
// outages may add up with it.
func (s *tale) checkAlertIsDue(alert pagersim.Incident) {
	var failed time.Duration
	for _, w := range s.unalerted {
		failed += cmp.Or(w.until, alert.Opened).Sub(w.from)
	}

	// A region whose own path was already broken can date the outage earlier, by the time that a failure takes to show.
	wait := roster.DefaultFor
	if s.unalerted[0].from.Before(s.pathFails.Add(settled)) {
		wait -= roster.Timing{}.WithDefaults().Overdue
	}
	if failed < wait {
		s.Fatalf("an alert after %v of failures, before alerts.for: %+v", failed, alert)
	}
	s.unalerted = s.unalerted[len(s.unalerted)-1:]

	if s.isInMaintenance(alert.Opened) && !s.hasWrongClock {
		s.Fatalf("an alert during maintenance: %+v", alert)
	}
}

// moveFault gives a region the only fault of its kind.
func (s *tale) moveFault(kind, region string) {
	set := func(region string, isBroken bool) {
		switch h := s.Hosts[region]; {
		case h == nil:
		case kind == "cable":
			h.SetDown(isBroken)
		case kind == "path":
			s.cutFromTenant(region, isBroken)
		case isBroken: // a test cannot fill a disk without root, and the daemon takes the two alike
			s.removeDatabases(region)
		default:
			s.must(h.RequestReload())
		}
	}

	set(s.faults[kind], false)
	set(region, true)
	s.faults[kind] = strings.TrimSuffix(region, "mended")
}

// change applies a new interval, and with it a new roster. Apply may fail: the tale goes on.
func (s *tale) change() {
	s.applies++
	s.rewrite(func(string) string {
		return edited(taleFile, "interval: 20s", fmt.Sprintf("interval: %dms", 20000-100*s.applies))
	})
	if _, err := s.Laptop.Apply(s.Context(), setup.Options{Force: true}); err != nil {
		s.Log(err)
	}
}

func (s *tale) backUp() {
	for _, region := range regions {
		s.stop(region)
		s.backups[region] = s.TempDir()
		s.copyFiles(s.Hosts[region].State, s.backups[region])
		s.restart(region, "")
	}
}

// copyFiles copies a directory of a host that does not run.
func (s *tale) copyFiles(from, to string) {
	s.must(os.RemoveAll(to))
	s.must(os.CopyFS(to, os.DirFS(from)))
	s.must(filepath.WalkDir(to, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return cmp.Or(err, os.Chmod(path, 0o700))
		}
		return os.Chmod(path, 0o600)
	}))
}

func (s *tale) stop(n string) {
	if s.Hosts[n].Parts().Node == nil {
		s.Fatalf("%s does not run", n)
	}
	s.must(s.Hosts[n].Stop())
	s.down = append(s.down, n)
}

func (s *tale) restart(n, state string) {
	i := slices.Index(s.down, n)
	if i < 0 {
		s.Fatalf("%s is not down", n)
	}
	s.down = slices.Delete(s.down, i, i+1)

	switch state {
	case "empty":
		s.removeDatabases(n)
	case "old":
		s.copyFiles(s.backups[n], s.Hosts[n].State)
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
	s.faults["thief"] = name
	s.quit = func() {
		end()
		s.faults["thief"] = ""
		s.quit = nil
		s.Hosts[name].Start()
	}
}

// settled is how long after its return the provider's failure may still be seen.
const settled = 3 * time.Minute

// check verifies the invariants: a coordinator has one outage open at most, all call the same outage
// by the same key, nobody opens one while the provider is well, none has two alerts, and a minority
// decides nothing. The fourth invariant of alerting, that every alert ends, is in end.
func (s *tale) check() {
	s.checkAlerts()
	s.checkOutageIsAlerted()
	s.checkReserveHasTickets()
	s.minority(incident.TransitionOpened)
	s.minority(incident.TransitionClosed)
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
		for _, n := range s.of(incident.TransitionOpened, api.SubjectDelivery) {
			if n.At.After(s.mended.Add(settled)) && n.Onset.After(s.mended.Add(settled)) {
				s.Fatalf("%s opened %s while the provider was well:\n%s", n.node, n.Alert.Key(), n.Votes.String())
			}
		}
	}
	alerts := map[string]int{}
	for _, a := range s.Pager.Incidents() {
		if alerts[a.Key]++; alerts[a.Key] > 1 && strings.Contains(a.Key, "/delivery/") {
			s.Fatalf("a second alert under %s", a.Key)
		}
	}
}

// checkAlerts verifies that each new alert has a reason: an outage alerts once at most, and one host's
// trouble alerts nobody, unless it is alone and its own mail fails.
func (s *tale) checkAlerts() {
	now := time.Now()
	for _, region := range regions {
		if !s.takesPart(region) || s.minor[region] || s.faults["path"] == region || s.faults["disk"] == region || s.Hosts[region].offset.Load() != 0 {
			s.troubled[region] = now
		}
	}
	if s.faults["path"] != "" {
		s.pathFails = now
	}

	isRecent := func(t time.Time) bool { return now.Sub(t) < settled }
	troubled := slices.DeleteFunc(slices.Clone(regions), func(region string) bool { return !isRecent(s.troubled[region]) })
	mailFails := s.broken || isRecent(s.mended) || isRecent(s.pathFails)

	alerts := s.Pager.Incidents()
	for _, alert := range alerts[s.judged:] {
		switch {
		case strings.Contains(alert.Key, "/delivery/") && len(findAlerts(s.Pager, api.SubjectDelivery)) <= s.outages:
			s.checkAlertIsDue(alert)
		case strings.Contains(alert.Key, "/unconfirmed/") && mailFails && len(troubled) > 0:
		case strings.Contains(alert.Key, "/blind/") && len(troubled) > 1:
		default:
			s.Fatalf("after %d outages, with trouble at %v, a needless alert: %+v", s.outages, troubled, alerts)
		}
	}
	s.judged = len(alerts)
}

// takesPart reports whether a region's own daemon runs and has a network.
func (s *tale) takesPart(region string) bool {
	return s.Hosts[region].Parts().Node != nil && s.faults["cable"] != region
}

// quorum returns the regions that hear each other, if they are a quorum with a coordinator.
func (s *tale) quorum() []string {
	for _, region := range regions[:3] {
		heard := slices.DeleteFunc(slices.Clone(regions), func(peer string) bool { return !s.takesPart(peer) || s.side[peer] != s.side[region] })
		if s.takesPart(region) && len(heard) >= quorum.Size(len(regions)) {
			return heard
		}
	}
	return nil
}

// How long nothing else must have happened before an alert must be open.
const (
	alertedWithin = 5 * time.Minute
	ticketWithin  = 7 * time.Minute
)

// checkOutageIsAlerted verifies that a lasting outage has an open alert, if a quorum sees the refusals.
func (s *tale) checkOutageIsAlerted() {
	witnesses := slices.DeleteFunc(s.quorum(), func(region string) bool { return s.faults["path"] == region })
	isHeldBack := slices.ContainsFunc(s.windows, func(w window) bool { return time.Since(w.until) < time.Minute || s.hasWrongClock })
	isDue := s.broken && !isHeldBack && time.Since(s.changed) > alertedWithin && len(witnesses) >= quorum.Size(len(regions))
	if isDue && !slices.ContainsFunc(findAlerts(s.Pager, api.SubjectDelivery), pagersim.Incident.Open) {
		s.Fatalf("a lasting outage has no open alert: %+v\n%s", s.Pager.Incidents(), s.drawVotes())
	}
}

// checkReserveHasTickets verifies that a quorum tells of each region that it lacks, and of a lost disk.
func (s *tale) checkReserveHasTickets() {
	quorum := s.quorum()
	if quorum == nil || time.Since(s.changed) < ticketWithin {
		return
	}

	for _, region := range regions {
		var kind api.SubjectKind
		_, err := os.Stat(s.Hosts[region].StatePath(daemon.JournalFile))
		switch {
		case s.faults["thief"] == region:
			continue
		case !slices.Contains(quorum, region):
			kind = health.NoVote
		case err != nil:
			kind = health.NoDisk
		default:
			continue
		}

		isWanted := func(a pagersim.Incident) bool { return a.Open() && strings.Contains(a.Key, "/"+region+"/") }
		if !slices.ContainsFunc(findAlerts(s.OtherTeam, kind), isWanted) {
			s.Fatalf("no ticket of the kind %s is open for %s: %+v", kind, region, s.OtherTeam.Incidents())
		}
	}
}

// minority verifies that only a quorum opens and closes outages. A coordinator in the minority may
// still learn of decisions made until shortly after the partition.
func (s *tale) minority(kind incident.TransitionKind) {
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
			r := machine.Counters()
			all[[2]uint64{r.Opened, r.Closed}] = true
		}
	}
	return all
}

// end repairs all faults, and expects the coordinators to agree soon, and every alert to end.
func (s *tale) end() {
	s.do("thief gone")
	s.do("join")
	s.do("provider works")
	s.do("cable mended")
	s.do("path mended")
	s.do("disk mended")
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
		return len(s.records()) == 1 && s.IsShownByAll(IsUpEverywhere)
	})

	for end := time.Now().Add(30 * time.Minute); s.openAlerts() != nil; time.Sleep(5 * time.Second) {
		s.check()
		if time.Now().After(end) {
			s.Fatalf("these alerts do not end: %+v", s.openAlerts())
		}
	}
}

// openAlerts returns the alerts and tickets that are open.
func (s *tale) openAlerts() (alerts []pagersim.Incident) {
	for _, a := range slices.Concat(s.Pager.Incidents(), s.OtherTeam.Incidents()) {
		if a.Open() {
			alerts = append(alerts, a)
		}
	}
	return alerts
}
