package imap

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"

	"mailquorum/tests/fake/mailsim"
)

func (w *world) createFolder(name string, attrs ...imap.MailboxAttr) {
	w.Helper()
	if err := w.p.CreateFolder("agent1", name, attrs...); err != nil {
		w.Fatal(err)
	}
}

// search does what the agent does when a canary is overdue.
func (w *world) search() {
	w.after(time.Minute)
	w.box.Scan()
	w.after(5 * time.Second)
}

const submissionHop = "Received: from agent.test by mail.x.test with ESMTPSA; Thu, 1 Jan 1970 00:00:00 +0000\r\n"

func delivered(mail []byte) []byte {
	return append([]byte("Delivered-To: b@x.test\r\n"+submissionHop), mail...)
}

func TestAMissingCanaryIsFoundInAnotherFolder(t *testing.T) {
	inWorld(t, func(w *world) {
		const folder = `Lists/"News" & 100% *more*`
		w.createFolder(folder)
		w.start(nil)
		w.put(folder, foreign(1))
		w.put(folder, delivered(canary(theirs, 9)))
		w.put(folder, delivered(canary(ours, 1)))
		w.after(10 * time.Minute)
		w.wantOwn() // nothing is searched until a canary is absent

		w.search()
		w.wantOwn(1)
		if s := w.last(); w.seenCount() != 1 || !s.IsMisfiled || s.Junk || s.Folder != folder {
			t.Errorf("%d sightings, and the last is %+v; want only ours, as misfiled", w.seenCount(), s)
		}

		w.put(folder, delivered(canary(ours, 2)))
		w.box.Expect(time.Minute)
		w.after(4 * time.Second)
		w.wantOwn(1, 2)
		if n := w.count(folder); n != 2 {
			t.Errorf("%d messages are left, want the two that are not ours", n)
		}

		w.after(7 * time.Hour)
		w.put(folder, delivered(canary(ours, 3)))
		w.after(10 * time.Minute)
		w.wantOwn(1, 2) // the folder is no longer watched
		w.search()
		w.wantOwn(1, 2, 3)
		w.wantFailures()
	})
}

func TestASearchTakesNoCopyForAnArrival(t *testing.T) {
	inWorld(t, func(w *world) {
		w.createFolder("All Mail", imap.MailboxAttrAll)
		w.createFolder("Sent Items")
		w.start(nil)
		w.put(mailsim.Inbox, delivered(canary(ours, 1)))
		w.put("All Mail", delivered(canary(ours, 1)))
		w.put("All Mail", append([]byte(submissionHop), canary(ours, 2)...))
		w.put("Trash", canary(ours, 3))
		w.put("Sent Items", delivered(canary(ours, 4)))

		w.search()
		w.wantOwn(1)
		if w.last().IsMisfiled || w.count("All Mail") != 2 || w.count("Trash") != 1 {
			t.Errorf("want the canary in the inbox, and the other folders unchanged: %+v", w.last())
		}
	})
}

// Gmail shows a message in the inbox and in All Mail at the same moment.
func TestMailThatIsAlsoInTheInboxIsNotMisfiled(t *testing.T) {
	inWorld(t, func(w *world) {
		w.createFolder("All Mail", imap.MailboxAttrAll)
		w.start(nil)
		w.put("All Mail", delivered(canary(ours, 1)))
		w.search()

		for n := byte(2); n < 40; n++ {
			w.box.Expect(time.Minute)
			w.after(time.Duration(n) * 490 * time.Millisecond)
			w.put("All Mail", delivered(canary(ours, n)))
			w.put(mailsim.Inbox, delivered(canary(ours, n)))
			w.after(time.Minute)
			if s := w.last(); s.IsMisfiled || w.seenCount() != int(n) {
				t.Fatalf("canary %d was seen in %s, as sighting %d", n, s.Folder, w.seenCount())
			}
		}
	})
}

