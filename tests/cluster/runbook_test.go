//go:build !race

package cluster

// These tests show promises of the README and the runbook that no other scene does.

import (
	"bytes"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"mailquorum/coordinator/incident"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/vote"
	"mailquorum/internal/secret"
	"mailquorum/setup"
	"mailquorum/tests/fake/mailsim"
	"mailquorum/tests/fake/pagersim"
)

// between fails the test unless ok becomes true within a span of time from now.
func (b *bubble) between(earliest, latest time.Duration, what string, ok func() bool) {
	b.Helper()
	began := time.Now()
	b.within(latest, what, ok)

	if took := time.Since(began); took < earliest {
		b.Errorf("%s after %v, want at least %v", what, took, earliest)
	}
}

// hasTransition returns whether a coordinator has given such a transition about delivery.
func (b *bubble) hasTransition(kind incident.TransitionKind) func() bool {
	return func() bool { return len(b.of(kind, api.SubjectDelivery)) > 0 }
}

// isAlerted reports whether the pager has ever had an alert.
func (b *bubble) isAlerted() bool { return len(b.Pager.Incidents()) > 0 }

// onOneHost runs a tale on a monitor of one host, which takes a third of the CPU time.
func onOneHost(t *testing.T, file string, tale func(b *bubble, h *Host)) {
	skipIfShort(t)
	inWorld(t, file, func(b *bubble) { tale(b, b.startAlone(file)) })
}

func TestSlowMailIsATicket(t *testing.T) {
	inBubble(t, trackedFile, func(b *bubble) {
		time.Sleep(3 * time.Minute) // the regions learn what is usual
		b.Tenant.Set(mailsim.LateDelivery(8 * time.Second))
		time.Sleep(4 * time.Minute)
		b.quiet()

		b.Tenant.Set(mailsim.LateDelivery(70 * time.Second))
		b.between(10*time.Minute, 15*time.Minute, "ticket", func() bool { return len(b.OtherTeam.Incidents()) > 0 })
		b.within(0, "degraded", b.state(api.Degraded))

		b.Tenant.Set(mailsim.Normal)
		b.within(10*time.Minute, "recovering", b.state(api.Recovering))
		b.between(14*time.Minute, 16*time.Minute, "closed", b.hasTransition(incident.TransitionClosed))
		b.awaitResolve()
		b.oneOfEach(b.OtherTeam)
		b.wantNoAlert()
	})
}

func TestSlowMailIsRaisedAndLowered(t *testing.T) {
	onOneHost(t, edited(smallFile, "ticket: [room]", "ticket: [on-call]"), func(b *bubble, _ *Host) {
		time.Sleep(8 * time.Minute) // the region learns what is usual
		b.Tenant.Set(mailsim.LateDelivery(70 * time.Second))
		b.awaitAlerts(15*time.Minute, b.Pager, api.SubjectDelivery, 1, open)

		b.closeSMTP()
		if alert := b.awaitAlert(b.Pager, 2); alert.Severity != "critical" {
			b.Errorf("the alert: %+v", alert)
		}
		b.within(0, "raised", b.hasTransition(incident.TransitionRaised))
		b.within(time.Minute, "the ticket ends", func() bool { return !b.Pager.Incidents()[0].Open() })

		before := len(b.of(incident.TransitionLowered, api.SubjectDelivery)) // the delay has looked like an outage at first
		b.openSMTP()
		b.within(10*time.Minute, "lowered", func() bool { return len(b.of(incident.TransitionLowered, api.SubjectDelivery)) > before })
		time.Sleep(time.Minute)
		b.awaitAlerts(0, b.Pager, api.SubjectDelivery, 2, open)
	})
}

func TestShortInterruptionsAddUp(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		interrupt := func() {
			b.closeSMTP()
			time.Sleep(80 * time.Second)
			b.openSMTP()
			time.Sleep(5 * time.Minute)
		}

		interrupt()
		b.wantNoAlert()

		interrupt()
		interrupt()
		if n := len(b.Pager.Incidents()); n != 1 || !b.hasPagerHeard("These short interruptions add up to an alert.") {
			b.Errorf("want one alert that says why, got %+v", b.Pager.Incidents())
		}
	})
}

func TestASecondOutageStaysOpenForHalfAnHourAtMost(t *testing.T) {
	onOneHost(t, smallFile, func(b *bubble, _ *Host) {
		b.outageAndBack(2*time.Minute, b.closeSMTP, b.openSMTP)
		time.Sleep(18 * time.Minute)

		b.closeSMTP()
		b.awaitAlert(b.Pager, 2)

		b.openSMTP()
		b.between(30*time.Minute, 33*time.Minute, "resolve", func() bool { return !b.Pager.Incidents()[1].Open() })
	})
}

