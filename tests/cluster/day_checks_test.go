//go:build !race

package cluster

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"mailquorum/coordinator"
	"mailquorum/coordinator/records/sla"
	"mailquorum/internal/api"
	"mailquorum/probes"
)

// checkAll makes the checks of a day. They judge only what the API shows, and what the pager has received.
func (d *dayTale) checkAll() {
	d.checkEqualFigures()
	d.checkNoExcuseIsSilent()

	messages := d.readJournals()
	d.checkFaultsStoppedMail(messages)
	d.checkClosedIncidents(messages)

	figures := d.readFigures(d.coordinator(allRegions[0]))
	for _, account := range figures.Accounts {
		truth := d.ofService(account.Service, account.Interval, d.roster().Timing.WithDefaults(), messages)
		d.checkAccount(truth, account, d.readReserveUse(account.Service, messages))
		d.checkIncidentDowntime(truth, account, figures.Incidents)
		d.checkGoodNews(truth)
		d.checkNames(truth, figures.Incidents)
		d.checkSoleSuspects(account.Service, figures.Incidents)
		d.checkCharges(account)
		d.checkAlerts(truth)
	}
	if len(figures.Accounts) != len(allServices) {
		d.Errorf("the SLA report has %d accounts, want one for each direction", len(figures.Accounts))
	}
	if d.Failed() {
		d.logFigures(figures)
	}
}

// logFigures lists the times of the incidents, and the minutes that are not up.
func (d *dayTale) logFigures(f figures) {
	for _, in := range f.Incidents {
		d.Logf("%s of %v: onset %s, opened %s, recovering %s, closed %s", in.ID, in.Services,
			clockTime(in.Onset), clockTime(in.Opened), clockTime(in.Recovering), clockTime(in.Closed))
		for _, s := range in.Suspicions {
			d.Logf("  it suspects %v for %s from %v", s.Suspects, s.Service, window{s.From, s.To})
		}
	}
	for _, account := range f.Accounts {
		for _, run := range account.Runs {
			d.Logf("%s is %s from %v %s", account.Service, run.State, window{run.From, run.To}, run.Incident)
		}
	}
}

// readJournals returns the test messages of all regions, oldest first.
func (d *dayTale) readJournals() (messages []sentMessage) {
	for region, h := range d.Hosts {
		d.must(h.Parts().Journal.All(time.Time{}, time.Now(), func(c probes.Canary) {
			messages = append(messages, sentMessage{c, region})
		}))
	}
	slices.SortFunc(messages, func(a, b sentMessage) int { return a.Sent.Compare(b.Sent) })
	return messages
}

// checkFaultsStoppedMail checks the truth itself. A fault that lets mail through would make the other checks demand nothing.
func (d *dayTale) checkFaultsStoppedMail(messages []sentMessage) {
	for _, f := range d.providerFaults {
		for _, m := range messages {
			if m.Service == f.service && f.contains(m.Sent) && f.contains(m.Seen) {
				d.Fatalf("the test is wrong: a message of %s got through the fault of the %s at %s", f.service, f.provider, clockTime(m.Seen))
			}
		}
	}
}

// figures are the numbers that one coordinator gives.
type figures struct {
	Incidents []api.Incident // of delivery, sorted by ID
	Accounts  []api.SLA
}

func (d *dayTale) readFigures(c *coordinator.Coordinator) figures {
	accounts, err := c.SLA(thisMonth(), "")
	d.must(err)
	incidents, err := c.AllIncidents()
	d.must(err)

	incidents = slices.DeleteFunc(slices.Clone(incidents), func(in api.Incident) bool { return !in.IsDelivery() })
	for i, in := range incidents {
		incidents[i] = sortTimeline(in)
	}
	slices.SortFunc(incidents, func(a, b api.Incident) int { return strings.Compare(a.ID, b.ID) })
	return figures{incidents, accounts}
}

// sortTimeline gives an order to the events of one moment. In virtual time, two coordinators can act at the very same one.
func sortTimeline(in api.Incident) api.Incident {
	in.Timeline = slices.SortedFunc(slices.Values(in.Timeline), func(a, b api.Event) int {
		return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.What, b.What), cmp.Compare(a.Text, b.Text))
	})
	return in
}

