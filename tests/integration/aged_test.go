//go:build linux

package integration

import (
	"flag"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"mailquorum/agent/journal"
	mqdaemon "mailquorum/daemon"
	"mailquorum/internal/config"
	"mailquorum/probes"
	"mailquorum/setup"
)

var (
	healthySpan = flag.Duration("span", 15*time.Minute, "for how long BenchmarkAgedHosts measures healthy hosts")
	mostDomains = flag.Int("domains", 500, "how many domains the largest monitors of the benchmarks have")
	oldProgram  = flag.String("old", "", "the program with which BenchmarkAgedHosts compares; default: the last release")
	newProgram  = flag.String("new", "", "the program that the benchmarks measure; default: this source")
)

// agedCase is a monitor that has been running for some days.
type agedCase struct{ regions, domains, days int }

// BenchmarkAgedHosts prints what a host with a past pays while mail is healthy, for a new title and for a reload. It
// runs two monitors side by side, one with the last release and one with this source, so the ratios hold on a noisy machine too. The hosts
// are real processes with both jobs and the default timing.
//
// The databases are in the directory for temporary files, and need up to 2 GB. Only root can give each monitor a disk
// of its own, which it takes to count the writes.
func BenchmarkAgedHosts(b *testing.B) {
	if *oldProgram == "" {
		*oldProgram = filepath.Join(b.TempDir(), "mailquorum")
		mustRun(b, exec.Command("go", "-C", checkOutLastRelease(b), "build", "-o", *oldProgram))
	}
	buildNewProgram(b)

	for _, c := range []agedCase{{1, 1, 30}, {3, min(100, *mostDomains), 2}} {
		b.Run(fmt.Sprintf("hosts=%d,domains=%d,days=%d", c.regions, c.domains, c.days), func(b *testing.B) {
			if isOnIsland() {
				compareMonitors(b, c)
			} else {
				runOnIsland(b, listFlags()...)
			}
		})
	}
}

func buildNewProgram(b *testing.B) {
	if *newProgram == "" {
		*newProgram = build(b, b.TempDir())
		b.Cleanup(func() { *newProgram = "" })
	}
}

// listFlags returns the flags that the copy on the island needs.
func listFlags() []string {
	return []string{
		"-span", healthySpan.String(), "-domains", fmt.Sprint(*mostDomains), "-old", *oldProgram, "-new", *newProgram,
		fmt.Sprint("-test.short=", testing.Short()),
	}
}

func compareMonitors(b *testing.B, c agedCase) {
	startIsland(b, c.domains, "old", "new")
	began := time.Now()
	old := startMonitor(b, c, "old", 1, *oldProgram)
	current := startMonitor(b, c, "new", 2, *newProgram)

	time.Sleep(time.Minute) // until some test messages of each kind have arrived
	old.stop()
	current.stop()
	past := writePast(b, current, began, c.days)
	old.takePast(b, past)
	current.takePast(b, past)
	for _, h := range slices.Concat(old.hosts, current.hosts) {
		noError(b, h.start())
	}

	// The start is over, and with 100 domains the write-ahead logs have stopped growing, which costs more writes.
	time.Sleep(2*time.Minute + time.Duration(c.domains)*5*time.Second)

	monitors := []*islandMonitor{old, current}
	from := time.Now()
	before := []usage{old.readUsage(b), current.readUsage(b)}
	time.Sleep(*healthySpan)
	columns := [][]figure{old.describeHealth(b, before[0]), current.describeHealth(b, before[1])}
	load, _, _ := strings.Cut(getFile(b, "/proc/loadavg"), " ")

	for i, m := range monitors {
		columns[i] = slices.Concat(columns[i], m.measureNewTitle(b), m.measureReload(b))
		m.stop()
		arrived := m.countArrivals(b, from, from.Add(*healthySpan))
		columns[i] = append(columns[i], figure{"test messages of all hosts while measuring", arrived})
	}

	fmt.Printf("| each of %d hosts, %d domains, %d days, load average %s | old | new | ratio |\n|---|---|---|---|\n", c.regions, c.domains, c.days, load)
	for i, r := range columns[1] {
		if was := columns[0][i].value; was > 0 {
			fmt.Printf("| %s | %s | %s | %.2f |\n", r.what, formatFigure(was), formatFigure(r.value), r.value/was)
		}
	}
}

