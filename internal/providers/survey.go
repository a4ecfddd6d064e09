package providers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// Resolver looks up MX records, as net.Resolver does. If it also has that type's LookupTXT, LookupCNAME
// and LookupSRV, Survey can find the provider behind a gateway.
type Resolver interface {
	LookupMX(ctx context.Context, domain string) ([]*net.MX, error)
}

type recordResolver interface {
	LookupTXT(ctx context.Context, name string) ([]string, error)
	LookupCNAME(ctx context.Context, name string) (string, error)
	LookupSRV(ctx context.Context, service, proto, name string) (string, []*net.SRV, error)
}

// Domain is what the DNS tells about a domain's mail. All names are in lower case, without a final dot.
type Domain struct {
	Name    string `json:"domain"`
	MX      []MX   `json:"mx"`                // the preferred one first
	Gateway string `json:"gateway,omitempty"` // the well-known gateway that has the preferred MX server

	// Mailbox is the name of the mailbox provider, for Find, or "" if the records name none or disagree.
	// It is a guess unless IsDirect is set, because a record may be left over from a former provider.
	Mailbox  string `json:"mailbox_provider,omitempty"`
	IsDirect bool   `json:"direct"` // the preferred MX server is that provider's, so there is no gateway

	Tenant string `json:"tenant,omitempty"` // at Microsoft 365, such as contoso.onmicrosoft.com
	Clues  []Clue `json:"clues,omitempty"`  // the records that name a mailbox provider
}

// MX is an MX record.
type MX struct {
	Preference uint16 `json:"preference"`
	Host       string `json:"host"`
}

// Clue is a record that names a mailbox provider.
type Clue struct {
	Provider string `json:"provider"`
	Record   string `json:"record"` // in words: "SPF includes _spf.google.com"

	weight int
	tenant string
}

// The weights of clues. A domain often lets several companies send for it, but has its mail programs read at one.
const (
	weightMaySend = 1 // SPF
	weightSigns   = 2 // DKIM, or a backup MX
	weightIsRead  = 4 // Autodiscover and SRV
)

// lookupTimeout limits all lookups for a domain together. Two of them can follow each other, and each takes over ten
// seconds behind two silent resolvers.
const lookupTimeout = 30 * time.Second

// Survey looks up the gateway and the mailbox provider of a domain. It blocks for at most 30 s. It fails, with
// advice, if the domain has no MX record, has a null MX (RFC 7505), or the resolver does not answer.
// A failure of any other lookup only leaves a clue out.
func Survey(ctx context.Context, resolver Resolver, name string) (Domain, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()

	d := Domain{Name: normalize(name)}
	var err error
	var wg sync.WaitGroup
	wg.Go(func() { d.MX, err = lookupMX(ctx, resolver, d.Name) })
	if records, ok := resolver.(recordResolver); ok {
		d.Clues = findClues(ctx, records, d.Name)
	}
	wg.Wait()
	if err != nil {
		return Domain{Name: d.Name}, err
	}

	d.conclude()
	return d, nil
}

func normalize(host string) string { return strings.ToLower(strings.TrimSuffix(host, ".")) }

func lookupMX(ctx context.Context, resolver Resolver, domain string) (found []MX, err error) {
	records, err := resolver.LookupMX(ctx, domain+".") // the dot turns the search list off
	for _, r := range records {
		if host := normalize(r.Host); host != "" {
			found = append(found, MX{r.Pref, host})
		}
	}
	slices.SortFunc(found, func(a, b MX) int {
		return cmp.Or(cmp.Compare(a.Preference, b.Preference), cmp.Compare(a.Host, b.Host))
	})

	dns, isDNS := errors.AsType[*net.DNSError](err)
	switch {
	case len(found) > 0:
		return found, nil
	case len(records) > 0:
		return nil, fmt.Errorf("%s takes no mail: its MX record says so (RFC 7505). Give the domain of your mail addresses",
			domain)
	case err == nil, isDNS && dns.IsNotFound:
		return nil, fmt.Errorf("%s does not exist, or has no MX record. "+
			"Check the spelling: it is the part after the @ of your mail addresses", domain)
	}
	return nil, fmt.Errorf("the DNS gives no answer for the MX records of %s. "+
		"Check this host's resolver, and the domain's name servers", domain)
}

// conclude names the gateway, the mailbox provider and the tenant from the records.
func (d *Domain) conclude() {
	preferred := d.MX[0].Host
	d.Gateway, _ = FindGateway(preferred)

	for _, mx := range d.MX[1:] {
		clues := clueOfHost(mx.Host, "a backup MX server is", weightSigns)
		if clues != nil && clues[0].Provider != findMailboxProvider(preferred) {
			d.Clues = append(d.Clues, clues...)
			break
		}
	}

	d.Mailbox = findMailboxProvider(preferred)
	if d.Mailbox == "" && d.Gateway == "" {
		d.Mailbox = findMailboxProvider(d.Name) // yahoo.com has its MX servers in another domain
	}
	d.IsDirect = d.Mailbox != ""
	if !d.IsDirect {
		d.Mailbox = likeliestProvider(d.Clues)
	}

	if d.Mailbox == Microsoft.Name {
		d.Tenant = findTenant(d.Name)
		for _, clue := range d.Clues {
			d.Tenant = cmp.Or(d.Tenant, clue.tenant)
		}
	}
}

