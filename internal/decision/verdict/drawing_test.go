package verdict

// The files in testdata give the verdict's rules as drawings. Begin with quorum.txt and blockage.txt. A case is:
//
//	blockages,state silent=c    the questions (questions_test.go), and the settings (settings_test.go)
//	ab ..xxx                    one or more regions, and a mark for each minute from 0:00 on
//	c  ..
//	----
//	2:00 to 4:00, current       the answers, in minutes and seconds
//	full
//
// The mail is judged when its last minute is over, here at 5:00. A canary is overdue after 30 seconds, slow after a
// minute, and missing after five. "x{3}" is short for "xxx", and "(x.){2}" for "x.x.". These are the marks:
//
//	-  nothing is sent                          The monitor's own trouble:
//	.  it arrives after a second                p  our password is refused
//	j  it arrives in the junk folder            q  it is not sent, since the password was refused before
//	l  it arrives late, after 90 seconds        t  our account is throttled
//	h  it is held                               y  our sender is refused by a policy
//	?  the mailbox was not scanned since        f  our mailbox is full
//	x  it bounces after a second                o  our outside account refuses it
//	g  it bounces, and quotes the gateway       d  it is held, and our port 25 may be down
//	b  it bounces, as the tenant is blocked     n  the region's network fails
//	r  the sender's server refuses it           e  a proxy's error leaves its fate unknown
//	c  that server takes no connection          i  it is greylisted, and ignored
//	u  the mailbox is unreadable                P  the mailbox refuses our password
//	U  it refuses a login with the right secret
//	a  it bounces, as its sender fails SPF and DKIM
//	B  it bounces, as our own account is blocked
//	k  it is refused after DATA, and then overdue
//
// Several u, U or P in a row are one period, from the first to the last. It is over if another mark follows.
//
// A line shows plain inbound mail on the first route to the first mailbox of the first domain, unless it has labels
// after its regions. The monitor has just the regions, domains, directions, routes and mailboxes that are drawn.
//
//	domain=2, route=2, mailbox=2    another one; domain=123 draws the same line for three domains
//	outbound, internal              another direction
//	bypass                          the route past the gateway
//	content                         canaries with an attachment: overdue after 10 minutes, and missing after 30
//	late=8m                         how long l takes
//	bounce=45s                      how long x, g, b and B take to bounce
//	released=9m                     when h arrives
//	shift=10s                       the whole line is that much later
//	excuse=outside                  the region sets aside all but its prompt arrivals
//	setup, unchecked, waited        Observation.IsSetup, IsUnchecked and HasWaited

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/decision/observation"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

func TestDrawings(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, c *datadriven.TestData) string {
			d := newDrawing(t, c)
			return d.answer(NewJudge(d.roster).Judge(d.now(), d.buildLog(), d.states, d.settingUp))
		})
	})
}

var observationsByMark = map[byte]observation.Observation{
	'.': {Outcome: probes.Delivered},
	'j': {Outcome: probes.Junked},
	'l': {Outcome: probes.Delivered},
	'h': {Outcome: probes.InFlight},
	'?': {Outcome: probes.InFlight},
	'k': {Outcome: probes.InFlight, Stage: probes.StageData, Reply: reply(451, "4.3.0")},
	'x': {Outcome: probes.Bounced, Stage: probes.StageTransit, Reply: reply(554, "5.0.0")},
	'g': {Outcome: probes.Bounced, Stage: probes.StageTransit, Reply: reply(554, "5.0.0"), Refusers: 1 << theGateway},
	'b': {Outcome: probes.Bounced, Stage: probes.StageTransit, Reply: reply(550, "5.7.705")},
	'a': {Outcome: probes.Bounced, Stage: probes.StageTransit, Reply: reply(550, "5.7.26")},
	'r': {Outcome: probes.Failed, Stage: probes.StageEnvelope, Reply: reply(451, "4.3.0")},
	'c': {Outcome: probes.Failed, Stage: probes.StageConnect, Error: "timeout"},
	'u': {Outcome: probes.Failed, Stage: probes.StageRetrieve, Error: "timeout", IsScan: true},
	'U': {Outcome: probes.Failed, Stage: probes.StageRetrieve, RefusesLogin: true, IsScan: true},

	'p': {Excuse: excuse.Account, Outcome: probes.AuthFailed, Stage: probes.StageAuth, Reply: reply(535, "5.7.8")},
	'q': {Excuse: excuse.Account, Outcome: probes.AuthFailed, Stage: probes.StageAuth},
	'B': {Excuse: excuse.Account, Outcome: probes.Policy, Stage: probes.StageTransit, Reply: reply(550, "5.1.8")},
	't': {Excuse: excuse.Account, Outcome: probes.Throttled, Stage: probes.StageEnvelope, Reply: reply(450, "4.7.0")},
	'y': {Excuse: excuse.Account, Outcome: probes.Policy, Stage: probes.StageData, Reply: reply(550, "5.7.1")},
	'f': {Excuse: excuse.Full, Outcome: probes.Policy, Stage: probes.StageTransit, Reply: reply(552, "5.2.2")},
	'o': {Excuse: excuse.Outside, Outcome: probes.Failed, Stage: probes.StageEnvelope, Reply: reply(451, "4.3.0")},
	'd': {Excuse: excuse.Port, Outcome: probes.InFlight},
	'n': {Excuse: excuse.Network, Outcome: probes.Failed, Stage: probes.StageConnect},
	'e': {Excuse: excuse.Host, Outcome: probes.Unknown, Error: "proxy error"},
	'i': {Excuse: excuse.Greylisted, Outcome: probes.Unknown, Reply: reply(451, "4.7.1")},
	'P': {Excuse: excuse.Account, Outcome: probes.AuthFailed, Stage: probes.StageAuth, IsScan: true},
}

