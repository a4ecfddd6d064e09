//go:build !race

package cluster

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"
	"golang.org/x/crypto/bcrypt"

	"mailquorum/daemon"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/setup"
	"mailquorum/tests/fake/graphtest"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/pagersim"
)

// withTickets returns a file with the destinations of init: a pager, and an address for tickets.
func withTickets(file string) string {
	return edited(file,
		"room:    {type: slack, allow: [10.0.0.0/8]}", "tickets: {type: mail, to: spare@outside-1.test}",
		"page: [on-call, room], ticket: [room]", "page: [on-call], ticket: [tickets]")
}

var ticketsFile = withTickets(smallFile)

// tickets returns the subjects of the mails at the address for tickets, oldest first.
func (b *bubble) tickets() (subjects []string) {
	for _, d := range b.Outside1.Deliveries() {
		if d.User == "spare" {
			subjects = append(subjects, d.Subject)
		}
	}
	return subjects
}

// awaitTickets waits for as many mails as there are texts. It then waits out the time after which a
// second coordinator would repeat an alert, and checks that each mail has its text and that no other came.
func (b *bubble) awaitTickets(texts ...string) {
	b.Helper()
	b.within(8*time.Minute, texts[len(texts)-1], func() bool { return len(b.tickets()) >= len(texts) })
	time.Sleep(6 * time.Minute)

	got := b.tickets()
	for i, subject := range got {
		if len(got) != len(texts) || !strings.Contains(subject, texts[i]) {
			b.Fatalf("the mails are %q, want %q", got, texts)
		}
	}
}

// kill ends a host without a word to its peers.
func (b *bubble) kill(region string) {
	b.Hosts[region].SetDown(true)
	b.must(b.Hosts[region].Stop())
}

func (b *bubble) revive(region string) {
	b.Hosts[region].SetDown(false)
	b.Hosts[region].Start()
}

// The ticket outlives a restart of the hosts that sent it.
func TestADeadHostIsOneTicket(t *testing.T) {
	inBubble(t, ticketsFile, func(b *bubble) {
		const silent = "warning: The monitor host eu-west has not reported"
		b.kill("eu-west")
		time.Sleep(5 * time.Minute)
		if got := b.tickets(); got != nil {
			b.Fatalf("too early: %q", got)
		}
		b.awaitTickets(silent)
		b.quiet()

		for _, region := range []string{"us-east", "ap-south"} {
			b.must(b.Hosts[region].Stop())
			b.Hosts[region].Start()
		}
		b.within(5*time.Minute, "up", b.state(api.Up))
		b.closeSMTP()
		b.awaitAlert(b.Pager, 1)
		b.openSMTP()
		b.awaitResolve()
		b.oneOfEach(b.Pager)

		b.revive("eu-west")
		b.awaitTickets(silent, "resolved: The monitor host eu-west is working again")
	})
}

func TestAHostThatWasOfflineAddsNoTicket(t *testing.T) {
	inBubble(t, ticketsFile, func(b *bubble) {
		const silent = "warning: The monitor host us-east has not reported"
		b.Hosts["us-east"].SetDown(true)
		b.awaitTickets(silent)

		b.Hosts["us-east"].SetDown(false)
		b.awaitTickets(silent, "resolved: The monitor host us-east")
	})
}

func TestTheLastHostTellsThatItIsAlone(t *testing.T) {
	inBubble(t, ticketsFile, func(b *bubble) {
		const alone = "warning: The monitor host ap-south has lost contact with most other regions"
		b.kill("eu-west")
		b.kill("us-east")
		b.awaitTickets(alone)

		b.revive("eu-west")
		b.revive("us-east")
		b.awaitTickets(alone, "resolved: The monitor host ap-south")
	})
}

