package scenario

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"mailquorum/agent/observer"
	"mailquorum/agent/pace"
	"mailquorum/agent/region"
	"mailquorum/internal/config"
	"mailquorum/internal/decision/blame"
	"mailquorum/internal/decision/verdict"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/roster"
	"mailquorum/probes"
	"mailquorum/probes/message"
	"mailquorum/probes/reader"
)

// agent drives a real region with simulated mail, mailboxes and controls.
type agent struct {
	w      *world
	index  int
	routes []*route
	byID   map[region.RouteID]*route

	config  region.Config
	region  *region.Region
	past    region.Past
	journal journal

	isStopped  bool
	life       int // counts starts: the events of an earlier one are void
	nextStep   time.Time
	isChecking bool // rounds of controls are planned
}

// route is one route of an agent.
type route struct {
	region.Route
	name                  string // by which effects know it
	service               *roster.Service
	isInbound, isOutbound bool
	isRelayed             bool // the relay sends its mail
	isToPort              bool // its mail ends at the region's own port 25
	isControl             bool // see route.control

	coming     []*flight     // whose mail or bounce has yet to be read
	retryPause time.Duration // before the next attempt to read its mailbox; 0 while that works
}

// variantName returns the name by which a story's patterns know a variant of a route.
func variantName(route string, v roster.Variant) string {
	switch {
	case v.IsContent:
		return route + "/content"
	case v.Mailbox > 0:
		return fmt.Sprint(route, "/mailbox", v.Mailbox+1)
	}
	return route
}

func (r *route) rosterName() string { return r.service.Routes[r.ID.Route].Name }

// isSentByRelay reports whether the relay sends the mail of a route. path may be nil.
func isSentByRelay(path *roster.Path, route int) bool {
	return path != nil && path.Providers[path.Routes[route].Crosses[0]].Name == relayName
}

func (w *world) deadlineOf(r *route) time.Duration {
	if r.ID.IsContent {
		return w.timing.ForContent().Deadline
	}
	return w.timing.Deadline
}

// flight is one canary, as the region has last stored it.
type flight struct {
	probes.Canary
	route  *route
	region int
	serial uint64
	fate   fate
}

func newAgent(w *world, index int) *agent {
	a := &agent{w: w, index: index, byID: map[region.RouteID]*route{}}
	a.journal.byID = map[probes.ID]*flight{}
	a.past.Journal = &a.journal
	a.config = region.Config{
		Roster:      w.s.Roster,
		Index:       index,
		Passwords:   map[string]string{},
		Retention:   roster.TrackedFor,
		IsSettingUp: w.isSettingUp,
	}

	for i, s := range w.s.Roster.Services {
		for j := range s.Routes {
			for _, variant := range s.ListVariants(j) {
				a.addRoute(region.RouteID{Service: i, Route: j, Variant: variant})
			}
		}
	}
	return a
}

// addRoute adds a route with a reader of its own, so that a story can break the reading of one route alone.
func (a *agent) addRoute(id region.RouteID) {
	s := &a.w.s.Roster.Services[id.Service]
	r := &route{
		name:       variantName(s.Routes[id.Route].Name, id.Variant),
		service:    s,
		isInbound:  s.Path != nil && s.Path.Direction == roster.Inbound,
		isOutbound: s.Path != nil && s.Path.Direction == roster.Outbound,
		isRelayed:  isSentByRelay(s.Path, id.Route),
		isToPort:   s.Path.EndsAtMonitor(id.Route),
	}

	given := a.w.findRoute(s.Routes[id.Route].Name, id.Variant)
	to := a.w.s.File.Accounts[given.To]
	r.Route = region.Route{
		ID:      id,
		Name:    given.Name,
		Account: given.From,
		From:    given.From,
		To:      cmp.Or(given.Recipient, to.Address, to.Username),
		Mailbox: len(a.routes),
	}
	if !r.isRelayed {
		r.Bounces = []int{r.Mailbox}
	}

	a.routes = append(a.routes, r)
	a.byID[id] = r
	a.config.Routes = append(a.config.Routes, r.Route)
	a.config.Mailboxes = append(a.config.Mailboxes, region.Mailbox{Name: given.To, IsPort: r.isToPort})
	a.config.Passwords[r.Account] = "always the same"
}

// findRoute returns a route of the roster as the file has it.
func (w *world) findRoute(name string, v roster.Variant) *config.Route {
	for _, s := range w.s.File.Services {
		for _, r := range slices.Concat(s.Routes, s.Variants) {
			if cmp.Or(r.Base, r.Name) == name && r.Variant == v {
				return r
			}
		}
	}
	panic("scenario: the file has no route " + name) // the roster was built from it
}

func (a *agent) stop() {
	if !a.isStopped {
		a.isStopped = true
		a.life++
		a.takeChanges()
		a.past.Saved = a.region.Save(a.w.now)
	}
}

