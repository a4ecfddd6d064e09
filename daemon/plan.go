package daemon

import (
	"errors"
	"fmt"
	"io/fs"
	"sync/atomic"

	"mailquorum/internal/cluster/bundle"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/config"
	"mailquorum/internal/plaintext"
	"mailquorum/internal/roster"
	"mailquorum/setup"
)

// plan is what a node runs from one start or reload to the next.
//
// A host of a cluster always takes the newest version's roster, which needs nothing of the host. So its
// reports count, even if it cannot run the rest. Its routes and destinations then come from the last
// version that started, and it votes on the services that have not changed since.
type plan struct {
	isAlone bool
	latest  *bundle.Latest // receives newer versions from the mesh
	newest  *bundle.Bundle // gives the roster
	self    roster.Node
	key     roster.PrivateKey // that the roster lists for it
	ownKey  roster.PublicKey

	running  *bundle.Bundle // gives node; nil: the host has no job
	node     *config.Node
	warnings config.Problems
	refusal  error // why running is not the newest
}

// has reports whether the node does a job.
func (p *plan) has(job roster.Role) bool {
	if p.running == nil {
		return false
	}
	then, _ := p.running.Roster.Node(p.self.Name)
	hasSecrets := then.OwnKey() != nil
	return hasSecrets && p.self.Role.Includes(job) && p.node.Region.Jobs.Includes(job)
}

// isCurrent reports whether a service of the running version is unchanged in the newest.
func (p *plan) isCurrent(service string) bool {
	was, _ := p.running.Roster.Service(service)
	is, exists := p.newest.Roster.Service(service)
	return exists && was.Digest == is.Digest
}

// planner makes plans. It keeps the versions in memory, because a full disk may have refused them.
// Only configState is safe for concurrent use.
type planner struct {
	host   setup.Host
	region string

	latest  *bundle.Latest // nil before the first plan of a cluster
	running *bundle.Bundle // the last that started; may be nil
	node    *config.Node   // of running, with the secrets that it had at that start
	failed  *bundle.Bundle // the newest version, if it loads but does not start
	failure error

	reported atomic.Pointer[wire.Config]
}

// configState returns what the node's reports say about its configuration.
func (pl *planner) configState() wire.Config { return *pl.reported.Load() }

// makePlan reads the state, and the file if the host is alone. With retry, it gives a version that failed
// to start another chance. After an error the current plan can go on, unless that is setup.ErrRemoved.
func (pl *planner) makePlan(retry bool) (*plan, error) {
	if retry {
		pl.failed = nil
	}

	p, err := pl.readPlan()
	if err != nil && pl.reported.Load() != nil {
		state := pl.configState()
		state.Reason = describeRefusal(err)
		pl.reported.Store(&state)
	}
	return p, err
}

func (pl *planner) readPlan() (*plan, error) {
	s, err := pl.readState()
	if err != nil {
		return nil, err
	}
	if s.Invitation == nil {
		return pl.planAlone(s)
	}
	return pl.planInCluster(s)
}

// readState reads the state, and adds what is only in memory.
func (pl *planner) readState() (setup.State, error) {
	s, err := pl.host.ReadState()
	if err != nil {
		return s, err
	}
	if pl.running != nil {
		s.Running = pl.running
	}

	switch {
	case s.Invitation == nil:
		if !s.Key.IsZero() && s.Running.IsSignedBy(s.Key.Public()) {
			s.Newest = bundle.Newer(s.Newest, s.Running)
		}
		return s, nil
	case pl.latest == nil || !pl.latest.Get().IsSignedBy(s.Newest.Signer):
		pl.latest = bundle.NewLatest(s.Newest)
	default:
		_ = pl.latest.Offer(s.Newest.Signed) // memory may hold a newer one
	}
	s.Newest = pl.latest.Get()
	return s, nil
}

// planAlone signs the file with the host's own key.
func (pl *planner) planAlone(s setup.State) (*plan, error) {
	d, err := pl.host.ReadDraft(s.RegionName(pl.region), nil)
	if errors.Is(err, fs.ErrNotExist) {
		return nil,
			fmt.Errorf("%w. Set this host up with `mailquorum init` or `mailquorum join`, or name a file with --config", err)
	}
	if err != nil {
		return nil, err
	}

	if d.File.IsAlone() {
		if err := pl.host.CheckNeverSigned(s); err != nil {
			return nil, err
		}
		if err := pl.host.CreateKey(&s); err != nil {
			return nil, err
		}
	}

	b, err := s.PlanAlone(d)
	if err != nil {
		return nil, err
	}
	n, err := pl.host.Load(s, b)
	if err != nil {
		return nil, err
	}

	return &plan{
		isAlone:  true,
		latest:   bundle.NewLatest(b),
		newest:   b,
		self:     b.Roster.Nodes[0],
		key:      s.Key,
		running:  b,
		node:     n,
		warnings: d.Warnings,
	}, nil
}

