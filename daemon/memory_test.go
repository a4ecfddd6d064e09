package daemon

import (
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"testing"
	"time"
)

// The limit is that of a whole process, so the test runs in one of its own.
func TestTheMemoryLimitStaysAboveWhatIsInUse(t *testing.T) {
	if os.Getenv("MAILQUORUM_TEST_MEMORY") == "" {
		cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=5m")
		cmd.Env = append(os.Environ(), "MAILQUORUM_TEST_MEMORY=1", "GOGC=", "GOMEMLIMIT=")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}

	await := func(isWanted func(limit int64) bool) { // or time out
		for !isWanted(debug.SetMemoryLimit(-1)) {
			runtime.GC()
			time.Sleep(time.Millisecond)
		}
	}
	LimitMemory()
	if got := debug.SetMemoryLimit(-1); got != softLimit {
		t.Errorf("the limit of a small process is %d, want %d", got, softLimit)
	}

	inUse := make([]byte, 2*softLimit) // its pages are never touched
	await(func(limit int64) bool { return limit > int64(len(inUse))*5/4 })
	runtime.KeepAlive(inUse)
	await(func(limit int64) bool { return limit == softLimit })
}
