package message

import (
	"bytes"
	"encoding/base64"
	"io"
	"mime"
	"mime/multipart"
	"net/mail"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const testLink = "https://www.example.com/a?b=1&c='2'"

func contentMessage() Message {
	m := testMessage()
	m.Canary.IsContent = true
	m.Link = testLink
	return m
}

// readLeaves returns the decoded parts of a mail by their types, as the standard library reads them.
func readLeaves(t *testing.T, raw []byte) map[string]string {
	t.Helper()
	leaves := map[string]string{}

	var read func(path, contentType string, body io.Reader)
	read = func(path, contentType string, body io.Reader) {
		typ, params, err := mime.ParseMediaType(contentType)
		if err != nil {
			t.Fatal(err)
		}
		if params["boundary"] == "" {
			if typ == "application/pdf" {
				body = base64.NewDecoder(base64.StdEncoding, body)
			}
			content, err := io.ReadAll(body)
			if err != nil {
				t.Fatal(err)
			}
			leaves[path+typ] = string(content)
			return
		}

		parts := multipart.NewReader(body, params["boundary"])
		for p, err := parts.NextPart(); err != io.EOF; p, err = parts.NextPart() {
			if err != nil {
				t.Fatal(err)
			}
			read(path+typ+" ", p.Header.Get("Content-Type"), p)
		}
	}

	m, err := mail.ReadMessage(bytes.NewReader(raw))
	if err != nil {
		t.Fatal(err)
	}
	read("", m.Header.Get("Content-Type"), m.Body)
	return leaves
}

func TestContentMessage(t *testing.T) {
	m := contentMessage()
	leaves := readLeaves(t, m.Bytes())
	text := leaves["multipart/mixed multipart/alternative text/plain"]
	page := leaves["multipart/mixed multipart/alternative text/html"]
	pdf := leaves["multipart/mixed application/pdf"]

	const escaped = "https://www.example.com/a?b=1&amp;c=&#39;2&#39;"
	switch {
	case len(leaves) != 3, !strings.HasPrefix(pdf, "%PDF-1.4\n"), !strings.HasSuffix(pdf, "%%EOF\n"):
		t.Fatalf("parts: %q", leaves)
	case !strings.Contains(text, testLink), !strings.Contains(page, `<a href="`+escaped+`">`+escaped+`</a>`):
		t.Errorf("the link is missing, or not escaped:\n%s\n%s", text, page)
	case !strings.Contains(text, m.Tag), !strings.Contains(page, m.Tag), strings.Contains(pdf, m.Tag):
		t.Error("want the tag in both texts, and not in the PDF")
	case !bytes.Equal(m.Bytes(), m.Bytes()):
		t.Error("one message gives different mails")
	}

	m.Canary.ID[15]++
	if readLeaves(t, m.Bytes())["multipart/mixed application/pdf"] == pdf {
		t.Error("two canaries of the same second have the same PDF")
	}

	m.Link = "https://example.com/?" + strings.Repeat("&", maxLink-21)
	if raw := m.Bytes(); raw == nil || regexp.MustCompile(`[^\n]{200}|[^\r]\n`).Match(raw) {
		t.Errorf("the longest link gives a long line, or a bare line feed:\n%s", raw)
	}
}

func TestInvalidLinks(t *testing.T) {
	for _, link := range []string{
		"", "example.com", "http://example.com/", "javascript:alert(1)", "https:///a", "https://[::1]/",
		"https://bank.example:hunter2@example.com/", "https://example.com/\r\nBcc: a@b", `https://example.com/"><b>`,
		"https://example.com/a b", "https://example.com/ä", "https://example.com/" + strings.Repeat("a", maxLink),
	} {
		m := contentMessage()
		m.Link = link
		if err := m.Validate(); err == nil || m.Bytes() != nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: %v", link, err)
		}
	}
}