func TestARegionThatAbstainsIsOneTicket(t *testing.T) {
	inBubble(t, ticketsFile, func(b *bubble) {
		const abstains = "us-east has a wrong clock"
		b.Hosts["us-east"].SetClockOffset(10 * time.Second)
		b.awaitTickets(abstains)

		b.Hosts["us-east"].SetClockOffset(0)
		b.awaitTickets(abstains, "resolved: The monitor host us-east")
		b.quiet()
	})
}

// Only the first host has its port open, so the two others hear each other only through it.
func TestClosedPortsAreRefusedAtFirstAndATicketLater(t *testing.T) {
	skipIfShort(t)
	inWorld(t, ticketsFile, func(b *bubble) {
		setClosed := func(isClosed bool) { b.Network.Cut("us-east.monitor.test", "ap-south.monitor.test", isClosed) }
		setClosed(true)
		if err := b.StartCluster(b.Context()); err == nil || !strings.Contains(err.Error(), "cannot reach") {
			b.Fatalf("apply says: %v", err)
		}
		setClosed(false)
		b.startCluster()

		const unlinked = "warning: The monitor host ap-south cannot be reached from us-east"
		setClosed(true)
		b.awaitTickets(unlinked)

		setClosed(false)
		b.awaitTickets(unlinked, "resolved: All hosts can reach the monitor host ap-south again")
		b.quiet()
	})
}

// The first host keeps its directory and loses its state. It once became a second monitor of one region,
// with the same alert keys.
func TestAWipedFirstHostDoesNotRunAlone(t *testing.T) {
	skipIfShort(t)
	alone, _, _ := strings.Cut(ticketsFile, "regions:")
	inWorld(t, ticketsFile, func(b *bubble) {
		first := b.NewHost("eu-west")
		b.Hosts["eu-west"] = first
		b.must(first.WriteConfig(alone))
		first.Start()
		b.awaitAllUp()
		b.must(first.WriteConfig(ticketsFile))
		b.must(b.StartHosts(b.Context(), first))
		b.applyFrom(first, setup.Options{})
		b.awaitAllUp()

		// The file may also be an old one, from before the regions.
		b.must(first.Stop())
		for file, why := range map[string]string{ticketsFile: "never runs it alone", alone: "has lost its state"} {
			b.must(os.RemoveAll(first.State))
			b.must(first.WriteConfig(file))
			first.Start()
			if err := first.Stop(); err == nil || !strings.Contains(err.Error(), why) {
				b.Fatalf("the wiped host ends with: %v", err)
			}
		}
		const silent = "warning: The monitor host eu-west has not reported"
		b.awaitTickets(silent)

		// The runbook's steps for a lost host.
		b.must(first.WriteConfig(edited(ticketsFile, "  eu-west:  {address: eu-west.monitor.test}\n", "")))
		b.applyFrom(first, setup.Options{})
		b.must(first.WriteConfig(ticketsFile))
		b.must(b.StartHosts(b.Context(), first))
		b.applyFrom(b.Hosts["eu-west"], setup.Options{})
		b.awaitAllUp()
		b.wantVoters(3)
		b.awaitTickets(silent, "resolved: The monitor host eu-west")
		b.quiet()
	})
}

func TestALostDiskIsOneTicket(t *testing.T) {
	inBubble(t, ticketsFile, func(b *bubble) {
		const unwritable = "warning: The monitor host us-east cannot write its database"
		h := b.Hosts["us-east"]
		b.must(os.Remove(h.StatePath(daemon.JournalFile)))
		b.awaitTickets(unwritable)

		b.must(h.RequestReload())
		b.awaitTickets(unwritable, "resolved: The monitor host us-east can write its database again")
		b.quiet()
	})
}

func TestAnOldConfigurationIsOneTicket(t *testing.T) {
	inBubble(t, ticketsFile, func(b *bubble) {
		const refused = "warning: The monitor host ap-south cannot run the newest configuration"
		squatter, err := b.Hosts["ap-south"].Network().Listen(":9999")
		b.must(err)
		b.edit("ap-south.monitor.test", `ap-south.monitor.test, listen: "127.0.0.1:9999"`)
		b.applyPartly()
		b.awaitTickets(refused)

		b.must(squatter.Close())
		b.awaitTickets(refused, "resolved: The monitor host ap-south is running the newest configuration")
		b.quiet()
	})
}

