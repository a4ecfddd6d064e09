// Package statusfeed reads what providers publish about their own trouble: Google's incident feed, Statuspage, Atom and
// RSS, and a Microsoft tenant's service health. It trusts none of them, and limits each size, count and time.
//
//	board.go  polls the feeds, and remembers their notices
//	fetch.go  makes the requests
//	parse.go  reads the formats in JSON; atom.go, those in XML
//	clean.go  selects the notices about mail, and makes their text, links and times harmless
package statusfeed

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/instant"
	"mailquorum/internal/providers"
	"mailquorum/probes"
)

const (
	pollEvery = 5 * time.Minute
	pollRare  = time.Hour // after a server has refused or throttled us

	// patience limits one reading, which may need a token or a redirect before the feed itself.
	patience = 2 * probes.RequestTimeout

	// goneAfter is how long a notice must be missing from good answers before it counts as over. A cache may still
	// serve an older answer now and then.
	goneAfter = 12 * time.Minute

	// staleAfter is how long the notices of a feed that cannot be read are still shown.
	staleAfter = time.Hour
)

// Feed is one source of notices.
type Feed struct {
	Provider string
	Services []string // whose mail the provider handles
	Domains  []string // of a tenant, whose notices only they may see; empty for a public feed
	Read     ReadFunc

	IsOnlyShown bool // none of its notices opens a ticket
}

// Notice is a provider's notice with the services that it concerns.
type Notice struct {
	api.ProviderNotice
	Services []string
	IsStale  bool // its feed has not answered for an hour
}

// Board holds the notices of all feeds, in memory only. It is safe for concurrent use. Callers must not change what it
// returns.
type Board struct {
	log   *slog.Logger
	mu    sync.Mutex
	feeds []*feedState
}

type feedState struct {
	Feed
	notices  []api.ProviderNotice
	listed   map[string]time.Time // when each notice was last in an answer, by its ID
	answered time.Time
	problem  string // of the last reading
}

// NewBoard returns a board without notices. Run fills it.
func NewBoard(feeds []Feed, log *slog.Logger) *Board {
	b := &Board{log: log}
	for _, f := range feeds {
		b.feeds = append(b.feeds, &feedState{Feed: f})
	}
	return b
}

// Run reads each feed every five minutes, until ctx ends. It spreads the feeds evenly over that time.
func (b *Board) Run(ctx context.Context) {
	start := time.Minute + rand.N(time.Minute) // canaries come first, and coordinators do not ask at the same moment
	var wg sync.WaitGroup
	for i, f := range b.feeds {
		wg.Go(func() {
			timer := time.NewTimer(start + pollEvery*time.Duration(i)/time.Duration(len(b.feeds)))
			defer timer.Stop()
			for {
				select {
				case <-ctx.Done():
					return
				case <-timer.C:
					timer.Reset(b.poll(ctx, f))
				}
			}
		})
	}
	wg.Wait()
}

// poll reads a feed, and returns the time until its next reading.
func (b *Board) poll(ctx context.Context, f *feedState) time.Duration {
	limited, cancel := context.WithTimeoutCause(ctx, patience, fmt.Errorf("no answer within %v", patience))
	defer cancel()
	notices, err := f.Read(limited)

	b.mu.Lock()
	wasWell := f.problem == ""
	isFailure := err != nil && !errors.Is(err, ErrNotGranted)
	if isFailure {
		f.problem = probes.Clean(err.Error())
	} else {
		f.update(time.Now().UTC(), notices)
	}
	b.mu.Unlock()

	if isFailure && wasWell && ctx.Err() == nil {
		b.log.Warn("cannot read a provider's notices", "provider", f.Provider,
			"domains", f.Domains, "err", probes.Clean(err.Error()))
	}
	if errors.Is(err, ErrNotGranted) || errors.Is(err, errThrottled) {
		return pollRare
	}
	return pollEvery
}

// update merges a good answer with the known notices. Some feeds drop a notice when it ends, and some move its date
// with each post.
func (f *feedState) update(now time.Time, notices []api.ProviderNotice) {
	listed := map[string]time.Time{}
	for i, n := range notices {
		listed[n.ID] = now
		if k := indexOf(f.notices, n.ID); k >= 0 {
			notices[i].Posted = instant.Earliest(n.Posted, f.notices[k].Posted)
		}
	}

	for _, n := range f.notices {
		if !listed[n.ID].IsZero() {
			continue
		}
		listed[n.ID] = f.listed[n.ID]
		if n.Ended.IsZero() && now.Sub(listed[n.ID]) >= goneAfter {
			n.Ended = listed[n.ID]
		}
		notices = append(notices, n)
	}

	f.notices = limitNotices(notices, now)
	f.listed = listed
	f.answered = now
	f.problem = ""
}

// Notices returns the current notices and those that ended in the last day, feed by feed. A notice that several tenants
// have is listed for each.
func (b *Board) Notices(now time.Time) (all []Notice) {
	b.mu.Lock()
	defer b.mu.Unlock()

	for _, f := range b.feeds {
		for _, n := range f.notices {
			n.Provider = f.Provider
			n.Domains = f.Domains
			n.IsOnlyShown = n.IsOnlyShown || f.IsOnlyShown
			all = append(all, Notice{n, f.Services, now.Sub(f.answered) > staleAfter})
		}
	}
	return all
}

// HasRead reports whether each feed of a provider has answered since the start.
func (b *Board) HasRead(provider string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()

	return !slices.ContainsFunc(b.feeds, func(f *feedState) bool { return f.Provider == provider && f.answered.IsZero() })
}

// DescribeProblems returns a sentence for each feed that isWanted selects, and whose last reading has failed.
func (b *Board) DescribeProblems(isWanted func(Feed) bool) (sentences []string) {
	b.mu.Lock()
	defer b.mu.Unlock()

	for _, f := range b.feeds {
		if f.problem != "" && isWanted(f.Feed) {
			sentences = append(sentences,
				fmt.Sprintf("The notices of %s cannot be read: %s.", providers.Title(f.Provider), f.problem))
		}
	}
	return sentences
}
