package coordinator

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/instant"
	"mailquorum/internal/roster"
)

// decider runs the incident machines. Only its loop changes them.
type decider struct {
	*Config
	listeners

	settled  time.Time                  // it only listens until then
	reported chan struct{}              // capacity 1: a report has arrived
	counters chan wire.IncidentCounters // of other coordinators
	skipped  chan api.AlertID           // alerts that other coordinators have abandoned

	// mu guards the providers' fields and states. It is never held during I/O.
	mu        sync.Mutex
	providers map[string]*provider // the keys never change
	states    serviceStates
}

// listeners are all that the decider knows of the coordinator's other parts. None may block.
type listeners struct {
	jobsFor   func(incident.Transition) []store.Job // the notifications that are saved together with a transition
	committed func()                                // there are new jobs in the outbox
	catchUp   func()                                // has the history copy the newest canaries
}

// provider is the state of one provider.
type provider struct {
	machine   *incident.Machine
	firstDown time.Time // since when some region has voted down
	saved     time.Time // when a decision last had the machine saved
}

// maxRestart is the longest restart across which a service keeps its "up since".
const maxRestart = 10 * time.Minute

func newDecider(cfg *Config) (*decider, error) {
	ro := cfg.Node.Roster
	d := &decider{
		Config:    cfg,
		settled:   time.Now().Add(cfg.Node.Timing.Settle),
		reported:  make(chan struct{}, 1),
		skipped:   make(chan api.AlertID, 256),
		providers: map[string]*provider{},
		states:    newServiceStates(cfg.Store, cfg.Node.Timing.Scale(maxRestart)),
	}
	d.states.beforeReload = maps.Clone(cfg.LastStates)

	for _, s := range ro.Services {
		d.addProvider(s.Provider)
	}

	// A provider that has left the roster gets a machine too, which closes its incidents.
	for _, saved := range cfg.Store.ListMachines() {
		name := api.Subject(saved.Subject).Provider()
		d.addProvider(name)
		if err := d.providers[name].machine.Restore(saved.Snapshot); err != nil {
			return nil, fmt.Errorf("reading the store: %w", err)
		}
	}
	for _, p := range d.providers {
		p.machine.Zone = cfg.Zone
		p.machine.Contacts = cfg.Contacts
	}

	// A coordinator that joins receives the incident counters of all others at once.
	d.counters = make(chan wire.IncidentCounters, len(d.providers)*len(ro.Coordinators()))
	return d, nil
}

// addProvider gives a provider its incident machine, unless it has one.
func (d *decider) addProvider(name string) {
	if d.providers[name] == nil {
		d.providers[name] = &provider{machine: incident.NewMachine(d.Node.Roster, name)}
	}
}

// run decides periodically, and soon after each report with urgent news, until ctx ends.
func (d *decider) run(ctx context.Context) {
	tick := time.NewTimer(d.untilTick())
	defer tick.Stop()
	defer d.saveMachines()

	var last time.Time // decision
	for {
		d.Node.Heartbeat(roster.Coordinator)
		select {
		case <-ctx.Done():
			return
		case rec := <-d.counters:
			d.mergeCounters(rec)
			continue
		case alert := <-d.skipped:
			d.mergeAlert(alert)
			continue
		case <-tick.C:
		case <-d.reported:
			time.Sleep(d.Node.Timing.Tick / 20) // reports come in bursts: decide once
		}

		if !time.Now().Before(d.settled) {
			time.Sleep(time.Until(last.Add(d.Node.Roster.TallyPause())))
			last = time.Now()
			result := d.Node.Judge()
			for _, p := range d.providers {
				d.decideProvider(time.Now(), p, result)
			}
		}
		tick.Reset(d.untilTick())
	}
}

// untilTick returns the pause before the next decision for which no report asks. The period is Timing.Tick, or
// Timing.Report while all is calm and no incident waits for its end.
func (d *decider) untilTick() time.Duration {
	now := time.Now()
	isResting := d.Node.IsCalm() && !now.Before(d.settled)
	for _, p := range d.providers {
		isResting = isResting && !p.machine.IsOpen()
	}

	if isResting {
		return instant.UntilTick(now, d.Node.Timing.Report)
	}
	return instant.UntilTick(now, d.Node.Timing.Tick)
}

// saveMachines saves each machine that has taken a step.
func (d *decider) saveMachines() {
	for _, p := range d.providers {
		if !p.saved.IsZero() {
			d.commitTransitions(nil, snapshotMachine(p.machine))
		}
	}
}

// calmSavePeriod is how often a machine without an open incident is saved.
const calmSavePeriod = time.Minute

// decideProvider acts on the verdicts on a provider's services.
func (d *decider) decideProvider(now time.Time, p *provider, result *verdict.Result) {
	m := p.machine
	isSaveDue := now.Sub(p.saved) >= d.Node.Timing.Report &&
		(m.IsOpen() || isInAnotherPeriod(now, p.saved, d.Node.Timing.Scale(calmSavePeriod)))
	if isSaveDue {
		p.saved = now
	}

	d.advanceMachine(m, isSaveDue, func() []incident.Transition {
		transitions := m.Step(now, result)

		var firstDown time.Time
		for _, service := range d.Node.Roster.ServicesOf(m.Subject().Provider()) {
			state := d.deriveState(now, m, service)
			before := d.states.current[service].State
			isFirstResult := before == api.Unknown && state == api.Up
			if state != before && !isFirstResult {
				d.catchUp() // an alert may follow, and should link to the trace of a failed canary
			}
			d.states.set(now, service, state)
			if m.Verdict(service).Down > 0 {
				firstDown = cmp.Or(p.firstDown, now)
			}
		}
		p.firstDown = firstDown
		return transitions
	})

	if m.IsOpen() { // summary and impacts change between transitions
		n := m.Current()
		apply := func(in api.Incident) api.Incident { return ApplyTransition(in, n) }
		d.Store.UpdateIncident(api.IncidentID(n.Subject, n.Epoch), apply)
	}
}

