package wire

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"mailquorum/internal/roster"
)

func TestTheDigestShowsAMissedMessage(t *testing.T) {
	key := roster.GenerateKey()
	remark := func(id string) Retained {
		return Retained{Key: "remark/" + id, Raw: Seal("test", KindRemark, "eu", key, []byte(id))}
	}

	var a, b RetainedMessages
	a.Put(remark("1"))
	a.Put(remark("2"))
	b.Put(remark("2"))
	if a.Digest() == b.Digest() {
		t.Error("the digests are equal although a message is missing")
	}

	b.Put(remark("1"))
	if a.Digest() != b.Digest() {
		t.Error("the digests of the same messages differ")
	}
}

// TestAllNodesRetainTheSame: whatever the order in which messages come, and how often, all nodes
// hold the same in the end, the greatest for each key.
func TestAllNodesRetainTheSame(t *testing.T) {
	var all []Retained
	for i := range 300 {
		at := int64(i / 2 * 1000) // some at the same time
		all = append(all, Retained{Key: fmt.Sprint("remark/", i), At: at, Raw: fmt.Append(nil, "remark ", i)})
		for epoch := range 3 {
			alert := Alert{Cluster: "test", Subject: fmt.Sprint("outage/s", i), Epoch: uint64(9 + epoch)}
			c := Receipt{Alert: alert, Action: "trigger", Destination: "pager", State: 1, Attempt: 1, At: at + int64(epoch)}
			all = append(all, c.toRetained("c1", fmt.Append(nil, "intent ", i, epoch)))
			c.State = 3
			all = append(all, c.toRetained("c1", fmt.Append(nil, "sent ", i, epoch)))
		}
	}
	var want [][]byte
	for seed := range uint64(4) {
		r, s := rand.New(rand.NewPCG(seed, 0)), new(RetainedMessages)
		for range 2 {
			r.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
			for _, k := range all {
				s.Put(k)
			}
		}
		got := s.Raw()
		if want == nil {
			want = got
		}
		if !slices.EqualFunc(got, want, bytes.Equal) {
			t.Fatalf("another order, other messages: %d and %d", len(got), len(want))
		}
	}
	if len(want) != maxRetained["delivery"]+maxRetained["remark"] || string(want[0]) != "sent 100 2" || string(want[len(want)-1]) != "remark 99" {
		t.Errorf("kept %d, from %q to %q", len(want), want[0], want[len(want)-1])
	}
}

func TestPutReportsWhetherItKeeps(t *testing.T) {
	s := new(RetainedMessages)
	put := func(want bool, slot string, at int64, raw string, rank ...int64) {
		t.Helper()
		if got := s.Put(Retained{Key: slot, At: at, Rank: rank, Raw: []byte(raw)}); got != want {
			t.Errorf("%s: kept %v, want %v", raw, got, want)
		}
	}
	put(true, "incident/a", 1, "opened", 2, 1)
	put(true, "incident/a", 1, "closed", 2, 2)
	put(false, "incident/a", 1, "opened", 2, 1)
	put(false, "incident/a", 1, "closed", 2, 2)
	for i := range maxRetained["remark"] {
		put(true, fmt.Sprint("remark/", i), int64(10+i), "x")
	}
	put(false, "remark/too early", 1, "x")
	put(true, "remark/now", 1000, "x")
	if got := s.Raw(); len(got) != maxRetained["remark"]+1 || string(got[0]) != "closed" {
		t.Errorf("%d messages, the first is %s", len(got), got[0])
	}
}
