package report

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"mailquorum/coordinator/records/history"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/blame"
	"mailquorum/internal/roster"
	"mailquorum/internal/wording"
	"mailquorum/probes"
)

// This file tells from the Received fields which provider, and which of its hosts, had a canary.

// visit is a canary's stay at one host.
type visit struct {
	provider roster.Provider
	probes.Hop
	kept time.Duration // until the next hop's time; 0 if that is unknown
}

// findVisits returns the hops of a canary whose provider is known. Without hops, only the sender is known,
// and the host that refused the canary.
func findVisits(path *roster.Path, c history.Row) (visits []visit) {
	way, ok := path.Route(c.Route)
	if !ok {
		return nil
	}
	providers := slices.DeleteFunc(slices.Clone(way.Crosses), path.OfKind(roster.DNS).Has)

	if len(c.Hops) == 0 {
		if c.QueueID != "" {
			submission := probes.Hop{By: c.Server, ID: c.QueueID, At: c.Accepted}
			visits = append(visits, visit{provider: path.Providers[providers[0]], Hop: submission})
		}
		if i := slices.IndexFunc(providers[1:], path.Owners(c.Remote).Has); i >= 0 {
			visits = append(visits, visit{provider: path.Providers[providers[1+i]], Hop: probes.Hop{By: c.Remote, At: c.Sent}})
		}
		return visits
	}

	for i, owner := range blame.FindOwners(path, c.Route, c.Hops) {
		if owner.Provider == blame.Nobody {
			continue
		}

		v := visit{provider: path.Providers[owner.Provider], Hop: c.Hops[i]}
		if i+1 < len(c.Hops) {
			v.kept = max(0, c.Hops[i+1].Delay)
		}
		visits = append(visits, v)
	}
	return visits
}

// pool is the hosts of one provider that carry one service's mail.
type pool struct {
	service  string
	provider roster.Provider
}

// hostCount counts the canaries that have arrived through a host.
type hostCount struct{ all, held int }

// wholePool is the key under which Findings.hosts counts a pool's canaries, whichever host they crossed.
const wholePool = ""

// countHosts counts a canary that has arrived, once for each pool and host that it crossed.
func (f *Findings) countHosts(c api.Canary, visits []visit) {
	crossed := map[pool][]string{}
	for _, v := range visits {
		p := pool{c.Service, v.provider}
		crossed[p] = append(crossed[p], wholePool, strings.ToLower(v.By))
	}

	for p, hosts := range crossed {
		if f.hosts[p] == nil {
			f.hosts[p] = map[string]hostCount{}
		}
		slices.Sort(hosts)
		for _, host := range slices.Compact(hosts) {
			n := f.hosts[p][host]
			n.all++
			if c.Fate == api.FateDelayed {
				n.held++
			}
			f.hosts[p][host] = n
		}
	}
}

// DescribeHosts returns a sentence for each provider of which one host has held the mail, and the others have not.
func (f *Findings) DescribeHosts() (sentences []string) {
	for p, hosts := range f.hosts {
		host, ok := findHoldingHost(hosts)
		if !ok {
			continue
		}

		whole := hosts[wholePool]
		held := fmt.Sprintf("all %d", whole.held)
		heldElsewhere := "none was"
		if n := whole.held - hosts[host].held; n > 0 {
			held = fmt.Sprintf("%d of %d", hosts[host].held, whole.held)
			heldElsewhere = english.Plural(n, "was", "were")
		}

		elsewhere := "its other servers"
		others := slices.DeleteFunc(slices.Collect(maps.Keys(hosts)), func(h string) bool {
			return h == host || h == wholePool
		})
		if len(others) == 1 {
			elsewhere = others[0]
		}

		const sentence = "At %s, %s late test messages (%s) went through %s. Of the %d that went through %s, %s late."
		email := wording.EmailOfDomain(f.r.Incident.DomainOfService(p.service))
		sentences = append(sentences,
			fmt.Sprintf(sentence, p.provider, held, email, host, whole.all-hosts[host].all, elsewhere, heldElsewhere))
	}

	slices.Sort(sentences)
	return sentences
}

// findHoldingHost returns the host without which hardly any mail was held. If all hosts were alike, at least
// 7 of the mails that avoided it would have been held. The chance that none was is below 1 in 1,000.
func findHoldingHost(hosts map[string]hostCount) (holder string, ok bool) {
	whole := hosts[wholePool]
	most := 7.0
	for _, host := range slices.Sorted(maps.Keys(hosts)) {
		expected := float64(whole.held) * float64(whole.all-hosts[host].all) / float64(whole.all)
		if seen := float64(whole.held - hosts[host].held); expected > most && seen <= expected/10 {
			most = expected
			holder = host
		}
	}
	return holder, holder != ""
}
