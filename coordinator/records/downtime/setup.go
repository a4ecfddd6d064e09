package downtime

import "mailquorum/internal/decision/excuse"

// findSetup returns the time before a service had ever worked. The regions set aside each canary that is late or fails
// meanwhile. A setup never begins again, so it takes all the time before the first canary that counts.
func (m *mail) findSetup() (setup periods) {
	end, isSetup := m.window.to, false
	for _, c := range m.canaries {
		if c.HasFailed || c.isTimely() {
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

// withoutSetups returns the canaries that can show how a group of domains fares: those of each service since it first
// worked. It leaves out the services that have never worked.
func withoutSetups(byService map[string]*mail) map[string]*mail {
	working := map[string]*mail{}
	for service, m := range byService {
		rest := *m
		for _, p := range m.findSetup() {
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
