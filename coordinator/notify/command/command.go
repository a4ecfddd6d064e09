// Package command notifies by running a program, without a shell or arguments. The program reads the
// event as JSON from standard input. Its environment has only HOME, PATH, and
// MAILQUORUM_ACTION, _KEY, _SEVERITY and _SUMMARY.
package command

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/probes"
)

// Config is a program.
type Config struct {
	Name    string // default: command
	Program string // its absolute path
}

// Destination is a notify.Destination.
type Destination struct {
	name    string
	program string
}

// New returns a destination, or an error if the configuration is invalid.
func New(cfg Config) (*Destination, error) {
	if !filepath.IsAbs(cfg.Program) {
		return nil, errors.New("command: expected the absolute path of a program")
	}
	return &Destination{cmp.Or(cfg.Name, "command"), cfg.Program}, nil
}

// Name returns the configured name.
func (d *Destination) Name() string { return d.name }

// Exit codes with a meaning (sysexits.h); any other failure is temporary.
const (
	exUsage    = 64
	exDataErr  = 65
	exTempFail = 75
)

// input is what the program reads.
type input struct {
	notify.Event
	Key string `json:"key"`
}

// Send runs the program. Exit code 0 accepts the event, 64 and 65 refuse it permanently, and
// 75 means that it was certainly not delivered. Background children may outlive the program.
// If ctx ends first, Send kills the program and its children.
func (d *Destination) Send(ctx context.Context, e notify.Event) error {
	e.Details = e.DetailsWithVotes()
	in, err := json.Marshal(input{Event: e, Key: e.Alert.Key()})
	if err != nil {
		return &notify.Error{Permanent: true, Rejected: true, Err: err}
	}

	out := &limited{}
	c := exec.CommandContext(ctx, d.program)
	c.Stdin = bytes.NewReader(in)
	c.Stdout = out
	c.Stderr = out
	c.Env = eventEnv(e)
	c.Dir = "/"
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	c.Cancel = func() error { return syscall.Kill(-c.Process.Pid, syscall.SIGKILL) } // its process group
	c.WaitDelay = time.Second                                                        // for a child that holds the pipes

	err = c.Run()
	if err == nil || errors.Is(err, exec.ErrWaitDelay) { // exit code 0, and a child holds the pipes
		return nil
	}

	output := cmp.Or(probes.Clean(strings.TrimSpace(string(out.kept))), "it printed nothing")
	fail := &notify.Error{Err: fmt.Errorf("running %s: %w: %s", d.program, cmp.Or(context.Cause(ctx), err), output)}
	fail.Answer = cmp.Or(context.Cause(ctx), err).Error() // the output may have secrets that only the program knows
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		code := exit.ExitCode()
		fail.Permanent = code == exUsage || code == exDataErr
		fail.Rejected = fail.Permanent || code == exTempFail
	} else if c.Process == nil {
		fail.Rejected = true // it was never started
	}
	return fail
}

func eventEnv(e notify.Event) []string {
	line := strings.NewReplacer("\x00", "", "\n", " ", "\r", " ")
	return []string{
		"PATH=" + os.Getenv("PATH"),
		"HOME=" + os.Getenv("HOME"),
		"MAILQUORUM_ACTION=" + string(e.Action),
		"MAILQUORUM_KEY=" + line.Replace(e.Alert.Key()),
		"MAILQUORUM_SEVERITY=" + string(e.Severity),
		"MAILQUORUM_SUMMARY=" + line.Replace(e.Summary),
	}
}

// limited keeps the first bytes of a program's output.
type limited struct{ kept []byte }

func (l *limited) Write(b []byte) (int, error) {
	room := max(0, probes.MaxServerText-len(l.kept))
	l.kept = append(l.kept, b[:min(room, len(b))]...)
	return len(b), nil
}
