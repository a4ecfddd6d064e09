package bundle

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/roster"
)

var (
	signer   = roster.GenerateKey()
	stranger = roster.GenerateKey()
)

func rosterOf(version uint64, cluster string) json.RawMessage {
	return (&roster.Roster{Cluster: cluster, Version: version}).Encode()
}

func contentOf(version uint64, file string) Content {
	return Content{Monitor: "m", Version: version, File: []byte(file), Rosters: []json.RawMessage{rosterOf(1, "c")}}
}

func mustSign(t testing.TB, c Content, key roster.PrivateKey) *Bundle {
	t.Helper()
	b, err := Sign(c, key)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// noise returns n bytes that cannot be compressed.
func noise(seed byte, n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(b) // it cannot fail
	return b
}

// signBody signs any bytes as a bundle's body.
func signBody(body []byte, key roster.PrivateKey) []byte {
	return wire.Marshal(&wire.Envelope{Kind: wire.KindBundle, Node: key.Public().String(), Body: body, Sig: key.Sign(signatureInput(body))})
}

// rivals returns bundles of three versions, three of each, as from signers who overtake each other.
func rivals(t *testing.T) (all []*Bundle) {
	for i := range 9 {
		all = append(all, mustSign(t, contentOf(uint64(1+i/3), fmt.Sprint(i)), signer))
	}
	return all
}

func TestOpenReversesSign(t *testing.T) {
	c := contentOf(7, "the file")
	c.Certificates = map[string][]byte{"ca.pem": []byte("PEM")}
	c.Rosters = append(c.Rosters, rosterOf(5, "c"))

	b, err := Open(mustSign(t, c, signer).Signed)
	if err != nil {
		t.Fatal(err)
	}
	if b.Version != 7 || string(b.File) != "the file" || string(b.Certificates["ca.pem"]) != "PEM" || b.Roster.Version != 5 {
		t.Errorf("got %+v", b)
	}
	if !b.IsSignedBy(signer.Public()) || b.IsSignedBy(stranger.Public()) {
		t.Errorf("the signer is %s", b.Signer)
	}

	first := &roster.Roster{Cluster: "c", Version: 1}
	if found := b.Roster.Earlier(first.Hash()); found == nil || found.Version != 1 {
		t.Errorf("the earlier roster is %+v", found)
	}
}

func TestNewerObeysTheLawsOfAMerge(t *testing.T) {
	all := append(rivals(t), nil)
	for _, a := range all {
		for _, b := range all {
			newer := Newer(a, b)
			if newer != Newer(b, a) || Newer(a, a) != a {
				t.Fatal("not commutative and idempotent")
			}
			if a != nil && (newer == nil || newer.Version < a.Version) {
				t.Fatal("the lower version wins")
			}
			for _, c := range all {
				if Newer(newer, c) != Newer(a, Newer(b, c)) {
					t.Fatal("not associative")
				}
			}
		}
	}
}

// TestLatestConvergesInAnyOrder offers the same bundles, each twice, among those of strangers.
func TestLatestConvergesInAnyOrder(t *testing.T) {
	all := rivals(t)
	want := slices.MaxFunc(all[6:], func(a, b *Bundle) int { return bytes.Compare(a.Signed, b.Signed) })
	foreign := contentOf(9, "")
	foreign.Monitor = "another"
	offers := slices.Concat(all, all, []*Bundle{mustSign(t, contentOf(9, ""), stranger), mustSign(t, foreign, signer)})

	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		l := NewLatest(all[random.IntN(len(all))])
		for _, i := range random.Perm(len(offers)) {
			before := l.Get()
			err := l.Offer(offers[i].Signed)

			isTaken := !Equal(before, l.Get())
			if isTaken != (err == nil) || isTaken != hasChanged(l) || l.Get().Version < before.Version {
				t.Fatalf("seed %d: from version %d to %d with the error %v", seed, before.Version, l.Get().Version, err)
			}
		}
		if !Equal(l.Get(), want) {
			t.Fatalf("seed %d: ends with file %s, want %s", seed, l.Get().File, want.File)
		}
	}
}

func hasChanged(l *Latest) bool {
	select {
	case <-l.Changed():
		return true
	default:
		return false
	}
}

