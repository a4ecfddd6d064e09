//go:build !race

package cluster

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"mailquorum/agent/journal"
	"mailquorum/coordinator/records/downtime"
	"mailquorum/coordinator/records/history"
	"mailquorum/coordinator/records/store"
	"mailquorum/coordinator/records/terms"
	"mailquorum/internal/api"
	"mailquorum/internal/secret"
	"mailquorum/probes"
	"mailquorum/setup"
)

// Three hosts are upgraded while an alert is open. This version must read their databases as the release that wrote them
// did, and serve the same past. Only the downtime may differ, because it is measured anew.
func TestEachReleaseCarriesOver(t *testing.T) {
	paths, _ := filepath.Glob("testdata/releases/*.zip")
	if len(paths) == 0 {
		t.Fatal("no release is saved")
	}

	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) {
			onSavedDay(t, savedAt, func(b *bubble) {
				b.loadRelease(path)
				b.wantAsSaved("stored.txt", b.describeStoredPast())

				findUndecodable := b.watchDecoding()
				b.startAll()
				time.Sleep(5 * time.Minute)
				for _, region := range allRegions {
					b.wantAsSaved("served.txt", b.describeServedPast(region))
					b.wantSlowSpellNotDown(region)
				}
				b.wantNoAlert()

				b.stopAll()
				for _, problem := range findUndecodable() {
					b.Error(problem)
				}
			})
		})
	}
}

// wantSlowSpellNotDown shows that a host has measured the past anew. Version 0.4.0 has saved some minutes of that time as down.
func (b *bubble) wantSlowSpellNotDown(region string) {
	for _, account := range b.readJanuary(region) {
		for _, run := range account.Runs {
			if isDownRun(run) && slowSpell.overlaps(window{run.From, run.To}) {
				b.Errorf("%s counts %v as downtime of %s, although mail was only slow", region, window{run.From, run.To}, account.Service)
			}
		}
	}

	slow, _ := b.coordinator(region).Incident("delivery/mimecast/1")
	if minutes := downMinutes(slow, Inbound); minutes != nil {
		b.Errorf("at %s, the incident of the slow mail has %s of downtime, want none", region, formatMinutes(minutes))
	}
}

// onSavedDay runs a tale in a world with januaryFile that has no hosts yet, from some time on.
func onSavedDay(t *testing.T, from time.Time, tale func(b *bubble)) {
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(from))
		playIn(t, dir, januaryFile, tale)
	})
}

func (b *bubble) stopAll() {
	for _, h := range b.Hosts {
		b.must(h.Stop())
	}
}

func (b *bubble) startAll() {
	for _, h := range b.Hosts {
		if h.Start(); h.Parts().Coordinator == nil {
			b.Fatalf("%s does not start: %v", h.Name, h.Stop())
		}
	}
}

// ruleZone finds the time zone of an SLA rule, which 0.4.0 has stored, and which no longer acts.
var ruleZone = regexp.MustCompile(`(?m)^(terms/.*s) (UTC|Europe/London) \[`)

// lostCount finds how many messages of a month were called lost. Up to 0.5.0 that was said of an overdue message at
// once, and now only after seven days. The other counts of the line still tell how many have not arrived.
var lostCount = regexp.MustCompile(`(?m)( failed=\d+) lost=\d+$`)

func (b *bubble) wantAsSaved(name, got string) {
	b.Helper()
	want, err := os.ReadFile(filepath.Join(b.opt.Dir, name))
	b.must(err)
	want = ruleZone.ReplaceAll(want, []byte("$1 ["))
	want = lostCount.ReplaceAll(want, []byte("$1"))
	if diff := gocmp.Diff(strings.Split(string(want), "\n"), strings.Split(got, "\n")); diff != "" {
		b.Errorf("%s (-the release +this version):\n%.4000s", name, diff)
	}
}

