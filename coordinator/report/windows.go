package report

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"mailquorum/internal/api"
	"mailquorum/internal/wording"
)

// window is a maintenance window with all that it has taken out of some accounts. Its minutes are those of the account
// that has lost the most.
type window struct {
	api.Window
	domains   []string
	providers []string // whose accounts have lost minutes
	isForAll  bool     // so has a domain's own uptime
}

// listWindows returns the windows that have taken minutes away, oldest first.
func listWindows(domains ...domainAccounts) (all []window) {
	type windowKey struct {
		id   string
		from int64
	}
	type accountKey struct {
		windowKey
		service, provider string
	}
	index := map[windowKey]int{}
	sums := map[accountKey]api.Window{} // a window may reach into the next month

	for _, d := range domains {
		for _, own := range d.accounts {
			for _, a := range append([]api.SLA{own}, own.Charges...) {
				for _, w := range a.Windows {
					key := accountKey{windowKey{w.ID, w.From.Unix()}, a.Service, a.Provider}
					if _, ok := index[key.windowKey]; !ok {
						index[key.windowKey] = len(all)
						all = append(all, window{Window: w.In(own.From.Location())})
					}

					sums[key] = api.Window{Minutes: sums[key].Minutes + w.Minutes, Down: sums[key].Down + w.Down}
					all[index[key.windowKey]].add(d.name, a.Provider, sums[key])
				}
			}
		}
	}

	slices.SortStableFunc(all, func(a, b window) int { return a.From.Compare(b.From) })
	return all
}

func (w *window) add(domain, provider string, taken api.Window) {
	w.Minutes, w.Down = max(w.Minutes, taken.Minutes), max(w.Down, taken.Down)
	if n := len(w.domains); n == 0 || w.domains[n-1] != domain {
		w.domains = append(w.domains, domain)
	}

	if provider == "" {
		w.isForAll = true
	} else if !slices.Contains(w.providers, titleOf(provider)) {
		w.providers = append(w.providers, titleOf(provider))
	}
}

func (w window) hasDowntime() bool { return w.Down > 0 }

// windowsShown is how many windows a first page has room for.
const windowsShown = 3

// excusedSections lists the windows in which mail was down, for a first page. It returns no section if there are none.
func excusedSections(domains ...domainAccounts) []Section {
	windows := filter(listWindows(domains...), window.hasDowntime)
	if len(windows) == 0 {
		return nil
	}

	notes := []string{wording.HowToWithdraw}
	if len(windows) > windowsShown {
		const cut = "These are the %d with the most downtime of %d windows. The SLA report's details list all. "
		notes[0] = fmt.Sprintf(cut, windowsShown, len(windows)) + notes[0]
		slices.SortStableFunc(windows, func(a, b window) int { return cmp.Compare(b.Down, a.Down) })
		windows = windows[:windowsShown]
	}

	s := windowSection("Downtime during maintenance", windows, len(domains) > 1)
	s.Table = s.Table.with(slices.DeleteFunc(slices.Clone(s.Table.Head), func(c string) bool { return c == "Until" })...)
	s.Notes = notes
	return []Section{s}
}

// windowSections lists all windows that have taken minutes away. It returns no section if there are none.
func windowSections(domains ...domainAccounts) []Section {
	windows := listWindows(domains...)
	if len(windows) == 0 {
		return nil
	}
	return []Section{windowSection("Maintenance windows", windows, len(domains) > 1)}
}

func windowSection(title string, windows []window, hasDomains bool) Section {
	s := newTableSection(title, "Domains", "From", "Until", "Left out", "Down meanwhile", "Left out for", "Entered", "ID")
	s.Notes = []string{wording.WindowsNote}
	for _, w := range windows {
		whom := w.providers
		if w.isForAll {
			whom = append([]string{"the domain's own uptime"}, whom...)
		}
		s.addRow(api.Names(w.domains), formatMinute(w.From), formatMinute(w.Until),
			formatMinutes(w.Minutes), formatMinutes(w.Down), wording.And(whom), describeEntry(w.Window), w.ID)
	}

	if !hasDomains {
		s.Table = s.Table.with(s.Table.Head[1:]...)
	}
	return s
}

func describeEntry(w api.Window) string {
	switch {
	case w.Entered.IsZero():
		return "in the configuration file"
	case w.Entered.Sub(w.From) > time.Minute:
		return "after it had begun, at " + formatMinute(w.Entered)
	}
	return formatMinute(w.Entered)
}

// countExcused returns the downtime that maintenance has taken out of a domain's own uptime, in the direction that has lost
// the most.
func (d domainAccounts) countExcused() (minutes int) {
	for _, total := range addUpServices(d.accounts) {
		minutes = max(minutes, total.Excused)
	}
	return minutes
}
