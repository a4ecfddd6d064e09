//go:build !race

package cluster

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/pagersim"
)

// withProviders plays a tale on three hosts, whose n customers each have their own server.
func withProviders(t *testing.T, file string, n int, tale func(b *bubble, servers []*Server)) {
	skipIfShort(t)
	inWorld(t, file, func(b *bubble) {
		servers := b.startOwnServers(n)
		b.startCluster()
		tale(b, servers)
	})
}

// withRefusedSender has the shared outside account refuse its password, which keeps three providers from being tested.
func withRefusedSender(t *testing.T, file string, tale func(b *bubble, servers []*Server)) {
	withProviders(t, file, 3, func(b *bubble, servers []*Server) {
		b.must(b.Outside1.SetPassword("canary", "another"))
		tale(b, servers)
	})
}

func (b *bubble) wantPagerToHaveHeard(text string) {
	b.Helper()
	if !b.hasPagerHeard(text) {
		b.Errorf("the pager has not heard %q", text)
	}
}

// wantOneResolvedKey checks that a pager's only alert is resolved, and that it has got no resolve for another.
func (b *bubble) wantOneResolvedKey(pager *pagersim.Server) {
	b.Helper()
	alerts := pager.Incidents()
	if len(alerts) != 1 || alerts[0].Open() {
		b.Fatalf("the pager has %+v, want one resolved alert", alerts)
	}
	for _, call := range pager.RecordedCalls() {
		if strings.Contains(call.Key, "/blind/") && !strings.HasPrefix(call.Key, alerts[0].Key) {
			b.Errorf("the pager got a %s for %s, which was held back", call.Action, call.Key)
		}
	}
}

// newestAlertsCustomer returns the number of the customer, of three, whom the pager's newest alert is about.
func (b *bubble) newestAlertsCustomer() int {
	alerts := b.Pager.Incidents()
	isNamed := func(i int) bool { return strings.Contains(alerts[len(alerts)-1].Key, CustomerDomain(i)) }
	return 1 + slices.IndexFunc([]int{1, 2, 3}, isNamed)
}

func (b *bubble) silenceCustomer(i int) {
	domain := CustomerDomain(i)
	_, err := b.coordinator(measured).AddRemark(api.Remark{
		Kind: api.Silence, Author: "ann", Until: time.Now().Add(2 * time.Hour),
		Services: []string{domain + "-inbound", domain + "-outbound", domain + "-internal"},
	})
	b.must(err)
}

func TestADeadSharedMailboxIsOneAlert(t *testing.T) {
	withProviders(t, ownServersFile(4), 4, func(b *bubble, _ []*Server) {
		time.Sleep(5 * time.Minute)
		b.Outside1.SetDown(true)
		b.wantAlertsAfter(35*time.Minute, 1)
		b.wantPagerToHaveHeard("3 other domains depend on outside accounts at outside-1.test too.")
	})
}

func TestOneCauseTwoHostsReachOnlyTheirPeers(t *testing.T) {
	withProviders(t, ownServersFile(3), 3, func(b *bubble, _ []*Server) {
		b.cutFromAllButPeers([]string{"us-east", "ap-south"}, 3)
		b.wantAlertsAfter(30*time.Minute, 1)
		b.wantPagerToHaveHeard("2 other domains depend on the same hosts.")
	})
}

// The last host's mail still arrives, so it only sends a ticket.
func TestOneCauseTwoHostsAreGone(t *testing.T) {
	withProviders(t, ownServersFile(3), 3, func(b *bubble, _ []*Server) {
		b.Hosts["us-east"].SetDown(true)
		b.Hosts["ap-south"].SetDown(true)
		b.wantAlertsAfter(30*time.Minute, 0)
	})
}

func TestOneCauseAlertsEachTeamOnceUntilItsEnd(t *testing.T) {
	file := edited(withOtherTeam(ownServersFile(3)), "account: c002", "alerts: {page: [other-team]}, account: c002")
	withRefusedSender(t, file, func(b *bubble, _ []*Server) {
		b.wantAlertsAfter(30*time.Minute, 1)
		b.wantPagerToHaveHeard("2 other domains depend on the account outside-1 too.")
		for _, region := range b.Regions() {
			b.must(b.coordinator(region).CheckAlerting()) // or the dead-man switch would wake somebody
			b.restart(region)
			time.Sleep(time.Minute)
		}

		b.must(b.Outside1.SetPassword("canary", Password))
		b.wantAlertsAfter(45*time.Minute, 1)
		b.wantOneResolvedKey(b.Pager)
		b.wantOneResolvedKey(b.OtherTeam)
	})
}

