//go:build !race

package cluster

import (
	"encoding/csv"
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
)

// afterAnOutage plays a tale on the README's single host, with more settings, once its gateway has held mail.
func afterAnOutage(t *testing.T, settings string, tale func(b *bubble, in api.Incident)) {
	skipIfShort(t)
	file := firstSetupFile(t) + settings
	inWorld(t, file, func(b *bubble) {
		b.startUnproven(file)
		time.Sleep(15 * time.Minute)
		tale(b, b.playHold(10*time.Minute))
	})
}

func (b *bubble) restartWith(file string) {
	b.must(b.Hosts[measured].WriteConfig(file))
	b.restart(measured)
	time.Sleep(2 * time.Minute)
}

func (b *bubble) wantDowntime(want int, when string) {
	b.Helper()
	if got := b.readAccountOf(thisMonth(), Inbound).Down; got != want {
		b.Errorf("%d minutes of downtime %s, want %d", got, when, want)
	}
}

// A slip in a date must not take downtime out of a claim unseen, or for ever.
func TestAPastMaintenanceIsShownAndCanBeWithdrawn(t *testing.T) {
	afterAnOutage(t, "", func(b *bubble, in api.Incident) {
		c, sla := b.coordinator(measured), "/sla/"+thisMonth().String()
		down := b.readAccountOf(thisMonth(), Inbound).Down
		window, err := b.enterWindow(in.Onset.Add(-time.Minute), in.Onset.Add(14*time.Minute))
		b.must(err)

		a := b.readAccountOf(thisMonth(), Inbound)
		if w := a.Windows; a.Down != 0 || len(w) != 1 || w[0].ID != window.ID || w[0].Minutes != 15 || w[0].Down != down || down < 9 {
			b.Errorf("%d minutes are down, and the windows are %+v; want one that has taken all %d", a.Down, w, down)
		}
		b.wantText(sla, window.ID, "Downtime during maintenance", "after it had begun")
		b.wantNoText(sla, "No incident has affected")
		b.wantText("/reports/"+in.ID, window.ID)
		b.wantText("/public/domains/"+Domain+sla, "Maintenance windows", "during it")
		b.wantNoText("/public/domains/"+Domain+sla, window.ID)
		if !strings.Contains(b.askAsAnn(measured, "/api/v1/maintenance", nil), window.ID) {
			b.Error("the window is not listed")
		}

		time.Sleep(time.Minute)
		_, err = c.AddRemark(api.Remark{Kind: api.End, Of: window.ID, Author: "ann"})
		b.must(err)
		b.restart(measured)
		time.Sleep(time.Minute)
		b.wantDowntime(down, "after the withdrawal")
		b.wantNoText(sla, window.ID)
		if !b.Room.has("Downtime in that window counts again") || b.Room.has("on again") {
			b.Errorf("the room is not told of the withdrawal as such: %q", b.Room.Messages())
		}
		if all := b.coordinator(measured).Maintenance(); len(all) > 0 {
			b.Errorf("a withdrawn window is listed: %+v", all)
		}
	})
}

// An end that comes too late for a planned window leaves it alone, unless it says that it withdraws.
func TestAPlannedWindowIsWithdrawnOnlyOnPurpose(t *testing.T) {
	afterAnOutage(t, "", func(b *bubble, _ api.Incident) {
		const layout = "2006-01-02T15:04:05Z"
		begin := time.Now().UTC().Add(3 * time.Minute)
		b.restartWith(edited(b.opt.File, "gateway: mimecast", "gateway: mimecast, maintenance: [{from: "+
			begin.Format(layout)+", until: "+begin.Add(5*time.Minute).Format(layout)+"}]"))
		_, err := b.enterWindow(begin.Add(5*time.Minute), begin.Add(10*time.Minute))
		b.must(err)
		time.Sleep(15 * time.Minute)
		b.restartWith(b.opt.File)

		c := b.coordinator(measured)
		for i, w := range c.Maintenance() {
			_, err := c.AddRemark(api.Remark{Kind: api.End, Of: w.ID, Author: "ann"})
			if got := b.readAccountOf(thisMonth(), Inbound).Maintenance; !errors.Is(err, api.ErrNotFound) || got != 10-5*i {
				b.Errorf("ending %s leaves %d minutes (error %v), want %d", w.ID, got, err, 10-5*i)
			}
			_, err = c.AddRemark(api.Remark{Kind: api.End, Of: w.ID, Author: "ann", Withdraws: true})
			b.must(err)
		}
		if a := b.readAccountOf(thisMonth(), Inbound); a.Maintenance != 0 {
			b.Errorf("after the withdrawals, %d minutes are maintenance: %+v", a.Maintenance, a.Windows)
		}
	})
}

func TestAnEditOfTheFileExcusesNothingThatHasPassed(t *testing.T) {
	afterAnOutage(t, "", func(b *bubble, in api.Incident) {
		const layout = "2006-01-02T15:04:05Z"
		down := b.readAccountOf(thisMonth(), Inbound).Down
		b.restartWith(edited(b.opt.File, "gateway: mimecast", "gateway: mimecast, maintenance: [{from: "+
			in.Onset.UTC().Format(layout)+", until: "+in.Onset.UTC().Add(time.Hour).Format(layout)+"}]"))
		b.wantDowntime(down, "with the window")
		b.restartWith(b.opt.File)
		b.wantDowntime(down, "with the corrected file")
	})
}