// figure is a row of a table.
type figure struct {
	what  string
	value float64
}

// formatFigure returns a whole number, or else three digits.
func formatFigure(value float64) string {
	if value >= 100 || value == math.Trunc(value) {
		return fmt.Sprintf("%.0f", value)
	}
	return fmt.Sprintf("%#.3g", value)
}

// usage is what a monitor's average host has used since its start.
type usage struct {
	at            time.Time
	cpu           float64 // seconds
	wakeUps       float64 // voluntary context switches of all threads
	written, sent float64 // bytes, to the device and to the other hosts
	memory        float64 // resident bytes, without the pages of the program's file
	resident      float64 // with those
}

func (m *islandMonitor) readUsage(b *testing.B) usage {
	n := float64(len(m.hosts))
	u := usage{at: time.Now(), sent: float64(m.peers.total()) / n}
	for _, h := range m.hosts {
		u.cpu += h.cpu(b).Seconds() / n
		u.wakeUps += h.sumField(b, "task/*/status", "voluntary_ctxt_switches") / n
		u.memory += h.sumField(b, "status", "RssAnon") * 1024 / n
		u.resident += h.sumField(b, "status", "VmRSS") * 1024 / n
	}

	if m.diskStats != "" {
		const sectorsWritten, sector = 6, 512 // Documentation/block/stat.rst of Linux
		sectors, err := strconv.ParseFloat(strings.Fields(getFile(b, m.diskStats))[sectorsWritten], 64)
		noError(b, err)
		u.written = sectors * sector / n
	}
	return u
}

// describeHealth returns what a host has used since an earlier reading.
func (m *islandMonitor) describeHealth(b *testing.B, before usage) []figure {
	after := m.readUsage(b)
	seconds := after.at.Sub(before.at).Seconds()
	days := seconds / 86400
	return []figure{
		{"healthy: CPU-seconds a day", (after.cpu - before.cpu) / days},
		{"wake-ups a second", (after.wakeUps - before.wakeUps) / seconds},
		{"written to the device, MB a day", (after.written - before.written) / 1e6 / days},
		{"sent to the other hosts, MB a day", (after.sent - before.sent) / 1e6 / days},
		{"private memory, MB", after.memory / 1e6},
		{"resident memory, MB", after.resident / 1e6},
	}
}

// measureNewTitle gives a domain a title, and applies that.
func (m *islandMonitor) measureNewTitle(b *testing.B) []figure {
	file := filepath.Join(m.dir, config.FileName)
	text := strings.Replace(getFile(b, file), "{account: c1,", "{title: Harbour Dental, account: c1,", 1)
	noError(b, os.WriteFile(file, []byte(text), 0o600))

	before := m.readUsage(b)
	own := m.run(b, "apply", "--wait", "5m")
	after := m.readUsage(b)
	time.Sleep(time.Minute)
	return []figure{
		{"apply of a new title: seconds", after.at.Sub(before.at).Seconds()},
		{"its own CPU-seconds", own.Seconds()},
		{"a host's CPU-seconds meanwhile", after.cpu - before.cpu},
	}
}

// run runs a command beside the monitor's file, and returns its CPU time.
func (m *islandMonitor) run(b *testing.B, args ...string) time.Duration {
	cmd := m.command(args...)
	mustRun(b, cmd)
	return cpuOf(cmd)
}

func (m *islandMonitor) command(args ...string) *exec.Cmd {
	cmd := exec.Command(m.program, args...)
	cmd.Dir, cmd.Env = m.dir, append(os.Environ(), "MAILQUORUM_CONFIG="+filepath.Join(m.dir, config.FileName))
	return cmd
}

func cpuOf(ended *exec.Cmd) time.Duration {
	return ended.ProcessState.UserTime() + ended.ProcessState.SystemTime()
}