func (pl *planner) planInCluster(s setup.State) (*plan, error) {
	self, key, isListed := s.Self(s.Newest)
	if !isListed {
		return nil, errors.Join(setup.ErrRemoved, pl.host.SaveNewest(s.Newest))
	}
	p := &plan{latest: pl.latest, newest: s.Newest, self: self, key: key, ownKey: s.Key.Public()}

	if bundle.Equal(pl.failed, s.Newest) {
		p.refusal = pl.failure
	} else {
		p.node, p.refusal = pl.host.Load(s, s.Newest)
	}
	if p.refusal == nil {
		p.running = s.Newest
		p.warnings = p.node.Warnings
		return p, nil
	}

	// The host signed for itself while it was alone. A signing key that was replaced may have been stolen.
	isTrusted := s.Running.IsSignedBy(s.Newest.Signer) || s.Running.IsSignedBy(s.Key.Public())
	if isTrusted && !bundle.Equal(s.Running, pl.failed) {
		n, err := pl.loadRunning(s)
		if err == nil && n.Name == self.Name {
			p.node = n
			p.running = s.Running
			return p, nil
		}
	}
	return p, p.makeIdle()
}

// loadRunning loads the last version that started. That may fail by now, above all if the newest version has bound one
// of the host's own secrets to other servers. The file of that secret may then hold a password for those servers, which
// the old ones must not get. So the old version goes on with the secrets that it had. After a restart those are
// gone, and it runs without that secret.
func (pl *planner) loadRunning(s setup.State) (*config.Node, error) {
	n, err := pl.host.Load(s, s.Running)
	switch {
	case err == nil:
		return n, nil
	case pl.node != nil:
		return pl.node, nil
	}

	n, err = pl.host.Inspect(s, s.Running)
	if err == nil {
		n.DropWhatLacksSecrets()
	}
	return n, err
}

// makeIdle plans a node without jobs. It stays in the mesh, to say why and to get the next version.
func (p *plan) makeIdle() error {
	f, err := setup.ParseBundle(p.newest)
	if err == nil {
		p.node, err = f.Load(p.self.Name, config.NoSecrets{})
	}
	if err != nil {
		return fmt.Errorf("version %d cannot be read, perhaps because a later release has signed it: %w",
			p.newest.Version, err)
	}
	return nil
}

// fallBack returns the plan to try after p has failed to start, or nil if there is no other. good is the
// last plan that started, and may be nil.
func (pl *planner) fallBack(p, good *plan, failure error) *plan {
	if p.isAlone {
		if good == nil {
			return nil
		}
		if p.running == good.running && p.refusal != nil {
			return nil
		}

		earlier := *good
		earlier.refusal = failure
		return &earlier
	}

	if p.refusal != nil {
		return nil
	}

	pl.failed = p.newest
	pl.failure = failure
	earlier, err := pl.readPlan()
	if err != nil || earlier.running == nil {
		pl.failed = nil
		return nil
	}
	return earlier
}

// prepareStart sets configState for p, and saves the version that a host of a cluster has received.
func (pl *planner) prepareStart(p *plan) error {
	var state wire.Config
	if p.running != nil {
		state.Running = p.running.Version
	}
	if p.refusal != nil {
		state.Refused = p.newest.Version
		state.Reason = describeRefusal(p.refusal)
	}
	pl.reported.Store(&state)

	if p.isAlone {
		return nil
	}
	return pl.host.SaveNewest(p.newest)
}

// recordStart saves the version that has started.
func (pl *planner) recordStart(p *plan) error {
	if p.running == nil {
		return nil
	}
	pl.running = p.running
	pl.node = p.node
	return pl.host.SaveRunning(p.running)
}

// describeRefusal returns an error in one line that fits into a report.
func describeRefusal(err error) string {
	text := err.Error()
	if problems, ok := errors.AsType[config.Problems](err); ok {
		text = fmt.Sprintf("line %d: %s", problems[0].Line, problems[0].Text)
	}
	return plaintext.ShortenBytes(text, wire.MaxRefusal, "")
}
