package config

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"mailquorum/internal/providers"
	"mailquorum/internal/wording"
)

// Contacts returns what alerts and tickets say about the file's providers and accounts.
func (f *File) Contacts() wording.Contacts {
	c := wording.Contacts{
		Support:  map[string]string{},
		Accounts: map[string]wording.MonitorAccount{},
		Routes:   map[string]wording.RouteAccounts{},

		OwnServers: map[string]string{},
	}
	for name, p := range f.Providers {
		c.Support[name] = p.Support
	}

	for _, s := range f.Services {
		for _, r := range slices.Concat(s.Routes, s.Variants) {
			c.Routes[r.Name] = wording.RouteAccounts{From: r.From, To: r.To}
			f.addAccountContacts(c, r.From)
			f.addAccountContacts(c, r.To)

			if from := f.account(r.From); r.Variant.IsContent && !r.hasOwnAddress && from != nil {
				ends := wording.RouteAccounts{From: r.From, To: r.To, HasPlusAddress: !from.IsRelay()}
				if from.IsRelay() {
					ends.ContentSender = contentSender(from.Address)
				}
				c.Routes[r.Base] = ends
			}
		}
	}
	return c
}

func (f *File) addAccountContacts(c wording.Contacts, name string) {
	a := f.account(name)
	if _, isAdded := c.Accounts[name]; a == nil || isAdded {
		return
	}

	describe := func(region string) wording.MonitorAccount {
		login := a.loginOf(region)
		described := wording.MonitorAccount{Name: name, Address: cmp.Or(login.Address, login.Username), Provider: a.Provider}
		described.SendsAt, described.ReadsAt = cmp.Or(hostOf(a.Graph), a.SMTP), cmp.Or(hostOf(a.Graph), a.IMAP)
		if a.OAuth == nil {
			described.Secret = accountSecret(name, a, region)
		}
		return described
	}

	_, isKnown := providers.Find(a.Provider)
	hasSupport := isKnown || c.Support[a.Provider] != ""
	if host := hostOf(cmp.Or(a.SMTP, a.IMAP)); host != "" && !hasSupport && f.isOwnServer(host) {
		c.OwnServers[a.Provider] = host
	}

	c.Accounts[name] = describe("")
	for region := range a.Logins {
		c.Accounts[name+"/"+region] = describe(region)
	}
}

// isOwnServer reports whether a host is evidently the user's: it has a local address or name, or lies in a domain that
// is monitored.
func (f *File) isOwnServer(host string) bool {
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.IsLoopback() || ip.IsPrivate()
	}

	host = strings.ToLower(strings.TrimSuffix(host, "."))
	own := slices.AppendSeq([]string{"local", "internal", "lan", "home.arpa"}, maps.Keys(f.Domains))
	isIn := func(domain string) bool { return strings.HasSuffix("."+host, "."+domain) }
	return !strings.Contains(host, ".") || slices.ContainsFunc(own, isIn)
}
