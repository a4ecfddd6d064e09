// Package bundle defines one signed version of a monitor's configuration: the text of its file, the
// roster that follows from it, and its secrets, sealed to the nodes that need them. The mesh carries
// it, and of two bundles of one signer the newer wins.
package bundle

import (
	"bytes"
	"compress/flate"
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/roster"
)

// Size limits in bytes.
const (
	maxSigned = wire.MaxMessage - 1024 // it travels in one message
	maxPlain  = 4 << 20                // before compression
)

// Content is what the signature covers.
type Content struct {
	Monitor      string            `json:"monitor"` // random; it stays when the signing key changes
	Version      uint64            `json:"version"` // grows with each change, from 1
	File         []byte            `json:"file"`    // the text of mailquorum.yaml
	Certificates map[string][]byte `json:"certificates,omitempty"`
	Secrets      [][]byte          `json:"secrets,omitempty"` // see Seal

	// Rosters are encoded, the current one last. Certificates of incidents name the earlier ones.
	Rosters []json.RawMessage `json:"rosters"`
}

// Bundle is content with a valid signature. It is read-only.
type Bundle struct {
	Content
	Roster *roster.Roster // the last of Rosters; it finds the earlier ones
	Signer roster.PublicKey
	Signed []byte // the message for the mesh, and the content of its file
}

// ErrTooLarge means that a configuration does not fit into a message of the mesh.
var ErrTooLarge = fmt.Errorf("the file, its secrets and its certificates take more than %d KiB when compressed: "+
	"trim ca_file to the authorities in use, or list large keys under host_secrets", maxSigned>>10)

// Sign signs content that has at least one roster. It drops the oldest rosters if they do not fit;
// new nodes can then no longer verify the incidents of that time. The error is ErrTooLarge, or
// says that the last roster is malformed.
func Sign(c Content, key roster.PrivateKey) (*Bundle, error) {
	for {
		plain, err := json.Marshal(&c)
		if err != nil {
			return nil, fmt.Errorf("encoding the configuration: %w", err)
		}

		if body := deflate(plain); len(body) <= maxSigned && len(plain) <= maxPlain {
			e := wire.Envelope{
				Kind: wire.KindBundle,
				Node: key.Public().String(),
				Body: body,
				Sig:  key.Sign(signatureInput(body)),
			}
			return Open(wire.Marshal(&e))
		}
		if len(c.Rosters) == 1 {
			return nil, ErrTooLarge
		}
		c.Rosters = c.Rosters[max(1, len(c.Rosters)/8):]
	}
}

// Open decodes a bundle and checks that its Signer has signed it. The caller decides whether to trust
// that signer. The error is wire.ErrSignature, or wraps wire.ErrMalformed.
func Open(signed []byte) (*Bundle, error) {
	e, err := wire.Parse(signed)
	if err != nil {
		return nil, err
	}

	b := &Bundle{Signed: signed}
	if e.Kind != wire.KindBundle || b.Signer.UnmarshalText([]byte(e.Node)) != nil || b.Signer.String() != e.Node {
		return nil, fmt.Errorf("%w: not a configuration", wire.ErrMalformed)
	}
	if !ed25519.Verify(ed25519.PublicKey(b.Signer), signatureInput(e.Body), e.Sig) {
		return nil, wire.ErrSignature
	}

	if err := b.decode(e.Body); err != nil {
		return nil, fmt.Errorf("%w: %v", wire.ErrMalformed, err)
	}
	return b, nil
}

func (b *Bundle) decode(body []byte) error {
	plain := io.LimitReader(flate.NewReader(bytes.NewReader(body)), maxPlain)
	if err := json.NewDecoder(plain).Decode(&b.Content); err != nil {
		return err
	}
	if len(b.Rosters) == 0 {
		return errors.New("it has no roster")
	}

	var err error
	if b.Roster, err = roster.Decode(b.Rosters[len(b.Rosters)-1]); err != nil {
		return err
	}

	// The earlier ones may be megabytes, and are rarely needed.
	byHash := map[[8]byte]func() *roster.Roster{}
	for _, text := range b.Rosters {
		byHash[roster.HashOf(text)] = sync.OnceValue(func() *roster.Roster {
			r, _ := roster.Decode(text) // a malformed one is unknown
			return r
		})
	}
	b.Roster.Earlier = func(hash [8]byte) *roster.Roster {
		if decode := byHash[hash]; decode != nil {
			return decode()
		}
		return nil
	}
	return nil
}

// signatureInput adds a prefix, so that the signature is valid for nothing else.
func signatureInput(body []byte) []byte {
	return slices.Concat([]byte("mailquorum bundle v1\x00"), body)
}

func deflate(plain []byte) []byte {
	var out bytes.Buffer
	w, _ := flate.NewWriter(&out, flate.DefaultCompression) // the level exists
	_, _ = w.Write(plain)                                   // a bytes.Buffer takes everything
	_ = w.Close()
	return out.Bytes()
}

// IsSignedBy reports whether key has signed b, which may be nil.
func (b *Bundle) IsSignedBy(key roster.PublicKey) bool {
	return b != nil && bytes.Equal(b.Signer, key)
}

// Newer returns the bundle with the higher version. If both have one version, all nodes pick the same.
// Either may be nil. It is commutative, associative and idempotent.
func Newer(a, b *Bundle) *Bundle {
	switch {
	case a == nil:
		return b
	case b == nil, a.Version > b.Version:
		return a
	case a.Version == b.Version && bytes.Compare(a.Signed, b.Signed) >= 0:
		return a
	}
	return b
}

// Equal reports whether a and b are the same bundle. Either may be nil.
func Equal(a, b *Bundle) bool {
	if a == nil || b == nil {
		return a == b
	}
	return bytes.Equal(a.Signed, b.Signed)
}

// Latest holds the newest bundle of one monitor and signer. It is safe for concurrent use.
type Latest struct {
	changed chan struct{}

	mu     sync.Mutex
	bundle *Bundle
}

// NewLatest returns a holder that trusts the signer of b.
func NewLatest(b *Bundle) *Latest { return &Latest{bundle: b, changed: make(chan struct{}, 1)} }

// Get returns the newest bundle.
func (l *Latest) Get() *Bundle {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bundle
}

// Changed returns a channel that fires after Offer has taken a bundle.
func (l *Latest) Changed() <-chan struct{} { return l.changed }

// Offer takes a signed bundle if it is newer. Otherwise it returns wire.ErrStale, wire.ErrSignature for
// another signer or monitor, or an error of Open.
func (l *Latest) Offer(signed []byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if bytes.Equal(signed, l.bundle.Signed) {
		return wire.ErrStale // the most common case
	}
	if e, err := wire.Parse(signed); err == nil && e.Node != l.bundle.Signer.String() {
		return wire.ErrSignature // before a stranger's bytes are inflated
	}

	b, err := Open(signed)
	switch {
	case err != nil:
		return err
	case b.Monitor != l.bundle.Monitor:
		return wire.ErrSignature
	case Newer(l.bundle, b) == l.bundle:
		return wire.ErrStale
	}

	l.bundle = b
	select {
	case l.changed <- struct{}{}:
	default:
	}
	return nil
}
