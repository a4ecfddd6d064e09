//go:build !race

package mesh

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
	"mailquorum/probes"
)

var (
	nodesFlag  = flag.String("mesh.nodes", "6", "sizes of mesh for TestScale, with commas")
	routesFlag = flag.String("mesh.routes", "10", "numbers of routes for each size in TestScale")
	lossFlag   = flag.String("mesh.loss", "0,30", "per cent of packets lost for each in TestScale")
	spanFlag   = flag.Duration("mesh.span", 20*time.Second, "virtual time measured of each in TestScale")
	docFlag    = flag.String("mesh.doc", "", "file into whose tables TestScale and TestViews write what they measure")
)

// between is the time between two reports of a node while all is well.
const between = 5 * time.Second

// fleet is a mesh whose nodes handle reports as agents do, but do not open and verify them. That cost
// is measured on one board and added.
type fleet struct {
	*cluster
	roster *roster.Roster
	hash   [8]byte
	voters []*voter
	mu     sync.RWMutex
	sent   [][]time.Time    // by node, of each report
	opened time.Duration    // CPU time that a node takes to open and check a report
	memory int              // bytes that a node needs
	said   map[string]*said // of the last reports, by their bytes
}

// said is a report on its way.
type said struct {
	raw  []byte
	from int // place of its node
	seq  int // from 1
}

// voter is a node with the reports that it has received.
type voter struct {
	f      *fleet
	place  int
	name   string
	mu     sync.Mutex
	newest []*said           // by node
	took   [][]time.Duration // by node: until each of its reports, or a newer one, was there
}

// newFleet starts n nodes, and waits until all are members everywhere.
func newFleet(t testing.TB, n int) *fleet {
	f := &fleet{cluster: newCluster(t, n, 50*time.Millisecond), roster: wiretest.NewRoster(nil), sent: make([][]time.Time, n), said: map[string]*said{}}
	for i, p := range f.peers {
		region := fmt.Sprint("region-", i%5)
		if i < 5 {
			f.roster.Regions = append(f.roster.Regions, roster.Region{Name: region})
		}
		wiretest.AddNode(f.roster, p.Name, roster.Agent, region)
	}
	for i, p := range f.peers {
		v := &voter{f: f, place: i, name: p.Name, newest: make([]*said, n), took: make([][]time.Duration, n)}
		f.voters = append(f.voters, v)
		f.tune = func(c *Config) { c.Receive, c.State = v.receive, v.state }
		f.start(p.Name)
	}
	used := cpu()
	whole := f.within(time.Minute, "all are members everywhere", func() bool { return f.whole(n) })
	t.Logf("%d nodes are members everywhere after %.1f s, and %v of CPU", n, whole.Seconds(), cpu()-used)
	return f
}

// watch has the nodes vote on a service for each of so many routes, and measures the costs that the
// fleet omits. Without the fleet the process held so many bytes.
func (f *fleet) watch(routes, before int) {
	f.roster.Services = nil
	for i := range routes {
		f.roster.Services = append(f.roster.Services, roster.Service{Name: fmt.Sprint("route-", i), Provider: "provider"})
	}
	f.hash = f.roster.Hash()
	f.talk(between)
	time.Sleep(time.Second)
	fleet, used := held(), cpu()
	b := wire.NewBoard(f.roster, f.voters[0].name)
	for _, raw := range f.voters[0].state() {
		e, err := wire.Parse(raw)
		if err == nil {
			_, err = b.Accept(time.Now(), e, raw)
		}
		if err != nil {
			f.t.Fatal(err)
		}
	}
	f.opened = (cpu() - used) / time.Duration(len(f.voters))
	f.memory = (fleet-before)/len(f.voters) + held() - fleet
	runtime.KeepAlive(b)
}

func (v *voter) receive(raw []byte) bool {
	v.f.mu.RLock()
	defer v.f.mu.RUnlock()
	s := v.f.said[string(raw)]
	return s != nil && v.hear(s, time.Now())
}