// rebuild returns a mail as a gateway builds it anew: without our fields, and with these parts in base64.
func rebuild(m Message, typesAndContents ...string) []byte {
	mail := "From: <" + m.From + ">\r\nSubject: [EXTERNAL] " + m.subjectLine() + "\r\nMessage-ID: <1@gateway.example>\r\n" +
		"Content-Type: multipart/mixed; boundary=new\r\n\r\n"
	for part := range slices.Chunk(typesAndContents, 2) {
		mail += "--new\r\nContent-Type: " + part[0] + "\r\nContent-Transfer-Encoding: base64\r\n\r\n"
		for line := range slices.Chunk(base64.StdEncoding.AppendEncode(nil, []byte(part[1])), 76) {
			mail += string(line) + "\r\n"
		}
	}
	return []byte(mail + "--new--\r\n")
}

func TestContentBehindGateways(t *testing.T) {
	m := contentMessage()
	text := readLeaves(t, m.Bytes())["multipart/mixed multipart/alternative text/plain"]
	pdf := string(m.buildPDF())

	safeLink := strings.Replace(text, testLink, "https://eur01.safelinks.protection.outlook.com/?url=https%3A%2F%2Fwww.example.com", 1)
	defended := strings.Replace(text, testLink, testLink+" [example.com]<https://urldefense.com/v3/__x__>", 1)
	page := strings.Replace(m.contentPage(), `href="`, `href="https://url.uk.m.mimecastprotect.com/s/x?domain=`, 1)

	for _, test := range []struct {
		name   string
		parts  []string
		change string
		hasPDF bool
	}{
		{"Safe Links", []string{"text/plain", safeLink, "application/pdf", pdf}, "", true},
		{"URL Defense", []string{"text/plain", defended, "application/pdf", pdf}, "", true},
		{"only HTML", []string{"text/html", page, "application/pdf", pdf}, "", true},
		{"a banner", []string{"text/plain", "CAUTION: external\r\n" + safeLink, "application/pdf", pdf}, BodyAdded, true},
		{"other words", []string{"text/plain", "Canary: " + m.Tag, "application/pdf", pdf}, BodyChanged, true},
		{"converted", []string{"text/plain", text, "application/octet-stream", "%PDF-1.7\n" + strings.Repeat("x", 99)}, "", true},
		{"winmail.dat", []string{"text/plain", text, "application/ms-tnef", "\x78\x9f\x3e\x22" + pdf}, "", true},
		{"behind a large image", []string{"text/plain", text, "image/png", strings.Repeat("x", MaxTextSize), "application/pdf", pdf}, "", true},
		{"stripped", []string{"text/plain", text}, "", false},
		{"a notice", []string{"text/plain", text, "text/plain; name=a.pdf.txt", "The application/pdf was removed."}, "", false},
		{"a placeholder", []string{"text/plain", text, "application/pdf; name=a.pdf", strings.Repeat("scanning ", 30)}, "", false},
	} {
		mail := rebuild(m, test.parts...)
		mail = mail[:min(len(mail), MaxTextSize)]
		header, _ := CutHeader(mail)

		if !LooksLikeCanary(header, nil) || !slices.Equal(TagsInBody(mail), []string{m.Tag}) {
			t.Errorf("%s: not recognised", test.name)
		}
		if got := m.alteredBody(mail); got != test.change || slices.Contains(m.Altered(ParseHeader(header), mail), "Content-Type") {
			t.Errorf("%s: altered %q, want %q", test.name, m.Altered(ParseHeader(header), mail), test.change)
		}
		if got := HasPDF(mail); got != test.hasPDF {
			t.Errorf("%s: HasPDF is %v", test.name, got)
		}
	}

	if altered := m.Altered(ParseHeader(m.Bytes()), m.Bytes()); altered != nil || !HasPDF(m.Bytes()) {
		t.Errorf("untouched: altered %q, HasPDF is %v", altered, HasPDF(m.Bytes()))
	}
}