// The monitor of init has one host. Somebody breaks its file.
func TestALoneHostMailsItsTickets(t *testing.T) {
	alone, _, _ := strings.Cut(ticketsFile, "regions:")
	inWorld(t, alone, func(b *bubble) {
		const refused = "warning: The monitor host eu-west cannot run the newest configuration"
		h := b.NewHost("eu-west")
		b.Hosts["eu-west"] = h
		b.must(h.WriteConfig(alone))
		h.Start()
		b.awaitAllUp()

		b.must(h.WriteConfig(alone + "typo: 1\n"))
		b.must(h.RequestReload())
		b.awaitTickets(refused)

		b.must(h.WriteConfig(alone))
		b.must(h.RequestReload())
		b.awaitTickets(refused, "resolved: The monitor host eu-west is running the newest configuration")
		b.quiet()
	})
}

// writeClientCert gives the account inside a client certificate.
func (b *bubble) writeClientCert(cert tls.Certificate, err error) {
	b.Helper()
	b.writeSecret("inside.client-cert", b.encodeCert(cert, err))
}

// encodeCert returns a certificate and its key in PEM.
func (b *bubble) encodeCert(cert tls.Certificate, err error) string {
	b.Helper()
	b.must(err)
	key, err := x509.MarshalPKCS8PrivateKey(cert.PrivateKey)
	b.must(err)

	text := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Certificate[0]}))
	text += string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))
	return text
}

func TestTheReceiversExpiringCertificateIsOneTicket(t *testing.T) {
	inBubble(t, withTickets(relayFile), func(b *bubble) {
		const expires = "warning: The certificate in the secret receiver is valid only until 2000-01-2"
		b.writeSecret("receiver", b.encodeCert(b.CA.LeafUntil(time.Now().Add(20*24*time.Hour), "*.monitor.test")))
		b.apply()
		b.awaitTickets(expires)

		b.writeSecret("receiver", b.encodeCert(b.CA.Leaf("*.monitor.test")))
		b.apply()
		b.awaitTickets(expires, "resolved: The secret receiver was renewed")
		b.quiet()
	})
}

// writeLoginFiles gives each host a web.yml, with a certificate for 90 days.
func (b *bubble) writeLoginFiles() {
	hash, err := bcrypt.GenerateFromPassword([]byte("sesame"), bcrypt.MinCost)
	b.must(err)
	for region, h := range b.Hosts {
		const login = "{basic_auth_users: {ann: %q}, tls_server_config: {cert_file: web.pem, key_file: web.pem}}"
		b.must(os.MkdirAll(h.ConfigPath(), 0o700))
		b.must(os.WriteFile(h.ConfigPath(setup.LoginFile), fmt.Appendf(nil, login, hash), 0o600))
		b.issueLoginCert(region, 90)
	}
}

func (b *bubble) issueLoginCert(region string, days time.Duration) {
	text := b.encodeCert(b.CA.LeafUntil(time.Now().Add(days*24*time.Hour+20*time.Minute), "login"))
	b.must(os.WriteFile(b.Hosts[region].ConfigPath("web.pem"), []byte(text), 0o600))
}