// hear keeps a report if it is newer than the stored one.
func (v *voter) hear(s *said, now time.Time) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	heard := len(v.took[s.from])
	if heard >= s.seq {
		return false
	}
	for _, at := range v.f.sent[s.from][heard:s.seq] {
		v.took[s.from] = append(v.took[s.from], now.Sub(at))
	}
	v.newest[s.from] = s
	return true
}

func (v *voter) state() (out [][]byte) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, s := range v.newest {
		if s != nil {
			out = append(out, s.raw)
		}
	}
	return out
}

// number returns a realistic report number, for a node that started within the last month and has sent
// many reports.
func number(place, seq int) (boot, said uint64) {
	any := uint64(place+1) * 0x9e3779b97f4a7c15 // as good as random
	return 61_000_000_000 + any>>33, any%400_000 + uint64(seq)
}

// speak sends the node's next report: all is well, everywhere.
func (v *voter) speak() {
	now, seq := time.Now(), len(v.took[v.place])+1
	r := wire.NodeState{Roster: v.f.hash, Wall: now.UnixMilli()}
	r.Boot, r.Seq = number(v.place, seq)
	for i := range v.f.roster.Services {
		r.Votes = append(r.Votes, wire.Vote{Service: uint16(i), Opinion: vote.Up})
	}
	news := wire.Observation{ID: r.Boot * r.Seq, Sent: r.Wall, Known: 4000, Latency: 4000, Overdue: 30000, Outcome: probes.Delivered}
	r.Batches = []wire.Batch{{After: r.Seq - 1, Upto: r.Seq, Observations: []wire.Observation{news}}}
	v.mu.Lock()
	for i, s := range v.newest {
		if s != nil && i != v.place {
			boot, said := number(i, s.seq)
			r.Echo = append(r.Echo, wire.Echo{Node: uint16(i), Boot: boot, Seq: said})
			r.Cursors = append(r.Cursors, wire.Cursor{Node: uint16(i), Boot: boot, Revision: said})
		}
	}
	v.mu.Unlock()
	s := &said{r.Seal(v.f.roster.Cluster, v.name, wiretest.Key(v.name)), v.place, seq}
	v.f.mu.Lock()
	v.f.sent[v.place] = append(v.f.sent[v.place], now)
	v.f.said[string(s.raw)] = s
	maps.DeleteFunc(v.f.said, func(_ string, old *said) bool { return old.from == s.from && old.seq < s.seq-3 })
	v.f.mu.Unlock()
	v.f.mu.RLock()
	v.hear(s, now)
	v.f.mu.RUnlock()
	v.f.nodes[v.name].Send(s.raw)
}

// talk lets all nodes report for so long, one after the other.
func (f *fleet) talk(span time.Duration) {
	began := time.Now()
	var wg sync.WaitGroup
	for i, v := range f.voters {
		wg.Go(func() {
			time.Sleep(time.Duration(i) * between / time.Duration(len(f.voters)))
			for time.Since(began) < span {
				v.speak()
				time.Sleep(between)
			}
		})
	}
	wg.Wait()
}

func cpu() time.Duration {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// held is the memory that this process uses, without uncollected garbage.
func held() int {
	for range 2 { // the second empties the pools
		runtime.GC()
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc + m.StackInuse)
}

// TestScale measures how reports spread over lines of 50 ms, in virtual time: until a
// node has one, until the last has it, and what that costs. `make bench-mesh` writes
// its tables in docs/measurements.md.
func TestScale(t *testing.T) {
	for _, n := range numbers(t, *nodesFlag) {
		synctest.Test(t, func(t *testing.T) {
			before := held()
			f := newFleet(t, n)
			defer f.stop()
			for _, routes := range numbers(t, *routesFlag) {
				f.watch(routes, before)
				for _, loss := range numbers(t, *lossFlag) {
					f.scale(t, loss)
				}
			}
		})
	}
}

// numbers parses the numbers in a flag.
func numbers(t *testing.T, list string) (out []int) {
	for _, s := range strings.Split(list, ",") {
		n, err := strconv.Atoi(s)
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, n)
	}
	return out
}

