//go:build !race

package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/instant"
	"mailquorum/internal/wording"
	"mailquorum/probes"
	"mailquorum/setup"
	"mailquorum/tests/fake/mailsim"
)

// TestSearchCustomers plays a service provider with 14 domains behind two gateways. Twice, one gateway holds or refuses
// inbound mail, and domains are added, removed and moved meanwhile. In a second play, a gateway spares some domains,
// and is repaired in stages.
//
// Each domain's public view, JSON and uptime must agree with what the gateways did to its mail, and none may name
// another customer. Even seeds have the default daily limits, with which a domain waits half an hour for its turn.
func TestSearchCustomers(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	for i := range max(*searches, 2) { // at least one seed has the default limits
		seed := *firstOf + uint64(i)
		play := func(name string, outages ...func(*customerTale)) {
			t.Run(fmt.Sprint(name, "/seed-", seed), func(t *testing.T) {
				t.Logf("to play it again: go test ./tests/cluster -run %s -seed %d -v", t.Name(), seed)
				s := &customerTale{random: rand.New(rand.NewPCG(seed, 12)), closeLimit: closedWithin}
				inWorld(t, s.writeFile(seed%2 == 0), func(b *bubble) {
					s.bubble = b
					b.must(b.StartCluster(b.Context()))
					time.Sleep(s.interval() + 2*time.Minute)
					for _, playOne := range outages {
						playOne(s)
					}
					s.checkPast()
				})
			})
		}
		play("all", (*customerTale).playOutage, (*customerTale).playOutage)
		play("stages", (*customerTale).playStages)
	}
}

var twoGateways = []string{"acme", "zenith"}

// customerTale knows the truth about each domain. The two gateways are one simulated server, which treats each domain's
// mail as the gateway in the file would.
type customerTale struct {
	*bubble
	random    *rand.Rand
	customers []*customerTruth

	broken string // the gateway that fails now, or ""
	fault  mailsim.Mode

	// left is when a domain was last taken from the broken gateway. Its failures go with it, so the state of the others
	// can be unknown until further ones have had their turns.
	left time.Time

	// joined is when a domain was last moved to the broken gateway. Its mail still arrives during apply, as it does when
	// a sender has cached the old MX, and the outage of the others must then be confirmed again.
	joined time.Time

	closeLimit time.Duration // how long after the repair the present incident may stay open

	// needsOwnTurn is set if the outage spares some domains, and is shorter than a turn. Nothing is then expected for a
	// domain before its own first test message in it.
	needsOwnTurn bool
	began        time.Time // its first failed test message; an earlier arrival shows nothing
}

type customerTruth struct {
	name, domain, gateway string
	changed               time.Time // when it was last added or moved
	isRemoved, isNew      bool
	isExempt              bool        // its mail works although its gateway is broken
	outages               []api.Range // of its inbound mail while it was monitored; the last may have no end
}

func (c *customerTruth) isFailing() bool {
	return len(c.outages) > 0 && c.outages[len(c.outages)-1].To.IsZero()
}

// steadyFor returns for how long nothing has happened to the domain.
func (c *customerTruth) steadyFor() time.Duration {
	since := c.changed
	for _, o := range c.outages {
		since = instant.Max(since, instant.Max(o.From, o.To))
	}
	return time.Since(since)
}

func (c *customerTruth) accountLine() string {
	return fmt.Sprintf("  %s: {username: %[1]s@%s, smtp: %s, imap: %[3]s}\n", c.name, c.domain, tenantHost)
}

func (c *customerTruth) domainLine() string {
	return fmt.Sprintf("  %s: {account: %s, outside: [outside-1, outside-2], gateway: %s}\n", c.domain, c.name, c.gateway)
}

func (s *customerTale) newCustomer(gateway string) *customerTruth {
	n := len(s.customers) + 1
	s.customers = append(s.customers, &customerTruth{name: Customer(n), domain: CustomerDomain(n), gateway: gateway})
	return s.customers[n-1]
}

func (s *customerTale) writeFile(hasDefaultLimits bool) string {
	const domains, atZenith = 14, 6
	file := strings.Replace(CustomersFile(domains), "gateway: acme", "gateway: zenith", atZenith)
	for i := range domains {
		if i < atZenith {
			s.newCustomer("zenith")
		} else {
			s.newCustomer("acme")
		}
	}
	if hasDefaultLimits {
		return file
	}
	return strings.ReplaceAll(file, "{username: canary@outside", "{daily_limit: 2400, username: canary@outside")
}

