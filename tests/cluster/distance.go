package cluster

import (
	"context"
	"net"
	"net/http"
	"time"

	"mailquorum/internal/wait"
	"mailquorum/tests/fake/mailsim"
)

// Delays are how long a monitor's surroundings take.
type Delays struct {
	// OneWay is a host's distance to the servers, by region. "" stands for all other hosts, such as the laptop. Between
	// two hosts the longer distance counts, and opening a connection takes a round trip.
	OneWay map[string]time.Duration

	Lookup      time.Duration // of each name, since nothing is cached
	Login       time.Duration // at a mail server
	Submission  time.Duration // of a message, beside its round trips
	Destination time.Duration // from when a pager, a chat room or the dead-man switch has a request until it answers
}

// UsualDelays are those of every world, unless Options.NoDistance says why not.
var UsualDelays = Delays{
	OneWay: map[string]time.Duration{
		"eu-west":  40 * time.Millisecond,
		"us-east":  90 * time.Millisecond,
		"ap-south": 150 * time.Millisecond,
		"":         60 * time.Millisecond,
	},
	Lookup:      30 * time.Millisecond,
	Login:       200 * time.Millisecond,
	Submission:  300 * time.Millisecond,
	Destination: 400 * time.Millisecond,
}

// The slowest neighbours that may cost the monitor nothing but time, as docs/promises.md gives them.
const (
	SlowestRoundTrip = time.Second
	SlowestLookup    = 11 * time.Second
	SlowestAnswer    = 15 * time.Second // of a destination or a submission server
)

// SetSubmissionTime sets Delays.Submission for some servers.
func (w *World) SetSubmissionTime(d time.Duration, servers ...*Server) {
	for _, s := range servers {
		s.SetReplyTimes(mailsim.ReplyTimes{Login: w.delays.Login, Submission: d})
	}
}

// SetDestinationTime sets Delays.Destination.
func (w *World) SetDestinationTime(d time.Duration) { w.destinationTime.Store(int64(d)) }

// answerLate returns a handler at which a request takes effect at once, and is answered after Delays.Destination.
func (w *World) answerLate(h http.Handler) http.Handler {
	return http.HandlerFunc(func(answer http.ResponseWriter, r *http.Request) {
		h.ServeHTTP(answer, r) // net/http holds a short answer back until we return
		wait.For(r.Context(), time.Duration(w.destinationTime.Load()))
	})
}

// SetRoundTrip sets the host's distance, there and back.
func (h *Host) SetRoundTrip(d time.Duration) { h.world.Network.SetDistance(h.Name, d/2) }

// SetLookupTime sets Delays.Lookup for the host.
func (h *Host) SetLookupTime(d time.Duration) { h.lookupTime.Store(int64(d)) }

// awaitLookup blocks as long as the lookup of a name takes. It fails if ctx ends first.
func (h *Host) awaitLookup(ctx context.Context, name string) error {
	if name == "" || net.ParseIP(name) != nil || wait.For(ctx, time.Duration(h.lookupTime.Load())) {
		return nil
	}
	return lookupTimeout(ctx, name)
}

// lookupTimeout returns the error of net.Resolver for a lookup whose context has ended.
func lookupTimeout(ctx context.Context, name string) error {
	return &net.DNSError{UnwrapErr: ctx.Err(), Err: "i/o timeout", Name: name, IsTimeout: true, IsTemporary: true}
}

// hostResolver is the world's DNS as one host sees it. It implements smtp.Resolver.
type hostResolver struct{ host *Host }

func (r hostResolver) LookupHost(ctx context.Context, name string) ([]string, error) {
	if err := r.host.awaitLookup(ctx, name); err != nil {
		return nil, err
	}
	return r.host.world.DNS.LookupHost(ctx, name)
}

func (r hostResolver) LookupMX(ctx context.Context, name string) ([]*net.MX, error) {
	if err := r.host.awaitLookup(ctx, name); err != nil {
		return nil, err
	}
	return r.host.world.DNS.LookupMX(ctx, name)
}