// describeStoredPast lists what the databases of the stopped hosts hold. Like describeServedPast, it spells out each
// field, so that a later version may add some.
func (b *bubble) describeStoredPast() string {
	var text strings.Builder
	log := slog.New(slog.DiscardHandler)
	for _, region := range allRegions {
		say := func(table, line string) { fmt.Fprintln(&text, region, table, line) }
		h := b.Hosts[region]
		if h == nil {
			continue
		}

		j, err := journal.Open(h.StatePath("agent.db"))
		b.must(err)
		b.must(j.All(time.Time{}, savedAt, func(c probes.Canary) { say("journal", describeMessage(c)) }))
		b.must(j.Close())

		past := b.openSavedHistory(h)
		b.listHistory(past, say)
		b.must(past.Close())

		st, err := store.Open(h.StatePath("coordinator.db"), log)
		b.must(err)
		b.listStore(st, say)
		b.must(st.Close())
	}
	return text.String()
}

// openSavedHistory opens the history of a stopped host. It is in PostgreSQL if the host has an address for that.
func (b *bubble) openSavedHistory(h *Host) *history.History {
	address, err := os.ReadFile(h.ConfigPath(setup.HostSecretsDir, "history"))
	if err != nil {
		past, err := history.Open(h.StatePath("history.db"), slog.New(slog.DiscardHandler))
		b.must(err)
		return past
	}

	past, err := history.Connect(b.Context(), secret.New(strings.TrimSpace(string(address))), history.Monitor{
		Name:     singleName,
		Fallback: func(owner string) (*history.History, error) { return nil, fmt.Errorf("it belongs to %s", owner) },
	})
	b.must(err)
	return past
}

func (b *bubble) listHistory(past *history.History, say func(table, line string)) {
	damaged, err := past.ReadAll(savedDay, savedAt, func(r history.Row) { say("message", r.Region+" "+describeMessage(r.Canary)) })
	b.must(err)
	say("damaged", fmt.Sprint(damaged))

	for _, service := range allServices {
		b.must(past.ReadOutcomes(service, savedDay, savedAt, func(c downtime.Canary) {
			say("row", fmt.Sprint(c.Sent.UnixMilli(), " ", c.Outcome, " ", c.Stage, " ", c.SetAside))
		}))

		lanes, damaged, err := past.ReadLanes(service, savedDay, savedAt)
		b.must(err)
		say("damaged", fmt.Sprint(damaged))
		for _, l := range lanes {
			for _, r := range l.Series {
				x := r.Result
				say("summary", fmt.Sprintf("%s %s %d from %d to %d latency=%d outcome=%v stage=%v follow-up=%t unreadable=%t failed=%t excuse=%s",
					l.Region, l.Route, r.N, r.First, r.Last, r.Latency, x.Outcome, x.Stage, x.Confirm, x.IsScan, x.HasFailed, x.SetAside))
			}
		}
	}
}

func (b *bubble) listStore(st *store.Store, say func(table, line string)) {
	incidents, err := st.IncidentsBetween(time.Time{}, savedAt)
	b.must(err)
	for _, in := range incidents {
		say("incident", describeIncident(in))
	}
	for _, r := range st.ListRemarks() {
		fields, err := api.MarshalStored(r.Remark)
		b.must(err)
		say("remark", fmt.Sprint(r.Signer, " ", len(r.Raw), " ", string(fields)))
	}
	for _, j := range st.ListJobs(true) {
		say("notification", fmt.Sprint(j.Alert.Key(), " ", j.Action, " ", j.Revision, " ", j.Round, " ", j.State, " ", j.Created.Unix()))
	}
	for _, r := range st.AllReceipts() {
		say("receipt", fmt.Sprint(r.Alert.Key(), " ", r.Action, " ", r.Coordinator, " ", r.Destination, " ", r.State == store.Sent))
	}
}

