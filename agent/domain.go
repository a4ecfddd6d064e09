package agent

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"mailquorum/agent/evidence"
	"mailquorum/internal/roster"
	"mailquorum/internal/vote"
	"mailquorum/internal/wire"
	"mailquorum/probes"
	"mailquorum/probes/smtp"
)

// watchedService is a service for which this region has routes. The voter's lock guards its evidence.
type watchedService struct {
	evidence.Service
	index int // in the roster
}

func (s *watchedService) isInbound() bool { return s.Path != nil && s.Path.Direction == roster.Inbound }

// factsKey names the service's facts in the journal. Other routes have other facts, which is no change.
func (s *watchedService) factsKey() string { return "facts/" + s.Name + "/" + s.Digest }

// groupServices sorts the routes' evidence into services, and those into domains. A service without a
// path is a domain of its own.
func (v *voter) groupServices() error {
	byDomain := map[string]int{}
	for index, s := range v.node.Roster.Services {
		w := &watchedService{Service: evidence.Service{Service: s, Facts: &evidence.Facts{}}, index: index}
		for _, r := range v.routes {
			if r.serviceIndex == index {
				w.Routes = append(w.Routes, v.evidence[r])
			}
		}
		if len(w.Routes) == 0 {
			continue
		}
		if err := v.journal.loadJSON(w.factsKey(), w.Facts); err != nil {
			return err
		}
		v.services[index] = w

		key := domainKey(s)
		if _, isKnown := byDomain[key]; !isKnown {
			byDomain[key] = len(v.domains)
			v.domains = append(v.domains, nil)
		}
		v.domains[byDomain[key]] = append(v.domains[byDomain[key]], w)
	}
	return nil
}

// domainKey is the same for the services whose routes witness for each other.
func domainKey(s roster.Service) string {
	if s.Path == nil {
		return "service " + s.Name
	}
	return s.Path.Domain
}

// poolKey is the same for the routes that add up their evidence. Mail that arrives on one of them shows
// that their queue moves, which holds for a domain only within a direction.
func (r *route) poolKey() string {
	switch s := r.service(); {
	case r.isWitness:
		return "witness " + r.Name
	case s.Path != nil:
		return "service " + s.Name
	}
	return r.provider
}

// isRegainingSight reports whether the route's mail arrives again, while the region cannot yet vote on its service.
// An outside provider's trouble opens no incident, and at the plain pace the monitor would stay blind for minutes after it.
func (r *route) isRegainingSight(own vote.Vote, answers []answer) bool {
	s := r.service()
	return s.Path != nil && s.Path.Direction != roster.Internal && own.Arrived.After(own.Last) && slices.ContainsFunc(answers, func(a answer) bool {
		return a.question == wire.Delivery && a.service == s.Name && a.Opinion == vote.Unsettled
	})
}

// recordFacts learns from a canary that has arrived. The caller holds the lock.
func (v *voter) recordFacts(now time.Time, r *route, c probes.Canary) {
	s := v.services[r.serviceIndex]
	s.Facts.RecordArrival(now, c, s.isInbound() && !r.isWitness)
}

func (v *voter) saveFacts() {
	for _, s := range v.services {
		v.mu.Lock()
		facts, _ := json.Marshal(s.Facts) // plain data cannot fail
		v.mu.Unlock()
		v.journal.saveJSON(s.factsKey(), json.RawMessage(facts))
	}
}

// addChanges adds the changes that the region has seen to its report.
func (v *voter) addChanges(now time.Time, report *wire.Report) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, domain := range v.domains {
		for _, s := range domain {
			for _, c := range s.Facts.Changes(now, v.node.Timing) {
				c.At = v.node.WallTime(c.At)
				report.AddChange(s.index, c)
			}
		}
	}
}

// watchMX looks up the MX records of the domains regularly, and at once when a vote waits for that.
func (v *voter) watchMX(ctx context.Context, resolver smtp.Resolver) {
	for tick := time.Tick(v.node.Timing.Control / 4); ; {
		var wg sync.WaitGroup
		for _, s := range v.services {
			if s.isInbound() {
				wg.Go(func() { v.lookUpMX(ctx, resolver, s) })
			}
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

// lookUpMX records a domain's MX records. A lookup that gets no answer changes nothing.
func (v *voter) lookUpMX(ctx context.Context, resolver smtp.Resolver, s *watchedService) {
	ctx, cancel := context.WithTimeout(ctx, v.node.Timing.Control/6)
	defer cancel()
	began := time.Now()
	records, err := resolver.LookupMX(ctx, s.Path.Domain+".") // the dot keeps search domains out
	if dns, ok := errors.AsType[*net.DNSError](err); err != nil && !(ok && dns.IsNotFound) {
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
	s.Facts.RecordMX(began, exchangers)
}
