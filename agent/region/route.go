package region

import (
	"slices"
	"time"

	"mailquorum/agent/observer"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// route is what the region knows about one Route.
type route struct {
	Route
	service         *roster.Service
	mailbox         *mailbox
	track           track
	hasSecondSender bool // another address sends the same kind of canary for the service

	stalled    time.Time // since when no accepted canary has arrived promptly, or zero
	greylist   greylist
	refusal    Breakdown // of its account, by the submission server
	bounce     Breakdown // the newest unverified one since the last arrival
	misfiling  misfiling
	certExpiry time.Time
	control    controlAddress
	content    *contentAddress // nil unless it, or its content route, has one
}

// track is how a stored canary names its route. Unlike a RouteID, it stays the same in a new configuration.
type track struct {
	route, mailbox string
	isContent      bool
}

func trackOf(c probes.Canary) track { return track{c.Route, c.Mailbox, c.IsContent} }

func (g *Region) addRoute(cfg Config, given Route) {
	id := given.ID
	r := &route{Route: given, service: &cfg.Roster.Services[id.Service], mailbox: g.mailboxes[given.Mailbox]}
	r.track = track{route: r.service.Routes[id.Route].Name, isContent: id.IsContent}
	if id.Mailbox > 0 {
		r.track.mailbox = r.mailbox.Name
	}
	r.hasSecondSender = slices.ContainsFunc(cfg.Routes, func(other Route) bool {
		return other.ID.Service == id.Service && other.ID.Variant == id.Variant && other.From != r.From
	})
	r.greylist.patience = max(10*g.timing.Upkeep, 2*cfg.Roster.PeriodOf(r.service.Name))

	r.mailbox.routes = append(r.mailbox.routes, r)
	for _, i := range r.Bounces {
		g.mailboxes[i].bouncing = append(g.mailboxes[i].bouncing, r)
	}
	g.routes = append(g.routes, r)
	g.byID[id] = r
	g.byTrack[r.track] = r
}

func (r *route) accounts() observer.Accounts {
	if r.mailbox.IsPort {
		return observer.Accounts{Sender: r.Account}
	}
	return observer.Accounts{Sender: r.Account, Mailbox: r.mailbox.Name}
}

func (r *route) isOutbound() bool {
	return r.service.Path != nil && r.service.Path.Direction == roster.Outbound
}

func (r *route) login() observer.Login { return observer.Login{Account: r.Account} }

// RouteOf returns the route of a canary, or false if the configuration no longer has it.
func (g *Region) RouteOf(c probes.Canary) (id RouteID, found bool) {
	if r := g.byTrack[trackOf(c)]; r != nil {
		return r.ID, true
	}
	return id, false
}

// RouteStatus is what a route's newest canaries have shown.
type RouteStatus struct {
	Stalled    time.Time // since when no accepted canary has arrived promptly, or zero
	Newest     vote.Vote // how its newest canary has fared, or why its mailbox cannot be read
	CertExpiry time.Time // of the submission server, or zero

	// These say whether the last login was refused, for sending and at the route's mailbox.
	IsSendingRefused, IsReadingRefused bool
}

// RouteStatus returns the status of one of the configured routes.
func (g *Region) RouteStatus(id RouteID) RouteStatus {
	r := g.byID[id]
	return RouteStatus{
		Stalled:          r.stalled,
		Newest:           g.observer.View(id),
		CertExpiry:       r.certExpiry,
		IsSendingRefused: r.Account != "" && g.observer.WasRefused(r.login()),
		IsReadingRefused: !r.mailbox.IsPort && g.observer.WasRefused(r.mailbox.login()),
	}
}

// Pending returns the number of a route's open canaries, and the age of the oldest.
func (g *Region) Pending(now time.Time, id RouteID) (n int, oldest time.Duration) {
	return g.tracker.pending(now, g.byID[id].track)
}

// UsualLatency returns the median time that a route's healthy mail takes, or 0 if none has arrived.
func (g *Region) UsualLatency(id RouteID) time.Duration { return g.observer.UsualLatency(id) }
