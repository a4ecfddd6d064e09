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
	return notify.Event{Action: store.Trigger, Alert: api.AlertID{Cluster: "test", Subject: "outage/mx", Epoch: 1}, Summary: "line one\nSNEAKY=1", Severity: notify.Critical, Votes: vote.Table{Sum: "3 of 5"}}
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
	if err := json.Unmarshal([]byte(read("in")), &got); err != nil || got.Key != event().Alert.Key() || fmt.Sprint(got.Details["vote"]) != "[3 of 5]" {
		t.Errorf("%+v, %v", got, err)
	}
	if env := read("env"); !strings.Contains(env, "MAILQUORUM_ACTION=trigger\n") || !strings.Contains(env, "MAILQUORUM_SUMMARY=line one SNEAKY=1\n") || strings.Contains(env, "MARKER") {
		t.Error(env)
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
		err := script(t, body).Send(t.Context(), event())
		var e *notify.Error
		if !errors.As(err, &e) || e.Rejected != want.Rejected || e.Permanent != want.Permanent || len(err.Error()) > 500 || strings.Contains(err.Error(), "\x1b") {
			t.Errorf("%s: %+v", body, err)
		}
	}
	d, err := New(Config{Program: "/nonexistent/program"})
	if err != nil {
		t.Fatal(err)
	}
	err = d.Send(t.Context(), event())
	var e *notify.Error
	if !errors.As(err, &e) || !e.Rejected {
		t.Errorf("a program that is not there: %+v", err)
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
	err := d.Send(ctx, event())
	var e *notify.Error
	if !errors.As(err, &e) || e.Rejected || e.Permanent {
		t.Errorf("%+v", err)
	}
}

func TestConfigurationIsChecked(t *testing.T) {
	for _, c := range []string{"", "relative", "./x"} {
		if _, err := New(Config{Program: c}); err == nil {
			t.Errorf("%v: accepted", c)
		}
	}
}

// A program may go on in the background once it has accepted the event.
func TestWhatGoesOnInTheBackgroundIsAccepted(t *testing.T) {
	if err := script(t, "sleep 3 & exit 0").Send(t.Context(), event()); err != nil {
		t.Error(err)
	}
}
