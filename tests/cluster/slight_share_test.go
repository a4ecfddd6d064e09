//go:build !race

package cluster

import (
	"bytes"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/wording"
	"mailquorum/tests/fake/mailsim"
)

// affectAShare has the gateway treat a share of some mail in another way, for a time. who is as for Server.Set.
func (b *bubble) affectAShare(length time.Duration, share float64, mode mailsim.Mode, who ...string) {
	for began := time.Now(); time.Since(began) < length; time.Sleep(3 * time.Second) {
		if b.Gateway.Set(mailsim.Normal, who...); rand.Float64() < share {
			b.Gateway.Set(mode, who...)
		}
	}
	b.Gateway.Set(mailsim.Normal, who...)
}

const notAgain = "will not be reported again while it keeps returning"

var threeMinutesLate = mailsim.LateDelivery(3 * time.Minute)

// For 60 hours, 6 % of the mail is late, and the host restarts once. Then all mail stops.
func TestASteadyPathIsToldOnce(t *testing.T) {
	onOneHost(t, oneOutsideFile, func(b *bubble, h *Host) {
		time.Sleep(time.Hour)
		began := time.Now()
		headlines, samples := map[string]int{}, 0
		for step := range 60 * 6 {
			b.affectAShare(10*time.Minute, 0.06, threeMinutesLate)
			if len(b.findPosts("resolved: ")) > 0 {
				headlines[b.readPublicHeadline()]++
				samples++
			}
			if step == 36*6 {
				b.must(h.Stop())
				h.Start()
			}
		}

		tickets := 0
		for _, p := range b.Room.Posts() {
			b.Logf("+%v %.110q", p.At.Sub(began).Round(time.Minute), p.Text)
			if strings.HasPrefix(p.Text, "warning: *Degraded") {
				tickets++
			}
		}
		b.Logf("%d tickets, %d posts, %d incidents; users read, of %d times: %v",
			tickets, len(b.Room.Posts()), len(b.coordinator("eu-west").Incidents()), samples, headlines)
		for service, days := range b.coordinator("eu-west").Days(allServices) {
			for _, d := range days[len(days)-3:] {
				b.Logf("%s, %s: %s, %v down", service, d.Start.Format("2 Jan"), d.State, d.Down)
			}
		}
		if tickets < 1 || tickets > 2 || 3*headlines["Email works."] < 2*samples {
			b.Error("a steady condition is told again and again")
		}

		if !b.Room.has(notAgain) {
			b.Error("the resolve does not say that no further tickets will come")
		}
		hasNoTicket := func(in api.Incident) bool {
			return bytes.Contains(b.requestPage("/incidents/"+in.ID, "").Bytes(), []byte(wording.NeedsNoTicket))
		}
		if !slices.ContainsFunc(b.coordinator(measured).Incidents(), hasNoTicket) {
			b.Error("no incident's page says why it got no ticket")
		}

		stopped := time.Now()
		b.Gateway.Set(mailsim.Hold)
		b.Logf("a stop alerts after %v", b.awaitRoomAlert().Sub(stopped).Round(time.Second))
		time.Sleep(time.Minute)
		if headline := b.readPublicHeadline(); !strings.Contains(headline, "stuck") {
			b.Errorf("during the stop, users read %q", headline)
		}
	})
}

// affectATenthUntil treats a tenth of some mail in another way, until something has happened.
func (b *bubble) affectATenthUntil(what string, hasHappened func() bool, mode mailsim.Mode, who ...string) {
	b.Helper()
	for began := time.Now(); !hasHappened(); b.affectAShare(time.Minute, 0.1, mode, who...) {
		if time.Since(began) > 48*time.Hour {
			b.Fatalf("still waiting for %s: %q", what, b.Room.Messages())
		}
	}
}

