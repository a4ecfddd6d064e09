//go:build !race

package cluster

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/tests/fake/mailsim"
)

// TestSearchDesks gives each customer a title, an address and destinations of its own, and plays random faults, remarks
// and edits. Servers and people name customers wherever they can. Nothing that reaches a customer, at a destination or
// on its public pages, may tell of another. In the end, no customer may be left with an open alert.
//
// Odd seeds have so many domains that outages are inferred. Half of all seeds name providers after customers.
func TestSearchDesks(t *testing.T) {
	skipIfShort(t)
	for i := range max(*searches, 2) {
		seed := *firstOf + uint64(i)
		t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) {
			t.Logf("to play it again: go test ./tests/cluster -run %s -seed %d -v", t.Name(), seed)
			s := desksTale{random: rand.New(rand.NewPCG(seed, 14)), gateways: map[int]string{}, hasNamesake: seed%4 >= 2}
			for s.customers < 3+4*int(seed%2) {
				s.customers++
				s.gateways[s.customers] = "acme"
			}

			inWorld(t, s.writeFile(), func(b *bubble) {
				s.desks = b.openDesks(s.writeFile(), b.NewHost(measured))
				b.startUnproven(s.writeFile())
				time.Sleep(10 * time.Minute)
				s.play()
			})
		})
	}
}

type desksTale struct {
	*desks
	random    *rand.Rand
	customers int            // that there have ever been
	gateways  map[int]string // of those that are monitored

	hasNamesake bool // the gateway and an outside provider are named after customers
}

func (s *desksTale) play() {
	actions := []func(){
		s.breakOne, s.breakAll, s.breakAll, s.repairOne, s.repairAll, s.changePassword,
		s.silence, s.acknowledge, s.update, s.add, s.remove, s.move,
	}
	s.breakAll()
	for range 16 {
		time.Sleep(time.Duration(60+s.random.IntN(480)) * time.Second)
		s.readPages()
		actions[s.random.IntN(len(actions))]()
	}

	s.repairAll()
	s.within(3*time.Hour, "the end of all incidents", func() bool {
		time.Sleep(time.Minute)
		return !slices.ContainsFunc(s.coordinator(measured).Incidents(), func(in api.Incident) bool { return in.Closed.IsZero() })
	})
	time.Sleep(5 * time.Minute)
	s.readPages()

	marks := map[string][]string{}
	for i := 1; i <= s.customers; i++ {
		marks[Customer(i)] = []string{titleOfCustomer(i), contactOf(i)}
		s.wantNothingOpen(deskOf(i, "hook"))
	}
	s.wantNothingOfOthers(marks)
	if s.countTold(s.customers, "Outage|Degraded") == 0 {
		s.Error("no customer has heard of any trouble")
	}
}

// contactOf returns a person at a customer, of whom only that customer's mail server and the provider's team know.
func contactOf(i int) string { return fmt.Sprintf("person-%c%[1]c", 'a'+i) }

func (s *desksTale) nameOf(i int) string {
	return fmt.Sprintf("%s, %s@%s", titleOfCustomer(i), contactOf(i), CustomerDomain(i))
}

// writeFile keeps the desks of the customers that have left.
func (s *desksTale) writeFile() string {
	file, _, _ := strings.Cut(manyDesksFile(s.customers, "", 2400), "regions:")
	for i := 1; i <= s.customers; i++ {
		file = withDesks(file, i, "chat", "hook", []string{"pager", "alerts", "teams"}[i%3])
		line := regexp.MustCompile(`(?m)^  ` + CustomerDomain(i) + `: .*\n`).FindString(file)
		own := edited(line, "gateway: acme", fmt.Sprintf("gateway: %s, title: %s", s.gateways[i], titleOfCustomer(i)))
		if s.gateways[i] == "" {
			own = ""
		}
		file = edited(file, line, own)
	}
	if s.hasNamesake {
		file = strings.ReplaceAll(file, "gateway: acme", "gateway: "+CustomerDomain(1))
		file = edited(file, "username: canary@outside-2", "provider: "+Customer(2)+"-mail, username: canary@outside-2")
	}
	return file
}

func (s *desksTale) tell(what ...any) { s.Log(time.Now().UTC().Format(time.TimeOnly), what) }

func (s *desksTale) pick() int {
	for {
		if i := 1 + s.random.IntN(s.customers); s.gateways[i] != "" {
			return i
		}
	}
}

