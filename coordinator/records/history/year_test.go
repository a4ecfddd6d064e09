package history

import (
	"database/sql"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"mailquorum/coordinator/records/downtime"
	"mailquorum/internal/cluster/canarysync"
	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

var yearFile = flag.String("year", "", "the `FILE` in which TestWriteAYear writes its history")

// TestWriteAYear writes the history of 100 healthy domains after a year, for measuring backups and repairs. It has 73,000
// test messages a day, and keeps them for as long as a host does. It writes the rows itself, which is far quicker.
func TestWriteAYear(t *testing.T) {
	if *yearFile == "" {
		t.Skip("it only measures, and needs the file of -year")
	}

	h := openAt(t, *yearFile)
	today := time.Now().Truncate(roster.Day)
	for i := range 300 {
		service := fmt.Sprintf("customer-%03d.test-%s", i/3, []string{"inbound", "internal", "outbound"}[i%3])
		must(t, h.Write(func(tx *sql.Tx) (err error) {
			for age := 365; age > 0 && err == nil; age-- {
				err = writeDay(tx, service, today.AddDate(0, 0, -age), age)
			}
			return err
		}))
	}
}

func writeDay(tx *sql.Tx, service string, start time.Time, age int) error {
	const perDay = 243
	putCanary, err := tx.Prepare(`INSERT INTO canary VALUES (?` + strings.Repeat(",?", 16) + `)`)
	if err != nil {
		return err
	}
	defer putCanary.Close()

	s := summary{Service: service, Start: start.UnixMilli(), Canaries: perDay}
	var canaries []downtime.Canary
	for n := range perDay {
		region := []string{"eu-west", "us-east", "ap-south"}[n%3]
		c := probes.Canary{
			ID: probes.NewID(), Service: service, Route: service + "-outside", Outcome: probes.Delivered,
			Sent: start.Add(roster.Day * time.Duration(n) / perDay), Latency: 2*time.Second + rand.N(4*time.Second),
		}
		e := Entry{Entry: canarysync.Entry{Canary: c, Rev: c.Sent.UnixMicro()}, Node: roster.Node{Name: region, Region: region}}
		for age <= 14 && len(e.Raw) < 1900 {
			e.Raw = fmt.Appendf(e.Raw, "from mx%d.%s by mail.provider.test with ESMTPS id %x;", n%9, service, rand.Uint64())
		}

		r := newRow(e)
		s.Hours[r.Sent%day/hour] += r.CRC
		canaries = append(canaries, r.toDowntime())
		if age <= 100 {
			_, err = putCanary.Exec(append(r.fields(), r.CRC)...)
		}
		if r.Raw != nil && err == nil {
			_, err = tx.Exec(`INSERT INTO entry VALUES (?, ?, ?, ?)`, r.ID, r.Node, r.Raw, r.RawCRC)
		}
		if err != nil {
			return err
		}
	}

	s.Lanes = wire.Marshal(downtime.Summarize(canaries))
	return putSummary(tx, s, "true")
}

// BenchmarkRepairAYear fills an empty history from the file of TestWriteAYear.
func BenchmarkRepairAYear(b *testing.B) {
	if *yearFile == "" {
		b.Skip("it only measures, and needs the file of -year")
	}

	from, err := Open(*yearFile, nil)
	if err != nil {
		b.Fatal(err)
	}
	defer from.Close()
	for b.Loop() {
		if err := inFile(b).CopyAll(b.Context(), from, time.Now()); err != nil {
			b.Fatal(err)
		}
	}
}
