package setup

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"mailquorum/internal/cluster/bundle"
	"mailquorum/internal/config"
	"mailquorum/internal/roster"
)

// Membership holds the nodes that a version is to list, by region. Only their keys, Joining and
// Expires count: all else follows from the file.
type Membership map[string]roster.Node

// MembershipOf returns the nodes of a version, which may be nil.
func MembershipOf(b *bundle.Bundle) Membership {
	m := Membership{}
	if b != nil {
		for _, n := range b.Roster.Nodes {
			m[n.Name] = n
		}
	}
	return m
}

// invitationKey returns the key of an invitation. The signer can derive it again, so repeating
// `region add` gives the same invitation.
func invitationKey(signer roster.PrivateKey, region string, expires time.Time) roster.PrivateKey {
	return signer.DeriveKey(fmt.Sprint("invitation ", region, " ", expires.Unix()))
}

// invite lists a region as invited, unless it has a host, or an invitation that lasts at least half as
// long as a new one would.
func (m Membership) invite(signer roster.PrivateKey, region string, now time.Time, validity time.Duration) {
	n := m[region]
	isOurs := n.Has(invitationKey(signer, region, n.Expires).Public())
	isStillGood := isOurs && n.Expires.Sub(now) > validity/2
	if n.OwnKey() != nil || isStillGood {
		return
	}

	expires := now.Add(validity).UTC().Truncate(time.Second)
	m[region] = roster.Node{Key: invitationKey(signer, region, expires).Public(), Joining: true, Expires: expires}
}

// startTrial accepts the key that an invited region's host has created.
func (m Membership) startTrial(region string, own roster.PublicKey) {
	m[region] = roster.Node{Key: m[region].Key, Next: own, Joining: true}
}

// admit gives a region on trial its vote, and revokes its invitation.
func (m Membership) admit(region string) { m[region] = roster.Node{Key: m[region].Next} }

// Plan returns the version that follows last, which may be nil. It leaves out the draft's regions that
// members lacks. If nothing has changed and key has signed last, it returns last. It writes nothing.
func Plan(last *bundle.Bundle, d *Draft, members Membership, key roster.PrivateKey) (*bundle.Bundle, error) {
	next := bundle.Content{Monitor: rand.Text(), Version: 1, File: d.File.Text, Certificates: d.Certificates}
	r := planRoster(d, members)
	r.Cluster = cmp.Or(d.File.Name, NewMonitorName(key.Public()))
	if last != nil {
		if d.File.Name != "" && d.File.Name != last.Roster.Cluster {
			return nil, fmt.Errorf("%s: the monitor's name cannot change, because its open alerts are identified by it: "+
				"set name to %s, or remove that line", d.File.Path, last.Roster.Cluster)
		}

		next.Monitor = last.Monitor
		next.Version = last.Version + 1
		next.Rosters = last.Rosters
		r.Cluster = last.Roster.Cluster
		r.Version = last.Roster.Version
	}

	isSameRoster := last != nil && r.Hash() == last.Roster.Hash()
	if isSameRoster && last.IsSignedBy(key.Public()) && hasSameContent(last, d, key) {
		return last, nil
	}
	if !isSameRoster {
		r.Version = next.Version
		next.Rosters = append(slices.Clone(next.Rosters), r.Encode())
	}

	var err error
	next.Secrets, err = bundle.Seal(d.Secrets, func(name string) []roster.PublicKey {
		readers := []roster.PublicKey{key.Public()} // to see later whether it has changed
		for _, region := range d.Readers[name] {
			if own := members[region].OwnKey(); own != nil {
				readers = append(readers, own)
			}
		}
		return readers
	})
	if err != nil {
		return nil, err
	}
	return bundle.Sign(next, key)
}

// NewMonitorName returns a name such as monitor-3f9a2c, which follows from the key. The keys of alerts contain
// the name, so two monitors with one name would resolve each other's alerts at a pager that they share.
func NewMonitorName(key roster.PublicKey) string {
	return fmt.Sprintf("monitor-%.3x", sha256.Sum256(key))
}

// MonitorName returns the name of the monitor that a file describes: that in the host's state, that of the last
// version which was signed here, or that in the file. It returns "monitor" if none of them has one.
func (h Host) MonitorName(f *config.File) string {
	if s, err := h.ReadState(); err == nil && s.Newest != nil {
		return s.Newest.Roster.Cluster
	}

	content, _ := config.ReadFile(h.ConfigPath(AppliedFile)) // Open refuses what is missing
	if applied, err := bundle.Open(content); err == nil {
		return applied.Roster.Cluster
	}
	return cmp.Or(f.Name, "monitor")
}

