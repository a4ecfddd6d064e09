//go:build !race

package cluster

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/wording"
	"mailquorum/tests/fake/mailsim"
)

// asOneCompany switches on the list of domains in a desksFile.
func asOneCompany(file string) string {
	return edited(file, "http: {", "http: {public_by_domain: false, ")
}

// listMail returns the subjects of the mails to people, by the domain of their sender.
func (b *bubble) listMail() map[string][]string {
	subjects := map[string][]string{}
	for _, mail := range b.Outside1.Deliveries() {
		if _, sender, _ := strings.Cut(strings.TrimSuffix(mail.MessageID, ">"), "@"); mail.User == "spare" {
			subjects[sender] = append(subjects[sender], mail.Subject)
		}
	}
	return subjects
}

// The provider's own alerts go by mail. First a customer's mail stops, and then both outside accounts are locked, so
// that only the customers' mailboxes can say that the monitor cannot test.
func TestTheOperatorsMailTellsNoCustomerOfAnother(t *testing.T) {
	file := edited(desksFile(2), "destinations:\n", "destinations:\n  ops: "+deskKinds["mail"]+"\n", "page: [on-call, room]", "page: [ops, room]")
	for areApart, file := range map[bool]string{true: file, false: asOneCompany(file)} {
		t.Run(map[bool]string{true: "customers", false: "one company"}[areApart], func(t *testing.T) {
			atDesks(t, file, func(d *desks) {
				d.Gateway.Set(mailsim.Hold, "@"+CustomerDomain(2))
				d.within(30*time.Minute, "the alert", func() bool { return d.Room.has("Outage") })
				time.Sleep(time.Minute)
				d.Gateway.Release("@" + CustomerDomain(2))
				d.within(time.Hour, "the resolve", func() bool { return d.Room.has("Resolved") })
				time.Sleep(time.Minute)
				if all := strings.Join(d.tickets(), "\n"); !regexp.MustCompile(`(?s)critical: c002.test.*resolved: c002.test`).MatchString(all) {
					d.Errorf("while an outside account works, the provider must get the whole text:\n%s", all)
				}

				before := len(d.tickets())
				d.must(d.Outside1.SetPassword("canary", "another"))
				d.must(d.Outside2.SetPassword("canary", "another"))
				d.within(2*time.Hour, "the alert that the monitor cannot test", func() bool {
					return slices.ContainsFunc(d.tickets()[before:], regexp.MustCompile(`error: .*cannot test`).MatchString)
				})

				tellsOfOthers := false
				for sender, subjects := range d.listMail() {
					names := anyCustomer.FindAllString(strings.Join(subjects, " "), -1)
					isOther := func(name string) bool { return name+".test" != sender }
					tellsOfOthers = tellsOfOthers || anyCustomer.MatchString(sender) && slices.ContainsFunc(names, isOther)
				}
				if tellsOfOthers == areApart {
					d.Errorf("a domain's mailbox has sent another's name: %v\n%q", tellsOfOthers, d.listMail())
				}
			})
		})
	}
}

// A long outage of inbound mail uses up what the outside accounts can spare. Then all mail stops, so that only those can
// reach the customers.
func TestACustomerIsMailedAfterTheReserveIsSpent(t *testing.T) {
	const n = 3
	file, _, _ := strings.Cut(manyDesksFile(n, "mail", 200), "regions:")
	skipIfShort(t)
	inWorld(t, file, func(b *bubble) {
		b.openDesks(file, b.NewHost(measured))
		b.startUnproven(file)
		time.Sleep(time.Hour)

		b.Gateway.Set(mailsim.Hold, mailsim.In)
		time.Sleep(3 * time.Hour)
		b.Gateway.Release()
		b.within(6*time.Hour, "the first resolve", func() bool { return b.Room.has("Resolved") })
		time.Sleep(time.Hour)

		before := len(b.tickets())
		b.Gateway.Set(mailsim.Hold)
		b.within(time.Hour, "each customer's alert", func() bool {
			all := strings.Join(b.tickets()[before:], "\n")
			return len(slices.Compact(slices.Sorted(slices.Values(anyCustomer.FindAllString(all, -1))))) == n
		})
	})
}