// measureReload reloads the hosts one after the other, so that each has a core to itself, as real hosts do. Until its
// jobs run again, a host sends no test messages. Afterwards it logs in to its mailboxes, and exchanges its observations
// with the others.
func (m *islandMonitor) measureReload(b *testing.B) []figure {
	n := float64(len(m.hosts))
	var cpu, read float64
	before := m.readUsage(b)
	for _, h := range m.hosts {
		cpuBefore, readBefore, starts := h.cpu(b), h.sumField(b, "io", "rchar"), h.countStarts(b)
		h.signal(syscall.SIGHUP)
		for h.countStarts(b) == starts {
			if !h.running() {
				b.Fatalf("%s has ended:\n%s", h.name, h.tail(20))
			}
			time.Sleep(10 * time.Millisecond)
		}

		cpu += (h.cpu(b) - cpuBefore).Seconds() / n
		read += (h.sumField(b, "io", "rchar") - readBefore) / n
	}

	time.Sleep(time.Minute)
	return []figure{
		{"a reload, until the jobs run again: CPU-seconds", cpu},
		{"read meanwhile, MB", read / 1e6},
		{"with the minute after that: CPU-seconds", m.readUsage(b).cpu - before.cpu},
	}
}

func (d *daemon) countStarts(b *testing.B) int {
	return strings.Count(getFile(b, d.log), "agent started")
}

// sumField adds up the number after "name:" in the process's files under /proc that match a pattern.
func (d *daemon) sumField(b *testing.B, pattern, name string) (sum float64) {
	paths, err := filepath.Glob(fmt.Sprintf("/proc/%d/%s", d.cmd.Process.Pid, pattern))
	noError(b, err)

	for _, path := range paths {
		text, err := os.ReadFile(path)
		noError(b, err)
		match := regexp.MustCompile(`(?m)^` + name + `:\s+(\d+)`).FindSubmatch(text)
		if match == nil {
			b.Fatalf("%s has no %s", path, name)
		}

		value, err := strconv.ParseFloat(string(match[1]), 64)
		noError(b, err)
		sum += value
	}
	return sum
}

// countArrivals returns how many test messages of a period have arrived. It fails if there are none, if any other has
// failed, or if an incident has opened. The hosts must have stopped.
func (m *islandMonitor) countArrivals(b *testing.B, from, before time.Time) (arrived float64) {
	m.readJournals(b, from, before, func(c probes.Canary) {
		if c.Outcome != probes.Delivered || c.HasFailed {
			b.Fatalf("the %s monitor is not healthy: %+v", m.name, c)
		}
		arrived++
	})
	for _, h := range m.hosts {
		if arrived == 0 || strings.Contains(getFile(b, h.log), "transition") {
			b.Fatalf("the %s monitor is not healthy: %v test messages have arrived\n%s", m.name, arrived, h.tail(100))
		}
	}
	return arrived
}

// readJournals calls f for each test message of a period. The hosts must have stopped.
func (m *islandMonitor) readJournals(b *testing.B, from, before time.Time, f func(probes.Canary)) {
	for i := range m.hosts {
		j, err := journal.Open(setup.NewHost(m.configFile(i)).StatePath(mqdaemon.JournalFile))
		noError(b, err)
		noError(b, j.All(from, before, f))
		noError(b, j.Close())
	}
}

// islandMonitor is a monitor on the island.
type islandMonitor struct {
	agedCase
	name      string // of its accounts: see startIsland
	program   string
	subnet    int
	dir       string
	diskStats string // the file with the counters of its disk; empty if it has no disk of its own
	hosts     []*lone
	peers     meter
}