// asServed returns a value as the API serves it.
func (d *dayTale) asServed(v any) string {
	text, err := json.MarshalIndent(v, "", " ")
	d.must(err)
	return string(text)
}

// checkEqualFigures verifies that all coordinators serve the same incidents and accounts. They get the time in
// which their histories compare themselves once.
func (d *dayTale) checkEqualFigures() {
	const compareEvery = 15 * time.Minute
	for limit := time.Now().Add(compareEvery + time.Minute); ; d.watch(70 * time.Second) {
		var first, diff string
		for _, region := range allRegions {
			own := d.asServed(d.readFigures(d.coordinator(region)))
			first = cmp.Or(first, own)
			if own != first {
				diff = fmt.Sprintf("-%s +%s:\n%s", allRegions[0], region, gocmp.Diff(first, own))
			}
		}

		if diff == "" {
			return
		}
		if time.Now().After(limit) {
			d.Errorf("unequal figures: %s", diff)
			return
		}
	}
}

// minutesOf returns the minutes whose end lies in a span.
func minutesOf(from, to time.Time) (minutes []window) {
	for m := from.Truncate(time.Minute); m.Before(to.Truncate(time.Minute)); m = m.Add(time.Minute) {
		minutes = append(minutes, window{m.UTC(), m.Add(time.Minute).UTC()})
	}
	return minutes
}

// runsByMinute returns the run of each minute that is not up.
func runsByMinute(account api.SLA) map[window]api.Run {
	runs := map[window]api.Run{}
	for _, r := range account.Runs {
		for _, minute := range minutesOf(r.From, r.To) {
			runs[minute] = r
		}
	}
	return runs
}

func isDownRun(r api.Run) bool {
	return r.State == string(sla.ClassDown) || r.State == string(sla.ClassBrief)
}

// downMinutes returns the minutes that an incident gives as the downtime of a service.
func downMinutes(in api.Incident, service string) (minutes []window) {
	for _, span := range in.SpansOf(service) {
		if span.State == api.Down {
			minutes = append(minutes, minutesOf(span.From, cmp.Or(span.To, time.Now()))...)
		}
	}
	return minutes
}

// formatMinutes joins the minutes that follow each other.
func formatMinutes(minutes []window) string {
	var spans []window
	for _, m := range minutes {
		if last := len(spans) - 1; last >= 0 && spans[last].until.Equal(m.from) {
			spans[last].until = m.until
		} else {
			spans = append(spans, m)
		}
	}
	return fmt.Sprintf("%d min %v", len(minutes), spans)
}

// checkAccount compares each minute of an SLA account with the truth. A minute in which the truth changes may count either way.
func (d *dayTale) checkAccount(truth serviceTruth, account api.SLA, reserve reserveUse) {
	runs := runsByMinute(account)
	certain := truth.certainOutages()
	possible := truth.possibleDowntime()

	wrong := map[string][]window{}
	var down, demanded int
	for _, minute := range minutesOf(account.From, account.To.Truncate(time.Minute)) {
		run := runs[minute]
		isCertain := slices.ContainsFunc(certain, func(o window) bool { return o.covers(minute) })
		if isCertain {
			demanded++
		}

		problem := ""
		switch {
		case isDownRun(run):
			down++
			if !slices.ContainsFunc(possible, minute.overlaps) && !d.mayBeOurPort(truth, minute, run.Suspects) {
				problem = "false downtime"
			}
		case !isCertain:
		case run.State != string(sla.ClassUnknown):
			problem = "an outage counts as " + cmp.Or(run.State, "up")
		case !truth.mayBeUnknown(minute) && !truth.isAfterLastSign(reserve, minute):
			problem = "an outage is unknown without a reason"
		}
		if problem != "" {
			wrong[problem] = append(wrong[problem], minute)
		}
	}

	// A failing share counts in proportion: each lost message stands for up to one interval before it.
	for _, run := range account.Runs {
		broken := slices.DeleteFunc(minutesOf(run.From, run.To), func(m window) bool {
			return !slices.ContainsFunc(possible, window{m.from, m.until.Add(account.Interval)}.overlaps)
		})
		if run.Down > len(broken) {
			d.Errorf("false downtime: the account of %s has %+v, of which %d min were broken", truth.service, run, len(broken))
		}
		down += run.Down
	}

	d.Logf("%s was broken %v; %d min of that are certain, and the account has %d down", truth.service, truth.outages, demanded, down)
	for _, problem := range slices.Sorted(maps.Keys(wrong)) {
		d.Errorf("%s: the account of %s, for %s", problem, truth.service, formatMinutes(wrong[problem]))
		d.logMessages(truth, wrong[problem][0].from)
	}
	if down != account.Down+account.Brief {
		d.Errorf("the account of %s has %d minutes down, but its runs have %d", truth.service, account.Down+account.Brief, down)
	}
}

