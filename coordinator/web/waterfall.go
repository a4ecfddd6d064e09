package web

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// leg is one row of a waterfall.
type leg struct {
	bar
	Name, Detail string
	Took         time.Duration
	IsMarked     bool // it took longest, or the message got no further
}

// drawWaterfall returns the legs of a test message's way up to now, or nil if the history has none.
func drawWaterfall(m api.Message, now time.Time) []leg {
	var w waterfall
	switch {
	case m.IsThinned:
		return nil
	case m.Details.Outcome.HasArrived():
		w.addDelivery(m)
	default:
		w.addFailure(m, now)
	}

	var reached time.Duration
	position := func(d time.Duration) float64 { return percent(float64(d), float64(w.length)) }
	for i, l := range w.legs {
		w.legs[i].bar = newBar(position(reached), position(reached+l.Took))
		reached += l.Took
	}
	return w.legs
}

// waterfall is some legs, one after the other.
type waterfall struct {
	legs   []leg
	length time.Duration
}

// add adds a leg that ends so long after the message was sent.
func (w *waterfall) add(name, detail string, until time.Duration) {
	took := max(0, until-w.length)
	w.legs = append(w.legs, leg{Name: name, Detail: detail, Took: took})
	w.length += took
}

// addFailure adds the steps of the submission of a message that has not arrived, and marks what came after them.
func (w *waterfall) addFailure(m api.Message, now time.Time) {
	c := m.Details
	for _, t := range c.Timings {
		if name, isOfSubmission := stageNames[t.Stage]; isOfSubmission {
			w.add(name, "", w.length+t.Duration)
		}
	}

	switch step, isOfSubmission := stageNames[c.Stage]; {
	case m.Fate == api.FateAwaited || m.Fate == api.FateMissing || m.Fate == api.FateLost:
		w.add("not seen since then", "", now.Sub(c.AttemptStart()))
	case isBounce(c):
		w.add("until the bounce came", "", c.Resolved.Sub(c.AttemptStart()))
	case isOfSubmission:
		w.add(step, "this step failed, and took until the monitor gave up", c.Resolved.Sub(c.AttemptStart()))
	default:
		return
	}
	w.legs[len(w.legs)-1].IsMarked = true
}

// addDelivery splits the time of a message that has arrived into its submission and the waits between its Received
// fields, and marks the longest. It skips a hop whose clock is off by more than the fields' precision, so that the legs
// add up to the delivery time.
func (w *waterfall) addDelivery(m api.Message) {
	c := m.Details
	var steps []string
	for _, t := range c.Timings {
		if name, isOfSubmission := stageNames[t.Stage]; isOfSubmission {
			steps = append(steps, name+" "+formatLatency(t.Duration))
		}
	}
	if submitted := c.Accepted.Sub(c.AttemptStart()); submitted > 0 {
		w.add(m.Region+" submits it", strings.Join(steps, ", "), min(submitted, c.Latency))
	}

	from := ""
	for i, h := range c.Hops {
		switch at := h.At.Sub(c.AttemptStart()); {
		case from == "" && at > -time.Second && at <= w.length: // it is the server of the submission
		case at < w.length-2*time.Second || at > c.Latency+time.Second:
			continue
		default:
			w.add(nameLeg(cmp.Or(from, "the sender"), nameHop(m, i)), describeHop(h), min(at, c.Latency))
		}
		from = nameHop(m, i)
	}
	w.add(cmp.Or(from, "the provider")+" → mailbox", "until "+m.Region+" saw it", c.Latency)

	longest := slices.MaxFunc(w.legs, func(a, b leg) int { return cmp.Compare(a.Took, b.Took) })
	w.legs[slices.Index(w.legs, longest)].IsMarked = true
}

func isBounce(c probes.Canary) bool { return c.Outcome == probes.Bounced || c.Reporter != "" }

// nameHop returns the provider that runs the server of a message's ith hop, or else the server's own name.
func nameHop(m api.Message, i int) string {
	if i < len(m.Owners) && m.Owners[i] != (roster.Provider{}) {
		return m.Owners[i].String()
	}
	return cmp.Or(m.Details.Hops[i].By, "an unnamed server")
}

func nameLeg(from, to string) string {
	if from == to {
		return "within " + to
	}
	return from + " → " + to
}

func describeHop(h probes.Hop) string {
	text := "received by " + cmp.Or(h.By, "an unnamed server")
	switch h.TLS {
	case probes.WithTLS:
		return text + ", with TLS"
	case probes.WithoutTLS:
		return text + ", without TLS"
	}
	return text
}
