//go:build !race

package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"

	"mailquorum/internal/api"
	"mailquorum/setup"
	"mailquorum/tests/fake/mailsim"
)

// dayFile is the reference file without its controls. Their handshakes would take half of the CPU time, and
// no fault of a day makes them fail. Tickets go to a chat room and by mail.
var dayFile = edited(relayFile, `controls: ["tls://control-1.test", "tls://control-2.test", "tls://control-3.test"]`+"\n", "",
	"destinations:\n", "destinations:\n  tickets: {type: mail, to: spare@outside-1.test}\n",
	"ticket: [room]", "ticket: [room, tickets]")

var allServices = []string{Inbound, Outbound, Internal}

// dayTale is a monitor with dayFile to which things happen, line by line:
//
//	gateway holds MAIL     MAIL is inbound, outbound or all; it also "refuses", "defers" and silently "drops"
//	gateway down           its packets vanish
//	tenant holds MAIL      likewise; it also "drops", "refuses inbound", and can be "down"
//	tenant closed          it refuses SMTP connections
//	tenant blocks          it refuses all outbound mail with 550 5.7.705
//	password changed       the test mailbox has another one; "password works" restores it
//	mailbox full           the tenant refuses all mail to the test mailbox; "mailbox works" empties it
//	servers cut            no host reaches the tenant or the relay; "servers work" ends that
//	logins fail            the tenant takes no new IMAP login, while open sessions go on; "logins work" ends that
//	imap closed            the tenant refuses IMAP connections, and ends the sessions; "imap works" ends that
//	dns fails              the domain has no MX record
//	relay paused           it refuses the mail of our account
//	PROVIDER works            the gateway, tenant, dns or relay is repaired; deferred mail waits for its retry
//	PROVIDER drains 2h     the gateway or tenant delivers what it holds in that time, oldest first; new mail still waits
//	                       until it "works". It also drains "at-retries", "in-part" and "never"
//	leave REGION           its host shuts down
//	crash REGION           likewise, without notifying the others
//	start REGION           its host is back
//	close REGION           a firewall drops the packets to its port 25; "open" ends that
//	cut REGION             its packets to the tenant vanish; "reconnect" ends that
//	apply                  the file changes, so that all hosts reload
//	maintenance REGION 9m  somebody enters a window for all mail at that host, from now on; or a "silence"
//	plan REGION 50         likewise so many windows in the weeks to come
//	announce REGION 300    likewise so many announcements, and their ends
//	resume REGION          ends the newest window
//	slow lookups 5s REGION from now on; also "round-trips". REGION may be "all", which includes the laptop
//	slow submissions 5s AT at the relay, the tenant or "all"
//	slow destinations 5s   the pager and the chat room answer that late
//	wait 1m0s              looks at the API meanwhile
//
// Each fault must be repaired before the last line.
type dayTale struct {
	*bubble
	truth
	mayHaveRefused bool // a provider has had another fault than holding mail
	hasDrained     bool // a provider has not delivered its queue at once

	applies int
	started time.Time // when a host last started or reloaded

	backlogsRead time.Time // when the texts about missing mail were last read
	adviceRead   time.Time // when the advice to users and providers was last read
	reservesRead time.Time // when status was last read for empty reserves

	accepted []api.Remark // the windows that commands have entered, and that nobody has ended
	windows  []window     // in which no alert may be sent

	charged    charges
	goodNews   []goodNews
	closed     map[closedKey][]closedVersion // oldest first
	closedRead time.Time                     // when those were last read
}

// playDay plays the lines on a new cluster, and checks the API's data. On failure it logs how to replay them.
func playDay(t *testing.T, lines []string, again string) (charged charges) {
	inBubble(t, dayFile, func(b *bubble) {
		d := &dayTale{bubble: b, closed: map[closedKey][]closedVersion{}}
		defer func() {
			if b.Failed() {
				b.Logf("to play it again: %s\nto keep it: put this into tests/cluster/testdata/days, with its story in a comment\n%s", again, strings.Join(lines, "\n"))
			}
		}()

		for _, line := range lines {
			d.do(line)
		}
		d.awaitCalm()
		d.checkNobodyIsWokenInVain()
		d.checkTickets()
		d.checkBacklogTickets()
		if d.windows == nil {
			d.checkAll()
		} else {
			d.checkWithWindows()
		}
		charged = d.charged
	})
	return charged
}

