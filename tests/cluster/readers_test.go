//go:build !race

package cluster

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/tests/fake/mailsim"
)

// These tests read who gets the updates and announcements that a service provider's team writes.

// The operator wrote for the one customer who was affected.
func TestAnUpdateStaysWithItsCustomerWhenTheIncidentSpreads(t *testing.T) {
	const private = "Harbour Dental: the mailboxes reception and billing are affected"
	atProvider(t, edited(providerFile(2), "account: c001", "title: Harbour Dental, account: c001"), func(b *bubble) {
		b.Gateway.Set(mailsim.Hold, "@"+CustomerDomain(1))
		b.awaitStuckInPublic(1)
		b.submit(b.fillIn(b.updateFormOf(1), "update", private))
		time.Sleep(spreadsWithin)
		b.wantTimes("at first", 0, private, documentsOf(2)...)

		b.Gateway.Set(mailsim.Hold, mailsim.In)
		b.awaitStuckInPublic(2)
		time.Sleep(spreadsWithin)
		b.wantText("/public/", "From our team for Harbour Dental")
		b.wantText("/act/"+firstOutage, "The users of c001.test read it")
		b.wantTimes("after the spread", 1, private, documentsOf(1)...)
		b.wantTimes("after the spread", 0, "Harbour Dental", documentsOf(2)...)

		b.Gateway.Release()
		b.awaitResolve()
		b.wantTimes("after the close", 1, private, documentsOf(1)[:2]...)
		b.wantTimes("after the close", 0, "Harbour Dental", documentsOf(2)...)
	})
}

// The operator comes from one customer's page, types a text, and leaves the rest of the form alone.
func TestTheFormOfOneCustomersPageIsForThatCustomer(t *testing.T) {
	const private = "Your reception mailbox is affected too."
	atProvider(t, providerFile(2), func(b *bubble) {
		b.Gateway.Set(mailsim.Hold, mailsim.In)
		b.awaitStuckInPublic(1)
		b.awaitStuckInPublic(2)

		b.submit(b.fillIn(b.updateFormOf(2), "update", private))
		time.Sleep(spreadsWithin)
		b.wantTimes("from the second customer's page", 1, private, documentsOf(2)...)
		b.wantTimes("from the second customer's page", 0, private, documentsOf(1)...)
	})
}

// The opposite: one update can be for all who are affected.
func TestAnUpdateCanBeForAllAffectedCustomers(t *testing.T) {
	const general = "We have called the provider."
	atProvider(t, providerFile(2), func(b *bubble) {
		b.Gateway.Set(mailsim.Hold, mailsim.In)
		b.awaitStuckInPublic(1)
		b.awaitStuckInPublic(2)

		b.submit(b.fillIn(b.follow("/", `(?i)tell (the|your) users`), "update", general))
		time.Sleep(spreadsWithin)
		b.wantTimes("from the overview", 1, general, slices.Concat(documentsOf(1), documentsOf(2))...)
	})
}

func TestATextThatNamesAnotherCustomerMustBeConfirmed(t *testing.T) {
	file := edited(providerFile(2), "account: c001", "title: Harbour Dental, account: c001")
	atProvider(t, file, func(b *bubble) {
		b.Gateway.Set(mailsim.Hold, mailsim.In)
		b.awaitStuckInPublic(1)
		b.awaitStuckInPublic(2)
		const act = "/act/" + firstOutage
		b.submit(b.fillIn(act, "update", "We are on it."))
		correction := "correct-" + b.coordinator(measured).Updates()[0].ID

		for id, text := range map[string]string{
			"update": "harbour dental has called.", correction: "Ask reception@C001.test.", "announcement": "As at mx.c001.test.",
		} {
			path := map[bool]string{false: act, true: "/act/?domain=c002.test"}[id == "announcement"]
			f := b.fillIn(path, id, text)
			status, page := b.browse(f.action, f.values)
			shown := textOfNode(page)
			if status != http.StatusBadRequest || !strings.Contains(shown, "the users of c002.test would read it") ||
				!strings.Contains(shown, text) || !strings.Contains(shown, "publish the text as it is") {
				b.Errorf("%s answers %d, want a refusal with its reason, the text and a way to confirm: %s", id, status, shown)
			}
			time.Sleep(spreadsWithin)
			b.wantTimes("after the refusal", 0, text, slices.Concat(documentsOf(1), documentsOf(2))...)

			f.values.Set("confirm", "yes")
			b.submit(f)
			time.Sleep(spreadsWithin)
			b.wantTimes("after the confirmation", 1, text, documentsOf(2)...)
		}
	})
}

