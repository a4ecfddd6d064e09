package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/cluster/bundle"
	"mailquorum/internal/cluster/mesh"
	"mailquorum/internal/config"
	"mailquorum/internal/replace"
	"mailquorum/internal/roster"
	"mailquorum/internal/wait"
)

// SigningKeyVariable holds the signing key in place of its file, for CI.
const SigningKeyVariable = "MAILQUORUM_SIGNING_KEY"

// Options configure Apply and Invite.
type Options struct {
	KeyFile string        // the signing key; default: SigningKeyFile in the configuration directory
	DryRun  bool          // show the difference and try the routes, but sign nothing
	Force   bool          // go on although a canary fails, or a new host has not shown that it works
	Wait    time.Duration // for the regions, at each step
	Out     io.Writer     // for the difference and the progress

	// Try sends a canary on each route and shows the results. It returns an error unless all arrive.
	// Nil: none is sent.
	Try func(context.Context, Trial) error
	// Dial opens connections to the coordinators. Nil: the system's, with its proxy.
	Dial mesh.DialFunc
}

// Result is the outcome of Apply or Invite.
type Result struct {
	Changed bool          `json:"changed"` // a version was signed or delivered; with DryRun: one would be
	Version uint64        `json:"version"` // the newest
	Regions []RegionState `json:"regions,omitempty"`
}

// IsComplete reports whether each region is a member and runs the version.
func (r Result) IsComplete() bool {
	return !slices.ContainsFunc(r.Regions, func(s RegionState) bool {
		return s.Stage != Member || s.Version != r.Version || s.Problem != ""
	})
}

// signer is one run of Apply or Invite.
type signer struct {
	Options
	cluster

	host    Host
	state   State // of this host, which need not be a node
	draft   *Draft
	last    *bundle.Bundle // the version to follow; another key may have signed it
	members Membership
	changed bool

	isNewKey bool // the signing key is not written yet

	withoutKey []string // the members at whose address a host answers whose key is not listed
}

// Apply brings the draft of a file with regions to all hosts, and admits those that have joined. It
// blocks for at most Wait at each of three steps. It returns no error if a region does not follow: see
// Result.IsComplete. The error may wrap ErrUnreachable.
func (h Host) Apply(ctx context.Context, d *Draft, o Options) (Result, error) {
	s, err := h.newSigner(d, o)
	if err != nil {
		return Result{}, err
	}
	if s.key.IsZero() {
		return Result{}, s.missingKeyError()
	}

	isBehind, err := s.findLast(ctx, min(o.Wait, reloadTime))
	if err != nil {
		return Result{}, fmt.Errorf("nothing was changed, because %w", err)
	}

	moved := s.findMoved()
	if err := s.signDraft(ctx); err != nil {
		return Result{}, err
	}
	if s.DryRun {
		return s.result(s.currentStates(ctx)), nil
	}
	s.changed = s.changed || isBehind

	problems, err := s.admitHosts(ctx)
	if err != nil {
		return Result{}, err
	}

	states, err := s.awaitMembers(ctx)
	if len(moved) > 0 {
		maps.Copy(problems, s.findBrokenLinks(ctx, moved))
	}

	result := s.result(states)
	for i, r := range result.Regions {
		result.Regions[i].Problem = cmp.Or(problems[r.Name], r.Problem)
	}
	return result, err
}

func (h Host) newSigner(d *Draft, o Options) (*signer, error) {
	s := &signer{Options: o, host: h, draft: d}
	s.dial = o.Dial
	s.hasAnswered = map[string]bool{}
	s.KeyFile = cmp.Or(o.KeyFile, h.ConfigPath(SigningKeyFile))

	var err error
	s.state, err = h.ReadState()
	if err != nil {
		return nil, err
	}

	content := []byte(h.getenv(SigningKeyVariable))
	if len(content) == 0 || o.KeyFile != "" {
		content, err = config.ReadFile(s.KeyFile)
	}
	if err == nil {
		s.key, err = roster.ParsePrivateKey(content)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("reading the signing key: %w", err)
	}
	return s, nil
}

