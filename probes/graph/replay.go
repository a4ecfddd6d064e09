package graph

import "hash/maphash"

// A delta query may list the same change again in a later answer (learn.microsoft.com/graph/delta-query-overview). Of
// a message that is gone, that would look like mail which has come and vanished unread, and so would hide mail that is
// really missing.

// maxRemovals is how many of a folder's newest removals are remembered at least. At most, it is twice as many.
const maxRemovals = 2000

var removalSeed = maphash.MakeSeed()

// removals remembers the messages that have lately left a folder, by the hashes of their IDs. The zero value is ready.
type removals struct {
	newer, older map[uint64]bool // true if the reader was done with the message
}

func (r *removals) add(id string, wasDone bool) {
	if r.newer == nil || len(r.newer) >= maxRemovals {
		r.newer, r.older = map[uint64]bool{}, r.newer
	}
	r.newer[maphash.String(removalSeed, id)] = wasDone
}

// isReplay reports whether an entry about a message that is not in the folder tells nothing new. The arrival of a
// message that we have not read is news, because somebody may have moved it back.
func (r *removals) isReplay(entry *item) bool {
	key := maphash.String(removalSeed, entry.ID)
	wasDone, isKnown := r.newer[key]
	if !isKnown {
		wasDone, isKnown = r.older[key]
	}
	return isKnown && (wasDone || entry.IsRemoved)
}