// scale measures with the given percentage of the packets lost.
func (f *fleet) scale(t *testing.T, loss int) {
	n, first := len(f.voters), len(f.sent[0])
	f.net.setLoss(float64(loss) / 100)
	time.Sleep(3 * time.Second) // until the backlog reaches its steady state

	used, sum, busy := cpu(), f.sum(), map[string]uint64{}
	for name, v := range f.nodes {
		busy[name] = v.Stats().BytesOut
	}
	packets, bytes := f.net.traffic()
	began := time.Now()
	f.talk(*spanFlag)
	per := time.Since(began).Seconds() * float64(n)
	used = cpu() - used
	p, b := f.net.traffic()
	s := f.sum()
	f.within(time.Minute, "each report is everywhere", f.heard)
	f.net.setLoss(0)

	var each, last []time.Duration
	for from := range n {
		for k := first; k < len(f.sent[from]); k++ {
			slowest := time.Duration(0)
			for _, v := range f.voters {
				if v.place != from {
					each = append(each, v.took[from][k])
					slowest = max(slowest, v.took[from][k])
				}
			}
			last = append(last, slowest)
		}
	}
	used += f.opened * time.Duration(len(each))
	row := fmt.Sprintf("%d | %d | %d %% | %s | %s | %s | %s | %.1f kB | %.0f | %.2f %% | %.1f MB",
		n, len(f.roster.Services), loss, seconds(each, .5), seconds(each, .99), seconds(last, .5), seconds(last, .99),
		float64(b-bytes)/per/1000, float64(p-packets)/per, 100*used.Seconds()/per, float64(f.memory)/1e6)
	t.Log(row)
	t.Logf("  reports of %d bytes, opened in %v; dropped %d; %v of CPU so far; %d goroutines a node, the busiest node sent %.1f kB/s",
		len(f.voters[0].state()[0]), f.opened, s.Dropped-sum.Dropped, cpu(), runtime.NumGoroutine()/n, f.busiest(busy)/time.Since(began).Seconds()/1000)
	record(t, row, 3)
	if s.Members != n*n {
		t.Errorf("%d of %d members", s.Members, n*n)
	}
}

// heard reports whether all have heard the newest report of each.
func (f *fleet) heard() bool {
	for _, v := range f.voters {
		for from := range f.voters {
			v.mu.Lock()
			n := len(v.took[from])
			v.mu.Unlock()
			if n < len(f.sent[from]) {
				return false
			}
		}
	}
	return true
}

// seconds is a quantile, in seconds.
func seconds(d []time.Duration, q float64) string {
	slices.Sort(d)
	return fmt.Sprintf("%.2f s", d[int(q*float64(len(d)-1))].Seconds())
}

// sum adds up the counters of all nodes.
func (c *cluster) sum() (sum Stats) {
	for _, n := range c.nodes {
		s := n.Stats()
		sum.Dropped += s.Dropped
		sum.Members += s.Members
	}
	return sum
}

// busiest is the most that one node has sent since.
func (c *cluster) busiest(since map[string]uint64) (most float64) {
	for name, n := range c.nodes {
		most = max(most, float64(n.Stats().BytesOut-since[name]))
	}
	return most
}

var (
	viewsFlag = flag.String("mesh.views", "6", "sizes of mesh for TestViews")
	watchFlag = flag.Duration("mesh.watch", 3*time.Minute, "virtual time for which TestViews looks for false deaths")
)

// crashSeenWithin is the longest that six nodes may need to notice a crash. Usually they need 50 s, but
// memberlist probes one peer every 10 s and shuffles the peers for each round, so two probes of one
// peer can be 90 s apart (Das et al., "SWIM", section 4.3). The probe takes 10 s to fail, the suspect
// has 30 s to answer, and 5 s are left for the news to spread.
const crashSeenWithin = 135 * time.Second

