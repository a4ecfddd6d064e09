package history

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"

	"mailquorum/internal/secret"
	"mailquorum/internal/sqlite"
	"mailquorum/probes"
	"mailquorum/probes/outbound"
)

// dialect translates the schema from SQLite to PostgreSQL.
var dialect = strings.NewReplacer(" WITHOUT ROWID, STRICT", "", " STRICT", "", "BLOB", "BYTEA", "INTEGER", "BIGINT")

// Connection limits.
const (
	dialTimeout   = 5 * time.Second  // for one address: the driver has looked up the name before
	readTimeout   = time.Minute      // from one packet to the next
	idleTimeout   = 30 * time.Second // inside a transaction; releases the locks of a coordinator that is cut off
	maxConns      = 8
	connLifetime  = 10 * time.Minute // a new connection finds the new primary after a failover
	rowsPerInsert = 64
)

// limitIdling begins each transaction. PgBouncer refuses the setting as a parameter of the connection, and a setting of
// the session would reach its other clients.
var limitIdling = fmt.Sprint("SET LOCAL idle_in_transaction_session_timeout = ", idleTimeout.Milliseconds())

// schemaLock is the key of the advisory lock under which the tables are migrated.
const schemaLock = 0x6d71626f6f6b73 // "mqbooks"

// ErrUnavailable means that the database is unreachable or refuses the connection.
var ErrUnavailable = errors.New("the history database is unavailable")

// Connect returns the history in a PostgreSQL database, given as a URL or as key=value
// pairs. It does not wait for the database. While that is unreachable, and after ctx ends,
// methods return ErrUnavailable. Errors never contain the user, password or database name.
//
// The first monitor that uses a database becomes its owner. Any other leaves it unchanged, and uses its fallback.
func Connect(ctx context.Context, address secret.Secret, monitor Monitor) (*History, error) {
	return connect(ctx, address, monitor, schema)
}

func connect(ctx context.Context, address secret.Secret, monitor Monitor, steps sqlite.Schema) (*History, error) {
	c, err := pgx.ParseConfig(address.RevealValue())
	if err != nil { // its text contains the user name
		return nil, errors.New("invalid PostgreSQL address: expected postgres://USER:PASSWORD@HOST/DATABASE")
	}

	c.DialFunc = func(dialing context.Context, network, address string) (net.Conn, error) {
		return dial(ctx, dialing, network, address)
	}
	// A pooler may give each transaction another session, which lacks the statements that were prepared by name.
	if c.DefaultQueryExecMode == pgx.QueryExecModeCacheStatement {
		c.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
	}
	if c.RuntimeParams["application_name"] == "" {
		c.RuntimeParams["application_name"] = "mailquorum"
	}

	d := &database{monitor: monitor, steps: steps}
	d.db = sql.OpenDB(connector{stdlib.GetConnector(*c, stdlib.OptionAfterConnect(d.prepare))})
	d.db.SetMaxOpenConns(maxConns)
	d.db.SetMaxIdleConns(maxConns)
	d.db.SetConnMaxLifetime(connLifetime)
	return &History{backend: d, rowsPerInsert: rowsPerInsert}, nil
}

// database is a backend in PostgreSQL, or in the monitor's fallback if the database belongs to another.
type database struct {
	db      *sql.DB
	monitor Monitor
	steps   sqlite.Schema

	firstUse sync.Once
	isReady  atomic.Bool // the owner and the schema have been checked
	fallback atomic.Pointer[History]

	mu       sync.Mutex // held while the fallback is opened
	isClosed bool
}

// prepare checks the owner and the schema on a new connection, until that has succeeded once.
func (d *database) prepare(ctx context.Context, conn *pgx.Conn) error {
	if d.isReady.Load() {
		return nil
	}

	err := migrate(ctx, conn, d.monitor.Name, d.steps)
	if err == nil {
		d.isReady.Store(true)
		return nil
	}

	_ = conn.Close(ctx) // the driver would leave it open
	if taken, ok := errors.AsType[takenError](err); ok {
		return errors.Join(err, d.openFallback(taken.owner))
	}
	return err
}

func (d *database) openFallback(owner string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.isClosed || d.fallback.Load() != nil {
		return nil
	}

	h, err := d.monitor.Fallback(owner)
	if err == nil {
		d.fallback.Store(h)
	}
	return err
}

// findFallback returns the history that replaces the database, or nil. The first call connects, so that a
// refusal fails no query. If the database is unreachable then, a later query finds out.
func (d *database) findFallback() *History {
	d.firstUse.Do(func() { _ = d.db.Ping() })
	return d.fallback.Load()
}

