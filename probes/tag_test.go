package probes

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"pgregory.net/rapid"
)

func TestIDReadsWhatItWrites(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		id := ID(rapid.SliceOfN(rapid.Byte(), IDSize, IDSize).Draw(t, "id"))
		for _, s := range []string{id.String(), strings.ToUpper(id.String())} {
			if got, err := ParseID(s); err != nil || got != id {
				t.Fatalf("%q: %v, %v", s, got, err)
			}
		}
		var c, back Canary
		c.ID = id
		b, err := json.Marshal(c)
		if err == nil {
			err = json.Unmarshal(b, &back)
		}
		if err != nil || back.ID != id {
			t.Fatalf("through JSON: %v, %v", back.ID, err)
		}
	})
	for _, s := range []string{"", "x", strings.Repeat("0", 25), strings.Repeat("0", 27), strings.Repeat("z", 26), strings.Repeat("0", 25) + "\n", "é" + strings.Repeat("0", 24)} {
		if _, err := ParseID(s); err == nil {
			t.Errorf("%q is no id, and was read", s)
		} else if strings.ContainsAny(err.Error(), "\n\r") {
			t.Errorf("error on two lines: %q", err)
		}
	}
}

func TestIDsDiffer(t *testing.T) {
	seen := map[ID]bool{}
	for range 1000 {
		seen[NewID()] = true
	}
	if len(seen) != 1000 {
		t.Errorf("%d of 1000 differ", len(seen))
	}
}

// The wire format, computed apart (HMAC-SHA256, base32hex): changing it loses the canaries in flight over an upgrade.
func TestTagAsWritten(t *testing.T) {
	const want = "mq1-041061050o3gg28a1c60q3gf20-8r6k7t0r4lfm80acoj4l8cf9f4"
	id := ID{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16}
	k := NewKey([]byte("0123456789abcdef0123456789abcdef"))
	if got := k.Tag(id); got != want {
		t.Errorf("got %s", got)
	}
	if got := k.RecipientTag(id); got != "mqt-041061050o3gg28a1c60q3gf20-64739g7lgee3a" {
		t.Errorf("for the recipient: %s", got)
	}
	if got := k.ReturnTag(id); got != "mqr-041061050o3gg28a1c60q3gf20-0fc5u3n5afv48" {
		t.Errorf("for the return path: %s", got)
	}
}

func TestOnlyItsOwnKeyKnowsATag(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		seed := rapid.SliceOfN(rapid.Byte(), 32, 32)
		id := ID(rapid.SliceOfN(rapid.Byte(), IDSize, IDSize).Draw(t, "id"))
		ours, theirs := seed.Draw(t, "ours"), seed.Draw(t, "theirs")
		for _, form := range tagForms {
			tag := NewKey(ours).tag(form, id)
			if got, ok := NewKey(ours).Verify(strings.ToUpper(tag)); !ok || got != id {
				t.Fatalf("our own tag %s is foreign", tag)
			}
			if _, ok := NewKey(theirs).Verify(tag); ok && string(ours) != string(theirs) {
				t.Fatalf("the tag %s of another key is ours", tag)
			}
		}
	})
}

// Any changed character of a tag makes it foreign: there is no second spelling,
// not even by base32's spare bits.
func TestAnyChangedCharacterIsForeign(t *testing.T) {
	for _, form := range tagForms {
		tag := testKey.tag(form, ID{42})
		for i := range len(tag) {
			for c := range 256 {
				changed := tag[:i] + string([]byte{byte(c)}) + tag[i+1:]
				if _, ok := testKey.Verify(changed); ok != strings.EqualFold(changed, tag) {
					t.Fatalf("%q: verified %v", changed, ok)
				}
			}
		}
		for _, s := range []string{"", tag + "0", tag[1:], " " + tag, tag[:len(tag)-1]} {
			if _, ok := testKey.Verify(s); ok {
				t.Errorf("%q is ours", s)
			}
		}
	}
}