// startMonitor sets a monitor up as people do.
func startMonitor(b *testing.B, c agedCase, name string, subnet int, program string) *islandMonitor {
	m := &islandMonitor{agedCase: c, name: name, program: program, subnet: subnet, dir: b.TempDir()}
	m.mountDisk(b)
	m.writeFiles(b)

	isAlone := c.regions == 1
	if !isAlone {
		m.run(b, "region", "add", "--force")
	}
	logs := b.TempDir()
	for i := range c.regions {
		region := fmt.Sprint("region-", i)
		d := &daemon{name: region, log: filepath.Join(logs, region), path: program}
		d.args = []string{"run", "--config", m.configFile(i)}
		if isAlone {
			d.args = append(d.args, "--region", region)
		} else {
			m.run(b, "join", "--config", m.configFile(i), region+".join")
			m.peers.forward(b, m.address(i, 7946), m.address(i, 7947))
		}

		noError(b, d.start())
		b.Cleanup(d.kill)
		m.hosts = append(m.hosts, &lone{daemon: d, http: m.address(i, 9310)})
	}
	if !isAlone {
		m.run(b, "apply", "--wait", "5m")
	}
	return m
}

// mountDisk puts the monitor's directory on a disk of its own, if this user may. The kernel's count for a process would
// not do, because it leaves out the journal of the file system.
func (m *islandMonitor) mountDisk(b *testing.B) {
	image := filepath.Join(b.TempDir(), "disk")
	const script = `mkfs.ext4 -q -b 4096 -E lazy_itable_init=0,lazy_journal_init=0 "$1" 8G && mount -o loop "$1" "$2"`
	if exec.Command("sh", "-c", script, "sh", image, m.dir).Run() != nil {
		return
	}
	b.Cleanup(func() { noError(b, unix.Unmount(m.dir, unix.MNT_DETACH)) })

	var stat unix.Stat_t
	noError(b, unix.Stat(m.dir, &stat))
	m.diskStats = fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(stat.Dev), unix.Minor(stat.Dev))
}

func (m *islandMonitor) address(host, port int) string {
	return fmt.Sprintf("127.2.%d.%d:%d", m.subnet, host+1, port)
}

func (m *islandMonitor) configFile(host int) string {
	if m.regions == 1 {
		return filepath.Join(m.dir, config.FileName)
	}
	return filepath.Join(m.dir, fmt.Sprint("region-", host), config.FileName)
}

// writeFiles writes the configuration file and its secrets.
func (m *islandMonitor) writeFiles(b *testing.B) {
	var file strings.Builder
	file.WriteString("accounts:\n")
	for _, name := range outsiders {
		fmt.Fprintf(&file, "  %s: {username: %s@%[1]s.test, smtp: mail.%[1]s.test, imap: mail.%[1]s.test, daily_limit: 20000}\n", name, m.name)
	}
	for _, name := range customers(m.domains) {
		fmt.Fprintf(&file, "  %s: {username: %s-%[1]s@%[1]s.test, smtp: mail.tenant.test, imap: mail.tenant.test}\n", name, m.name)
	}

	file.WriteString("domains:\n")
	for _, name := range customers(m.domains) {
		fmt.Fprintf(&file, "  %s.test: {account: %[1]s, outside: [%s], gateway: acme}\n", name, strings.Join(outsiders, ", "))
	}

	fmt.Fprintf(&file, "controls: [dns://%s]\n", strings.Join(resolvers, ", dns://"))
	if m.regions == 1 {
		fmt.Fprintf(&file, "http: {listen: %q}\n", m.address(0, 9310))
	} else {
		file.WriteString("regions:\n")
		for i := range m.regions {
			fmt.Fprintf(&file, "  region-%d: {address: %q, mesh_listen: %q, listen: %q}\n", i, m.address(i, 7946), m.address(i, 7947), m.address(i, 9310))
		}
	}
	noError(b, os.WriteFile(filepath.Join(m.dir, config.FileName), []byte(file.String()), 0o600))

	noError(b, os.Mkdir(filepath.Join(m.dir, config.SecretsDir), 0o700))
	for _, name := range append(customers(m.domains), outsiders...) {
		noError(b, os.WriteFile(filepath.Join(m.dir, config.SecretsDir, name), []byte(islandPassword), 0o600))
	}
}

func (m *islandMonitor) stop() {
	for _, h := range m.hosts {
		h.stop()
	}
}

func noError(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}
