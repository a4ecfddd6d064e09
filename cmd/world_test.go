package cmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"mailquorum/internal/config"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/pagersim"
)

const (
	testPassword = "planted-password"
	testPagerKey = "planted0pager0key000000000000000"
	fastTiming   = "interval: 2s\ndeadline: 30s\n"
)

// buffer is output that a test reads while it is written.
type buffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *buffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// world is a provider and a pager. Its hosts are folders in the working directory.
type world struct {
	*testing.T
	provider *mailsim.Provider
	pager    pagersim.Server
	pagerURL string
}

func newWorld(t *testing.T) *world {
	const free = "127.0.0.1:0"
	p, err := mailsim.StartProvider(mailsim.ProviderConfig{SMTPS: free, Submission: free, IMAPS: free, IMAP: free, Names: []string{"127.0.0.1"},
		Users: []mailsim.User{{Name: "canary", Password: testPassword}, {Name: "second", Password: testPassword + "-2"}}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.Close() })
	w := &world{T: t, provider: p}
	pager := httptest.NewServer(&w.pager)
	t.Cleanup(pager.Close)
	w.pagerURL = pager.URL
	t.Chdir(t.TempDir())
	for name, value := range map[string]string{"PASSWORD": testPassword, "SECOND": testPassword + "-2", "PAGER_KEY": testPagerKey,
		"STATE_DIRECTORY": "", "MAILQUORUM_PASSWORD": ""} {
		t.Setenv(name, value)
	}
	w.write("ca.pem", string(p.CACertPEM()))
	t.Cleanup(w.wantSecretsInTheirPlace)
	return w
}

// wantSecretsInTheirPlace fails if a file outside the folders for secrets shows one.
func (w *world) wantSecretsInTheirPlace() {
	filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() && !strings.HasSuffix(filepath.Dir(path), "secrets") && strings.Contains(w.read(path), "planted") {
			w.Errorf("%s holds a secret", path)
		}
		return nil
	})
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) write(path, content string) {
	w.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600)); err != nil {
		w.Fatal(err)
	}
}

func (w *world) read(path string) string {
	w.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		w.Fatal(err)
	}
	return string(content)
}

// snapshot returns all files with their content.
func (w *world) snapshot() (all string) {
	filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		if filepath.Base(path) == "checked" { // it only tells the daemon when test messages were last sent
			return nil
		}
		if all += path + "\n"; err == nil && d.Type().IsRegular() {
			all += w.read(path)
		}
		return nil
	})
	return all
}

// reserveAddress returns a host:port that no other process gets, because the test holds that port
// on another loopback address.
//
// init picks one of the next 20 ports for a login, and nothing holds that one until the daemon starts. So the
// reserved ports are further apart than that, and below those that the kernel hands out (from 32768 by default).
func (w *world) reserveAddress() string {
	if runtime.GOOS != "linux" {
		w.Skip("only Linux has all of 127.0.0.0/8")
	}
	const first, end, step = 10000, 12000, 25 // tests/integration has the ports from 12000
	for port := first; port < end; port += step {
		if l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port)); err == nil {
			w.Cleanup(func() { l.Close() })
			return fmt.Sprintf("127.15.0.1:%d", port)
		}
	}
	w.Fatalf("no port between %d and %d is free", first, end)
	return ""
}

func (w *world) accountFlags(smtp, imap string) string {
	return fmt.Sprintf(" --smtp %s --imap %s --user canary@provider.test --ca-file ca.pem", w.provider.Addr(smtp), w.provider.Addr(imap))
}

// host is a folder with the files of one node.
type host struct {
	*world
	name, file, listen, address string
	log                         buffer
}

func (w *world) newHost(name string) *host {
	return &host{world: w, name: name, file: name + "/" + config.FileName, listen: w.reserveAddress(), address: w.reserveAddress()}
}

// try runs a command line on the host. No secret may be in its output.
func (h *host) try(line string) (code int, output string) {
	h.Helper()
	h.Setenv("MAILQUORUM_CONFIG", h.file)
	var out buffer
	code = run(h.Context(), strings.Fields(line), &out, &out)
	if output = out.String(); strings.Contains(output+h.log.String(), "planted") || strings.Contains(output, "mqkey:") {
		h.Errorf("%s shows a secret:\n%s\n%s", line, output, &h.log)
	}
	return code, output
}

// want runs a command line, checks its exit code and some parts of its output, and returns that.
func (h *host) want(code int, line string, parts ...string) string {
	h.Helper()
	got, output := h.try(line)
	h.Logf("%s$ mailquorum %s\n%s", h.name, line, output)
	if got != code || slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(output, part) }) {
		h.Fatalf("exit code %d, want %d and %q", got, code, parts)
	}
	return output
}

// wantJSON runs a command line that must succeed, and decodes its whole standard output.
func (h *host) wantJSON(line string, into any) {
	h.Helper()
	h.Setenv("MAILQUORUM_CONFIG", h.file)
	var stdout, stderr buffer
	code := run(h.Context(), strings.Fields(line+" --output json"), &stdout, &stderr)
	if err := json.Unmarshal([]byte(stdout.String()), into); code != exitOK || err != nil {
		h.Fatalf("%s: exit code %d, %v:\n%s\n%s", line, code, err, &stdout, &stderr)
	}
}

// edit replaces a part of the host's file.
func (h *host) edit(old, new string) {
	h.Helper()
	text := h.read(h.file)
	if !strings.Contains(text, old) {
		h.Fatalf("no %q in:\n%s", old, text)
	}
	h.write(h.file, strings.Replace(text, old, new, 1))
}

func (h *host) addToFile(text string) { h.write(h.file, h.read(h.file)+text) }

// await repeats a command line until its output has that part.
func (h *host) await(line, part string) {
	h.Helper()
	h.until(fmt.Sprintf("%q from %s", part, line), func() bool { _, output := h.try(line); return strings.Contains(output, part) })
}

func (h *host) until(what string, done func() bool) {
	h.Helper()
	for end := time.Now().Add(3 * time.Minute); !done(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			_, status := h.try("status")
			h.Fatalf("%s gave up waiting for %s:\n%s", h.name, what, status)
		}
	}
}

// start runs the daemon. stop ends it, if it still runs, and returns its exit code.
func (h *host) start(flags ...string) (stop func() int) {
	ctx, cancel := context.WithCancel(h.Context())
	exited := make(chan int, 1)
	go func() { exited <- run(ctx, append([]string{"run", "-c", h.file}, flags...), io.Discard, &h.log) }()

	stop = sync.OnceValue(func() int {
		cancel()
		return <-exited
	})
	h.Cleanup(func() {
		stop()
		h.Logf("log of %s:\n%s", h.name, &h.log)
		if strings.Contains(h.log.String(), "planted") {
			h.Error("the log shows a secret")
		}
	})
	return stop
}

func (h *host) initLine() string {
	return "init --no-controls --password env:PASSWORD --pagerduty-key env:PAGER_KEY --pagerduty-url " + h.pagerURL +
		" --region " + h.name + " --listen " + h.listen + h.accountFlags("smtps", "imaps")
}

// addSecondAccount adds an account to the file of init, with the route from-second to the first.
func (h *host) addSecondAccount() {
	line := fmt.Sprintf("  second: {username: second@provider.test, smtp: %q, imap: %q, ca_file: ca.pem}\n", h.provider.Addr("smtps"), h.provider.Addr("imaps"))
	h.edit("accounts:\n", "accounts:\n"+line)
	h.addToFile("routes: {from-second: {from: second, to: inside}}\n")
	h.write(h.name+"/secrets/second", testPassword+"-2")
}
