//go:build !race

package cluster

import (
	"bytes"
	"database/sql"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"mailquorum/daemon"
	"mailquorum/internal/api"
	"mailquorum/internal/roster"
	"mailquorum/internal/sqlite"
	"mailquorum/tests/fake/mailsim"
)

var sectorSize = flag.Int("sector", 4096, "the `bytes` that TestNoDamagedSectorLosesThePast damages at once")

// smallPast is a single host's month with an outage, a maintenance window, and a contract that has changed since.
type smallPast struct {
	*bubble
	host   *Host
	month  api.Period
	outage api.Incident
}

// playSmallPast leaves the host stopped, just after the outage.
func (b *bubble) playSmallPast() smallPast {
	file, _ := readFirstSetup(b.T)
	b.startUnproven(file + "providers: {mimecast: {sla: {promise: 99.99}}}\n")
	time.Sleep(10 * time.Minute)
	_, err := b.enterWindow(time.Now(), time.Now().Add(3*time.Minute))
	b.must(err)

	p := smallPast{bubble: b, host: b.Hosts[measured], month: thisMonth()}
	p.outage = b.playHold(10 * time.Minute)
	if down := b.readAccountOf(p.month, Inbound).Down; down < 5 {
		b.Fatalf("the test is wrong: the outage has %d minutes of downtime", down)
	}

	b.must(p.host.Stop())
	b.must(p.host.WriteConfig(file + "providers: {mimecast: {sla: {promise: 90}}}\n"))
	return p
}

// playHold has the gateway hold all mail, and returns that incident some time after its close.
func (b *bubble) playHold(lasts time.Duration) api.Incident {
	b.Gateway.Set(mailsim.Hold)
	time.Sleep(lasts)
	b.Gateway.Release()
	time.Sleep(15 * time.Minute)

	all := b.coordinator(measured).Incidents()
	i := slices.IndexFunc(all, func(in api.Incident) bool { return in.IsDelivery() && in.Final })
	if i < 0 {
		b.Fatalf("the test is wrong: no incident has closed:\n%s", b.Room.Messages())
	}
	return all[i]
}

func (b *bubble) readAccountOf(month api.Period, service string) api.SLA {
	b.Helper()
	accounts, err := b.coordinator(measured).SLA(month, "")
	b.must(err)
	i := slices.IndexFunc(accounts, func(a api.SLA) bool { return a.Service == service })
	if i < 0 {
		b.Fatalf("%s has no account in %s", service, month)
	}
	return accounts[i]
}

func (b *bubble) enterWindow(from, until time.Time) (api.Remark, error) {
	return b.coordinator(measured).AddRemark(api.Remark{Kind: api.Maintenance, Author: "ann", From: from, Until: until})
}

// readPast returns the month's figures with their contracts, the incident's figures, and its test messages.
func (p smallPast) readPast() []string {
	accounts, err := p.coordinator(measured).SLA(p.month, "")
	p.must(err)
	in, _ := p.coordinator(measured).Incident(p.outage.ID)
	figures, err := json.MarshalIndent([]any{accounts, in.Onset, in.Closed, in.Mail}, "", " ")
	p.must(err)
	return strings.Split(string(figures)+p.askAsAnn(measured, "/api/v1/canaries/"+p.outage.ID, nil), "\n")
}

func (p smallPast) wantPast(want []string, after string) {
	p.Helper()
	if diff := gocmp.Diff(want, p.readPast()); diff != "" {
		p.Errorf("the past after %s (-want +got):\n%.1500s", after, diff)
	}
}

// saveState returns a function that gives the stopped host its present state again.
func (p smallPast) saveState() (reset func()) {
	saved := p.TempDir()
	p.must(os.CopyFS(saved, os.DirFS(p.host.State)))
	return func() {
		p.must(os.RemoveAll(p.host.State))
		p.must(os.CopyFS(p.host.State, os.DirFS(saved)))
	}
}

// age returns the past as a host shows it once the journal has forgotten it, and leaves that host stopped.
func (p smallPast) age() []string {
	p.skipUntil(time.Now().Add(40 * roster.Day))
	want := p.readPast()
	p.must(p.host.Stop())
	return want
}

func (p smallPast) overwrite(name string, at int, content []byte) {
	file, err := os.OpenFile(p.host.StatePath(name), os.O_WRONLY, 0)
	p.must(err)
	defer file.Close()
	_, err = file.WriteAt(content, int64(at))
	p.must(err)
}

func (p smallPast) readFile(name string) []byte {
	content, err := os.ReadFile(p.host.StatePath(name))
	p.must(err)
	return content
}

func (p smallPast) hasPutAside(name string) bool {
	return sqlite.ListDamaged(p.host.StatePath(name)) != nil
}

// Each sector of each file that has a part of the past becomes zeros or garbage in turn.
func TestNoDamagedSectorLosesThePast(t *testing.T) {
	skipIfShort(t)
	inWorld(t, firstSetupFile(t), func(b *bubble) {
		p := b.playSmallPast()
		want := p.age()
		reset := p.saveState()

		for _, name := range []string{daemon.HistoryFile, daemon.SpareFile, daemon.StoreFile} {
			reset()
			sectors, noticed := len(p.readFile(name)) / *sectorSize, 0
			for i := range sectors {
				reset()
				p.overwrite(name, i**sectorSize, bytes.Repeat([]byte{byte(i % 2 * 0xa5)}, *sectorSize))
				p.host.Start()
				time.Sleep(30 * time.Second)

				p.wantPast(want, fmt.Sprintf("damage to sector %d of %s", i, name))
				b.must(p.host.Stop())
				if p.hasPutAside(name) {
					noticed++
				}
			}

			b.Logf("%s has %d sectors, and was replaced %d times", name, sectors, noticed)
			if noticed == 0 {
				b.Errorf("%s was never replaced", name)
			}
		}
	})
}

