package message

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-msgauth/authres"
	"github.com/google/go-cmp/cmp"

	"mailquorum/probes"
)

// draw writes a hop as the pages in testdata/received do.
func draw(h probes.Hop) string {
	var parts []string
	add := func(k, v string) {
		if v != "" {
			parts = append(parts, k+"="+v)
		}
	}
	add("from", h.From)
	add("by", h.By)
	add("with", h.With)
	add("id", h.ID)
	add("tls", string(h.TLS))
	if !h.At.IsZero() {
		add("at", h.At.Format(time.RFC3339Nano))
	}
	if h.Delay != 0 {
		add("delay", h.Delay.String())
	}
	if h.Skew {
		parts = append(parts, "skew")
	}
	return strings.Join(parts, " ")
}

// Each page of testdata/received is a header as such a server writes it, with
// LF for CRLF, and the hops that it holds.
func TestParseHopsOfRealServers(t *testing.T) {
	pages, err := filepath.Glob("testdata/received/*.txt")
	if err != nil || len(pages) < 10 {
		t.Fatalf("pages: %v, %v", pages, err)
	}
	for _, page := range pages {
		t.Run(strings.TrimSuffix(filepath.Base(page), ".txt"), func(t *testing.T) {
			text, err := os.ReadFile(page)
			if err != nil {
				t.Fatal(err)
			}
			header, want, ok := strings.Cut(string(text), "-- want --\n")
			if !ok {
				t.Fatal("no -- want -- line")
			}
			for _, eol := range []string{"\n", "\r\n"} {
				var got strings.Builder
				for _, h := range ParseHeader([]byte(strings.ReplaceAll(header, "\n", eol))).Hops() {
					fmt.Fprintln(&got, draw(h))
				}
				if diff := cmp.Diff(want, got.String()); diff != "" {
					t.Errorf("line end %q (-want +got):\n%s", eol, diff)
				}
			}
		})
	}
}

func TestLongest(t *testing.T) {
	hop := func(by string, at int) string {
		return "Received: from x by " + by + " with SMTP id 1; " +
			time.Unix(int64(at), 0).UTC().Format(time.RFC1123Z) + "\r\n"
	}
	for _, c := range []struct {
		header, server string
		kept           time.Duration
	}{
		{"", "", 0},
		{hop("a", 1), "", 0},
		{hop("store", 2500) + hop("mx2", 200) + hop("mx1", 10), "mx2", 2300 * time.Second},
		{hop("store", 2500) + "Received: by odd\r\n" + hop("mx2", 200) + hop("mx1", 10), "mx2", 2300 * time.Second},
		// What follows a wrong clock is wrong too.
		{hop("store", 5000) + hop("behind", 5) + hop("mx2", 200) + hop("mx1", 10), "mx1", 190 * time.Second},
	} {
		if server, kept := probes.SlowestHop(ParseHeader([]byte(c.header)).Hops()); server != c.server || kept != c.kept {
			t.Errorf("%q: %s %v, want %s %v", c.header, server, kept, c.server, c.kept)
		}
	}
}

func TestParseHopsIsBounded(t *testing.T) {
	one := "Received: from a by b with SMTP id %d; Tue, 16 Jan 2024 10:00:00 +0000\r\n"
	var many strings.Builder
	for i := range 500 {
		fmt.Fprintf(&many, one, i)
	}
	hops := ParseHeader([]byte(many.String())).Hops()
	if len(hops) != maxHops || hops[maxHops-1].ID != "0" {
		t.Errorf("of 500 hops want the newest %d, newest last; got %d, last %q", maxHops, len(hops), hops[len(hops)-1].ID)
	}
	huge := []byte("Received: from " + strings.Repeat("x", 1<<20) + " by y; Tue, 16 Jan 2024 10:00:00 +0000\r\n")
	if h := ParseHeader(huge).Hops(); len(h) != 1 || len(h[0].From) > maxHopText {
		t.Errorf("a field of 1 MiB gave %d hops", len(h))
	}
	folded := []byte("Received: from a" + strings.Repeat("\r\n\tb", 1<<20))
	if h := ParseHeader(folded).Hops(); len(h) != 1 {
		t.Errorf("a field of a million lines gave %d hops", len(h))
	}
	if h := ParseHeader([]byte("\r\nReceived: from body by y\r\n")).Hops(); len(h) != 0 {
		t.Errorf("read a hop after the end of the header: %v", h)
	}
}