func (s *customerTale) monitored() []*customerTruth {
	return slices.DeleteFunc(slices.Clone(s.customers), func(c *customerTruth) bool { return c.isRemoved })
}

// interval returns the longest time between two scheduled test messages of a service.
func (s *customerTale) interval() (longest time.Duration) {
	for _, service := range s.roster().Services {
		longest = max(longest, service.Interval)
	}
	return longest
}

// findTurn returns when the first plain inbound test message after a time was sent to a domain, or else the present.
func (s *customerTale) findTurn(c *customerTruth, after time.Time) time.Time {
	first := time.Now()
	for _, h := range s.Hosts {
		s.must(h.Parts().Journal.All(after, first, func(sent probes.Canary) {
			if sent.Service == c.domain+"-inbound" && !sent.IsContent {
				first = instant.Min(first, sent.Sent)
			}
		}))
	}
	return first
}

// isTooEarly reports whether a domain needs its own turn, and has not had it at least that long ago.
func (s *customerTale) isTooEarly(c *customerTruth, wait time.Duration) bool {
	return s.needsOwnTurn && c.gateway == "acme" && time.Since(s.findTurn(c, s.began)) < wait
}

// isUntried reports whether a repaired domain still waits for its turn, or a region for its turn at that gateway,
// because no follow-ups were left. Such a region still votes that the group is down.
func (s *customerTale) isUntried(c *customerTruth) bool {
	repaired := c.outages[len(c.outages)-1].To
	return s.interval() > noticedWithin &&
		(time.Since(s.findTurn(c, repaired)) < time.Minute || !s.hasEachRegionTried(c.gateway, repaired))
}

// hasEachRegionTried reports whether each region has sent a plain inbound test message through a gateway, after a time
// and at least a minute ago.
func (s *customerTale) hasEachRegionTried(gateway string, after time.Time) bool {
	isBehind := map[string]bool{}
	for _, c := range s.monitored() {
		isBehind[c.domain+"-inbound"] = c.gateway == gateway
	}

	tried := map[string]bool{}
	for region, h := range s.Hosts {
		s.must(h.Parts().Journal.All(after, time.Now().Add(-time.Minute), func(sent probes.Canary) {
			if isBehind[sent.Service] && !sent.IsContent {
				tried[region] = true
			}
		}))
	}
	return len(tried) == len(s.Hosts)
}

func (s *customerTale) tell(what ...any) { s.Log(time.Now().UTC().Format(time.TimeOnly), what) }

// playStages spares one or two of Acme's eight domains, and repairs one or two of the others later than the rest.
func (s *customerTale) playStages() {
	s.broken, s.fault = "acme", mailsim.Hold
	s.needsOwnTurn = s.interval() > noticedWithin
	behind := slices.DeleteFunc(s.monitored(), func(c *customerTruth) bool { return c.gateway != s.broken })
	s.random.Shuffle(len(behind), func(i, j int) { behind[i], behind[j] = behind[j], behind[i] })
	exempt := func(n int) {
		for i, c := range behind {
			c.isExempt = i < n
			if c.isExempt {
				s.tell(c.domain, "works")
			}
		}
		s.setFaults()
	}

	s.tell(s.broken, s.fault)
	exempt(1 + s.random.IntN(2))
	time.Sleep(noticedWithin) // until then, the outage may be inferred for the spared domains too
	s.began = time.Now()
	for _, c := range behind {
		if c.isFailing() {
			s.began = instant.Min(s.began, s.findTurn(c, c.outages[0].From).Truncate(time.Second))
		}
	}
	s.watch(4 * time.Minute)

	exempt(len(behind) - 1 - s.random.IntN(2))
	s.watch(noticedWithin + time.Minute)

	s.tell(s.broken, "works")
	s.broken = ""
	exempt(0)
	s.watch(closedWithin + time.Minute)
}

func (s *customerTale) playOutage() {
	s.broken = twoGateways[s.random.IntN(2)]
	s.fault = []mailsim.Mode{mailsim.Hold, mailsim.Hold, mailsim.RcptReply("554 5.7.1 unavailable")}[s.random.IntN(3)]
	s.tell(s.broken, s.fault)
	s.setFaults()
	s.watch(noticedWithin + time.Minute)
	s.nameEverybody()

	for _, i := range s.random.Perm(3) {
		[]func(){s.add, s.remove, s.move}[i]()
		s.applyFrom(s.Laptop, setup.Options{Force: true})
		s.setFaults()
		s.watch(time.Duration(60+s.random.IntN(300)) * time.Second)
	}

	s.tell(s.broken, "works")
	s.broken = ""
	s.setFaults()
	s.watch(s.closeLimit + time.Minute)

	// The next outage is a relapse with a longer hold-down, and the default limits have few follow-ups left for it.
	if s.interval() > noticedWithin {
		s.closeLimit = closedWithin + 15*time.Minute
	}
}