// The second customer's mail is stuck long before that of the first, and long after.
func TestACustomersResolveHasTheFiguresOfItsReport(t *testing.T) {
	atDesks(t, withDesks(withDesks(desksFile(3), 1, "chat"), 2, "chat"), func(d *desks) {
		d.Gateway.Set(mailsim.Hold, "@"+CustomerDomain(2))
		time.Sleep(25 * time.Minute)
		d.Gateway.Set(mailsim.Hold, "@"+CustomerDomain(1))
		d.await(20*time.Minute, "c001-chat", 1, newOutage)
		d.Gateway.Release("@" + CustomerDomain(1))
		time.Sleep(20 * time.Minute)
		d.Gateway.Release("@" + CustomerDomain(2))
		d.await(time.Hour, "c002-chat", 1, endOfOutage)

		for i := 1; i <= 2; i++ {
			report, err := d.coordinator(measured).Report(firstOutage, CustomerDomain(i))
			d.must(err)
			count, _, _ := strings.Cut(wording.MailSummary(report.Incident.Tally), ",")
			d.want(deskOf(i, "chat"), 1, endOfOutage+".*began at "+report.Incident.Onset.Format("15:04")+".*Test messages: "+count+",")
		}
	})
}

// The gateway is named after the second customer. A company's own team keeps what a customer is spared.
func TestOnlyATeamOfTheCompanyReadsWhatIsForItsStaff(t *testing.T) {
	file := withDesks(withDesks(desksFile(2), 1, firstDesks...), 2, "chat")
	file = "providers: {c002.test: {support: contract 4711}}\n" + strings.ReplaceAll(file, "gateway: acme", "gateway: c002.test")
	for areApart, file := range map[bool]string{true: file, false: asOneCompany(file)} {
		t.Run(map[bool]string{true: "customers", false: "one company"}[areApart], func(t *testing.T) {
			atDesks(t, file, func(d *desks) {
				d.Gateway.Set(mailsim.Hold)
				d.await(45*time.Minute, "c001-chat", 1, "Reminder")
				d.say(api.Remark{Kind: api.Acknowledged, Incident: "delivery/c002.test/1"})
				d.await(2*time.Minute, "c001-chat", 1, `ann has acknowledged.*pager \(.*c001-pager`)
				d.Gateway.Release()
				d.await(time.Hour, "c001-chat", 1, endOfOutage)
				time.Sleep(time.Minute)

				for _, pattern := range []string{"mailquorum report support", "contract 4711", "on-call", "Call c002.test"} {
					if isThere := len(d.find("c001-chat", pattern)) > 0; isThere == areApart {
						d.Errorf("the first domain's room reads %q: %v\n%s", pattern, isThere, d.describe("c001-chat"))
					}
				}
				if !areApart {
					return
				}

				d.wantNothingOfOthers(nil)
				d.await(0, "c001-chat", 1, "Call the gateway")
				d.await(0, "c002-chat", 1, "Call c002.test")
				d.wantNothingOpen("c001-hook")
				key := regexp.MustCompile(`"dedup_key":"[^"]*"`).FindString(d.find("c001-pager", "")[0].Text)
				d.await(0, "c001-pager", 1, `"resolve",`+key)
				d.Log(d.describe("c001-chat"), d.describe("c001-hook"))
			})
		})
	}
}

func TestTheTimelineSaysWhoReadsAnUpdate(t *testing.T) {
	atDesks(t, desksFile(3), func(d *desks) {
		d.Gateway.Set(mailsim.Hold, mailsim.In)
		d.awaitStuckInPublic(1)
		d.awaitStuckInPublic(2)
		d.say(api.Remark{Kind: api.Update, Incident: firstOutage, Services: []string{CustomerDomain(1)}, Text: "We know."})
		d.say(api.Remark{Kind: api.Note, Incident: firstOutage, Text: "Called them."})
		time.Sleep(time.Minute)
		d.say(api.Remark{Kind: api.Update, Incident: firstOutage, Of: d.coordinator(measured).Updates()[0].ID, Text: "We are on it."})

		d.wantText("/incidents/"+firstOutage,
			"for the users of c001.test: We know.", "for the users of c001.test: We are on it.", "ann: Called them.")
		report, err := d.coordinator(measured).Report(firstOutage, "")
		d.must(err)
		isTold := func(e api.Event) bool {
			return wording.ReportMilestone(e) == "ann told the users of c001.test: We know."
		}
		if !slices.ContainsFunc(report.Incident.Milestones(), isTold) {
			d.Errorf("the report's timeline does not name the readers: %+v", report.Incident.Timeline)
		}
	})
}
