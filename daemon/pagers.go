package daemon

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"mailquorum/coordinator/notify"
	"mailquorum/coordinator/notify/mail"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/config"
	"mailquorum/internal/roster"
	"mailquorum/internal/wait"
	"mailquorum/setup"
)

// This file follows the pagers from one configuration to the next. One that leaves is kept, with its secrets, for as
// long as the store knows of an alert there, which is until a day after that has ended.

// keepFormerPager is for how long a former pager is kept in any case. Another host's receipt may still be on its way.
const keepFormerPager = time.Hour

// findFormerPagers compares the node's pagers with those of earlier runs, and returns the ones that have left.
func (p *process) findFormerPagers(a *assembly) (former []notify.FormerPager) {
	n := a.plan.node
	if p.pagers == nil {
		var err error
		if p.pagers, err = p.Host.ReadPagers(a.plan.key); err != nil {
			a.log.Warn("cannot read which pagers this host has had: a removed one gets no resolve", "err", err)
		}
	}

	p.pagers = mergePagers(time.Now(), p.pagers, setup.ListPagers(n, a.plan.running, a.plan.key), n.Destinations)
	p.savePagers(a)
	for _, pager := range p.pagers {
		if pager.Until.IsZero() {
			continue
		}

		f := notify.FormerPager{Name: pager.NameInReceipts(), Was: pager.Name, Until: pager.Until}
		if pager.Name = f.Name; pager.HasSecrets {
			to, err := p.Network.newDestination(pager.NodeDestination, n, len(a.Node.Roster.Coordinators()), mail.Config{}, nil)
			if err == nil { // otherwise the status lists its alerts
				f.Pager = to
			}
		}
		former = append(former, f)
	}

	if former != nil {
		a.background = append(a.background, func(ctx context.Context) {
			for wait.For(ctx, keepFormerPager) {
				p.savePagers(a)
			}
		})
	}
	return former
}

// savePagers forgets the former pagers that have no alert, and saves the others. If the disk fails, memory has them.
func (p *process) savePagers(a *assembly) {
	receipts := a.Store.AllReceipts()
	p.pagers = slices.DeleteFunc(p.pagers, func(pager setup.Pager) bool {
		hasAlert := func(r store.Receipt) bool {
			return r.Destination == pager.NameInReceipts() || r.Destination == pager.Name && r.Seen.Before(pager.Until)
		}
		isPast := !pager.Until.IsZero() && time.Since(pager.Until) >= keepFormerPager
		return isPast && !slices.ContainsFunc(receipts, hasAlert)
	})

	if err := p.Host.SavePagers(p.pagers, a.plan.key); err != nil {
		a.log.Warn("cannot save which pagers this host has: after a restart, a removed one may get no resolve", "err", err)
	}
}

// forgetPagers is for a host that is no longer a coordinator, and so must not keep their secrets.
func (p *process) forgetPagers(log *slog.Logger) {
	p.pagers = nil
	if err := p.Host.DeletePagers(); err != nil {
		log.Warn("cannot delete the secrets of this host's former pagers", "err", err)
	}
}

// mergePagers returns the known pagers that are no longer configured, oldest first, followed by the configured ones. A
// former pager gets an alias if one of the destinations has its name.
func mergePagers(now time.Time, known, configured []setup.Pager, destinations []config.NodeDestination) []setup.Pager {
	isConfigured := func(name string) bool {
		return slices.ContainsFunc(destinations, func(d config.NodeDestination) bool { return d.Name == name })
	}

	former := slices.DeleteFunc(slices.Clone(known), func(old setup.Pager) bool {
		isSame := func(p setup.Pager) bool { return p.Name == old.Name && p.Digest == old.Digest }
		return old.Alias == "" && slices.ContainsFunc(configured, isSame)
	})
	for i := range former {
		old := &former[i]
		old.Until = cmp.Or(old.Until, now)
		for n := 1; isConfigured(old.NameInReceipts()); n++ {
			alias := formatAlias(old.Name, n)
			if !slices.ContainsFunc(former, func(p setup.Pager) bool { return p.NameInReceipts() == alias }) {
				old.Alias, old.Until = alias, now
			}
		}
	}
	return append(former, configured...)
}

// formatAlias returns a name such as on-call.former, or on-call.former-2. All hosts derive the same.
func formatAlias(name string, number int) string {
	suffix := ".former"
	if number > 1 {
		suffix += fmt.Sprint("-", number)
	}
	return strings.TrimRight(name[:min(len(name), roster.MaxName-len(suffix))], ".") + suffix
}
