package setup

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/rogpeppe/go-internal/diff"

	"mailquorum/internal/api"
	"mailquorum/internal/cluster/bundle"
	"mailquorum/internal/config"
	"mailquorum/internal/roster"
	"mailquorum/internal/secret"
)

// Previous is a version with the secrets that its signer can read. The zero value means that there is none.
type Previous struct {
	bundle  *bundle.Bundle
	secrets bundle.Secrets
}

// OpenPrevious opens a version, which may be nil, with the first of the keys that can read a secret of it.
func OpenPrevious(b *bundle.Bundle, keys ...roster.PrivateKey) Previous {
	p := Previous{bundle: b}
	if b == nil {
		return p
	}

	for _, key := range keys {
		if !key.IsZero() && len(p.secrets) == 0 {
			p.secrets, _ = b.Unseal(key) // a secret that cannot be read counts as changed
		}
	}
	return p
}

// WriteDifference shows how a draft differs from the version, and never a secret's value.
func (p Previous) WriteDifference(w io.Writer, d *Draft) {
	if p.bundle == nil {
		return
	}

	oldName := fmt.Sprint("version ", p.bundle.Version)
	if changes := diff.Diff(oldName, p.bundle.File, d.File.Path, d.File.Text); changes != nil {
		_, changes, _ = bytes.Cut(changes, []byte("\n")) // a line for patch(1)
		fmt.Fprintf(w, "%s\n", changes)
	}

	isSameSecret := func(a, b secret.Secret) bool { return a.RevealValue() == b.RevealValue() }
	writeChanges(w, "secret", p.secrets, d.Secrets, isSameSecret)
	writeChanges(w, "ca_file", p.bundle.Certificates, d.Certificates, bytes.Equal)

	before := map[string]string{}
	for _, s := range p.bundle.Roster.Services {
		before[s.Name] = s.Provider + s.Digest
	}
	after := map[string]string{}
	for _, s := range d.File.Services {
		after[s.Name] = s.Provider + d.File.RosterService(s).Digest
	}
	writeChanges(w, "service", before, after, func(a, b string) bool { return a == b })

	p.writeIntervalChanges(w, d.File)
}

func (p Previous) writeIntervalChanges(w io.Writer, f *config.File) {
	var changes []string
	for _, s := range f.Services {
		was, existed := p.bundle.Roster.Service(s.Name)
		if existed && was.Interval != s.Interval {
			before := p.bundle.Roster.IntervalOf(s.Name)
			changes = append(changes, fmt.Sprintf("the interval of %s changes from %v to %v", s.Name, before, s.Interval))
		}
	}

	for _, change := range api.Shorten(changes, "the intervals of %d more services change") {
		fmt.Fprintln(w, change)
	}
}

func writeChanges[T any](w io.Writer, kind string, before, after map[string]T, equal func(a, b T) bool) {
	names := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(after))
	slices.Sort(names)

	for _, name := range slices.Compact(names) {
		was, existed := before[name]
		is, exists := after[name]
		switch {
		case !existed:
			fmt.Fprintf(w, "%s %s is new\n", kind, name)
		case !exists:
			fmt.Fprintf(w, "%s %s is removed\n", kind, name)
		case !equal(was, is):
			fmt.Fprintf(w, "%s %s has changed\n", kind, name)
		}
	}
}

// Trial is the routes to try with the logins of one region.
type Trial struct {
	Node   *config.Node
	Routes []string
	New    []string // those of the routes whose mail was not monitored before, and so cannot raise an alert yet
}

// ChangedRoutes returns the routes whose settings, logins or secrets the version did not have. A route
// that several regions use alike appears once.
func (p Previous) ChangedRoutes(d *Draft) (trials []Trial) {
	known := p.routeFingerprints()
	for _, region := range d.Regions() {
		t := Trial{Node: d.Nodes[region]}
		for _, r := range t.Node.Routes {
			if r.Variant.IsContent { // a sandbox takes minutes
				continue
			}

			if f := fingerprint(t.Node, r, d.Secrets, d.Certificates); !known[f] {
				known[f] = true
				t.Routes = append(t.Routes, r.Name)
				if p.bundle == nil || p.bundle.Roster.ServiceIndex(r.Service) < 0 {
					t.New = append(t.New, r.Name)
				}
			}
		}
		if len(t.Routes) > 0 {
			trials = append(trials, t)
		}
	}
	return trials
}

func (p Previous) routeFingerprints() map[[32]byte]bool {
	known := map[[32]byte]bool{}
	if p.bundle == nil {
		return known
	}

	f, err := ParseBundle(p.bundle)
	if err != nil {
		return known
	}

	for _, region := range f.RegionNames("") {
		n, err := f.Load(region, config.NoSecrets{})
		if err != nil {
			continue
		}
		for _, r := range n.Routes {
			known[fingerprint(n, r, p.secrets, p.bundle.Certificates)] = true
		}
	}
	return known
}

// fingerprint covers all that decides whether a route's canary arrives, apart from hosts' own secrets.
func fingerprint(n *config.Node, r config.NodeRoute, secrets bundle.Secrets, certificates map[string][]byte) [32]byte {
	route := r.Route
	route.Audience = config.Audience{}
	route.Provider = ""
	route.Regions = nil
	route.Pace = roster.Route{}

	parts := []any{route}
	for _, s := range n.File.Services {
		if _, isOnPath := s.Path.Route(r.Name); isOnPath { // its canary shows whether mail crosses that gateway
			parts = append(parts, s.Path.List(s.Path.Crossed()&s.Path.OfKind(roster.Gateway)))
		}
	}

	owners := []string{r.Name}
	accounts := []string{r.From, r.To}
	if r.Variant.Mailbox > 0 { // one canary shows that a further mailbox works, and other routes show that for the senders
		parts = []any{r.Service}
		accounts = []string{r.To}
	}

	for _, name := range accounts {
		a := n.Accounts[name]
		account := a.Account
		account.Logins = nil
		parts = append(parts, account, certificates[a.CAFile], secrets[a.SecretName].RevealValue())
		owners = append(owners, name)
	}

	for _, owner := range owners {
		for _, suffix := range config.RouteSecretSuffixes {
			parts = append(parts, secrets[owner+suffix].RevealValue())
		}
	}

	encoded, _ := json.Marshal(parts) // plain data cannot fail
	return sha256.Sum256(encoded)
}
