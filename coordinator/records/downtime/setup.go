package downtime

import (
	"slices"

	"mailquorum/internal/decision/excuse"
)

// counts reports whether a canary says anything about the service's mail.
func (c canary) counts() bool { return c.HasFailed || c.IsTimely() }

// findSetup returns the time before a service had ever worked. The regions set aside each canary that is late or fails
// meanwhile. A setup never begins again, so it takes all the time before the first canary that counts.
func (m *mail) findSetup() (setup periods) {
	end, isSetup := m.window.to, false
	for _, c := range m.canaries {
		if c.counts() {
			end = c.sent
			break
		}
		isSetup = isSetup || c.SetAside == excuse.Setup
	}

	if isSetup {
		setup.add(m.window.from, end)
	}
	return setup
}

// findUntested returns the time before a service's first canary that counts, in which it inherits nothing from its
// group. An established service that has no result at all in that time is exempt, because the monitor was off.
func (m *mail) findUntested(isEstablished bool) (untested periods) {
	end := m.window.to
	if i := slices.IndexFunc(m.canaries, canary.counts); i >= 0 {
		end = m.canaries[i].sent
	}

	isEarlier := func(c canary) bool { return c.sent < end }
	if !isEstablished || slices.ContainsFunc(m.canaries, isEarlier) || slices.ContainsFunc(m.scans, isEarlier) {
		untested.add(m.window.from, end)
	}
	return untested
}

// findFirstWait returns when a region was waiting for its first turn at a domain whose mail had already arrived in
// another region. The group's canaries stand in for it meanwhile. That ends as soon as any region cannot test the
// domain. events are those of all regions.
func (m *mail) findFirstWait(events []event, region string) (wait periods) {
	first := slices.IndexFunc(m.canaries, func(c canary) bool { return c.IsTimely() })
	if first < 0 || !m.takesTurns {
		return nil
	}

	from := m.canaries[first].arrival()
	to := min(m.window.to, from+2*m.turn()+m.grace())
	for _, e := range events[indexAt(events, from):] {
		if e.region == region || e.kind == setAside {
			to = min(to, e.at)
			break
		}
	}
	wait.add(from, to)
	return wait
}

// withoutSetups returns the canaries that can show how a group of domains fares: those of each service since it first
// worked. It leaves out the services that have never worked.
func withoutSetups(byService map[string]*mail) map[string]*mail {
	working := map[string]*mail{}
	for service, m := range byService {
		rest := *m
		for _, p := range m.setup {
			rest.canaries = m.sentIn(period{p.to, m.window.to})
			rest.scans = nil
			for _, scan := range m.scans {
				if scan.sent >= p.to {
					rest.scans = append(rest.scans, scan)
				}
			}
		}

		if len(rest.canaries) > 0 || len(m.canaries) == 0 {
			working[service] = &rest
		}
	}
	return working
}