func hasSameContent(last *bundle.Bundle, d *Draft, key roster.PrivateKey) bool {
	secrets, err := last.Unseal(key)
	return err == nil && hasSameFiles(last, d) && secrets.Equal(d.Secrets)
}

func hasSameFiles(b *bundle.Bundle, d *Draft) bool {
	return bytes.Equal(b.File, d.File.Text) && maps.EqualFunc(b.Certificates, d.Certificates, bytes.Equal)
}

// planRoster returns a draft's roster, without its name and version.
func planRoster(d *Draft, members Membership) *roster.Roster {
	timing := roster.Timing{Interval: d.File.Timing.Interval, Deadline: d.File.Timing.Deadline, Speed: d.Speed}
	r := &roster.Roster{Timing: timing}
	for _, s := range d.File.Services {
		r.Services = append(r.Services, d.File.RosterService(s))
	}

	for _, name := range d.Regions() {
		m, isListed := members[name]
		if !isListed {
			continue
		}

		g := d.File.Region(name)
		n := roster.Node{
			Name:    name,
			Region:  name,
			Role:    roleOf(g, m),
			Address: g.Address,
			Key:     m.Key,
			Next:    m.Next,
			Joining: m.Joining,
			Expires: m.Expires,
		}
		r.Nodes = append(r.Nodes, n)
		if n.IsAgent() {
			r.Regions = append(r.Regions, roster.Region{Name: name, Domain: g.Network})
		}
	}
	return r
}

// roleOf returns the jobs that a node does now. On trial it only sends canaries.
func roleOf(g *config.Region, n roster.Node) roster.Role {
	switch {
	case !n.Joining:
		return g.Jobs
	case n.OwnKey() != nil && g.Jobs.Includes(roster.Agent):
		return roster.Agent
	}
	return ""
}

// ErrNotAlone means that a file has regions, and this host is none of them yet.
var ErrNotAlone = errors.New("the file has regions, so this host never runs it alone. " +
	"Run `mailquorum region add`, and then `mailquorum join` with the invitation if this host is new")

// CheckNeverSigned fails if a host without state has signed for a cluster. Alone, it would be a second
// monitor with the same alert keys, even if its file is an old one without regions.
func (h Host) CheckNeverSigned(s State) error {
	applied := h.ConfigPath(AppliedFile)
	if _, err := os.Lstat(applied); err != nil || !s.Key.IsZero() {
		return nil
	}
	return fmt.Errorf("this host has lost its state, and %s shows that it belongs to several regions: "+
		"see Lost host in /usr/share/doc/mailquorum/operations.md. If that monitor is gone, delete this file", applied)
}

// RegionName returns the name of the host's region, or fallback before its first version.
func (s State) RegionName(fallback string) string {
	if self, _, isListed := s.Self(s.Newest); isListed {
		return self.Name
	}
	return fallback
}

// PlanAlone returns the next version of a host that is alone, signed with its own key.
func (s State) PlanAlone(d *Draft) (*bundle.Bundle, error) {
	if !d.File.IsAlone() {
		return nil, fmt.Errorf("%s: %w", d.File.Path, ErrNotAlone)
	}
	return Plan(s.Newest, d, Membership{d.Regions()[0]: {Key: s.Key.Public()}}, s.Key)
}

// StartAlone gives a new host its key and its first version, which names its region.
func (h Host) StartAlone(s State, d *Draft) error {
	if err := h.CreateKey(&s); err != nil {
		return err
	}

	b, err := s.PlanAlone(d)
	if err != nil {
		return err
	}
	return h.SaveNewest(b)
}

// CheckPlan returns the error that Plan would meet once all regions have joined, such as bundle.ErrTooLarge.
func (d *Draft) CheckPlan(s State) error {
	members := Membership{}
	for name := range d.Nodes {
		members[name] = roster.Node{Key: roster.GenerateKey().Public()}
	}
	_, err := Plan(s.Newest, d, members, roster.GenerateKey())
	return err
}

// IsInForce reports whether the host's newest version has the draft's text, and the draft's value for each
// secret that the host can read.
func (d *Draft) IsInForce(s State) bool {
	unsealed, err := s.Newest.Unseal(s.Key)
	for name, value := range unsealed {
		if d.Secrets[name].RevealValue() != value.RevealValue() {
			return false
		}
	}
	return err == nil && hasSameFiles(s.Newest, d)
}
