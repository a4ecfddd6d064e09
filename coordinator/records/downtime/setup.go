package downtime

import "mailquorum/internal/decision/excuse"

// findSetup returns the time in which a service was being set up. The regions set aside each message that is late or
// fails meanwhile. A setup never begins again, so it takes all the time before the first message that counts.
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

// withoutSetups returns the mail that can show how a group fares: that of each service after its setup. It leaves out the
// services that are still being set up.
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