// drawFault returns what the gateway does to a customer's mail.
func (s *desksTale) drawFault() func(int) mailsim.Mode {
	return []func(int) mailsim.Mode{
		func(int) mailsim.Mode { return mailsim.Hold },
		func(int) mailsim.Mode { return mailsim.Hold },
		func(int) mailsim.Mode { return mailsim.LateDelivery(80 * time.Second) },
		func(i int) mailsim.Mode { return mailsim.RcptReply("554 5.7.1 ask " + s.nameOf(i)) },
	}[s.random.IntN(4)]
}

func (s *desksTale) breakOne() {
	i := s.pick()
	mode := s.drawFault()(i)
	s.tell("break", i, mode)
	s.Gateway.Set(mode, "@"+CustomerDomain(i))
}

func (s *desksTale) breakAll() {
	fault := s.drawFault()
	s.tell("break all", fault(1))
	for i := 1; i <= s.customers; i++ {
		s.Gateway.Set(fault(i), "@"+CustomerDomain(i))
	}
}

func (s *desksTale) repair(i int) {
	s.Gateway.Release("@" + CustomerDomain(i))
	s.must(s.Tenant.SetPassword(Customer(i), Password))
}

func (s *desksTale) repairOne() {
	i := s.pick()
	s.tell("repair", i)
	s.repair(i)
}

func (s *desksTale) repairAll() {
	s.tell("repair all")
	for i := 1; i <= s.customers; i++ {
		s.repair(i)
	}
}

func (s *desksTale) changePassword() {
	for _, i := range []int{s.pick(), s.pick()} {
		s.tell("change the password of", i)
		s.must(s.Tenant.SetPassword(Customer(i), "another"))
	}
	s.Tenant.CutIMAP()
}

func (s *desksTale) silence() {
	a, b := s.pick(), s.pick()
	r := api.Remark{Kind: api.Silence, Text: "for " + s.nameOf(a), Until: time.Now().Add(6 * time.Minute)}
	if s.random.IntN(3) > 0 {
		r.Services = slices.Compact([]string{CustomerDomain(a), CustomerDomain(b)})
	}
	s.tell("silence", r.Services)
	s.say(r)
}

func (s *desksTale) acknowledge() {
	for _, in := range s.coordinator(measured).Incidents() {
		if in.Closed.IsZero() && in.HasOpenAlert() {
			s.tell("acknowledge", in.ID)
			s.say(api.Remark{Kind: api.Acknowledged, Incident: in.ID, Text: s.nameOf(s.pick()) + " has called"})
		}
	}
}

// update writes to one customer about each incident that affects it.
func (s *desksTale) update() {
	i := s.pick()
	for _, in := range s.coordinator(measured).Incidents() {
		if in.IsDelivery() && in.Affects(CustomerDomain(i)+"-inbound") {
			s.tell("update", in.ID, "for", i)
			s.say(api.Remark{Kind: api.Update, Incident: in.ID, Services: []string{CustomerDomain(i)}, Text: "Dear " + s.nameOf(i)})
		}
	}
}

func (s *desksTale) add() {
	s.customers++
	s.gateways[s.customers] = "acme"
	s.reload("add", s.customers)
}

func (s *desksTale) remove() {
	if i := s.pick(); len(s.gateways) > 2 {
		delete(s.gateways, i)
		s.reload("remove", i)
	}
}

func (s *desksTale) move() {
	i := s.pick()
	s.gateways[i] = twoGateways[1-slices.Index(twoGateways, s.gateways[i])]
	s.reload("move", i)
}

func (s *desksTale) reload(what string, customer int) {
	s.tell(what, customer)
	s.writeDesks(s.writeFile(), s.Hosts[measured])
	s.must(s.Hosts[measured].RequestReload())
}

func (s *desksTale) readPages() {
	for i := range s.gateways {
		for _, path := range documentsOf(i) {
			page := s.askAsAnn(measured, path, nil)
			for other := 1; other <= s.customers; other++ {
				isOnPage := func(mark string) bool { return strings.Contains(page, mark) }
				if other != i && slices.ContainsFunc([]string{CustomerDomain(other), titleOfCustomer(other), contactOf(other)}, isOnPage) {
					s.Errorf("%s tells of %s", path, CustomerDomain(other))
				}
			}
		}
	}
}
