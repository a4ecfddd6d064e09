package config

import (
	"cmp"
	"crypto/tls"
	"net"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/roster"
)

// RegionsAccount stands for the monitor's own hosts in a domain's list of outside accounts. An account of
// that name takes precedence.
const RegionsAccount = "regions"

// DefaultReceiverListen is where a host listens for canaries unless the file says otherwise.
const DefaultReceiverListen = ":25"

// receiverSecret holds the certificate for STARTTLS. With ".REGION" appended, it is that of one region.
const receiverSecret = "receiver"

// Receiver is a host's own mail server, which receives its outbound test messages and nothing else. It runs only if
// a domain lists regions under outside. The optional secret receiver.REGION, or else receiver, holds its
// certificate, chain and key as PEM. Without one it offers STARTTLS with a self-signed certificate.
type Receiver struct {
	// Name is the host's public name in the DNS, at which it gets mail. Each region needs its own. A region without one
	// does not monitor outbound mail. Default: the host in the region's address.
	Name string `yaml:"name,omitempty"`

	// Listen is the host:port at which it listens, if NAT forwards port 25 to another port. Default: the top-level
	// setting, or else port 25 on all interfaces.
	Listen string `yaml:"listen,omitempty"`
}

// UsesRegions reports whether the monitor's own hosts receive the outbound canaries of some domain.
func (f *File) UsesRegions() bool { return f.isRegions(RegionsAccount) }

func (f *File) isRegions(account string) bool {
	return f.Accounts[account] != nil && f.Accounts[account].IsRegions
}

// checkReceivers adds the account that stands for the regions, if a domain asks for it, and gives each region
// its public name.
func (c checker) checkReceivers() {
	var asking string // where the first domain names the regions
	for _, name := range slices.Backward(sortedNames(c.f.Domains)) {
		if i := slices.Index(c.f.Domains[name].Outside, RegionsAccount); i >= 0 {
			asking = index(entry("domains", name)+".outside", i)
		}
	}
	if asking == "" || c.f.Accounts[RegionsAccount] != nil {
		c.warnOfUnusedReceivers()
		return
	}

	if c.f.Accounts == nil {
		c.f.Accounts = map[string]*Account{}
	}
	c.f.Accounts[RegionsAccount] = &Account{Provider: RegionsAccount, IsRegions: true}
	c.checkListenAddress("receiver.listen", c.f.Receiver.Listen)
	c.f.Receiver.Listen = cmp.Or(c.f.Receiver.Listen, DefaultReceiverListen)

	if c.f.IsAlone() {
		if c.f.Receiver.Name == "" {
			c.errorf(asking,
				"this host needs a public name to receive mail: add a line such as `receiver: {name: mon1.example.net}`")
			return
		}
		c.checkReceiver("receiver", "receiver.name", &c.f.Receiver, c.f.HTTP.Listen)
		return
	}

	c.checkRegionReceivers()

	// The line of a host that was alone may stay, if its region has that name.
	formerName := strings.ToLower(strings.TrimSuffix(c.f.Receiver.Name, "."))
	if c.has("receiver.name") && !slices.Contains(c.f.receiverNames(), formerName) {
		c.errorf("receiver.name",
			"each region needs a name of its own: move this line under its region, or make this name the region's address")
	}
	if len(c.f.receivingRegions()) == 0 {
		c.errorf(asking, "no region can receive mail: give those that send test messages an address, "+
			"or a line such as `receiver: {name: mon1.example.net}`")
	}
}

func (c checker) checkRegionReceivers() {
	owners := map[string]string{} // regions by public name
	for _, region := range c.f.Voters(&Service{}) {
		at := entry("regions", region)
		g := c.f.Regions[region]
		nameAt := at + ".receiver.name"
		if g.Receiver.Name == "" {
			nameAt = at + ".address"
			g.Receiver.Name = hostOf(g.Address)
		}
		if g.Receiver.Name == "" {
			continue
		}

		c.checkListenAddress(at+".receiver.listen", g.Receiver.Listen)
		g.Receiver.Listen = cmp.Or(g.Receiver.Listen, c.f.Receiver.Listen)
		c.checkReceiver(at+".receiver", nameAt, &g.Receiver, g.Listen, g.MeshListen)
		if other := owners[g.Receiver.Name]; other != "" {
			c.errorf(nameAt, "%s receives mail at %s already: give each region its own receiver.name", other, g.Receiver.Name)
		}
		owners[g.Receiver.Name] = region
	}
}

// privateSuffixes end the names that the public DNS never has (RFC 6761, RFC 6762, RFC 8375).
var privateSuffixes = []string{".localhost", ".localdomain", ".local", ".internal", ".invalid", ".lan", ".home.arpa"}