// logMessages lists a service's messages of the quarter of an hour before a time, and of the five minutes after.
func (d *dayTale) logMessages(truth serviceTruth, at time.Time) {
	var lines []string
	for _, m := range truth.messages {
		if (window{at.Add(-15 * time.Minute), at.Add(5 * time.Minute)}).contains(m.Sent) {
			lines = append(lines, fmt.Sprintf("%s %-8s %s after %v, failed: %v, set aside: %q",
				clockTime(m.Sent), m.region, m.Outcome, m.Latency.Round(time.Second), m.HasFailed, m.SetAside))
		}
	}
	d.Log(strings.Join(lines, "\n"))
}

// checkIncidentDowntime verifies that each incident has the very minutes that the account gives it, and so is as true
// as the account. A minute that is down while an incident of that service is open must belong to an incident.
func (d *dayTale) checkIncidentDowntime(truth serviceTruth, account api.SLA, incidents []api.Incident) {
	runs := runsByMinute(account)
	for _, in := range incidents {
		var want []window
		for _, minute := range minutesOf(account.From, account.To) {
			run := runs[minute]
			isLeftOut := run.Incident == "" && slices.Contains(in.Services, truth.service) && window{in.Opened, in.Closed}.covers(minute)
			if isDownRun(run) && (run.Incident == in.ID || isLeftOut) {
				want = append(want, minute)
			}
		}

		var share int
		for _, run := range account.Runs {
			if run.Incident == in.ID {
				share += run.Down
			}
		}
		if got := in.FiguresOf(truth.service).Share; got != time.Duration(share)*time.Minute {
			d.Errorf("two downtimes: %s of %s has %v for a failing share, and the account %d min", in.ID, truth.service, got, share)
		}

		got := downMinutes(in, truth.service)
		slices.SortFunc(got, func(a, b window) int { return a.from.Compare(b.from) })
		if !slices.Equal(got, want) {
			d.Errorf("two downtimes: %s of %s has %s, and the account %s", in.ID, truth.service, formatMinutes(got), formatMinutes(want))
			d.logMessages(truth, in.Closed)
		}
	}
}

// goodNews is a moment at which a coordinator with an open incident showed broken mail as up.
type goodNews struct {
	at, onset     time.Time
	view, service string
}

// publicViewAge is more than the time for which a coordinator keeps its public view.
const publicViewAge = 10 * time.Second

func isOpenDelivery(in api.Incident) bool { return in.IsDelivery() && in.Closed.IsZero() }

func (d *dayTale) recordGoodNews() {
	if !slices.ContainsFunc(allServices, d.isBroken) {
		return
	}

	for region, c := range d.Coordinators() {
		status := c.Status()
		i := slices.IndexFunc(status.Incidents, isOpenDelivery)
		if i < 0 {
			continue
		}

		in := status.Incidents[i]
		record := func(view, service string, isUp bool) {
			if isUp && d.isBroken(service) {
				d.goodNews = append(d.goodNews, goodNews{time.Now(), in.Onset, view + " of " + region, service})
			}
		}
		for _, s := range status.Services {
			record("the status", s.Name, s.State == api.Up)
		}

		if status.Starting || time.Since(in.Opened) < publicViewAge {
			continue
		}
		for service, isUp := range d.readPublicRows(region) {
			record("the public view", service, isUp)
		}
	}
}

