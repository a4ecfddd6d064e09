package web

import (
	"context"
	"net/http"

	"golang.org/x/sync/semaphore"
)

// How many requests are worked on at a time. That bounds the memory that viewers take.
const (
	maxReaders = 2  // of much of the history
	maxPages   = 4  // of the private ones, each of which may hold the status of all domains
	maxViews   = 16 // of the public ones, most of which are about one domain
)

// workers lets a number of requests work at a time. Unlike those at a mutex, the others stop waiting when their readers
// have gone. So no more can wait than the server has connections.
type workers struct{ free *semaphore.Weighted }

func newWorkers(n int64) workers { return workers{semaphore.NewWeighted(n)} }

// run waits for a free worker, and returns the error of work. If ctx ends first, it returns that error instead.
func (w workers) run(ctx context.Context, work func() error) error {
	if !w.free.TryAcquire(1) { // ctx also ends for a client that has only finished sending, and still reads
		if err := w.free.Acquire(ctx, 1); err != nil {
			return err
		}
	}

	defer w.free.Release(1)
	return work()
}

// limit makes each request of a handler wait for a free worker.
func (w workers) limit(next handler) handler {
	return func(out http.ResponseWriter, r *http.Request) error {
		return w.run(r.Context(), func() error { return next(out, r) })
	}
}