// One host has lost its memory, as if it were new. It sends a ticket that the others would not, and they must let it
// stand until the trouble is over.
func TestHostsThatRememberDifferentShares(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	for name, mode := range map[string]mailsim.Mode{"late": threeMinutesLate, "junk": mailsim.Junk} {
		for _, fate := range []string{"stays", "dies"} {
			t.Run(name+"/"+fate, func(t *testing.T) {
				file, _ := readFirstSetup(t)
				file += File[strings.Index(File, "regions:"):]
				inWorld(t, file, func(b *bubble) {
					b.startUnproven(file)
					time.Sleep(time.Hour)
					isAboutMail := func(text string) bool { return strings.Contains(text, "nbound") }
					count := func(texts []string) int {
						return len(slices.DeleteFunc(texts, func(text string) bool { return !isAboutMail(text) }))
					}
					areResolved := func() bool { return b.countMessages(notAgain)+b.countMessages("an old alert") >= count(b.newTickets()) }

					b.affectATenthUntil("a ticket", func() bool { return count(b.newTickets()) > 0 }, mode, mailsim.In)
					b.within(6*time.Hour, "its resolve", areResolved)

					h := b.Hosts["us-east"]
					b.must(h.Stop())
					b.must(os.Remove(h.StatePath("coordinator.db")))
					h.Start()
					before := count(b.newTickets())
					b.affectATenthUntil("its own ticket", func() bool { return count(b.newTickets()) > before }, mode, mailsim.In)
					b.affectAShare(30*time.Minute, 0.1, mode, mailsim.In)
					if b.wantNoPostWith("an old alert", alertMark); fate == "dies" {
						b.kill("us-east")
					}
					b.within(6*time.Hour, "its resolve", areResolved)

					b.Gateway.Set(mailsim.Hold)
					b.awaitRoomAlert()
					b.Logf("%.150q", b.Room.Messages())
				})
			})
		}
	}
}

// Two teams have their domains behind one gateway, so they share its incidents and the memory of them.
func TestASlightShareOfOneTeamHidesNoStopOfAnother(t *testing.T) {
	skipIfShort(t)
	file := edited(withOtherTeam(CustomersFile(2)), "account: "+Customer(2),
		"alerts: {page: [other-team], ticket: [other-team]}, account: "+Customer(2))
	inBubble(t, file, func(b *bubble) {
		time.Sleep(time.Hour)
		b.affectATenthUntil("a ticket", func() bool { return len(b.newTickets()) > 0 }, threeMinutesLate, customerAddress(1))
		b.awaitText(6*time.Hour, 1, notAgain)

		before := len(b.Room.Messages())
		isSuppressed := func() bool {
			status := b.coordinator(measured).Status()
			return slices.ContainsFunc(status.Services, func(s api.Service) bool { return s.WorksAsUsual })
		}
		b.affectATenthUntil("a further incident", isSuppressed, threeMinutesLate, customerAddress(1))
		b.affectAShare(15*time.Minute, 0.1, threeMinutesLate, customerAddress(1))
		if told := b.Room.Messages()[before:]; len(told) > 0 || len(b.OtherTeam.Incidents()) > 0 {
			b.Errorf("the room has read %q, and the other team has %+v", told, b.OtherTeam.Incidents())
		}

		b.Gateway.Set(mailsim.Hold, customerAddress(2))
		b.within(10*time.Minute, "the other team's alert", func() bool { return len(b.OtherTeam.Incidents()) > 0 })
		time.Sleep(10 * time.Minute)
		b.Gateway.Release(customerAddress(2))
		b.within(6*time.Hour, "the resolves", func() bool {
			return !b.OtherTeam.Incidents()[0].Open() && len(b.findPosts("resolved: ")) >= len(b.newTickets())
		})
		if b.Logf("%.150q", b.Room.Messages()); len(b.Pager.Incidents()) > 0 || len(b.OtherTeam.Incidents()) != 1 {
			b.Errorf("the first team has %+v, and the other %+v", b.Pager.Incidents(), b.OtherTeam.Incidents())
		}
	})
}
