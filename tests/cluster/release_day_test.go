//go:build !race

package cluster

import (
	"archive/zip"
	"flag"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mailquorum/internal/api"
	"mailquorum/setup"
	"mailquorum/tests/fake/mailsim"
)

var release = flag.String("release", "", "have the tests TestSaveARelease… save the hosts of this `VERSION`")

// The saved day lies in January. The hosts are saved in February, when they have measured that day for good.
var (
	savedDay = time.Date(2000, time.January, 20, 0, 0, 0, 0, time.UTC)
	savedAt  = time.Date(2000, time.February, 2, 1, 0, 0, 0, time.UTC)

	// slowSpell is a time of the saved day in which all mail arrived within two minutes.
	slowSpell = window{savedDay.Add(time.Hour), savedDay.Add(80 * time.Minute)}
)

// januaryFile is the reference file with every kind of SLA term. The promise changes in February, so that only the
// history knows that of January.
var januaryFile = edited(ReferenceFile, "regions:\n", `zone: Europe/Berlin
providers:
  mimecast:
    sla: {promise: 99.95, granularity: 5m, shortest: 10m, maintenance: 3h, zone: Europe/London, credits: [{below: 99.95, due: a week}]}
    maintenance:
      - {from: "2000-01-20 01:35", until: "2000-01-20 01:45", text: a new rack}
      - {from: "Thu 00:50 UTC", until: "00:55", text: patches}
  tenant.test:
    sla: {like: microsoft}
regions:
`)

// TestSaveARelease plays a day with every outcome, excuse and kind of remark on three hosts, and saves their directories
// while an alert is open. TestEachReleaseCarriesOver starts later versions on them.
func TestSaveARelease(t *testing.T) {
	if *release == "" {
		t.Skip("it runs once for each release, with -release VERSION")
	}

	onSavedDay(t, savedDay, func(b *bubble) {
		b.must(b.StartHosts(b.Context(), b.Laptop))
		b.Gateway.Set(mailsim.Drop, mailsim.In) // inbound mail has never worked
		b.applyFrom(b.Laptop, setup.Options{Force: true})
		b.healAfter(10 * time.Minute)

		playSlowSpell(b)
		playOutagesAndRemarks(b)
		playOwnTrouble(b)
		b.stopAll()

		time.Sleep(time.Until(savedAt.Add(-time.Hour)))
		b.startAll()
		b.edit("promise: 99.95", "promise: 90")
		b.apply()
		time.Sleep(40 * time.Minute)
		served := b.describeServedPast("eu-west")

		b.Gateway.Set(mailsim.Hold)
		alerts := len(b.Pager.Incidents())
		b.awaitAlert(b.Pager, alerts+1)
		time.Sleep(2 * time.Minute)
		b.Relay.Set(mailsim.CutAfterData)
		time.Sleep(4 * time.Minute)
		b.readJanuary("eu-west") // the histories then have the messages that are still under way
		b.stopAll()

		stored := b.describeStoredPast()
		b.wantAllKinds(stored)
		b.saveRelease(*release+".zip", map[string]string{"stored.txt": stored, "served.txt": served})
	})
}

func (b *bubble) healAfter(d time.Duration) {
	time.Sleep(d)
	b.must(b.Heal())
	b.Flush()
	time.Sleep(5 * time.Minute)
}

func playSlowSpell(b *bubble) {
	time.Sleep(time.Until(slowSpell.from))
	b.Gateway.Set(mailsim.LateDelivery(100 * time.Second))
	b.healAfter(time.Until(slowSpell.until))
	time.Sleep(25 * time.Minute)
}