func firstSetupFile(t *testing.T) string {
	file, _ := readFirstSetup(t)
	return file
}

// The journal's week ends while the host is off, so only what the stop has saved is left.
func TestAHostThatWasOffForWeeksKeepsItsLastHour(t *testing.T) {
	skipIfShort(t)
	inWorld(t, firstSetupFile(t), func(b *bubble) {
		p := b.playSmallPast()
		reset := p.saveState()
		want := p.age()

		reset()
		p.overwrite(daemon.HistoryFile, 0, make([]byte, 512))
		p.host.Start()
		time.Sleep(20 * time.Minute)
		p.wantPast(want, "damage to the first sector")
	})
}

// A host of 0.9.2 has no spare. Damage to one test message must not take the rest with it.
func TestWithoutASpareTheReadableRowsAreKept(t *testing.T) {
	skipIfShort(t)
	inWorld(t, firstSetupFile(t), func(b *bubble) {
		p := b.playSmallPast()
		want := p.age()

		b.must(os.Remove(p.host.StatePath(daemon.SpareFile)))
		p.overwrite(daemon.HistoryFile, len(p.readFile(daemon.HistoryFile))-1024, make([]byte, 1024))
		p.host.Start()
		time.Sleep(2 * time.Minute)

		if !p.hasPutAside(daemon.HistoryFile) {
			b.Fatal("the test is wrong: the damage was not noticed")
		}
		p.wantPast(want, "damage to the last page")
	})
}

// The second damage must find a sound copy again, and must not keep an outage from alerting.
func TestDamageWhileAHostRunsIsRepairedAndTold(t *testing.T) {
	skipIfShort(t)
	inWorld(t, firstSetupFile(t), func(b *bubble) {
		p := b.playSmallPast()
		want := p.age()
		p.host.Start()
		time.Sleep(time.Minute)
		running := b.coordinator(measured)

		p.changeHistory(`UPDATE canary SET latency = latency + 1`)
		_, _ = running.Report(p.outage.ID, "") // it meets the damage
		b.within(2*time.Minute, "the ticket", func() bool { return b.Room.has("has replaced a damaged database") })
		time.Sleep(time.Minute)
		p.wantPast(want, "changed test messages")

		b.Gateway.Set(mailsim.Hold)
		p.changeHistory(`UPDATE summary SET crc = crc + 1`)
		_, _ = running.SLA(p.month, "") // it meets the damage
		time.Sleep(time.Minute)
		p.wantPast(want, "changed summaries")

		alerts := b.countMessages("Outage: ")
		b.within(6*time.Minute, "the alert", func() bool { return b.countMessages("Outage: ") > alerts })
		if b.coordinator(measured) != running {
			b.Error("the node was restarted")
		}
	})
}

func (p smallPast) changeHistory(query string, args ...any) {
	p.must(p.host.Parts().History.Write(func(tx *sql.Tx) error {
		_, err := tx.Exec(query, args...)
		return err
	}))
}

// garbleOldestTerms gives a record a body that cannot be decoded, and the matching checksum.
func (p smallPast) garbleOldestTerms() {
	var key string
	var rank []byte
	const oldest = `SELECT name, rank FROM record WHERE name LIKE 'terms/%' ORDER BY rowid`
	p.must(p.host.Parts().History.DB().QueryRow(oldest).Scan(&key, &rank))

	body := []byte("{garbled")
	p.changeHistory(`UPDATE record SET body = $1, crc = $2 WHERE name = $3`, body, sqlite.Sum(key, rank, body), key)
	p.must(p.host.Stop())
}

func TestARecordThatCannotBeDecodedIsDamage(t *testing.T) {
	skipIfShort(t)
	inWorld(t, firstSetupFile(t), func(b *bubble) {
		const told = "The history on the monitor host eu-west is damaged"
		p := b.playSmallPast()
		want := p.age()

		p.host.Start()
		p.garbleOldestTerms()
		p.host.Start()
		time.Sleep(2 * time.Minute)
		p.wantPast(want, "a garbled record")
		b.wantNoText("/", told)

		b.Log("without a better copy it stays, and people are told")
		for _, path := range sqlite.ListDamaged(p.host.StatePath(daemon.HistoryFile)) {
			b.must(os.Remove(path))
		}
		b.within(10*time.Minute, "the first ticket's end", func() bool { return b.Room.has("damaged database was removed") })
		p.garbleOldestTerms()
		b.must(os.Remove(p.host.StatePath(daemon.SpareFile)))
		p.host.Start()
		time.Sleep(10 * time.Minute)

		b.wantText("/", told)
		b.wantNoText("/public/", "damaged")
		if !b.Room.has(told) || p.hasPutAside(daemon.HistoryFile) {
			b.Errorf("want a ticket, and the file left in place:\n%s", b.Room.Messages())
		}
	})
}

func TestThePagesAndAlertsOutlastAPanicInTheHistory(t *testing.T) {
	onOneHost(t, smallFile, func(b *bubble, h *Host) {
		if h.Parts().History.Write(func(*sql.Tx) error { panic("planted") }) == nil {
			b.Error("a write that has panicked has no error")
		}

		b.Tenant.Set(mailsim.Hold)
		b.awaitAlert(b.Pager, 1)
		b.wantText("/", "not arrived")
		b.wantNoText("/", "cannot be read")
	})
}
