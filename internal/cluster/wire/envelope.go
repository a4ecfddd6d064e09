// Package wire encodes the messages between nodes, and keeps the newest of them. Each message is
// signed, limited in size, and verified against the roster.
package wire

import (
	"bytes"
	"crypto/ed25519"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/fxamacker/cbor/v2"

	"mailquorum/internal/roster"
)

// MaxMessage is the size limit of a message in bytes. It equals the mesh's limit.
const MaxMessage = 384 << 10

// Kind is the type of an envelope's body.
type Kind uint8

// The kinds of message. A new format gets a new kind; unknown kinds are dropped
// and counted, so that old nodes survive new ones.
const (
	KindNodeState Kind = 1 // Report: the newest state of a node
	KindReceipt   Kind = 3 // Receipt: a coordinator intends to notify, or has
	KindBundle    Kind = 6 // bundle.Content, signed with the signing key, whose public half is in place of the node
	KindIncident  Kind = 7 // Record: how far a coordinator has counted a provider's incidents

	KindRemark Kind = 31 // api.Remark as JSON: a note, silence or acknowledgement by a person
	KindCanary Kind = 32 // canarysync.Entry: copied into the history, never gossiped
)

// Errors of Parse, Verify and Board.Accept.
var (
	ErrMalformed = errors.New("malformed message")
	ErrKind      = errors.New("unknown kind")
	ErrUnknown   = errors.New("unknown node")
	ErrSignature = errors.New("bad signature")
	ErrRoster    = errors.New("report of another roster")
	ErrStale     = errors.New("not newer than what is known")
	ErrDuplicate = errors.New("second report under one number")
)

// Envelope is a signed message. Nodes relay it whole, so any node can check the signature.
type Envelope struct {
	Kind Kind   `cbor:"1,keyasint"`
	Node string `cbor:"2,keyasint"`
	Body []byte `cbor:"3,keyasint"`
	Sig  []byte `cbor:"4,keyasint"`
}

var (
	encMode = must(cbor.CoreDetEncOptions().EncMode())
	decMode = must(cbor.DecOptions{
		DupMapKey:        cbor.DupMapKeyEnforcedAPF,
		MaxArrayElements: 4096,
		MaxMapPairs:      64,
		MaxNestedLevels:  8,
		IndefLength:      cbor.IndefLengthForbidden,
		TagsMd:           cbor.TagsForbidden,
	}.DecMode())
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err) // constant options
	}
	return v
}

// Marshal encodes v deterministically (RFC 8949 section 4.2.1).
func Marshal(v any) []byte {
	b, err := encMode.Marshal(v)
	if err != nil {
		panic("wire: " + err.Error()) // plain data only
	}
	return b
}

// Unmarshal decodes the output of Marshal. Any other input returns ErrMalformed.
func Unmarshal(b []byte, v any) error {
	if err := decMode.Unmarshal(b, v); err != nil {
		return fmt.Errorf("%w: %v", ErrMalformed, err)
	}
	return nil
}

// signatureInput returns the signed bytes. The cluster's name separates two monitors that share a key.
func signatureInput(cluster string, kind Kind, node string, body []byte) []byte {
	b := append([]byte("mailquorum message v1\x00"), cluster...)
	b = append(b, 0, byte(kind))
	b = append(b, node...)
	b = append(b, 0)
	return append(b, body...)
}

// Seal signs body and wraps it.
func Seal(cluster string, kind Kind, node string, key roster.PrivateKey, body []byte) []byte {
	sig := key.Sign(signatureInput(cluster, kind, node, body))
	return Marshal(&Envelope{Kind: kind, Node: node, Body: body, Sig: sig})
}

// Parse unwraps a message without checking its signature. It takes only the encoding of Marshal. So the signature
// covers all of raw, and a relay cannot pad a message, or make an old one look new.
func Parse(raw []byte) (Envelope, error) {
	var e Envelope
	if len(raw) > MaxMessage {
		return e, fmt.Errorf("%w: %d bytes", ErrMalformed, len(raw))
	}
	if err := Unmarshal(raw, &e); err != nil {
		return e, err
	}

	if len(e.Sig) != ed25519.SignatureSize {
		return e, fmt.Errorf("%w: signature of %d bytes", ErrMalformed, len(e.Sig))
	}
	if !bytes.Equal(Marshal(&e), raw) {
		return e, fmt.Errorf("%w: bytes outside the signature", ErrMalformed)
	}
	return e, nil
}

// Fingerprint returns a number that differs between two sealed messages, unless their signer has worked to
// make it equal. It is the start of the signature, with which a message ends.
func Fingerprint(raw []byte) uint64 {
	var start [8]byte
	copy(start[:], raw[max(0, len(raw)-ed25519.SignatureSize):])
	return binary.BigEndian.Uint64(start[:])
}

// Verify returns the node that signed the envelope. It returns ErrUnknown if the roster has no such
// node, and ErrSignature if neither of its keys made the signature.
func (e Envelope) Verify(r *roster.Roster) (roster.Node, error) {
	n, ok := r.Node(e.Node)
	if !ok {
		return n, ErrUnknown
	}

	text := signatureInput(r.Cluster, e.Kind, e.Node, e.Body)
	if ed25519.Verify(ed25519.PublicKey(n.Key), text, e.Sig) {
		return n, nil
	}
	if len(n.Next) > 0 && ed25519.Verify(ed25519.PublicKey(n.Next), text, e.Sig) {
		return n, nil
	}
	return n, ErrSignature
}

var refusals = []error{ErrMalformed, ErrKind, ErrUnknown, ErrSignature, ErrRoster, ErrStale, ErrDuplicate}

// AllResults lists the values of Result.
func AllResults() []string {
	all := []string{"accepted", "refused"}
	for _, err := range refusals {
		all = append(all, err.Error())
	}
	return all
}

// Result returns a metric label for err: "accepted" for nil, the text of one of this package's errors,
// or "refused".
func Result(err error) string {
	if err == nil {
		return "accepted"
	}
	for _, known := range refusals {
		if errors.Is(err, known) {
			return known.Error()
		}
	}
	return "refused"
}