func reply(code int, enhanced string) probes.Reply {
	return probes.Reply{Code: code, Enhanced: enhanced}
}

// drawing is one case: a monitor, its mail, and what is asked about it.
type drawing struct {
	t     *testing.T
	text  *datadriven.TestData
	lines []line

	roster    *roster.Roster
	states    []RegionState
	settingUp []int

	step, wait time.Duration
	asked      int    // the service that the questions are about
	urgency    string // the only urgency of follow-ups that is asked for, or ""
}

// line is the mail of one region on one route to one mailbox.
type line struct {
	observation.Observation // what its canaries have in common

	marks                 string
	domain                int
	direction             roster.Direction
	isBypass              bool
	late, released, shift time.Duration
	bounce                time.Duration
}

func newDrawing(t *testing.T, text *datadriven.TestData) *drawing {
	d := &drawing{t: t, text: text, step: time.Minute}
	for row := range strings.Lines(text.Input) {
		d.lines = append(d.lines, d.parseLines(strings.Fields(row))...)
	}
	d.buildRoster()
	for _, setting := range text.CmdArgs {
		d.applySetting(setting.Key, setting.Vals)
	}
	return d
}

// parseLines returns a line for each region, domain, route and mailbox that a row names.
func (d *drawing) parseLines(words []string) (lines []line) {
	l := line{marks: expandRepeats(words[len(words)-1]), direction: roster.Inbound, late: 90 * time.Second}
	numbers := map[string]string{"domain": "1", "route": "1", "mailbox": "1"}
	for _, label := range words[1 : len(words)-1] {
		if key, value, _ := strings.Cut(label, "="); numbers[key] != "" {
			numbers[key] = value
		} else {
			d.applyLabel(&l, key, value)
		}
	}

	for _, l.Region = range d.parseIndexes(words[0], letters) {
		for _, l.domain = range d.parseIndexes(numbers["domain"], digits) {
			for _, l.Route = range d.parseIndexes(numbers["route"], "12") {
				for _, l.Mailbox = range d.parseIndexes(numbers["mailbox"], digits) {
					lines = append(lines, l)
				}
			}
		}
	}
	return lines
}

func (d *drawing) applyLabel(l *line, key, value string) {
	switch key {
	case "inbound", "outbound", "internal":
		l.direction = roster.Direction(key)
	case "bypass":
		l.isBypass = true
	case "content":
		l.IsContent = true
	case "late":
		l.late = d.parseDuration(value)
	case "bounce":
		l.bounce = d.parseDuration(value)
	case "released":
		l.released = d.parseDuration(value)
	case "shift":
		l.shift = d.parseDuration(value)
	case "excuse":
		l.Excuse = lookUp(d, value, map[string]probes.Excuse{
			"network": excuse.Network, "outside": excuse.Outside, "full": excuse.Full, "setup": excuse.Setup,
		})
	case "setup":
		l.IsSetup = true
	case "unchecked":
		l.IsUnchecked = true
	case "waited":
		l.HasWaited = true
	default:
		d.text.Fatalf(d.t, "unknown label %q", key)
	}
}

var repeat = regexp.MustCompile(`(\([^(){}]+\)|[^(){}])\{(\d+)\}`)

func expandRepeats(marks string) string {
	for m := repeat.FindStringSubmatch(marks); m != nil; m = repeat.FindStringSubmatch(marks) {
		n, _ := strconv.Atoi(m[2])
		marks = strings.Replace(marks, m[0], strings.Repeat(strings.Trim(m[1], "()"), n), 1)
	}
	return marks
}