// setFaults lets the mail of the domains behind the broken gateway fail, and delivers that of all others.
func (s *customerTale) setFaults() {
	for _, c := range s.customers {
		switch fails := c.gateway == s.broken && !c.isRemoved && !c.isExempt; {
		case fails && !c.isFailing():
			s.Gateway.Set(s.fault, "@"+c.domain)
			c.outages = append(c.outages, api.Range{From: time.Now()})
		case !fails && c.isFailing():
			s.Gateway.Release("@" + c.domain)
			c.outages[len(c.outages)-1].To = time.Now()
		}
	}
}

// pick returns a monitored domain, which is mostly one that fails.
func (s *customerTale) pick() *customerTruth {
	for all := s.monitored(); ; {
		if c := all[s.random.IntN(len(all))]; c.isFailing() || s.random.IntN(3) == 0 {
			return c
		}
	}
}

func (s *customerTale) add() {
	c := s.newCustomer(s.pick().gateway)
	c.changed, c.isNew = time.Now(), true
	s.tell("add", c.domain, c.gateway)
	s.writeSecret(c.name, Password)
	s.edit("domains:\n", c.accountLine()+"domains:\n"+c.domainLine())
	s.setFaults()
}

func (s *customerTale) remove() {
	c := s.pick()
	c.isRemoved = true
	if c.isFailing() {
		s.left = time.Now()
	}
	s.tell("remove", c.domain, c.gateway)
	s.edit(c.accountLine(), "", c.domainLine(), "")
}

func (s *customerTale) move() {
	c := s.pick()
	before := c.domainLine()
	c.gateway, c.changed = twoGateways[1-slices.Index(twoGateways, c.gateway)], time.Now()
	s.tell("move", c.domain, "to", c.gateway)
	if c.gateway == s.broken {
		s.joined = time.Now()
	} else {
		s.left = time.Now()
	}
	s.edit(before, c.domainLine())
}

// nameEverybody gives each outage a careless public update, which must be refused.
func (s *customerTale) nameEverybody() {
	text := "We have written to"
	for _, c := range s.customers {
		text += " " + c.domain
	}
	for _, in := range s.coordinator(measured).Incidents() {
		if in.IsDelivery() && in.Closed.IsZero() {
			_, err := s.coordinator(measured).AddRemark(api.Remark{Kind: api.Update, Incident: in.ID, Author: "ann", Text: text})
			if !errors.Is(err, api.ErrNamesCustomer) {
				s.Errorf("an update that names all customers gets the error %v", err)
			}
		}
	}
}

// The public views must follow the gateways within these times.
const (
	noticedWithin = 12 * time.Minute
	closedWithin  = 30 * time.Minute
	provenWithin  = 7 * time.Minute // after a domain's own test message, which has five minutes to arrive
)

// watch checks the public views at once, every two minutes, and at the end of a while.
func (s *customerTale) watch(while time.Duration) {
	for end := time.Now().Add(while); ; time.Sleep(min(2*time.Minute, time.Until(end))) {
		for _, c := range s.monitored() {
			s.checkView(c)
		}
		if s.Failed() {
			s.Fatal(s.drawVotes())
		}
		if !time.Now().Before(end) {
			return
		}
	}
}

var customerName = regexp.MustCompile(`c\d{3}\.test`)

