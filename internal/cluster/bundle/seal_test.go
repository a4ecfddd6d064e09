package bundle

import (
	"bytes"
	"compress/flate"
	"io"
	"slices"
	"testing"

	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/roster"
	"mailquorum/internal/secret"
)

var (
	agent       = roster.GenerateKey()
	coordinator = roster.GenerateKey()

	password = secret.New("marker-\xff-password") // not UTF-8
	pagerKey = secret.New("marker-pager")
)

// sealedBundle has two passwords for the agent and a key for the coordinator. The signer reads all.
func sealedBundle(t *testing.T) *Bundle {
	t.Helper()
	sealed, err := Seal(Secrets{"inside": password, "outside": password, "on-call": pagerKey}, func(name string) []roster.PublicKey {
		if name == "on-call" {
			return []roster.PublicKey{signer.Public(), coordinator.Public()}
		}
		return []roster.PublicKey{signer.Public(), agent.Public()}
	})
	if err != nil || len(sealed) != 2 {
		t.Fatalf("%d files for two groups of readers: %v", len(sealed), err)
	}

	c := contentOf(1, "the file")
	c.Secrets = sealed
	return mustSign(t, c, signer)
}

func TestOnlyReadersUnseal(t *testing.T) {
	b := sealedBundle(t)
	for _, c := range []struct {
		name string
		key  roster.PrivateKey
		want Secrets
	}{
		{"signer", signer, Secrets{"inside": password, "outside": password, "on-call": pagerKey}},
		{"agent", agent, Secrets{"inside": password, "outside": password}},
		{"coordinator", coordinator, Secrets{"on-call": pagerKey}},
		{"stranger", stranger, nil},
	} {
		if got, err := b.Unseal(c.key); err != nil || !got.Equal(c.want) {
			t.Errorf("the %s gets %v, %v; want %v", c.name, got, err, c.want)
		}
	}
}

func TestSecretsWithOtherValuesDiffer(t *testing.T) {
	if (Secrets{"a": password}).Equal(Secrets{"a": pagerKey}) {
		t.Error("they are equal")
	}
}

func TestBundleHoldsNoPlaintext(t *testing.T) {
	b := sealedBundle(t)
	e, _ := wire.Parse(b.Signed)
	inflated, err := io.ReadAll(flate.NewReader(bytes.NewReader(e.Body)))
	if err != nil {
		t.Fatal(err)
	}

	all := slices.Concat(b.Signed, inflated, slices.Concat(b.Secrets...))
	if bytes.Contains(all, []byte("marker")) {
		t.Error("a secret can be read without a key")
	}
}

func TestUnsealFailsOnDamage(t *testing.T) {
	b := sealedBundle(t)
	for _, file := range b.Secrets {
		file[len(file)-1] ^= 1
	}
	if got, err := b.Unseal(agent); err == nil {
		t.Errorf("got %v", got)
	}
}

// TestCanSealTo: a joining host names its own key, and must not be able to make each later Seal fail.
func TestCanSealTo(t *testing.T) {
	neutral := append([]byte{1}, make([]byte, 31)...)
	offCurve := append([]byte{2}, make([]byte, 31)...)
	for _, key := range []roster.PublicKey{nil, agent.Public()[:31], neutral, offCurve} {
		if CanSealTo(key) {
			t.Errorf("it accepts %x", []byte(key))
		}
	}
	if !CanSealTo(agent.Public()) {
		t.Error("it refuses a valid key")
	}
}

func TestSealNeedsAReader(t *testing.T) {
	if _, err := Seal(Secrets{"inside": password}, func(string) []roster.PublicKey { return nil }); err == nil {
		t.Error("no error")
	}
}
