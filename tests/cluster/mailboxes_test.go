//go:build !race

package cluster

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"mailquorum/internal/config"
	"mailquorum/internal/secret"
	"mailquorum/probes"
	"mailquorum/tests/fake/graphtest"
	"mailquorum/tests/fake/mailsim"
)

// furtherUsers have the domain's further mailboxes, and accounts of the same names.
var furtherUsers = []string{"c001", "c002", "c003", "c004", "c005", "c006", "c007"}

// eightMailboxesFile is File with the further mailboxes of furtherUsers.
func eightMailboxesFile() string {
	var accounts string
	for _, user := range furtherUsers {
		accounts += fmt.Sprintf("  %s: {username: %[1]s@example.test, imap: mail.tenant.test}\n", user)
	}
	return edited(File, "domains:", accounts+"domains:", "gateway: acme", "gateway: acme, mailboxes: ["+strings.Join(furtherUsers, ", ")+"]")
}

// withEightMailboxes runs a tale on a cluster with the default limits.
func withEightMailboxes(t *testing.T, tale func(b *bubble)) {
	skipIfShort(t)
	inWorld(t, eightMailboxesFile(), func(b *bubble) {
		for _, user := range furtherUsers {
			b.must(b.Laptop.WriteSecret(config.SecretsDir, user, secret.New(Password)))
		}
		b.startCluster()
		defer func() { b.Log(strings.Join(b.Room.Messages(), "\n")) }()

		time.Sleep(3 * time.Minute) // the regions learn what is usual
		tale(b)
	})
}

// furtherUse sums up the further mailboxes' logins, open sessions and deliveries.
func (b *bubble) furtherUse() (logins, sessions, canaries int) {
	for _, user := range furtherUsers {
		tried, present := b.Tenant.IMAPUse(user)
		logins += tried
		sessions += present
	}
	for _, d := range b.Tenant.Deliveries() {
		if slices.Contains(furtherUsers, d.User) {
			canaries++
		}
	}
	return logins, sessions, canaries
}

// wantOnlyTicket fails the test unless there was one ticket, which has these words, and neither alert nor downtime.
func (b *bubble) wantOnlyTicket(words ...string) {
	b.Helper()
	first, _ := b.newsOf("warning")
	if len(first) != 1 || slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(first[0], w) }) {
		b.Errorf("the tickets are %q, want one with %q", first, words)
	}
	row{}.checkDowntime(b)
	b.wantNoAlert()
}

func (b *bubble) hasTicket() bool {
	first, _ := b.newsOf("warning")
	return len(first) > 0
}

// canariesTo returns the canaries that the regions have sent to a further mailbox.
func (b *bubble) canariesTo(mailbox string) (all []probes.Canary) {
	for _, h := range b.Hosts {
		b.must(h.Parts().Journal.All(time.Time{}, time.Now(), func(c probes.Canary) {
			if c.Mailbox == mailbox {
				all = append(all, c)
			}
		}))
	}
	return all
}

func TestFurtherMailboxesAreReadOnlyForACanary(t *testing.T) {
	withEightMailboxes(t, func(b *bubble) {
		loginsBefore, _, canariesBefore := b.furtherUse()
		var busy int
		for range 360 {
			time.Sleep(5 * time.Second)
			_, sessions, _ := b.furtherUse()
			busy += sessions
		}

		logins, _, canaries := b.furtherUse()
		logins -= loginsBefore
		canaries -= canariesBefore
		b.Logf("%d canaries, %d logins, %d s in sessions", canaries, logins, 5*busy)
		if canaries < 4 || logins > canaries+1 || 5*busy > 30*(canaries+1) {
			b.Error("want one short session for each canary")
		}

		b.within(time.Minute, "no session", func() bool { _, sessions, _ := b.furtherUse(); return sessions == 0 })
		for _, user := range furtherUsers {
			if n, err := b.Tenant.Count(user, mailsim.Inbox); n > 0 || err != nil {
				b.Errorf("%s has %d canaries left: %v", user, n, err)
			}
		}

		b.requestPage("/-/ready", "identity") // half an hour is too short for a turn at each mailbox
		if metrics := b.requestPage("/metrics", "identity").String(); strings.Contains(metrics, `scan_timestamp_seconds{mailbox="c00`) ||
			!strings.Contains(metrics, `scan_timestamp_seconds{mailbox="inside"`) {
			b.Error("want the time of the last scan only for the mailboxes that are always read")
		}
		if b.quiet(); b.hasTicket() {
			b.Error("there is a ticket")
		}
	})
}

