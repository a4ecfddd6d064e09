package cluster

import (
	"fmt"
	"strings"
)

// MaxCustomers is how many further domains the tenant has behind the gateway. Each has one user of its name.
const MaxCustomers = 500

// Customer returns the name of a customer's account and user, counted from 1: "c007".
func Customer(i int) string { return fmt.Sprintf("c%03d", i) }

// CustomerDomain returns a customer's domain: "c007.test".
func CustomerDomain(i int) string { return Customer(i) + ".test" }

func customerDomains() (domains []string) {
	for i := 1; i <= MaxCustomers; i++ {
		domains = append(domains, CustomerDomain(i))
	}
	return domains
}

// CustomersFile returns File with the domains of n customers in place of Domain.
func CustomersFile(n int) string {
	var accounts, domains strings.Builder
	for i := 1; i <= n; i++ {
		fmt.Fprintf(&accounts, "  %s: {username: %[1]s@%s, smtp: %s, imap: %[3]s}\n", Customer(i), CustomerDomain(i), tenantHost)
		fmt.Fprintf(&domains, "  %s: {account: %s, outside: [outside-1, outside-2], gateway: acme}\n", CustomerDomain(i), Customer(i))
	}

	var file strings.Builder
	for line := range strings.Lines(File) {
		switch {
		case strings.HasPrefix(line, "  inside:"):
			file.WriteString(accounts.String())
		case strings.HasPrefix(line, "  "+Domain+":"):
			file.WriteString(domains.String())
		default:
			file.WriteString(line)
		}
	}
	return file.String()
}
