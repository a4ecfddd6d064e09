package downtime

// The pages in testdata give each rule as a drawing. The command "measure" takes lines such as these, and answers with
// the states of the first line's domain. incidents_test.go explains the commands "assign" and "report".
//
//	ab |..xxx..
//	c  |.......
//	----
//	   |..###..
//
// A line begins with its regions, which have one letter each. It may go on with /ROUTE, :MAILBOXES and @DOMAINS, of
// which the last two are lists with commas. After the bar, each character is what happens in one step of time:
//
//	.    A message arrives at once.               -  Nothing is sent.
//	x    It is refused.                           m  It is missing after its deadline.
//	l    It takes 90 seconds.                     w  It is under way, and not overdue.
//	1-9  It takes that many steps.                r  It is absent, and may have bounced unseen at a relay.
//	h    It is held until the line's next ^ or .  k  It was overdue when its region lost sight of it.
//	     Without one, it is still held.           ^  Held mail arrives, and nothing is sent.
//	a    It is set aside, and does not arrive.    P  It is held like h, and our port closed after it had failed.
//	p    Its password is refused.                 o  The region is off.
//	s    It fails during the setup.               S  It takes 90 seconds during the setup.
//	O    It is held like h, and set aside because the monitor's outside provider was failing.
//	A    It arrives at once, but with a sender in another domain.
//	u    The mailbox cannot be read.              v  The mailbox cannot be read, and that is set aside.
//
// The answer has the state at the end of each step:
//
//	.  up            ?  unknown       _  a state that the case does not ask about
//	#  down          U  unreadable    ~  degraded    %  degraded, and counted as downtime
//	i  # inferred    u  U inferred    d  ~ inferred  c  % inferred
//
// These are the arguments, in which times are counted in steps from 0:
//
//	only=down, only=degraded  asks about that kind of trouble alone
//	step=30s                  is the length of a step, by default a minute
//	interval=2m               is the time between a domain's scheduled messages, by default a minute
//	slow=2m                   is alerts.slow, by default a minute
//	network=ab                puts these regions into one network, and may be repeated
//	joining=cd                leaves these regions without a vote
//	regions=ab                has only these regions test the first line's domain
//	established               says that the first line's domain was configured long before
//	joined=(DOMAIN,5)         is when a domain was moved into the group; left=(DOMAIN,5) is the opposite
//	now=5                     is the present, by default the end of the drawing

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/excuse"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

func TestRules(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			switch d.Cmd {
			case "measure":
				return runMeasure(t, d)
			case "assign":
				return runAssign(t, d)
			case "report":
				return runReport(t, d)
			}
			d.Fatalf(t, "unknown command %q", d.Cmd)
			return ""
		})
	})
}

func runMeasure(t *testing.T, d *datadriven.TestData) string {
	step, only := time.Minute, ""
	d.MaybeScanArgs(t, "step", &step)
	d.MaybeScanArgs(t, "only", &only)
	asked, isKnown := map[string]string{"": ".?#Uiu~%dc", "down": "#Uiu", "degraded": "~%dc"}[only]
	if !isKnown {
		d.Fatalf(t, "unknown question %q", only)
	}

	in := drawing(strings.Split(d.Input, "\n")).read(t, step)
	for _, arg := range d.CmdArgs {
		applyArgument(t, &in, arg, step)
	}

	states := drawSteps(Measure(in)[in.Roster.Services[0].Name], step)
	states = regexp.MustCompile("[^"+asked+"]").ReplaceAllString(states, "_")
	return strings.Repeat(" ", strings.Index(d.Input, "|")) + "|" + states
}

