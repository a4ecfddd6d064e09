package message

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"mailquorum/probes"
)

var (
	dsnTag   = probes.NewKey([]byte("dsn")).Tag(probes.ID{1})
	otherTag = probes.NewKey([]byte("dsn")).Tag(probes.ID{2})
)

// pages calls test with each page of a folder below testdata: a mail as such a server writes it, with
// LF for CRLF, and the expected result.
func pages(t *testing.T, folder string, atLeast int, draw func(mail []byte) string) {
	t.Helper()
	names, err := filepath.Glob("testdata/" + folder + "/*.txt")
	if err != nil || len(names) < atLeast {
		t.Fatalf("pages: %v, %v", names, err)
	}
	for _, name := range names {
		t.Run(strings.TrimSuffix(filepath.Base(name), ".txt"), func(t *testing.T) {
			text, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			mail, want, ok := strings.Cut(string(text), "-- want --\n")
			if !ok {
				t.Fatal("no -- want -- line")
			}
			mail = strings.NewReplacer("OTHERTAG", otherTag, "TAG", dsnTag).Replace(mail)
			for _, eol := range []string{"\n", "\r\n"} {
				if diff := cmp.Diff(want, draw([]byte(strings.ReplaceAll(mail, "\n", eol)))+"\n"); diff != "" {
					t.Errorf("line end %q (-want +got):\n%s", eol, diff)
				}
			}
		})
	}
}

func (d DSN) draw() string {
	var parts []string
	add := func(k, v string) {
		if strings.ContainsAny(v, " ") {
			v = `"` + v + `"`
		}
		if v != "" {
			parts = append(parts, k+"="+v)
		}
	}
	add("action", d.Action)
	add("status", d.Status)
	add("reply", d.Reply.String())
	add("recipient", d.Recipient)
	add("reporter", d.Reporter)
	add("remote", d.Remote)
	if d.Prose {
		parts = append(parts, "prose")
	}
	for _, tag := range d.Tags {
		parts = append(parts, map[string]string{dsnTag: "tag", otherTag: "othertag"}[tag])
	}
	return strings.Join(parts, " ")
}

func TestReadDSNOfRealServers(t *testing.T) {
	pages(t, "dsn", 24, func(mail []byte) string {
		d, ok := ReadDSN(mail)
		if !ok {
			return "none"
		}
		return d.draw()
	})
}

func TestDSNIsNotTheCanary(t *testing.T) {
	names, _ := filepath.Glob("testdata/dsn/*.txt")
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if tags := TagsIn([]byte(strings.ReplaceAll(string(text), "TAG", dsnTag))); len(tags) > 0 {
			t.Errorf("%s passes for the canary", name)
		}
	}
}

// Out-of-office replies also go to a canary's own return path.
func TestSomebodyWhoIsAwayIsNoBounce(t *testing.T) {
	away := "Return-Path: <>\r\nFrom: %s\r\nTo: <canary+" + probes.NewKey([]byte("dsn")).ReturnTag(probes.ID{1}) +
		"@eu.example>\r\nAuto-Submitted: auto-replied\r\n" +
		"Subject: Out of office\r\n\r\nI am away until Monday.\r\n"
	if d, ok := ReadDSN(fmt.Appendf(nil, away, "Erika <erika@provider.example>")); ok {
		t.Errorf("a bounce: %+v", d)
	}
	if d, _ := ReadDSN(fmt.Appendf(nil, away, "<MAILER-DAEMON@provider.example>")); len(d.Tags) != 1 || !d.Failed() {
		t.Errorf("a mail system's report that returns nothing: %+v", d)
	}
}

// The empty return path in the spellings of several servers.
func TestNullPath(t *testing.T) {
	for _, path := range []string{
		"<>", "", "< >", `<"">`, "<MAILER-DAEMON>", "<mailer-daemon@mx.example>", "MAILER-DAEMON", "<MAILER-DAEMON@>",
		"<#@[]>", "<> (added by mx.example)", "<postmaster@mx.example>",
	} {
		if !isNullPath(path) {
			t.Errorf("%q is one", path)
		}
	}
	for _, path := range []string{"<erika@provider.example>", "bounces+1@list.example", "<mailer-daemons@x.example>"} {
		if isNullPath(path) {
			t.Errorf("%q is none", path)
		}
	}
}

// Megabytes of parts, of nested boundaries, or of a single line cost no more than their first 128 KiB.
func TestReadDSNIsBounded(t *testing.T) {
	head := "From: MAILER-DAEMON@x\r\nContent-Type: multipart/report; boundary=b\r\n\r\n"
	for name, chunk := range map[string]string{
		"parts":   "--b\r\n",
		"lines":   "x\r\n",
		"line":    "x",
		"empty":   "\r\n",
		"comment": "(",
		"fields":  "--b\r\nContent-Type: message/delivery-status\r\n\r\nAction: failed\r\n\r\n",
		"tags":    dsnTag + " ",
		"nested":  "Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n",
	} {
		mail := []byte(head + strings.Repeat(chunk, 4<<20/len(chunk)))
		before := cpuTime(t)
		d, _ := ReadDSN(mail)
		if took := cpuTime(t) - before; took > time.Second { // 10 ms are usual
			t.Errorf("%s: %v", name, took)
		}
		if len(d.Tags) > probes.MaxTags {
			t.Errorf("%s: %d tags", name, len(d.Tags))
		}
	}
}

