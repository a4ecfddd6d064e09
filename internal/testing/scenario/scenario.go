// Package scenario runs stories against the monitor and checks its notices. A story is a text file. It
// lists the regions, the behaviour of the provider and the regions' networks over time, and the
// required and forbidden notices, with bounds. It runs in simulated time through the real evidence,
// verdict and incident code, with signed and verified reports. The same text gives the same result,
// byte for byte.
//
// A line of a story is one of
//
//	# a comment: the story
//	regions NAME[@DOMAIN][/ACCOUNTS] ...   who votes; agents of one credential domain share ACCOUNTS
//	coordinators N                         default 1
//	services NAME[=ROUTE,ROUTE..] ...      default mail=mx; a region is down for a service when one of its routes is
//	domain NAME GATEWAY MAILBOXES          instead of services: NAME-inbound, -outbound and -internal, with their path
//	timing FIELD=DURATION ...              as in the roster
//	for DURATION                           alerts.for, default 2m
//	latency DURATION                       median transit of the healthy provider, default 4s (lognormal, sigma 0.6)
//	seed N                                 default 1
//	day YYYY-MM-DD                         the first day, before begin
//	begin HH:MM                            default 09:00; routes have learned from three healthy days before
//	until TIME                             the end
//
//	TIME[-TIME] [WHO] WHAT                 something happens, for a while or from then on:
//	expect ...                             an expected result (see Expectation)
//
// Provider effects, as WHO sees them: fail STAGE [CODE [STATUS]] [after D], hold (accepted, and
// delivered when it ends, with the mail in flight), drop, slow xN, bounce [CODE [STATUS]] [after D],
// junk, cut (the reply to DATA is lost), unreadable STAGE (the mailbox), empty (the mailbox). Region
// effects: offline, nodns, clock OFFSET, starved, stopped, restart, lies down|up, split (from the
// others), reboot N|all (coordinators). Most take "share P%" of the canaries.
//
// A TIME is a clock time HH:MM[:SS] of the first day, D/HH:MM of day D (1 is the
// first), or +DURATION since the beginning. WHO is "all" (the default), or regions
// with commas, each optionally followed by :SERVICE or :SERVICE/ROUTE, or by :gateway for the routes that cross it.
package scenario

import (
	"embed"
	"encoding/binary"
	"fmt"
	"path"
	"strings"
	"time"

	"mailquorum/coordinator/timeline"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// Scenario is one parsed story.
type Scenario struct {
	Name         string
	Text         string
	Roster       *roster.Roster
	Routes       [][]string // by service
	Latency      time.Duration
	Seed         uint64
	Begin, End   time.Time
	Effects      []Effect
	Expectations []Expectation
	Keep         bool // the result has every scheduled canary
}

// Effect is something that happens to some regions' routes for a while.
type Effect struct {
	From, To time.Time
	Who      []target
	Kind     string // the word of the language

	Share  float64       // of canaries that it concerns
	Stage  string        // where submission fails
	Code   int           // of the server's reply
	Status string        // enhanced code of the reply
	After  time.Duration // until it fails, bounces or is through
	Factor float64       // of slowness
	Value  string        // a liar's vote; the other side of a split; a coordinator
	line   int
}

// target is a region, or one of its routes.
type target struct{ region, service, route int } // -1: any

func (e *Effect) hasTarget(region, service, route int) bool {
	for _, t := range e.Who {
		if (t.region < 0 || t.region == region) && (t.service < 0 || t.service == service) && (t.route < 0 || t.route == route) {
			return true
		}
	}
	return false
}

func (e *Effect) at(now time.Time) bool { return !now.Before(e.From) && now.Before(e.To) }

// warmup is how long the agents run before a story begins, and school how long they ran before that.
// Only the state learned then is kept.
const (
	warmup = 20 * time.Minute
	school = 72 * time.Hour
)

//go:embed stories/*.txt
var files embed.FS

// LoadStories returns the stories that come with the program, parsed, by name: the
// outages of the public record, and the local mishaps that must page nobody.
func LoadStories() ([]*Scenario, error) {
	entries, err := files.ReadDir("stories")
	if err != nil {
		return nil, err
	}
	var out []*Scenario
	for _, e := range entries {
		text, err := files.ReadFile(path.Join("stories", e.Name()))
		if err != nil {
			return nil, err
		}
		s, err := Parse(strings.TrimSuffix(e.Name(), ".txt"), string(text))
		if err != nil {
			return nil, err
		}
		out = append(out, s)
	}
	return out, nil
}

// Canary is one that a story has sent, as it was at the end.
type Canary struct {
	Region string
	probes.Canary
}

// kept is a canary with where it was sent.
type kept struct {
	flight *flight
	region int
	route  *route
}

const firstQueueID = 0x4f0000000

// toCanary returns the canary as an agent's journal would store it.
func (k kept) toCanary(s *Scenario) Canary {
	f := k.flight
	c := probes.Canary{ID: f.id, Service: s.Roster.Services[k.route.service].Name, Route: s.Routes[k.route.service][k.route.place],
		Sent: f.sent, Outcome: f.outcome, Stage: f.stage, Reply: f.reply, Resolved: f.settled}
	if s.isWitness(k.route.service, k.route.place) {
		c.Service = c.Route
	}

	serial := binary.LittleEndian.Uint64(f.id[:])
	if f.outcome.HasArrived() {
		c.Seen = f.settled
		c.Latency = f.settled.Sub(f.sent)
		c.Hops = makeHops(s.Roster.Services[k.route.service].Path, c, serial)
	}
	if f.outcome.IsAccepted() && f.fate.err == nil {
		c.QueueID = fmt.Sprintf("%X", firstQueueID+serial)
	}
	if e := f.fate.err; e != nil && e.Outcome == f.outcome && f.reply.Code == 0 {
		c.Error = e.Stage.String() + ": no answer within " + f.fate.took.String()
	}
	return Canary{s.Roster.Regions[k.region].Name, c}
}

// ReadOutcomes is history.History.ReadOutcomes for the canaries of a story. It never fails.
func (r *Result) ReadOutcomes(service string, from, to time.Time, f func(timeline.Canary)) error {
	for _, c := range r.Canaries {
		if c.Service == service && !c.Confirm && !c.Sent.Before(from) && c.Sent.Before(to) {
			f(timeline.Canary{Region: c.Region, Route: c.Route, Sent: c.Sent, Outcome: c.Outcome, Latency: c.Latency})
		}
	}
	return nil
}
