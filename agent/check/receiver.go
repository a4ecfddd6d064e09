package check

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"mailquorum/agent"
	"mailquorum/internal/roster"
	"mailquorum/probes"
	"mailquorum/probes/reader"
	"mailquorum/probes/smtp"
)

// ControlRoutes returns a route from each outside sender to this host's receiver, if the options have one. The daemon
// sends such control canaries when mail is in doubt. If they cannot arrive, it cannot confirm that outbound mail is
// down.
func (o Options) ControlRoutes() (controls []agent.Route) {
	i := slices.IndexFunc(o.Mailboxes, func(m reader.Config) bool { return m.Protocol == probes.Receiver })
	if i < 0 {
		return nil
	}

	for _, r := range o.Routes {
		for _, path := range o.Paths {
			way, isOnPath := path.Route(r.Name)
			if !isOnPath || !path.HasControl || path.Direction != roster.Inbound {
				continue
			}

			r.Name = "control-from-" + path.Providers[way.Crosses[0]].Name
			r.Mailbox = o.Mailboxes[i].Name
			if !slices.ContainsFunc(controls, func(other agent.Route) bool { return other.Name == r.Name }) {
				controls = append(controls, r)
			}
		}
	}
	return controls
}

// Name is what the DNS says about the public name at which a host receives canaries.
type Name struct {
	Host    string
	Record  string // a sentence with the MX record to publish, or that none is needed
	Problem string // why mail to the name cannot reach this host; "": no reason is known
	Hint    string // what to do about the problem
}

const hintPort25 = "allow incoming connections to TCP port 25 from anywhere, " +
	"in this host's firewall and in the cloud's (its security group)"

// InspectName looks up where mail to a host's public name goes (RFC 5321 section 5.1). alias is another name or
// an IP address of that host, or "". A failing resolver shows no problem. Each lookup has probes.ConnectTimeout,
// and the first that fails is the last.
func InspectName(ctx context.Context, resolver smtp.Resolver, host, alias string) Name {
	isUnsure := false
	noteError := func(err error) {
		failure, ok := errors.AsType[*net.DNSError](err)
		isUnsure = isUnsure || err != nil && !(ok && failure.IsNotFound)
	}
	lookUp := func(name string) []string {
		if net.ParseIP(name) != nil {
			return []string{name}
		}
		if isUnsure {
			return nil
		}

		ctx, cancel := context.WithTimeout(ctx, probes.ConnectTimeout)
		defer cancel()
		addresses, err := resolver.LookupHost(ctx, strings.TrimSuffix(name, ".")+".")
		noteError(err)
		return addresses
	}

	limited, cancel := context.WithTimeout(ctx, probes.ConnectTimeout)
	defer cancel()
	records, err := resolver.LookupMX(limited, host+".")
	noteError(err)
	f := nameFacts{host: host, target: host, own: lookUp(host)}
	f.reached = f.own
	if alias != "" && alias != host {
		if len(f.own) == 0 && net.ParseIP(alias) == nil {
			f.target = alias
		}
		f.own = slices.Concat(f.own, lookUp(alias))
	}

	if len(records) > 0 {
		f.hasMX = true
		f.reached = nil
	}
	for _, mx := range records {
		server := strings.ToLower(strings.TrimSuffix(mx.Host, "."))
		if server == "" {
			f.hasNullMX = true
			continue
		}

		addresses := lookUp(server)
		f.reached = append(f.reached, addresses...)
		isOwn := server == host || server == alias ||
			slices.ContainsFunc(addresses, func(a string) bool { return slices.Contains(f.own, a) })
		if !isOwn {
			f.otherServer = probes.Clean(server)
		}
	}

	if isUnsure {
		return Name{
			Host:   host,
			Record: "The DNS gave no clear answer about " + host + ". Its MX record should be: " + f.record(),
		}
	}
	return f.judge()
}

// nameFacts are the answers of the DNS about a public name.
type nameFacts struct {
	host        string
	target      string   // that its MX record should name
	own         []string // addresses of this host
	reached     []string // addresses to which its mail goes
	hasMX       bool
	hasNullMX   bool   // RFC 7505
	otherServer string // an MX server that is not this host, or ""
}

func (f nameFacts) record() string { return f.host + ". IN MX 10 " + f.target + "." }

func (f nameFacts) judge() Name {
	n := Name{Host: f.host, Record: "The MX record to publish for this host is: " + f.record()}
	switch {
	case f.hasNullMX:
		n.Problem = f.host + " has a null MX record, which says that it receives no mail"
		n.Hint = "replace that record by: " + f.record()
	case f.otherServer != "":
		n.Problem = fmt.Sprintf("the MX record of %s leads to %s, and not to this host", f.host, f.otherServer)
		n.Hint = "make this its only MX record, which also overrides a wildcard: " + f.record()
	case len(f.reached) == 0 && f.target != f.host && len(f.own) > 0:
		n.Problem = f.host + " has neither an address nor an MX record"
		n.Hint = "publish this record: " + f.record()
	case len(f.reached) == 0:
		n.Problem = f.host + " has no address in the DNS"
		n.Hint = "publish an A record for " + f.target +
			" with this host's public address, or set receiver.name to a name that has one"
	case !slices.ContainsFunc(f.reached, isPublic):
		n.Problem = fmt.Sprintf("%s has only private addresses (%s), which mail servers on the internet cannot reach",
			f.host, strings.Join(f.reached, ", "))
		n.Hint = "set receiver.name to a name with this host's public address. " +
			"If only /etc/hosts or an internal DNS server gives this answer, " + hintPort25
	case f.hasMX:
		n.Record = "The MX record of " + f.host + " leads to this host."
	}

	if !f.hasMX && f.target == f.host && len(f.reached) > 0 {
		n.Record = "" // its address is enough (RFC 5321 section 5.1)
	}
	return n
}

// sharedAddresses are those of carrier-grade NAT (RFC 6598), which Tailscale uses too.
var sharedAddresses = netip.MustParsePrefix("100.64.0.0/10")

func isPublic(address string) bool {
	a, err := netip.ParseAddr(address)
	return err == nil && a.IsGlobalUnicast() && !a.IsPrivate() && !sharedAddresses.Contains(a.Unmap())
}

// Explain adds the name's record to the result of a route to this host. If the canary was sent and has not
// arrived, it also says why that may be. A delivered canary overrules the DNS, which may look different from here.
func (n Name) Explain(r *Result) {
	r.MX = n.Record
	isLostOrReturned := r.Stage == probes.StageTransit && r.Outcome != probes.Unknown
	isRecipientRefused := r.Stage == probes.StageEnvelope && r.Outcome == probes.Failed
	if !isLostOrReturned && !isRecipientRefused {
		return
	}

	switch {
	case len(r.Clues) > 0: // they say more than the DNS, which may look different from here
	case n.Problem != "":
		r.Error += "; " + n.Problem
		r.Hint = n.Hint
	case r.Outcome == probes.Lost:
		r.Hint = hintPort25 + ". Some clouds open that port only on request. Check that " + n.Host +
			" has this host's public address. If all that is so, a server on the way may hold the mail: " +
			"use --deadline to wait longer"
	}
}