func TestOneStuckMailboxIsATicketAndTwoAlert(t *testing.T) {
	withEightMailboxes(t, func(b *bubble) {
		b.Tenant.Set(mailsim.Hold, "c003")
		b.within(time.Hour, "ticket", b.hasTicket)
		time.Sleep(10 * time.Minute)
		b.wantOnlyTicket("Mail to the test mailbox c003@example.test is not arriving")

		b.Tenant.Set(mailsim.Hold, "c006")
		b.within(time.Hour, "alert", b.isAlerted)
		time.Sleep(time.Minute)
		row{alert: []string{"Mail to example.test is partly failing", "2 of 8 test mailboxes get none"}, down: named{}}.checkAlert(b)

		b.must(b.Heal())
		b.awaitResolve()
		b.oneOfEach(b.Pager)
	})
}

func TestARefusedMailboxIsAnAccountTicket(t *testing.T) {
	withEightMailboxes(t, func(b *bubble) {
		b.must(b.Tenant.SetPassword("c003", "changed"))
		b.within(time.Hour, "ticket", b.hasTicket)
		time.Sleep(15 * time.Minute)

		before, _ := b.Tenant.IMAPUse("c003")
		time.Sleep(30 * time.Minute)
		b.wantOnlyTicket("tenant.test rejects the password of c003@example.test", "secrets/c003")
		if logins, _ := b.Tenant.IMAPUse("c003"); logins == before || logins-before > 10 {
			b.Errorf("three regions have tried %d logins in half an hour", logins-before)
		}

		b.must(b.Tenant.SetPassword("c003", Password))
		b.within(25*time.Minute, "the ticket ends", func() bool { return b.Room.has("accounts again") })
		b.quiet()
	})
}

func TestATotalOutageAlertsWithEightMailboxes(t *testing.T) {
	withEightMailboxes(t, func(b *bubble) {
		b.Gateway.Set(mailsim.Hold, mailsim.In)
		b.within(8*time.Minute, "alert", b.isAlerted)
		time.Sleep(10 * time.Minute)
		row{alert: []string{inboundStops}, down: named{}}.checkAlert(b)

		b.must(b.Heal())
		b.awaitResolve()
		b.oneOfEach(b.Pager)
		if b.hasTicket() {
			b.Error("there is a ticket too")
		}
		b.within(5*time.Minute, "the close says that nothing was lost", func() bool { return b.Room.has("none lost") })
	})
}

func TestLateMailIsFoundAtTheMailboxsNextTurn(t *testing.T) {
	file := edited(File, "domains:", "  spare: {username: spare@example.test, imap: mail.tenant.test}\ndomains:",
		"gateway: acme", "gateway: acme, mailboxes: [spare], interval: 15m")
	onOneHost(t, file, func(b *bubble, h *Host) {
		const delay = 8 * time.Minute
		b.Tenant.Set(mailsim.LateDelivery(delay), "spare")
		b.within(time.Hour, "a canary", func() bool { return len(b.canariesTo("spare")) > 0 })
		first := func() probes.Canary { return b.canariesTo("spare")[0] }
		time.Sleep(5 * time.Second)
		b.Tenant.Set(mailsim.Normal, "spare")

		b.must(h.Stop())
		h.Start()
		b.within(6*time.Minute, "lost after a restart", func() bool { return first().Outcome == probes.Lost })
		b.within(time.Minute, "rest", func() bool { _, sessions := b.Tenant.IMAPUse("spare"); return sessions == 0 })

		b.within(time.Hour, "late", func() bool { return first().Outcome == probes.Late })
		if c := first(); (c.Latency-delay).Abs() > 5*time.Second || c.Seen.Sub(c.Sent) < delay+time.Minute {
			b.Errorf("it took %v, and was seen after %v; want %v, and a later sighting", c.Latency, c.Seen.Sub(c.Sent), delay)
		}
	})
}