// Regions have letters. Domains, routes and mailboxes have digits, and 0 is the tenth.
const (
	letters = "abcdefg"
	digits  = "1234567890"
)

func (d *drawing) parseIndexes(names, alphabet string) (indexes []int) {
	if names == "" || strings.Trim(names, alphabet) != "" {
		d.text.Fatalf(d.t, "got %q, want some of %q", names, alphabet)
	}
	for _, name := range names {
		indexes = append(indexes, strings.IndexRune(alphabet, name))
	}
	return indexes
}

func (d *drawing) parseDuration(text string) time.Duration {
	length, err := time.ParseDuration(text)
	if err != nil {
		d.text.Fatalf(d.t, "%v", err)
	}
	return length
}

// lookUp returns the meaning of a mark or word, and fails the test if it has none.
func lookUp[K byte | string, V any](d *drawing, key K, meanings map[K]V) V {
	meaning, exists := meanings[key]
	if !exists {
		d.text.Fatalf(d.t, "unknown mark or word %q", key)
	}
	return meaning
}

func (d *drawing) now() time.Time {
	steps := 0
	for _, l := range d.lines {
		steps = max(steps, len(l.marks))
	}
	return start.Add(time.Duration(steps)*d.step + d.wait)
}

func (d *drawing) buildLog() *observation.Log {
	log := observation.NewLog(len(d.roster.Services))
	var id uint64
	for _, l := range d.lines {
		for i, mark := range []byte(l.marks) {
			continuesScan := observationsByMark[mark].IsScan && i > 0 && l.marks[i-1] == mark
			if mark == '-' || continuesScan {
				continue
			}

			id++
			o := d.buildObservation(l, i)
			o.ID = id
			log.Put(o)
		}
	}
	return log
}

// buildObservation returns what a region knows by now about one mark of a line.
func (d *drawing) buildObservation(l line, column int) observation.Observation {
	mark := l.marks[column]
	o := lookUp(d, mark, observationsByMark)
	o.Region, o.Route, o.Variant = l.Region, l.Route, l.Variant
	o.IsSetup, o.IsUnchecked, o.HasWaited = l.IsSetup, l.IsUnchecked, l.HasWaited
	o.Service = d.roster.ServiceIndex(nameService(l.domain, l.direction))
	if l.isBypass {
		o.Route = d.roster.Services[o.Service].TurnRoutes()
	}
	if l.Excuse != "" && mark != '.' {
		o.Excuse = l.Excuse
	}

	o.Sent = start.Add(time.Duration(column)*d.step + l.shift)
	o.Known = o.Sent.Add(time.Second)
	switch {
	case o.IsScan:
		rest := strings.TrimLeft(l.marks[column:], string(mark))
		o.Known = o.Sent.Add(time.Duration(len(l.marks)-column-len(rest)-1) * d.step)
		if rest != "" {
			o.Latency = o.Known.Sub(o.Sent) + time.Second
		}
	case mark == 'l':
		o.Known = o.Sent.Add(l.late)
	case o.HasBounced() && l.bounce > 0:
		o.Known = o.Sent.Add(l.bounce)
		if o.Known.After(d.now()) {
			o.Outcome, o.Stage, o.Known = probes.InFlight, probes.StageNone, d.now()
			o.Reply, o.Refusers, o.Excuse = probes.Reply{}, 0, ""
		}
	case mark == 'h' && l.released > 0:
		o.Outcome, o.Known = probes.Delivered, start.Add(l.released)
	case mark == 'h', mark == 'd', mark == 'k':
		o.Known = d.now()
	case mark == '?':
		o.Known = o.Sent
	}
	d.applyDeadline(&o)
	return o
}

// applyDeadline completes a canary's outcome: it may still be under way, or may have missed its deadline.
func (d *drawing) applyDeadline(o *observation.Observation) {
	timing := roster.DefaultTiming()
	if o.IsContent {
		timing = timing.ForContent()
	}
	o.Overdue = timing.Overdue

	if o.Outcome.HasArrived() && o.Known.After(d.now()) {
		o.Outcome, o.Known = probes.InFlight, d.now()
	}
	if o.Outcome.HasArrived() {
		o.Latency = o.Known.Sub(o.Sent)
	}

	switch deadline := o.Sent.Add(timing.Deadline); {
	case !o.Known.After(deadline):
	case o.Outcome == probes.InFlight:
		o.Outcome, o.Known = probes.Lost, deadline
	case o.Outcome == probes.Delivered:
		o.Outcome = probes.Late
	}
}

func nameService(domain int, direction roster.Direction) string {
	return fmt.Sprint(direction, domain+1)
}
