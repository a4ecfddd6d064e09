package setup

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"mailquorum/internal/cluster/bundle"
	"mailquorum/internal/roster"
	"mailquorum/internal/wait"
)

// regionsAt returns the regions at a stage of joining.
func (s *signer) regionsAt(stage Stage) (names []string) {
	for _, n := range s.newest.Roster.Nodes {
		if stageOf(time.Now(), n) == stage {
			names = append(names, n.Name)
		}
	}
	return names
}

// admitHosts takes the hosts that have joined through their trial. It returns why some were not
// admitted, by region.
func (s *signer) admitHosts(ctx context.Context) (problems map[string]string, err error) {
	problems = map[string]string{}

	if invited := s.regionsAt(Invited); len(invited) > 0 {
		fmt.Fprintf(s.Out, "Waiting up to %v for the hosts of %s.\n", s.Wait, strings.Join(invited, ", "))
		if err := s.startTrials(ctx, problems); err != nil {
			return nil, err
		}
	}

	if onTrial := s.regionsAt(OnTrial); len(onTrial) > 0 {
		fmt.Fprintf(s.Out, "Waiting up to %v for the first test messages of %s.\n", s.Wait, strings.Join(onTrial, ", "))
		return problems, s.endTrials(ctx, onTrial, problems)
	}
	return problems, nil
}

// startTrials waits for the invited hosts, and seals their secrets to the keys that they have created.
func (s *signer) startTrials(ctx context.Context, problems map[string]string) error {
	states, err := s.await(ctx, func(r RegionState) bool { return r.Stage != Invited || r.claim != nil })
	if err != nil {
		return err
	}

	shared := s.findDuplicates(ctx)
	for _, r := range states {
		switch {
		case r.Stage != Invited:
		case r.duplicate || shared[r.Name]:
			problems[r.Name] = s.revokeInvitation(r.Name, "two hosts have used its invitation, so neither is admitted")
		case r.claim == nil:
			problems[r.Name] = fmt.Sprintf("its host has not connected (%s): join and start it, and apply again", r.Problem)
		case !bundle.CanSealTo(r.claim) || s.isListed(r.claim):
			problems[r.Name] = s.revokeInvitation(r.Name,
				"its host has no key of its own: stop mailquorum there, and empty its state directory")
		default:
			fmt.Fprintf(s.Out, "%s has joined with the key %s.\n", r.Name, r.claim)
			s.members.startTrial(r.Name, r.claim)
		}
	}
	return s.signMembers()
}

// revokeInvitation takes a joining region out of the next version. It returns why, and what to do.
func (s *signer) revokeInvitation(region, why string) string {
	delete(s.members, region)
	return fmt.Sprintf("%s. The invitation is revoked: run `mailquorum region add %s`, "+
		"join with the new file, and start the host again",
		why, region)
}

func (s *signer) isListed(key roster.PublicKey) bool {
	for _, n := range s.members {
		if n.Has(key) {
			return true
		}
	}
	return bytes.Equal(key, s.key.Public())
}

// endTrials admits the hosts that run the version, whose canaries arrive, and that the coordinators can call.
// So the quorum never counts a region that has not shown that it works.
func (s *signer) endTrials(ctx context.Context, onTrial []string, problems map[string]string) error {
	version := s.newest.Version
	states, err := s.await(ctx, func(r RegionState) bool {
		switch {
		case r.refused == version, r.Stage == OnTrial && r.duplicate:
			return true
		case r.Stage == OnTrial:
			isProven := r.unproven == "" || s.Force
			return r.Version == version && isProven
		case r.Stage == Member:
			return r.Version == version || !r.Heard
		}
		return true
	})
	if err != nil {
		return err
	}

	broken := s.awaitLinks(ctx, onTrial)
	shared := s.findDuplicates(ctx)
	for _, r := range states {
		doubt := cmp.Or(broken[r.Name], r.unproven)
		switch {
		case r.Stage == OnTrial && (r.duplicate || shared[r.Name]):
			problems[r.Name] = s.revokeInvitation(r.Name, "two hosts have used its invitation, so neither is admitted. "+
				"The first was on trial: unless it is yours, change the secrets of this region")
		case r.Stage != OnTrial || r.Version != version: // its state says why
		case doubt != "" && !s.Force:
			problems[r.Name] = doubt + ". Then apply again, or add --force"
		default:
			s.members.admit(r.Name)
		}
	}
	return s.signMembers()
}

// linkPatience is how long a link may fail before that is reported. A coordinator refuses calls, or does not know the
// new host's key, until it has changed to the new version. On a busy host that takes some seconds.
const linkPatience = 30 * time.Second

// awaitLinks waits until the coordinators can call the regions. It returns what is still wrong, by region.
func (s *signer) awaitLinks(ctx context.Context, regions []string) map[string]string {
	deadline := time.Now().Add(min(linkPatience, s.Wait))
	for {
		broken := s.findBrokenLinks(ctx, regions)
		if len(broken) == 0 || time.Now().After(deadline) || !wait.For(ctx, 2*time.Second) {
			return broken
		}
	}
}
