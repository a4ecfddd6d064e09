//go:build !race

package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/config"
	"mailquorum/internal/secret"
	"mailquorum/setup"
	"mailquorum/tests/fake/mailsim"
)

// TestSearchSetups draws the configuration file at random, where the other searches draw only the faults. It lets the
// monitor run healthy, plays one plain fault and its repair, and adds a healthy domain. It asks only this:
//
//   - While all is healthy, nobody is woken, and `apply` succeeds.
//   - A stop that outlasts the domain's turn reaches each team that it concerns, or that team's fallback. It does so
//     once, and is resolved.
//   - A fault of our own account wakes each team at most once. One region of three or five wakes nobody.
//   - No provider without a fault is charged.
//
// It plays three seeds for each that -searches asks for, since each has only one fault.
func TestSearchSetups(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	for i := range 3 * *searches {
		seed := *firstOf + uint64(i)
		t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) { playSetup(t, seed) })
	}
}

// setupTale is one play on a random setup.
type setupTale struct {
	*bubble
	*randomSetup
	random    *rand.Rand
	monitored []hostedDomain
	companies map[string]*Server   // the server of each gateway, mailbox provider and outside account, by its name
	counted   map[*destination]int // how many of each destination's alerts have been checked
}

func playSetup(t *testing.T, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 101))
	s := &setupTale{randomSetup: drawSetup(random), random: random, counted: map[*destination]int{}}
	s.monitored = s.domains[:len(s.domains)-1]
	t.Logf("to play it again: go test ./tests/cluster -run 'TestSearchSetups/seed-%d$' -seed %[1]d -v\n%s",
		seed, s.file(s.monitored))

	inWorld(t, s.file(s.monitored), func(b *bubble) {
		s.bubble = b
		defer s.logAlerts()
		s.startServers()
		s.startMonitor()
		s.stayHealthy()

		culprit := s.playFault()
		s.addDomain()
		s.stayHealthy()
		s.wantOnlyCharged(culprit)
	})
}

// startServers starts the destinations, and the mail servers that the world lacks. The tenant sends all its outbound
// mail through the world's own gateway, which stays healthy here.
func (s *setupTale) startServers() {
	for _, d := range s.destinations {
		s.must(s.serveHTTPS(d.host(), s.answerLate(d)))
	}

	s.companies = map[string]*Server{
		TenantDomain: s.Tenant, "outside-1": s.Outside1, "outside-2": s.Outside2, "relay": s.Relay,
	}
	start := func(company, host string, relay mailsim.Relay, domains ...string) *Server {
		if s.companies[company] == nil {
			server, err := s.startServer(host, relay, domains, time.Second)
			s.must(err)
			s.companies[company] = server
		}
		return s.companies[company]
	}
	for _, d := range s.domains {
		mx := start(d.mailboxes, "mail."+d.name, mailsim.Relay{}, d.name)
		if d.gateway != "" {
			mx = start(d.gateway, "mx."+d.gateway+".test", mailsim.Relay{Backend: tenantHost}, customerDomains()...)
		}
		s.DNS.SetMX(d.name, mx.Hostname())
	}
}

func (s *setupTale) isAlone() bool { return len(s.regions) == 1 }

func (s *setupTale) writeFile(h *Host) {
	s.must(h.WriteConfig(s.file(s.monitored)))
	for _, d := range s.destinations {
		s.must(h.WriteSecret(config.SecretsDir, d.name, secret.New(d.secret())))
	}
}

func (s *setupTale) startMonitor() {
	if s.isAlone() {
		s.Hosts[measured] = s.NewHost(measured)
		s.writeFile(s.Hosts[measured])
		s.Hosts[measured].Start()
		return
	}

	s.writeFile(s.Laptop)
	s.must(s.StartHosts(s.Context(), s.Laptop))
	s.apply()
}

func (s *setupTale) addDomain() {
	s.monitored = s.domains
	s.tell("adding %+v", s.domains[len(s.domains)-1])
	if !s.isAlone() {
		s.writeFile(s.Laptop)
		s.apply()
		return
	}

	h := s.Hosts[measured]
	s.writeFile(h)
	draft, err := h.ReadDraft(measured, nil)
	s.must(err)
	askState := func(context.Context, string) []setup.RegionState { return setup.DescribeRegions(h.Parts().Node) }
	daemon := setup.Daemon{Listen: h.Name, AskState: askState}
	_, err = h.ApplyAlone(s.Context(), draft, h.completeOptions(setup.Options{}), daemon)
	s.must(err)
}

