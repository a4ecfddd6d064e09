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

// arePortsClosed reports whether the servers of unrelated companies have fallen silent together with one
// that has just failed. It blocks for at most control.Timeout, and returns as soon as another company
// answers on the same port.
func (s *selfCheck) arePortsClosed(ctx context.Context, failed *server) bool {
	peers := s.choosePeers(failed)
	type result struct {
		peer      *server
		hasAnswer bool
	}
	results := make(chan result, len(peers))
	for _, peer := range peers {
		go func() { results <- result{peer, s.reach(ctx, peer)} }()
	}

	isAnySilent := false
	for range peers {
		r := <-results
		if r.hasAnswer && r.peer.Port == failed.Port {
			return false
		}
		isAnySilent = isAnySilent || !r.hasAnswer
	}
	return isAnySilent && ctx.Err() == nil
}

// choosePeers returns one server each of some other companies, which are used for the same as the one that
// has failed. Those on its port come first. One that was failing by itself before proves nothing.
func (s *selfCheck) choosePeers(failed *server) (peers []*server) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, wantsSamePort := range []bool{true, false} {
		for _, peer := range s.servers {
			isTaken := slices.ContainsFunc(peers, peer.isRelated)
			isFit := peer.use == failed.use && peer.use != byHTTPS && !peer.isRelated(failed) && !peer.failsAlone
			if isFit && !isTaken && wantsSamePort == (peer.Port == failed.Port) && len(peers) < maxPeers {
				peers = append(peers, peer)
			}
		}
	}
	return peers
}

// isRelated reports whether two servers may fail for one cause.
func (s *server) isRelated(other *server) bool {
	return slices.ContainsFunc(s.owners, func(name string) bool { return slices.Contains(other.owners, name) })
}

// reach reports whether a server answers now.
func (s *selfCheck) reach(ctx context.Context, to *server) bool {
	s.mu.Lock()
	a := to.attempt
	isNew := a == nil || time.Since(a.began) > s.timing.FollowUp && isClosed(a.done)
	if isNew {
		a = &attempt{began: time.Now(), done: make(chan struct{})}
		to.attempt = a
	}
	s.mu.Unlock()

	if isNew {
		a.hasAnswer = s.connect(ctx, to.Server)
		close(a.done)
	}
	<-a.done
	return a.hasAnswer
}

func (s *selfCheck) connect(ctx context.Context, to control.Server) bool {
	ctx, cancel := context.WithTimeout(ctx, control.Timeout)
	defer cancel()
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