func TestABacklogInAnotherFolderIsReadWhole(t *testing.T) {
	inWorld(t, func(w *world) {
		w.createFolder("Archive")
		w.start(nil)
		const old, held = 2 * watchDepth, 2 * searchDepth
		for n := range old {
			w.put("Archive", foreign(n))
		}
		for n := range held {
			w.put("Archive", delivered(canary(ours, byte(n))))
		}

		w.search()
		if found, left := len(w.own()), w.count("Archive"); found != held || left != old {
			t.Errorf("%d canaries were found and %d messages are left, want %d and %d", found, left, held, old)
		}
	})
}

func TestAFolderThatCannotBeSearchedHidesNothing(t *testing.T) {
	for _, code := range []imap.ResponseCode{imap.ResponseCodeNoPerm, imap.ResponseCodeServerBug} {
		inWorld(t, func(w *world) {
			w.createFolder("Forbidden")
			w.createFolder("Other")
			w.put("Forbidden", foreign(1))
			w.put("Other", delivered(canary(ours, 1)))
			w.p.RefuseFolder("Forbidden", code)
			w.start(nil)

			w.search()
			w.wantOwn(1)
			w.wantFailures()
			if !w.unread.IsZero() {
				t.Errorf("%s: mail from before %v counts as unread", code, w.unread)
			}
		})
	}
}

// withFolders plays a server with further empty folders. asked sees each STATUS, and reports whether to answer it.
func withFolders(folders int, asked func(folder string) bool) func(*script) {
	return func(s *script) {
		s.serve(func(tag, name, line string) bool {
			switch name {
			case "LIST":
				for n := range folders {
					s.say(`* LIST () "/" f%d`, n)
				}
				s.say("%s OK done", tag)
			case "STATUS":
				if folder := strings.Trim(strings.Fields(line)[2], `"`); asked(folder) {
					s.say("* STATUS %s (UIDNEXT 1 UIDVALIDITY 1)\r\n%s OK done", folder, tag)
				}
			}
			return name == "LIST" || name == "STATUS"
		})
	}
}

func TestSearchesStayWithinAProvidersLimits(t *testing.T) {
	const minutes = 30
	for folders, mostEachMinute := range map[int]int{3: 4, 300: 64} {
		t.Run(fmt.Sprint(folders, " folders"), func(t *testing.T) {
			asked := make(chan string, 100_000)
			inScript(t, withFolders(folders, func(folder string) bool { asked <- folder; return true }), func(w *world) {
				w.start(nil)
				for range minutes * 12 {
					w.box.Scan()
					w.after(5 * time.Second)
				}
			})

			close(asked)
			var all []string
			for folder := range asked {
				all = append(all, folder)
			}
			commands := len(all)
			slices.Sort(all)
			if reached := len(slices.Compact(all)); reached != folders || commands > minutes*mostEachMinute {
				t.Errorf("%d commands have reached %d folders, want at most %d for all", commands, reached, minutes*mostEachMinute)
			}
		})
	}
}

func TestASearchThatHangsNeitherDelaysNorFailsTheScan(t *testing.T) {
	var hangs, others atomic.Int64
	inScript(t, withFolders(2, func(folder string) bool {
		if folder == "f0" {
			hangs.Add(1)
			return false
		}
		others.Add(1)
		return true
	}), func(w *world) {
		w.start(nil)
		w.after(time.Minute)
		asked := time.Now()
		w.box.Scan()
		if w.after(time.Millisecond); w.proven.Before(asked) {
			t.Errorf("absence is proven as of %v, want %v", w.proven, asked)
		}

		for range 60 {
			w.box.Scan()
			w.after(30 * time.Second)
		}
		w.wantFailures()
		if hangs.Load() != maxBreaks || others.Load() == 0 {
			t.Errorf("the folder that hangs was asked %d times, and the other %d", hangs.Load(), others.Load())
		}
	})
}