func (s *signer) missingKeyError() error {
	if s.state.Invitation == nil {
		return fmt.Errorf("there is no signing key at %s. For a new cluster, run `mailquorum region add`; "+
			"otherwise name the key with --key or $%s", s.KeyFile, SigningKeyVariable)
	}
	return fmt.Errorf("there is no signing key at %s: run this where the key is, or name it with --key. "+
		"If it is permanently lost, run `mailquorum region add --new-key` on this host", s.KeyFile)
}

func (s *signer) appliedPath() string { return filepath.Join(filepath.Dir(s.KeyFile), AppliedFile) }

// findLast finds the newest version that the key has signed: beside the key, in this host's state, or
// at a coordinator. It reports whether no coordinator has it. The error wraps ErrUnreachable.
func (s *signer) findLast(ctx context.Context, patience time.Duration) (isBehind bool, err error) {
	content, _ := config.ReadFile(s.appliedPath())
	applied, _ := bundle.Open(content)
	for _, b := range []*bundle.Bundle{applied, s.state.Newest} {
		if b.IsSignedBy(s.key.Public()) {
			s.newest = bundle.Newer(s.newest, b)
		}
	}
	s.addAddresses()

	answers, err := s.callAll(ctx, false, false)
	end := time.Now().Add(patience)
	for err != nil && time.Now().Before(end) && wait.For(ctx, pollEvery) {
		answers, err = s.callAll(ctx, false, false)
	}

	var theirs *bundle.Bundle
	for _, a := range answers {
		theirs = bundle.Newer(theirs, a.newest)
	}

	s.newest = bundle.Newer(theirs, s.newest)
	s.last = s.newest
	s.members = MembershipOf(s.last)
	s.addAddresses()
	for name, n := range s.members {
		if a := answers[n.Address]; a != nil && !n.Joining && !s.isListed(a.key) {
			s.withoutKey = append(s.withoutKey, name)
		}
	}
	return s.newest != theirs, err
}

// reloadTime is how long the coordinators may be away while they reload.
const reloadTime = 5 * time.Second

// addAddresses collects where coordinators may listen. A host may not reach itself at its public address.
func (s *signer) addAddresses() {
	if s.newest != nil {
		for _, n := range s.newest.Roster.Nodes {
			s.addresses = appendNew(s.addresses, n.Address)
		}
	}
	for _, name := range s.draft.Regions() {
		s.addresses = appendNew(s.addresses, s.draft.File.Region(name).Address)
	}

	own := s.draft.File.Regions[s.state.RegionName("")]
	if own != nil && strings.HasPrefix(own.MeshListen, ":") {
		s.addresses = appendNew(s.addresses, net.JoinHostPort("127.0.0.1", own.MeshListen[1:]))
	}

	s.addresses = slices.DeleteFunc(s.addresses, func(address string) bool { return address == "" })
}

// findMoved returns the members to which the draft gives a new address.
func (s *signer) findMoved() (names []string) {
	for name, n := range s.members {
		g := s.draft.File.Regions[name]
		if g == nil || n.Joining {
			continue
		}
		if g.Address != "" && g.Address != n.Address {
			names = append(names, name)
		}
	}
	return names
}

// signDraft shows the difference, tries the changed routes, and signs.
func (s *signer) signDraft(ctx context.Context) error {
	next, err := Plan(s.last, s.draft, s.members, s.key)
	if err != nil || next == s.last {
		return err
	}

	if err := s.Review(ctx, OpenPrevious(s.last, s.key, s.state.Key), s.draft); err != nil {
		return err
	}

	s.changed = true
	if s.DryRun {
		return nil
	}
	return s.adopt(next)
}

// Review shows how a draft differs from a version, and tries the routes that have changed. It fails if a
// canary does, unless Force is set.
func (o Options) Review(ctx context.Context, p Previous, d *Draft) error {
	p.WriteDifference(o.Out, d)
	if o.Try == nil {
		return nil
	}

	var failed error
	for _, t := range p.ChangedRoutes(d) {
		failed = cmp.Or(o.Try(ctx, t), failed)
	}
	if failed != nil && !o.Force {
		return fmt.Errorf("%w, so nothing was changed. Fix that, or add --force if the fault is not in the file", failed)
	}
	return ctx.Err()
}

