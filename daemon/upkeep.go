package daemon

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"mailquorum/internal/cluster/node"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/config"
	"mailquorum/internal/roster"
	"mailquorum/internal/sqlite"
	"mailquorum/setup"
)

// watchUpkeep returns the function that tells a node what its host needs from the administrator. That reads the disk
// once a minute, because files are renewed and removed without a reload.
func (p *process) watchUpkeep(a *assembly) func() node.Upkeep {
	plan := a.plan
	var latest atomic.Pointer[node.Upkeep]
	look := func() {
		expiring := expiringCredentials(plan.node)
		if end, isNear := p.Host.LoginExpiry(plan.node.File, time.Now()); isNear && plan.has(roster.Coordinator) {
			expiring = append(expiring, wire.Credential{Secret: setup.LoginFile, NotAfter: end.Unix(), Use: wire.ForLogin})
		}
		latest.Store(&node.Upkeep{Expiring: selectEarliest(expiring), HasDamagedFile: sqlite.HasDamagedFile(p.Host.State)})
	}
	look()

	everyMinute := rate.Sometimes{Interval: time.Minute}
	return func() node.Upkeep {
		everyMinute.Do(func() { go look() }) // a disk that hangs must not hold up the node's reports
		upkeep := *latest.Load()
		upkeep.ClosedPorts = a.listClosedPorts()
		return upkeep
	}
}

// expiringCredentials returns the secrets of a node's accounts and of its receiver that expire soon.
func expiringCredentials(n *config.Node) (all []wire.Credential) {
	for _, a := range n.Accounts {
		if a.Owner != "" {
			continue
		}

		use := wire.ForAccount
		if a.IsRegions {
			use = wire.ForReceiver
		}
		for name, notAfter := range a.ExpiringSecrets(time.Now()) {
			all = append(all, wire.Credential{Secret: name, NotAfter: notAfter.Unix(), Use: use})
		}
	}
	return all
}

// selectEarliest returns as many credentials as a report can have, the earliest first.
func selectEarliest(all []wire.Credential) []wire.Credential {
	slices.SortFunc(all, func(a, b wire.Credential) int {
		return cmp.Or(cmp.Compare(a.NotAfter, b.NotAfter), cmp.Compare(a.Secret, b.Secret))
	})
	all = slices.Compact(all) // accounts may share a key
	return all[:min(len(all), wire.MaxExpiring)]
}
