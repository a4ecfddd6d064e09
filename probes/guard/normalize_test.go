package guard

import (
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"mailquorum/internal/testing/costly"
)

// Server responses, and the form in which go-imap receives them.
func TestNormalise(t *testing.T) {
	for _, c := range []struct{ name, says, want string }{
		{"well", "* 1 FETCH (UID 19 RFC822.SIZE 5)\r\n", "* 1 FETCH (UID 19 RFC822.SIZE 5)\r\n"},
		{"QQ: a space before the parenthesis", "* 1 FETCH (UID 19 )\r\n", "* 1 FETCH (UID 19)\r\n"},
		{"spaces everywhere", "* 1 FETCH  ( UID  19  RFC822.SIZE 5 ) \r\n", "* 1 FETCH (UID 19 RFC822.SIZE 5)\r\n"},
		{"the identifier last", "* 1 fetch (BODY[HEADER]<0> {5}\r\na:b)\n uid 19)\r\n", "* 1 FETCH (UID 19 BODY[HEADER]<0> {5}\r\na:b)\n)\r\n"},
		{"fields of a header", "* 1 FETCH (UID 19 BODY[HEADER.FIELDS (SUBJECT TO)] {2}\r\n\r\n)\r\n", "* 1 FETCH (UID 19 BODY[HEADER.FIELDS (SUBJECT TO)] {2}\r\n\r\n)\r\n"},
		{"Domino: no date", "* 1 FETCH (UID 19 INTERNALDATE \"00-Jan-0000 00:00:00 +0000\" BODY[HEADER]<0> \"a: \\\"b\\\")\")\r\n", "* 1 FETCH (UID 19 BODY[HEADER]<0> \"a: \\\"b\\\")\")\r\n"},
		{"a date", "* 1 FETCH (INTERNALDATE \" 1-Jan-2026 00:00:00 +0000\" UID 19)\r\n", "* 1 FETCH (UID 19 INTERNALDATE \" 1-Jan-2026 00:00:00 +0000\")\r\n"},
		{"a size below 0", "* 1 FETCH (UID 19 RFC822.SIZE -1)\r\n", "* 1 FETCH (UID 19)\r\n"},
		{"what nobody asked for", "* 1 FETCH (X-GM-LABELS (\"\\\\Important\" a) UID 19 FLAGS (\\Seen $x) MODSEQ (7) ENVELOPE (NIL {1}\r\n) ))\r\n", "* 1 FETCH (UID 19)\r\n"},
		{"flags that another session set", "* 1 FETCH (FLAGS (\\Seen))\r\n", ""},
		{"a body without a list", "* 1 FETCH UID\r\n", "* 1 FETCH UID\r\n"},
		{"a list without an end", "* 1 FETCH (UID 19\r\n", "* 1 FETCH (UID 19\r\n"},
		{"Courier: no limit", "* QUOTA \"ROOT\"\r\n", "* QUOTA \"ROOT\" ()\r\n"},
		{"limits", "* QUOTA \"\" ( STORAGE 10 512 )\r\n", "* QUOTA \"\" (STORAGE 10 512)\r\n"},
		{"a status", "* STATUS \"a  b\" (UIDNEXT 5  UIDVALIDITY 1 )\r\n", "* STATUS \"a  b\" (UIDNEXT 5 UIDVALIDITY 1)\r\n"},
		{"capabilities", "* CAPABILITY IMAP4rev1  IDLE \r\n", "* CAPABILITY IMAP4rev1 IDLE\r\n"},
		{"capabilities in a code", "* OK [CAPABILITY IMAP4rev1  IDLE ] hi\r\n", "* OK [CAPABILITY IMAP4rev1 IDLE] hi\r\n"},
		{"a code in lower case", "* OK [uidvalidity 5 ] Ok\r\n", "* OK [UIDVALIDITY 5] Ok\r\n"},
		{"flags that are none", "* OK [PERMANENTFLAGS (\\Seen \\Deleted ] x\r\n", "* OK x\r\n"},
		{"Exchange: an error", "T1 NO [Error=\"x y\" {z}] hm\r\n", "T1 NO [ERROR] hm\r\n"},
		{"Exchange: an error, not of ours", "* OK [Error=\"x y\" {z}] hm\r\n", "* OK hm\r\n"},
		{"why it failed", "T1 NO [UNAVAILABLE] Server error\r\n", "T1 NO [UNAVAILABLE] Server error\r\n"},
		{"copied", "T1 OK [COPYUID 1 2 3] done\r\n", "T1 OK done\r\n"},
		{"no text", "T1 OK \r\n", "T1 OK\r\n"},
		{"nobody enabled QRESYNC", "* VANISHED 1:3\r\n", ""},
		{"XLIST", "* XLIST (\\Inbox) \"/\" INBOX\r\n", ""},
		{"go on", "+  idling \r\n", "+  idling \r\n"},
		{"a code that is none", "* OK [X] [CAPABILITY (] x\r\n", "* OK  [CAPABILITY (] x\r\n"},
		{"the loop", "* OK [CAPABILITY=(] x\r\n", "* OK x\r\n"},
	} {
		if got := string(normalizeResponse([]byte(c.says))); got != c.want {
			t.Errorf("%s: %q becomes %q, want %q", c.name, c.says, got, c.want)
		}
		if e := verdict(c.says, 3); e != nil {
			t.Errorf("%s: %q does not get so far: %v", c.name, c.says, e)
		}
	}
}

// TestNormaliseIsSafe: input that passes the line check also passes it after normalization.
func TestNormaliseIsSafe(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := []byte(strings.Join(rapid.SliceOf(words).Draw(t, "words"), ""))
		var l lines
		n, ended, bad := l.scan(s)
		if bad != nil || !ended {
			return
		}
		got := normalizeResponse(s[:n])
		if err := verdict(string(got), len(got)+1); err != nil {
			t.Fatalf("%q becomes %q: %v", s[:n], got, err)
		}
		if again := normalizeResponse(got); string(again) != string(got) {
			t.Fatalf("%q becomes %q, and that %q", s[:n], got, again)
		}
	})
}

// Each level of a list copies its content, so a literal in thousands of levels would take minutes.
func TestDeepListsAreCheap(t *testing.T) {
	const depth = 2000
	literal := "{1000000}\r\n" + strings.Repeat("x", 1_000_000)
	response := []byte("* LIST " + strings.Repeat("(", depth) + literal + strings.Repeat(")", depth) + "\r\n")
	costly.Check(t, 100*time.Millisecond, func() { normalizeResponse(response) })
}