func TestOfferRefuses(t *testing.T) {
	current := mustSign(t, contentOf(2, ""), signer)
	next := mustSign(t, contentOf(3, ""), signer)
	edited := func(edit func(*wire.Envelope)) []byte {
		e, _ := wire.Parse(next.Signed)
		edit(&e)
		return wire.Marshal(&e)
	}
	signText := func(text string) []byte { return signBody(deflate([]byte(text)), signer) }
	foreign := contentOf(3, "")
	foreign.Monitor = "another"

	for _, c := range []struct {
		name   string
		signed []byte
		want   error
	}{
		{"the same", current.Signed, wire.ErrStale},
		{"an older one", mustSign(t, contentOf(1, ""), signer).Signed, wire.ErrStale},
		{"another signer", mustSign(t, next.Content, stranger).Signed, wire.ErrSignature},
		{"another monitor", mustSign(t, foreign, signer).Signed, wire.ErrSignature},
		{"a stranger's body, which must not be decoded", signBody([]byte("garbage"), stranger), wire.ErrSignature},
		{"a stranger under the signer's name", edited(func(e *wire.Envelope) { e.Sig = stranger.Sign(signatureInput(e.Body)) }), wire.ErrSignature},
		{"a signature for another purpose", edited(func(e *wire.Envelope) { e.Sig = signer.Sign(e.Body) }), wire.ErrSignature},
		{"a padded body", edited(func(e *wire.Envelope) { e.Body = append(e.Body, 0) }), wire.ErrSignature},
		{"another kind", edited(func(e *wire.Envelope) { e.Kind = wire.KindNodeState }), wire.ErrMalformed},
		{"nothing", nil, wire.ErrMalformed},
		{"trailing bytes", append(slices.Clone(next.Signed), 0), wire.ErrMalformed},
		{"more than a message", signBody(noise(0, wire.MaxMessage), signer), wire.ErrMalformed},
		{"no compression", signBody([]byte("garbage"), signer), wire.ErrMalformed},
		{"no roster", signText(`{"monitor": "m", "version": 3}`), wire.ErrMalformed},
		{"a node without a key", signText(`{"monitor": "m", "version": 3, "rosters": [{"nodes": [{}]}]}`), wire.ErrMalformed},
		{"a compression bomb", signText(`{"monitor": "m", "version": 3, "rosters": [{}]` + strings.Repeat(" ", maxPlain) + `}`), wire.ErrMalformed},
	} {
		l := NewLatest(current)
		if err := l.Offer(c.signed); !errors.Is(err, c.want) || l.Get() != current {
			t.Errorf("%s: got %v, want %v", c.name, err, c.want)
		}
	}
}

func TestOpenRefusesEachChangedByte(t *testing.T) {
	b := mustSign(t, contentOf(1, "the file"), signer)
	for i := range b.Signed {
		changed := slices.Clone(b.Signed)
		changed[i] ^= 1
		if got, err := Open(changed); err == nil && !Equal(got, b) {
			t.Errorf("a change of byte %d gives another bundle", i)
		}
	}
}

// TestPaddingMakesNoNewBundle: a relay can add fields to the envelope without a key. If that made a bundle
// newer, it could make all hosts reload for ever.
func TestPaddingMakesNoNewBundle(t *testing.T) {
	b := mustSign(t, contentOf(1, ""), signer)
	e, _ := wire.Parse(b.Signed)
	padded := wire.Marshal(map[int]any{1: e.Kind, 2: e.Node, 3: e.Body, 4: e.Sig, 9: "padding"})

	if err := NewLatest(b).Offer(padded); !errors.Is(err, wire.ErrMalformed) {
		t.Errorf("got %v, want %v", err, wire.ErrMalformed)
	}
}

func TestSignDropsTheOldestRosters(t *testing.T) {
	for name, filler := range map[string]func(i byte) string{
		"too large when compressed":    func(i byte) string { return fmt.Sprintf("%x", noise(i, maxSigned/8)) },
		"too large before compression": func(byte) string { return strings.Repeat("c", maxPlain/8) },
	} {
		c := contentOf(10, "")
		c.Rosters = nil
		for i := range byte(10) {
			c.Rosters = append(c.Rosters, rosterOf(uint64(i+1), filler(i)))
		}

		b := mustSign(t, c, signer)
		n := len(b.Rosters)
		if n < 6 || n > 7 || b.Roster.Version != 10 || !bytes.Equal(b.Rosters[0], c.Rosters[10-n]) {
			t.Errorf("%s: kept %d rosters, up to version %d", name, n, b.Roster.Version)
		}
	}
}

func TestSignRefusesWhatCannotTravel(t *testing.T) {
	if b := mustSign(t, contentOf(1, string(noise(0, maxSigned*9/10))), signer); len(b.Signed) > wire.MaxMessage {
		t.Errorf("a message of %d bytes", len(b.Signed))
	}

	for _, file := range [][]byte{noise(0, maxSigned), make([]byte, maxPlain)} {
		c := contentOf(1, string(file))
		c.Rosters = append(c.Rosters, rosterOf(2, "c"))
		if _, err := Sign(c, signer); !errors.Is(err, ErrTooLarge) {
			t.Errorf("a file of %d bytes: %v", len(file), err)
		}
	}
}

// FuzzOpen signs any content, as a later release might. Nothing panics, and a bundle has a roster.
func FuzzOpen(f *testing.F) {
	plain, _ := json.Marshal(contentOf(1, "the file"))
	f.Add(plain)
	f.Add([]byte(`{"rosters": [null], "secrets": ["", "AAAA"]}`))

	f.Fuzz(func(t *testing.T, plain []byte) {
		b, err := Open(signBody(deflate(plain), signer))
		if err != nil {
			return
		}
		if b.Roster.Earlier(b.Roster.Hash()) == nil {
			t.Error("no roster")
		}
		_, _ = b.Unseal(signer)
	})
}
