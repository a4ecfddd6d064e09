package cmd

import (
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"mailquorum/cmd/wizard"
	"mailquorum/setup"
)

// terminal is a person at a pseudo-terminal, on which a command runs.
type terminal struct {
	*host
	master *os.File
	screen buffer
	seen   int // bytes of the screen
	done   chan error
}

func (h *host) runAtTerminal(line string) *terminal {
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		h.Skip("no pseudo-terminal: ", err)
	}
	h.must(unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(master.Fd()), unix.TIOCGPTN)
	h.must(err)
	slave, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	h.must(err)
	h.must(unix.IoctlSetWinsize(int(slave.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 50, Col: 200}))

	h.Setenv("MAILQUORUM_CONFIG", h.file)
	cmd := New()
	cmd.SetArgs(strings.Fields(line))
	cmd.SetIn(slave)
	cmd.SetOut(slave)
	cmd.SetErr(slave)

	t := &terminal{host: h, master: master, done: make(chan error, 1)}
	result := make(chan error, 1)
	go func() {
		result <- cmd.ExecuteContext(h.Context())
		slave.Close()
	}()
	go func() {
		io.Copy(&t.screen, master) // ends when the slave is closed
		t.done <- <-result
	}()
	h.Cleanup(func() {
		master.Close()
		h.Logf("the screen:\n%s", &t.screen)
	})
	return t
}

// expect waits until the screen shows a text after the last expected one.
func (t *terminal) expect(text string) {
	t.Helper()
	t.until(text, func() bool { return len(t.done) > 0 || strings.Contains(t.screen.String()[t.seen:], text) })
	before, _, found := strings.Cut(t.screen.String()[t.seen:], text)
	if !found {
		t.Fatalf("it ended without %q: %v", text, <-t.done)
	}
	t.seen += len(before) + len(text)
}

func (t *terminal) answer(question, answer string) {
	t.Helper()
	t.expect(question)
	fmt.Fprint(t.master, answer, "\r")
}

func TestInitAsksAgainAfterATypo(t *testing.T) {
	h := newWorld(t).newHost("eu")
	smtp := h.provider.Addr("smtps")
	imap := h.provider.Addr("imaps")
	t.Setenv("DEAD_MAN", "https://ping.test/planted")
	line := "init --no-controls --ca-file ca.pem --dead-man env:DEAD_MAN --region eu-west --listen " + h.listen

	person := h.runAtTerminal(line)
	person.answer("Address of a test mailbox", "canary.provider.test")
	person.expect("expected a mail address")
	person.answer("Address of a test mailbox", "canary@provider.test")
	person.answer("Its SMTP server", "smpt.provider.test")
	person.expect("answers on none of the ports")
	person.answer("Its SMTP server", "https://mail.provider.test")
	person.expect("without https://")
	person.answer("Its SMTP server", smtp)
	person.answer("IMAP server of the account", imap)
	person.answer("Password of canary@provider.test", "")
	person.answer("Password of canary@provider.test", "planted-typo")

	person.answer("What now (retry, keep, quit)", "")
	person.answer("Password of canary@provider.test (or Enter to change the other answers)", "")
	person.answer("[canary@provider.test]", "")
	person.answer("["+smtp+"]", "")
	person.answer("["+imap+"]", "")
	person.answer("Password of canary@provider.test", "planted-typo-2")

	person.answer("What now", "")
	person.answer("Password of canary@provider.test (or Enter", testPassword)
	person.expect("delivered")

	person.answer("Relay or outside mailbox", "none")
	person.answer("Public name of this host", "https://mon1.example.net")
	person.expect("without https://")
	person.answer("Public name of this host", "")
	person.answer("Webhook URL of a chat room", "")
	person.answer("PagerDuty integration key", testPagerKey[1:])
	person.expect("32 characters, not 31")
	person.answer("PagerDuty integration key", testPagerKey)
	person.answer("Mail address for tickets", "ops")
	person.expect("expected one mail address")
	person.answer("Mail address for tickets", "ops@Provider.test")
	person.expect("prefer one at another provider")
	person.answer("User name for the status page", "")
	h.must(<-person.done)

	if strings.Contains(person.screen.String(), "lanted") {
		t.Error("the screen shows a secret")
	}
	if h.read("eu/secrets/inside") != testPassword+"\n" || h.read("eu/secrets/on-call") != testPagerKey+"\n" {
		t.Error("the secrets are not the last answers")
	}
	if file := h.read(h.file); !strings.Contains(file, "ticket: [tickets]") || !strings.Contains(file, "\ndead_man: {}") {
		t.Errorf("the file is:\n%s", file)
	}
	if own, err := setup.OpenLocalHost(h.file); err != nil || own.Region() != "eu-west" {
		t.Errorf("the region is %s: %v", own.Region(), err)
	}

	person = h.runAtTerminal(line)
	person.expect("This host is already set up")
	h.must(<-person.done)
}