// A host starts while it cannot open any of its optional ports.
func TestClosedOptionalPortsAreOneTicket(t *testing.T) {
	inBubble(t, ticketsFile, func(b *bubble) {
		const closed = "warning: The monitor host eu-west cannot open one of its HTTP ports"
		addresses := []string{":9311", ":9312", ":9313"}
		b.writeLoginFiles()
		b.edit("domains:", `http: {login_listen: ":9311", public_listen: ":9312", metrics_listen: ":9313", url: "https://monitor.test"}`+"\ndomains:")
		b.apply()

		h := b.Hosts["eu-west"]
		b.must(h.Stop())
		var squatters []net.Listener
		for _, address := range append(addresses, ":9314") {
			l, err := h.Network().Listen(address)
			b.must(err)
			squatters = append(squatters, l)
		}
		h.Start()
		b.awaitAllUp()
		b.awaitTickets(closed)
		if troubles := b.nodeIn("us-east", "eu-west").Troubles; len(troubles) != len(addresses) {
			b.Errorf("the status shows %+v, want one trouble for each port", troubles)
		}

		b.edit(":9313", ":9314")
		if why := b.regionIn(b.applyPartly(), "eu-west").Problem; !strings.Contains(why, "http.metrics_listen") {
			b.Errorf("a change to a port that is taken gives the problem %q, want it refused", why)
		}
		b.edit(":9314", ":9313")
		b.apply() // the ports that were closed before do not stand in its way

		for _, l := range squatters {
			b.must(l.Close())
		}
		b.awaitTickets(closed, "resolved: The monitor host eu-west has opened all its HTTP ports")
		for _, address := range addresses {
			b.must(setup.TryPort(b.Context(), h.Network().Dial, address))
		}
		b.quiet()
	})
}

// An ACME client renews the file without a reload.
func TestTheLoginsExpiringCertificateIsOneTicket(t *testing.T) {
	inBubble(t, ticketsFile, func(b *bubble) {
		const expires = "warning: The certificate of the login at us-east is valid only until 2000-01-29"
		b.writeLoginFiles()
		b.issueLoginCert("us-east", 28)
		b.edit("domains:", `http: {login_listen: ":9311", url: "https://monitor.test"}`+"\ndomains:")
		b.apply()

		time.Sleep(20 * time.Minute)
		if got := b.tickets(); got != nil {
			b.Fatalf("tickets with more than four weeks left: %q", got)
		}
		b.awaitTickets(expires)

		b.issueLoginCert("us-east", 90)
		b.awaitTickets(expires, "resolved: The certificate of the login at us-east was renewed")
		b.quiet()
	})
}

// The host restarts again before the ticket is due.
func TestAReplacedDatabaseIsOneTicket(t *testing.T) {
	inBubble(t, ticketsFile, func(b *bubble) {
		const replaced = "warning: The monitor host us-east has replaced a damaged database"
		h := b.Hosts["us-east"]
		b.must(h.Stop())
		b.must(os.WriteFile(h.StatePath("history.db"), bytes.Repeat([]byte("damage"), 1000), 0o600))
		h.Start()
		b.awaitAllUp()
		b.must(h.Stop())
		h.Start()
		b.awaitTickets(replaced)

		kept, err := filepath.Glob(h.StatePath("*.damaged*"))
		b.must(err)
		for _, path := range kept {
			b.must(os.Remove(path))
		}
		b.awaitTickets(replaced, "resolved: The damaged database was removed from the monitor host us-east")
		b.quiet()
	})
}

// All three regions have the secret.
func TestAnExpiringCredentialIsOneTicket(t *testing.T) {
	inBubble(t, ticketsFile, func(b *bubble) {
		const expires = "warning: The secret inside.client-cert is valid only until 2000-01-2"
		b.writeClientCert(b.CA.LeafUntil(time.Now().Add(20*24*time.Hour), "canary"))
		b.edit("imap: mail.tenant.test", "imap: mail.tenant.test, client_cert: true")
		b.apply()
		b.awaitTickets(expires)

		b.writeClientCert(b.CA.Leaf("canary"))
		b.apply()
		b.awaitTickets(expires, "resolved: The secret inside.client-cert was renewed")
		b.quiet()
	})
}

