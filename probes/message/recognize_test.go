package message

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"mime"
	"mime/quotedprintable"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"mailquorum/probes"
)

// way is a change to a canary between its sender and its mailbox.
type way func(mail string) string

// without drops header fields.
func without(names ...string) way {
	return func(mail string) string {
		header, body, _ := strings.Cut(mail, "\r\n\r\n")
		var kept []string
		for line := range strings.SplitSeq(header, "\r\n") {
			name, _, _ := strings.Cut(line, ":")
			if !slices.Contains(names, name) {
				kept = append(kept, line)
			}
		}
		return strings.Join(kept, "\r\n") + "\r\n\r\n" + body
	}
}

func replace(old, new string) way {
	return func(mail string) string { return strings.Replace(mail, old, new, 1) }
}

// body rewrites the body, and updates the header to match.
func body(encoding string, f func(string) string) way {
	return func(mail string) string {
		header, body, _ := strings.Cut(mail, "\r\n\r\n")
		return strings.Replace(header, "7bit", encoding, 1) + "\r\n\r\n" + f(body)
	}
}

func asBase64(s string) string {
	all, out := base64.StdEncoding.EncodeToString([]byte(s)), ""
	for len(all) > 76 {
		out, all = out+all[:76]+"\r\n", all[76:]
	}
	return out + all + "\r\n"
}

func asQuotedPrintable(s string) string {
	var b bytes.Buffer
	w := quotedprintable.NewWriter(&b)
	w.Write([]byte(strings.ReplaceAll(s, "a", "\xe4"))) // so that there is something to quote
	w.Close()
	return strings.ReplaceAll(b.String(), "=E4", "=61")
}

// anything matches any non-empty list of alterations.
var anything = []string{"anything"}

var unmarked = without(tagField, "Message-ID")

// forwardedBy returns a canary as a mail program would forward it.
func forwardedBy(subject string) way {
	return func(mail string) string {
		header, body, _ := strings.Cut(mail, "\r\n\r\n")
		_, old, _ := strings.Cut(header, "Subject: ")
		old, _, _ = strings.Cut(old, "\r\n")
		return "From: Erika <erika@provider.example>\r\nTo: inbox@provider.example\r\nSubject: " + subject + old +
			"\r\nMessage-ID: <1@provider.example>\r\nIn-Reply-To: <x@y>\r\n" +
			"Content-Type: text/plain\r\n\r\n-----Original Message-----\r\n> " + strings.ReplaceAll(body, "\r\n", "\r\n> ")
	}
}