func (s *setupTale) tell(format string, values ...any) {
	s.Helper()
	s.Log(time.Now().UTC().Format(time.TimeOnly), fmt.Sprintf(format, values...))
}

// pause lets 15 to 45 minutes pass. That is long enough for any alert, and at times for a further one.
func (s *setupTale) pause() { time.Sleep(time.Duration(15*60+s.random.IntN(30*60)) * time.Second) }

func (s *setupTale) stayHealthy() {
	s.pause()
	s.wantNewAlerts("while all is healthy", nil)
}

// longestTurn returns the longest time between two scheduled test messages of a service.
func (s *setupTale) longestTurn() (longest time.Duration) {
	for _, service := range s.roster().Services {
		longest = max(longest, service.Interval)
	}
	return longest
}

// playFault plays a fault and its repair. It returns the provider that has failed, if one has.
func (s *setupTale) playFault() (culprit string) {
	switch kind := drawOne(s.random, "provider", "provider", "account", "hosts"); {
	case kind == "provider":
		return s.playStop()
	case kind == "account":
		s.playAccountFault()
	case s.network != nil && s.random.IntN(3) > 0:
		s.playHostFault(s.network...)
	default:
		s.playHostFault(drawOne(s.random, s.regions...))
	}
	return ""
}

// playStop has a gateway or a mailbox provider hold or refuse all inbound mail, or vanish.
func (s *setupTale) playStop() (culprit string) {
	victim := drawOne(s.random, s.monitored...)
	culprit = victim.mailboxes
	if victim.gateway != "" && s.random.IntN(3) > 0 {
		culprit = victim.gateway
	}
	hit := slices.DeleteFunc(slices.Clone(s.monitored), func(d hostedDomain) bool {
		return d.gateway != culprit && d.mailboxes != culprit
	})

	// Nobody is woken for mail that has never worked.
	concerned := s.findReceivers(hit)
	s.within(s.longestTurn(), "mail has worked for each team", func() bool {
		return len(s.findReceivers(slices.DeleteFunc(slices.Clone(hit), s.isSettingUp))) == len(concerned)
	})
	s.wantNewAlerts("while all is healthy", nil)

	fault := drawOne(s.random, "holds mail", "refuses mail", "is down")
	s.tell("%s %s, which hits %d domains", culprit, fault, len(hit))
	switch server := s.companies[culprit]; fault {
	case "holds mail":
		server.Set(mailsim.Hold, mailsim.In)
	case "refuses mail":
		server.Set(mailsim.RcptReply("554 5.7.1 service unavailable"), mailsim.In)
	default:
		server.SetDown(true)
	}

	due := time.Now().Add(s.roster().IntervalOf(victim.name+"-inbound") + noticedWithin)
	for _, d := range concerned {
		s.within(time.Until(due), "the alert at "+d.name, func() bool { return len(s.listNewAlerts(d)) > 0 })
	}
	s.pause()
	for _, d := range concerned {
		if _, isOpen := d.listAlerts(); !isOpen {
			s.Errorf("%s has no open alert, although the stop goes on", d.name)
		}
	}
	s.repair()
	s.within(s.longestTurn()+time.Hour, "all alerts are resolved", s.areResolved)

	// A mailbox provider's stop alerts once for each gateway in front of it. That is a limit of promise 4.
	byGateway := map[string][]hostedDomain{}
	for _, d := range hit {
		byGateway[d.gateway] = append(byGateway[d.gateway], d)
	}
	var allowed []*destination
	for _, domains := range byGateway {
		allowed = append(allowed, s.findReceivers(domains)...)
	}
	s.wantNewAlerts("for one stop", allowed)
	return culprit
}

func (s *setupTale) isSettingUp(d hostedDomain) bool {
	return s.Hosts[measured].Parts().Node.IsSettingUp(s.roster().ServiceIndex(d.name + "-inbound"))
}

