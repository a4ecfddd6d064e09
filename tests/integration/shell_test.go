//go:build integration && linux

package integration

import (
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"
)

// within waits until look returns "". Any other result describes the unmet condition, and fails the
// test at the timeout.
func within(t *testing.T, limit time.Duration, what string, look func() string) {
	t.Helper()
	began := time.Now()
	for logged := began; ; {
		missing := look()
		if missing == "" {
			t.Logf("%s after %.1f s", what, time.Since(began).Seconds())
			return
		}
		if time.Since(began) > limit {
			t.Fatalf("not within %v: %s; at last: %s", limit, what, missing)
		}
		if time.Since(logged) > 2*time.Minute { // the limit is far away, and somebody may be watching
			logged = time.Now()
			t.Logf("still waiting for %s: %.500s", what, missing)
		}
		time.Sleep(500 * time.Millisecond)
	}
}

// describeError returns "" for nil, as within wants it.
func describeError(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// withInput gives a command its standard input.
func withInput(cmd *exec.Cmd, input string) *exec.Cmd {
	cmd.Stdin = strings.NewReader(input)
	return cmd
}

// runAtEnd runs a command when the test ends. A process waits for that, so it runs even if the test is killed.
func runAtEnd(t testing.TB, cmd *exec.Cmd) {
	t.Helper()
	waiter := exec.Command("bash", append([]string{"-c", `read -r; exec "$0" "$@"`}, cmd.Args...)...)
	waiter.Env = cmd.Env
	waiter.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	alive, err := waiter.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := waiter.Start(); err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		alive.Close()
		if err := waiter.Wait(); err != nil {
			t.Errorf("%s: %v", cmd, err)
		}
	})
}

// putFile writes a file and its directories. Another process does that, because a child started
// meanwhile would inherit the open file, and a script could not run.
func putFile(t *testing.T, path, content string) {
	t.Helper()
	mustRun(t, withInput(exec.Command("install", "-D", "-m644", "/dev/stdin", path), content))
}