// Three regions see the certificate on two ports. After it has expired, a restarted host cannot connect any more.
func TestAMailServersExpiringCertificateIsOneTicket(t *testing.T) {
	inBubble(t, dayFile, func(b *bubble) {
		cert, err := b.CA.LeafUntil(time.Now().Add(2*time.Hour), tenantHost) // the last tenth of its life is 18 minutes
		b.must(err)
		b.must(b.Tenant.UseCertificate(cert))
		b.awaitText(2*time.Hour, 1, certificateExpires)

		time.Sleep(20 * time.Minute)
		b.stopAll()
		b.startAll()
		time.Sleep(10 * time.Minute)
		b.renewCertificateAndWantOneTicket()
	})
}

// Two servers answer for one name, as behind a load balancer. At first the certificate was renewed on only one of them.
func TestOnlyOneOfTwoServersWasRenewed(t *testing.T) {
	skipIfShort(t)
	inWorld(t, dayFile, func(b *bubble) {
		file, _, _ := strings.Cut(dayFile, "regions:\n")
		b.startAlone(file + "receiver: {name: eu-west.monitor.test}\n")
		old, err := b.CA.Expiring(10*roster.Day, tenantHost)
		b.must(err)
		renewed, err := b.CA.Leaf(tenantHost)
		b.must(err)

		random := rand.New(rand.NewPCG(1, 2))
		for end := time.Now().Add(12 * time.Hour); time.Now().Before(end); time.Sleep(10 * time.Second) {
			b.must(b.Tenant.UseCertificate([]tls.Certificate{old, renewed}[random.IntN(2)]))
		}
		b.renewCertificateAndWantOneTicket()
	})
}

// The texts with which the ticket about a mail server's certificate opens and ends.
const (
	certificateExpires = "Renew it, and reload the mail server"
	certificateRenewed = "was renewed, or the monitor no longer"
)

func (b *bubble) renewCertificateAndWantOneTicket() {
	b.Helper()
	if strings.Contains(fmt.Sprint(b.Room.Messages()), certificateRenewed) {
		b.Error("the ticket has ended before the certificate was renewed")
	}

	cert, err := b.CA.Leaf(tenantHost)
	b.must(err)
	b.must(b.Tenant.UseCertificate(cert))
	b.awaitText(5*time.Hour, 1, certificateRenewed)

	isOther := func(message string) bool { return !strings.Contains(message, certificateExpires) }
	if tickets := slices.DeleteFunc(b.Room.Messages(), isOther); len(tickets) != 1 {
		b.Errorf("got these tickets, want one: %q", tickets)
	}
}

// Beside a slow neighbour, a host restarts and the gateway has an outage. The certificate is renewed during its backlog.
func TestAnExpiringCertificateIsOneTicketOnAnUntidyDay(t *testing.T) {
	for _, n := range slowNeighbours {
		t.Run(n.kind, func(t *testing.T) {
			inBubble(t, dayFile, func(b *bubble) {
				b.slowDown(n.kind, n.limit, "all")
				cert, err := b.CA.Expiring(10*roster.Day, tenantHost)
				b.must(err)
				b.must(b.Tenant.UseCertificate(cert))
				b.awaitText(20*time.Minute, 1, certificateExpires)
				b.restart("eu-west")

				b.Gateway.Set(mailsim.Hold)
				time.Sleep(15 * time.Minute)
				b.Gateway.Drain(mailsim.OldestFirst(40 * time.Minute))
				b.Gateway.Release()
				time.Sleep(20 * time.Minute)
				b.renewCertificateAndWantOneTicket()

				b.within(90*time.Minute, "the close", b.state(api.Up))
				b.awaitResolve()
				b.oneOfEach(b.Pager)
			})
		})
	}
}