func playOutagesAndRemarks(b *bubble) {
	say := func(r api.Remark) api.Remark {
		b.Helper()
		r.Author = "ann"
		saved, err := b.coordinator("us-east").AddRemark(r)
		b.must(err)
		time.Sleep(2 * time.Second)
		return saved
	}
	outage := func(mode mailsim.Mode, mail string, lasts time.Duration) (id string) {
		b.Gateway.Set(mode, mail)
		b.healAfter(lasts)
		b.within(2*time.Hour, "the close", b.state(api.Up))
		for _, in := range b.coordinator("us-east").Incidents() {
			if in.IsDelivery() {
				return in.ID
			}
		}
		return ""
	}

	held := outage(mailsim.Hold, mailsim.In, 15*time.Minute)
	say(api.Remark{Kind: api.ProviderConfirmed, Incident: held, Text: "their status page"})
	b.coordinator("eu-west").AcknowledgeNotification("on-call", "m1", func(api.AlertID) bool { return true }, "", "ann", time.Now())
	say(api.Remark{Kind: api.Note, Incident: held, Text: "case 4711"})
	say(api.Remark{Kind: api.Responsible, Incident: held, Provider: "mimecast", Text: "they say so"})
	update := say(api.Remark{Kind: api.Update, Incident: held, Text: "We are on it."})
	say(api.Remark{Kind: api.Update, Incident: held, Of: update.ID, Text: "It is over."})

	lost := outage(mailsim.Drop, mailsim.Out, 12*time.Minute)
	say(api.Remark{Kind: api.FalseAlarm, Incident: lost, Text: "our own test"})
	outage(mailsim.RcptReply("550 5.3.0 no"), mailsim.Out, 8*time.Minute)
	outage(mailsim.RcptReply("550 5.1.1 no such user"), mailsim.In, 12*time.Minute) // the relay suppresses the address

	announcement := say(api.Remark{Kind: api.Announcement, Text: "Outlook cannot sign in."})
	say(api.Remark{Kind: api.End, Of: announcement.ID})
	silence := say(api.Remark{Kind: api.Silence, Until: time.Now().Add(time.Hour)})
	say(api.Remark{Kind: api.End, Of: silence.ID})
	say(api.Remark{Kind: api.Maintenance, Services: []string{Domain}, Until: time.Now().Add(10 * time.Minute)})
	say(api.Remark{Kind: api.Silence, Services: []string{Internal}, From: savedAt.Add(24 * time.Hour), Until: savedAt.Add(25 * time.Hour)})
	say(api.Remark{Kind: api.Drill, Services: []string{Inbound}, Until: time.Now().Add(time.Minute)})
}

func playOwnTrouble(b *bubble) {
	for _, reply := range []string{"451 4.7.500 server busy", "550 5.7.1 not allowed", "554 5.0.0 sending is paused"} {
		b.Relay.Set(mailsim.RcptReply(reply))
		b.healAfter(4 * time.Minute)
	}
	b.Tenant.Set(mailsim.Junk)
	b.healAfter(4 * time.Minute)

	b.must(b.Relay.SetPassword("canary", "changed"))
	time.Sleep(4 * time.Minute)
	b.must(b.Relay.SetPassword("canary", Password))

	closePorts("ap-south")(b)
	b.healAfter(15 * time.Minute)

	b.Hosts["us-east"].SetDown(true)
	time.Sleep(15 * time.Minute)
	b.Hosts["us-east"].SetDown(false)

	b.Hosts["eu-west"].SetClockOffset(time.Hour)
	b.Relay.Set(mailsim.Drop)
	b.healAfter(10 * time.Minute)
	b.Hosts["eu-west"].SetClockOffset(0)

	// The host reaches no company's submission port, while its controls pass.
	for _, host := range []string{tenantHost, "mail.relay.test"} {
		b.Network.Cut(b.Hosts["ap-south"].Name, host, true)
		defer b.Network.Cut(b.Hosts["ap-south"].Name, host, false)
	}
	time.Sleep(15 * time.Minute)
}

// wantAllKinds fails the test unless the day has had each outcome, excuse and kind of remark.
func (b *bubble) wantAllKinds(stored string) {
	for prefix, kinds := range map[string]string{
		"summary outcome=": "in_flight delivered failed auth_failed throttled policy ambiguous late junked bounced lost unknown",
		"summary excuse=":  "network clock host port account outside setup suppressed",
		`remark "kind":"`:  "acknowledged answered note responsible false_alarm update announcement maintenance silence end drill",
	} {
		table, field, _ := strings.Cut(prefix, " ")
		for _, kind := range strings.Fields(kinds) {
			isFound := false
			for line := range strings.Lines(stored) {
				isFound = isFound || strings.Contains(line, " "+table+" ") && strings.Contains(line, field+kind)
			}
			if !isFound {
				b.Errorf("no %s has %s%s", table, field, kind)
			}
		}
	}
}

// saveRelease writes an archive below testdata/releases: the directories of all hosts, and some further files.
func (b *bubble) saveRelease(archiveName string, files map[string]string) {
	for name, text := range files {
		b.must(os.WriteFile(filepath.Join(b.opt.Dir, name), []byte(text), 0o600))
	}

	out, err := os.Create(filepath.Join("testdata", "releases", archiveName))
	b.must(err)
	archive := zip.NewWriter(out)
	b.must(archive.AddFS(os.DirFS(b.opt.Dir)))
	b.must(archive.Close())
	b.must(out.Close())
}

// loadRelease replaces the world's directories by those of an archive.
func (b *bubble) loadRelease(path string) {
	archive, err := zip.OpenReader(path)
	b.must(err)
	defer archive.Close()

	b.must(os.RemoveAll(b.opt.Dir))
	b.must(os.CopyFS(b.opt.Dir, archive))
	b.must(filepath.WalkDir(b.opt.Dir, func(path string, _ fs.DirEntry, err error) error {
		b.must(err)
		return os.Chmod(path, 0o700) // the daemon refuses secrets that others can read
	}))
	for _, region := range allRegions {
		if _, err := fs.Stat(archive, region); err == nil {
			b.Hosts[region] = b.NewHost(region)
		}
	}
}
