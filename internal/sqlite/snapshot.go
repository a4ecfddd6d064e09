package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
)

// Snapshot copies a database as of one moment into a new file, while another process may write to it. It returns
// ErrCorrupt if it meets damage, and ErrUnwritable if the copy cannot be written.
func Snapshot(ctx context.Context, path, copy string) error {
	// SQLite would take a name that begins with "file:" for a URL.
	copy, err := filepath.Abs(copy)
	if err != nil {
		return err
	}

	// Unlike Exact, this takes SQLite's locks even if there is no log, since a writer may start meanwhile.
	db, err := openPool(path, url.Values{"mode": {"ro"}, "_pragma": {"busy_timeout(60000)"}})
	if err == nil && errors.Is(Classify(db.QueryRow(`SELECT count(*) FROM sqlite_master`).Scan(new(int))), ErrUnwritable) {
		db.Close()
		db, err = Exact(path)
	}
	if err == nil {
		defer db.Close()
		_, err = db.ExecContext(ctx, `VACUUM INTO ?`, copy)
	}
	if err != nil {
		return fmt.Errorf("copying %s: %w", path, Classify(err))
	}
	return nil
}

// CheckFile reads a whole database that nobody has open, and leaves it unchanged. It returns ErrCorrupt if its structure is
// damaged, ErrVersion if it is too old or too new for the schema, and otherwise the result of checkRows. The schema and
// checkRows may be nil.
func CheckFile(ctx context.Context, path string, schema Schema, checkRows func(context.Context, *sql.DB) error) error {
	db, err := Exact(path)
	if err != nil {
		return err
	}
	defer db.Close()

	if schema != nil {
		if done, err := schema.readStepsDone(db); err != nil {
			return Classify(err)
		} else if done < len(schema) {
			checkRows = nil // its tables are not yet those that checkRows knows
		}
	}
	if err := checkIntegrity(ctx, db); err != nil || checkRows == nil {
		return err
	}
	return Classify(checkRows(ctx, db))
}