// TestViews measures the nodes' views of each other. No node may appear dead at 20 % packet loss. It
// times the detection of a crash, and the recovery of reports and members after a five-minute
// partition.
func TestViews(t *testing.T) {
	for _, n := range numbers(t, *viewsFlag) {
		synctest.Test(t, func(t *testing.T) { views(t, n) })
	}
}

func views(t *testing.T, n int) {
	const loss = 20
	f := newFleet(t, n)
	defer f.stop()

	f.net.setLoss(loss / 100.)
	deaths, known := 0, n*n
	for began := time.Now(); time.Since(began) < *watchFlag; time.Sleep(time.Second) {
		now := f.sum().Members
		deaths += max(0, known-now)
		known = now
	}
	f.net.setLoss(0)
	f.within(30*time.Second, "all are members everywhere", func() bool { return f.whole(n) })

	gone := f.voters[n-1]
	f.nodes[gone.name].close(0)
	delete(f.nodes, gone.name)
	crash := f.within(10*time.Minute, "the crash is seen everywhere", func() bool { return f.sum().Members == (n-1)*(n-1) })
	f.voters = f.voters[:n-1]

	cut := func(on bool) {
		for _, a := range f.voters {
			for _, b := range f.voters[:a.place] {
				if a.place%2 != b.place%2 {
					f.net.setCut(a.name, b.name, on)
				}
			}
		}
	}
	cut(true)
	time.Sleep(5 * time.Minute)
	if m := f.sum().Members; m > (n-1)*(n-1)*2/3 {
		t.Errorf("%d members seen in the cut", m)
	}
	for _, v := range f.voters {
		v.speak()
	}
	time.Sleep(time.Second)
	cut(false)
	began := time.Now()
	f.within(time.Minute, "all reports are everywhere", f.heard)
	data := time.Since(began)
	f.within(time.Minute, "all are members again", func() bool { return f.whole(n - 1) })
	members := time.Since(began)
	row := fmt.Sprintf("%d | %d %% | %d in %v | %.0f s | %.1f s | %.1f s", n, loss, deaths, *watchFlag, crash.Seconds(), data.Seconds(), members.Seconds())
	t.Log(row)
	record(t, row, 2)
	if deaths > 0 {
		t.Errorf("%d live nodes were taken for dead at %d %% packet loss, want none", deaths, loss)
	}
	if crash > crashSeenWithin {
		t.Errorf("all nodes saw the crash after %v, want at most %v", crash, crashSeenWithin)
	}
	if want := 5 * time.Second; data > want {
		t.Errorf("all nodes had all reports %v after the partition ended, want at most %v", data, want)
	}
	if want := 15 * time.Second; members > want {
		t.Errorf("all nodes were members again %v after the partition ended, want at most %v", members, want)
	}
}

// record puts a row into the document's first table with as many columns, in place of
// the row with the same first key columns.
func record(t *testing.T, row string, key int) {
	t.Helper()
	if *docFlag == "" {
		return
	}
	text, err := os.ReadFile(*docFlag)
	if err != nil {
		t.Fatal(err)
	}
	row = "| " + row + " |"
	columns := strings.Count(row, "|")
	head := strings.Join(strings.SplitAfterN(row, "|", key+2)[:key+1], "")
	lines, end := strings.Split(string(text), "\n"), -1
	for i, line := range lines {
		if !strings.HasPrefix(line, "|") && end >= 0 {
			break
		}
		if !strings.HasPrefix(line, "|") || strings.Count(line, "|") != columns {
			continue
		}
		if strings.HasPrefix(line, head) {
			lines[i], end = row, -1
			break
		}
		end = i + 1
	}
	if end >= 0 {
		lines = slices.Insert(lines, end, row)
	}
	if err := os.WriteFile(*docFlag, []byte(strings.Join(lines, "\n")), 0o644); err != nil {
		t.Fatal(err)
	}
}
