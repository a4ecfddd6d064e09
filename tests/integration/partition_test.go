//go:build integration && linux

package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/decision/vote"
	"mailquorum/tests/fake/pagersim"
)

// partedFile has coordinators on the hosts 1 to 3, and agents on all five.
const partedFile = oneRoute + threeRegions + "  sa-east: {}\n  af-south: {}\n" + onePager + controls + quickTiming + quickAlerts

// A partition is a way in which the regions lose each other. All still reach the provider and PagerDuty.
type partition struct {
	name    string
	cut     func(*router)
	again   time.Duration // how often it comes and goes; 0: it stays
	isBlind bool          // nobody hears a quorum of regions
}

var partitions = []partition{
	{name: "four-one", cut: func(r *router) { r.split([]int{1, 2, 4, 5}, []int{3}) }},
	{name: "three-two", cut: func(r *router) { r.split([]int{3, 4, 5}, []int{1, 2}) }}, // two coordinators are with the two
	{name: "one-way", cut: func(r *router) { r.drop(link{[]int{1, 2}, []int{3, 4, 5}}) }},
	{name: "flapping", cut: func(r *router) { r.split([]int{3, 4, 5}, []int{1, 2}) }, again: 10 * time.Second},
	{name: "black-holed", cut: (*router).blackhole, again: 15 * time.Second},
	{name: "two-two-one", cut: func(r *router) { r.split([]int{1, 4}, []int{2, 5}, []int{3}) }, isBlind: true},
}

// TestPartitions plays each partition on five regions: while all is well, while an outage begins, and
// while it ends. If a quorum of regions is connected, one alert is sent and resolved. Otherwise the alert
// says that it is unconfirmed.
func TestPartitions(t *testing.T) {
	t.Parallel()
	for _, p := range partitions {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			p.play(startCluster(startLab(t, "tenant"), partedFile, nil))
		})
	}
}

func (p partition) play(c *cluster) {
	r := &router{lab: c.lab}
	r.drop()
	outages := func() []pagersim.Incident { return slices.DeleteFunc(c.alerts(), isBlind) } // a minority is rightly blind in the end
	fresh := c.file.Timing.Fresh

	end := p.begin(r)
	time.Sleep(2 * fresh)
	c.wantNoAlert()
	c.set("tenant", "smtp-down")
	if p.isBlind {
		c.awaitBlindness()
	} else {
		awaitOneAlert(c.T, outages, open)
	}
	end()
	c.awaitIncident(firstOutage, "is alerted", isAlerted)
	c.awaitVotes(vote.Down)

	end = p.begin(r)
	time.Sleep(fresh)
	c.heal()
	if p.isBlind {
		time.Sleep(c.file.Timing.Scale(3 * time.Minute)) // long enough to close, if anybody could
	}
	awaitOneAlert(c.T, outages, p.isBlind)
	end()

	c.awaitIncident(firstOutage, "is closed", func(in api.Incident) bool { return in.State == "closed" })
	c.awaitVotes(vote.Up)
	awaitOneAlert(c.T, outages, resolved)
}

// begin starts the partition, and repeats it if it is intermittent. The returned function heals it.
func (p partition) begin(r *router) (end func()) {
	p.cut(r)
	stop := make(chan struct{})
	done := make(chan struct{})
	go func() {
		defer close(done)
		for isCut := true; p.again > 0; isCut = !isCut {
			select {
			case <-stop:
				return
			case <-r.Context().Done():
				return
			case <-time.After(p.again):
			}

			if isCut {
				r.drop()
			} else {
				p.cut(r)
			}
		}
	}()

	return func() {
		close(stop)
		<-done
		r.drop()
	}
}

// awaitBlindness waits for the unconfirmed alert, and wants no other.
func (c *cluster) awaitBlindness() {
	c.Helper()
	within(c.T, patience, "the unconfirmed alert", func() string {
		if !slices.ContainsFunc(c.alerts(), isUnconfirmed) {
			return "nobody was told"
		}
		return ""
	})
	if others := slices.DeleteFunc(c.alerts(), isBlind); len(others) > 0 {
		c.Errorf("an alert about an outage that nobody can be sure of: %+v", others)
	}

	for _, region := range c.coordinators() {
		c.awaitStatus(region, "is blind", func(s api.Status) bool { return s.Services[0].State == api.Blind })
	}
}

func isBlind(alert pagersim.Incident) bool {
	return strings.Contains(alert.Key, "/blind/") || isUnconfirmed(alert)
}

func isUnconfirmed(alert pagersim.Incident) bool {
	return strings.Contains(alert.Key, "/unconfirmed/")
}

// router drops packets between the lab's hosts, silently.
type router struct {
	*lab
	cuts  []link
	epoch int // connections made in an earlier one are dead
}

// link is the packets from some hosts to others, by their numbers.
type link struct{ from, to []int }

// split cuts the hosts into parts that do not hear each other.
func (r *router) split(parts ...[]int) {
	var cuts []link
	for i, a := range parts {
		for _, b := range parts[:i] {
			cuts = append(cuts, link{a, b}, link{b, a})
		}
	}
	r.drop(cuts...)
}

// blackhole drops all packets of the connections that are established now, for ever. New ones work.
func (r *router) blackhole() {
	r.epoch++
	r.drop(r.cuts...)
}

// drop cuts these links, and heals all others, at once.
func (r *router) drop(cuts ...link) {
	r.cuts = cuts
	var rules strings.Builder
	for _, cut := range cuts {
		for _, from := range cut.from {
			for _, to := range cut.to {
				fmt.Fprintf(&rules, "ip saddr 10.0.%d.2 ip daddr 10.0.%d.2 drop\n", from, to)
			}
		}
	}

	// The hosts 4 and 5 only call out. A connection that is older than the rules has the mark 0.
	table := fmt.Sprintf(`table ip parted
delete table ip parted
table ip parted {
	chain forward {
		type filter hook forward priority 0
		%s
		ip daddr { 10.0.4.2, 10.0.5.2 } tcp flags & (syn | ack) == syn drop
		tcp flags & (syn | ack) == syn ct mark set %d
		ct mark != %[2]d drop
	}
}
`, &rules, r.epoch)
	if out, err := withInput(r.command(center, "nft", "-f", "-"), table).CombinedOutput(); err != nil && r.Context().Err() == nil {
		r.Errorf("nft: %v\n%s", err, out)
	}
}
