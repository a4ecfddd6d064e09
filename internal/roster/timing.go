package roster

import "time"

// Timing holds the time constants on which all nodes must agree. A zero field means the default.
// People set only Interval and Deadline: see DeriveTiming.
type Timing struct {
	Interval time.Duration `json:"interval"` // between canaries of a route in each region
	Deadline time.Duration `json:"deadline"` // a canary not seen by then is lost

	// A region with fast mail votes down at the latest when two canaries in a row are absent, one of them
	// for Drought.
	Drought time.Duration `json:"drought"`

	Tau       time.Duration `json:"tau"`        // how long the evidence remembers a run of failures
	Report    time.Duration `json:"report"`     // between reports
	Alert     time.Duration `json:"alert"`      // between reports during a suspicion or an incident, and between decisions
	Fresh     time.Duration `json:"fresh"`      // a node whose newest report is older counts as silent
	Confirm   time.Duration `json:"confirm"`    // between the two confirm requests
	CloseHold time.Duration `json:"close_hold"` // the verdict up must hold this long before an incident closes

	// Linger has four uses:
	//   - a region that fell silent while down counts as down for this long
	//   - an incident stays open for lost mail this long after the last change
	//   - the share of lost mail is taken over this time
	//   - an open incident pages again no sooner than this
	Linger time.Duration `json:"linger"`

	Regional time.Duration `json:"regional"` // a minority down for this long opens a regional ticket
	Blind    time.Duration `json:"blind"`    // too few voters for this long sends the page "monitor blind"
	Rank     time.Duration `json:"rank"`     // how long each coordinator waits for the one before it to page
	Settle   time.Duration `json:"settle"`   // after start a coordinator listens this long before it decides
	Reopen   time.Duration `json:"reopen"`   // an incident that reopens sooner is intermittent: its close hold doubles
	Control  time.Duration `json:"control"`  // controls must have passed this long before a region votes again
}

// Negligible is a delay that bothers nobody, however fast mail usually is: 10 s by default.
func (t Timing) Negligible() time.Duration { return t.Drought / 6 }

// Lower limits of the times that people set.
const (
	MinInterval = time.Second      // faster canaries would flood the provider
	MinDeadline = 10 * time.Second // the nodes' own times would fall below the latency between regions

	// FastDeadline is the shortest deadline that leaves the nodes' own times as they are.
	FastDeadline = time.Minute
)

// The Service.For and Service.Slow of a configuration that sets none.
const (
	DefaultFor  = 2 * time.Minute
	DefaultSlow = time.Minute
)

// DefaultTiming returns the timing of a configuration that sets none.
func DefaultTiming() Timing {
	return Timing{
		Interval:  60 * time.Second,
		Deadline:  300 * time.Second,
		Drought:   60 * time.Second,
		Tau:       30 * time.Second,
		Report:    5 * time.Second,
		Alert:     time.Second,
		Fresh:     20 * time.Second,
		Confirm:   3 * time.Second,
		CloseHold: 60 * time.Second,
		Linger:    10 * time.Minute,
		Regional:  5 * time.Minute,
		Blind:     10 * time.Minute,
		Rank:      4 * time.Second,
		Settle:    15 * time.Second,
		Reopen:    time.Hour,
		Control:   60 * time.Second,
	}
}

// DeriveTiming returns the timing for an interval and a deadline, which must be positive. The
// patience with mail shrinks in proportion to a deadline below the default. The nodes' own times
// depend on the network, and shrink only below FastDeadline, for the demo and for tests.
func DeriveTiming(interval, deadline time.Duration) Timing {
	t := DefaultTiming()
	shrink(deadline, t.Deadline, &t.Drought, &t.Tau, &t.CloseHold, &t.Linger, &t.Regional, &t.Blind, &t.Reopen, &t.Control)
	shrink(deadline, FastDeadline, &t.Report, &t.Alert, &t.Fresh, &t.Confirm, &t.Rank, &t.Settle)

	t.Interval = interval
	t.Deadline = deadline
	t.Blind = max(t.Blind, 3*interval) // regions have no opinion for two intervals after a start
	return t
}

// shrink multiplies each time by part/whole if that is below 1.
func shrink(part, whole time.Duration, times ...*time.Duration) {
	factor := min(1, float64(part)/float64(whole))
	for _, d := range times {
		*d = time.Duration(float64(*d) * factor).Round(time.Millisecond)
	}
}

func (t *Timing) fields() []*time.Duration {
	return []*time.Duration{&t.Interval, &t.Deadline, &t.Drought, &t.Tau, &t.Report, &t.Alert, &t.Fresh, &t.Confirm,
		&t.CloseHold, &t.Linger, &t.Regional, &t.Blind, &t.Rank, &t.Settle, &t.Reopen, &t.Control}
}

// WithDefaults returns t with the default in place of each zero field.
func (t Timing) WithDefaults() Timing {
	def := DefaultTiming()
	for i, f := range t.fields() {
		if *f == 0 {
			*f = *def.fields()[i]
		}
	}
	return t
}

// Limits on how much agents send beyond one canary per route and interval.
const (
	OpenSpeedup   = 4  // times as often, on a route in trouble, while an incident is open
	ConfirmBurst  = 12 // confirm canaries that a route may send in a burst
	SubmitsAtOnce = 3  // concurrent submissions of a route; the limit of Microsoft 365 per account
)

// TallyPause returns the least time between two passes over the votes on all services: between a coordinator's
// decisions, and between an agent's reports of changes. A pass costs in proportion to the services, and so
// does the pause, up to Timing.Alert.
func (r *Roster) TallyPause() time.Duration {
	return r.Timing.WithDefaults().Alert * time.Duration(len(r.Services)) / MaxServices
}

// ConfirmEvery returns how often a route earns one more confirm canary.
func (t Timing) ConfirmEvery() time.Duration { return t.Interval * 5 / 6 }