// cpuTime returns how long this process has computed. Other processes do not add to it.
func cpuTime(t *testing.T) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		t.Fatal(err)
	}
	return time.Duration(u.Utime.Nano())
}

func TestDiagnostic(t *testing.T) {
	for in, want := range map[string]probes.Reply{
		"550 5.1.1 no":        {Code: 550, Enhanced: "5.1.1", Text: "no"},
		"550-5.1.1 no":        {Code: 550, Enhanced: "5.1.1", Text: "no"},
		"451":                 {Code: 451},
		"550 no such user":    {Code: 550, Text: "no such user"},
		"552 5.2 full":        {Code: 552, Text: "5.2 full"},
		"554 5.7.1234 x":      {Code: 554, Text: "5.7.1234 x"},
		"5501 x":              {},
		"999 x":               {},
		"/bin/false":          {},
		"":                    {},
		"550 5.1.1\x1b[2Jx\n": {Code: 550, Enhanced: "5.1.1", Text: `\x1b[2Jx`},
	} {
		if got := parseDiagnostic(in); got != want {
			t.Errorf("%q: %+v, want %+v", in, got, want)
		}
	}
}

func TestUnxtext(t *testing.T) {
	for in, want := range map[string]string{"a+2Bb+3D": "a+b=", "+": "+", "+g0": "+g0", "x+4": "x+4"} {
		if got := string(decodeEscapes(xtext, []byte(in))); got != want {
			t.Errorf("%q: %q, want %q", in, got, want)
		}
	}
}

func FuzzReadDSN(f *testing.F) {
	names, _ := filepath.Glob("testdata/dsn/*.txt")
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			f.Fatal(err)
		}
		f.Add([]byte(strings.ReplaceAll(string(text), "TAG", dsnTag)))
	}
	f.Fuzz(func(t *testing.T, mail []byte) {
		d, ok := ReadDSN(mail)
		if !ok && (d.Action != "" || len(d.Tags) > 0) {
			t.Errorf("nothing found, and yet %+v", d)
		}
		switch d.Action {
		case "", "failed", "delayed", "delivered", "relayed", "expanded":
		default:
			t.Errorf("action %q", d.Action)
		}
		for _, s := range []string{d.Status, d.Reply.Text, d.Reply.Enhanced, d.Recipient, d.Reporter, d.Remote} {
			if len(s) > probes.MaxServerText || probes.Clean(s) != s {
				t.Errorf("unsafe text %q", s)
			}
		}
		for _, tag := range d.Tags {
			if !isTag(tag) {
				t.Errorf("%q is no tag", tag)
			}
		}
		_ = fmt.Sprint(d)
	})
}

// The recipient becomes part of a pattern, and regexp refuses invalid UTF-8.
func TestBounceWithARecipientInLatin1(t *testing.T) {
	mail := "Return-Path: <>\nFrom: MAILER-DAEMON@x.test\nX-Failed-Recipients: j\xfcrgen@x.test\n\nMessage-ID: <" +
		testKey.Tag(probes.ID{1}) + "@y.test>\n"
	if d, ok := ReadDSN([]byte(mail)); !ok || !d.Failed() {
		t.Errorf("%v, %+v", ok, d)
	}
}

// Exchange puts a long page of HTML first, and encodes the text of the rewritten canary anew.
func TestTheTagBehindALongPage(t *testing.T) {
	mail := "Return-Path: <>\nContent-Type: multipart/report; boundary=b\n\n--b\nContent-Type: text/html\n\n" +
		strings.Repeat("<td></td>\n", 7000) +
		"--b\nContent-Type: message/delivery-status\n\nStatus: 5.7.708\n\n--b\nContent-Type: message/rfc822\n\n" +
		"Message-ID: <1@x.test>\nContent-Transfer-Encoding: base64\n\n" +
		base64.StdEncoding.EncodeToString([]byte("Canary: "+dsnTag)) + "\n--b--\n"

	d, _ := ReadDSN([]byte(mail))
	if got := d.draw(); got != "action=failed status=5.7.708 reply=5.7.708 tag" {
		t.Error(got)
	}
	if probes.ConcernOf(d.Reply) != probes.ConcernsSender {
		t.Error("a blocked tenant is not about our account")
	}
}

func TestBounceHidesAShortMAC(t *testing.T) {
	tag := testKey.ReturnTag(probes.ID{1})
	d, ok := ReadDSN([]byte("Return-Path: <>\nFrom: MAILER-DAEMON@x.test\nTo: <a+" + tag +
		"@y.test>\n\n550 5.1.1 unknown " + tag[strings.LastIndex(tag, "-")+1:] + "\n"))
	if !ok || d.Reply.Text != "unknown <secret>" {
		t.Errorf("%v, %+v", ok, d)
	}
}
