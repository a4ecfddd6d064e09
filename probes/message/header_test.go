package message

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// eachFieldPlainly is a second, line-by-line implementation of parseHeader.
func eachFieldPlainly(header []byte, do func(name, value string) bool) {
	header = header[:min(len(header), maxHeaderBytes)]
	var name string
	var value []byte
	fields := 0
	flush := func() bool {
		if name == "" {
			return true
		}
		fields++
		ok := do(name, string(bytes.TrimSpace(value)))
		name, value = "", value[:0]
		return ok && fields < maxFields
	}
	for len(header) > 0 {
		line, rest, _ := bytes.Cut(header, []byte("\n"))
		header = rest
		line = bytes.TrimSuffix(line, []byte("\r"))
		if len(line) == 0 {
			break
		}
		if line[0] == ' ' || line[0] == '\t' {
			if name != "" {
				value = bounded(append(value, ' '), bytes.TrimLeft(line, " \t"))
			}
			continue
		}
		if !flush() {
			return
		}
		n, v, ok := bytes.Cut(line, []byte(":"))
		n = bytes.TrimRight(n, " \t") // obsolete syntax, RFC 5322 section 4.5
		if ok && isFieldName(string(n)) {
			name, value = string(n), bounded(value, v)
		}
	}
	flush()
}

func bounded(value, more []byte) []byte {
	room := max(0, maxFieldBytes-len(value))
	return append(value, more[:min(len(more), room)]...)
}

func TestParseHeaderAgreesWithItsTwin(t *testing.T) {
	part := rapid.OneOf(rapid.SampledFrom([]string{"\r\n", "\n", " ", "\t", ":", "Subject: x", "To", "\r", "\r\n\r\n", "\r\n "}),
		rapid.StringN(0, 9, 9), rapid.Just(string(bytes.Repeat([]byte("long "), 500))))
	rapid.Check(t, func(t *rapid.T) {
		var header []byte
		for _, p := range rapid.SliceOfN(part, 0, 40).Draw(t, "parts") {
			header = append(header, p...)
		}
		most := rapid.IntRange(1, 20).Draw(t, "most")
		read := func(each func([]byte, func(name, value string) bool)) (out []string) {
			each(header, func(name, value string) bool {
				out = append(out, fmt.Sprintf("%q %q", strings.ToLower(name), value))
				return len(out) < most
			})
			return out
		}
		unfolded := func(header []byte, do func(name, value string) bool) {
			for _, f := range ParseHeader(header) {
				if !do(f.name, f.value) {
					return
				}
			}
		}
		if got, want := read(unfolded), read(eachFieldPlainly); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("%s\nwant\n%s", got, want)
		}
	})
}

func TestAMalformedLineHidesNoField(t *testing.T) {
	for _, before := range []string{"A: 1\r\nno colon", " indented", "From a@example.com Mon Jan  4 10:00:00 2027"} {
		header := ParseHeader([]byte(before + "\r\nMessage-ID: <x@example.com>\r\n\r\n"))
		if got := header.get("message-id"); got != "<x@example.com>" {
			t.Errorf("after %q, the Message-ID is %q", before, got)
		}
	}
}

func TestIsFromOtherDomain(t *testing.T) {
	for from, want := range map[string]bool{
		"mailquorum <canary@shop.example>":              false,
		"Canary <primary@SHOP.example>":                 false,
		"canary@shop.example (not boss@parent.example)": false,
		`"canary@shop.example" <relay@outside.example>`: false,
		"canary@bücher.example":                         false,
		"undisclosed":                                   false,
		"":                                              false,
		"Canary <canary@parent.example>":                true,
		`"canary@shop.example" <canary@parent.example>`: true,
		"canary@mail.shop.example":                      true,
	} {
		h := ParseHeader([]byte("From: " + from + "\r\n\r\n"))
		if got := h.IsFromOtherDomain("canary@shop.example", "box@outside.example"); got != want {
			t.Errorf("%q is from another domain = %t, want %t", from, got, want)
		}
	}
}
