package history

import (
	"database/sql"

	"mailquorum/internal/sqlite"
)

// Record is a fact of the past other than a canary: a closed incident, a remark, or the terms of some time.
// Of two records with one key, that with the greater rank stays. So histories agree in any order of copying.
type Record struct {
	_    struct{} `cbor:",toarray"`
	Key  string
	Rank []byte
	Body []byte // opaque to the history
}

// storedRecord is a record with its checksum.
type storedRecord struct {
	Record
	crc int64
}

const recordColumns = `name, rank, body, crc`

func (r *storedRecord) columns() []any { return []any{&r.Key, &r.Rank, &r.Body, &r.crc} }
func (r *storedRecord) isIntact() bool { return r.crc == sqlite.Sum(r.Key, r.Rank, r.Body) }

// PutRecord saves a record, unless the history has a better one.
func (h *History) PutRecord(r Record) error {
	return h.Write(func(tx *sql.Tx) error {
		_, err := tx.Exec(`INSERT INTO record VALUES ($1, $2, $3, $4) ON CONFLICT (name)
			DO UPDATE SET rank = excluded.rank, crc = excluded.crc, body = excluded.body WHERE record.rank < excluded.rank`,
			r.Key, r.Rank, sqlite.Sum(r.Key, r.Rank, r.Body), r.Body)
		return err
	})
}

// ListRanks returns the rank of each record, by key.
func (h *History) ListRanks() (map[string][]byte, error) {
	ranks := map[string][]byte{}
	var r Record
	err := h.read(`SELECT name, rank FROM record`, nil, []any{&r.Key, &r.Rank}, func() {
		ranks[r.Key] = r.Rank
	})
	return ranks, err
}

// ReadRecord returns a record, or the zero one. It deletes a damaged record, so that it is copied again.
func (h *History) ReadRecord(key string) (Record, error) {
	var r storedRecord
	err := h.read(`SELECT `+recordColumns+` FROM record WHERE name = $1`, []any{key}, r.columns(), func() {})
	if err != nil || r.Key == "" || r.isIntact() {
		return r.Record, err
	}

	h.noteDamagedRow("record")
	return Record{}, h.Write(func(tx *sql.Tx) error {
		_, err := tx.Exec(`DELETE FROM record WHERE name = $1`, key)
		return err
	})
}
