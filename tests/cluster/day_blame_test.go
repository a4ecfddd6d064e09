//go:build !race

package cluster

import (
	"slices"
	"testing"

	"mailquorum/internal/api"
	"mailquorum/internal/roster"
)

// maxInnocentMinutes is for how many minutes of a day a provider may be charged, or be named alone, in one direction
// while it has no fault at all. The suspects change only with a test message, and late in an outage those are rare.
const maxInnocentMinutes = 10

// charges counts the minutes that the SLA report charges to providers.
type charges struct {
	all      int
	innocent int // the provider had no fault then
	worst    int // the most innocent minutes of one provider in one direction
}

func logCharges(t *testing.T, days []charges) {
	var sum charges
	for _, day := range days {
		sum = charges{sum.all + day.all, sum.innocent + day.innocent, max(sum.worst, day.worst)}
	}
	t.Logf("%d of %d charged minutes (%.1f %%; the aim is 2 %%) went to a provider without a fault, and at most %d in one account",
		sum.innocent, sum.all, 100*float64(sum.innocent)/float64(max(1, sum.all)), sum.worst)
}

// providerWords has the word by which a day's lines call each kind of provider.
var providerWords = map[roster.ProviderKind]string{roster.Gateway: "gateway", roster.Mailbox: "tenant", roster.DNS: "dns"}

// selectInnocent returns those of the minutes in which a kind of provider had no fault in any direction.
func (t *truth) selectInnocent(kind roster.ProviderKind, minutes []window) []window {
	return slices.DeleteFunc(slices.Clone(minutes), func(minute window) bool {
		stopsMail := func(f providerFault) bool { return f.provider == providerWords[kind] && f.overlaps(minute) }
		return slices.ContainsFunc(t.providerFaults, stopsMail) ||
			kind == roster.Mailbox && t.countRegions(minute, loginsFail) > 0
	})
}

// checkSoleSuspects compares each provider that an incident names alone with that provider's own faults.
func (d *dayTale) checkSoleSuspects(service string, incidents []api.Incident) {
	named := map[roster.Provider][]window{}
	for _, in := range incidents {
		for _, s := range in.SuspicionsOf(service) {
			if len(s.Suspects) == 1 {
				named[s.Suspects[0]] = append(named[s.Suspects[0]], minutesOf(s.From, s.To)...)
			}
		}
	}

	for provider, minutes := range named {
		if innocent := d.selectInnocent(provider.Kind, minutes); len(innocent) > maxInnocentMinutes {
			d.Errorf("a healthy provider is named alone: %s for %s, for %s", provider, service, formatMinutes(innocent))
		}
	}
}

// checkCharges compares each minute that a direction's account charges to a provider with that provider's own faults.
func (d *dayTale) checkCharges(account api.SLA) {
	byProvider := account.Charges
	if account.Provider != "" { // internal mail has only one
		byProvider = []api.SLA{account}
	}

	for _, charge := range byProvider {
		kind := roster.Mailbox
		if charge.Provider == "acme" {
			kind = roster.Gateway
		}

		var innocent []window
		for _, run := range charge.Runs {
			minutes := minutesOf(run.From, run.To)
			wrong := d.selectInnocent(kind, minutes)
			if !isDownRun(run) { // a failing share has only a number of minutes, which its fault must be long enough for
				faulty := len(minutes) - len(wrong)
				wrong = wrong[:max(0, run.Down-faulty)]
			}
			innocent = append(innocent, wrong...)
		}

		d.charged.all += charge.Down + charge.Brief
		d.charged.innocent += len(innocent)
		d.charged.worst = max(d.charged.worst, len(innocent))

		if len(innocent) > maxInnocentMinutes {
			d.Errorf("a healthy provider is charged: %s for %s, with %s", charge.Provider, account.Service, formatMinutes(innocent))
		} else if len(innocent) > 0 {
			d.Logf("%s had no fault in %s that it is charged with for %s", charge.Provider, formatMinutes(innocent), account.Service)
		}
	}
}