func TestAServiceThatFailsMuchLaterAlertsAgain(t *testing.T) {
	onOneHost(t, withShop(smallFile, ", gateway: acme"), func(b *bubble, _ *Host) {
		b.Tenant.Set(mailsim.Hold, "spare")
		first := b.awaitAlert(b.Pager, 1)
		time.Sleep(10 * time.Minute)

		b.Tenant.Set(mailsim.Hold)
		if second := b.awaitAlert(b.Pager, 2); second.Key == first.Key || !strings.Contains(second.Key, "/alert-2/") {
			b.Errorf("the keys are %s and %s", first.Key, second.Key)
		}
		b.within(0, "joined", b.hasTransition(incident.TransitionJoined))

		b.Tenant.Release()
		b.awaitResolve()
	})
}

func TestOneNetworkIsNoQuorum(t *testing.T) {
	file := edited(smallFile, "eu-west.monitor.test", "eu-west.monitor.test, network: aws", "us-east.monitor.test", "us-east.monitor.test, network: aws")
	inBubble(t, file, func(b *bubble) {
		b.cutFromTenant("eu-west", true)
		b.cutFromTenant("us-east", true)
		time.Sleep(4 * time.Minute)
		b.quiet()

		b.cutFromTenant("ap-south", true)
		b.awaitAlerts(4*time.Minute, b.Pager, api.SubjectDelivery, 1, open)
	})
}

func TestRefusedLoginsAreAnOutageOnlyIfRegionsHaveTheirOwn(t *testing.T) {
	const ownLogin = "imap: mail.tenant.test, logins: {eu-west: {username: spare@example.test}}}"
	skipIfShort(t)
	t.Parallel()

	for kind, file := range map[api.SubjectKind]string{
		api.SubjectBlind:    smallFile,
		api.SubjectDelivery: edited(smallFile, "imap: mail.tenant.test}", ownLogin),
	} {
		t.Run(string(kind), func(t *testing.T) {
			inWorld(t, file, func(b *bubble) {
				b.writeSecret("inside.eu-west", Password)
				b.startCluster()

				b.Tenant.RefuseAuth(true)
				b.within(13*time.Minute, "alert", b.isAlerted)
				b.awaitAlerts(0, b.Pager, kind, 1, open)
			})
		})
	}
}

func TestABlindMonitorAlertsSoonerIfNothingExplainsTheFailures(t *testing.T) {
	skipIfShort(t)
	t.Parallel()

	for name, c := range map[string]struct {
		fault            func(*bubble)
		earliest, latest time.Duration
	}{
		"the controls fail too": {func(b *bubble) {
			b.Network.Isolate("control-1.test", true)
			b.Tenant.SetDown(true)
		}, 6 * time.Minute, 11 * time.Minute},
		"one region is dead, and one has a bad clock": {func(b *bubble) {
			b.Hosts["us-east"].SetClockOffset(10 * time.Second)
			time.Sleep(time.Minute)
			b.kill("ap-south")
			b.Tenant.Set(mailsim.Hold)
		}, 3 * time.Minute, 5 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, smallFile, func(b *bubble) {
				c.fault(b)
				b.between(c.earliest, c.latest, "alert", b.isAlerted)
				b.awaitAlerts(0, b.Pager, api.SubjectBlind, 1, open)
				b.wantNoOutage()
			})
		})
	}
}

func TestTheLossOfOneOfTwoRegionsLeavesOnlyAnUnconfirmedAlert(t *testing.T) {
	inBubble(t, edited(smallFile, apSouth, ""), func(b *bubble) {
		b.kill("us-east")
		time.Sleep(12 * time.Minute)
		b.wantNoAlert()

		b.closeSMTP()
		b.between(10*time.Minute, 12*time.Minute, "alert", b.isAlerted)
		b.awaitAlerts(0, b.Pager, api.SubjectUnconfirmed, 1, open)
	})
}

func TestALostHostThatComesBackSendsATicket(t *testing.T) {
	inBubble(t, ticketsFile, func(b *bubble) {
		lost := b.Hosts["ap-south"]
		b.kill("ap-south")
		delete(b.Hosts, "ap-south")
		b.edit(apSouth, "")
		b.apply()
		time.Sleep(20 * time.Minute)

		b.Hosts["ap-south"] = lost
		b.revive("ap-south")
		b.awaitTickets("warning: The monitor host ap-south has lost contact with most other regions")
		b.wantNoAlert()
	})
}

