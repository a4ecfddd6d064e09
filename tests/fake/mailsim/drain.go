package mailsim

import (
	"bytes"
	"cmp"
	"maps"
	"net/mail"
	"slices"
	"time"
)

// Schedule says how a queue is worked off. It gets the place of a message among n, with 0 for the oldest, and its age.
// It returns how much longer the message waits, or Discard.
type Schedule func(place, n int, age time.Duration) time.Duration

// Discard is the wait of a message that is thrown away.
const Discard time.Duration = -1

// OldestFirst delivers the queue at an even rate, which takes the time d.
func OldestFirst(d time.Duration) Schedule {
	return func(place, n int, _ time.Duration) time.Duration {
		return d / time.Duration(n) * time.Duration(place+1)
	}
}

// AtRetries delivers each message when Postfix would next try it.
func AtRetries(_, _ int, age time.Duration) time.Duration {
	var retry time.Duration
	for backoff := minBackoff; retry <= age; backoff = min(2*backoff, maxBackoff) {
		retry += backoff
	}
	return retry - age
}

// InPart throws every third message away, and delivers the others at once.
func InPart(place, _ int, _ time.Duration) time.Duration {
	if place%3 == 0 {
		return Discard
	}
	return 0
}

// Never throws the whole queue away.
func Never(_, _ int, _ time.Duration) time.Duration { return Discard }

// Drain works off the mail that is held now, which Release then leaves alone. It does not change the mode, so new mail
// overtakes the queue only after a call of Set or Release.
func (p *Provider) Drain(schedule Schedule) {
	p.mu.Lock()
	defer p.mu.Unlock()

	held := slices.SortedFunc(maps.Keys(p.queue), func(a, b *entry) int { return cmp.Compare(a.id, b.id) })
	held = slices.DeleteFunc(held, func(e *entry) bool { return e.timer != nil })
	for place, e := range held {
		e.to.mode = Normal
		if wait := schedule(place, len(held), time.Since(e.queued)); wait != Discard {
			p.scheduleLocked(e, wait)
			continue
		}
		delete(p.queue, e)
		p.discarded = append(p.discarded, messageIDOf(e.raw))
	}
}

// Undelivered returns the Message-IDs of the mail that the provider has in its queue, or has thrown away.
func (p *Provider) Undelivered() []string {
	p.mu.Lock()
	defer p.mu.Unlock()

	ids := slices.Clone(p.discarded)
	for e := range p.queue {
		ids = append(ids, messageIDOf(e.raw))
	}
	return ids
}

func messageIDOf(raw []byte) string {
	msg, err := mail.ReadMessage(bytes.NewReader(raw))
	if err != nil {
		return ""
	}
	return msg.Header.Get("Message-ID")
}
