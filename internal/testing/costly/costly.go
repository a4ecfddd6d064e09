// Package costly makes mail that is meant to be expensive to read, and measures what reading it costs.
package costly

import (
	"encoding/base64"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// size is how much of a mail the readers fetch, in bytes.
const size = 128 << 10

const (
	mailer = "Return-Path: <>\r\nFrom: MAILER-DAEMON@stranger.test\r\n"
	report = mailer + "Content-Type: multipart/report; boundary=b\r\n\r\n--b\r\n"
	status = report + "Content-Type: message/delivery-status\r\n\r\n"

	// nearTag keeps a search for tags, or for their MACs, busy as long as possible.
	nearTag = "mq1-0123456789abcdefghijklmnop-0123456789abcdefghijklmno "
)

// SlowBounce returns a bounce without a tag, which once took 37 seconds of CPU time.
func SlowBounce() []byte {
	recipients := strings.Repeat("X-Failed-Recipients: "+strings.Repeat("a", 900)+"b\r\n", 95)
	return []byte(mailer + recipients + "\r\n" + strings.Repeat(strings.Repeat("a", 990)+"\r\n", 33))
}

// Mails returns hostile mails by name. None has a valid tag.
func Mails() map[string][]byte {
	reply := "550 5.0.0 " + strings.Repeat(nearTag, 15)
	escaped := strings.Repeat("=3D41+2B", 9) + "=\r\n"
	hop := strings.Repeat(strings.TrimSpace(nearTag), 5)

	return map[string][]byte{
		"slow bounce":        SlowBounce(),
		"many recipients":    Fill(mailer+strings.Repeat("X-Failed-Recipients: aab\r\n", 990)+"\r\n", "a"),
		"many fields":        Fill(mailer, "a:\n"),
		"lines without name": Fill(mailer, "a\n"),
		"folded field":       Fill(mailer+"To: a\n", " a\n"),
		"encoded words":      Fill(mailer+"Subject: ", "=?utf-8?q?a?= =?x?b?"),
		"marked subject": Fill("Subject: "+strings.Repeat("[(*{", 900)+
			"Canary mail from r, 2000-01-01 00:00:00 UTC\r\n\r\n", "a"),
		"comments":           Fill(mailer+"Content-Type: ", `(;"\`),
		"dates":              Fill(mailer, "Date: 1 Jan 2000 0:0 x\r\n"),
		"hops":               Fill(mailer, fmt.Sprintf("Received: from %s by %[1]s with %[1]s id %[1]s; 1 2 3 4 5\r\n", hop)),
		"results":            Fill(mailer, "Authentication-Results: a"+strings.Repeat(";spf=a", 60)+"\r\n"),
		"tags in the header": Fill(mailer, "To: "+forgeTags(20)),
		"tags":               Fill(mailer+"\r\n", forgeTags(3000)),
		"encoded tags":       Fill(mailer+"\r\n", encode(encode(forgeTags(3000)))),
		"nearly tags":        Fill(mailer+"\r\n", nearTag),
		"beginnings of tags": Fill(mailer+"\r\n+41", "mq1-"),
		"hyphens":            Fill(mailer+"\r\n=3D41", "-"),
		"escapes":            Fill(report+"Content-Transfer-Encoding: quoted-printable\r\n\r\n", escaped),
		"encoded escapes":    Fill(report+"Content-Transfer-Encoding: base64\r\n\r\n", encode(strings.Repeat(escaped, 57))),
		"short lines":        Fill(mailer+"\r\n=3D41\n", "a\n"),
		"folded fields":      Fill(mailer, "To: a\n"+strings.Repeat(" \n", 2000)),
		"empty lines":        Fill(mailer+"\r\n=3D41", "\n"),
		"paragraphs":         Fill(mailer+"\r\n", "To:a\n\n"),
		"nested parts":       Fill(report, "Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n"),
		"markup":             Fill(report+"Content-Type: text/html\r\n\r\n", "<br &amp;<a>"),
		"replies":            Fill(mailer+"\r\n", "550 q\n"),
		"long replies":       Fill(mailer+"\r\n", reply+"\r\n"),
		"sentences": Fill(mailer+"\r\n",
			strings.Repeat("account daily database ", 11)+strings.Repeat(nearTag, 9)+". "),
		"statuses":    Fill(status, "Action: failed\r\nDiagnostic-Code: smtp; "+reply+"\r\n\r\n"),
		"diagnostics": Fill(status, "Diagnostic-Code: smtp; "+reply+reply+"\r\n"),
	}
}

// Fill returns head, and then as many copies of chunk as a reader fetches.
func Fill(head, chunk string) []byte {
	mail := head + strings.Repeat(chunk, size/max(1, len(chunk))+1)
	return []byte(mail[:min(len(mail), size)])
}

// forgeTags returns a line with n different tags of the right shape.
func forgeTags(n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, "mqt-%025d0-%013d", i, 0)
	}
	return b.String() + "\r\n"
}

// encode returns text in lines of base64.
func encode(text string) string {
	var b strings.Builder
	for rest := base64.StdEncoding.EncodeToString([]byte(text)); rest != ""; {
		n := min(len(rest), 76)
		b.WriteString(rest[:n] + "\r\n")
		rest = rest[n:]
	}
	return b.String()
}

// Check fails the test if f needs more CPU time than limit in each of five runs. Other threads and
// processes do not count. The limit grows on a slow machine, and under the race detector or the fuzzer.
func Check(t testing.TB, limit time.Duration, f func()) {
	t.Helper()
	for run := 1; ; run++ {
		took := measure(f)
		if took <= limit {
			return
		}
		allowed := time.Duration(float64(limit) * slowdown())
		if took <= allowed {
			return
		}

		isHopeless := took > allowed+time.Second
		if run == 5 || isHopeless {
			t.Errorf("it takes %v of CPU time, want at most %v", took, allowed)
			return
		}
	}
}

// slowdown returns how much slower than usual this program splits a mail into words now, and at least 1.
func slowdown() float64 {
	const usual = time.Millisecond
	text := string(Fill("", "some words "))
	split := func() { strings.FieldsFunc(text, func(r rune) bool { return r == ' ' }) }
	return max(1, float64(min(measure(split), measure(split)))/float64(usual))
}

// measure returns the CPU time of f.
func measure(f func()) time.Duration {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	before := threadTime()
	f()
	return threadTime() - before
}

func threadTime() time.Duration {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &now); err != nil {
		panic(err)
	}
	return time.Duration(now.Nano())
}