// start starts the agent, which goes on looking for the canaries in its journal.
func (a *agent) start(isPortKept bool) {
	a.isStopped = false
	a.isChecking = false
	a.life++
	a.nextStep = time.Time{}

	a.past.IsPortKept = isPortKept
	a.region, _ = region.New(a.w.now, a.config, a.past) // this journal never fails
	for _, f := range a.journal.flights {
		if f.Outcome.Open() || f.Outcome == probes.Lost || f.IsUnaccounted() {
			a.track(f)
		}
	}

	for _, r := range a.routes {
		r.retryPause = 0
	}
	a.checkControls()
	a.scanAll()
}

// after runs a function later, unless the agent stops first.
func (a *agent) after(d time.Duration, do func()) {
	life := a.life
	a.w.after(max(d, 0), func() {
		if a.life == life {
			do()
		}
	})
}

// step does what the region plans.
func (a *agent) step(result *verdict.Result) {
	w := a.w
	a.takeChanges()
	plan := a.region.Step(w.now, result)
	if a.takeChanges().HasNews {
		w.report()
	}
	if !a.w.now.Before(a.w.s.Begin) {
		a.w.result.Unpaid += plan.Unpaid
	}
	for _, due := range plan.Canaries {
		a.send(a.byID[due.Route], due.IsFollowUp)
	}
	for _, x := range plan.Extras {
		a.sendExtra(x)
	}

	for _, key := range plan.Scans {
		a.scan(a.byID[key])
	}

	if next := plan.Next; a.nextStep.IsZero() || next.Before(a.nextStep) {
		a.nextStep = next
		a.after(next.Sub(w.now), func() {
			if a.nextStep.Equal(next) {
				a.nextStep = time.Time{}
				a.step(w.viewOf(a.index).result)
			}
		})
	}
}

// errHeldBack is the result of a canary that is not sent, because its password has just been refused.
var errHeldBack = &probes.Error{Stage: probes.StageAuth, Outcome: probes.AuthFailed, Err: errors.New("not tried")}

// send sends one canary.
func (a *agent) send(r *route, isFollowUp bool) {
	w := a.w
	f := a.newFlight(r, isFollowUp, w.drawFate(a.index, r))
	if !a.region.BeginLogin(w.now, observer.Login{Account: r.Account}).IsZero() {
		f.fate = fate{err: errHeldBack}
	}
	w.passRelay(r, f.Plus, &f.fate)
	if e := w.is(a.index, "lies"); e != nil {
		f.fate = lie(w.now, e, r)
	}

	a.journal.add(f)
	if w.s.Keep {
		w.history[f.ID] = f
	}
	w.countCanary(f)
	a.submit(f)
}

func (a *agent) newFlight(r *route, isFollowUp bool, fate fate) *flight {
	w := a.w
	w.canaries++
	f := &flight{route: r, region: a.index, serial: w.canaries, fate: fate}
	f.Canary = probes.Canary{
		Route:     r.rosterName(),
		Service:   r.service.Name,
		IsContent: r.ID.IsContent,
		Sent:      w.now,
	}
	if r.ID.Mailbox > 0 {
		f.Mailbox = a.config.Mailboxes[r.Mailbox].Name
	}
	binary.LittleEndian.PutUint64(f.ID[:], w.canaries)
	f.Canary = a.region.PrepareCanary(pace.Due{Route: r.ID, IsFollowUp: isFollowUp}, f.Canary)
	return f
}

func (a *agent) submit(f *flight) {
	w := a.w
	submission := a.region.BeginSubmission(f.Canary)
	if w.hasDoubts() {
		w.report()
	} else if f.fate.isLost || max(f.fate.took, f.fate.transit) > w.timing.Negligible {
		// Else its result comes soon enough.
		a.after(w.timing.Report, w.report)
	}

	a.after(f.fate.took, func() {
		if f.fate.err != errHeldBack {
			a.region.RecordLogin(w.now, observer.Login{Account: f.route.Account}, f.fate.err)
		}
		attempt := region.Attempt{Err: f.fate.err}
		if attempt.Err == nil {
			attempt.Accepted = w.now
		}
		f.Canary, _ = a.region.RecordSubmission(w.now, submission, attempt)
		if f.fate.isRefused() {
			a.reportChange()
			return
		}

		if !f.fate.isLost {
			f.route.coming = append(f.route.coming, f)
		}
		a.track(f)
		if f.route.ID.Mailbox > 0 && w.mailboxError(a.index, f.route) != nil {
			a.scan(f.route)
		}
		if f.fate.isLost || f.fate.transit > w.timing.Negligible { // else no look will be due
			a.step(w.viewOf(a.index).result)
		}
	})
}

// track waits for a canary's arrival or bounce, and for its deadline.
func (a *agent) track(f *flight) {
	w := a.w
	if !f.fate.isLost {
		a.after(f.Sent.Add(f.fate.transit).Sub(w.now), func() { a.read(f.route) })
	}
	if f.fate.isLost || f.fate.transit > w.deadlineOf(f.route) {
		a.after(f.Sent.Add(w.deadlineOf(f.route)).Sub(w.now), func() { a.scan(f.route) })
	}
}

