//go:build !race

package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"

	"mailquorum/internal/api"
	"mailquorum/internal/wording"
	"mailquorum/tests/fake/mailsim"
)

const (
	proxyWords = "failed: Could not connect to server" // those of perdition
	orSettings = tenant + " or the test mailbox's own settings"
)

// refuseIMAP ends the tenant's IMAP sessions, and refuses new ones.
func (b *bubble) refuseIMAP(code imap.ResponseCode, text string) {
	b.Tenant.RefuseIMAPLogins(code, text)
	b.Tenant.CutIMAP()
}

// wantNobodyCharged fails the test unless the inbound and internal downtime is left undecided.
func (b *bubble) wantNobodyCharged() {
	b.Helper()
	c := b.coordinator("eu-west")
	for _, in := range c.Incidents() {
		for _, d := range in.Suspicions {
			if names := wording.FormatProviders(d.Suspects); names != orSettings {
				b.Errorf("the downtime of %s names %s", d.Service, names)
			}
		}
	}

	accounts, err := c.SLA(thisMonth(), "")
	b.must(err)
	for _, a := range accounts {
		for _, charge := range append(a.Charges, a) {
			isUndecided := charge.Provider == tenant && a.Service != Outbound
			if charge.Provider != "" && charge.Down > 0 || isUndecided != (charge.Shared > 0) {
				b.Errorf("%s has %d minutes down and %d undecided at %q", a.Service, charge.Down, charge.Shared, charge.Provider)
			}
		}
	}
}

func TestADeadServerBehindAnIMAPProxy(t *testing.T) {
	inBubble(t, relayFile, func(b *bubble) {
		time.Sleep(3 * time.Minute)
		for round := 1; round <= 2; round++ {
			b.refuseIMAP("", proxyWords)
			if round == 2 { // the regions must remember that the login has worked
				b.restartHosts()
			}
			b.awaitAlert(b.Pager, round)
			time.Sleep(12 * time.Minute)
			row{down: named{}, alert: []string{
				"Mail to and within example.test cannot be read at tenant.test or the test mailbox's own settings.",
				"The mailbox server refuses logins.", "replies NO " + proxyWords,
			}}.checkAlert(b)

			b.Tenant.RefuseIMAPLogins("", "")
			b.awaitResolve()
			time.Sleep(5 * time.Minute)
			b.wantNobodyCharged()
		}

		if tickets, _ := b.newsOf("warning"); len(tickets) > 0 || len(b.Pager.Incidents()) != 2 {
			b.Errorf("want two alerts and no ticket:\n%s", strings.Join(b.Room.Messages(), "\n"))
		}
		b.Log(b.Room.Messages()[0])
	})
}

// The refusal may be our own trouble, so it must not make the mailbox provider answer for held mail.
func TestARefusedLoginExplainsNoOtherFailure(t *testing.T) {
	inBubble(t, relayFile, func(b *bubble) {
		time.Sleep(3 * time.Minute)
		b.refuseIMAP("", proxyWords)
		b.Gateway.Set(mailsim.Hold, mailsim.Out)
		b.within(outageLength, "outage", b.state(api.Down))
		time.Sleep(3 * time.Minute)

		for _, s := range b.coordinator("eu-west").Status().Services {
			if names := wording.FormatProviders(s.Suspects); s.Name == Outbound && !strings.Contains(names, either) {
				b.Errorf("the outbound mail names %s", names)
			}
		}
	})
}

func TestARefusedLoginThatIsOurs(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(*bubble){
		"SMTP refuses the password too": func(b *bubble) {
			b.Tenant.RefuseAuth(true)
			b.refuseIMAP("", "Login failed")
		},
		"it has a response code": func(b *bubble) { b.refuseIMAP(imap.ResponseCodeAuthenticationFailed, "Login failed") },
		"we know its words":      func(b *bubble) { b.refuseIMAP("", "IMAP access is disabled") },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, relayFile, func(b *bubble) {
				fault(b)
				b.wantOurOwnLogin()
			})
		})
	}

	t.Run("it has never worked", func(t *testing.T) {
		skipIfShort(t)
		file := edited(relayFile[:strings.Index(relayFile, "regions:\n")]+"receiver: {name: eu-west.monitor.test}\n", "name: demo\n", "")
		inWorld(t, file, func(b *bubble) {
			b.refuseIMAP("", proxyWords)
			h := b.NewHost("eu-west")
			b.Hosts["eu-west"] = h
			b.must(h.WriteConfig(file))
			h.Start()
			b.wantOurOwnLogin()
		})
	})
}

// wantOurOwnLogin waits for a ticket, and fails the test if a provider has an incident.
func (b *bubble) wantOurOwnLogin() {
	b.Helper()
	b.within(15*time.Minute, "ticket", b.hasTicket)
	b.noDowntime(Inbound)
}
