//go:build !race

package cluster

import (
	"fmt"
	"strings"
	"time"

	"mailquorum/tests/fake/mailsim"
)

// ownServersFile returns File with n customers that each have their own server, and share one outside mailbox.
func ownServersFile(n int) string {
	file := strings.ReplaceAll(CustomersFile(n), "[outside-1, outside-2], gateway: acme", "[outside-1]")
	for i := 1; i <= n; i++ {
		file = edited(file, customerAddress(i)+", smtp: mail.tenant.test, imap: mail.tenant.test",
			fmt.Sprintf("canary@%s, smtp: mail.%[1]s, imap: mail.%[1]s", CustomerDomain(i)))
	}
	return file
}

// startOwnServers starts the mail servers of the first n customers.
func (b *bubble) startOwnServers(n int) (servers []*Server) {
	for i := 1; i <= n; i++ {
		domain := CustomerDomain(i)
		server, err := b.startServer("mail."+domain, mailsim.Relay{}, []string{domain}, time.Second)
		b.must(err)
		b.DNS.SetMX(domain, "mail."+domain)
		servers = append(servers, server)
	}
	return servers
}

// cutFromAllButPeers lets the hosts of some regions reach only the monitor's other hosts.
func (b *bubble) cutFromAllButPeers(regions []string, customers int) {
	hosts := []string{"control-1.test", "control-2.test", "control-3.test", "mail.outside-1.test"}
	for i := 1; i <= customers; i++ {
		hosts = append(hosts, "mail."+CustomerDomain(i))
	}
	for _, region := range regions {
		for _, host := range hosts {
			b.Network.Cut(b.Hosts[region].Name, host, true)
		}
	}
}

// wantAlertsAfter waits, and checks how many alerts the pager has got since the start.
func (b *bubble) wantAlertsAfter(d time.Duration, n int) {
	b.Helper()
	time.Sleep(d)

	alerts := b.Pager.Incidents()
	for _, a := range alerts {
		b.Log(a.Opened.UTC().Format(time.TimeOnly), a.Summary)
	}
	if len(alerts) != n {
		b.Errorf("the pager got %d alerts, want %d", len(alerts), n)
	}
}
