package journal

import (
	"bytes"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"mailquorum/internal/sqlite"
	"mailquorum/probes"
)

// Side names the half of a route that failed.
type Side string

// The sides.
const (
	Submission Side = "submission" // SMTP, saved per route
	Retrieval  Side = "retrieval"  // IMAP, saved per mailbox
)

// Failure is the last failure of a route or mailbox, with its transcript.
type Failure struct {
	At       time.Time         `json:"at"`
	Canary   string            `json:"canary,omitempty"` // its ID, if there was one
	Outcome  probes.Outcome    `json:"outcome"`
	Stage    probes.Stage      `json:"stage,omitempty"`
	Error    string            `json:"error,omitempty"` // cleaned for display
	Hint     string            `json:"hint,omitempty"`
	Dialogue probes.Transcript `json:"dialogue"`
}

// SaveFailure replaces the last failure of a route or mailbox.
func (j *Journal) SaveFailure(side Side, name string, f Failure) error {
	return j.saveJSON(string(side), map[string]any{name: &f})
}

// LastFailure returns the last failure of a route or mailbox, and whether there is one.
func (j *Journal) LastFailure(side Side, name string) (f Failure, ok bool, err error) {
	ok, err = j.loadJSON(string(side), name, &f)
	return f, ok, err
}

// SaveLearned replaces the data that the agent has learned about routes and mailboxes, by their names.
// It takes one transaction for all of them.
func (j *Journal) SaveLearned(data map[string][]byte) error {
	values := map[string]any{}
	for name, b := range data {
		values[name] = b
	}
	return j.saveJSON("learned", values)
}

// LoadLearned returns the data of the last SaveLearned, or nil.
func (j *Journal) LoadLearned(name string) (data []byte, err error) {
	_, err = j.loadJSON("learned", name, &data)
	return data, err
}

// tagKey is a key with which the agent tags its canaries, or once did.
type tagKey struct {
	Key     []byte    `json:"Key"`
	Retired time.Time `json:"Retired"` // zero for the current key
}

// TagKeys saves key as the current tag key and returns it, followed by the keys that were in use
// within retention. So an agent recognises its mail in flight after its node's key has changed.
// TagKeys does not fail for a full disk.
func (j *Journal) TagKeys(now time.Time, key probes.Key, retention time.Duration) ([]probes.Key, error) {
	current, err := key.MarshalBinary()
	if err != nil {
		return nil, err
	}
	var saved []tagKey
	if _, err := j.loadJSON("tag", "keys", &saved); err != nil {
		return nil, err
	}

	keys := []probes.Key{key}
	keep := []tagKey{{Key: current}}
	for _, t := range saved {
		if t.Retired.IsZero() {
			t.Retired = now
		}
		if bytes.Equal(t.Key, current) || now.Sub(t.Retired) > retention {
			continue
		}

		var old probes.Key
		if err := old.UnmarshalBinary(t.Key); err != nil {
			return nil, fmt.Errorf("reading an earlier tag key: %w", err)
		}
		keys = append(keys, old)
		keep = append(keep, t)
	}

	if err := j.saveJSON("tag", map[string]any{"keys": keep}); !errors.Is(err, sqlite.ErrUnwritable) {
		return keys, err
	}
	return keys, nil
}

// saveJSON replaces rows of the state table, which holds everything but canaries. values has them by name.
func (j *Journal) saveJSON(kind string, values map[string]any) error {
	details := map[string][]byte{}
	for name, v := range values {
		detail, err := json.Marshal(v)
		if err != nil {
			return err
		}
		details[name] = detail
	}

	return j.WriteSoon(func(tx *sql.Tx) error {
		for name, detail := range details {
			_, err := tx.Exec(`REPLACE INTO state VALUES (?, ?, ?, ?)`, kind, name, detail, sqlite.Sum(kind, name, detail))
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// loadJSON decodes a row of the state table into v. A damaged row counts as missing.
func (j *Journal) loadJSON(kind, name string, v any) (found bool, err error) {
	var detail []byte
	var crc int64
	const query = `SELECT detail, crc FROM state WHERE kind = ? AND name = ?`
	err = j.Database.DB().QueryRow(query, kind, name).Scan(&detail, &crc)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return false, nil
	case err != nil:
		return false, err
	case crc != sqlite.Sum(kind, name, detail):
		return false, nil
	}

	err = json.Unmarshal(detail, v)
	return err == nil, err
}
