package sqlite

import (
	"database/sql"
	"path/filepath"
	"sync/atomic"
	"testing"
)

// One caller, one fsync for each row; and many callers that share them.
func BenchmarkWrite(b *testing.B) {
	for name, callers := range map[string]int{"one caller": 1, "32 callers": 32} {
		b.Run(name, func(b *testing.B) {
			j, err := Open(filepath.Join(b.TempDir(), "a.db"), schema)
			if err != nil {
				b.Fatal(err)
			}
			defer j.Close()
			var n atomic.Int64
			b.SetParallelism(callers)
			if callers == 1 {
				for b.Loop() {
					if err := j.Write(put(int(n.Add(1)), "x")); err != nil {
						b.Fatal(err)
					}
				}
				return
			}
			b.RunParallel(func(pb *testing.PB) {
				for pb.Next() {
					if err := j.Write(put(int(n.Add(1)), "x")); err != nil {
						b.Fatal(err)
					}
				}
			})
		})
	}
}

// BenchmarkSQLite writes the same rows without this package, as an SQLite expert would: each in a
// transaction, or 32 of them.
func BenchmarkSQLite(b *testing.B) {
	for name, rows := range map[string]int{"a row in each transaction": 1, "32 rows": 32} {
		b.Run(name, func(b *testing.B) {
			db, err := sql.Open("sqlite", filepath.Join(b.TempDir(), "a.db")+"?_pragma=journal_mode(WAL)&_pragma=synchronous(FULL)")
			if err != nil {
				b.Fatal(err)
			}
			defer db.Close()
			db.SetMaxOpenConns(1)
			if _, err := db.Exec(schema[0]); err != nil {
				b.Fatal(err)
			}
			for n := 0; n < b.N; {
				tx, err := db.Begin()
				for range min(rows, b.N-n) {
					if n++; err == nil {
						err = put(n, "x")(tx)
					}
				}
				if err == nil {
					err = tx.Commit()
				}
				if err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