// A collector recognizes a canary by any part that survives. It reads the header first. It reads the
// text only if the header resembles a canary's or shows a changed body length. It reports the changes.
func TestTheTagSurvives(t *testing.T) {
	l := testMessage()
	l.To = "inbox+" + testKey.RecipientTag(l.Canary.ID) + "@provider.example"
	plain := l
	plain.To = "inbox@provider.example"
	for name, c := range map[string]struct {
		message Message
		ways    []way
		altered []string
		body    bool // had to be read
	}{
		"untouched": {plain, nil, nil, false},
		"trace fields": {
			plain, []way{func(m string) string { return "Received: from a by b; x\r\n" + m }}, nil, false,
		},
		"message id replaced": {plain, []way{replace("Message-ID: <mq", "Message-ID: <010")},
			[]string{"Message-ID"}, false},
		"unknown fields dropped": {plain, []way{without(tagField, "traceparent", "Auto-Submitted")},
			[]string{"Auto-Submitted", tagField, "traceparent"}, true},
		"only its id is ours": {plain, []way{without(tagField, "Subject", "From")},
			[]string{"From", "Subject", tagField}, true},
		"only the plus address": {l, []way{unmarked}, []string{"Message-ID", tagField}, false},
		"only the envelope's": {
			l, []way{without(tagField, "Message-ID", "To"), func(m string) string {
				return "Delivered-To: " + l.To + "\r\n" + m
			}}, []string{"To", "Message-ID", tagField}, false,
		},
		"only the body":  {plain, []way{unmarked}, []string{"Message-ID", tagField}, true},
		"subject marked": {plain, []way{replace("Subject: ", "Subject: [EXTERNAL] ")}, []string{"Subject"}, false},
		"from a list": {
			plain, []way{
				unmarked, replace("From: mailquorum <canary@eu.example>", "From: canary via List <list@provider.example>"),
				replace("Subject: ", "Subject: [list] ***EXT*** "),
			}, []string{"From", "Subject", "Message-ID", tagField}, true,
		},
		"a footer": {
			plain, []way{func(m string) string { return m + "--\r\nScanned by Provider\r\n" }}, []string{BodyAdded}, true,
		},
		"a banner": {
			plain, []way{replace("\r\n\r\n", "\r\n\r\nCAUTION: this came from outside.\r\n\r\n")}, []string{BodyAdded}, true,
		},
		"other line ends": {
			plain, []way{func(m string) string { return strings.ReplaceAll(m, ".\r\n", ". \r\n") + "\r\n" }}, nil, true,
		},
		"other words": {
			plain, []way{replace("Sent from: eu-west", "Sent from: https://safe.example/eu-west")}, []string{BodyChanged}, true,
		},
		"no body": {
			plain, []way{func(m string) string {
				h, _, _ := strings.Cut(m, "\r\n\r\n")
				return h + "\r\n\r\n"
			}}, []string{BodyChanged}, true,
		},
		"base64": {plain, []way{body("base64", asBase64)},
			[]string{"Content-Transfer-Encoding", BodyEncoded}, true},
		"base64, nothing else": {plain, []way{unmarked, body("base64", asBase64)},
			[]string{"Message-ID", tagField, "Content-Transfer-Encoding", BodyEncoded}, true},
		"quoted-printable": {plain, []way{unmarked, body("quoted-printable", asQuotedPrintable)},
			[]string{"Message-ID", tagField, "Content-Transfer-Encoding", BodyEncoded}, true},
		"footer and base64": {
			plain, []way{unmarked, func(m string) string {
				return m + "Scanned.\r\n"
			}, body("base64", asBase64)}, []string{"Message-ID", tagField, "Content-Transfer-Encoding", BodyAdded}, true,
		},
		"subject encoded": {plain, []way{unmarked, without("From"), func(m string) string {
			_, s, _ := strings.Cut(m, "Subject: ")
			s, _, _ = strings.Cut(s, "\r\n")
			return strings.Replace(m, s, mime.BEncoding.Encode("utf-8", "[Ausw\u00e4rtig] "+s), 1)
		}}, []string{"From", "Subject", "Message-ID", tagField}, true},
		"forwarded by a program": {plain, []way{forwardedBy("FW: ")}, anything, true},
		"forwarded twice":        {plain, []way{forwardedBy("[EXT] WG: Fwd: ")}, anything, true},
	} {
		t.Run(name, func(t *testing.T) {
			mail := string(c.message.Bytes())
			for _, w := range c.ways {
				mail = w(mail)
			}
			at := strings.Index(mail, "\r\n\r\n") + 4
			header := []byte(mail[:at])
			tags, read := TagsIn(header), []byte(nil)
			if len(tags) == 0 && LooksLikeCanary(header, nil) {
				read = []byte(mail)
				tags = TagsInBody(read)
			} else if BodyDiffers(header, int64(len(mail))) {
				read = []byte(mail)
			}
			if len(tags) == 0 {
				t.Fatalf("not found:\n%s", mail)
			}
			if id, ok := testKey.Verify(tags[0]); !ok || id != c.message.Canary.ID {
				t.Errorf("found %q", tags)
			}
			if c.body != (read != nil) {
				t.Errorf("the body was read: %v", read != nil)
			}
			got := c.message.Altered(ParseHeader(header), read)
			if slices.Equal(c.altered, anything) {
				if len(got) == 0 {
					t.Error("nothing is said to be altered")
				}
			} else if diff := cmp.Diff(c.altered, got); diff != "" {
				t.Errorf("altered (-want +got):\n%s", diff)
			}
		})
	}
}

// A reply or a bounce repeats the canary's subject and quotes its text. It must not pass for the
// canary.
func TestWhoQuotesACanaryIsNone(t *testing.T) {
	l := testMessage()
	for _, header := range []string{
		"From: Erika <e@x.example>\r\nSubject: Re: " + l.subjectLine(),
		"From: Erika <e@x.example>\r\nSubject: AW: [EXT] " + l.subjectLine(),
		"From: Erika <e@x.example>\r\nIn-Reply-To: <a@b>\r\nSubject: " + l.subjectLine(),
		"From: Microsoft Outlook <postmaster@x.example>\r\nSubject: Undeliverable: " + l.subjectLine(),
		"From: postmaster@x.example\r\nSubject: " + l.subjectLine(),
		"From: MAILER-DAEMON@x.example\r\nSubject: FW: " + l.subjectLine(),
		"From: Erika <e@x.example>\r\nSubject: Automatic reply: " + l.subjectLine(),
		"From: Erika <e@x.example>\r\nAuto-Submitted: auto-replied\r\nSubject: FW: " + l.subjectLine(),
		"From: Erika <e@x.example>\r\nSubject: Read: " + l.subjectLine(),
	} {
		if LooksLikeCanary([]byte(header+"\r\n\r\n"), nil) {
			t.Errorf("passes for a canary: %s", header)
		}
	}
}

