package command

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/vote"
)

func script(t *testing.T, body string) *Destination {
	t.Helper()
	path := filepath.Join(t.TempDir(), "alert")
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+body), 0o700); err != nil {
		t.Fatal(err)
	}
	d, err := New(Config{Program: path})
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func event() notify.Event {
	return notify.Event{
		Action:   store.Trigger,
		Alert:    api.AlertID{Cluster: "test", Subject: "outage/mx", Epoch: 1},
		Summary:  "line one\nSNEAKY=1",
		Severity: notify.Critical,
		Votes:    vote.Table{Sum: "3 of 5"},
	}
}

// wantFailure checks that err is a *notify.Error with the flags of want.
func wantFailure(t *testing.T, err error, want notify.Error) {
	t.Helper()
	e, ok := errors.AsType[*notify.Error](err)
	if !ok {
		t.Fatalf("error of Send = %v, want a *notify.Error", err)
	}
	if e.Permanent != want.Permanent || e.Rejected != want.Rejected {
		t.Errorf("the error %q has Permanent %v and Rejected %v, want %v and %v",
			err, e.Permanent, e.Rejected, want.Permanent, want.Rejected)
	}
}

func TestProgramGetsTheEvent(t *testing.T) {
	t.Setenv("PLANTED_SECRET", "MARKER")
	dir := t.TempDir()
	d := script(t, "cat > '"+dir+"/in'; env > '"+dir+"/env'")
	if err := d.Send(t.Context(), event()); err != nil {
		t.Fatal(err)
	}
	read := func(name string) string {
		b, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	var got input
	if err := json.Unmarshal([]byte(read("in")), &got); err != nil {
		t.Fatalf("decoding the program's input: %v", err)
	}
	if want := event().Alert.Key(); got.Key != want {
		t.Errorf("key in the program's input = %q, want %q", got.Key, want)
	}
	if votes := fmt.Sprint(got.Details["vote"]); votes != "[3 of 5]" {
		t.Errorf("detail vote in the program's input = %s, want [3 of 5]", votes)
	}

	env := read("env")
	for _, want := range []string{"MAILQUORUM_ACTION=trigger\n", "MAILQUORUM_SUMMARY=line one SNEAKY=1\n"} {
		if !strings.Contains(env, want) {
			t.Errorf("the program's environment: want %q in it, got:\n%s", want, env)
		}
	}
	if strings.Contains(env, "MARKER") {
		t.Errorf("the program's environment: want nothing of our PLANTED_SECRET in it, got:\n%s", env)
	}
}

func TestExitCodesSayWhetherToTryAgain(t *testing.T) {
	for body, want := range map[string]notify.Error{
		"exit 75": {Rejected: true},
		"exit 64": {Rejected: true, Permanent: true},
		"exit 1":  {},
		"kill $$": {},
		"head -c 1000000 /dev/zero | tr '\\0' x >&2; printf '\\033[31m'; exit 3": {},
	} {
		t.Run(body, func(t *testing.T) {
			err := script(t, body).Send(t.Context(), event())
			wantFailure(t, err, want)
			if n := len(err.Error()); n > 500 {
				t.Errorf("the error has %d bytes, want at most 500: %.600q", n, err)
			}
			if strings.Contains(err.Error(), "\x1b") {
				t.Errorf("error = %q, want it without an escape character", err)
			}
		})
	}
	d, err := New(Config{Program: "/nonexistent/program"})
	if err != nil {
		t.Fatal(err)
	}
	err = d.Send(t.Context(), event())
	var e *notify.Error
	if !errors.As(err, &e) || !e.Rejected {
		t.Errorf("error for a program that does not exist = %#v, want a *notify.Error with Rejected", err)
	}
}

// A program that hangs is killed with its children, which hold its output open.
func TestHangingProgramIsKilled(t *testing.T) {
	dir := t.TempDir()
	d := script(t, "sleep 1000 & echo $! > '"+dir+"/child'; wait")
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		for {
			if b, err := os.ReadFile(filepath.Join(dir, "child")); err == nil && len(b) > 1 {
				cancel()
				return
			}
			time.Sleep(time.Millisecond)
		}
	}()
	wantFailure(t, d.Send(ctx, event()), notify.Error{})
}

func TestConfigurationIsChecked(t *testing.T) {
	for _, c := range []string{"", "relative", "./x"} {
		t.Run(c, func(t *testing.T) {
			if _, err := New(Config{Program: c}); err == nil {
				t.Errorf("New accepts the program %q, want an error: the path must be absolute", c)
			}
		})
	}
	if _, err := New(Config{Program: "/bin/true"}); err != nil {
		t.Errorf("error of New for an absolute path = %v, want nil", err)
	}
}

// A program may go on in the background once it has accepted the event.
func TestWhatGoesOnInTheBackgroundIsAccepted(t *testing.T) {
	if err := script(t, "sleep 3 & exit 0").Send(t.Context(), event()); err != nil {
		t.Errorf("error of Send when the program exits 0 and leaves a child behind = %v, want nil", err)
	}
}

func TestPagesDoNotShowWhatTheProgramPrints(t *testing.T) {
	err := script(t, "echo its own secret; exit 1").Send(t.Context(), event())
	if got := err.(*notify.Error).Answer; got != "exit status 1" {
		t.Errorf("the answer is %q, want only the exit status", got)
	}
}
