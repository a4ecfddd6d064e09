package incident

// The pages in testdata give the rules of this package as drawings. A machine reads verdicts, so a line shows what a
// quorum finds about one direction. Each mark is one step of time, which is a minute unless the case says otherwise.
// The first mark is at minute 0. x{30} stands for 30 marks, and a line's last mark goes on until the longest line ends.
// With steps of a minute, an update that waits for a few seconds comes one step after its cause.
//
// A line begins with a service: in, out or int of the first domain, in2 of the second and so on, or solo and solo2,
// which are single routes. The domains have the gateway "gate", the mailbox provider "box", and outside accounts at
// "post" and "web". They form one group.
//
//	in           .  mail arrives                        x  all is refused
//	             k  it arrives, but one was overdue     h  all is held
//	             b  it arrives, but held mail has not   u  the mailbox cannot be read
//	             o  only old mail arrives               p  the same, because it refuses the right password
//	             v  only other domains' mail arrives    t  the tenant is blocked
//	             w  the newest message is under way     s  half is slow
//	             d  one fails, which is a doubt         f  a tenth is lost, which is too little to begin an outage
//	             ?  no region can test                  l  half is lost
//	             -  nothing is sent                     :  mail arrives, but too little to end a failing share
//	             _  the findings vanish                 X, S, L  as x, s, l, and the finding is about the whole group
//	                                                    i  not tested, so the group's finding is inferred
//
// Further lines add details to a service. In them, "." means all is well, and "-" that the last result stands.
//
//	in suspects  g gate (the default), m box, b both, d gate and the DNS, r box, which may only restart, . nobody
//	in route     x the route of post fails, o it fails at post's own servers, j it lands in junk, 2 both routes do,
//	             J it lands in junk in the whole group
//	in share     s its failing shares are slight, m also over a thirty-second, l also large; this line comes last
//	in proof     l too few new canaries have arrived to prove that it works, x the same since one has failed,
//	             q the same, and they are waited for during 25 minutes
//	in unconfirmed  l, f as on the service's line, but only the regions a and b of one network find that share
//	in content   x content canaries fail, X and i as above, d one has failed, r the sender refuses them, f some fail
//	in box1      x that mailbox gets no mail, f it loses a part; box2 and box3 are the same
//	in setup     w the direction has never worked, x it also fails
//	in change    m the MX has changed, i an MX is idle, s SPF has changed, u the MX is known to be the usual one
//	in own       a its own mail has arrived; n it has failed, and only other domains' has arrived since minute 0;
//	             after the group's long stop: u its own mail has not arrived, x it has also failed;
//	             in a trouble that has hit only some domains since minute 1: U and X the same, s spared, f spared at first;
//	             Q as X, but it has failed in a quorum
//	in config    r the service is removed, m it is moved to another provider
//
// The regions a, b and c see what the service's line says, unless they have a line such as "in a" or "in bc":
//
//	=  as the service's line    p  our password is refused for sending    c  its controls and its canaries fail
//	.  its mail arrives         r  the same for reading                   u  it is starved, and its canaries fail
//	x  its mail is refused      q  our account is over its quota          e  a proxy's error hides the result
//	z  it is silent             m  it only reports that box1 refuses it   o  the outside accounts fail
//	?  its controls fail        d  one canary has failed                  n  its port 25 is closed
//	w  it waits for its first turn                                        O  as o, but they work again for another domain
//	C  its controls pass again, but its newest canary was set aside for them
//	Q  as q, but the refusal is of the canaries that were sent from minute 1 on
//
// Two lines are about the coordinators:
//
//	host         . this coordinator runs, z it is off, r it restarts
//	peer         a digit is the number of the incident that another coordinator has closed
//
// The commands are:
//
//	play         lists the transitions. only=(...) selects them by kind, subject or effect, show=(...) adds their
//	             fields, and find=(...) adds those phrases that their texts contain.
//	watch Q...   answers the questions whenever an answer changes. world.answer has the questions.
//	ask Q...     answers them once, at the end.
//
// All take step=, for=, slow=, regions=, networks=(...) and joining=. The effect of a transition is "quiet" if nobody
// is told, "ticket" if it opens one, "wakes", or "resolves" if it ends an alert. "#2" marks the second incident.

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// line is one line of a drawing, such as "in route ..xx".
type line struct{ subject, detail, marks string }

var (
	serviceLabel = regexp.MustCompile(`^(in|out|int|solo)([2-9]?)$`)
	regionsLabel = regexp.MustCompile(`^[a-g]+$`)
	repetition   = regexp.MustCompile(`.\{\d+\}`)
)

var detailMarks = map[string]string{
	"":            ".kbovwd?-_xhuptsfl:XSLi",
	"suspects":    ".gmbdr",
	"route":       ".-xoj2J",
	"share":       ".sml",
	"proof":       ".lxq",
	"unconfirmed": ".lf",
	"content":     ".-xXidrf",
	"box1":        ".-xf",
	"box2":        ".-xf",
	"box3":        ".-xf",
	"setup":       ".wx",
	"change":      ".misu",
	"own":         ".-anuxUXQsf",
	"config":      ".rm",
}

func (l line) allowedMarks() string {
	switch {
	case !serviceLabel.MatchString(l.subject):
		return map[string]string{"host": ".zr", "peer": ".123456789"}[l.subject+l.detail]
	case regionsLabel.MatchString(l.detail):
		return "=.-xz?prqQmdcCueonwO"
	}
	return detailMarks[l.detail]
}

func (l line) markAt(column int) byte { return l.marks[min(column, len(l.marks)-1)] }

// span is the newest result on a line, with the times of the first and the newest result since all was well.
type span struct {
	mark        byte
	from, until time.Time
}

type drawing struct {
	lines   []line
	columns int
	step    time.Duration
}

func parseDrawing(t *testing.T, text string, step time.Duration) drawing {
	d := drawing{step: step}
	for row := range strings.Lines(text) {
		words := strings.Fields(repetition.ReplaceAllStringFunc(row, func(s string) string {
			n, _ := strconv.Atoi(s[2 : len(s)-1])
			return strings.Repeat(s[:1], n)
		}))
		if len(words) < 2 {
			t.Fatalf("the line %q needs a label and marks", row)
		}

		last := len(words) - 1
		l := line{words[0], strings.Join(words[1:last], " "), words[last]}
		if strings.Trim(l.marks, l.allowedMarks()) != "" {
			t.Fatalf("the line %q has an unknown label or mark", row)
		}
		d.lines = append(d.lines, l)
		d.columns = max(d.columns, len(l.marks))
	}
	return d
}

// findLine returns the line with that label, or else one on which all is well.
func (d drawing) findLine(subject, detail string) line {
	for _, l := range d.lines {
		if l.subject == subject && l.detail == detail {
			return l
		}
	}
	return line{marks: "."}
}

// listServices returns the labels of the services, in the order in which they are drawn.
func (d drawing) listServices() (labels []string) {
	for _, l := range d.lines {
		if serviceLabel.MatchString(l.subject) && !slices.Contains(labels, l.subject) {
			labels = append(labels, l.subject)
		}
	}
	return labels
}

func (d drawing) timeOf(column int) time.Time { return start.Add(time.Duration(column) * d.step) }

func (d drawing) spanAt(l line, column int) span {
	for column > 0 && l.markAt(column) == '-' {
		column--
	}
	first := column
	for first > 0 && !isOneOf(l.markAt(first-1), ".=w") {
		first--
	}
	return span{l.markAt(column), d.timeOf(first), d.timeOf(column)}
}

func isOneOf(mark byte, marks string) bool { return strings.IndexByte(marks, mark) >= 0 }
