//go:build !race

package cluster

import (
	"context"
	"database/sql"
	"os"
	"strings"
	"testing"
	"time"

	"mailquorum/setup"
	"mailquorum/tests/fake/mailsim"
)

// damageOldHistory gives a host two weeks of older mail. While it runs, 4 kB in the middle of that become zeros.
func (b *bubble) damageOldHistory(h *Host) {
	const insert = `WITH RECURSIVE k(i) AS (SELECT 10000 UNION ALL SELECT i - 1 FROM k WHERE i > 1)
		INSERT INTO canary SELECT randomblob(16), $1, $1, $2, $2, '', $3 - i * 120000,
		'delivered', 0, 0, 0, 0, '', 0, 1000, 1, 0 FROM k`
	b.must(h.Parts().History.Write(func(tx *sql.Tx) error {
		_, err := tx.Exec(insert, measured, Internal, time.Now().AddDate(0, 0, -10).UnixMilli())
		return err
	}))
	b.restart(measured) // that moves all rows from the write-ahead log into the file
	b.awaitAllUp()

	file, err := os.OpenFile(h.StatePath("history.db"), os.O_WRONLY, 0)
	b.must(err)
	defer file.Close()
	info, err := file.Stat()
	b.must(err)
	_, err = file.WriteAt(make([]byte, 4096), info.Size()/2&^4095)
	b.must(err)
	h.Parts().History.DB().SetMaxIdleConns(0) // empties the caches
}

// meetDamage has a page meet damage in the history, and then applies an unrelated change.
func (b *bubble) meetDamage(h *Host, apply func(setup.Options)) {
	const ticket = "The history on the monitor host eu-west is damaged"
	advice := []string{"history.db", "The next reload", "Backup and restore"}
	b.damageOldHistory(h)

	b.wantText("/?period=90d", append(advice, ticket)...)
	b.wantNoText("/?period=90d", "has not answered")
	b.wantNoText("/public/", "damaged")
	b.within(time.Minute, "the ticket", func() bool { return b.Room.has(ticket) })

	for _, isDry := range []bool{true, false} {
		var out strings.Builder
		apply(setup.Options{Out: &out, DryRun: isDry})
		for _, text := range append(advice, ticket) {
			if !strings.Contains(out.String(), text) || !b.Room.has(text) {
				b.Errorf("want %q from apply and in the ticket:\n%s\n%s", text, &out, b.Room.Messages())
			}
		}
		if _, err := os.Stat(h.StatePath("history.db.damaged")); os.IsNotExist(err) != isDry {
			b.Errorf("looking for the file that was put aside (dry run: %v): %v", isDry, err)
		}
	}

	time.Sleep(10 * time.Minute)
	b.wantNoText("/?period=90d", ticket)
	if n := b.countMessages("damaged"); n != 1 {
		b.Errorf("want one ticket, which stays open:\n%s", b.Room.Messages())
	}
}

func TestDamageThatAPageHasMetIsToldInACluster(t *testing.T) {
	inBubble(t, smallFile, func(b *bubble) {
		b.edit("gateway: acme", "gateway: acme, title: New")
		b.meetDamage(b.Hosts[measured], func(o setup.Options) {
			_, err := b.Laptop.Apply(b.Context(), o)
			b.must(err)
		})
	})
}

func TestDamageThatAPageHasMetIsToldOnOneHost(t *testing.T) {
	onOneHost(t, smallFile, func(b *bubble, h *Host) {
		askState := func(context.Context, string) []setup.RegionState { return setup.DescribeRegions(h.Parts().Node) }
		b.meetDamage(h, func(o setup.Options) {
			file, _, _ := strings.Cut(edited(smallFile, "gateway: acme", "gateway: acme, title: New"), "regions:")
			b.must(h.WriteConfig(file))
			d, err := h.ReadDraft(measured, nil)
			b.must(err)
			_, err = h.ApplyAlone(b.Context(), d, h.completeOptions(o), setup.Daemon{Listen: h.Name, AskState: askState})
			b.must(err)
		})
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