func TestOneCompanysTextsMayNameItsDomains(t *testing.T) {
	file := edited(providerFile(2), "account: c001", "title: Harbour Dental, account: c001")
	atProvider(t, "http: {public_by_domain: false}\n"+file, func(b *bubble) {
		b.submit(b.fillIn("/act/?domain=c002.test", "announcement", "As at Harbour Dental."))
		time.Sleep(spreadsWithin)
		b.wantTimes("in one company", 1, "As at Harbour Dental.", documentsOf(2)...)
	})
}

// storeOldText saves a text as a host of 0.9.2 signs it: without a check of its names, and perhaps without readers.
func (b *bubble) storeOldText(r api.Remark) {
	r.ID, r.Author, r.Made = fmt.Sprint("old-", b.Hosts[measured].Parts().Store.CountRemarks()), "ann", time.Now().UTC()
	if r.Kind == api.Update {
		r.Incident, r.At = firstOutage, r.Made
	}
	b.must(b.Hosts[measured].Parts().Store.Commit(store.Change{Remark: &store.Remark{Remark: r}}))
}

func TestStoredTextsTellNoCustomerOfAnother(t *testing.T) {
	atProvider(t, edited(providerFile(3), "account: c002", "title: Harbour Dental, account: c002"), func(b *bubble) {
		b.Gateway.Set(mailsim.Hold, "@"+CustomerDomain(2))
		b.awaitStuckInPublic(2)
		b.storeOldText(api.Remark{Kind: api.Update, Text: "Call Doris on 555 0142."})
		b.Gateway.Set(mailsim.Hold, mailsim.In)
		b.awaitStuckInPublic(1)
		b.awaitStuckInPublic(3)
		b.storeOldText(api.Remark{Kind: api.Update, Services: []string{"c003.test-inbound"}, Text: "Your mail is queued."})
		b.storeOldText(api.Remark{Kind: api.Update, Services: []string{"c003.test-inbound"}, Text: "So is that of c001.test."})
		b.storeOldText(api.Remark{Kind: api.Announcement, Text: "Outlook cannot connect."})
		b.storeOldText(api.Remark{Kind: api.Announcement, Text: "Harbour Dental has no calendars."})
		b.storeOldText(api.Remark{Kind: api.Announcement, Text: "Webmail fails at c001.test and c003.test."})
		time.Sleep(spreadsWithin)

		for text, readers := range map[string][]int{
			"Call Doris": {2}, "Your mail is queued": {3}, "So is that of": nil,
			"Outlook cannot": {1, 2, 3}, "has no calendars": {2}, "Webmail fails": nil,
		} {
			for i := 1; i <= 3; i++ {
				b.wantTimes("after the upgrade", map[bool]int{true: 1}[slices.Contains(readers, i)], text, documentsOf(i)...)
			}
		}
		b.wantText("/", "No public view shows the announcement", "Webmail fails")
		b.wantText("/incidents/"+firstOutage, "So is that of c001.test.")
	})
}