func (d *dayTale) checkGoodNews(truth serviceTruth) {
	wrong := slices.DeleteFunc(slices.Clone(d.goodNews), func(n goodNews) bool {
		return n.service != truth.service || truth.mayLookUp(n.at, n.onset)
	})
	if len(wrong) > 0 {
		first, last := wrong[0], wrong[len(wrong)-1]
		d.Errorf("false good news: %s was shown as up %d times, first in %s at %s in an incident since %s, and last at %s",
			truth.service, len(wrong), first.view, clockTime(first.at), clockTime(first.onset), clockTime(last.at))
	}
}

// checkFailingLoginsShow verifies that no mail to the mailbox is called working once new logins have failed for long
// (promise 7). An alert would not show that, since it may be about another outage.
func (d *dayTale) checkFailingLoginsShow() {
	i := slices.IndexFunc(d.ownFaults, func(f ownFault) bool { return f.kind == loginsFail && f.until.IsZero() })
	if i < 0 || time.Since(d.ownFaults[i].from) < loginRetry+failureShows {
		return
	}

	for region, c := range d.Coordinators() {
		for _, s := range c.Status().Services {
			if s.Name != Outbound && s.State == api.Up {
				d.Fatalf("%s shows %s as up at %s, although new logins have failed since %s",
					region, s.Name, clockTime(time.Now()), clockTime(d.ownFaults[i].from))
			}
		}
	}
}

// closeSettles is how long the coordinators get to agree on a closed incident, and to copy a result. They do
// that four times a minute. They get the same time after a host has started.
const closeSettles = 2 * time.Minute

// closedKey names an incident at one coordinator.
type closedKey struct{ region, id string }

// closedVersion is a closed incident, as it was served at some time.
type closedVersion struct {
	at       time.Time
	incident api.Incident
	served   string
}

// recordClosedIncidents reads each incident that has been closed, while all hosts run.
func (d *dayTale) recordClosedIncidents() {
	coordinators := d.Coordinators()
	if len(coordinators) < len(allRegions) || time.Since(d.started) < closeSettles || time.Since(d.closedRead) < time.Minute {
		return
	}
	d.closedRead = time.Now()

	for region, c := range coordinators {
		current := map[closedKey]api.Incident{}
		for key := range d.closed {
			if key.region == region {
				current[key] = api.Incident{} // it has vanished, unless it is listed
			}
		}
		for _, in := range c.Incidents() {
			key := closedKey{region, in.ID}
			isSettled := in.IsDelivery() && !in.Closed.IsZero() && time.Since(in.Closed) >= closeSettles
			if isSettled || d.closed[key] != nil {
				current[key] = sortTimeline(in)
			}
		}

		for key, in := range current {
			d.closed[key] = append(d.closed[key], closedVersion{time.Now(), in, d.asServed(in)})
		}
	}
}

// checkClosedIncidents verifies that a closed incident never opens again, and changes only while a message from before
// its close still gets a late result. A day has no remarks. It reports the first wrong change of each incident.
func (d *dayTale) checkClosedIncidents(messages []sentMessage) {
	problems := map[string]string{}
	for key, versions := range d.closed {
		for i, now := range versions[1:] {
			then := versions[i]
			isLateResult := func(m sentMessage) bool {
				// The journal has only the last of its results.
				return m.Sent.Before(then.incident.Closed) && !m.Resolved.Before(then.at.Add(-closeSettles))
			}

			switch {
			case problems[key.id] != "":
			case !now.incident.Closed.Equal(then.incident.Closed):
				problems[key.id] = fmt.Sprintf("at %s, %s no longer says that it closed at %s", clockTime(now.at), key.region, clockTime(then.incident.Closed))
			case now.served != then.served && !slices.ContainsFunc(messages, isLateResult):
				problems[key.id] = fmt.Sprintf("at %s on %s, -then +now:\n%s", clockTime(now.at), key.region, gocmp.Diff(then.served, now.served))
			}
		}
	}

	for _, id := range slices.Sorted(maps.Keys(problems)) {
		d.Errorf("a closed incident has changed: %s %s", id, problems[id])
	}
}