// advanceMachine runs step under the lock. It then saves the machine with the transitions, and
// publishes the incident counters if an incident opened or closed. Without either, it saves only if mustSave is set:
// the timers of an open incident change in each step.
func (d *decider) advanceMachine(m *incident.Machine, mustSave bool, step func() []incident.Transition) {
	before := m.Counters()
	d.mu.Lock()
	transitions := step()
	d.mu.Unlock()

	after := m.Counters()
	hasProgressed := after.Progress() != before.Progress()
	if mustSave || hasProgressed || len(transitions) > 0 {
		d.commitTransitions(transitions, snapshotMachine(m))
	}
	if hasProgressed {
		d.publishCounters(after)
	}
}

func snapshotMachine(m *incident.Machine) *store.Machine {
	return &store.Machine{Subject: string(m.Subject()), Snapshot: m.Snapshot()}
}

// commitTransitions saves each transition with its notification in one transaction. It saves the
// machine with the last one, so that after a crash the machine repeats any unsaved transition.
func (d *decider) commitTransitions(transitions []incident.Transition, machine *store.Machine) {
	if len(transitions) == 0 {
		d.Store.Note(store.Change{Machine: machine})
		return
	}

	for i, n := range transitions {
		before, _ := d.Store.Incident(api.IncidentID(n.Subject, n.Epoch))
		in := d.incidentAfter(before, n)
		change := store.Change{Incident: &in, Events: TimelineEvents(n), Jobs: d.jobsFor(n)}
		if i == len(transitions)-1 {
			change.Machine = machine
		}

		log := d.Node.Log.With("kind", string(n.Kind), "subject", string(n.Subject))
		if err := d.Store.Commit(change); err != nil {
			log.Error("a decision is not on disk", "err", err)
		}
		log.Info("transition", "epoch", n.Epoch, "alert", n.IsAlert, "reason", string(n.Reason),
			"summary", n.Message.Summary, "text", n.Text)
		if d.Observe != nil {
			d.Observe(n)
		}
	}

	d.committed()
	d.catchUp()
}

// incidentAfter applies a transition to an incident, and adds the times that only the decider knows.
func (d *decider) incidentAfter(in api.Incident, n incident.Transition) api.Incident {
	in = ApplyTransition(in, n)
	in.Partial = in.Partial || n.IsPartial || in.Onset.Before(d.settled) || d.Node.IsClockWrong()
	in.Recorded = time.Time{}
	if n.Kind == incident.TransitionClosed {
		in.Recorded = n.At.UTC()
	}

	if p := d.providers[in.Provider]; n.Subject.Kind() == api.SubjectDelivery {
		if n.Kind == incident.TransitionOpened && n.Happened.IsZero() && !p.firstDown.Before(in.Onset) {
			in.Voted = p.firstDown
		}
		if n.Kind == incident.TransitionClosed {
			in.Ended = n.When().UTC()
			in.WasRemoved = !slices.ContainsFunc(in.Services, func(name string) bool {
				_, isListed := d.Node.Roster.Service(name)
				return isListed
			})
		}
		if in.WasRemoved {
			in.Recovering = time.Time{}
		}
	}
	return in
}

// receiveCounters queues another coordinator's incident counters for the loop.
func (d *decider) receiveCounters(e wire.Envelope, _ []byte) (forward bool) {
	var rec wire.IncidentCounters
	sender, _ := d.Node.Roster.Node(e.Node)
	if wire.Unmarshal(e.Body, &rec) != nil || !sender.IsCoordinator() || d.providers[rec.Provider] == nil {
		return false
	}

	select {
	case d.counters <- rec:
	default: // queue full: drop; the provider's next counters include these
	}
	return true
}

func (d *decider) mergeCounters(rec wire.IncidentCounters) {
	m := d.providers[rec.Provider].machine
	d.advanceMachine(m, false, func() []incident.Transition {
		if !isPossibleEpoch(time.Now(), rec.Highest()) || !m.Merge(rec) {
			d.Node.CountMessage(wire.ErrMalformed)
		}
		return nil
	})
}

// isPossibleEpoch limits the numbers that are taken from other coordinators. The limit grows by one each
// second. A stolen key could count up to a fixed one, and all true numbers would be refused from then on.
func isPossibleEpoch(now time.Time, epoch uint64) bool { return epoch <= uint64(now.Unix()) }

func (d *decider) mergeAlert(alert api.AlertID) {
	if p := d.providers[alert.Subject.Provider()]; p != nil && isPossibleEpoch(time.Now(), alert.Epoch) {
		d.advanceMachine(p.machine, true, func() []incident.Transition {
			p.machine.SkipAlert(alert)
			return nil
		})
	}
}

// publishCounters signs and sends incident counters, and retains them for nodes that are away.
func (d *decider) publishCounters(rec wire.IncidentCounters) {
	gossipSigned(d.Node, d.Node.Seal(wire.KindIncident, wire.Marshal(&rec)))
}

// publishSaved publishes the incident counters of each provider that has had an incident.
func (d *decider) publishSaved() {
	for _, s := range d.providers {
		if rec := s.machine.Counters(); rec.Progress() > 0 && d.Node.Roster.ServicesOf(rec.Provider) != nil {
			d.publishCounters(rec)
		}
	}
}