func TestOneCauseHidesNoSecondCause(t *testing.T) {
	withRefusedSender(t, ownServersFile(3), func(b *bubble, servers []*Server) {
		b.wantAlertsAfter(30*time.Minute, 1)
		other := b.newestAlertsCustomer()%3 + 1
		b.must(servers[other-1].SetPassword("canary", "another"))
		b.wantAlertsAfter(30*time.Minute, 2)
		if got := b.Pager.Incidents()[1].Summary; !strings.Contains(got, "password of canary@"+CustomerDomain(other)) {
			b.Errorf("the second alert does not name the second cause: %s", got)
		}
	})
}

func TestOneCauseIsNotHiddenByAnOlderAlert(t *testing.T) {
	withProviders(t, ownServersFile(3), 3, func(b *bubble, servers []*Server) {
		b.must(servers[0].SetPassword("canary", "another"))
		b.wantAlertsAfter(25*time.Minute, 1)
		b.Outside1.SetDown(true)
		b.wantAlertsAfter(30*time.Minute, 2)
	})
}

func TestOneCauseIsNotHiddenByOneCustomersSilence(t *testing.T) {
	withProviders(t, ownServersFile(3), 3, func(b *bubble, _ []*Server) {
		b.silenceCustomer(1)
		b.cutFromAllButPeers([]string{"us-east", "ap-south"}, 3)
		b.wantAlertsAfter(20*time.Minute, 1)

		b.silenceCustomer(b.newestAlertsCustomer())
		b.wantAlertsAfter(9*time.Minute, 1)
		b.wantAlertsAfter(6*time.Minute, 2)
	})
}

func TestOneCauseAlertsAgainIfOnlyTheNamedDomainIsRidOfIt(t *testing.T) {
	file := ownServersFile(3)
	withRefusedSender(t, file, func(b *bubble, _ []*Server) {
		b.wantAlertsAfter(25*time.Minute, 1)

		account := "account: " + Customer(b.newestAlertsCustomer())
		file = edited(file, account+", outside: [outside-1]", account+", outside: [outside-2]")
		b.must(b.Laptop.WriteConfig(file))
		b.apply()
		b.wantAlertsAfter(25*time.Minute, 2)

		domain := "  " + CustomerDomain(b.newestAlertsCustomer()) + ": {account"
		b.must(b.Laptop.WriteConfig(edited(file, domain, "#"+domain)))
		b.apply()
		b.wantAlertsAfter(3*time.Minute, 3)
	})
}

func TestOneCauseReachesAFallbackAndARoomOnceAcrossAReboot(t *testing.T) {
	skipIfShort(t)
	file := edited(withOtherTeam(strings.ReplaceAll(ownServersFile(5), "[outside-1]", "[relay]")),
		"accounts:\n", "accounts:\n  relay: {username: canary@relay.test, smtp: mail.relay.test}\n",
		"on-call: {", "on-call: {fallback: other-team, ")
	inWorld(t, file, func(b *bubble) {
		b.startOwnServers(5)
		b.startAlone(file)
		b.Pager.SetFault(pagersim.Fault{Status: http.StatusBadRequest})
		b.must(b.Relay.SetPassword("canary", "another"))
		time.Sleep(30 * time.Minute)
		b.reboot("eu-west", 30*time.Minute)
		time.Sleep(30 * time.Minute)

		b.must(b.coordinator("eu-west").CheckAlerting())
		if waiting := b.coordinator("eu-west").Status().WaitingAlerts; len(waiting) != 1 {
			b.Errorf("the status lists %+v as waiting, want only the alert that is not held back", waiting)
		}
		if b.countMessages("4 other domains depend") == 0 || b.countMessages("To end these reminders") != 1 {
			b.Errorf("want the alert and one reminder in the room: %q", b.Room.Messages())
		}
		b.wantOnPage("/incidents/blind/"+CustomerDomain(2)+"/1", "cannot test", "no alert was sent", "!Acknowledge")

		b.must(b.Relay.SetPassword("canary", Password))
		time.Sleep(40 * time.Minute)
		b.wantOneResolvedKey(b.OtherTeam)
	})
}