// adopt makes a new version the one that the coordinators are offered, and keeps it beside the key.
func (s *signer) adopt(next *bundle.Bundle) error {
	if s.isNewKey {
		if err := replace.Create(s.KeyFile, s.key.Encode()); err != nil {
			return fmt.Errorf("writing the signing key: %w", err)
		}
		s.isNewKey = false
		fmt.Fprintf(s.Out, "Created the signing key %s. Back it up: only it can change this monitor.\n", s.KeyFile)
	}

	// With the key in a variable there may be no place to write. The coordinators keep the version too.
	if err := replace.File(s.appliedPath(), next.Signed); err != nil && s.host.getenv(SigningKeyVariable) == "" {
		return fmt.Errorf("writing %s: %w", s.appliedPath(), err)
	}

	s.last = next
	s.newest = next
	s.changed = true
	fmt.Fprintf(s.Out, "Signed version %d.\n", next.Version)
	return nil
}

// signMembers signs a change of s.members, if there is one.
func (s *signer) signMembers() error {
	next, err := Plan(s.last, s.draft, s.members, s.key)
	if err != nil || next == s.last {
		return err
	}
	return s.adopt(next)
}

// await surveys the regions until each is done, or Wait has passed. It returns their last states.
func (s *signer) await(ctx context.Context, isDone func(RegionState) bool) (states []RegionState, err error) {
	began := time.Now()
	end := began.Add(s.Wait)
	isPending := func(r RegionState) bool { return !isDone(r) }

	for {
		current, err := s.survey(ctx)
		if errors.Is(err, errOvertaken) {
			return nil, err
		}
		if err == nil {
			states = current
		}

		isComplete := err == nil && !slices.ContainsFunc(states, isPending)
		isLate := time.Now().After(end)
		pause := pollEvery
		if time.Since(began) < pollEvery {
			pause = firstPolls
		}
		switch {
		case isComplete, isLate && states != nil:
			return states, nil
		case isLate || !wait.For(ctx, pause):
			return states, fmt.Errorf("run this again: version %d may not have reached the hosts: %w",
				s.newest.Version, cmp.Or(ctx.Err(), err))
		}
	}
}

// currentStates returns the states of the regions without offering a version.
func (s *signer) currentStates(ctx context.Context) (best []RegionState) {
	answers, _ := s.callAll(ctx, false, false)
	for _, a := range answers {
		states := a.regionStates(time.Now(), s.newest.Roster)
		if best == nil || countHeard(states) > countHeard(best) {
			best = states
		}
	}
	return best
}

// awaitMembers waits until each member runs the version, or says why not.
func (s *signer) awaitMembers(ctx context.Context) ([]RegionState, error) {
	version := s.newest.Version
	return s.await(ctx, func(r RegionState) bool {
		hasAnswered := r.Version == version || r.refused == version
		return r.Stage != Member || hasAnswered || slices.Contains(s.withoutKey, r.Name)
	})
}

// result adds the regions that only the file lists.
func (s *signer) result(states []RegionState) Result {
	for _, name := range s.draft.Regions() {
		if _, isListed := s.members[name]; !isListed {
			address := s.draft.File.Region(name).Address
			states = append(states, RegionState{Name: name, Address: address, Stage: NotInvited})
		}
	}

	for i, r := range states {
		if r.Stage == NotInvited || r.Stage == Expired {
			states[i].Problem = "run `mailquorum region add " + r.Name + "`"
		}
		if !r.Heard && slices.Contains(s.withoutKey, r.Name) {
			states[i].HasLostState = true
			states[i].Problem = "its host no longer has the region's key, so it has lost its state"
		}
	}

	r := Result{Changed: s.changed, Regions: states}
	if s.last != nil {
		r.Version = s.last.Version
	}
	return r
}
