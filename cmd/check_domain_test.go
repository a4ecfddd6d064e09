package cmd

import (
	"net"
	"strings"
	"testing"
	"time"

	"mailquorum/probes"

	"github.com/foxcpp/go-mockdns"
)

// addDomains fills the DNS: example.com is at Microsoft behind Mimecast, and example.org at Fastmail.
func (c *cloud) addDomains() {
	c.Zones = map[string]mockdns.Zone{
		"example.com.": {
			MX:  []net.MX{{Host: "eu-smtp-inbound-1.mimecast.com.", Pref: 10}},
			TXT: []string{"v=spf1 include:spf.protection.outlook.com -all"},
		},
		"selector1._domainkey.example.com.": {CNAME: "selector1-example-com._domainkey.contoso.onmicrosoft.com."},
		"example.org.":                      {MX: []net.MX{{Host: "smtp.fastmail.com.", Pref: 10}}},
		"xn--bcher-kva.example.":            {MX: []net.MX{{Host: "mail.example.net.", Pref: 10}}},
		"null.example.":                     {MX: []net.MX{{Host: "."}}},
	}
}

func TestCheckOfADomainNeedsNoFile(t *testing.T) {
	inCloud(t, func(c *cloud) {
		c.addDomains()
		before := c.snapshot()
		c.dropped = []string{"25", "465"}

		began := time.Now()
		c.want(exitOK, "check example.com", "eu-smtp-inbound-1.mimecast.com", "Mimecast", "probably Microsoft", "contoso.onmicrosoft.com",
			"✓ 443", "Hetzner", "microsoft-365.md", "mimecast.md", "relays.md", "incoming port 25",
			"one paid mailbox at Google Workspace", "among the suspects", "further test mailboxes")
		if took := time.Since(began); took > probes.ConnectTimeout {
			c.Errorf("the ports were not tried at once: it took %v", took)
		}

		c.want(exitOK, "check someone@Example.ORG.", "✗ 465  ✓ 587", "smtp.fastmail.com:587", "terms")
		c.wantAbsent(c.want(exitOK, "check bücher.example", "the DNS does not show where"), ownServer+":587", "993")
		c.want(exitFailure, "check nowhere.example", "does not exist")
		c.want(exitFailure, "check null.example", "takes no mail")

		var report domainReport
		c.wantJSON("check example.org", &report)
		smtp := report.Servers[0]
		if report.Mailbox != "fastmail" || smtp.Use != useSMTP || smtp.Ports[0].Error == "" || !smtp.Ports[1].Open || len(report.Needs) != 4 {
			c.Errorf("%+v", report)
		}

		c.dropped = []string{"25", "465", "587", "993", "2525", "2587", "2465"}
		c.want(exitOK, "check example.org", "outgoing connections from this host seem to be blocked")
		if c.snapshot() != before {
			c.Error("check has written a file")
		}
	})
}

func TestCheckTellsDomainsFromRoutes(t *testing.T) {
	inCloud(t, func(c *cloud) {
		c.addDomains()
		c.write(c.file, "accounts: {inside: {username: canary@fastmail.com}}\ndomains: {fastmail.com: {account: inside}}\n"+
			"routes: {example.org: {from: inside, to: inside}}\n")
		c.write("secrets/inside", testPassword)

		c.want(exitOK, "check example.org", "delivered")
		c.want(exitOK, "check example.com", "Mimecast")
		c.want(exitUsage, "check fastmail.com-internl", "there is no route")
		c.want(3, "check example.com --output nagios", "UNKNOWN")
		if output := c.want(exitOK, "check fastmail.com", "fastmail.com-internal"); strings.Contains(output, "example.org") {
			c.Error("a route of another domain was tried")
		}

		c.addToFile("broken: yes\n")
		c.want(exitFailure, "check example.org", "broken")
		c.want(exitOK, "check example.com", "Mimecast")
		c.want(exitFailure, "check example.com --config missing.yaml", "missing.yaml")
	})
}

func TestCheckSaysWhatIsWrongWithADomain(t *testing.T) {
	inCloud(t, func(c *cloud) {
		wantNoDomain := func(arguments ...string) {
			c.Helper()
			for _, argument := range arguments {
				output := c.want(exitUsage, "check "+argument, "is not a domain", "`mailquorum check example.com`")
				c.wantAbsent(output, "mailquorum.yaml", "mailquorum init")
			}
		}
		neverRoutes := []string{"https://example.com", "example.com/", "example.com:25", "ann@example", "example,com"}

		wantNoDomain(neverRoutes...)
		wantNoDomain("example", "192.0.2.1", "example.com example")
		c.want(exitUsage, "check example.com example.org", "one domain at a time")
		c.want(exitUsage, "check example.com-inbound", "no configuration, so it has no routes")
		c.want(exitFailure, "check", "mailquorum init")
		c.want(exitFailure, "check example --config missing.yaml", "missing.yaml")

		c.write(c.file, "accounts: {inside: {username: canary@fastmail.com}}\ndomains: {fastmail.com: {account: inside}}\n")
		c.write("secrets/inside", testPassword)
		wantNoDomain(neverRoutes...)
		c.want(exitUsage, "check fastmail", "there is no route", "fastmail.com-internal")
	})
}

func TestANameThatDoesNotResolvePointsToTheResolver(t *testing.T) {
	unresolved := serverReport{Host: "smtp.postmarkapp.com", Ports: []portReport{{Port: "587", err: &net.DNSError{IsNotFound: true}}}}
	reached := serverReport{Host: "mail.example.com", Ports: []portReport{{Port: "465", Open: true}}}

	for _, servers := range [][]serverReport{{unresolved}, {reached, unresolved}} {
		advice := domainReport{Servers: servers}.adviseOnPorts()
		if got := strings.Join(advice, " "); got != "This host cannot look up smtp.postmarkapp.com. Check its resolver." {
			t.Errorf("with %d servers, the advice is %q", len(servers), got)
		}
	}
}