func describeMessage(c probes.Canary) string {
	return fmt.Sprintf("%v %s sent=%d latency=%v outcome=%v stage=%v reply=%q follow-up=%t content=%t unreadable=%t failed=%t excuse=%s hops=%d",
		c.ID, c.Route, c.Sent.UnixMilli(), c.Latency, c.Outcome, c.Stage, c.Reply.Text, c.Confirm, c.IsContent, c.IsScan, c.HasFailed, c.SetAside, len(c.Hops))
}

// storedKinds gives events the names that the archives of the releases have.
var storedKinds = strings.NewReplacer(api.ProviderConfirmed, "acknowledged", api.Acknowledged, "answered")

func describeIncident(in api.Incident) string {
	text := fmt.Sprintf("%s %s %s of %v alerts=%d false-alarm=%t", in.ID, in.State, in.Level, in.Services, in.Alerts, in.IsFalseAlarm())
	for _, t := range []time.Time{in.Opened, in.Alerted, in.Acknowledged, in.ProviderConfirmed, in.Closed, in.Resolved} {
		text += fmt.Sprint(" ", t.Unix())
	}
	for _, s := range in.Suspicions {
		text += fmt.Sprintf("\n  %s from %d to %d", s.Service, s.From.Unix(), s.To.Unix())
		for _, p := range s.Suspects {
			text += fmt.Sprint(" ", p.Kind, "/", p.Name)
		}
	}
	for _, e := range sortTimeline(in).Timeline {
		text += fmt.Sprintf("\n  %d %s %s", e.At.Unix(), storedKinds.Replace(string(e.What)), e.Text)
	}
	return text
}

func (b *bubble) readJanuary(region string) []api.SLA {
	accounts, err := b.coordinator(region).SLA(api.MonthOf(savedDay), "")
	b.must(err)
	return accounts
}

// describeServedPast lists what a running host says of January, apart from the downtime, and the silences to come.
func (b *bubble) describeServedPast(region string) string {
	var lines []string
	c := b.coordinator(region)
	for _, in := range c.Incidents() {
		if in.Opened.Month() == savedDay.Month() {
			lines = append(lines, describeIncident(in))
		}
	}
	for _, r := range slices.Concat(c.Updates(), c.Status().Silences) {
		lines = append(lines, fmt.Sprint(r.Kind, " ", r.ID, " ", r.Text, " ", r.Services, " ", r.Until.Unix()))
	}

	for _, a := range b.readJanuary(region) {
		m := a.Count
		lines = append(lines, fmt.Sprintf("%s sent=%d on-time=%d late=%d failed=%d", a.Service, m.Sent, m.OnTime, m.Delayed, m.Failed))
		for _, charge := range append(a.Charges, a) {
			lines = append(lines, fmt.Sprintf("  %s promise=%v maintenance=%d", charge.Provider, charge.Promise, charge.Maintenance))
		}
	}
	return strings.Join(append(lines, b.describeTerms(region)...), "\n")
}

// describeTerms lists the SLA rules and the windows of each configuration that a host's history has of January.
func (b *bubble) describeTerms(region string) (lines []string) {
	past := b.Hosts[region].Parts().History
	ranks, err := past.ListRanks()
	b.must(err)

	for key := range ranks {
		if !strings.HasPrefix(key, "terms/") {
			continue
		}
		record, err := past.ReadRecord(key)
		b.must(err)
		t, err := new(terms.Pool).Decode(record.Body)
		b.must(err)
		if t.From.Month() != savedDay.Month() {
			continue
		}

		for provider, r := range t.Rules {
			lines = append(lines, fmt.Sprintln(key, provider, r.Promise, r.Granularity, r.Shortest, r.Maintenance, r.Credits, r.Terms))
		}
		for _, w := range t.Windows {
			lines = append(lines, fmt.Sprintln(key, w.Services, w.Provider, w.From.Unix(), w.Until.Unix(), w.Weekly.Zone, w.Weekly.Start, w.Weekly.End, w.Text))
		}
		for _, service := range allServices {
			lines = append(lines, fmt.Sprintln(key, service, t.IntervalOf(service)))
		}
	}
	slices.Sort(lines)
	return lines
}
