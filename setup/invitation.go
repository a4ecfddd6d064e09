package setup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"mailquorum/internal/cluster/bundle"
	"mailquorum/internal/cluster/mesh"
	"mailquorum/internal/cluster/node"
	"mailquorum/internal/config"
	"mailquorum/internal/roster"
	"mailquorum/internal/typed"
	"mailquorum/internal/wait"
	"mailquorum/probes/outbound"
)

// invitationFormat is the version of an invitation's file.
const invitationFormat = 2

// Invitation makes a host one region of a cluster. It holds no mail password and no pager key.
type Invitation struct {
	Region string
	Bundle *bundle.Bundle    // the host trusts its signer from then on
	Key    roster.PrivateKey // admits one host, and none if two use it; zero if the region has its host already
}

type invitationFileContent struct {
	Format int    `json:"mailquorum_join"`
	Region string `json:"region"`
	Key    string `json:"key,omitempty"`
	Bundle []byte `json:"bundle"`
}

// newInvitation returns the invitation of a region that a version lists.
func newInvitation(b *bundle.Bundle, signer roster.PrivateKey, region string) *Invitation {
	inv := &Invitation{Region: region, Bundle: b}
	if n, _ := b.Roster.Node(region); n.OwnKey() == nil {
		inv.Key = invitationKey(signer, region, n.Expires)
	}
	return inv
}

// Node returns the invited node.
func (inv *Invitation) Node() roster.Node {
	n, _ := inv.Bundle.Roster.Node(inv.Region)
	return n
}

// Encode returns the content of the invitation's file.
func (inv *Invitation) Encode() []byte {
	c := invitationFileContent{Format: invitationFormat, Region: inv.Region, Bundle: inv.Bundle.Signed}
	if !inv.Key.IsZero() {
		c.Key = string(inv.Key.Encode())
	}

	content, _ := json.MarshalIndent(c, "", "  ") // plain data cannot fail
	return append(content, '\n')
}

// DecodeInvitation reverses Encode. Its errors say what to do.
func DecodeInvitation(content []byte) (*Invitation, error) {
	var c invitationFileContent
	if json.Unmarshal(content, &c) != nil || c.Format == 0 {
		if bytes.Contains(content, []byte("mailquorum_join")) {
			return nil, errors.New("the invitation is incomplete, or has been edited: copy the file again, unchanged")
		}
		return nil, errors.New("this is not an invitation, or it is incomplete: `mailquorum region add` writes one")
	}
	if c.Format != invitationFormat {
		return nil,
			fmt.Errorf("the invitation has format %d, but this release reads %d: install the same release on both hosts",
				c.Format, invitationFormat)
	}

	errDamaged := errors.New("the invitation is damaged: copy it again")
	b, err := bundle.Open(c.Bundle)
	if err != nil {
		return nil, errDamaged
	}

	inv := &Invitation{Region: c.Region, Bundle: b}
	if inv.Node().Name == "" {
		return nil, errDamaged
	}
	if c.Key == "" {
		return inv, nil
	}

	inv.Key, err = roster.ParsePrivateKey([]byte(c.Key))
	if err != nil || !inv.Node().Has(inv.Key.Public()) {
		return nil, errDamaged
	}
	return inv, nil
}

// maxInvitation is the size of the largest file that is read as an invitation, in bytes.
const maxInvitation = 8 << 20

// ReadInvitationFile reads the file that `mailquorum region add` has written.
func ReadInvitationFile(file string) (*Invitation, error) {
	content, err := config.ReadBytes(file, maxInvitation)
	if err != nil {
		return nil, fmt.Errorf("reading the invitation: %w", err)
	}

	inv, err := DecodeInvitation(typed.Text(content))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return inv, nil
}

// CheckJoin reports whether joining would change the host. The error says why it cannot join.
func (h Host) CheckJoin(now time.Time, s State, inv *Invitation) (isNew bool, err error) {
	// A thief may have signed what the former key has sent since the host joined, so that does not count.
	known := s.Newest
	isNewSigner := s.Invitation != nil && !known.IsSignedBy(inv.Bundle.Signer)
	if isNewSigner {
		known = s.Invitation.Bundle
	}

	self, _, isListed := s.Self(known)
	isKnown := known != nil && known.Version >= inv.Bundle.Version
	isOtherRegion := isListed && self.Name != inv.Region
	keepsName := isKnown || isNewSigner || self.OwnKey() != nil
	hasJoined := isListed && s.Invitation != nil

	invited := inv.Node()
	isInvitedHost := !s.Key.IsZero() && invited.Has(s.Key.Public())

	switch {
	case known != nil && known.Monitor != inv.Bundle.Monitor:
		return false, fmt.Errorf("%s holds the history of another monitor, %s. "+
			"To keep it, run `mailquorum region add` on this host, and move the signing key afterwards. "+
			"To give it up, stop mailquorum and empty that directory", h.State, known.Roster.Cluster)
	case isOtherRegion && keepsName:
		return false, fmt.Errorf("this host is the region %s, but the invitation is for %s", self.Name, inv.Region)
	case isKnown && hasJoined && known.IsSignedBy(inv.Bundle.Signer):
		return false, nil
	case isKnown:
		return false, fmt.Errorf("the invitation is of version %d, but this host knows version %d already: "+
			"get a new one with `mailquorum region add %s`", inv.Bundle.Version, known.Version, inv.Region)
	case inv.Key.IsZero() && !isInvitedHost:
		return false, fmt.Errorf("another host is the region %s. "+
			"If that is lost, remove the region from the file and apply, then list and add it again", inv.Region)
	case !inv.Key.IsZero() && now.After(invited.Expires):
		return false, fmt.Errorf("the invitation expired at %s: get a new one with `mailquorum region add %s`",
			invited.Expires.Format(time.RFC3339), inv.Region)
	}
	return true, nil
}

// Join makes this host the invited region. It keeps the host's key and databases, and a daemon that runs
// follows by itself. Repeating it changes nothing. Its errors are those of CheckJoin, and of the disk.
func (h Host) Join(now time.Time, inv *Invitation) (s State, isNew bool, err error) {
	s, err = h.ReadState()
	if err != nil {
		return s, false, err
	}
	if isNew, err := h.CheckJoin(now, s, inv); !isNew {
		return s, false, err
	}

	if err := h.CreateKey(&s); err != nil {
		return s, false, err
	}
	if err := h.stateDir().write(invitationFile, inv.Encode()); err != nil {
		return s, false, err
	}

	s.Invitation = inv
	s.Newest = inv.Bundle
	return s, true, h.RequestReload()
}

// TryInvitation calls the coordinators with the invitation's key, until one accepts it or ctx ends. It
// returns nil if one does, or if there is none yet. The error wraps mesh.ErrRefused if one refuses the key.
func TryInvitation(ctx context.Context, dial mesh.DialFunc, inv *Invitation) error {
	coordinators := inv.Bundle.Roster.Coordinators()
	if inv.Key.IsZero() || len(coordinators) == 0 {
		return nil
	}

	tunnel := outbound.Dialer{Dial: dial}.Tunnel
	failures := make([]error, len(coordinators))
	for {
		for i, n := range coordinators {
			err := mesh.TryKey(context.WithoutCancel(ctx), tunnel, inv.Key.Crypto(), node.MeshPeer(n))
			if err == nil {
				return nil
			}
			failures[i] = fmt.Errorf("%s at %s: %w", n.Name, n.Address, err)
		}

		if !wait.For(ctx, pollEvery) { // a coordinator reloads after `region add`
			return errors.Join(failures...)
		}
	}
}