func (s *customerTale) checkView(c *customerTruth) {
	view := "/public/domains/" + c.domain + "/"
	region := s.Regions()[time.Now().Minute()%len(s.Hosts)]
	for _, path := range []string{view, view + "feed.atom", view + "api/v2/summary.json"} {
		for _, name := range customerName.FindAllString(s.askAsAnn(region, path, nil), -1) {
			if name != c.domain {
				s.Errorf("%s at %s names %s", path, region, name)
			}
		}
	}

	var summary struct {
		Components []struct{ Name, Status string }
		Incidents  []struct{ Name string }
	}
	s.must(json.NewDecoder(s.requestPage(view+"api/v2/summary.json", "")).Decode(&summary))
	page := s.readText(view)
	want := func(ok bool, what string) {
		if !ok {
			s.Errorf("at %s, want %s for %s:\n%v\n%s", time.Now().UTC().Format(time.TimeOnly), what, c.domain, summary, page)
		}
	}

	for _, row := range summary.Components {
		isDown := strings.HasSuffix(row.Status, "_outage")
		hasHadTurn := time.Since(c.changed) > 2*s.interval()
		switch isInbound := strings.HasPrefix(row.Name, "Incoming"); {
		case isInbound && s.isTooEarly(c, time.Minute):
		case !isInbound, c.outages == nil:
			want(!isDown, "no outage of "+row.Name)
		case c.steadyFor() < noticedWithin:
		case c.isFailing():
			mayBeUnknown := !hasHadTurn || time.Since(s.left) < s.interval() ||
				time.Since(s.joined) < provenWithin || s.isTooEarly(c, provenWithin)
			want(isDown || mayBeUnknown && row.Status != "operational", "an outage")
			want(!strings.Contains(page, "Email works"), "no good news")
			want(!isDown || strings.Contains(page, "Who is affected"), "an incident that lasts")
		default:
			want(row.Status == "operational" || !isDown && (!hasHadTurn || s.isUntried(c)), "a recovery")
		}
	}

	switch {
	case c.outages == nil && s.needsOwnTurn && c.gateway == "acme": // checkUptime limits what is inferred before its turn
	case c.outages == nil:
		want(strings.Contains(page, "None so far."), "no incident")
	case s.broken == "" && c.steadyFor() > s.closeLimit:
		want(len(summary.Incidents) == 0 && !strings.Contains(page, "may still be waiting"), "nothing left open")
		want(c.isNew || c.outages[0].To.Sub(c.outages[0].From) < noticedWithin || !strings.Contains(page, "None so far."),
			"its past incident")
	}
}

// checkPast compares the figures and the messages with the truth, once all is over.
func (s *customerTale) checkPast() {
	s.wantNoText("/public/", "may still be waiting", "-inbound")
	s.wantNoText("/", "may still be waiting", "-inbound")

	// The metrics and the pages agree only if both are read in the same minute.
	time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(time.Minute + time.Second)))
	s.scrape(measured) // has the figures read
	time.Sleep(2 * time.Second)

	for _, c := range s.customers {
		s.checkUptime(c)
		for _, message := range s.Room.Messages() {
			if !c.isRemoved && strings.Contains(message, c.domain+" was removed") {
				s.Errorf("%s is still monitored, but the room was told: %s", c.domain, message)
			}
		}
	}
}

// outageSlack is by how much each outage may be measured wrongly. It begins and ends between two test messages of its
// group.
const outageSlack = 8 * time.Minute

func (s *customerTale) checkUptime(c *customerTruth) {
	var least, most time.Duration
	for _, o := range c.outages {
		most += o.To.Sub(o.From) + outageSlack
		if s.needsOwnTurn {
			o.From = s.findTurn(c, o.From)
		}
		if !c.isNew { // a new domain's time counts only from its first arrival
			least += max(0, o.To.Sub(o.From)-outageSlack)
		}
	}

	if c.outages == nil && s.needsOwnTurn && c.gateway == "acme" {
		most = min(outageSlack, s.findTurn(c, s.began).Sub(s.began)+time.Minute) // downtime is in whole minutes
	}

	a := s.inboundAccountOf(c.domain)
	if down := time.Duration(a.Down) * time.Minute; down < least || down > most {
		s.Errorf("%s was down for %v, want %v to %v: %v", c.domain, down, least, most, a.Runs)
	}
	if time.Duration(a.Degraded)*time.Minute > outageSlack {
		s.Errorf("%s was degraded for %d minutes, although its mail either worked or stopped: %v", c.domain, a.Degraded, a.Runs)
	}
	if a.Down > 0 && a.Up == 0 {
		s.Errorf("%s has downtime, but no uptime: %v", c.domain, a.Runs)
	}
	if c.isRemoved {
		return
	}

	ratio, hasFigure := s.scrape(measured).sum("uptime_ratio", `"`+c.domain+`"`, `"inbound"`, `"30d"`)
	if hasFigure != (a.Unknown < a.Minutes) || !hasFigure && !c.isNew {
		s.Errorf("%s has a metric: %t, and %d of %d minutes unknown", c.domain, hasFigure, a.Unknown, a.Minutes)
	}
	if hasFigure {
		uptime := wording.Percentage(100 * ratio)
		s.wantText("/?domain="+c.domain+"&period=1d", "uptime "+uptime)
		s.wantText("/public/domains/"+c.domain+"/sla/"+thisMonth().String(), "Uptime so far "+uptime)
	}
}