// playAccountFault takes the server of an outside account away, or has a password refused.
func (s *setupTale) playAccountFault() {
	hit, server, user := s.monitored, s.companies[s.outside[0]], "canary"
	fault := drawOne(s.random, "outside server", "outside password", "mailbox password")
	if d := drawOne(s.random, s.monitored...); fault == "mailbox password" {
		hit, server, user = []hostedDomain{d}, s.companies[d.mailboxes], d.user()
	}

	s.tell("the %s fails: %s at %s", fault, user, server.Hostname())
	if fault == "outside server" {
		server.SetDown(true)
	} else {
		s.must(server.SetPassword(user, "another"))
	}
	time.Sleep(noticedWithin)
	s.pause()

	s.must(server.SetPassword(user, Password))
	s.repair()
	s.wantNewAlerts("for one account", s.findReceivers(hit))
}

// playHostFault has the hosts of some regions die, lose their network, or lose their way to the mail servers.
func (s *setupTale) playHostFault(regions ...string) {
	fault := drawOne(s.random, "dead", "offline", "cut from the mail servers")
	s.tell("%v: %s", regions, fault)
	set := func(isBroken bool) {
		for _, region := range regions {
			switch {
			case fault == "dead" && isBroken:
				s.kill(region)
			case fault == "dead":
				s.revive(region)
			case fault == "offline":
				s.Hosts[region].SetDown(isBroken)
			default:
				for _, server := range s.companies {
					s.Network.Cut(s.Hosts[region].Name, server.Hostname(), isBroken)
				}
			}
		}
	}
	set(true)
	s.pause()
	set(false)
	s.repair()

	if 2*len(regions) < len(s.regions) {
		s.wantNewAlerts("for a minority of the regions", nil)
	} else {
		s.wantNewAlerts("for the monitor's own hosts", s.findReceivers(s.monitored))
	}
}

// repair ends the faults of all mail servers, and gives the monitor time to notice that.
func (s *setupTale) repair() {
	s.tell("repaired")
	for _, server := range s.companies {
		server.SetDown(false)
		server.Release(mailsim.In)
	}
	time.Sleep(noticedWithin)
}

// findReceivers returns the destinations at which the teams of some domains are woken.
func (s *setupTale) findReceivers(domains []hostedDomain) (receivers []*destination) {
	for _, domain := range domains {
		for _, d := range s.teams[domain.team] {
			if !slices.Contains(receivers, d.receiver()) {
				receivers = append(receivers, d.receiver())
			}
		}
	}
	return receivers
}

func (s *setupTale) listNewAlerts(d *destination) []string {
	alerts, _ := d.listAlerts()
	return alerts[s.counted[d]:]
}

// wantNewAlerts checks the alerts since its last call. A destination may have one for each time that it is listed.
func (s *setupTale) wantNewAlerts(when string, allowed []*destination) {
	s.Helper()
	for _, d := range s.destinations {
		alerts := s.listNewAlerts(d)
		s.counted[d] += len(alerts)
		most := len(slices.DeleteFunc(slices.Clone(allowed), func(other *destination) bool { return other != d }))
		if len(alerts) > most {
			s.Errorf("%s got %d alerts %s, want at most %d", d.name, len(alerts), when, most)
		}
	}
}

func (s *setupTale) logAlerts() {
	for _, d := range s.destinations {
		alerts, _ := d.listAlerts()
		for _, text := range alerts {
			s.Logf("%s: %.300s", d.name, strings.ReplaceAll(text, "\n", " "))
		}
	}
}

func (s *setupTale) areResolved() bool {
	return !slices.ContainsFunc(s.destinations, func(d *destination) bool {
		_, isOpen := d.listAlerts()
		return isOpen
	})
}

// wantOnlyCharged fails the test if the month's figures charge any provider but one with downtime.
func (s *setupTale) wantOnlyCharged(culprit string) {
	accounts, err := s.coordinator(measured).SLA(thisMonth(), "")
	s.must(err)

	charged := map[string]int{}
	for _, a := range accounts {
		for _, charge := range append(a.Charges, a) {
			if charge.Provider != "" && charge.Down > 0 {
				charged[charge.Provider] += charge.Down
			}
		}
	}
	s.tell("charged minutes: %v", charged)
	if delete(charged, culprit); len(charged) > 0 {
		s.Errorf("providers without a fault are charged with these minutes: %v", charged)
	}
}
