package region

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// Content canaries have an address of their own, which allow rules do not name. By default that is a plus address, and
// many servers have none. So if a server refuses that address twice as unknown, while it takes the plain canaries, the
// content canaries go to the plain address. A filter that stops them there is still noticed, and somebody is told.

// The unknown address is tried again after each restart, and otherwise after addressRetryFactor times as long as it has
// been unknown, and at least minAddressRetry.
const (
	minAddressRetry    = 2 * time.Hour
	addressRetryFactor = 4
)

// contentAddress is what the region knows about the address of one service's content canaries.
type contentAddress struct {
	own, plain string

	refused      time.Time // when the first canary was sent that was refused there; zero once one has arrived
	isSuspect    bool      // a plain canary that was sent after it has arrived
	unknownSince time.Time // zero while the canaries go to their own address
	retryAt      time.Time
}

// findContentAddresses gives a contentAddress to the content routes that have their own recipient, and to the plain
// routes that they vary.
func (g *Region) findContentAddresses() {
	byService := map[int]*contentAddress{}
	for _, r := range g.routes {
		plain := g.byID[RouteID{Service: r.ID.Service, Route: r.ID.Route}]
		if !r.ID.IsContent || plain == nil || plain.To == r.To {
			continue
		}

		a := cmp.Or(byService[r.ID.Service], &contentAddress{own: r.To, plain: plain.To})
		byService[r.ID.Service], r.content, plain.content = a, a, a
		g.observer.UseOwnAddress(r.ID)
	}
}

// choose returns probes.Canary.AddressUnknownSince for the next content canary.
func (a *contentAddress) choose(now time.Time, t roster.Timing) time.Time {
	if a.unknownSince.IsZero() || now.Before(a.retryAt) {
		return a.unknownSince
	}
	a.postponeRetry(now, t)
	return time.Time{}
}

func (a *contentAddress) postponeRetry(now time.Time, t roster.Timing) {
	a.retryAt = now.Add(max(t.Scale(minAddressRetry), addressRetryFactor*now.Sub(a.unknownSince)))
}

// record takes a plain or a content canary that has an outcome. It reports whether a further content canary would
// show that the address is unknown.
func (a *contentAddress) record(c probes.Canary, t roster.Timing) (needsCanary bool) {
	isRefused := !c.Outcome.HasArrived() && probes.IsUnknownRecipient(c.Reply)
	switch {
	case !c.AddressUnknownSince.IsZero(): // it says nothing about the own address
	case c.IsContent && c.Outcome.HasArrived():
		*a = contentAddress{own: a.own, plain: a.plain}
	case !a.unknownSince.IsZero():
	case c.IsContent && isRefused && a.isSuspect:
		a.unknownSince = a.refused
		a.postponeRetry(c.Sent, t)
	case c.IsContent && isRefused:
		a.refused = cmp.Or(a.refused, c.Sent)
	case isRefused: // the whole mailbox is unknown, which is an outage
		a.refused, a.isSuspect = time.Time{}, false
	case c.Outcome.HasArrived() && !a.refused.IsZero() && c.Sent.After(a.refused) && !a.isSuspect:
		a.isSuspect = true
		return true
	}
	return false
}

// replay is record for a canary from before a restart.
func (a *contentAddress) replay(c probes.Canary, t roster.Timing) {
	a.record(c, t)
	a.unknownSince = cmp.Or(a.unknownSince, c.AddressUnknownSince)
	a.retryAt = time.Time{}
}

// recordContentAddress follows each outcome of a canary.
func (g *Region) recordContentAddress(now time.Time, r *route, c probes.Canary) {
	if r.content != nil && r.content.record(c, g.timing) {
		g.pacer.Recheck(now, RouteID{Service: r.ID.Service, Route: r.ID.Route, Variant: roster.Variant{IsContent: true}})
	}
}

// maxNamedAddresses is how many addresses a fault has room for.
const maxNamedAddresses = 3

// addContentFaults adds one fault for all unknown addresses at each provider, since a report has room for only a few.
func (g *Region) addContentFaults(all *Faults) {
	var providers []string
	unknown := map[string][]*contentAddress{}
	for _, r := range g.routes {
		provider := r.service.Provider
		if r.content == nil || r.content.unknownSince.IsZero() || slices.Contains(unknown[provider], r.content) {
			continue
		}
		if unknown[provider] == nil {
			providers = append(providers, provider)
		}
		unknown[provider] = append(unknown[provider], r.content)
	}

	for _, provider := range providers {
		var addresses []string
		for _, a := range unknown[provider][:min(len(unknown[provider]), maxNamedAddresses)] {
			addresses = append(addresses, a.own)
		}
		reason := strings.Join(addresses, ", ")
		if more := len(unknown[provider]) - len(addresses); more > 0 {
			reason += fmt.Sprintf(" and %d more", more)
		}
		all.Add(vote.PartContent, provider, Breakdown{Since: unknown[provider][0].unknownSince, Reason: reason})
	}
}
