package history

import (
	"database/sql"
	"fmt"
	"os"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// behindPooler returns the URL of a database behind PgBouncer, which `make postgres` starts.
func behindPooler(t *testing.T) string {
	address := os.Getenv("MAILQUORUM_TEST_POOLER")
	if address == "" {
		t.Skip("it needs a connection pooler in MAILQUORUM_TEST_POOLER")
	}
	return address
}

// Two coordinators share an empty database through a pooler, which may give each transaction another session.
func TestBehindAPoolerTheHistoryIsAsInAFile(t *testing.T) {
	address := behindPooler(t)
	coordinators := []*History{inDatabase(t, address), inDatabase(t, address)}

	var users sync.WaitGroup
	for i := range 8 {
		users.Go(func() {
			h := coordinators[i%2]
			for rank := range byte(5) {
				want := Record{Key: fmt.Sprint("remark/", i), Rank: []byte{rank}, Body: []byte{'0' + rank}}
				if err := h.PutRecord(want); err != nil {
					t.Errorf("saving a record: %v", err)
					return
				}
				if got, err := h.ReadRecord(want.Key); err != nil || !cmp.Equal(got, want) {
					t.Errorf("ReadRecord = %+v, %v; want %+v", got, err, want)
				}
			}
		})
	}
	users.Wait()

	file := inFile(t)
	entries := tenDays(t, newFleet(), "a")
	for _, h := range []*History{file, coordinators[0]} {
		take(t, h, entries)
		forget(t, h)
	}
	for _, service := range []string{"mail", "other"} {
		want := readLanes(t, file, service)
		if diff := cmp.Diff(want, readLanes(t, coordinators[1], service)); diff != "" || len(want) == 0 {
			t.Errorf("the %d lanes of %s (-in a file +behind the pooler):\n%s", len(want), service, diff)
		}
	}
}

// The server ends the transaction of a coordinator that is cut off, so that its locks stop nobody. That limit must not
// stay in the session, which the pooler passes on.
func TestBehindAPoolerOnlyOurTransactionsHaveTheIdleLimit(t *testing.T) {
	const query = `SHOW idle_in_transaction_session_timeout`
	h := inDatabase(t, behindPooler(t))

	var inside, outside string
	if err := h.Write(func(tx *sql.Tx) error { return tx.QueryRow(query).Scan(&inside) }); err != nil {
		t.Fatal(err)
	}
	if err := h.DB().QueryRow(query).Scan(&outside); err != nil {
		t.Fatal(err)
	}
	if inside != "30s" || outside != "0" {
		t.Errorf("the limit is %s in a transaction and %s after it, want 30s and 0", inside, outside)
	}
}
