package message

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"mime/quotedprintable"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/testing/costly"
	"mailquorum/probes"
)

var dsnKeys = []probes.Key{probes.NewKey([]byte("retired")), probes.NewKey([]byte("dsn"))}

func inBase64(width int) func(string) string {
	return func(text string) string {
		encoded := base64.StdEncoding.AppendEncode(nil, []byte(text))
		return string(bytes.Join(slices.Collect(slices.Chunk(encoded, width)), []byte("\r\n")))
	}
}

func inQuotedPrintable(text string) string {
	var b strings.Builder
	w := quotedprintable.NewWriter(&b)
	w.Write([]byte(text))
	w.Close()
	return b.String()
}

func TestSearchTagsSeesThroughEncodings(t *testing.T) {
	encodings := map[string]func(string) string{
		"nothing":          func(text string) string { return text },
		"base64":           inBase64(76),
		"narrow base64":    inBase64(21),
		"wide base64":      inBase64(990),
		"quoted-printable": inQuotedPrintable,
	}
	key := dsnKeys[1]
	spellings := []string{
		key.Tag(probes.ID{1}), strings.ToUpper(key.RecipientTag(probes.ID{1})), strings.ReplaceAll(key.ReturnTag(probes.ID{1}), "-", "+2D"),
	}

	for outerName, outer := range encodings {
		for innerName, inner := range encodings {
			for shift := range 80 {
				text := strings.Repeat("\xfb\xed", 30) + strings.Repeat(".", shift) + spellings[shift%len(spellings)]
				mail := []byte("Subject: x\r\n\r\n" + outer("Subject: y\r\n\r\n"+inner(text)))
				if _, isOurs := SearchTags(mail, dsnKeys); !isOurs {
					t.Fatalf("%s in %s, shifted by %d: not found in\n%s", innerName, outerName, shift, mail)
				}
				if foreign, isOurs := SearchTags(mail, dsnKeys[:1]); isOurs || len(foreign) == 0 {
					t.Fatalf("%s in %s without the key: %v, %v", innerName, outerName, foreign, isOurs)
				}
			}
		}
	}
}

// The search must let pass each mail in which the parsers would find a tag of ours.
func TestSearchTagsAgreesWithTheParsers(t *testing.T) {
	names, _ := filepath.Glob("testdata/*/*.txt")
	found := 0
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		page, _, _ := strings.Cut(string(text), "-- want --\n")
		mail := []byte(strings.ReplaceAll(page, "TAG", dsnTag))

		d, _ := ReadDSN(mail)
		if !slices.Contains(append(d.Tags, TagsInBody(mail)...), dsnTag) {
			continue
		}
		found++
		if _, isOurs := SearchTags(mail, dsnKeys); !isOurs {
			t.Errorf("%s: not found", name)
		}
	}
	if found < 20 {
		t.Errorf("only %d pages have a tag", found)
	}
}

func TestSearchTagsChecksABoundedNumber(t *testing.T) {
	for forged, want := range map[int]bool{maxCandidates - 1: true, maxCandidates: false} {
		var mail []byte
		for i := range forged {
			mail = fmt.Appendf(mail, "mqt-%026d-%013d mqt-%[1]026d-%013d ", i, 0)
		}
		if foreign, isOurs := SearchTags(append(mail, dsnTag...), dsnKeys); isOurs != want || len(foreign) > probes.MaxTags {
			t.Errorf("behind %d forged tags: %v, and %d foreign ones", forged, isOurs, len(foreign))
		}
	}
}

// The recipients of this bounce were once turned into patterns, which nearly matched everywhere in its text.
func TestLongRecipientsAreCheapToFind(t *testing.T) {
	mail := costly.SlowBounce()
	costly.Check(t, 100*time.Millisecond, func() { ReadDSN(mail) })
}