// A forward or a reply-all to a canary is its author's own mail.
func TestPeoplesMailIsTheirs(t *testing.T) {
	l := testMessage()
	l.To = "inbox+" + testKey.RecipientTag(l.Canary.ID) + "@provider.example"
	all := "From: Erika <e@x.example>\r\nTo: canary@eu.example, " + l.To + "\r\nSubject: RE: " +
		l.subjectLine() + "\r\nIn-Reply-To: <" + l.Tag + "@x>\r\n\r\n"
	if got := TagsIn([]byte(all)); got != nil {
		t.Errorf("an answer to all passes for the canary: %v", got)
	}
	for name, c := range map[string]struct {
		mail  string
		yours bool
	}{
		"the canary":       {string(l.Bytes()), false},
		"without its tags": {unmarked(string(l.Bytes())), false},
		"without From":     {without("From")(string(l.Bytes())), false},
		"forwarded":        {forwardedBy("FW: ")(string(l.Bytes())), true},
		"from a namesake":  {replace("<canary@eu.example>", "<canary@people.example>")(unmarked(string(l.Bytes()))), true},
		"from the account": {replace("Subject: ", "Subject: Fwd: ")(unmarked(string(l.Bytes()))), true},
		"written anew": {
			replace("canary@eu.example", "erika@eu.example")(without("Message-ID")(string(l.Bytes()))), true,
		},
		"without its id":      {without("Message-ID")(string(l.Bytes())), false},
		"to the same address": {"From: Erika <e@x.example>\r\nTo: " + l.To + "\r\nMessage-ID: <1@x>\r\n\r\nhello\r\n", true},
	} {
		if got := HasQuotedCanary([]byte(c.mail), []string{"Canary@eu.example"}); got != c.yours {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestOneMoreByteIsNoticed(t *testing.T) {
	raw := testMessage().Bytes()
	header := raw[:bytes.Index(raw, []byte("\r\n\r\n"))+4]
	if size := int64(len(raw)); BodyDiffers(header, size) || !BodyDiffers(header, size+1) {
		t.Errorf("the header does not state the size of the body:\n%s", raw)
	}
}

func FuzzTagsInBody(f *testing.F) {
	l := testMessage()
	for _, seed := range []string{"", "=", "=\n=", "=4", "====", strings.Repeat("A", 61),
		string(l.Bytes()), asBase64(l.note()), asQuotedPrintable(l.note()),
		fmt.Sprintf("%s\n%s", strings.Repeat("QUJD", 20), strings.Repeat("=", 70))} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, mail []byte) {
		if plain := decodeBody(mail); len(plain) > len(mail)+1 {
			t.Fatalf("%d bytes became %d", len(mail), len(plain))
		}
		for _, tag := range TagsInBody(mail) {
			if !isTag(tag) {
				t.Fatalf("%q is no tag", tag)
			}
		}
		LooksLikeCanary(mail, nil)
		BodyDiffers(mail, int64(len(mail)))
		l.Altered(ParseHeader(mail), mail)
	})
}

// Only reading the text detects a change that keeps its length. One canary in 16 is read.
func TestATextChangedInPlace(t *testing.T) {
	l := testMessage()
	raw := l.Bytes()
	at := bytes.Index(raw, []byte("\r\n\r\n")) + 4
	raw[at] ^= 1
	if BodyDiffers(raw[:at], int64(len(raw))) {
		t.Error("its length has not changed")
	}
	if a := l.Altered(ParseHeader(raw[:at]), raw); len(a) != 1 || a[0] != BodyChanged {
		t.Errorf("altered: %q", a)
	}
	const all = 16000
	sampled := 0
	for range all {
		if IsSampled(testKey.Tag(probes.NewID())) {
			sampled++
		}
	}
	if sampled < all/20 || sampled > all/13 {
		t.Errorf("%d of %d canaries, want one of 16", sampled, all)
	}
	if IsSampled("") {
		t.Error("a canary without a tag")
	}
}

func TestLostTag(t *testing.T) {
	l := testMessage()
	mail := l.Bytes()
	header, body, _ := bytes.Cut(mail, []byte("\r\n\r\n"))
	for _, field := range []string{"Message-ID", tagField} {
		i := bytes.Index(header, []byte(field+": "))
		end := i + bytes.IndexByte(header[i:], '\n') + 1
		header = append(append([]byte{}, header[:i]...), header[end:]...)
	}
	if len(TagsIn(header)) > 0 {
		t.Fatal("the header has its tag still")
	}
	if !LooksLikeCanary(header, nil) {
		t.Errorf("not recognised:\n%s", header)
	}
	mail = append(append(header, "\r\n\r\n"...), body...)
	if tags := TagsInBody(mail); len(tags) != 1 || tags[0] != l.Tag {
		t.Errorf("tags: %q", tags)
	}
	for _, other := range []string{
		"From: Erika <e@x>\r\nTo: mailquorum <a@b>\r\n",
		"From: mailquorum <operators@b>\r\nSubject: our monitor\r\n",
		"From: mailquorum <a@b>\r\nIn-Reply-To: <x@y>\r\n",
		"From: mailquorum <a@b>\r\nReferences: <x@y>\r\n",
		"From: mailquorum <a@b>\r\nSubject: Re: Mail-flow check\r\n",
		"From: mailquorum <a@b>\r\nAuto-Submitted: auto-replied\r\n",
		"",
	} {
		if LooksLikeCanary([]byte(other), []string{"a@b"}) {
			t.Errorf("%q is taken for a canary", other)
		}
	}
}

func isTag(s string) bool { return slices.Equal(probes.FindTags(s, 1), []string{s}) }
