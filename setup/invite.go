package setup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"mailquorum/internal/cluster/mesh"
	"mailquorum/internal/roster"
)

// InviteOptions configure Invite.
type InviteOptions struct {
	Options
	Regions  []string      // default: those without a host; with NewKey, all
	Validity time.Duration // of a new invitation
	NewKey   bool          // replace a signing key that is lost or stolen
}

// Invite applies the draft of a file with regions, with invitations for some of them. It does not wait
// for their hosts. The first call creates the signing key. If this host ran alone until then, it becomes
// a region with its history, and needs no invitation.
func (h Host) Invite(ctx context.Context, d *Draft, o InviteOptions) ([]*Invitation, Result, error) {
	s, err := h.newSigner(d, o.Options)
	if err != nil {
		return nil, Result{}, err
	}
	if err := s.findLastToInvite(ctx, o.NewKey); err != nil {
		return nil, Result{}, err
	}

	own := s.state.RegionName("")
	if o.NewKey {
		own = s.state.Invitation.Region
	}
	if own != "" && s.state.Invitation == nil && d.File.Regions[own] == nil {
		return nil, Result{},
			fmt.Errorf("this host is the region %s: list it under regions in %s, as `%[1]s: {address: HOST}`",
				own, h.File)
	}

	regions := o.Regions
	if len(regions) == 0 {
		regions = slices.DeleteFunc(d.Regions(), func(name string) bool {
			joinsAgain := o.NewKey && name != own
			return s.members[name].OwnKey() != nil && !joinsAgain
		})
	}

	for _, name := range regions {
		if d.File.Regions[name] == nil {
			return nil, Result{}, fmt.Errorf("%s has no region %q: list it under regions first, "+
				"as `%[2]s: {address: HOST}`, or as `%[2]s: {}` if it accepts no connections", h.File, name)
		}
		s.members.invite(s.key, name, time.Now(), o.Validity)
	}

	if err := s.signDraft(ctx); err != nil || s.DryRun {
		return nil, s.result(nil), err
	}
	if err := s.deliver(ctx, own); err != nil {
		return nil, Result{}, err
	}

	var invitations []*Invitation
	for _, name := range regions {
		if name != own {
			invitations = append(invitations, newInvitation(s.newest, s.key, name))
		}
	}
	return invitations, Result{Changed: s.changed, Version: s.newest.Version}, nil
}

// findLastToInvite is findLast, but needs no coordinator: none may run yet. It draws a signing key if there
// is none. Without a version of that key, it follows this host's own.
func (s *signer) findLastToInvite(ctx context.Context, mayReplaceKey bool) error {
	isMember := s.state.Invitation != nil
	if mayReplaceKey && !isMember {
		return errors.New("--new-key needs the history of the monitor: run it on one of its hosts")
	}

	s.isNewKey = s.key.IsZero()
	if s.isNewKey {
		s.key = roster.GenerateKey()
	}
	_, unreachable := s.findLast(ctx, 0)

	switch {
	case s.last != nil:
		if mayReplaceKey {
			fmt.Fprintf(s.Out, "The signing key was NOT replaced, because it is still here. "+
				"To replace it, move %s away, unset $%s, and run this again.\n",
				s.KeyFile, SigningKeyVariable)
		}
		return nil
	case isMember && !mayReplaceKey && s.isNewKey:
		return s.missingKeyError()
	case isMember && !mayReplaceKey:
		return fmt.Errorf("this host trusts another signing key than %s", s.KeyFile)
	case !isMember && errors.Is(unreachable, mesh.ErrRefused):
		return fmt.Errorf("a monitor runs there already, so name its signing key with --key: %w", unreachable)
	case s.state.Newest == nil && !s.isNewKey:
		return fmt.Errorf("%s is missing (to start a new monitor, delete the signing key), and %w",
			s.appliedPath(), unreachable)
	case mayReplaceKey:
		s.distrustFormerKey(time.Now())
		return nil
	}

	s.last = s.state.Newest
	s.members = MembershipOf(s.last)
	return nil
}

// distrustFormerKey makes a new signing key follow this host's newest version, which a thief may have signed.
// Any key in it may be the thief's, so this host is the only member, and all others must join again.
func (s *signer) distrustFormerKey(now time.Time) {
	joined := s.state.Invitation
	s.members = Membership{joined.Region: {Key: s.state.Key.Public()}}

	last := *s.state.Newest
	last.Rosters = nil
	last.Roster = &roster.Roster{Cluster: joined.Bundle.Roster.Cluster, Services: last.Roster.Services}

	// No true count reaches the number of seconds since 1970, and from there it cannot overflow.
	last.Version = min(last.Version, uint64(now.Unix()))
	s.last = &last
}

// deliver gives the newest version to this host, if it is the region own, and to the coordinators that answer.
func (s *signer) deliver(ctx context.Context, own string) error {
	_, _ = s.callAll(ctx, true, false) // the next apply offers it again
	if _, isListed := s.newest.Roster.Node(own); !isListed || s.members[own].OwnKey() == nil {
		return nil
	}

	_, _, err := s.host.Join(time.Now(), newInvitation(s.newest, s.key, own))
	return err
}
