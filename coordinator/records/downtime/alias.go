package downtime

import "mailquorum/internal/decision/excuse"

// An outbound canary that arrives with a sender in another domain does not show that its own domain's mail works. But
// it does end a region's failures, and it shows that the providers work for the rest of its group. So trouble is
// measured as if it had arrived as it was sent, and only the time that would be up is unknown.

// withoutAliasExcuse returns the canary as one that has arrived in time, if it was set aside only for its sender.
func (c canary) withoutAliasExcuse() canary {
	if c.SetAside == excuse.Alias {
		result := *c.Result
		result.SetAside = ""
		c.Result, c.isFromOtherDomain = &result, true
	}
	return c
}

// findOtherSender returns the time from each such canary until one is sent that arrives in time with its own sender.
func (m *mail) findOtherSender() (replaced periods) {
	var from int64
	isReplaced := false
	for _, c := range m.canaries {
		switch {
		case !c.IsTimely() || c.isFromOtherDomain == isReplaced:
		case isReplaced:
			replaced.add(from, c.sent)
			isReplaced = false
		default:
			from, isReplaced = c.sent, true
		}
	}

	if isReplaced {
		replaced.add(from, m.window.to)
	}
	return replaced
}