func TestAChangeIsATicketForAnHour(t *testing.T) {
	onOneHost(t, edited(withOtherTeam(oneOutsideFile), "ticket: [room]", "ticket: [other-team]"), func(b *bubble, _ *Host) {
		b.DNS.SetMX(Domain, "mx1.gateway.test")
		b.awaitAlerts(10*time.Minute, b.OtherTeam, api.SubjectChange, 1, open)

		b.between(55*time.Minute, 62*time.Minute, "resolve", func() bool { return !b.OtherTeam.Incidents()[0].Open() })
		b.wantNoAlert()
	})
}

func TestASilenceIsAnnouncedAsATicketAndHoldsBackNoDrill(t *testing.T) {
	onOneHost(t, trackedFile, func(b *bubble, _ *Host) {
		c := b.coordinator("eu-west")
		_, err := c.AddRemark(api.Remark{Kind: api.Silence, Author: "ann", Until: time.Now().Add(time.Hour)})
		b.must(err)
		if ticket := b.awaitAlert(b.OtherTeam, 1); !strings.Contains(ticket.Summary, "are off until") {
			b.Errorf("the ticket says %q", ticket.Summary)
		}
		b.wantNoAlert()

		_, err = c.AddRemark(api.Remark{Kind: api.Drill, Author: "ann", Services: []string{Internal}, Until: time.Now().Add(time.Minute)})
		b.must(err)
		if alert := b.awaitAlert(b.Pager, 1); !strings.HasPrefix(alert.Summary, "TEST") {
			b.Errorf("the alert says %q", alert.Summary)
		}
	})
}

func TestTheDeadManSwitchIsCalledEachMinute(t *testing.T) {
	skipIfShort(t)
	inWorld(t, "dead_man: {allow: [10.0.0.0/8]}\n"+smallFile, func(b *bubble) {
		var calls atomic.Int32
		b.must(b.serveHTTPS("ping.test", http.HandlerFunc(func(http.ResponseWriter, *http.Request) { calls.Add(1) })))
		b.writeSecret("dead-man", "https://ping.test/monitor")
		b.startCluster()
		time.Sleep(time.Minute)

		calls.Store(0)
		time.Sleep(3 * time.Minute)
		if n := calls.Load(); n != 3*3 {
			b.Errorf("%d calls of three coordinators in three minutes", n)
		}
	})
}

// The host is off meanwhile, so the week costs no CPU time.
func TestACanaryIsTrackedForSevenDays(t *testing.T) {
	skipIfShort(t)
	t.Parallel()

	for away, isTracked := range map[time.Duration]bool{167 * time.Hour: true, 169 * time.Hour: false} {
		t.Run(away.String(), func(t *testing.T) {
			onOneHost(t, smallFile, func(b *bubble, h *Host) {
				b.Tenant.Set(mailsim.Hold)
				b.awaitAlert(b.Pager, 1)
				time.Sleep(5 * time.Minute) // beyond the deadline
				b.must(h.Stop())
				time.Sleep(away)

				h.Start()
				time.Sleep(time.Minute)
				b.Tenant.Release()
				b.awaitResolve()

				in, _ := b.coordinator("eu-west").Incident("delivery/acme/1")
				if (in.Mail.Longest >= away) != isTracked || isTracked && in.Mail.Lost > 0 {
					b.Errorf("the incident counts %+v", in.Mail)
				}
			})
		})
	}
}

// The announcement of a silence is mailed to the mailbox of the canaries.
func TestOnlyCanariesAreDeleted(t *testing.T) {
	onOneHost(t, edited(ticketsFile, "spare@outside-1.test", "canary@example.test"), func(b *bubble, _ *Host) {
		_, err := b.coordinator("eu-west").AddRemark(api.Remark{Kind: api.Silence, Author: "ann", Until: time.Now().Add(time.Hour)})
		b.must(err)
		time.Sleep(10 * time.Minute)
		b.awaitCanary()
		time.Sleep(30 * time.Second)

		if n, err := b.Tenant.Count("canary", mailsim.Inbox); n != 1 {
			b.Errorf("%d mails are in the inbox, want only the ticket (%v)", n, err)
		}
	})
}