// findMailboxProvider returns the name of the mailbox provider to which a host belongs, or "".
func findMailboxProvider(host string) string {
	if p, _ := Find(host); !p.IsRelay() && strings.Contains(host, ".") {
		return p.Name
	}
	return ""
}

// likeliestProvider returns the provider whose clues weigh most, or "" after a tie.
func likeliestProvider(clues []Clue) (name string) {
	weights := map[string]int{}
	for _, clue := range clues {
		weights[clue.Provider] += clue.weight
	}

	most := 0
	for provider, weight := range weights {
		switch {
		case weight > most:
			name, most = provider, weight
		case weight == most:
			name = ""
		}
	}
	return name
}

// findClues makes all lookups at once, and returns their clues in a fixed order.
func findClues(ctx context.Context, r recordResolver, domain string) []Clue {
	lookups := []func() []Clue{
		func() []Clue { return cluesOfAutodiscover(ctx, r, domain) },
		func() []Clue { return cluesOfSRV(ctx, r, "imaps", domain) }, // RFC 6186
		func() []Clue { return cluesOfSRV(ctx, r, "autodiscover", domain) },
		func() []Clue { return cluesOfMicrosoftDKIM(ctx, r, domain) },
		func() []Clue { return cluesOfGoogleDKIM(ctx, r, domain) },
		func() []Clue { return cluesOfSPF(ctx, r, domain) },
	}

	found := make([][]Clue, len(lookups))
	var wg sync.WaitGroup
	for i, lookup := range lookups {
		wg.Go(func() { found[i] = lookup() })
	}
	wg.Wait()
	return slices.Concat(found...)
}

// hostPattern keeps the control characters that a TXT record may hold away from the terminal.
var hostPattern = regexp.MustCompile(`^[a-z0-9_.-]+$`)

// clueOfHost returns one clue if the host belongs to a mailbox provider, and else none.
func clueOfHost(host, record string, weight int) []Clue {
	host = normalize(host)
	provider := findMailboxProvider(host)
	if provider == "" || !hostPattern.MatchString(host) {
		return nil
	}
	return []Clue{{Provider: provider, Record: record + " " + host, weight: weight}}
}

func cluesOfAutodiscover(ctx context.Context, r recordResolver, domain string) []Clue {
	target, _ := r.LookupCNAME(ctx, "autodiscover."+domain+".")
	return clueOfHost(target, "autodiscover points to", weightIsRead)
}

func cluesOfSRV(ctx context.Context, r recordResolver, service, domain string) []Clue {
	_, records, _ := r.LookupSRV(ctx, service, "tcp", domain+".")
	if len(records) == 0 {
		return nil
	}
	return clueOfHost(records[0].Target, "the SRV record _"+service+"._tcp points to", weightIsRead)
}

// tenantPattern matches a tenant's own domain, and the targets of Microsoft's DKIM records. Those end in
// TENANT.onmicrosoft.com, or for domains added since May 2025 in TENANT.X-v1.dkim.mail.microsoft.
var tenantPattern = regexp.MustCompile(
	`(?:^|\._domainkey\.)([a-z0-9-]+)\.(?:onmicrosoft\.com|[a-z0-9]+-v\d+\.dkim\.mail\.microsoft)$`)

func findTenant(host string) string {
	if match := tenantPattern.FindStringSubmatch(host); match != nil {
		return match[1] + ".onmicrosoft.com"
	}
	return ""
}

func cluesOfMicrosoftDKIM(ctx context.Context, r recordResolver, domain string) []Clue {
	for _, selector := range []string{"selector1", "selector2"} {
		target, _ := r.LookupCNAME(ctx, selector+"._domainkey."+domain+".")
		if tenant := findTenant(normalize(target)); tenant != "" {
			record := "the DKIM key " + selector + " belongs to " + tenant
			return []Clue{{Provider: Microsoft.Name, Record: record, weight: weightSigns, tenant: tenant}}
		}
	}
	return nil
}

func cluesOfGoogleDKIM(ctx context.Context, r recordResolver, domain string) []Clue {
	records, _ := r.LookupTXT(ctx, "google._domainkey."+domain+".")
	hasKey := func(record string) bool { return strings.Contains(record, "p=M") } // a wildcard record has none
	if !slices.ContainsFunc(records, hasKey) {
		return nil
	}
	return []Clue{{Provider: Google.Name, Record: "there is a DKIM key named google", weight: weightSigns}}
}

// cluesOfSPF reads the domain's own record (RFC 7208 sections 5.2 and 6.1), and not those that it includes.
func cluesOfSPF(ctx context.Context, r recordResolver, domain string) (clues []Clue) {
	records, _ := r.LookupTXT(ctx, domain+".")
	for _, record := range records {
		terms, isSPF := strings.CutPrefix(strings.ToLower(record), "v=spf1 ")
		if !isSPF {
			continue
		}

		for term := range strings.FieldsSeq(terms) {
			for _, prefix := range []string{"include:", "+include:", "redirect="} {
				if host, found := strings.CutPrefix(term, prefix); found {
					clues = append(clues, clueOfHost(host, "SPF includes", weightMaySend)...)
				}
			}
		}
	}
	return slices.CompactFunc(clues, func(a, b Clue) bool { return a.Provider == b.Provider })
}
