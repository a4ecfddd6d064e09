package sqlite

import (
	"context"
	"database/sql/driver"

	"github.com/hashicorp/golang-lru/v2/simplelru"
	"modernc.org/sqlite"
)

// Parsing one of our statements takes longer than running it, and neither database/sql nor the driver keeps one that
// is given as text. So each connection keeps those that have parameters. The others run rarely, or are pragmas, some of
// which act when they are parsed.

// keptStatements is how many a connection keeps.
const keptStatements = 32

// connector opens connections to the file with this URI.
type connector string

func (connector) Driver() driver.Driver { return &sqlite.Driver{} }

func (uri connector) Connect(context.Context) (driver.Conn, error) {
	plain, err := uri.Driver().Open(string(uri))
	if err != nil {
		return nil, err
	}

	c := &conn{driverConn: plain.(driverConn)}
	c.kept, _ = simplelru.NewLRU(keptStatements, func(_ string, s *statement) { // fails only for a size below 1
		s.isKept = false
		s.closeIfUnused()
	})
	return c, nil
}

type driverConn interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ConnPrepareContext
	driver.ExecerContext
	driver.QueryerContext
	driver.SessionResetter
	driver.Validator
}

type driverStmt interface {
	driver.Stmt
	driver.StmtExecContext
	driver.StmtQueryContext
}

// conn is a connection that keeps its statements. Package sql uses it from one goroutine at a time.
type conn struct {
	driverConn
	kept *simplelru.LRU[string, *statement]
}

type statement struct {
	driverStmt
	isKept, isRunning bool
}

// take returns a statement that is not running. The caller must release it.
func (c *conn) take(ctx context.Context, query string) (*statement, error) {
	s, isKnown := c.kept.Get(query)
	if !isKnown || s.isRunning {
		prepared, err := c.PrepareContext(ctx, query)
		if err != nil {
			return nil, err
		}
		if s = (&statement{driverStmt: prepared.(driverStmt), isKept: !isKnown}); s.isKept {
			c.kept.Add(query, s)
		}
	}
	s.isRunning = true
	return s, nil
}

func (s *statement) release() {
	s.isRunning = false
	s.closeIfUnused()
}

func (s *statement) closeIfUnused() {
	if !s.isKept && !s.isRunning {
		_ = s.Close() // it only repeats the error of the last run
	}
}

func (c *conn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	if len(args) == 0 {
		return c.driverConn.ExecContext(ctx, query, args)
	}

	s, err := c.take(ctx, query)
	if err != nil {
		return nil, err
	}
	defer s.release()
	return s.ExecContext(ctx, args)
}

func (c *conn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	if len(args) == 0 {
		return c.driverConn.QueryContext(ctx, query, args)
	}

	s, err := c.take(ctx, query)
	if err != nil {
		return nil, err
	}
	result, err := s.QueryContext(ctx, args)
	if err != nil {
		s.release()
		return nil, err
	}
	return rows{result, s}, nil
}

type rows struct {
	driver.Rows
	of *statement
}

func (r rows) Close() error {
	defer r.of.release()
	return r.Rows.Close()
}

func (c *conn) Close() error {
	c.kept.Purge()
	return c.driverConn.Close()
}