func applyArgument(t *testing.T, in *Input, arg datadriven.CmdArg, step time.Duration) {
	ro := in.Roster
	scanTime := func(i int) time.Time {
		var steps int
		arg.Scan(t, i, &steps)
		return noon.Add(time.Duration(steps) * step)
	}

	switch arg.Key {
	case "step", "only": // runMeasure reads these
	case "interval":
		for i := range ro.Services {
			arg.Scan(t, 0, &ro.Services[i].Interval)
		}
	case "slow":
		for i := range ro.Services {
			arg.Scan(t, 0, &ro.Services[i].Slow)
		}
	case "network":
		for _, region := range arg.SingleVal(t) {
			ro.Regions[ro.RegionIndex(string(region))].Domain = arg.String()
		}
	case "joining":
		for _, region := range arg.SingleVal(t) {
			ro.Nodes = append(ro.Nodes, roster.Node{Region: string(region), Joining: true})
		}
	case "regions":
		ro.Services[0].Regions = strings.Split(arg.SingleVal(t), "")
	case "established":
		in.IsEstablished = map[string]bool{ro.Services[0].Name: true}
	case "joined":
		in.Stays[arg.FirstVal(t)] = api.Range{From: scanTime(1), To: in.Stays[arg.FirstVal(t)].To}
	case "left":
		in.Stays[arg.FirstVal(t)] = api.Range{From: in.Stays[arg.FirstVal(t)].From, To: scanTime(1)}
	case "now":
		in.Now = scanTime(0)
		in.To = in.Now
	default:
		t.Fatalf("unknown argument %q", arg.Key)
	}
}

// Each drawing begins at noon.
var noon = time.Date(2026, 5, 18, 12, 0, 0, 0, time.UTC)

func minute(n int) time.Time { return noon.Add(time.Duration(n) * time.Minute) }

// failer is a test, a benchmark or a property test.
type failer interface {
	Fatalf(format string, args ...any)
}

// drawing is the lines of some mail. A line without a domain belongs to the service "mail".
type drawing []string

var mailLine = regexp.MustCompile(`^([a-z]+)(?:/(\w+))?(?::([\w,]+))?(?:@([\w,]+))? *\|(.*)$`)

// input reads a drawing whose steps are minutes.
func (d drawing) input(t failer) Input { return d.read(t, time.Minute) }

func (d drawing) read(t failer, step time.Duration) Input {
	ro := &roster.Roster{}
	canaries := map[string][]Canary{}
	steps := 0

	for _, line := range d {
		fields := mailLine.FindStringSubmatch(line)
		if fields == nil {
			t.Fatalf("cannot read the line %q", line)
		}
		regions, route, mailboxes, domains, marks := fields[1], fields[2], fields[3], fields[4], fields[5]
		steps = max(steps, len(marks))

		for domain := range strings.SplitSeq(cmp.Or(domains, "mail"), ",") {
			for mailbox := range strings.SplitSeq(mailboxes, ",") {
				for _, region := range regions {
					lane := Lane{Region: string(region), Route: route, Mailbox: mailbox}
					configureLane(ro, domain, lane)
					canaries[domain] = append(canaries[domain], readMarks(t, lane, marks, step)...)
				}
			}
		}
	}

	end := noon.Add(time.Duration(steps) * step)
	in := Input{Roster: ro, Lanes: map[string][]Lane{}, Stays: map[string]api.Range{}, From: noon, To: end, Now: end}
	for domain, own := range canaries {
		slices.SortStableFunc(own, func(a, b Canary) int { return a.Sent.Compare(b.Sent) })
		in.Lanes[domain] = Summarize(own)
	}
	return in
}

// configureLane adds a lane's region, domain and mailbox to a roster that does not have them yet.
func configureLane(ro *roster.Roster, domain string, l Lane) {
	if ro.RegionIndex(l.Region) < 0 {
		ro.Regions = append(ro.Regions, roster.Region{Name: l.Region})
	}
	if ro.ServiceIndex(domain) < 0 {
		ro.Services = append(ro.Services, roster.Service{Name: domain, Interval: time.Minute, Slow: time.Minute})
	}
	if s := &ro.Services[ro.ServiceIndex(domain)]; l.Mailbox != "" && !slices.Contains(s.Mailboxes, l.Mailbox) {
		s.Mailboxes = append(s.Mailboxes, l.Mailbox)
	}
}

