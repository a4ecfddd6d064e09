//go:build !race

package cluster

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/report"
	"mailquorum/internal/api"
	"mailquorum/tests/fake/mailsim"
)

// reportOfInbound waits until the incident of inbound mail is over, and returns its report and its CSV.
func (b *bubble) reportOfInbound() (r api.Report, text, csv string) {
	b.Helper()
	c := b.coordinator("eu-west")
	isWanted := func(in api.Incident) bool {
		return in.IsDelivery() && in.Final && slices.Contains(in.Services, Inbound)
	}
	b.within(30*time.Minute, "the final count", func() bool { return slices.ContainsFunc(c.Incidents(), isWanted) })
	id := c.Incidents()[slices.IndexFunc(c.Incidents(), isWanted)].ID

	r, err := c.Report(id, "")
	b.must(err)
	write, err := c.Canaries(id, "")
	b.must(err)
	var table strings.Builder
	b.must(write(&table))
	return r, b.markdown(report.NewIncidentReport(r)), table.String()
}

// The MX records change, and then both hosts of the gateway hold inbound mail.
func TestTheReportGivesEachProviderItsOwnQueueIDs(t *testing.T) {
	inBubble(t, edited(File, "gateway: acme", "gateway: acme, bypass: canary@tenant.test"), func(b *bubble) {
		b.DNS.SetMX(Domain, "mx1.gateway.test", "mx2.gateway.test", "mx2.gateway.test")
		b.within(15*time.Minute, "the ticket", func() bool { return len(b.Room.Messages()) > 0 })
		time.Sleep(10 * time.Minute) // mail that arrives clears the new records
		b.Gateway.Set(mailsim.Hold, mailsim.In)
		time.Sleep(9 * time.Minute)
		b.must(b.Heal())
		r, text, csv := b.reportOfInbound()

		for _, want := range []string{
			`- The test messages point to Acme\.`,
			`bypassed the gateway in that time, [1-9]\d* of \d+ arrived on time`,
			`(?s)## What had changed[^#]*The MX records of example.test changed`,
			`\|---\|\n\| Acme \| mx[12].gateway.test \| MQ\w+ \| [^|]+ \| [5-9] min`, // the suspect comes first
			`\| tenant.test \| mail.tenant.test \| MQ\w+ \|`,
			`\| outside-1.test \| mail.outside-1.test \| MQ\w+ \|`,
		} {
			if !regexp.MustCompile(want).MatchString(text) {
				b.Errorf("the report lacks %s", want)
			}
		}
		if len(r.Incident.Hosts) > 0 {
			b.Errorf("the hosts do not differ, but the report says %q", r.Incident.Hosts)
		}
		isWitness := func(c api.Canary) bool { return strings.HasSuffix(c.Route, "-bypass") }
		if len(r.Canaries) != r.Incident.Mail.Sent || slices.ContainsFunc(r.Canaries, isWitness) || strings.Contains(csv, "-bypass") {
			b.Errorf("%d canaries are listed and %d counted, or the witness is among them", len(r.Canaries), r.Incident.Mail.Sent)
		}
	})
}

func TestTheReportNamesTheHostThatHeldTheMail(t *testing.T) {
	inBubble(t, withMoreMail(File), func(b *bubble) { // it takes some thirty canaries to tell the hosts apart
		b.Gateway[1].Set(mailsim.Hold, mailsim.In)
		time.Sleep(15 * time.Minute) // people hear of a share once it has failed for ten
		b.must(b.Heal())
		_, text, _ := b.reportOfInbound()
		b.awaitResolve()
		time.Sleep(30 * time.Second)

		want := regexp.MustCompile(`At Acme, all \d+ late test messages \(inbound mail of example.test\) went through mx2.gateway.test\. ` +
			`Of the \d+ that went through mx1.gateway.test, none was late\.`)
		if !want.MatchString(text) {
			b.Errorf("the report lacks %s", want)
		}
		if !slices.ContainsFunc(b.Room.Messages(), want.MatchString) {
			b.Errorf("no message names the host: %q", b.Room.Messages())
		}
	})
}
