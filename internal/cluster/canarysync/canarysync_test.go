package canarysync

import (
	"bytes"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

func member() (*roster.Roster, roster.PrivateKey) {
	key := roster.GenerateKey()
	return &roster.Roster{Cluster: "test", Nodes: []roster.Node{{Name: "a", Role: roster.Agent, Region: "r", Key: key.Public()}}}, key
}

func TestEntryIsWhatItsAgentSigned(t *testing.T) {
	r, key := member()
	e := Entry{Rev: 42, Canary: probes.Canary{ID: probes.NewID(), Service: "mail", Sent: time.Date(2026, 5, 1, 0, 0, 0, 1, time.UTC), Outcome: probes.Late,
		Reply: probes.Reply{Code: 250}, Hops: []probes.Hop{{From: "mx"}}}}
	raw := e.Seal("test", "a", key)
	got, n, err := Open(r, raw)
	if err != nil || n.Name != "a" {
		t.Fatal(n, err)
	}
	if diff := cmp.Diff(e, got); diff != "" {
		t.Errorf("-sealed +opened:\n%s", diff)
	}
	for i := range raw { // whatever byte is changed, it is noticed
		bad := bytes.Clone(raw)
		bad[i] ^= 1
		if _, _, err := Open(r, bad); err == nil {
			t.Errorf("byte %d of %d changed unnoticed", i, len(raw))
		}
	}
	if _, _, err := Open(r, wire.Seal("test", wire.KindIncident, "a", key, []byte("x"))); !errors.Is(err, wire.ErrMalformed) {
		t.Errorf("another kind of message: %v", err)
	}
}

func TestLargeEntryGoesWithoutItsHops(t *testing.T) {
	r, key := member()
	e := Entry{Canary: probes.Canary{ID: probes.NewID(), Hops: []probes.Hop{{From: strings.Repeat("x", maxEntry)}}}}
	raw := e.Seal("test", "a", key)
	if len(raw) > maxEntry {
		t.Fatal(len(raw))
	}
	if got, _, err := Open(r, raw); err != nil || got.Canary.Hops != nil || got.Canary.ID != e.Canary.ID {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestAskAndAnswer(t *testing.T) {
	here, there := net.Pipe()
	done := make(chan error, 1)
	go func() {
		done <- Serve(there, func(rev int64) (Answer, error) {
			if rev == 3 {
				return Answer{}, io.ErrNoProgress
			}
			return Answer{Entries: [][]byte{{byte(rev)}}, Upto: rev + 1, More: rev == 1}, nil
		})
		there.Close()
	}()
	for rev := int64(1); rev < 3; rev++ {
		a, err := FetchEntries(here, rev)
		if err != nil || a.Upto != rev+1 || a.More != (rev == 1) || len(a.Entries) != 1 {
			t.Errorf("after %d: %+v, %v", rev, a, err)
		}
	}
	if _, err := FetchEntries(here, 3); err == nil {
		t.Error("an answer from a journal that cannot be read")
	}
	if err := <-done; !errors.Is(err, io.ErrNoProgress) {
		t.Error(err)
	}
}

// A peer that lies about lengths costs neither memory nor a panic.
func FuzzRead(f *testing.F) {
	var b bytes.Buffer
	if err := write(&b, &Answer{Entries: [][]byte{{1}}, Upto: 9}); err != nil {
		f.Fatal(err)
	}
	f.Add(b.Bytes())
	f.Add([]byte{0, 0x40, 0, 0, 1})
	f.Add([]byte{0xff, 0xff, 0xff, 0xff})
	f.Fuzz(func(t *testing.T, b []byte) {
		var a Answer
		if err := read(bytes.NewReader(b), &a, maxAnswer); err == nil && len(b) < 5 {
			t.Error("an answer out of nothing")
		}
	})
}
