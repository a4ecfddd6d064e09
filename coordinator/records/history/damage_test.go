package history

import (
	"bytes"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"mailquorum/internal/cluster/canarysync"
	"mailquorum/probes"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func openAt(t *testing.T, path string) *History {
	t.Helper()
	h, err := Open(path, slog.New(slog.DiscardHandler))
	must(t, err)
	t.Cleanup(func() { h.Close() })
	return h
}

// fillSmall gives a history two records, and four days of two services. The first day's canaries are deleted.
func fillSmall(t *testing.T, h *History) {
	f := newFleet()
	batch := Batch{Node: "a"}
	for i := range 48 {
		c := probes.Canary{
			ID:      probes.NewID(),
			Service: []string{"mail", "other"}[i%2],
			Sent:    start.Add(time.Duration(i) * 2 * time.Hour),
			Outcome: probes.Delivered,
		}
		entry := canarysync.Entry{Rev: int64(i + 1), Canary: c}
		batch.Entries = append(batch.Entries, Entry{entry, f.Nodes[0], bytes.Repeat(c.ID[:], 10+i%3*40)})
	}

	must(t, h.Take(batch, start), h.Summarize(),
		h.Prune(t.Context(), dayNumber(1), start, func(string) []Period { return nil }),
		h.PutRecord(Record{Key: "terms/1", Rank: []byte{1}, Body: bytes.Repeat([]byte("contract"), 400)}),
		h.PutRecord(Record{Key: "remark/1", Rank: []byte{1}, Body: []byte("note")}))
}

// listContent returns a line for each record, summary, canary and signed entry.
func listContent(t *testing.T, h *History) (lines []string) {
	const query = `SELECT concat_ws(' ', name, hex(rank), hex(body)) FROM record
		UNION ALL SELECT concat_ws(' ', service, start, hex(body)) FROM summary
		UNION ALL SELECT concat_ws(' ', hex(id), service, sent, outcome, crc) FROM canary
		UNION ALL SELECT concat_ws(' ', hex(id), hex(raw)) FROM entry ORDER BY 1`
	var line string
	must(t, h.Summarize(), h.read(query, nil, []any{&line}, func() { lines = append(lines, line) }))
	return lines
}

// forEachDamagedSector calls f with a history whose file had one sector in step overwritten, with zeros or garbage, once
// that has been checked and replaced. sound is a history that has copied it before.
func forEachDamagedSector(t *testing.T, step int, f func(t *testing.T, h, sound *History, want []string)) {
	const sector = 512
	path := filepath.Join(t.TempDir(), "history.db")
	h, sound := openAt(t, path), inFile(t)
	fillSmall(t, h)
	want := listContent(t, h)
	must(t, sound.CopyAll(t.Context(), h, dayNumber(30)), h.Close())

	content, err := os.ReadFile(path)
	must(t, err)
	for i := 0; i < len(content)/sector; i += step {
		t.Run(fmt.Sprint("sector ", i), func(t *testing.T) {
			fill := byte(i / 2 % 2 * 0xa5) // a page has two sectors
			damaged := slices.Concat(content[:i*sector], bytes.Repeat([]byte{fill}, sector), content[(i+1)*sector:])
			path := filepath.Join(t.TempDir(), "history.db")
			must(t, os.WriteFile(path, damaged, 0o600))

			h := openAt(t, path)
			h.CheckIfDue(t.Context())
			must(t, h.ReopenIfLost())
			f(t, h, sound, want)
		})
	}
}

func salvageAll(t *testing.T, h *History) {
	for _, path := range h.ListDamagedFiles() {
		must(t, h.Salvage(t.Context(), path, dayNumber(30)))
	}
}

func TestASpareMakesUpForEachDamagedSector(t *testing.T) {
	step := 1
	if testing.Short() {
		step = 13
	}
	forEachDamagedSector(t, step, func(t *testing.T, h, spare *History, want []string) {
		must(t, h.CopyAll(t.Context(), spare, dayNumber(30)))
		salvageAll(t, h)
		if got := listContent(t, h); !slices.Equal(got, want) {
			t.Errorf("the repaired history differs: it has %d rows, and had %d", len(got), len(want))
		}
	})
}

func TestSalvageKeepsMostRowsAndInventsNone(t *testing.T) {
	var kept, all int
	forEachDamagedSector(t, 11, func(t *testing.T, h, _ *History, want []string) {
		salvageAll(t, h)
		all += len(want)
		for _, line := range listContent(t, h) {
			isSummary := bytes.HasPrefix([]byte(line), []byte("mail ")) || bytes.HasPrefix([]byte(line), []byte("other "))
			if slices.Contains(want, line) {
				kept++
			} else if !isSummary { // that of a day which has lost canaries is made anew
				t.Errorf("a row that was never written: %.100s", line)
			}
		}
	})

	t.Logf("%d of %d rows are kept", kept, all)
	if kept < all*3/4 {
		t.Error("want at least three quarters")
	}
}

func TestTheDailyCheckFindsDamageThatNobodyReads(t *testing.T) {
	for table, column := range map[string]string{"canary": "latency", "entry": "raw_crc", "record": "crc", "summary": "crc"} {
		synctest.Test(t, func(t *testing.T) {
			h := inFile(t)
			fillSmall(t, h)
			h.CheckIfDue(t.Context())
			must(t, h.Write(func(tx *sql.Tx) error {
				_, err := tx.Exec(fmt.Sprintf(`UPDATE %s SET %s = %[2]s + 1`, table, column))
				return err
			}))

			for _, isDue := range []bool{false, true} {
				time.Sleep(12 * time.Hour)
				h.CheckIfDue(t.Context())
				if h.HasShownDamage() != isDue {
					t.Errorf("%s: has shown damage = %v, want %v", table, h.HasShownDamage(), isDue)
				}
			}
		})
	}
}

// The batch was asked for before the file was replaced.
func TestANewFileTakesNoMarkForEntriesThatItLacks(t *testing.T) {
	h := inFile(t)
	must(t, h.Take(Batch{Node: "a", After: 100, Upto: 110}, start))
	if mark, _, err := h.Mark("a"); mark != 0 || err != nil {
		t.Errorf("the mark = %d (error %v), want 0", mark, err)
	}
}