// The sender is in the same tenant only because the stand-in takes no other mail.
const sharedMailboxesFile = `accounts:
  inside:
    username: canary@provider.test
    graph: https://graph.test
    oauth: {method: secret, client_id: ` + graphtest.ClientID + `, tenant: "https://graph.test/t"}
  sender:
    username: canary@sender.test
    graph: https://graph.test
    oauth: {method: secret, client_id: ` + graphtest.ClientID + `, tenant: "https://graph.test/t"}
domains:
  provider.test: {account: inside, outside: [sender], mailboxes: [two@provider.test, three@provider.test]}
content: {enabled: false}
destinations:
  on-call: {type: pagerduty, url: "https://on-call.pager.test"}
  room:    {type: slack, allow: [10.0.0.0/8]}
alerts: {page: [on-call, room], ticket: [room]}
controls: ["tls://control-1.test"]
`

func TestOneApplicationReadsAllSharedMailboxes(t *testing.T) {
	skipIfShort(t)
	inWorld(t, File, func(b *bubble) {
		graph := graphtest.NewTenant()
		graph.CA = b.CA
		graph.AddMailbox("canary@sender.test")
		graph.AddMailbox("three@provider.test")
		two := graph.AddMailbox("two@provider.test")
		l, err := b.Network.Listen("graph.test:443")
		b.must(err)
		defer graph.Serve(l, "graph.test")()

		var mu sync.Mutex
		var requests []time.Time // for the mailbox two
		tokens := map[string]bool{}
		graph.Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
			mu.Lock()
			defer mu.Unlock()
			if strings.HasSuffix(r.PathValue("user"), "@provider.test") {
				tokens[r.Header.Get("Authorization")] = true
			}
			if r.PathValue("user") == "two@provider.test" {
				requests = append(requests, time.Now())
			}
			return false
		})

		h := b.NewHost("eu-west")
		b.Hosts["eu-west"] = h
		b.must(h.WriteConfig(sharedMailboxesFile))
		for _, name := range []string{"inside", "sender"} {
			b.must(h.WriteSecret(config.SecretsDir, name, secret.New(graphtest.ClientSecret)))
		}
		h.Start()
		b.awaitAllUp()

		time.Sleep(40 * time.Minute)
		b.within(time.Minute, "the canaries are deleted", func() bool { return two.Count("inbox") == 0 })

		mu.Lock()
		canaries := b.canariesTo("two-provider.test")
		for _, at := range requests {
			if !slices.ContainsFunc(canaries, func(c probes.Canary) bool { return at.Sub(c.Sent).Abs() <= 30*time.Second }) {
				b.Errorf("a request at %v, when no canary was open", at)
			}
		}
		if len(canaries) < 2 || canaries[1].Outcome != probes.Delivered || len(tokens) != 1 {
			b.Errorf("%d tokens for the canaries %+v", len(tokens), canaries)
		}
		mu.Unlock()

		graph.Refuse("three@", http.StatusNotFound, "ErrorInvalidUser")
		b.within(time.Hour, "ticket", b.hasTicket)
		time.Sleep(20 * time.Minute)
		b.wantOnlyTicket("graph.test refuses access to the mailbox of three@provider.test")
		b.must(h.Stop())
	})
}
