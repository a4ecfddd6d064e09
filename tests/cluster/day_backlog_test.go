//go:build !race

package cluster

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"mailquorum/coordinator/health"
	"mailquorum/coordinator/records/store"
	"mailquorum/internal/api"
	"mailquorum/internal/decision/quorum"
	"mailquorum/internal/instant"
	"mailquorum/probes"
	"mailquorum/tests/fake/mailsim"
)

// drain has a provider work off its queue. Its fault goes on for new mail.
func (d *dayTale) drain(provider, how string) {
	schedule := map[string]mailsim.Schedule{"at-retries": mailsim.AtRetries, "in-part": mailsim.InPart, "never": mailsim.Never}[how]
	if schedule == nil {
		takes, err := time.ParseDuration(how)
		d.must(err)
		schedule = mailsim.OldestFirst(takes)
	}
	map[string]func(mailsim.Schedule){"gateway": d.Gateway.Drain, "tenant": d.Tenant.Drain}[provider](schedule)
	d.hasDrained = true

	var services []string
	for _, f := range d.providerFaults {
		if f.provider == provider && f.until.IsZero() {
			services = append(services, f.service)
		}
	}
	d.endOutage(provider)
	d.beginOutage(provider, services)
}

// These match each way in which a page, a report, the CSV or the API says that mail is lost, or that all has arrived.
var (
	callsLost      = regexp.MustCompile(`(messages? (is|are|was|were)|[1-9]\d*|mail:) lost\b|lost\? Yes|,lost,|: ?"lost"|"lost": ?[1-9]|never have been|not arrived, it must be sent`)
	callsDelivered = regexp.MustCompile(`none lost|lost\? No\b|had been delivered|Backlog delivered|last late message`)
)

// wantNothingLost verifies that no page about an incident calls mail lost.
func (b *bubble) wantNothingLost(in api.Incident) {
	b.Helper()
	for _, path := range []string{
		"/", "/public/", "/incidents/" + in.ID, "/reports/" + in.ID,
		"/api/v1/reports/" + in.ID, "/api/v1/canaries/" + in.ID, "/api/v1/sla/" + thisMonth().String(),
	} {
		if text := b.readText(path); callsLost.MatchString(text) {
			b.Fatalf("at %s, %s says %q:\n%s", clockTime(time.Now()), path, callsLost.FindString(text), text)
		}
	}
}

// countUndelivered returns how many of an incident's test messages the providers still have, or have thrown away. It
// leaves out those that are set aside, too new to have been counted, or whose acceptance the sender did not see. All hosts
// must be running.
func (b *bubble) countUndelivered(in api.Incident) (n int) {
	ids := slices.Concat(b.Gateway.Undelivered(), b.Tenant.Undelivered(), b.Relay.Undelivered())
	until := instant.Min(cmp.Or(in.Closed, time.Now()), time.Now().Add(-closeSettles))
	for _, h := range b.Hosts {
		b.must(h.Parts().Journal.All(in.Onset, until, func(c probes.Canary) {
			isCounted := slices.Contains(in.Services, c.Service) && !c.IsContent && c.HasFailed && !c.Accepted.IsZero()
			if isCounted && slices.Contains(ids, c.MessageID) {
				n++
			}
		}))
	}
	return n
}

// checkBacklogTexts verifies that nothing calls a queued message lost, or a missing one delivered (promise 8). It reads the
// counts each time. The pages take long, so it reads them every five minutes.
func (d *dayTale) checkBacklogTexts() {
	if len(d.Coordinators()) < len(allRegions) || time.Since(d.started) < closeSettles {
		return
	}
	readsPages := time.Since(d.backlogsRead) >= 5*time.Minute

	for _, in := range d.coordinator(measured).Incidents() {
		if !in.IsDelivery() || time.Since(in.Opened) < closeSettles {
			continue
		}
		if in.Mail.Lost > 0 {
			d.Fatalf("at %s, %s calls mail lost: %+v", clockTime(time.Now()), in.ID, in.Mail)
		}
		if !readsPages {
			continue
		}

		d.backlogsRead = time.Now()
		d.wantNothingLost(in)
		text := d.readText("/incidents/"+in.ID) + d.readText("/reports/"+in.ID)
		in, _ = d.coordinator(measured).Incident(in.ID)
		missing := d.countUndelivered(in)
		if in.Backlog().Missing() < missing && !d.wasJustRepaired() || missing > 0 && callsDelivered.MatchString(text) {
			d.Fatalf("at %s, %d messages of %s are missing, but it has %+v, and says:\n%s", clockTime(time.Now()), missing, in.ID, in.Backlog(), text)
		}
		isPublic := !in.Alerted.IsZero() && countRegionsMissingMail(in) >= quorum.Size(len(allRegions))
		if isPublic && in.HasRecentBacklog(time.Now()) && time.Since(in.Closed) > closeSettles {
			d.wantText("/public/", "may still be waiting", "It may then arrive twice.")
		}
	}
}

