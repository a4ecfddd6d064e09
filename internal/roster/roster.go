// Package roster defines a cluster: its regions, its nodes with their public keys, and the services
// that they vote on. Nobody writes a roster: package setup derives it from the configuration. Every
// quorum counts the configured regions, never the ones that are alive.
package roster

import (
	"bytes"
	"cmp"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Size limits.
const (
	MaxRegions  = 21
	MaxServices = 1500 // 500 domains with outside accounts
	MaxName     = 64   // characters
)

// nameRule keeps names safe in keys, labels, headers and addresses.
var nameRule = regexp.MustCompile(`^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$`)

// ValidName reports whether s can name a cluster, region, service or route:
// 1 to MaxName characters of a-z, 0-9, dot and hyphen, first and last alphanumeric.
func ValidName(s string) bool { return len(s) <= MaxName && nameRule.MatchString(s) }

// Roster is the configured membership, the same on all nodes. Reports carry its hash, and nodes
// ignore reports with another hash.
type Roster struct {
	Cluster  string    `json:"cluster"` // name of this monitor, part of every alert key
	Version  uint64    `json:"version"` // of the configuration that last changed the roster
	Regions  []Region  `json:"regions"` // the vantage points
	Services []Service `json:"services"`
	Nodes    []Node    `json:"nodes"`
	Timing   Timing    `json:"timing"`

	// Earlier returns the earlier version with that hash, or nil. The function itself may be nil.
	Earlier func(hash [8]byte) *Roster `json:"-"`

	// Decode sets these.
	signedHash   [8]byte
	serviceIndex map[string]int
}

// Encode returns the roster as JSON.
func (r *Roster) Encode() []byte {
	b, err := json.Marshal(r)
	if err != nil {
		panic("roster: " + err.Error()) // plain data only
	}
	return b
}

// Decode reverses Encode. It skips the fields of later releases, but the roster's hash covers
// them, so that all releases agree on it. The caller must not change the result.
func Decode(text []byte) (*Roster, error) {
	r := &Roster{signedHash: HashOf(text)}
	if err := json.Unmarshal(text, r); err != nil {
		return nil, fmt.Errorf("decoding a roster: %w", err)
	}

	for _, n := range r.Nodes {
		if len(n.Key) != ed25519.PublicKeySize {
			return nil, fmt.Errorf("decoding a roster: node %q has no key", n.Name)
		}
	}

	r.IndexServices()
	return r, nil
}

// IndexServices speeds up the search for a service by its name. Afterwards, Services may only be appended to.
func (r *Roster) IndexServices() {
	r.serviceIndex = make(map[string]int, len(r.Services))
	for i, s := range r.Services {
		r.serviceIndex[s.Name] = i
	}
}

// Hash identifies the roster's content.
func (r *Roster) Hash() [8]byte {
	if r.signedHash != [8]byte{} {
		return r.signedHash
	}
	return HashOf(r.Encode())
}

// HashOf returns the hash of an encoded roster.
func HashOf(text []byte) [8]byte {
	sum := sha256.Sum256(text)
	return [8]byte(sum[:8])
}

// Region is a vantage point. Regions vote, agents do not.
type Region struct {
	Name   string `json:"name"`
	Domain string `json:"domain,omitempty"` // failure domain (cloud, network); default: the region's name
}

// Service is one direction of a domain's mail, or a single route.
type Service struct {
	Name string `json:"name"`

	// Provider is part of every alert key. Services of one provider share their incidents and SLA terms.
	Provider string `json:"provider"`

	Regions []string `json:"regions,omitempty"` // the regions that vote on it; default: all regions

	// Interval is the time between its scheduled canaries. Regions and Routes take turns.
	Interval time.Duration `json:"interval,omitempty"`
	Routes   []Route       `json:"routes,omitempty"` // in the order of Path.Routes

	// Mailboxes has the addresses among which its scheduled canaries take turns, if there are several.
	Mailboxes []string `json:"mailboxes,omitempty"`

	// ContentInterval is the time between its content canaries, which have a schedule of their own. 0: it has none.
	ContentInterval time.Duration `json:"content_interval,omitempty"`

	// For is how long its mail must be blocked before that alerts. Slow is the delay that is worth a
	// ticket once it has lasted for Timing.Degraded. With 0, people are told as soon as the incident opens.
	For  time.Duration `json:"for,omitempty"`
	Slow time.Duration `json:"slow,omitempty"`

	// Path is the way of its mail. Nil: it is a single route, and its Provider answers for all of that.
	Path *Path `json:"path,omitempty"`

	// Digest identifies its routes with their servers and addresses. A node that runs an earlier
	// configuration votes only on the services whose digest has not changed since.
	Digest string `json:"digest,omitempty"`

	// Credentials holds each region's credential domain. Regions that share a login of the
	// service's routes are in the same one, and so are all that it does not list.
	Credentials map[string]string `json:"credentials,omitempty"`
}

// IsOf reports whether people mean the service by a name: its own, or that of its domain.
func (s Service) IsOf(name string) bool {
	isItsDomain := s.Path != nil && strings.EqualFold(s.Path.Domain, name)
	return isItsDomain || strings.EqualFold(s.Name, name)
}

// FindServices returns the names of the services that people mean by a name, in any case of letters, or nil. The name
// is that of a service or a domain, or else that of a gateway or mailbox provider, which stands for all mail that
// passes through it. It reads only the Name, Provider and Path of each service.
func FindServices(all []Service, name string) (found []string) {
	isOwnName := slices.ContainsFunc(all, func(s Service) bool { return s.IsOf(name) })
	for _, s := range all {
		if s.IsOf(name) || !isOwnName && s.passesThrough(name) {
			found = append(found, s.Name)
		}
	}
	return found
}

// passesThrough reports whether the gateway or mailbox provider of that name carries the service's mail.
func (s Service) passesThrough(provider string) bool {
	if s.Path == nil {
		return strings.EqualFold(s.Provider, provider)
	}
	isMeant := func(p Provider) bool { return p.OwesSLA() && strings.EqualFold(p.Name, provider) }
	return s.Path.Crossed()&s.Path.Select(isMeant) != 0
}

// Role names the jobs of a node.
type Role string

// The roles of a node.
const (
	Agent       Role = "agent"
	Coordinator Role = "coordinator"
	Both        Role = "both" // agent and coordinator in one process
)

// Includes reports whether a node with this role has that job.
func (r Role) Includes(job Role) bool { return r == job || r == Both }

// IsAgent reports whether the node sends canaries.
func (n Node) IsAgent() bool { return n.Role.Includes(Agent) }

// IsCoordinator reports whether the node counts votes and alerts.
func (n Node) IsCoordinator() bool { return n.Role.Includes(Coordinator) }

// Node is one process on one host. A host joins in three versions of the roster:
//
//	invited   Joining, with the Key of its invitation, which Expires; it has no Role and no secrets
//	on trial  Joining, with its own key as Next; it gets its secrets, and an agent sends canaries
//	admitted  its own Key, its whole Role, and a vote; the invitation is void
type Node struct {
	Name    string    `json:"name"`
	Role    Role      `json:"role,omitempty"`
	Region  string    `json:"region"` // an agent votes for this region; each region has one agent
	Key     PublicKey `json:"key"`
	Next    PublicKey `json:"next,omitempty"`    // valid beside Key
	Address string    `json:"address,omitempty"` // host:port of its mesh port; empty: it only calls out
	Joining bool      `json:"joining,omitempty"` // it has no vote, and no other node depends on it
	Expires time.Time `json:"expires,omitzero"`  // of Key; zero: never
}

// Has reports whether k is the node's key or its next key.
func (n Node) Has(k PublicKey) bool {
	return len(k) > 0 && (bytes.Equal(k, n.Key) || bytes.Equal(k, n.Next))
}

// OwnKey returns the key that the node's host has created, or nil while it is only invited.
func (n Node) OwnKey() PublicKey {
	if n.Joining {
		return n.Next
	}
	return n.Key
}

// Node returns the node of that name.
func (r *Roster) Node(name string) (Node, bool) {
	if i := r.NodeIndex(name); i >= 0 {
		return r.Nodes[i], true
	}
	return Node{}, false
}

// NodeIndex returns the node's index in Nodes, or -1.
func (r *Roster) NodeIndex(name string) int {
	return slices.IndexFunc(r.Nodes, func(n Node) bool { return n.Name == name })
}

// Service returns the service of that name.
func (r *Roster) Service(name string) (Service, bool) {
	if i := r.ServiceIndex(name); i >= 0 {
		return r.Services[i], true
	}
	return Service{}, false
}

// ServiceIndex returns the service's index in Services, or -1.
func (r *Roster) ServiceIndex(name string) int {
	if i, ok := r.serviceIndex[name]; ok {
		return i
	}
	return slices.IndexFunc(r.Services, func(s Service) bool { return s.Name == name })
}

// ServicesOf returns the names of a provider's services, in roster order.
func (r *Roster) ServicesOf(provider string) (names []string) {
	for _, s := range r.Services {
		if s.Provider == provider {
			names = append(names, s.Name)
		}
	}
	return names
}

// IsJoining reports whether the region was added, but has no vote yet.
func (r *Roster) IsJoining(region string) bool {
	for i := range r.Nodes {
		if n := &r.Nodes[i]; n.Joining && n.Region == region {
			return true
		}
	}
	return false
}

// RegionIndex returns the region's index in Regions, or -1.
func (r *Roster) RegionIndex(name string) int {
	return slices.IndexFunc(r.Regions, func(g Region) bool { return g.Name == name })
}

// AgentIndex returns the index in Nodes of the region's agent, or -1.
func (r *Roster) AgentIndex(region string) int {
	return slices.IndexFunc(r.Nodes, func(n Node) bool { return n.IsAgent() && n.Region == region })
}

// Coordinators returns the coordinators, in roster order.
func (r *Roster) Coordinators() []Node {
	return slices.DeleteFunc(slices.Clone(r.Nodes), func(n Node) bool { return !n.IsCoordinator() })
}

// FailureDomain returns the region's failure domain.
func (g Region) FailureDomain() string {
	return cmp.Or(g.Domain, g.Name)
}