// do runs one line, and records the truth about it.
func (d *dayTale) do(line string) {
	f := append(strings.Fields(line), "", "")
	if f[0] != "wait" {
		d.Log(clockTime(time.Now()), line)
	}

	switch f[0] {
	case "gateway", "tenant", "dns":
		switch f[1] {
		case "works":
			d.repairProvider(f[0])
		case "drains":
			d.drain(f[0], f[2])
		default:
			d.beginOutage(f[0], d.breakProvider(f[0], f[1], f[2]))
			d.mayHaveRefused = d.mayHaveRefused || f[1] != "holds"
		}
	case "relay":
		d.pauseRelay(f[1] == "paused")
	case "password", "mailbox", "servers":
		d.setOwnPart(f[0], !strings.HasPrefix(f[1], "work"))
	case "logins":
		d.failLogins(f[1] == "fail")
	case "imap":
		d.closeIMAP(f[1] == "closed")
	case "leave", "crash":
		d.beginOwnFault(hostIsOff, f[1])
		d.Hosts[f[1]].SetDown(f[0] == "crash")
		d.must(d.Hosts[f[1]].Stop())
		d.Hosts[f[1]].SetDown(true)
	case "start":
		d.Hosts[f[1]].SetDown(false)
		d.Hosts[f[1]].Start()
		d.endOwnFault(hostIsOff, f[1])
		d.started = time.Now()
	case "close":
		d.SetPortClosed(d.Hosts[f[1]].Name, true)
		d.beginOwnFault(portIsClosed, f[1])
	case "open":
		d.SetPortClosed(d.Hosts[f[1]].Name, false)
		d.endOwnFault(portIsClosed, f[1])
	case "cut":
		d.cutFromTenant(f[1], true)
		d.beginOwnFault(serversAreCut, f[1])
	case "reconnect":
		d.cutFromTenant(f[1], false)
		d.endOwnFault(serversAreCut, f[1])
	case "apply":
		d.reload()
	case "maintenance", "silence", "plan", "announce", "resume":
		d.command(f[0], f[1], f[2])
	case "slow":
		takes, err := time.ParseDuration(f[2])
		d.must(err)
		d.slowDown(f[1], takes, f[3])
	case "wait":
		lasts, err := time.ParseDuration(f[1])
		d.must(err)
		d.watch(lasts)
	default:
		d.Fatalf("%s: nothing is called so", line)
	}
}

// breakProvider begins a fault, and returns the services whose new mail no longer gets through.
func (d *dayTale) breakProvider(provider, how, mail string) (services []string) {
	services = allServices
	if provider == "gateway" {
		services = []string{Inbound, Outbound}
	}

	var selectors []string
	switch mail {
	case "inbound":
		services, selectors = []string{Inbound}, []string{mailsim.In}
	case "outbound":
		services, selectors = []string{Outbound}, []string{mailsim.Out}
	}

	modes := map[string]mailsim.Mode{
		"holds":   mailsim.Hold,
		"drops":   mailsim.Drop,
		"refuses": mailsim.RcptReply("550 5.7.1 no"),
		"defers":  mailsim.RcptReply("451 4.3.0 try again later"),
	}
	switch provider + " " + how {
	case "dns fails":
		d.DNS.SetMX(Domain)
		return []string{Inbound}
	case "gateway holds", "gateway refuses", "gateway defers", "gateway drops":
		d.Gateway.Set(modes[how], selectors...)
	case "gateway down":
		d.Gateway.SetDown(true)
	case "tenant holds", "tenant refuses", "tenant drops":
		d.Tenant.Set(modes[how], selectors...)
	case "tenant blocks":
		d.Tenant.Set(mailsim.RcptReply(tenantBlock), mailsim.Out)
		return []string{Outbound}
	case "tenant closed":
		d.closeSMTP()
	case "tenant down":
		d.Tenant.SetDown(true)
	default:
		d.Fatalf("%s %s: nothing is called so", provider, how)
	}
	return services
}

