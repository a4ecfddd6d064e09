package history

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
)

// Monitor is the user of a PostgreSQL database. A database serves only one monitor, because the names of regions,
// services and incidents are unique only within one.
type Monitor struct {
	// Name is the same on all hosts, and outlasts a change of hosts or of the signing key.
	Name string

	// Fallback is called if the database belongs to the monitor named owner. It returns the history to use
	// instead, which the caller of Connect must close. After an error it is called again, but never after Close.
	Fallback func(owner string) (*History, error)
}

// takenError means that a database belongs to the monitor of that name.
type takenError struct{ owner string }

func (e takenError) Error() string { return "it belongs to the monitor " + e.owner }

// claim enters a monitor as the owner of a database, or returns a takenError. The caller must hold schemaLock.
func claim(ctx context.Context, tx pgx.Tx, monitor string) error {
	if _, err := tx.Exec(ctx, `CREATE TABLE IF NOT EXISTS monitor (name TEXT NOT NULL)`); err != nil {
		return err
	}

	var owner string
	err := tx.QueryRow(ctx, `SELECT name FROM monitor`).Scan(&owner)
	if err == nil && owner != monitor {
		return takenError{owner}
	}
	if !errors.Is(err, pgx.ErrNoRows) {
		return err
	}

	_, err = tx.Exec(ctx, `INSERT INTO monitor VALUES ($1)`, monitor)
	return err
}