func TestAProvidersWindowExcusesOnlyThatProvider(t *testing.T) {
	afterAnOutage(t, "", func(b *bubble, in api.Incident) {
		wantMaintenance := func(names []string, own, gateway, mailbox int) {
			b.Helper()
			_, err := b.coordinator(measured).AddRemark(api.Remark{
				Kind: api.Maintenance, Author: "ann", Services: names, From: in.Onset, Until: in.Onset.Add(10 * time.Minute),
			})
			b.must(err)

			a := b.readAccountOf(thisMonth(), Inbound)
			got := []int{a.Maintenance, a.Charges[0].Maintenance, a.Charges[1].Maintenance}
			if want := []int{own, gateway, mailbox}; !slices.Equal(got, want) || a.Charges[0].Provider != "mimecast" {
				b.Errorf("after a window of %q, the domain and its providers have %v minutes, want %v", names, got, want)
			}
		}

		wantMaintenance([]string{"Mimecast"}, 0, 10, 0)
		wantMaintenance([]string{"mimecast", Outbound}, 0, 10, 0)
		wantMaintenance([]string{"mimecast", Domain}, 10, 10, 10)
	})
}

func TestAMistypedContractCanBeCorrected(t *testing.T) {
	contract := func(terms string) string { return "providers: {mimecast: {sla: {" + terms + "}}}\n" }
	afterAnOutage(t, contract("promise: 90.9"), func(b *bubble, _ api.Incident) {
		past := thisMonth()
		b.skipUntil(past.Begin.AddDate(0, 1, 2))

		for _, step := range []struct {
			terms     string
			past, now float64
		}{
			{"promise: 99.5", 90.9, 99.5},
			{"promise: 99.9, since: " + past.String(), 99.9, 99.9},
			{"promise: 99.99", 99.9, 99.99},
			{"promise: 95, since: 2030-01", 99.9, 99.99},
		} {
			b.restartWith(firstSetupFile(t) + contract(step.terms))
			promiseIn := func(month api.Period) float64 { return b.readAccountOf(month, Inbound).Charges[0].Promise }
			if then, now := promiseIn(past), promiseIn(thisMonth()); then != step.past || now != step.now {
				b.Errorf("with %q, last month has %v and this one %v; want %v and %v", step.terms, then, now, step.past, step.now)
			}
		}
		b.wantText("/sla/"+past.String(), "These terms were corrected on 3 February")
		b.wantNoText("/sla/"+thisMonth().String(), "were corrected")
	})
}

func TestAReportAcrossAMonthsEndCoversBothMonths(t *testing.T) {
	skipIfShort(t)
	file := firstSetupFile(t) + "providers: {mimecast: {sla: {like: mimecast}}}\n"
	inWorld(t, file, func(b *bubble) {
		time.Sleep(time.Until(thisMonth().Begin.AddDate(0, 1, 0).Add(-20 * time.Minute)))
		b.startUnproven(file)
		time.Sleep(15 * time.Minute)
		in := b.playHold(12 * time.Minute)
		b.wantText("/reports/"+in.ID+"?domain="+Domain, "SLA for January 2000", "SLA for February 2000", "SLA report for February 2000")
	})
}

func TestTheCSVHasTheReportsWordsAndCounts(t *testing.T) {
	afterAnOutage(t, "", func(b *bubble, in api.Incident) {
		lines, err := csv.NewReader(strings.NewReader(b.askAsAnn(measured, "/api/v1/canaries/"+in.ID, nil))).ReadAll()
		b.must(err)
		count := func(column, word string) (n int) {
			for _, line := range lines[1:] {
				if line[slices.Index(lines[0], column)] == word {
					n++
				}
			}
			return n
		}

		m := in.Mail
		got := []int{count("outcome", "late"), count("result", "late"), count("result", "on time"), len(lines) - 1}
		if want := []int{m.Delayed, m.Delayed, m.OnTime, m.Sent + m.SetAside}; !slices.Equal(got, want) || m.Delayed == 0 {
			b.Errorf("the CSV has %v messages that are late, late, on time and listed; the report has %v", got, want)
		}
	})
}

var publicShare = regexp.MustCompile(`Test messages delivered ([\d.]+) ?%`)

// Promise 8: users hear that mail was refused only if most regions saw that.
func TestThePublicReportCountsNoFailureOfOneRegion(t *testing.T) {
	inBubble(t, dayFile, func(b *bubble) {
		readShare := func(prefix string) string {
			return publicShare.FindStringSubmatch(b.readText(prefix + "/sla/" + thisMonth().String()))[1]
		}

		time.Sleep(10 * time.Minute)
		b.cutFromTenant("ap-south", true)
		time.Sleep(time.Hour)
		b.cutFromTenant("ap-south", false)
		time.Sleep(10 * time.Minute)
		if public, own := readShare("/public/domains/"+Domain), readShare(""); public != "100" || own == "100" {
			b.Errorf("only ap-south had trouble: users read that %s %% were delivered, and the administrator %s %%", public, own)
		}

		b.closeSMTP()
		time.Sleep(20 * time.Minute)
		b.openSMTP()
		time.Sleep(10 * time.Minute)
		if got := readShare("/public/domains/" + Domain); got == "100" {
			b.Error("users read that all were delivered, although all regions were refused")
		}
	})
}
