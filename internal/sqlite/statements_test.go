package sqlite

import (
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"testing"
)

// A kept statement is in use until its rows are closed, even if it is run again or is evicted meanwhile.
func TestAKeptStatementServesOneQueryAtATime(t *testing.T) {
	j := open(t, filepath.Join(t.TempDir(), "items.db"))
	const query = `SELECT n FROM item WHERE n >= ? ORDER BY n`

	var got string
	err := j.Write(func(tx *sql.Tx) error {
		err := errors.Join(put(1, "one")(tx), put(2, "two")(tx))
		if put(2, "again")(tx) == nil {
			t.Error("a kept statement has ignored a constraint")
		}
		if err = errors.Join(err, put(3, "three")(tx)); err != nil {
			return err
		}

		rows, err := tx.Query(query, 1)
		for err == nil && rows.Next() {
			var outer, inner int
			err = errors.Join(rows.Scan(&outer), tx.QueryRow(query, 4-outer).Scan(&inner))
			got += fmt.Sprint(outer, ":", inner, " ")
			for i := range keptStatements {
				err = errors.Join(err, tx.QueryRow(fmt.Sprint(`SELECT ? + `, i), 1).Scan(&inner))
			}
		}
		return err
	})
	if want := "1:3 2:2 3:1 "; err != nil || got != want {
		t.Errorf("rows of a query, each with the first of the same query = %q, %v; want %q", got, err, want)
	}
}
