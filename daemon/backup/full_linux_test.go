package backup

import (
	"crypto/rand"
	"errors"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"mailquorum/coordinator/records/history"
	"mailquorum/internal/sqlite"
)

// smallDiskVariable names the directory on which the test's second process mounts its disk.
const smallDiskVariable = "MAILQUORUM_TEST_SMALL_DISK"

// The test runs again in namespaces of its own, where it may mount a disk of 1 MB.
func TestAFullDiskLosesNothing(t *testing.T) {
	disk := os.Getenv(smallDiskVariable)
	if disk == "" {
		again := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		again.Env = append(os.Environ(), smallDiskVariable+"="+t.TempDir())
		again.SysProcAttr = &syscall.SysProcAttr{
			Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS,
			UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
			GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
		}
		if out, err := again.CombinedOutput(); errors.As(err, new(*exec.ExitError)) {
			t.Errorf("%s", out)
		} else if err != nil {
			t.Skipf("there are no user namespaces: %v", err)
		}
		return
	}
	if err := syscall.Mount("tmpfs", disk, "tmpfs", 0, "size=1m"); err != nil {
		t.Skipf("cannot mount: %v", err)
	}

	small := newHost(t, filepath.Join(disk, "host"), "small")
	earlier := filepath.Join(disk, "backup.tar.gz")
	_, err := Write(t.Context(), small, earlier)
	must(t, err)
	before := readTree(t, disk)

	large := newHost(t, t.TempDir(), "large")
	body := make([]byte, 2<<20)
	rand.Read(body)
	must(t, openHistory(t, large).PutRecord(history.Record{Key: "large", Rank: []byte{1}, Body: body}))

	if _, err := Write(t.Context(), large, earlier); !errors.Is(err, sqlite.ErrUnwritable) {
		t.Errorf("a backup to the full disk: %v, want %v", err, sqlite.ErrUnwritable)
	}
	if _, _, err := Restore(t.Context(), small, backUp(t, large)); !errors.Is(err, syscall.ENOSPC) || errors.Is(err, ErrDamaged) {
		t.Errorf("a restore to the full disk: %v, want %v", err, syscall.ENOSPC)
	}
	if !maps.Equal(before, readTree(t, disk)) {
		t.Error("the host or the earlier backup has changed")
	}
}