// The longest text leaves a remark room for only a few domains.
func TestATextForManyDomainsIsOneText(t *testing.T) {
	const domains = 60
	file, _, _ := strings.Cut(providerFile(domains), "regions:")
	skipIfShort(t)
	inWorld(t, file, func(b *bubble) {
		b.startUnproven(file)
		time.Sleep(5 * time.Minute)
		b.Gateway.Set(mailsim.Hold, mailsim.In)
		b.awaitStuckInPublic(domains)

		want := func(when string, n int, text string) {
			b.Helper()
			time.Sleep(spreadsWithin)
			b.wantTimes(when, n, text, viewOf(1), viewOf(domains/2), viewOf(domains), "/public/")
		}
		const act = "/act/" + firstOutage
		long := strings.Repeat("📧", 1800)
		b.submit(b.fillIn(act, "update", "An update. "+long))
		b.submit(filledForm{"/act/", map[string][]string{"kind": {api.Announcement}, "text": {"An announcement. " + long}}})
		if n := b.Hosts[measured].Parts().Store.CountRemarks(); n < 4 {
			b.Errorf("the two texts are %d remarks, want several parts of each", n)
		}
		want("at first", 1, "An update.")
		want("at first", 1, "An announcement.")
		b.wantTimes("in the timeline", 1, "An update.", "/incidents/"+firstOutage)

		c := b.coordinator(measured)
		b.submit(b.fillIn(act, "correct-"+c.Updates()[0].ID, "A correction."))
		b.submit(b.fillIn("/act/", "end-"+c.Status().Announcements[0].ID, ""))
		want("after the correction", 1, "A correction.")
		want("after the correction", 0, "An update.")
		want("after the end", 0, "An announcement.")
	})
}

// TestSearchReaders plays random outages, texts, corrections and edits. Whatever a person wrote while it was about one
// customer, and every name of a customer, must stay out of the public views of all others.
func TestSearchReaders(t *testing.T) {
	skipIfShort(t)
	for i := range max(*searches, 2) {
		seed := *firstOf + uint64(i)
		t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) {
			t.Logf("to play it again: go test ./tests/cluster -run %s -seed %d -v", t.Name(), seed)
			s := readersTale{random: rand.New(rand.NewPCG(seed, 13)), customers: 3, readers: map[string][]int{}}
			atProvider(t, s.writeFile(), func(b *bubble) {
				s.bubble = b
				for range 25 {
					[]func(){s.stop, s.repair, s.update, s.update, s.announce, s.correct, s.add}[s.random.IntN(7)]()
					time.Sleep(time.Duration(20+s.random.IntN(240)) * time.Second)
					s.check()
				}
				if s.sightings == 0 {
					b.Error("no customer has read any text")
				}
			})
		})
	}
}

type readersTale struct {
	*bubble
	random    *rand.Rand
	customers int
	readers   map[string][]int // by the first word of each text
	sightings int
}

func titleOfCustomer(i int) string { return fmt.Sprintf("Studio %c", 'A'+i) }

func (s *readersTale) writeFile() string {
	file := providerFile(s.customers)
	for i := 1; i <= s.customers; i++ {
		file = edited(file, "account: "+Customer(i), "title: "+titleOfCustomer(i)+", account: "+Customer(i))
	}
	return file
}

func (s *readersTale) pick() int { return 1 + s.random.IntN(s.customers) }
func (s *readersTale) stop()     { s.Gateway.Set(mailsim.Hold, "@"+CustomerDomain(s.pick())) }
func (s *readersTale) repair()   { s.Gateway.Release("@" + CustomerDomain(s.pick())) }

func (s *readersTale) add() {
	if s.customers < 6 {
		s.customers++
		file, _, _ := strings.Cut(s.writeFile(), "regions:")
		s.must(s.Hosts[measured].WriteConfig(file))
		s.must(s.Hosts[measured].RequestReload())
	}
}

// write adds a text that may name a customer, and notes who may read it.
func (s *readersTale) write(r api.Remark, readers []int) {
	word, named := fmt.Sprintf("Text-%d.", len(s.readers)), s.pick()
	name := []string{"", "", CustomerDomain(named), titleOfCustomer(named), "desk@" + CustomerDomain(named)}[s.random.IntN(5)]
	r.Author, r.Text = "ann", word+" "+name

	_, err := s.coordinator(measured).AddRemark(r)
	if mustRefuse := name != "" && !slices.Equal(readers, []int{named}); mustRefuse != errors.Is(err, api.ErrNamesCustomer) {
		s.Errorf("%q for the customers %v: %v", r.Text, readers, err)
	} else if !mustRefuse {
		s.must(err)
		s.readers[word] = readers
	}
}

