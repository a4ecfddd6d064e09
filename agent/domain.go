package agent

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"strings"
	"sync"
	"time"

	"mailquorum/agent/evidence"
	"mailquorum/internal/roster"
	"mailquorum/internal/wire"
	"mailquorum/probes"
	"mailquorum/probes/smtp"
)

func isInbound(s roster.Service) bool { return s.Path != nil && s.Path.Direction == roster.Inbound }

// factsKey names a service's facts in the journal. Other routes have other facts, which is no change.
func factsKey(s roster.Service) string { return "facts/" + s.Name + "/" + s.Digest }

// allFacts yields the facts of each service for which this region has routes, with its index in the roster.
// The voter's lock guards them.
func (v *voter) allFacts(yield func(int, *evidence.Facts) bool) {
	for i := range v.node.Roster.Services {
		if facts := v.region.Facts(i); facts != nil && !yield(i, facts) {
			return
		}
	}
}

func (v *voter) loadFacts() error {
	for i, facts := range v.allFacts {
		if err := v.journal.loadJSON(factsKey(v.node.Roster.Services[i]), facts); err != nil {
			return err
		}
	}
	return nil
}

func (v *voter) saveFacts() {
	for i, facts := range v.allFacts {
		v.mu.Lock()
		text, _ := json.Marshal(facts) // plain data cannot fail
		v.mu.Unlock()
		v.journal.saveJSON(factsKey(v.node.Roster.Services[i]), json.RawMessage(text))
	}
}

// addChanges adds the changes that the region has seen to its report.
func (v *voter) addChanges(now time.Time, report *wire.Report) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for i, facts := range v.allFacts {
		for _, c := range facts.Changes(now, v.node.Timing) {
			c.At = v.node.WallTime(c.At)
			report.AddChange(i, c)
		}
	}
}

// watchMX looks up the MX records of the domains regularly, and at once when a vote waits for that.
func (v *voter) watchMX(ctx context.Context, resolver smtp.Resolver) {
	next := map[int]time.Time{} // by service that takes turns
	for tick := time.Tick(v.node.Timing.Control / 4); ; {
		var wg sync.WaitGroup
		for i, facts := range v.allFacts {
			s := v.node.Roster.Services[i]
			if !isInbound(s) {
				continue
			}
			if isWanted := v.takeLookupRequest(i); !isWanted && time.Now().Before(next[i]) {
				continue
			}

			if s.TakesTurns() {
				next[i] = time.Now().Add(v.node.Roster.IntervalOf(s.Name) / 4)
			}
			wg.Go(func() { v.lookUpMX(ctx, resolver, s.Path.Domain, facts) })
		}
		wg.Wait()
		v.reportIfChanged()

		wait(ctx, v.node.Timing.Alert) // a resolver that fails at once must not be flooded
		select {
		case <-ctx.Done():
			return
		case <-tick:
		case <-v.lookupDue:
		}
	}
}

// takeLookupRequest reports whether a vote on the service has asked for a lookup since the last call.
func (v *voter) takeLookupRequest(service int) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	isWanted := v.wantsLookup[service]
	delete(v.wantsLookup, service)
	return isWanted
}

// lookUpMX records a domain's MX records. A lookup that gets no answer changes nothing.
func (v *voter) lookUpMX(ctx context.Context, resolver smtp.Resolver, domain string, facts *evidence.Facts) {
	ctx, cancel := context.WithTimeout(ctx, v.node.Timing.Control/6)
	defer cancel()

	began := time.Now()
	records, err := resolver.LookupMX(ctx, domain+".") // the dot keeps search domains out
	dns, isDNS := errors.AsType[*net.DNSError](err)
	hasNoRecords := isDNS && dns.IsNotFound
	if err != nil && !hasNoRecords {
		return
	}

	var exchangers []evidence.Exchanger
	for _, mx := range records {
		if host := strings.ToLower(strings.TrimSuffix(mx.Host, ".")); host != "" { // a null MX takes no mail (RFC 7505)
			exchangers = append(exchangers, evidence.Exchanger{Preference: mx.Pref, Host: probes.Clean(host)})
		}
	}

	v.mu.Lock()
	defer v.mu.Unlock()
	facts.RecordMX(began, exchangers)
}