func TestInitGoesBackToAnEarlierAnswer(t *testing.T) {
	h := newWorld(t).newHost("eu")
	smtp := h.provider.Addr("smtps")
	person := h.runAtTerminal("init --no-controls --ca-file ca.pem --region eu-west --listen " + h.listen)
	person.answer("Address of a test mailbox", "canry@provider.test")
	person.answer("Its SMTP server", smtp)
	person.answer("IMAP server of the account", "imap")
	person.expect("type back")
	person.answer("IMAP server of the account", "back")

	person.answer("[canry@provider.test]", "")
	person.answer("["+smtp+"]", "Back")

	person.answer("[canry@provider.test]", "canary@provider.test")
	person.answer("["+smtp+"]", "")
	person.answer("IMAP server of the account", h.provider.Addr("imaps"))
	person.answer("Password of canary@provider.test", testPassword)
	person.expect("delivered")

	person.answer("Relay or outside mailbox", "none")
	person.answer("Public name of this host", "mon1")
	person.expect("a host name with its domain")
	person.answer("Public name of this host", "none")
	person.answer("Webhook URL of a chat room", "")
	person.answer("PagerDuty integration key", testPagerKey)
	person.answer("Mail address for tickets", "back")
	person.answer("Webhook URL of a chat room", "")
	person.answer("PagerDuty integration key", "")
	person.answer("Mail address for tickets", "")
	person.answer("User name for the status page", "")
	h.must(<-person.done)

	file := h.read(h.file)
	h.wantPresent(file, "username: canary@provider.test")
	h.wantAbsent(file, "canry", "\ndestinations:")
}

func TestCheckAsksForThePassword(t *testing.T) {
	h := newWorld(t).newHost("eu")
	person := h.runAtTerminal("check" + h.accountFlags("smtps", "imaps"))

	person.answer("Password of canary@provider.test", testPassword)
	person.expect("delivered")
	h.must(<-person.done)
}

func TestInitWritesNothingAfterCtrlC(t *testing.T) {
	h := newWorld(t).newHost("eu")
	before := h.snapshot()
	person := h.runAtTerminal("init --no-controls --no-check --password env:PASSWORD --listen " + h.listen + h.accountFlags("smtps", "imaps"))
	person.answer("Relay or outside mailbox", "")
	person.answer("Public name of this host", "")
	person.answer("Webhook URL of a chat room", "")
	person.answer("PagerDuty integration key", "")
	person.answer("Mail address for tickets", "\x03")

	if err := <-person.done; err != wizard.ErrCancelled || h.snapshot() != before {
		t.Errorf("ended with %v, and these files:\n%s", err, h.snapshot())
	}
}

func TestInitTakesACertificateAtTheRetry(t *testing.T) {
	h := newWorld(t).newHost("eu")
	h.useCertificateFor("mail.corp.test")
	person := h.runAtTerminal(strings.TrimSuffix(h.initLine(), " --ca-file ca.pem"))

	person.answer("What now", "")
	person.answer("self-signed certificate (Enter to skip)", "absent.pem")
	person.expect("no such file")
	person.answer("self-signed certificate", "ca.pem")
	person.answer("Name in the certificate", "")

	person.answer("What now", "")
	person.answer("[ca.pem]", "")
	person.answer("Name in the certificate", "mail.corp.test")
	person.expect("delivered")

	person.answer("Relay or outside mailbox", "")
	person.answer("Public name of this host", "")
	person.answer("Webhook URL of a chat room", "")
	person.answer("Mail address for tickets", "")
	person.answer("User name for the status page", "")
	h.must(<-person.done)
	h.want(exitOK, "check", "delivered")
}