// The room gets only the second customer's alert, and refuses it. The pager would accept that, but knows of its cause.
func TestOneCauseStopsNoPingsByHoldingAnAlertBack(t *testing.T) {
	skipIfShort(t)
	file := edited(ownServersFile(2), "account: c001", "alerts: {page: [on-call]}, account: c001")
	inWorld(t, file, func(b *bubble) {
		b.startOwnServers(2)
		b.startAlone(file)
		b.Room.Refusal.Store(http.StatusGone)
		b.Pager.SetFault(pagersim.Fault{Status: http.StatusBadRequest})
		b.must(b.Outside1.SetPassword("canary", "another"))
		time.Sleep(25 * time.Minute)
		if b.coordinator("eu-west").CheckAlerting() == nil {
			b.Error("the pings go on, although nobody has accepted any alert")
		}

		b.Pager.SetFault(pagersim.Fault{})
		b.wantAlertsAfter(5*time.Minute, 1)
		b.must(b.coordinator("eu-west").CheckAlerting())
		if b.newestAlertsCustomer() != 1 {
			b.Error("the pager has the room's alert, so this play shows nothing")
		}
	})
}

// With many providers the reserves run out, so each is tested again only at its own turn.
func TestOneCauseOfManyProvidersEndsQuietly(t *testing.T) {
	skipIfShort(t)
	inWorld(t, ownServersFile(12), func(b *bubble) {
		b.startOwnServers(12)
		b.must(b.StartCluster(b.Context()))
		time.Sleep(5 * time.Minute)
		b.Outside1.SetDown(true)
		b.wantAlertsAfter(70*time.Minute, 1)
		b.Outside1.SetDown(false)
		b.wantAlertsAfter(80*time.Minute, 1)
		b.wantOneResolvedKey(b.Pager)
	})
}

// One customer's bounces are not the cause of another's, nor of the trouble of the account that both use.
func TestOneCauseIsNotEachBounceOfASharedAccount(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	spam := mailsim.RcptReply("550 5.7.1 Message rejected as spam")
	listed := mailsim.RcptReply("554 5.7.1 Client host blocked using zen.spamhaus.org")
	for name, list := range map[string]func(*bubble, []*Server) []func(){
		"outbound": func(b *bubble, _ []*Server) []func() {
			return []func(){
				func() { b.Outside1.Set(listed, "from:"+CustomerDomain(1)) },
				func() { b.Outside1.Set(spam, "from:"+CustomerDomain(2)) },
				func() { b.Outside1.SetDown(true) },
			}
		},
		"inbound without Remote-MTA": func(b *bubble, servers []*Server) []func() {
			b.Outside1.OmitRemoteMTA("mail.outside-1.test")
			return []func(){
				func() { servers[0].Set(spam, mailsim.In) },
				func() { servers[1].Set(listed, mailsim.In) },
				func() { b.must(b.Outside1.SetPassword("canary", "another")) },
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, ownServersFile(3), func(b *bubble) {
				faults := list(b, b.startOwnServers(3))
				b.startAlone(ownServersFile(3))
				for i, fault := range faults {
					fault()
					b.wantAlertsAfter(35*time.Minute, i+1)
				}
			})
		})
	}
}

// Here the bounces of all customers do have one cause.
func TestOneCauseIsASpamFilterThatRefusesEverybody(t *testing.T) {
	withProviders(t, ownServersFile(3), 3, func(b *bubble, _ []*Server) {
		b.Outside1.Set(mailsim.RcptReply("550 5.7.1 Message rejected as spam"), mailsim.In)
		b.wantAlertsAfter(45*time.Minute, 1)
		b.wantInNoPost("no alert is sent")
	})
}

// The outside provider bounces everybody's mail for hours, which uses up the follow-ups. Each domain has a turn only
// every hour or so, but the resolve must not wait for that.
func TestOneCauseIsTestedFirstAfterItsRepair(t *testing.T) {
	skipIfShort(t)
	inWorld(t, ownServersFile(12), func(b *bubble) {
		b.startOwnServers(12)
		b.must(b.StartCluster(b.Context()))
		time.Sleep(5 * time.Minute)
		b.Outside1.Set(mailsim.RcptReply("550 5.7.1 Message rejected as spam"), mailsim.In)
		b.wantAlertsAfter(2*time.Hour, 1)

		b.Outside1.Set(mailsim.Normal, mailsim.In)
		b.within(20*time.Minute, "the resolve", func() bool { return !b.Pager.Incidents()[0].Open() })
		b.wantAlertsAfter(15*time.Minute, 1)
	})
}