func (d *dayTale) repairProvider(provider string) {
	switch provider {
	case "dns":
		d.DNS.Reset()
	case "gateway":
		d.Gateway.SetDown(false)
		d.Gateway.Release()
	case "tenant":
		d.Tenant.SetDown(false)
		d.openSMTP()
		d.Tenant.Release()
		if d.isOwnFault(mailboxIsFull) {
			d.fillMailbox(true)
		}
	}
	d.endOutage(provider)
}

func (d *dayTale) pauseRelay(isPaused bool) {
	if isPaused {
		d.Relay.Set(mailsim.RcptReply("554 5.0.0 Message rejected: Sending paused for this account"))
		d.beginOwnFault(relayIsPaused, allRegions...)
	} else {
		d.Relay.Release()
		d.endOwnFault(relayIsPaused, allRegions...)
	}
}

// setOwnPart breaks a part of the monitor in all regions, or repairs it.
func (d *dayTale) setOwnPart(part string, isBroken bool) {
	var kind ownFaultKind
	switch part {
	case "password":
		kind = passwordIsWrong
		d.changePassword(isBroken)
	case "mailbox":
		kind = mailboxIsFull
		d.fillMailbox(isBroken)
	case "servers":
		kind = serversAreCut
		d.cutFromServers(isBroken)
	}

	if isBroken {
		d.beginOwnFault(kind, allRegions...)
	} else {
		d.endOwnFault(kind, allRegions...)
	}
}

func (d *dayTale) failLogins(isFailing bool) {
	if isFailing {
		d.Tenant.RefuseIMAPLogins(imap.ResponseCodeUnavailable, "try again later")
		d.beginOwnFault(loginsFail, allRegions...)
	} else {
		d.Tenant.RefuseIMAPLogins("", "")
		d.endOwnFault(loginsFail, allRegions...)
	}
}

func (d *dayTale) closeIMAP(isClosed bool) {
	d.must(d.Tenant.SetIMAPDown(isClosed))
	if isClosed {
		d.beginOwnFault(loginsFail, allRegions...)
	} else {
		d.endOwnFault(loginsFail, allRegions...)
	}
}

// reload applies a change that affects no test message. Apply may miss a host that is off: the day goes on.
func (d *dayTale) reload() {
	d.applies++
	d.rewrite(func(string) string {
		return edited(dayFile, "10.0.0.0/8", fmt.Sprintf("10.0.0.0/8, 192.0.2.%d/32", d.applies))
	})

	d.beginOwnFault(hostReloads, allRegions...)
	_, err := d.Laptop.Apply(d.Context(), setup.Options{})
	d.must(err)
	d.endOwnFault(hostReloads, allRegions...)
	d.started = time.Now()
}

// watch lets time pass, and records what the API shows meanwhile.
func (d *dayTale) watch(lasts time.Duration) {
	for end := time.Now().Add(lasts); time.Now().Before(end); {
		time.Sleep(min(15*time.Second, time.Until(end)))
		d.recordGoodNews()
		d.recordClosedIncidents()
		d.recordEmptyReserves()
		d.checkCommandsHold()
		d.checkFailingLoginsShow()
		d.checkBacklogTexts()
		d.checkOneRegionIsNotBelieved()
	}
}

// awaitCalm waits until each delivery incident has closed, and has been read once more after that.
func (d *dayTale) awaitCalm() {
	limit := time.Now().Add(150 * time.Minute) // promise 4, after mail was late for hours

	d.watch(5 * time.Minute) // the last fault may not have opened its incident yet
	for d.hasOpenIncident() {
		if time.Now().After(limit) {
			d.Errorf("an incident is still open at %s:\n%s", clockTime(time.Now()), d.drawVotes())
			return
		}
		d.watch(time.Minute)
	}
	d.watch(closeSettles)
}

func (d *dayTale) hasOpenIncident() bool {
	for _, c := range d.Coordinators() {
		if slices.ContainsFunc(c.Incidents(), isOpenDelivery) {
			return true
		}
	}
	return false
}

func clockTime(t time.Time) string { return t.UTC().Format(time.TimeOnly) }