// checkReceiver checks what can be known of a receiver without the DNS. taken lists the host's other listeners.
func (c checker) checkReceiver(at, nameAt string, r *Receiver, taken ...string) {
	r.Name = strings.ToLower(strings.TrimSuffix(r.Name, "."))
	isPrivate := func(suffix string) bool { return strings.HasSuffix(r.Name, suffix) }
	const advice = "give this host a public name, as in `receiver: {name: mon1.example.net}`"

	switch {
	case net.ParseIP(r.Name) != nil:
		c.errorf(nameAt, "mail cannot be addressed to the IP address %s: %s", r.Name, advice)
	case !validDomain(r.Name):
		c.errorf(nameAt, "%s is not a host name: %s", quote(r.Name), advice)
	case !strings.Contains(r.Name, ".") || slices.ContainsFunc(privateSuffixes, isPrivate):
		c.errorf(nameAt, "mail servers on the internet cannot find %s: %s", r.Name, advice)
	case c.f.Domains[r.Name] != nil:
		c.errorf(nameAt, "mail to %s goes to the domain that you monitor, and not to this host: %s", r.Name, advice)
	}

	for _, l := range c.f.HTTP.furtherListeners() {
		taken = append(taken, l.address)
	}
	if slices.ContainsFunc(taken, func(address string) bool { return listenersClash(r.Listen, address) }) {
		c.errorf(at+".listen", "this host listens on that port already: choose another")
	}
}

func (c checker) warnOfUnusedReceivers() {
	paths := []string{"receiver"}
	for _, region := range sortedNames(c.f.Regions) {
		paths = append(paths, entry("regions", region)+".receiver")
	}
	if i := slices.IndexFunc(paths, c.has); i >= 0 {
		c.warnf(paths[i], "receiver has no effect, and port 25 stays closed: add regions to the outside accounts of a domain")
	}
}

// receivingRegions returns the sorted names of the regions that send canaries and have a public name.
func (f *File) receivingRegions() []string {
	return slices.DeleteFunc(f.Voters(&Service{}), func(name string) bool { return f.Region(name).Receiver.Name == "" })
}

// receiverNames returns the public names of those regions.
func (f *File) receiverNames() (names []string) {
	for _, region := range f.receivingRegions() {
		names = append(names, f.Region(region).Receiver.Name)
	}
	return names
}

// regionsWatching returns Service.Regions for a direction of a domain. Only a region that can receive mail can
// watch the mail to the regions.
func (f *File) regionsWatching(d *Domain, direction roster.Direction) []string {
	isToRegions := direction == roster.Outbound && slices.ContainsFunc(d.Outside, f.isRegions)
	if receiving := f.receivingRegions(); isToRegions && len(receiving) < len(f.Voters(&Service{})) {
		return receiving
	}
	return nil
}

// loadReceiver completes the account that stands for the regions with what is this region's own.
func (l loader) loadReceiver(a *NodeAccount) {
	a.Receiver = l.node.Region.Receiver
	a.TLS = &tls.Config{MinVersion: tls.VersionTLS12}

	need := Need{
		Name:        receiverSecret + "." + l.node.Name,
		Servers:     "this host's mail server",
		IsOptional:  true,
		IsMultiline: true,
	}
	s := l.readSecret("receiver", need)
	if s.Empty() {
		need.Name = receiverSecret
		s = l.readSecret("receiver", need)
	}
	if s.Empty() {
		return
	}

	cert, err := tls.X509KeyPair([]byte(s.RevealValue()), []byte(s.RevealValue()))
	switch {
	case err != nil:
		l.errorf("receiver", "the secret %s must hold a certificate and its key: %s", need.Name, err)
		return
	case time.Now().After(cert.Leaf.NotAfter):
		l.warnf("receiver", "the certificate in the secret %s expired on %s: renew it",
			need.Name, cert.Leaf.NotAfter.UTC().Format(time.DateOnly))
	case cert.Leaf.VerifyHostname(a.Receiver.Name) != nil:
		l.warnf("receiver", "the certificate in the secret %s is not for %s: senders that verify it will not deliver",
			need.Name, a.Receiver.Name)
	case time.Until(cert.Leaf.NotAfter) < CertificateWarning:
		l.warnf("receiver", "the certificate in the secret %s expires on %s: renew it",
			need.Name, cert.Leaf.NotAfter.UTC().Format(time.DateOnly))
	}
	a.SecretName = need.Name
	a.TLS.Certificates = []tls.Certificate{cert}
}