func FuzzParseHops(f *testing.F) {
	pages, _ := filepath.Glob("testdata/received/*.txt")
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(text)
	}
	f.Add([]byte("Received: ((((\\"))
	f.Fuzz(func(t *testing.T, header []byte) {
		hops := ParseHeader(header).Hops()
		if len(hops) > maxHops || len(hops) > bytes.Count(bytes.ToLower(header), []byte("received")) {
			t.Fatalf("%d hops", len(hops))
		}
		for _, h := range hops {
			for _, s := range []string{h.From, h.By, h.With, h.ID} {
				if len(s) > maxHopText || probes.Clean(s) != s {
					t.Fatalf("unclean text %q", s)
				}
			}
			if h.Skew != (h.Delay < 0) {
				t.Fatalf("skew %v with a delay of %v", h.Skew, h.Delay)
			}
		}
		TagsIn(header)
		ParseHeader(header).referredTags()
	})
}

func TestParseAuthResultsOfRealServers(t *testing.T) {
	pages(t, "authres", 6, func(mail []byte) string {
		a, ok := ParseHeader(mail).AuthResults("")
		if !ok {
			return "none"
		}
		return strings.TrimSpace("server=" + a.Server + " " + a.String())
	})
}

// Only the receiver's own field counts. Fields below it came with the mail.
func TestForgedAuthResults(t *testing.T) {
	header := []byte("Authentication-Results: relay.example; spf=none\r\n" +
		"Authentication-Results: MX.provider.example; spf=fail\r\n" +
		"Authentication-Results: mx.provider.example/4X1a; spf=pass; dkim=fail\r\n" +
		"Authentication-Results: mx.provider.example; dkim=pass\r\n\r\n" +
		"Authentication-Results: body.example; spf=pass\r\n")
	for server, want := range map[string]string{
		"":                     "spf=none",
		"mx.provider.example":  "spf=fail dkim=fail",
		"mx.provider.example.": "spf=fail dkim=fail",
	} {
		if a, ok := ParseHeader(header).AuthResults(server); !ok || a.String() != want {
			t.Errorf("%q: %+v, want %s", server, a, want)
		}
	}
	for _, server := range []string{"body.example", "elsewhere.example"} {
		if a, ok := ParseHeader(header).AuthResults(server); ok {
			t.Errorf("%q: %+v", server, a)
		}
	}
}

// The twin is go-msgauth's parser, which knows neither comments nor quotes.
func FuzzParseAuthResults(f *testing.F) {
	names, _ := filepath.Glob("testdata/authres/*.txt")
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(string(text))
	}
	f.Add("Authentication-Results: a.example; spf=pass smtp.mailfrom=x; dkim=fail")
	f.Fuzz(func(t *testing.T, header string) {
		a, ok := ParseHeader([]byte(header)).AuthResults("")
		if len(a.Server) > probes.MaxServerText || probes.Clean(a.Server) != a.Server {
			t.Errorf("unsafe server %q", a.Server)
		}
		if strings.Trim(a.String(), "abcdefghijklmnopqrstuvwxyz= ") != "" {
			t.Errorf("unsafe results %q", a)
		}
		value, plain := strings.CutPrefix(header, "Authentication-Results: ")
		if !plain || !ok || strings.ContainsAny(value, "()\"\\\r\n\t/") || len(value) > maxFieldBytes ||
			probes.Clean(value) != value {
			return
		}
		server, results, err := authres.Parse(value)
		if err != nil || strings.ContainsAny(server, "=") || strings.Count(value, ";") > 60 ||
			strings.Contains(value, " =") || strings.Contains(value, "= ") {
			return
		}
		for _, r := range results {
			if spf, is := r.(*authres.SPFResult); is {
				if a.SPF != string(spf.Value) && a.SPF != "other" {
					t.Errorf("%q: spf=%s, the twin says %s", value, a.SPF, spf.Value)
				}
				return
			}
		}
	})
}

func TestImplausibleDatesOfHopsAreLeftOut(t *testing.T) {
	for _, date := range []string{
		"Fri, 31 Dec 9999 23:59:59 -1200", "1 Jan 0000 00:00:00 +1200",
		"1 Jan 1601 00:00:00 +0000", "1 Jan 2500 00:00:00 +0000",
	} {
		hops := ParseHeader([]byte("Received: by odd; " + date + "\r\nReceived: by mx; 1 Jan 2026 00:00:00 +0000\r\n")).Hops()
		if len(hops) != 2 || hops[0].At.IsZero() || hops[1] != (probes.Hop{By: "odd"}) {
			t.Errorf("%s: %+v", date, hops)
		}
	}
}
