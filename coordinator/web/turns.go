package web

import (
	"context"
	"net/http"
)

// How many requests are worked on at a time. That bounds the memory that viewers take.
const (
	maxReaders = 2  // of much of the history
	maxPages   = 4  // of the private ones, each of which may hold the status of all domains
	maxViews   = 16 // of the public ones, most of which are about one domain
)

// turns lets as many requests work at a time as its capacity says. Unlike those at a mutex, the others stop waiting
// when their readers have gone. So no more can wait than the server has connections.
type turns chan struct{}

// take waits for a turn, and returns the error of work. If ctx ends first, it returns that error instead.
func (t turns) take(ctx context.Context, work func() error) error {
	select {
	case t <- struct{}{}: // ctx also ends for a client that has only finished sending, and still reads
	default:
		select {
		case t <- struct{}{}:
		case <-ctx.Done():
			return ctx.Err()
		}
	}

	defer func() { <-t }()
	return work()
}

// limit makes each request of a handler take a turn.
func (t turns) limit(next handler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		return t.take(r.Context(), func() error { return next(w, r) })
	}
}
