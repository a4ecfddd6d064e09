package imap

import (
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"

	"mailquorum/tests/fake/mailsim"
)

// A server may mark several folders as \Junk (RFC 6154 section 2), and file spam in any of them.
func TestEachFolderThatIsMarkedAsJunkIsRead(t *testing.T) {
	opened := map[string]bool{}
	inScript(t, func(s *script) {
		s.serve(func(tag, name, line string) bool {
			if name == "LIST" {
				s.say("* LIST (\\Junk) \"/\" Bulk\r\n* LIST (\\Junk) \"/\" Unwanted\r\n* LIST () \"/\" INBOX\r\n%s OK done", tag)
			} else if name == "SELECT" {
				opened[strings.Trim(strings.Fields(line)[2], `"`)] = true
			}
			return name == "LIST"
		})
	}, func(w *world) {
		w.start(nil)
		w.box.Scan()
		w.after(10 * time.Minute)
		if !opened["Bulk"] || !opened["Unwanted"] {
			t.Errorf("it has opened %v, want both junk folders", opened)
		}
	})
}

func TestWhichFoldersCountAsJunk(t *testing.T) {
	for name, c := range map[string]struct {
		hidesMarked bool
		folder      string
		attrs       []imap.MailboxAttr
		want        bool
	}{
		"a second marked one":              {folder: "Unwanted", attrs: []imap.MailboxAttr{imap.MailboxAttrJunk}, want: true},
		"a second usual name":              {hidesMarked: true, folder: "Bulk", want: true},
		"a usual name beside a marked one": {folder: "Bulk"},
		"any other":                        {hidesMarked: true, folder: "Receipts"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.p.HidesJunk.Store(c.hidesMarked)
				w.createFolder("Spam")
				w.createFolder(c.folder, c.attrs...)
				w.put(c.folder, canary(ours, 1))
				w.start(nil)
				if got := w.seenCount() == 1 && w.last().Junk; got != c.want {
					t.Errorf("read as junk = %t, want %t", got, c.want)
				}
			})
		})
	}
}

func TestAForbiddenSecondJunkFolderFailsNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		w.createFolder("Shared/boss/Junk", imap.MailboxAttrJunk)
		w.p.RefuseFolder("Shared/boss/Junk", imap.ResponseCodeNoPerm)
		w.put(mailsim.JunkBox, canary(ours, 1))
		w.start(nil)
		w.after(time.Minute)
		w.wantOwn(1)
		w.wantFailures()
		if !w.unread.IsZero() {
			t.Errorf("mail from before %v counts as unread", w.unread)
		}
	})
}