// Only us-east has its own password, and the shared one is wrong. Then the servers change.
func TestAnOwnSecretWinsAndIsBoundToItsServers(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		h := b.Hosts["us-east"]
		b.must(h.WriteSecret(setup.HostSecretsDir, "inside", secret.New(Password)))
		b.writeSecret("inside", "a wrong password")
		b.applyFrom(b.Laptop, setup.Options{Force: true})
		time.Sleep(2 * time.Minute)

		for _, r := range b.coordinator("us-east").Status().Services[0].Regions {
			if (r.Vote.Opinion == vote.Up) != (r.Name == "us-east") {
				b.Errorf("%s votes %+v", r.Name, r.Vote)
			}
		}

		b.edit("smtp: mail.tenant.test", "smtp: mail.outside-1.test")
		result, err := b.Laptop.Apply(b.Context(), setup.Options{Force: true})
		b.must(err)
		if r := b.regionIn(result, "us-east"); r.Version == result.Version || !strings.Contains(r.Problem, "bound to other servers") {
			b.Errorf("apply says %+v", r)
		}

		b.must(os.Remove(h.StatePath("bound/inside")))
		b.within(2*time.Minute, "all run the version", b.allRun(result.Version))
	})
}

// One host of the gateway throws its mail away, and the other delivers.
func TestTheLossOfAPartOfTheMailAlerts(t *testing.T) {
	inBubble(t, oneOutsideFile, func(b *bubble) {
		b.Gateway[1].Set(mailsim.Drop, mailsim.In)
		b.awaitAlerts(45*time.Minute, b.Pager, api.SubjectDelivery, 1, open)
	})
}

// The host is off for most of the day, so that costs no CPU time.
func TestTheTicketsOfARefusingPagerEndAfterADay(t *testing.T) {
	onOneHost(t, ticketsFile, func(b *bubble, h *Host) {
		const refuses = "warning: The destination on-call is not accepting"
		const missed = "warning: An outage ended before its alert reached on-call"
		b.Pager.SetFault(pagersim.Fault{Status: http.StatusBadRequest})
		b.closeSMTP()
		time.Sleep(4 * time.Minute)
		b.openSMTP()
		b.awaitTickets(refuses, missed)

		b.must(h.Stop())
		time.Sleep(23*time.Hour + 30*time.Minute)
		h.Start()
		b.between(15*time.Minute, 25*time.Minute, "the first end", func() bool { return len(b.tickets()) > 2 })
		b.awaitTickets(refuses, missed, "resolved: Notifications to on-call are no longer failing", "resolved: The ticket about the missed outage")
	})
}

func TestAFurtherRaiseAlertsOnlyAfterAWhile(t *testing.T) {
	onOneHost(t, smallFile, func(b *bubble, _ *Host) {
		raiseAndLower := func() {
			b.closeSMTP()
			time.Sleep(4 * time.Minute)
			b.within(0, "raised", b.state(api.Down))
			b.openSMTP()
			b.within(10*time.Minute, "lowered", b.state(api.Degraded))
		}

		time.Sleep(8 * time.Minute) // the region learns what is usual
		b.Tenant.Set(mailsim.LateDelivery(70 * time.Second))
		time.Sleep(8 * time.Minute)

		raiseAndLower()
		raiseAndLower()
		b.awaitAlerts(0, b.Pager, api.SubjectDelivery, 1, open)

		time.Sleep(31 * time.Minute)
		b.closeSMTP()
		time.Sleep(5 * time.Minute) // the late mail still arrives at first
		if alerts := b.Pager.Incidents(); len(alerts) != 2 || !strings.Contains(alerts[1].Key, "/alert-2/") {
			b.Errorf("want a second alert: %+v", alerts)
		}
	})
}

func TestAHostWithOverloadedLinksIsStarved(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		setDelay := func(d time.Duration) {
			for _, peer := range []string{"eu-west", "ap-south"} {
				b.Network.Delay(b.Hosts["us-east"].Name, b.Hosts[peer].Name, d)
			}
		}

		setDelay(4 * time.Second)
		b.within(3*time.Minute, "starved", func() bool { return strings.Contains(b.drawVotes(), "starved") })
		setDelay(0)
		b.awaitAllUp()
		b.quiet()
	})
}

// nodeIn returns a node as the coordinator of a region sees it.
func (b *bubble) nodeIn(region, name string) api.Node {
	nodes := b.coordinator(region).Status().Nodes
	return nodes[slices.IndexFunc(nodes, func(n api.Node) bool { return n.Name == name })]
}

