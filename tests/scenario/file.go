package scenario

import (
	"fmt"
	"strings"
	"time"

	"mailquorum/internal/config"
	"mailquorum/internal/roster"
	"mailquorum/internal/testing/wiretest"
)

// setup is what the first lines of a story say about its configuration file.
type setup struct {
	regions      []regionSetup
	coordinators int

	domain, gateway, mailboxes       string
	domains, outside, testMailboxes  int
	hasBypass, isRoute, lacksContent bool
	hasRelay, hasPort                bool   // the outside ends include a relay; the regions themselves
	limit                            string // daily_limit of all accounts
	outsideLimit                     string // of the outside accounts

	interval, alertAfter, slow string
}

type regionSetup struct{ name, network, login string }

func defaultSetup() setup {
	return setup{
		coordinators: 1,
		domain:       "example.com",
		gateway:      "acme",
		mailboxes:    "tenant",
		domains:      1,
		hasRelay:     true,
		hasPort:      true,
	}
}

// domainName returns that of the nth domain, counted from 0. Of several, each has a number.
func (u *setup) domainName(n int) string {
	if u.domains == 1 {
		return u.domain
	}
	return fmt.Sprintf("d%02d.%s", n, u.domain)
}

// text returns the configuration file.
func (u *setup) text() string {
	var b strings.Builder
	field := func(name, value string) string {
		if value == "" {
			return ""
		}
		return ", " + name + ": " + value
	}

	b.WriteString("regions:\n")
	for _, g := range u.regions {
		fmt.Fprintf(&b, "  %s: {address: %[1]s.monitor.example%s}\n", g.name, field("network", g.network))
	}

	b.WriteString("accounts:\n")
	var outside []string
	for i := range u.outside {
		name := fmt.Sprint("outside-", i+1)
		outside = append(outside, name)
		fmt.Fprintf(&b,
			"  %s: {username: canary@%[1]s.example, provider: %[1]s, smtp: mx.%[1]s.example, imap: mx.%[1]s.example%s}\n",
			name, field("daily_limit", u.outsideLimit))
	}
	if u.hasRelay {
		outside = append(outside, relayName)
		fmt.Fprintf(&b,
			"  %s: {username: AKIAEXAMPLE, address: canary@%[1]s.example, provider: %[1]s, smtp: mx.%[1]s.example%s}\n",
			relayName, field("daily_limit", u.outsideLimit))
	}
	if u.hasPort {
		outside = append(outside, "regions")
	}
	for i := range u.domains {
		fmt.Fprintf(&b,
			"  inside-%d: {username: canary@%s, provider: %s, smtp: mx.%[3]s.example, imap: mx.%[3]s.example%s%s%s}\n",
			i, u.domainName(i), u.mailboxes, field("daily_limit", u.limit), field("logins", u.logins(i)), u.oauth())
		for n := 2; n <= u.testMailboxes; n++ {
			fmt.Fprintf(&b, "  inside-%d-%d: {username: canary%[2]d@%s, provider: %s, imap: mx.%[4]s.example%s}\n",
				i, n, u.domainName(i), u.mailboxes, u.oauth())
		}
	}

	if u.isRoute {
		b.WriteString("routes:\n  mail: {from: inside-0, to: inside-0}\n")
	} else {
		u.writeDomains(&b, outside)
	}

	fmt.Fprintf(&b, "alerts: {page: []%s%s}\n", field("for", u.alertAfter), field("slow", u.slow))
	if u.interval != "" {
		b.WriteString("interval: " + u.interval + "\n")
	}
	return b.String()
}

func (u *setup) writeDomains(b *strings.Builder, outside []string) {
	b.WriteString("domains:\n")
	for i := range u.domains {
		fmt.Fprintf(b, "  %s: {account: inside-%d, outside: [%s]", u.domainName(i), i, strings.Join(outside, ", "))
		if u.gateway != "" {
			b.WriteString(", gateway: " + u.gateway)
		}
		if u.hasBypass {
			fmt.Fprintf(b, ", bypass: canary-%d@%s.example", i, u.mailboxes)
		}
		if u.lacksContent {
			b.WriteString(", content: {enabled: false}")
		}

		var further []string
		for n := 2; n <= u.testMailboxes; n++ {
			further = append(further, fmt.Sprintf("inside-%d-%d", i, n))
		}
		fmt.Fprintf(b, ", mailboxes: [%s]}\n", strings.Join(further, ", "))
	}
}

// logins returns the regions' own logins for the nth domain, or "".
func (u *setup) logins(n int) string {
	var logins []string
	for _, g := range u.regions {
		if g.login != "" {
			logins = append(logins, fmt.Sprintf("%s: {username: %s@%s}", g.name, g.login, u.domainName(n)))
		}
	}
	if logins == nil {
		return ""
	}
	return "{" + strings.Join(logins, ", ") + "}"
}

func (u *setup) oauth() string {
	if u.mailboxes != "microsoft" {
		return ""
	}
	return ", oauth: {method: secret, client_id: id, tenant: example.com}"
}

// build parses the file, and returns it with its roster. The first regions also have a coordinator.
func (u *setup) build() (*config.File, *roster.Roster, error) {
	f, err := config.Parse(config.FileName, []byte(u.text()))
	if err != nil {
		return nil, nil, err
	}

	r := &roster.Roster{Cluster: "scenario", Timing: f.Timing}
	for _, s := range f.Services {
		r.Services = append(r.Services, f.RosterService(s))
	}
	for i, g := range u.regions {
		region := f.Regions[g.name]
		if region == nil { // YAML has read the name as something else, such as a comment
			return nil, nil, fmt.Errorf("regions: %q is not a name; use letters, digits and hyphens, and put a comment on its own line", g.name)
		}
		r.Regions = append(r.Regions, roster.Region{Name: g.name, Domain: region.Network})
		role := roster.Agent
		if i < u.coordinators {
			role = roster.Both
		}
		wiretest.AddNode(r, g.name, role, g.name)
	}

	r, err = roster.Decode(r.Encode()) // as a node gets it
	return f, r, err
}

// hostOf returns the name of a provider's only server.
func hostOf(provider roster.Provider) string { return "mx." + provider.Name + ".example" }

// Start is the first day of a story that names none.
var Start = wiretest.Start.Truncate(24 * time.Hour)
