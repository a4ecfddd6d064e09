// Package canarysync copies the canaries in an agent's journal into a coordinator's history. The
// coordinator asks over a mesh connection for the entries after the last revision that it has. The
// agent signs each entry. Coordinators use the same calls to copy from each other.
package canarysync

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"mailquorum/internal/cluster/wire"
	"mailquorum/internal/roster"
	"mailquorum/probes"
)

// Entry is one state of one canary. A later state has a greater Rev.
type Entry struct {
	Rev    int64 // grows with each change in the journal, across restarts
	Canary probes.Canary
}

// body is the signed form of an entry. The canary is JSON, as in the journal.
type body struct {
	Rev    int64  `cbor:"1,keyasint"`
	Canary []byte `cbor:"2,keyasint"`
}

// maxEntry limits a sealed entry, in bytes: the canary, the names and the signature.
const maxEntry = probes.MaxEncodedCanary + 512

// Seal signs the entry as the agent node of the cluster.
func (e Entry) Seal(cluster, node string, key roster.PrivateKey) []byte {
	return wire.Seal(cluster, wire.KindCanary, node, key, wire.Marshal(&body{e.Rev, e.Canary.Encode()}))
}

// Open verifies a sealed entry, and returns it with the agent that signed it. It returns
// wire.ErrMalformed, wire.ErrUnknown or wire.ErrSignature.
func Open(r *roster.Roster, raw []byte) (Entry, roster.Node, error) {
	env, err := wire.Parse(raw)
	if err != nil {
		return Entry{}, roster.Node{}, err
	}
	if env.Kind != wire.KindCanary {
		return Entry{}, roster.Node{}, fmt.Errorf("%w: kind %d is not a test message", wire.ErrMalformed, env.Kind)
	}

	n, err := env.Verify(r)
	if err != nil {
		return Entry{}, n, err
	}
	e, err := Read(env)
	return e, n, err
}

// Read decodes an entry without checking its signature.
func Read(env wire.Envelope) (e Entry, err error) {
	var b body
	if err := wire.Unmarshal(env.Body, &b); err != nil {
		return e, err
	}
	if err := json.Unmarshal(b.Canary, &e.Canary); err != nil {
		return e, fmt.Errorf("%w: %v", wire.ErrMalformed, err)
	}
	e.Rev = b.Rev
	return e, nil
}

// MaxEntries bounds the entries of one answer.
const MaxEntries = 256

// maxAnswer bounds an answer, in bytes.
const maxAnswer = MaxEntries*maxEntry + 64<<10

// request asks for the entries after a revision. Requests and answers are CBOR, preceded by their
// length in four big-endian bytes.
type request struct {
	After int64 `cbor:"1,keyasint"`
}

// Answer holds the journal's entries after a revision.
type Answer struct {
	Entries [][]byte `cbor:"1,keyasint,omitempty"` // sealed, the oldest first; at most MaxEntries
	Upto    int64    `cbor:"2,keyasint"`           // the revision to ask for next; it goes back with a new journal
	More    bool     `cbor:"3,keyasint,omitempty"` // there may be more already
}

// Serve answers requests until the connection or after fails, and returns that error.
func Serve(conn io.ReadWriter, after func(rev int64) (Answer, error)) error {
	return Respond(conn, func(q request) (Answer, error) { return after(q.After) })
}

// FetchEntries asks an agent for the entries after rev, and waits for the answer.
func FetchEntries(conn io.ReadWriter, rev int64) (a Answer, err error) {
	if err := Call(conn, &request{rev}, &a, maxAnswer); err != nil {
		return a, err
	}
	if len(a.Entries) > MaxEntries {
		return a, errors.New("more entries than were asked for")
	}
	return a, nil
}

// maxRequest bounds a request, in bytes.
const maxRequest = 512

// Respond answers each Call until the connection or answer fails, and returns that error.
func Respond[Q, A any](conn io.ReadWriter, answer func(Q) (A, error)) error {
	for {
		var q Q
		if err := read(conn, &q, maxRequest); err != nil {
			return err
		}
		a, err := answer(q)
		if err != nil {
			return fmt.Errorf("answering: %w", err)
		}
		if err := write(conn, &a); err != nil {
			return err
		}
	}
}

// Call sends a request, and waits for an answer of at most limit bytes.
func Call(conn io.ReadWriter, request, answer any, limit uint32) error {
	if err := write(conn, request); err != nil {
		return err
	}
	return read(conn, answer, limit)
}

func write(w io.Writer, v any) error {
	b := wire.Marshal(v)
	frame := binary.BigEndian.AppendUint32(make([]byte, 0, 4+len(b)), uint32(len(b)))
	_, err := w.Write(append(frame, b...))
	return err
}

// read decodes one message of at most limit bytes. It allocates only for bytes that arrive.
func read(r io.Reader, v any, limit uint32) error {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return err
	}
	n := binary.BigEndian.Uint32(head[:])
	if n > limit {
		return fmt.Errorf("a message of %d bytes", n)
	}

	b, err := io.ReadAll(io.LimitReader(r, int64(n)))
	if err == nil && len(b) < int(n) {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return err
	}
	return wire.Unmarshal(b, v)
}
