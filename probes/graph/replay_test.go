package graph

import (
	"fmt"
	"testing"
	"time"
)

// readAndDelete lets a canary arrive, and returns its ID once the reader has deleted it.
func (w *world) readAndDelete() string {
	id := w.Put("inbox", newCanary(ownKey))
	if sleep(2 * time.Minute); w.Count("inbox") != 0 {
		w.Fatal("the canary was not deleted")
	}
	return id
}

func TestAReplayedChangeHidesNoMissingMail(t *testing.T) {
	for name, entry := range map[string]string{
		"a removal":  `{"id":%q,"@removed":{"reason":"deleted"}}`,
		"an arrival": `{"id":%q}`,
	} {
		play(t, name, func(w *world) {
			m := w.watch()
			id := w.readAndDelete()
			sent := time.Now() // of a canary that never arrives
			sleep(time.Second)
			w.listOnce(fmt.Sprintf(entry, id))
			if sleep(time.Hour); !m.canBeLost(sent) {
				w.Errorf("mail from before %v counts as unread, although all was read", m.events().unread)
			}
		})
	}
}

func TestMailThatVanishesUnseenStillCountsAsUnread(t *testing.T) {
	play(t, "after one that was read", func(w *world) {
		m := w.watch()
		w.readAndDelete()
		sent := time.Now()
		sleep(time.Second)
		w.Remove(w.Put("inbox", newCanary(ownKey)))
		if sleep(2 * time.Minute); m.canBeLost(sent) {
			w.Error("it can be called lost")
		}
	})
}

func TestARemovalThatIsListedAgainCountsOnce(t *testing.T) {
	play(t, "of mail that was never read", func(w *world) {
		m := w.watch()
		id := w.Put("inbox", newCanary(ownKey))
		w.Remove(id)
		sleep(time.Minute)

		sent := time.Now()
		sleep(time.Second)
		w.listOnce(fmt.Sprintf(`{"id":%q,"@removed":{"reason":"deleted"}}`, id))
		if sleep(time.Minute); !m.canBeLost(sent) {
			w.Errorf("mail from before %v counts as unread", m.events().unread)
		}
	})
}

func TestUnreadMailThatComesBackIsRead(t *testing.T) {
	play(t, "with the same ID", func(w *world) {
		m := w.watch()
		id := w.Put("archive", newCanary(ownKey))
		w.listOnce(fmt.Sprintf(`{"id":%q,"@removed":{"reason":"deleted"}}`, id))
		sleep(time.Minute)
		w.listOnce(fmt.Sprintf(`{"id":%q}`, id))
		if sleep(time.Minute); len(m.events().seen) != 1 {
			w.Errorf("it has seen %d messages, want the one that was moved back", len(m.events().seen))
		}
	})
}

func TestRemovalsAreBounded(t *testing.T) {
	var r removals
	const added = 5 * maxRemovals
	for i := range added {
		r.add(fmt.Sprint(i), true)
	}
	if len(r.newer)+len(r.older) > 2*maxRemovals || !r.isReplay(&item{ID: fmt.Sprint(added - maxRemovals)}) {
		t.Errorf("it remembers %d removals, want the newest %d to %d", len(r.newer)+len(r.older), maxRemovals, 2*maxRemovals)
	}
}
