package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"mailquorum/internal/decision/quorum"
	"mailquorum/internal/wording"
)

// fact is a sentence of Describe.
type fact struct{ subject, text string }

// foldFacts returns a sentence for each fact, or just one for many that have the same text.
func foldFacts(facts []fact, separator string) (sentences []string) {
	const many = 5
	counts := map[string]int{}
	for _, f := range facts {
		counts[f.text]++
	}

	for _, f := range facts {
		switch n := counts[f.text]; {
		case n >= many:
			sentences = append(sentences, fmt.Sprintf("%s (and %d more alike)%s%s", f.subject, n-1, separator, f.text))
			delete(counts, f.text)
		case n > 0:
			sentences = append(sentences, f.subject+separator+f.text)
		}
	}
	return sentences
}

// Describe summarizes the monitor for `mailquorum config check`, one sentence each.
func (f *File) Describe() (facts []string) {
	orNobody := func(names []string) string { return cmp.Or(strings.Join(names, " and "), "nobody") }
	var teams, speeds []fact
	for _, s := range f.Services {
		n := len(f.Voters(s))
		alerted := orNobody(f.AlertDestinations(s))
		if f.AlertsAreTickets() && len(s.Alerts.Ticket) > 0 {
			alerted += " (with a ticket's severity, because the file has no page)"
		}
		team := fmt.Sprintf("%s, in the incidents of %s, quorum %d of %s; alerts go to %s, tickets to %s",
			wording.Count(len(s.Routes), "route"), s.Provider, quorum.Size(n), wording.Count(n, "region"),
			alerted, orNobody(s.Alerts.Ticket))
		teams = append(teams, fact{s.Name, team})
		speeds = append(speeds, fact{s.Name, f.describeSpeed(s) + s.describeVariants()})
	}

	var volumes []fact
	for _, l := range f.limits {
		volumes = append(volumes, fact{"account " + l.account + ": " + l.login, l.describeVolume()})
	}

	facts = slices.Concat(foldFacts(teams, ": "), f.describeGroups(), foldFacts(speeds, ": "), foldFacts(volumes, " "))
	facts = append(facts, f.describeOutside()...)
	for _, name := range sortedNames(f.Routes) {
		if f.usesMicrosoftMX(f.Routes[name]) {
			facts = append(facts, "route "+name+
				": Microsoft may throttle a host's address while it is new (451 4.7.500): wait, or add a partner connector for it")
		}
	}
	return append(facts, f.describeMaintenance()...)
}

// describeMaintenance has a sentence for each window in the file.
func (f *File) describeMaintenance() []string {
	var facts []fact
	add := func(subject string, windows []Window) {
		for _, w := range windows {
			facts = append(facts, fact{subject, w.describe(f.Location)})
		}
	}

	for _, name := range sortedNames(f.Domains) {
		add("domain "+name, f.Domains[name].Maintenance)
	}
	for _, name := range sortedNames(f.Routes) {
		add("route "+name, f.Routes[name].Maintenance)
	}
	for _, name := range sortedNames(f.Providers) {
		add("provider "+name, f.Providers[name].Maintenance)
	}
	return foldFacts(facts, ": ")
}

// describeOutside says which regions receive mail, and what the monitor cannot see with the accounts that it has.
func (f *File) describeOutside() (sentences []string) {
	for _, region := range f.Voters(&Service{}) {
		subject := strings.TrimSpace("region " + region)
		switch r := f.Region(region).Receiver; {
		case !f.UsesRegions():
		case r.Name == "":
			sentences = append(sentences, subject+": it has no public name, so it does not monitor the mail to the regions")
		default:
			sentences = append(sentences,
				fmt.Sprintf("%s: receives mail for %s at %s, so port 25 must be open to the internet", subject, r.Name, r.Listen))
		}
	}

	var unseen []fact
	for _, s := range f.Services {
		for _, r := range s.Routes {
			if len(f.bounceAccounts(r, "")) == 0 {
				unseen = append(unseen, fact{
					"route " + r.Name,
					"no account reads its bounces, so mail that does not arrive raises an alert, but is never reported as lost",
				})
			}
		}
	}
	return append(sentences, foldFacts(unseen, ": ")...)
}