// The secret expires on the 21st day of virtual time.
func TestAnExpiringOAuthSecretIsOneTicket(t *testing.T) {
	const account = "  cloud: {username: " + graphtest.User + `, graph: "https://graph.test", ` +
		`oauth: {method: secret, tenant: "https://graph.test/t", client_id: ` + graphtest.ClientID + ", expires: 2000-01-21}}\n"

	inBubble(t, ticketsFile, func(b *bubble) {
		const expires = "warning: The secret cloud is valid only until 2000-01-21"
		l, err := b.Network.Listen("graph.test:443")
		b.must(err)
		tenant := graphtest.NewTenant()
		tenant.CA = b.CA
		defer tenant.Serve(l, "graph.test")()

		b.writeSecret("cloud", graphtest.ClientSecret)
		b.edit("accounts:\n", "routes: {cloud: {from: cloud, to: cloud}}\naccounts:\n"+account)
		b.apply()
		b.awaitTickets(expires)

		b.edit("2000-01-21", "2000-03-01")
		b.apply()
		b.awaitTickets(expires, "resolved: The secret cloud was renewed")
		b.quiet()
	})
}

// The gateway holds the mail of the account inside, so the first ticket must take an outside account. The only one may be
// the cause, so a second copy waits at the gateway.
func TestAPagerThatRefusesAndTheOutageThatItMissedAreTickets(t *testing.T) {
	inBubble(t, withTickets(edited(File, "[outside-1, outside-2]", "[outside-1]")), func(b *bubble) {
		const refuses = "warning: The destination on-call is not accepting"
		const missed = "warning: An outage ended before its alert reached on-call"
		b.Pager.SetFault(pagersim.Fault{Status: http.StatusBadRequest})
		b.Gateway.Set(mailsim.Hold)
		b.within(5*time.Minute, "outage", b.state(api.Down, Inbound, Outbound))
		b.awaitTickets(refuses)

		b.Gateway.Release()
		b.awaitResolve()
		b.awaitTickets(refuses, refuses, missed)

		b.Pager.SetFault(pagersim.Fault{})
		b.Gateway.Set(mailsim.Hold)
		b.within(6*time.Minute, "alert", func() bool { return len(b.Pager.Incidents()) == 1 })
		b.awaitTickets(refuses, refuses, missed, "resolved: Notifications to on-call are no longer failing")
	})
}

// In the first week's trial there is no pager, so this mail is all that anybody gets.
func TestTheRelayMailsTheTicketAboutARefusedPassword(t *testing.T) {
	inBubble(t, edited(ReferenceFile, "page: [on-call, room], ", ""), func(b *bubble) {
		b.changePassword(true)
		b.Tenant.CutIMAP()
		b.within(15*time.Minute, "the ticket", func() bool { return strings.Contains(fmt.Sprint(b.tickets()), "password") })
	})
}

func TestAMailboxThatCannotBeReadStillMailsItsTicket(t *testing.T) {
	skipIfShort(t)
	inWorld(t, ticketsFile, func(b *bubble) {
		b.startAlone(ticketsFile)
		b.refuseIMAP(imap.ResponseCodeAuthenticationFailed, "IMAP is turned off for this user")
		b.within(15*time.Minute, "the ticket", func() bool { return len(b.tickets()) > 0 })
	})
}

// The relay hangs only for the address of the tickets, so its test messages give no warning.
func TestATicketGoesAroundAnAccountThatHangs(t *testing.T) {
	inBubble(t, ReferenceFile, func(b *bubble) {
		b.Relay.Set(mailsim.RcptDelay(time.Minute), "spare@outside-1.test")
		b.kill("eu-west")
		b.awaitTickets("The monitor host eu-west has not reported")
	})
}

func TestAChatRoomThatNeverAnswersGetsNoFlood(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		b.SetDestinationTime(time.Hour)
		b.kill("eu-west")
		time.Sleep(66 * time.Minute)
		n := b.countMessages("The monitor host eu-west has not reported")
		b.Logf("%d copies", n)
		if n < 5 || n > 20 {
			b.Errorf("copies of the ticket in its first hour = %d, want 5 to 20", n)
		}
	})
}