// read finds the canaries and bounces that are in the route's mailbox.
func (a *agent) read(r *route) {
	w := a.w
	if r.retryPause > 0 || w.mailboxError(a.index, r) != nil {
		return
	}

	r.coming = slices.DeleteFunc(r.coming, func(f *flight) bool {
		mail := reader.Sighting{At: w.now, Internal: f.Sent.Add(f.fate.transit), Junk: f.fate.isJunk, HasAttachment: true}
		if mail.Internal.After(w.now) {
			return false
		}
		if reply := f.fate.bounce; reply != nil {
			mail.DSN = &message.DSN{Reply: *reply, Status: reply.Enhanced, Remote: refuser(r.service.Path, r.rosterName())}
		}

		a.region.RecordSighting(w.now, f.Canary, mail, nil)
		a.reportChange()
		return true
	})
}

// reportChange follows each event that the other nodes should hear of.
func (a *agent) reportChange() {
	if a.takeChanges().NeedsControls {
		a.after(100*time.Millisecond, a.recordControls)
	}
	a.w.report()
}

// emptyMailboxes resets the mailboxes, and sweeps away the canaries that are awaited there.
func (a *agent) emptyMailboxes() {
	for _, r := range a.routes {
		if !r.isToPort {
			r.coming = slices.DeleteFunc(r.coming, func(f *flight) bool { return f.Outcome.Open() })
			a.region.RecordReset(a.w.now, r.Mailbox)
		}
	}
	a.reportChange()
}

// recordControls runs one round of controls.
func (a *agent) recordControls() {
	w := a.w
	passed := 3
	if w.is(a.index, "offline") != nil || w.is(a.index, "nodns") != nil {
		passed = 0
	}
	a.region.RecordControls(w.now, passed, 3)
	w.report()
}

// checkControls runs a round of controls, and further ones for as long as the region doubts itself.
func (a *agent) checkControls() {
	a.recordControls()
	if reason, _ := a.region.Abstention(a.w.now); reason != 0 && !a.isChecking {
		a.isChecking = true
		a.after(a.w.timing.Controls, func() {
			a.isChecking = false
			a.checkControls()
		})
	}
}

// scan tries to read a route's mailbox, unless it is waiting to try again.
func (a *agent) scan(r *route) {
	if r.retryPause == 0 {
		a.retryScan(r)
	}
}

// longestReadPause is the longest time between two attempts to reach a mailbox.
const longestReadPause = 15 * time.Second

// retryScan reads a route's mailbox. After a failure it pauses as probes/imap does.
func (a *agent) retryScan(r *route) {
	w := a.w
	err := w.mailboxError(a.index, r)
	switch {
	case err == nil:
		r.retryPause = 0
		a.read(r)
		a.region.RecordScan(w.now, r.Mailbox, w.now)
		a.region.RecordAbsence(w.now, r.Mailbox, w.now, time.Time{})
		a.reportChange()
		return
	case err.Outcome == probes.AuthFailed:
		r.retryPause = min(max(2*r.retryPause, 30*time.Second), 75*time.Second)
	default:
		r.retryPause = min(max(2*r.retryPause, time.Second), longestReadPause)
	}

	a.region.RecordFailedScan(w.now, r.Mailbox, err, region.Diagnosis{})
	a.reportChange()
	a.after(r.retryPause, func() { a.retryScan(r) })
}

// scanAll scans each mailbox that is being read: a further one is only while it awaits a canary. A broken connection is
// noticed at once.
func (a *agent) scanAll() {
	for _, r := range a.routes {
		if r.ID.Mailbox == 0 || a.region.IsAwaiting(a.w.now, r.Mailbox) {
			a.scan(r)
		}
	}
}

// flood has a thief report a canary on each route again and again, without sending any.
func (a *agent) flood() {
	e := a.w.is(a.index, "lies")
	if e == nil {
		return
	}
	for _, r := range a.routes {
		a.submit(a.newFlight(r, false, lie(a.w.now, e, r)))
	}

	pause := 7 * time.Second
	if e.Value == "flap" {
		pause = 100 * time.Millisecond
	}
	a.after(pause, a.flood)
}

// ownReport returns what the region says of itself. The MX records never change.
func (a *agent) ownReport(onsets map[string]time.Time) verdict.RegionState {
	r := verdict.RegionState{Fresh: true}
	r.Abstains, r.AbstainsSince = a.region.Abstention(a.w.now)
	r.Faults = a.region.Faults(a.w.now, nil, region.Breakdown{})
	a.w.countAddressTickets(r.Faults)
	for i, s := range a.w.s.Roster.Services {
		if len(onsets) == 0 || s.Path.Direction != roster.Inbound {
			continue
		}
		if _, isAsked := onsets[s.Path.Domain]; isAsked {
			r.MX = append(r.MX, vote.MX{Service: uint16(i), State: blame.Sound, IsUsual: true})
		}
	}
	return r
}
