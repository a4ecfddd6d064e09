package history

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"mailquorum/internal/secret"
	"mailquorum/internal/sqlite"
	"mailquorum/probes"
)

// Four coordinators find an empty database at once, and copy the same agents, each in
// another order and in batches of its own. Nobody fails or waits for long, and the newest
// state of each canary counts.
func TestCoordinatorsShareADatabase(t *testing.T) {
	address, f := newDatabase(t), newFleet()
	const canaries, states = 300, 3
	ids := make([]probes.ID, canaries)
	for i := range ids {
		ids[i] = probes.NewID()
	}
	var all []Entry // in the order of the revisions
	for rev, o := range []probes.Outcome{probes.InFlight, probes.Lost, probes.Late} {
		for i, id := range ids {
			all = append(all,
				f.entry(t, "a", int64(rev*canaries+i+1), probes.Canary{ID: id, Service: "mail", Sent: start, Outcome: o}))
		}
	}
	var wg sync.WaitGroup
	for coordinator := range 4 {
		b := inDatabase(t, address)
		wg.Go(func() {
			for at, n := 0, 50+70*coordinator; at < len(all); at += n {
				part := all[at:min(len(all), at+n)]
				if err := b.Take(Batch{"a", part, int64(at), part[len(part)-1].Rev}, start); err != nil {
					t.Errorf("error of coordinator %d for the batch after revision %d = %v, want none", coordinator, at, err)
				}
			}
		})
	}
	wg.Wait()
	b := inDatabase(t, address)
	if upto, _ := markOf(t, b, "a"); upto != canaries*states {
		t.Errorf("mark after four coordinators have copied the agent = revision %d, want %d", upto, canaries*states)
	}
	for _, id := range ids {
		if got := findCanary(t, b, id).Outcome; got != probes.Late {
			t.Fatalf("outcome after four coordinators have copied the canary = %v, want its newest, %v", got, probes.Late)
		}
	}
}

func TestADatabaseOfAnotherVersion(t *testing.T) {
	for _, version := range []int{1, 2, sqlite.VersionAfter(len(schema) + 1)} {
		t.Run(fmt.Sprint("version ", version), func(t *testing.T) {
			address := newDatabase(t)
			h := inDatabase(t, address)
			fillTables(t, h)
			before := readTables(t, h)
			markOf(t, inDatabase(t, address), "a") // a database of this version is accepted
			if _, err := h.DB().Exec(`UPDATE version SET version = $1`, version); err != nil {
				t.Fatal(err)
			}

			_, _, err := inDatabase(t, address).Mark("a")
			if !errors.Is(err, ErrUnavailable) || !strings.Contains(err.Error(), sqlite.ErrVersion.Error()) {
				t.Errorf("error for a database of another version = %v, want %q with %q", err, ErrUnavailable, sqlite.ErrVersion)
			}
			if diff := cmp.Diff(before, readTables(t, h)); diff != "" {
				t.Errorf("tables of the refused database, which must not change (-want +got):\n%s", diff)
			}
		})
	}
}

func TestPostgresAppliesAllStepsOrNone(t *testing.T) {
	const (
		addColumn = "ALTER TABLE record ADD COLUMN note BLOB;\n"
		fails     = "DROP TABLE nowhere;\n"
	)
	address := newDatabase(t)
	connectWith := func(more ...string) *History {
		h, err := connect(t.Context(), secret.New(address), testMonitor, slices.Concat(schema, more))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { h.Close() })
		return h
	}
	hasColumn := func(h *History) bool {
		_, err := h.DB().Exec(`SELECT note FROM record`)
		return err == nil
	}

	old := connectWith()
	fillTables(t, old)
	before := readTables(t, old)

	if _, _, err := connectWith(addColumn, fails).Mark("a"); err == nil {
		t.Fatal("a start with a failing step of the schema works, want an error")
	}
	if hasColumn(old) {
		t.Fatal("the step before a failing one is applied, want it rolled back")
	}

	for i := range 2 { // the second start must not repeat the step
		h := connectWith(addColumn)
		if diff := cmp.Diff(before, readTables(t, h)); diff != "" {
			t.Errorf("tables after start %d with a step that adds a column (-want +got):\n%s", i+1, diff)
		}
		if !hasColumn(h) {
			t.Errorf("the new column is missing after start %d, want the step applied", i+1)
		}
	}
}

// The address is a secret, so no error may show it.
func TestNoErrorShowsTheAddress(t *testing.T) {
	closed, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	closed.Close()
	addresses := map[string]string{
		"a closed port":     "postgres://someuser:hunter2@" + closed.Addr().String() + "/somedatabase",
		"keywords":          "host=127.0.0.1 port=1 user=someuser password=hunter2 dbname=somedatabase",
		"a malformed URL":   "postgres://someuser:hunter2@[::1/somedatabase",
		"an invalid option": "postgres://someuser:hunter2@127.0.0.1/somedatabase?sslmode=perhaps",
		"no address at all": "hunter2 someuser",
	}
	if postgres != "" {
		u, err := url.Parse(postgres)
		if err != nil {
			t.Fatal(err)
		}
		known := u.User
		u.User = url.UserPassword("someuser", "hunter2")
		addresses["an unknown user"] = u.String()
		u.User, u.Path = known, "/somedatabase"
		addresses["an unknown database"] = u.String()
	}
	for name, a := range addresses {
		t.Run(name, func(t *testing.T) {
			b, err := Connect(context.Background(), secret.New(a), testMonitor)
			if err == nil {
				_, _, err = b.Mark("a")
				if !errors.Is(err, ErrUnavailable) {
					t.Errorf("error of the first query = %v, want %v", err, ErrUnavailable)
				}
				b.Close()
			}
			if err == nil {
				t.Fatal("connecting and querying work, want an error")
			}
			t.Log(err)
			for _, word := range []string{"someuser", "hunter2", "somedatabase"} {
				if strings.Contains(err.Error(), word) {
					t.Errorf("the error %q shows %q, want no part of the address", err, word)
				}
			}
		})
	}
}

// A server that accepts connections and never answers does not block a shutdown.
func TestASilentDatabaseIsLeft(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	ctx, end := context.WithCancel(context.Background())
	defer end()
	b, err := Connect(ctx, secret.New("postgres://u:p@"+l.Addr().String()+"/d?sslmode=disable"), testMonitor)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- b.Take(Batch{Node: "a"}, time.Now()) }()
	conn, err := l.Accept() // it has connected, and waits
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	end()
	if err := <-done; !errors.Is(err, ErrUnavailable) {
		t.Errorf("error of a write to a silent server, once the context has ended = %v, want %v", err, ErrUnavailable)
	}
	if err := b.Close(); err != nil {
		t.Errorf("Close after the context has ended = %v, want no error", err)
	}
}

// Close succeeds after the context has closed the connections.
func TestCloseAfterTheEnd(t *testing.T) {
	ctx, end := context.WithCancel(context.Background())
	b, err := Connect(ctx, secret.New(newDatabase(t)), testMonitor)
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := b.Mark("a"); err != nil {
		t.Fatal(err)
	}
	end()
	if _, _, err := b.Mark("a"); err == nil {
		t.Error("a query works after the context has ended, want an error")
	}
	if err := b.Close(); err != nil {
		t.Errorf("Close after the context has ended = %v, want no error", err)
	}
}