// results has what a region stores for each mark.
var results = map[rune]Result{
	'.': {Outcome: probes.Delivered},
	'x': {Outcome: probes.Bounced, HasFailed: true},
	'l': {Outcome: probes.Delivered, HasFailed: true},
	'h': {Outcome: probes.InFlight, HasFailed: true},
	'P': {Outcome: probes.InFlight, HasFailed: true, SetAside: excuse.Port},
	'O': {Outcome: probes.InFlight, SetAside: excuse.Outside},
	'w': {Outcome: probes.InFlight},
	'm': {Outcome: probes.Lost, Stage: probes.StageTransit, HasFailed: true},
	'r': {Outcome: probes.Unknown, Stage: probes.StageTransit, HasFailed: true},
	'k': {Outcome: probes.Unknown, Stage: probes.StageRetrieve, HasFailed: true},
	'a': {Outcome: probes.Failed, SetAside: excuse.Network},
	'p': {Outcome: probes.AuthFailed, SetAside: excuse.Account},
	's': {Outcome: probes.Lost, SetAside: excuse.Setup},
	'S': {Outcome: probes.Delivered, SetAside: excuse.Setup},
	'A': {Outcome: probes.Delivered, SetAside: excuse.Alias},
	'u': {Outcome: probes.Failed, IsScan: true, HasFailed: true},
	'v': {Outcome: probes.Failed, IsScan: true, SetAside: excuse.Account},
	'o': {Outcome: probes.Unknown, IsScan: true, SetAside: excuse.Off},
}

// readMinutes returns the canaries of region a, with a minute for each mark.
func readMinutes(t failer, marks string) []Canary {
	return readMarks(t, Lane{Region: "a"}, marks, time.Minute)
}

func readMarks(t failer, l Lane, marks string, step time.Duration) (canaries []Canary) {
	for i, mark := range marks {
		result, isKnown := results[mark]
		sent := noon.Add(time.Duration(i) * step)
		c := Canary{Region: l.Region, Route: l.Route, Mailbox: l.Mailbox, Sent: sent, Result: result}

		switch {
		case mark == '-', mark == '^':
			continue
		case '1' <= mark && mark <= '9':
			c.Result, c.Latency = results['l'], time.Duration(mark-'0')*step
		case !isKnown:
			t.Fatalf("unknown mark %q in %q", mark, marks)
		case mark == 'l', mark == 'S':
			c.Latency = 90 * time.Second
		case mark == 'h', mark == 'P', mark == 'O':
			if wait := strings.IndexAny(marks[i:], "^."); wait > 0 {
				c.Outcome, c.Latency = probes.Delivered, time.Duration(wait)*step
			}
		case c.IsScan:
			c.Latency = step
		}
		canaries = append(canaries, c)
	}
	return canaries
}

// states has the meaning of each mark of an answer.
var states = map[rune]Span{
	'.': {State: Up},
	'?': {State: Unknown},
	'#': {State: Down},
	'U': {State: Down, IsUnreadable: true},
	'~': {State: Degraded},
	'%': {State: Losing},
	'i': {State: Down, IsInferred: true},
	'u': {State: Down, IsInferred: true, IsUnreadable: true},
	'd': {State: Degraded, IsInferred: true},
	'c': {State: Losing, IsInferred: true},
}

// draw returns a mark for each minute.
func draw(spans []Span) string { return drawSteps(spans, time.Minute) }

func drawSteps(spans []Span, step time.Duration) (marks string) {
	for _, s := range spans {
		for mark, like := range states {
			if s.State == like.State && s.IsInferred == like.IsInferred && s.IsUnreadable == like.IsUnreadable {
				marks += strings.Repeat(string(mark), int(s.To.Sub(noon)/step-s.From.Sub(noon)/step))
			}
		}
	}
	return marks
}

// readSpans reverses draw.
func readSpans(t failer, marks string) (spans []Span) {
	for i, mark := range marks {
		s, isKnown := states[mark]
		if !isKnown {
			t.Fatalf("unknown state %q in %q", mark, marks)
		}
		s.From, s.To = minute(i), minute(i+1)
		spans = Append(spans, s)
	}
	return spans
}
