//go:build !race

package cluster

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/tests/fake/mailsim"
)

// These tests read whether all parts of a page, and the pages that it leads to, tell the same story.

// One region of three cannot reach the mailbox provider. Everybody's mail works.
func TestTheTicketOfAnOutvotedRegionSaysThatMailWorks(t *testing.T) {
	inBubble(t, providerFile(1), func(b *bubble) {
		b.CutFromTenant(CutRegion, true)
		b.within(30*time.Minute, "the ticket", func() bool { return len(b.Room.Posts()) > 0 })
		time.Sleep(5 * time.Minute)
		b.quiet()

		const ticket = "/incidents/regional/acme/1"
		page := b.readText(ticket)
		top, _, _ := strings.Cut(page, "Where, and when")
		if !regexp.MustCompile(`(?i)mail (still )?(works|is (still )?working)`).MatchString(top) {
			b.Errorf("the top of the ticket's page does not say that mail works: %s", top)
		}
		if advice := regexp.MustCompile(`(?i)[^.?]{0,20}(need resending|send (it|them) again)`).FindString(page); advice != "" {
			b.Errorf("the ticket's page says %q", advice)
		}
		if claims := regexp.MustCompile(`(Inbound|Outbound|Internal) mail affected`).FindAllString(page, -1); claims != nil {
			b.Errorf("the ticket's page says %q", claims)
		}

		for _, path := range []string{"/", ticket} {
			b.wantText(path, "Mail is working, but test messages fail from "+CutRegion, "the monitor's host "+CutRegion)
		}

		pages := []string{ticket}
		if strings.Contains(b.askAsAnn(measured, ticket, nil), ">Report<") {
			pages = append(pages, b.follow(ticket, "^Report$"))
		}
		for _, path := range pages {
			if strings.Contains(b.readText(path), "for a support case") {
				b.Errorf("%s offers a text for a support case, although the provider's mail works", path)
			}
		}
	})
}

// manyCustomers take turns, so that some have not been tested ten minutes after the start.
const manyCustomers = 12

// inSharedOutage has the gateway treat the mail of manyCustomers in some way for twenty minutes, soon after the
// monitor's start. The tale begins just before the repair.
func inSharedOutage(t *testing.T, mode mailsim.Mode, tale func(b *bubble)) {
	file, _, _ := strings.Cut(providerFile(manyCustomers), "regions:")
	skipIfShort(t)
	inWorld(t, file, func(b *bubble) {
		b.startUnproven(file)
		time.Sleep(10 * time.Minute)
		b.Gateway.Set(mode)
		time.Sleep(20 * time.Minute)
		tale(b)
	})
}

// publicLook is what a reader or a widget takes from a public view at a glance.
type publicLook struct{ Tone, Description, Indicator string }

func (l publicLook) isAllClear() bool { return l.Tone == "up" || l.Indicator == "none" }

func (b *bubble) readLook(view string) publicLook {
	b.Helper()
	var summary struct{ Status publicLook }
	b.must(json.Unmarshal([]byte(b.askAsAnn(measured, view+"api/v2/status.json", nil)), &summary))
	summary.Status.Tone = regexp.MustCompile(`<section class="hero (\w+)`).FindStringSubmatch(b.askAsAnn(measured, view, nil))[1]
	return summary.Status
}

// The lost mail never arrives. Those who were told that their mail is stuck must not get an all-clear, and nobody's page
// may get worse after one, since nothing does.
func TestThePublicViewGivesNoAllClearWhileMailIsMissing(t *testing.T) {
	inSharedOutage(t, mailsim.Drop, func(b *bubble) {
		looks := map[int][]publicLook{}
		for minute := range 20 {
			for i := 1; i <= manyCustomers; i++ {
				looks[i] = append(looks[i], b.readLook(viewOf(i)))
			}
			if minute == 0 {
				b.Gateway.Set(mailsim.Normal)
			}
			time.Sleep(time.Minute)
		}

		for i := 1; i <= manyCustomers; i++ {
			first := slices.IndexFunc(looks[i], publicLook.isAllClear)
			wasStuck := strings.Contains(looks[i][0].Description, "stuck")
			if first >= 0 && (wasStuck || !looks[i][len(looks[i])-1].isAllClear()) {
				b.Errorf("%s gives the all-clear %d min after the repair: %v", viewOf(i), first, slices.Compact(looks[i]))
			}
		}
		if !strings.Contains(looks[1][0].Description, "stuck") {
			b.Errorf("the first customer was not told of the outage: %v", looks[1][0])
		}
	})
}

