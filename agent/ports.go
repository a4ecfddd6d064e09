package agent

import (
	"context"
	"slices"
	"time"

	"mailquorum/probes/control"
)

// maxPeers is how many other companies are tried when a server is silent.
const maxPeers = 3

// attempt is one try to reach a server. Failures that come close together share it.
type attempt struct {
	began     time.Time
	done      chan struct{}
	hasAnswer bool // valid once done is closed
}

func (a *attempt) wait() (hasAnswer bool) {
	<-a.done
	return a.hasAnswer
}

// arePortsClosed reports whether the servers of unrelated companies have fallen silent together with one
// that has just failed. It blocks for one lookup and check of each, and returns as soon as another company
// answers on the same port.
func (s *selfCheck) arePortsClosed(ctx context.Context, failed *server) bool {
	peers := s.choosePeers(failed)
	if peers == nil {
		return false
	}

	own := s.reach(ctx, failed)
	type result struct {
		peer      *server
		hasAnswer bool
	}
	results := make(chan result, len(peers))
	for _, peer := range peers {
		a := s.reach(ctx, peer)
		go func() { results <- result{peer, a.wait()} }()
	}

	var isAnySilent, isAnyAnswer bool
	for range peers {
		r := <-results
		if r.hasAnswer && r.peer.Port == failed.Port {
			s.recordContrast(failed, own)
			return false
		}
		isAnyAnswer = isAnyAnswer || r.hasAnswer
		isAnySilent = isAnySilent || !r.hasAnswer && !s.failsAlone(r.peer)
	}

	if isAnyAnswer && !isAnySilent {
		s.recordContrast(failed, own)
	}

	// Once the others have fallen silent too, an earlier failure of this server proves nothing: it may be back by now.
	return isAnySilent && !(isAnyAnswer && s.failsAlone(failed)) && ctx.Err() == nil
}

// recordContrast records that another company has answered during an attempt at a server.
func (s *selfCheck) recordContrast(to *server, a *attempt) {
	s.mu.Lock()
	defer s.mu.Unlock()
	to.contrasted = a
}

// failsAlone reports whether a server has been silent while another company answered, and has not answered
// since. It has then not fallen silent together with any other.
func (s *selfCheck) failsAlone(to *server) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := to.contrasted
	return a != nil && isClosed(a.done) && !a.hasAnswer
}

// choosePeers returns servers to compare with a server that has failed: one from each of a few other companies. Servers
// on the same port come first, and then those with the same use, because a firewall is most likely to block them too.
func (s *selfCheck) choosePeers(failed *server) (peers []*server) {
	s.mu.Lock()
	defer s.mu.Unlock()

	distance := func(peer *server) int {
		switch {
		case peer.Port == failed.Port:
			return 0
		case peer.use == failed.use:
			return 1
		}
		return 2
	}
	byDistance := func(a, b *server) int { return distance(a) - distance(b) }
	for _, peer := range slices.SortedStableFunc(slices.Values(s.servers), byDistance) {
		if !peer.isRelated(failed) && !slices.ContainsFunc(peers, peer.isRelated) && len(peers) < maxPeers {
			peers = append(peers, peer)
		}
	}
	return peers
}

// isRelated reports whether two servers may fail for one cause.
func (s *server) isRelated(other *server) bool {
	return slices.ContainsFunc(s.owners, func(name string) bool { return slices.Contains(other.owners, name) })
}

// attemptReuse is for how long the result of an attempt at a server is used again, so that failures at one moment
// share it.
const attemptReuse = 3 * time.Second

// reach returns an attempt at a server that is under way, or has just been made.
func (s *selfCheck) reach(ctx context.Context, to *server) *attempt {
	s.mu.Lock()
	defer s.mu.Unlock()
	if a := to.attempt; a != nil && (!isClosed(a.done) || time.Since(a.began) <= s.timing.Scale(attemptReuse)) {
		return a
	}

	a := &attempt{began: time.Now(), done: make(chan struct{})}
	to.attempt = a
	go func() {
		a.hasAnswer = s.connect(ctx, to.Server)
		close(a.done)
	}()
	return a
}

func (s *selfCheck) connect(ctx context.Context, to control.Server) bool {
	if !to.IsDomain {
		return s.checker.Reach(ctx, to, to.Host)
	}

	addresses, err := to.Lookup(ctx, s.resolver)
	return err == nil && s.checker.Reach(ctx, to, preferIPv4(addresses))
}

func isClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}
