//go:build linux && !race

package crash

import (
	"errors"
	"flag"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"mailquorum/tests/fake/mailsim"
)

var full = flag.Bool("full", false, "play TestFullDisk")

// smallDisk mounts a disk of 16 MB at dir, and returns which: ext4 on a loop device or,
// where there is none, a tmpfs.
func smallDisk(t *testing.T, dir string) string {
	t.Helper()
	image, kind := filepath.Join(t.TempDir(), "disk"), "ext4"
	run := func(name string, args ...string) error { return exec.Command(name, args...).Run() }
	err := os.WriteFile(image, nil, 0o600)
	if err == nil {
		err = os.Truncate(image, 16<<20)
	}
	if errors.Join(err, run("mkfs.ext4", "-q", "-m", "0", image)) != nil || run("mount", "-o", "loop", image, dir) != nil {
		kind = "tmpfs"
		if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=16m,mode=0700"); err != nil {
			t.Skip("no file system can be mounted here: ", err)
		}
	}
	t.Cleanup(func() {
		if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
			t.Errorf("%s: %v", dir, err)
		}
	})
	return kind
}

// fill writes to a disk until it is full, and returns a function that frees the space.
func fill(dir string) (room func() error, err error) {
	ballast := filepath.Join(dir, "ballast")
	f, err := os.OpenFile(ballast, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	for size := 1 << 20; size > 0; size /= 2 { // to the last byte
		for err == nil {
			_, err = f.Write(make([]byte, size))
		}
		if !errors.Is(err, unix.ENOSPC) {
			return nil, errors.Join(err, f.Close())
		}
		err = nil
	}
	return func() error { return os.Remove(ballast) }, errors.Join(ignoreFull(f.Sync()), ignoreFull(f.Close()))
}

func ignoreFull(err error) error {
	if errors.Is(err, unix.ENOSPC) {
		return nil
	}
	return err
}

// unjournaled reports whether a node shows that its journal cannot be written.
func (n *node) unjournaled(at string) bool {
	res, err := http.Get("http://" + at + ":9310/metrics")
	if err != nil {
		return false
	}
	defer res.Body.Close()
	b, err := io.ReadAll(res.Body)
	return err == nil && strings.Contains(string(b), "\nmailquorum_database_unwritable 1\n")
}

// TestFullDisk fills the disks of two agents and two coordinators: of one each while it runs, and of
// one each before it starts. They probe, vote, decide and alert. Once there is room they save
// everything, even across a reload.
func TestFullDisk(t *testing.T) {
	if !*full {
		t.Skip("it mounts and fills a file system: make powercut runs it")
	}
	f := prepareFleet(t, patientTiming)
	small := []int{0, 1, 3, 4} // agents and coordinators 1 and 2
	for _, i := range small {
		t.Logf("%s has its state on a small %s", f.nodes[i].name, smallDisk(t, f.nodes[i].state("")))
	}
	f.start(t)
	sent := func(n *node) (sent int) {
		for _, d := range f.provider.Deliveries() {
			if d.User == n.name {
				sent++
			}
		}
		return sent
	}
	until := func(what string, is func() bool) {
		t.Helper()
		if !within(patience, is) {
			t.Fatalf("not within %v: %s", patience, what)
		}
	}
	for _, n := range f.nodes[:3] {
		until(n.name+" sends canaries", func() bool { return sent(n) > 1 })
	}
	early, late := []*node{f.nodes[0], f.nodes[3]}, []*node{f.nodes[1], f.nodes[4]}
	for _, n := range late {
		if code := n.stop(); code != 0 {
			t.Errorf("%s ended with exit code %d", n.name, code)
		}
	}
	var rooms []func() error
	for _, i := range small {
		room, err := fill(f.nodes[i].state(""))
		if err != nil {
			t.Fatal(err)
		}
		rooms = append(rooms, room)
	}
	for _, n := range late {
		if err := n.start(); err != nil {
			t.Fatal(err)
		}
	}
	isFull := func(i int) {
		t.Helper()
		until(f.nodes[i].name+" says that its disk is full", func() bool { return f.nodes[i].unjournaled(host(i + 1)) })
	}
	isFull(0)
	isFull(1)
	isFull(4)
	for _, n := range []*node{early[0], late[0]} {
		before := sent(n)
		until(n.name+" goes on sending", func() bool { return sent(n) > before+2 })
	}
	if err := late[0].cmd.Process.Signal(unix.SIGHUP); err != nil {
		t.Fatal(err)
	}
	f.provider.Set(mailsim.Hold)
	until("the outage is alerted", func() bool { return len(f.alerts(false)) > 0 })
	isFull(3) // until then it had nothing to write
	f.provider.Release()
	until("the alert is resolved", func() bool { return len(f.alerts(true)) == 0 })
	for _, room := range rooms {
		if err := room(); err != nil {
			t.Fatal(err)
		}
	}
	for _, i := range small {
		until(f.nodes[i].name+" has room", func() bool { return f.nodes[i].running() && !f.nodes[i].unjournaled(host(i+1)) })
	}
	f.settled(t, time.Now())
}