// Only the whole tag identifies a mail. A few of its digits could be guessed, or match by chance.
func TestPartOfATagIsNoTag(t *testing.T) {
	id := NewID()
	tag := testKey.Tag(id)
	for _, text := range []string{id.String(), id.String()[:8], tag[:40], strings.Replace(tag, "-", "", 2)} {
		if got := FindTags(text, 8); got != nil {
			t.Errorf("%q: found %v", text, got)
		}
	}
}

func TestFindTags(t *testing.T) {
	a, b := testKey.Tag(ID{1}), testKey.Tag(ID{2})
	for name, c := range map[string]struct {
		text string
		want []string
	}{
		"in an address":        {"<canary+" + a + "@eu.example>", []string{a}},
		"two":                  {a + " " + b + " " + a, []string{a, b}},
		"side by side":         {a + b, []string{a, b}},
		"in capitals":          {"<" + strings.ToUpper(a) + "@d>", []string{a}},
		"behind a false start": {"mq1-mq1-" + a, []string{a}},
		"cut":                  {a[:len(a)-1], nil},
		"nothing":              {"", nil},
		"foreign letters":      {strings.Replace(a, a[10:11], "é", 1), nil},
	} {
		if got := FindTags(c.text, 8); fmt.Sprint(got) != fmt.Sprint(c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
	if got := FindTags(a+" "+b, 1); len(got) != 1 {
		t.Errorf("at most one: %v", got)
	}
}

func TestTheKeyPrintsNothing(t *testing.T) {
	k := NewKey([]byte("a seed that must stay here"))
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%q"} {
		if s := fmt.Sprintf(verb, k); !strings.Contains(s, "secret>") || len(s) > 20 {
			t.Errorf("%s prints %s", verb, s)
		}
	}
}

func FuzzFindTags(f *testing.F) {
	f.Add("mq1-", 3)
	f.Add(testKey.Tag(ID{1})+"mq1-"+testKey.Tag(ID{2}), 8)
	f.Add(strings.Repeat("mq1-", 100), 8)
	f.Fuzz(func(t *testing.T, text string, limit int) {
		limit = max(0, min(limit, 20))
		tags := FindTags(text, limit)
		if want := AppendTags(nil, tagPattern.FindAllString(strings.Map(lowerRune, text), -1), limit); !slices.Equal(tags, want) {
			t.Fatalf("found %q, want %q", tags, want)
		}
		for _, tag := range tags {
			if !isTag(tag) || !strings.Contains(strings.ToLower(text), tag) {
				t.Fatalf("%q is no tag of the text", tag)
			}
			if _, ok := testKey.Verify(tag); ok && !strings.Contains(strings.ToLower(text), testKey.Tag(ID{1})) && !strings.Contains(strings.ToLower(text), testKey.Tag(ID{2})) {
				t.Fatalf("%q was forged", tag)
			}
		}
	})
}

func FuzzVerify(f *testing.F) {
	id := ID{3}
	f.Add(testKey.Tag(id))
	f.Add(strings.ToUpper(testKey.Tag(id)))
	f.Add(testKey.RecipientTag(id))
	f.Fuzz(func(t *testing.T, tag string) {
		got, ok := testKey.Verify(tag)
		if low := strings.ToLower(tag); ok && testKey.Tag(got) != low && testKey.RecipientTag(got) != low && testKey.ReturnTag(got) != low {
			t.Fatalf("%q verified as %v", tag, got)
		}
	})
}

// A whole tag in a log, a dialogue or a report would let a reader forge the canary. Output shows only
// the identifier, which people search for.
func TestWhatIsShownHasNoWholeTag(t *testing.T) {
	id := ID{1, 2, 3}
	for _, form := range tagForms {
		tag := testKey.tag(form, id)
		mac := tag[len(tag)-(form.mac*8+4)/5:]
		for name, c := range map[string]struct {
			text  string
			hasID bool
		}{
			"command":          {"MAIL FROM:<canary+" + tag + "@eu.example> ENVID=" + tag, true},
			"echoed":           {"<inbox+" + tag + "@x.example>: Recipient ok", true},
			"in capitals":      {"<" + strings.ToUpper(tag) + "@D> unknown", true},
			"in a link":        {"see http://spf.example/why?id=canary%2B" + strings.ReplaceAll(tag, "-", "%2D") + "%40eu.example;ip=192.0.2.1", true},
			"xtext":            {strings.ReplaceAll(tag, "-", "+2D"), true},
			"quoted-printable": {strings.ReplaceAll(tag[:40], "-", "=2D") + "=\r\n" + tag[40:], true},
			"folded":           {"550 <" + tag[:35] + "\r\n\t" + tag[35:] + "> unknown", true},
			"unfolded":         {"550 <" + tag[:20] + " " + tag[20:] + "> unknown", false},
			"with dots":        {"554 " + strings.ReplaceAll(tag, "-", ".") + " refused", true},
			"with underscores": {"554 " + strings.ReplaceAll(tag, "-", "_") + " refused", true},
			"with blanks":      {"554 " + strings.ReplaceAll(tag, "-", " ") + " refused", true},
			"cut":              {strings.Repeat("x", MaxServerText-35) + tag, false},
			"cut by others":    {"550 no <" + tag[:len(tag)-1], true},
			"base64":           {"=?utf-8?B?" + base64.StdEncoding.EncodeToString([]byte("to "+tag+" it did not go")) + "?=", false},
			"base64, shifted":  {"id=" + base64.StdEncoding.EncodeToString([]byte("<"+tag)), false},
		} {
			got := Clean(c.text)
			plain := strings.ToLower(strings.NewReplacer(`\x0d\x0a\x09`, "", `=\x0d\x0a`, "", " ", "").Replace(got))
			if strings.Contains(plain, mac[:6]) || macOfTag.MatchString(got) || len(FindTags(plain, 1)) > 0 {
				t.Errorf("%s, %s: %s", form.prefix, name, got)
			}
			if strings.HasPrefix(name, "base64") && !strings.Contains(got, redacted) {
				t.Errorf("%s, %s: %s", form.prefix, name, got)
			}
			if c.hasID && !strings.Contains(strings.ToLower(got), id.String()) {
				t.Errorf("%s, %s: the identifier is gone: %s", form.prefix, name, got)
			}
		}
	}
	for _, text := range []string{"mq1-" + id.String(), "no mq1- here", strings.Repeat("QUJD", 20), `C:\x`} {
		if got := Clean(text); got != text {
			t.Errorf("%q became %q", text, got)
		}
	}
}

// tagPattern is the slow twin of eachTag.
var tagPattern = regexp.MustCompile(`mq(?:1-[0-9a-v]{26}-[0-9a-v]{26}|[tr]-[0-9a-v]{26}-[0-9a-v]{13})`)

func isTag(s string) bool { return s != "" && tagPattern.FindString(s) == s }

// The identifier is public, so the MAC alone is enough to fake a delivery.
func TestCleanHidesAMACWithoutItsTag(t *testing.T) {
	tag := testKey.Tag(ID{1, 2, 3})
	for _, text := range []string{tag[macStart:], strings.ToUpper(tag[macStart:]), fmt.Sprintf("%x", tag[macStart:]),
		fmt.Sprintf("0x%X", tag), fmt.Sprintf("%x", testKey.ReturnTag(ID{1})), base64.RawStdEncoding.EncodeToString([]byte(tag[macStart:]))} {
		if got := Clean("NO token=" + text + " refused"); got != "NO token=<secret> refused" {
			t.Errorf("%s became %s", text, got)
		}
	}
	if once := Clean(tag); Clean(once) != tag[:macStart]+redacted {
		t.Errorf("cleaning twice gives %s", Clean(once))
	}
}

var testKey = NewKey([]byte("0123456789abcdef0123456789abcdef"))

// lowerRune lowers only ASCII letters, as FindTags does.
func lowerRune(r rune) rune {
	if r < utf8.RuneSelf {
		return unicode.ToLower(r)
	}
	return r
}