// address chooses one of some customers, or leaves the readers open.
func (s *readersTale) address(r api.Remark, customers []int) {
	if one := customers[s.random.IntN(len(customers))]; s.random.IntN(2) == 0 {
		r.Services, customers = []string{CustomerDomain(one)}, []int{one}
	}
	s.write(r, customers)
}

func (s *readersTale) listCustomers(isWanted func(api.Service) bool) (list []int) {
	for i := 1; i <= s.customers; i++ {
		if slices.ContainsFunc(s.coordinator(measured).DomainOverview(CustomerDomain(i)).Services, isWanted) {
			list = append(list, i)
		}
	}
	return list
}

func (s *readersTale) update() {
	all := s.coordinator(measured).Incidents()
	if i := slices.IndexFunc(all, api.Incident.IsDelivery); i >= 0 {
		affected := s.listCustomers(func(v api.Service) bool { return v.IsAffectedBy(all[i]) })
		s.address(api.Remark{Kind: api.Update, Incident: all[i].ID}, affected)
	}
}

func (s *readersTale) announce() {
	s.address(api.Remark{Kind: api.Announcement}, s.listCustomers(func(api.Service) bool { return true }))
}

func (s *readersTale) correct() {
	if all := s.coordinator(measured).Updates(); len(all) > 0 {
		u := all[s.random.IntN(len(all))]
		s.write(api.Remark{Kind: api.Update, Incident: u.Incident, Of: u.ID}, s.readers[strings.Fields(u.Text)[0]])
	}
}

func (s *readersTale) check() {
	for i := 1; i <= s.customers; i++ {
		for _, path := range documentsOf(i) {
			page := s.askAsAnn(measured, path, nil)
			for word, readers := range s.readers {
				if strings.Contains(page, word) {
					s.sightings++
					if !slices.Contains(readers, i) {
						s.Fatalf("%s has %q, which is for the customers %v", path, word, readers)
					}
				}
			}
			for other := 1; other <= s.customers; other++ {
				if other != i && (strings.Contains(page, CustomerDomain(other)) || strings.Contains(page, titleOfCustomer(other))) {
					s.Fatalf("%s names %s", path, CustomerDomain(other))
				}
			}
		}
	}
}

// A service provider adds public_listen, and nothing else. A company also says that the domains are its own.
func TestThePublicPortListsDomainsOnlyIfAsked(t *testing.T) {
	skipIfShort(t)
	for setting, isListed := range map[string]bool{"": false, ", public_by_domain: true": false, ", public_by_domain: false": true} {
		file, _, _ := strings.Cut(`http: {public_listen: ":9312", public_url: "https://status.test"`+setting+"}\n"+CustomersFile(2), "regions:")
		t.Run(setting, func(t *testing.T) {
			inWorld(t, file, func(b *bubble) {
				b.startUnproven(file)
				time.Sleep(time.Minute)
				for _, path := range []string{"/", "/api/v2/components.json"} {
					_, _, page := b.fetch("9312", path)
					if strings.Contains(page, CustomerDomain(1)) != isListed || !isListed && !strings.Contains(page, "/domains/") {
						b.Errorf("with %q, want a list at %s: %t, and else a hint. Got: %s", setting, path, isListed, page)
					}
				}
				if code, _, page := b.fetch("9312", "/domains/C001.Test/"); code != http.StatusOK || !strings.Contains(page, "Email status: c001.test") {
					b.Errorf("the address in capitals answers %d: %s", code, page)
				}
				b.wantTimes("on the customer's page", 1, `href="https://status.test/domains/c001.test/"`, "/?domain=c001.test")
			})
		})
	}
}
