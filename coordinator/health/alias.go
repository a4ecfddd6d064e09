package health

import (
	"mailquorum/internal/api"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/roster"
	"mailquorum/internal/wording"
)

// findReplacedSenders finds the accounts whose outbound test messages arrive with a sender in another domain. One
// setting cures that for all of an account's aliases, so they share a ticket. It stays as it is while nothing is known
// of one of the account's domains.
func (v View) findReplacedSenders(c causes) {
	domains, services := map[string][]string{}, map[string][]string{} // by account
	for i, x := range v.Verdicts {
		s := &v.Roster.Services[i]
		if s.Path == nil || s.Path.Direction != roster.Outbound {
			continue
		}

		switch account := v.Contacts.Routes[s.Routes[0].Name].From; {
		case x.Sender == verdict.SenderReplaced:
			domains[account] = append(domains[account], s.Path.Domain)
			services[account] = append(services[account], s.Name)
		case x.Sender == verdict.SenderUnknown && !x.IsSettingUp:
			c.addUnknown(account, Alias)
		}
	}

	for account := range domains {
		c[api.NewSubject(Alias, account)] = cause{
			text:     wording.SenderReplaced(account, domains[account]),
			services: services[account],
		}
	}
}