func countRegionsMissingMail(in api.Incident) (n int) {
	for _, m := range in.MailByRegion {
		if m.NotArrived() > 0 {
			n++
		}
	}
	return n
}

// checkOneRegionIsNotBelieved verifies that the trouble of one region is not told as the provider's (promise 8). It goes by
// what the providers have really done: while they have only held mail, nothing may call mail refused, and once they have
// delivered all of it, nothing may call mail waiting.
func (d *dayTale) checkOneRegionIsNotBelieved() {
	troubled := map[string]bool{}
	for _, f := range d.ownFaults {
		troubled[f.region] = troubled[f.region] || f.kind != reserveIsEmpty
	}
	maps.DeleteFunc(troubled, func(_ string, isTroubled bool) bool { return !isTroubled })
	if d.mayHaveRefused || len(troubled) != 1 || time.Since(d.adviceRead) < 2*time.Minute {
		return
	}
	d.adviceRead = time.Now()

	untrue := []string{"refused", "must be sent again"}
	if d.haveAllBeenDeliveredFor(closeSettles) {
		untrue = append(untrue, "may still be waiting", "send it again", "not arrived")
	}
	for region, c := range d.Coordinators() {
		if troubled[region] {
			continue
		}

		_, text, _ := strings.Cut(d.askAsAnn(region, "/public/", nil), "<h2>Incidents</h2>")
		for _, in := range c.Incidents() {
			if in.IsDelivery() {
				text += d.askAsAnn(region, "/support/"+in.ID, nil)
			}
		}
		for _, words := range untrue {
			if strings.Contains(text, words) {
				d.Fatalf("at %s, %s says %q:\n%s", clockTime(time.Now()), region, words, text)
			}
		}
	}
}

// haveAllBeenDeliveredFor reports whether the providers have worked for some time, and have delivered all that they held.
func (d *dayTale) haveAllBeenDeliveredFor(length time.Duration) bool {
	isRecent := func(f providerFault) bool { return f.until.IsZero() || time.Since(f.until) < length }
	return !d.hasDrained && !slices.ContainsFunc(d.providerFaults, isRecent)
}

// wasJustRepaired reports whether a provider's fault has ended a moment ago. The regions then judge their missing
// messages anew, and the counts follow once a coordinator has copied those.
func (d *dayTale) wasJustRepaired() bool {
	return slices.ContainsFunc(d.providerFaults, func(f providerFault) bool { return time.Since(f.until) < time.Minute })
}

// checkBacklogTickets verifies that an incident has a ticket if much of its mail is missing, and that the ticket was
// resolved if all has arrived.
func (d *dayTale) checkBacklogTickets() {
	for _, in := range d.coordinator(measured).Incidents() {
		jobs := d.Hosts[measured].Parts().Store.ListJobs(true)
		has := func(action store.Action) bool {
			return slices.ContainsFunc(jobs, func(j store.Job) bool {
				return j.Alert.Subject == api.NewSubject(health.Backlog, in.ID) && j.Action == action && j.State == store.Done
			})
		}

		b := in.Backlog()
		isLong := in.IsDelivery() && d.countUndelivered(in) > max(1, b.Accepted*3/100)
		wasOverByClose := b.Missing() == 0 && b.LastArrival.Before(in.Closed.Add(-time.Minute)) && in.Mail.Failed+in.Mail.SetAside == 0
		since := window{in.Onset, time.Now()}
		wasSeenByAll := d.countRegions(since, hostIsOff) == 0 && d.countRegions(since, serversAreCut) != 1
		switch {
		case has(store.Trigger) && (in.Alerted.IsZero() || wasOverByClose && wasSeenByAll):
			d.Errorf("%s has a needless ticket about its backlog %+v", in.ID, b)
		case isLong && !in.Alerted.IsZero() && (!has(store.Trigger) || has(store.Resolve)):
			d.Errorf("%s has no open ticket about its backlog %+v: %q", in.ID, b, d.tickets())
		case has(store.Trigger) && b.Missing() == 0 && time.Since(b.LastArrival) > 5*time.Minute && !has(store.Resolve):
			d.Errorf("nobody is told that the backlog of %s has arrived: %q", in.ID, d.tickets())
		}
	}
}