// Somebody clones a virtual machine.
func TestAClonedHostIsOneTicket(t *testing.T) {
	inBubble(t, ticketsFile+saEast, func(b *bubble) {
		original := b.Hosts["sa-east"]
		clone := b.NewHost("clone")
		b.must(original.Stop())
		b.must(os.MkdirAll(clone.State, 0o700))
		b.must(os.CopyFS(clone.State, os.DirFS(original.State)))

		b.Hosts["clone"] = clone
		original.Start()
		time.Sleep(2 * time.Minute)
		clone.Start()
		b.within(5*time.Minute, "in use twice", func() bool { return b.nodeIn("eu-west", "sa-east").DuplicateKey })
		const twins = "warning: Two processes are using the key of the monitor host sa-east"
		b.awaitTickets(twins)

		b.must(clone.Stop())
		b.awaitTickets(twins, "resolved: Only one process is using the key of sa-east")
		b.awaitAllUp()
		b.quiet()
	})
}

// An old boot number looks like a twin's at first.
func TestARestoredHostIsNoClone(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		h := b.Hosts["us-east"]
		backup := b.TempDir()
		b.must(h.Stop())
		copyDatabases(b, h.State, backup)
		for range 4 {
			h.Start()
			time.Sleep(30 * time.Second)
			b.must(h.Stop())
		}

		copyDatabases(b, backup, h.State)
		h.Start()
		time.Sleep(3 * time.Minute)
		b.awaitAllUp()
		if n := b.nodeIn("eu-west", "us-east"); n.DuplicateKey {
			b.Errorf("%+v", n)
		}
	})
}

// A new signing key comes with another file, and one host is forgotten.
func TestAHostThatTrustsAnotherKeyIsShown(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		signer := b.Hosts["eu-west"]
		b.must(signer.WriteConfig(withShop(smallFile, "")))
		invitations, err := signer.Invite(b.Context(), setup.InviteOptions{NewKey: true})
		b.must(err)
		b.within(3*time.Minute, "a refusal", func() bool { return b.nodeIn("us-east", "eu-west").Why == "it does not accept this node's key" })
		if n := b.nodeIn("eu-west", "us-east"); !n.Joining || n.Fresh {
			b.Errorf("the host with the new key shows %+v", n)
		}

		for _, inv := range invitations {
			b.must(b.Hosts[inv.Region].Join(inv))
		}
		b.within(time.Minute, "all run the new key's version", b.allRun(invitations[0].Bundle.Version))
		b.applyFrom(signer, setup.Options{})
		b.awaitAllUp()
		if n := b.nodeIn("us-east", "eu-west"); !n.Fresh || n.Why != "" {
			b.Errorf("afterwards: %+v", n)
		}
	})
}

func TestADamagedDatabaseIsReplacedAndRefilled(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		b.outageAndBack(2*time.Minute, b.closeSMTP, b.openSMTP)

		h := b.Hosts["us-east"]
		b.must(h.Stop())
		databases, err := filepath.Glob(h.StatePath("*.db"))
		b.must(err)
		for _, path := range databases {
			b.must(os.WriteFile(path, bytes.Repeat([]byte("damage"), 1000), 0o600))
		}

		h.Start()
		b.awaitAllUp()
		b.within(0, "the alert's metric", func() bool { return b.hasMetric("us-east", "mailquorum_database_damaged", 1) })
		for _, path := range databases {
			_, err := os.Stat(path + ".damaged")
			b.must(err)
		}
		b.within(5*time.Minute, "refilled", func() bool { return slices.Equal(b.outages("us-east"), b.outages("eu-west")) })

		b.must(h.Stop())
		h.Start()
		b.within(time.Minute, "the alert's end", func() bool { return b.hasMetric("us-east", "mailquorum_database_damaged", 0) })
	})
}

// dashboards/testdata tests the alert rule on this metric.
func TestTheEndOfAServersCertificateIsAMetric(t *testing.T) {
	onOneHost(t, smallFile, func(b *bubble, _ *Host) {
		const metric = `mailquorum_submission_certificate_expiry_timestamp_seconds{route="` + Internal + `",service="` + Internal +
			`",domain="` + Domain + `",direction="internal",region="eu-west"}`
		end := time.Now().Add(6 * 24 * time.Hour)
		cert, err := b.CA.LeafUntil(end, b.Tenant.Hostname())
		b.must(err)
		b.must(b.Tenant.UseCertificate(cert))

		b.within(2*time.Minute, "the new end", func() bool { return b.hasMetric("eu-west", metric, uint64(end.Unix())) })
	})
}