// Either a domain had the outage or it did not. Its list of incidents, its bars and its report must say the same.
func TestAPublicViewAgreesWithItselfAboutAnOutage(t *testing.T) {
	inSharedOutage(t, mailsim.Hold, func(b *bubble) {
		b.Gateway.Release()
		time.Sleep(30 * time.Minute)

		for i := 1; i <= manyCustomers; i++ {
			page, report := b.readText(viewOf(i)), b.readText(b.follow(viewOf(i), "This month"))
			listed := regexp.MustCompile(`was stuck for \d+ \w+`).FindString(page)
			hasBar := strings.Contains(page, "1 Jan: outage")
			hasDowntime := regexp.MustCompile(`\d+ min of downtime`).MatchString(report)
			if hasBar != (listed != "") || hasDowntime != (listed != "") || i == 1 && listed == "" {
				b.Errorf("%s lists %q, its bars say %q, and its report %q", viewOf(i), listed,
					regexp.MustCompile(`1 Jan: \w+ \w+`).FindAllString(page, -1),
					regexp.MustCompile(`Uptime so far .*?downtime`).FindString(report))
			}
		}
	})
}

// The first customer is repaired, and the others are not. Later all are, and the pages lead on from the closed incident.
func TestAnIncidentIsNotClosingWhileAnotherDomainFails(t *testing.T) {
	atProvider(t, "providers: {acme: {support: '+44 20 7946 0142'}}\n"+providerFile(2), func(b *bubble) {
		b.Gateway.Set(mailsim.Hold, "@"+CustomerDomain(1), "@"+CustomerDomain(2))
		b.awaitStuckInPublic(1)
		b.awaitStuckInPublic(2)
		b.wantText(viewOf(1), "Do not send your email again yet", "use the phone")

		const incident = "/incidents/" + firstOutage
		b.submit(b.fillIn("/act/"+firstOutage, "provider_confirmed", ""))
		b.wantText(incident, "They confirmed the problem", "+44 20 7946 0142")

		b.Gateway.Release("@" + CustomerDomain(1))
		var own api.Incident
		b.within(20*time.Minute, "the recovery of the first", func() bool {
			var st api.Status
			b.must(json.Unmarshal([]byte(b.askAsAnn(measured, "/api/v1/status?domain=c001.test", nil)), &st))
			own = st.WithRecovery(st.Incidents[0])
			return own.State == api.IncidentRecovering
		})
		if own.IsClosing() {
			b.Error("the first customer's status calls the incident closing")
		}
		time.Sleep(spreadsWithin)
		b.wantText("/?domain=c001.test", "the mail of other domains may still fail")
		b.wantNoText(viewOf(1), "Do not send your email again yet")

		b.Gateway.Release()
		b.within(30*time.Minute, "the close", func() bool { return b.firstOutageAt(measured).Final })
		b.follow(incident, "Text for a support case")
		if back := b.follow(b.follow(viewOf(1), "This month"), "Email status"); back != viewOf(1) {
			b.Errorf("the public report leads back to %s", back)
		}

		const name = "attachment; filename=test-messages-delivery-acme-1.csv"
		if got := b.sendAsAnn(b.follow(incident, "as CSV"), nil).Header().Get("Content-Disposition"); got != name {
			b.Errorf("the CSV is sent as %q, want %q", got, name)
		}
	})
}

// Most domains have no test message of their own in the outage.
func TestRefusedMailIsNeverCalledStuck(t *testing.T) {
	inSharedOutage(t, mailsim.RcptReply("554 5.7.1 unavailable"), func(b *bubble) {
		check := func() {
			for i := 1; i <= manyCustomers; i++ {
				for _, path := range []string{viewOf(i), viewOf(i) + "feed.atom", "/?domain=" + CustomerDomain(i)} {
					if title := regexp.MustCompile(`(?i)(incoming|inbound)[a-z ]* (is|was) stuck`).FindString(b.readText(path)); title != "" {
						b.Errorf("at %v, %s says %q", time.Now(), path, title)
					}
				}
			}
		}
		b.wantText(viewOf(manyCustomers), "refused")
		check()
		b.Gateway.Release()
		for _, wait := range []time.Duration{2 * time.Minute, 20 * time.Minute} {
			time.Sleep(wait)
			check()
		}
	})
}