func (d *database) DB() *sql.DB {
	if h := d.findFallback(); h != nil {
		return h.DB()
	}
	return d.db
}

func (d *database) Check() error { return nil }

func (d *database) Close() error {
	err := d.db.Close()

	d.mu.Lock()
	defer d.mu.Unlock()
	d.isClosed = true
	return err
}

func (d *database) Write(fn func(*sql.Tx) error) error {
	if h := d.findFallback(); h != nil {
		return h.Write(fn)
	}

	tx, err := d.db.Begin()
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // after Commit it does nothing

	if _, err := tx.Exec(limitIdling); err != nil {
		return err
	}
	if err := fn(tx); err != nil {
		return err
	}
	return tx.Commit()
}

// migrate claims the database for a monitor and applies the steps that it lacks, in one transaction. Other coordinators
// wait meanwhile. It returns a takenError for another monitor's database, and sqlite.ErrVersion for one of another
// version.
func migrate(ctx context.Context, conn *pgx.Conn, monitor string, steps sqlite.Schema) error {
	return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, limitIdling); err != nil {
			return err
		}
		if _, err := tx.Exec(ctx, `SELECT pg_advisory_xact_lock($1)`, int64(schemaLock)); err != nil {
			return err
		}
		if err := claim(ctx, tx, monitor); err != nil {
			return err
		}
		if _, err := tx.Exec(ctx, `CREATE TABLE IF NOT EXISTS version (version BIGINT NOT NULL)`); err != nil {
			return err
		}

		var version int64
		if err := tx.QueryRow(ctx, `SELECT coalesce(max(version), 0) FROM version`).Scan(&version); err != nil {
			return err
		}
		done, err := steps.StepsDone(version, "configure an empty database")
		if err != nil {
			return err
		}

		for i := done; i < len(steps); i++ {
			if err := applyStep(ctx, tx, i+1, steps[i]); err != nil {
				return fmt.Errorf("applying step %d of the schema: %w", i+1, err)
			}
		}
		return nil
	})
}

// applyStep runs a step's statements, and adds the resulting version to the table version.
func applyStep(ctx context.Context, tx pgx.Tx, number int, step string) error {
	for statement := range strings.SplitSeq(dialect.Replace(step), ";\n") {
		if _, err := tx.Exec(ctx, statement); err != nil {
			return err
		}
	}
	_, err := tx.Exec(ctx, `INSERT INTO version VALUES ($1)`, sqlite.VersionAfter(number))
	return err
}

// connector keeps the address out of errors.
type connector struct{ driver.Connector }

func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, fmt.Errorf("%w: %s", ErrUnavailable, redactConnectError(err))
	}
	return conn, nil
}

var quoted = regexp.MustCompile(`"[^"]*"`)

// redactConnectError returns the reason for a failed connection in one line. It removes
// quoted names and keeps hosts and ports.
func redactConnectError(err error) string {
	var refused *pgconn.PgError
	var failed *pgconn.ConnectError
	switch {
	case errors.As(err, &refused):
		return quoted.ReplaceAllString(refused.Message, "...") + " (SQLSTATE " + refused.Code + ")"
	case errors.As(err, &failed):
		err = failed.Unwrap()
	}

	lines := strings.Split(err.Error(), "\n") // one for each way that was tried
	slices.Sort(lines)
	return strings.Join(slices.Compact(lines), "; ")
}

// dial opens a connection that ends with ctx, and when the server falls silent.
func dial(ctx, dialing context.Context, network, address string) (net.Conn, error) {
	dialing, cancel := context.WithTimeout(dialing, dialTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()

	conn, err := outbound.Dialer{}.Direct(dialing, network, address)
	if err != nil {
		return nil, probes.NameSlowStep(err, dialTimeout)
	}
	return &timeoutConn{conn, ctx, context.AfterFunc(ctx, func() { conn.Close() })}, nil
}

// timeoutConn applies readTimeout to every read, and sends nothing after ctx has ended.
type timeoutConn struct {
	net.Conn
	ctx  context.Context
	stop func() bool
}

func (p *timeoutConn) Write(b []byte) (int, error) {
	if p.ctx.Err() != nil { // another goroutine closes the connection, and may not have run yet
		return 0, net.ErrClosed
	}
	return p.Conn.Write(b)
}

func (p *timeoutConn) Read(b []byte) (int, error) {
	if err := p.SetReadDeadline(time.Now().Add(readTimeout)); err != nil {
		return 0, err
	}
	return p.Conn.Read(b)
}

func (p *timeoutConn) Close() error {
	if !p.stop() { // ctx has ended: it is closed
		return nil
	}
	return p.Conn.Close()
}
