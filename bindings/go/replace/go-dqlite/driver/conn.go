package driver

import (
	"context"
	"database/sql/driver"
	"reflect"
	"time"

	"github.com/canonical/go-dqlite/v3/client"
	"github.com/canonical/go-dqlite/v3/internal/adapt"
	"github.com/canonical/go-dqlite/v3/tracing"
	core "github.com/quorate/quorate/bindings/go/dqlite"
	"github.com/quorate/quorate/bindings/go/quorate"
)

// Conn is a connection to the leader. Only one goroutine at a time may use it.
type Conn struct {
	driver *Driver
	conn   *core.Conn
	// isPooledInTransaction reports whether sql.DB has taken the connection from its pool with a transaction open, as after
	// db.Exec("BEGIN").
	isPooledInTransaction bool
	// mayBeLost reports whether a call since then has failed in a way that can end a transaction.
	mayBeLost bool
	// isBad reports whether the last failure of the connection, since a transaction began, was driver.ErrBadConn.
	isBad bool
}

// ResetSession is called by database/sql before it reuses the connection. A transaction stays open, as in go-dqlite.
func (c *Conn) ResetSession(context.Context) error {
	c.isPooledInTransaction, c.mayBeLost = !c.conn.IsValid(), false
	return nil
}

// IsValid reports whether database/sql may keep the connection. A connection whose transaction was lost is not valid,
// because it would reject everything except a rollback.
func (c *Conn) IsValid() bool { return !c.mayBeLost || c.conn.IsValid() }

// trace starts the span of a method, and returns the function that ends it and logs the statement.
func (c *Conn) trace(ctx context.Context, span, request, query string) (context.Context, func()) {
	ctx, started := tracing.Start(ctx, span, query)
	if c.driver.tracing == client.LogNone {
		return ctx, started.End
	}
	start := time.Now()
	return ctx, func() {
		// Programs take these two arguments apart, to find slow statements.
		c.driver.log(c.driver.tracing, "%.3fs request "+request+": %q", time.Since(start).Seconds(), query)
		started.End()
	}
}

// positional returns args without their names: go-dqlite binds by position alone.
func positional(args []driver.NamedValue) []driver.NamedValue {
	for i := range args {
		if args[i].Name != "" {
			args = append([]driver.NamedValue(nil), args...)
			for j := range args {
				args[j].Name = ""
			}
			break
		}
	}
	return args
}

// fitted returns as many arguments as query has parameters, if the library has refused it for another number. As dqlite does,
// it ignores surplus ones, and takes NULL for those that a SELECT misses. In any other statement, that NULL could overwrite a value.
func (c *Conn) fitted(ctx context.Context, query string, args []driver.NamedValue, refused error) ([]driver.NamedValue, bool) {
	if refused == nil {
		return nil, false
	}
	if failure := adapt.Failure(refused); failure == nil || failure.Kind != quorate.KindMisuse || failure.Outcome != quorate.NotSent {
		return nil, false
	}
	prepared, err := c.conn.PrepareContext(ctx, query)
	if err != nil || prepared.NumInput() == len(args) || prepared.NumInput() > len(args) && !core.IsSelect(query) {
		return nil, false
	}
	all := numbered(make([]driver.Value, prepared.NumInput()))
	copy(all, positional(args))
	return all, true
}

func numbered(values []driver.Value) []driver.NamedValue {
	args := make([]driver.NamedValue, len(values))
	for i := range values {
		args[i].Ordinal, args[i].Value = i+1, values[i]
	}
	return args
}

func (c *Conn) exec(ctx context.Context, span, request, query string, args []driver.NamedValue) (driver.Result, error) {
	ctx, end := c.trace(ctx, span, request, query)
	defer end()
	result, err := c.conn.ExecContext(ctx, query, positional(args))
	if all, ok := c.fitted(ctx, query, args, err); ok {
		result, err = c.conn.ExecContext(ctx, query, all)
	}
	return result, c.fail(query, err)
}

func (c *Conn) query(ctx context.Context, span, request, query string, args []driver.NamedValue) (driver.Rows, error) {
	ctx, end := c.trace(ctx, span, request, query)
	defer end()
	rows, err := c.conn.QueryContext(ctx, query, positional(args))
	if all, ok := c.fitted(ctx, query, args, err); ok {
		rows, err = c.conn.QueryContext(ctx, query, all)
	}
	if err != nil {
		return nil, c.fail(query, err)
	}
	return &Rows{conn: c, query: query, rows: rows.(*core.Rows)}, nil
}

// ExecContext runs statements that return no rows.
func (c *Conn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	return c.exec(ctx, "dqlite.driver.ExecContext", "exec", query, args)
}

// Exec is ExecContext without a context.
func (c *Conn) Exec(query string, args []driver.Value) (driver.Result, error) {
	return c.ExecContext(context.Background(), query, numbered(args))
}

// QueryContext runs one statement and returns its rows.
func (c *Conn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	return c.query(ctx, "dqlite.driver.QueryContext", "query", query, args)
}

// Query is QueryContext without a context.
func (c *Conn) Query(query string, args []driver.Value) (driver.Rows, error) {
	return c.QueryContext(context.Background(), query, numbered(args))
}

// PrepareContext prepares a statement.
func (c *Conn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	ctx, end := c.trace(ctx, "dqlite.driver.PrepareContext", "prepared", query)
	defer end()
	prepared, err := c.conn.PrepareContext(ctx, query)
	if err != nil {
		return nil, c.fail(query, err)
	}
	return &Stmt{conn: c, query: query, parameters: prepared.NumInput()}, nil
}

// Prepare is PrepareContext without a context.
func (c *Conn) Prepare(query string) (driver.Stmt, error) {
	return c.PrepareContext(context.Background(), query)
}

// BeginTx begins a transaction with a plain BEGIN, which takes no lock. The options have no effect, as in go-dqlite.
func (c *Conn) BeginTx(ctx context.Context, _ driver.TxOptions) (driver.Tx, error) {
	if _, err := c.ExecContext(ctx, "BEGIN", nil); err != nil {
		return nil, err
	}
	c.isBad = false
	return &Tx{c}, nil
}

// Begin is BeginTx with the timeout set by WithContextTimeout.
//
// Deprecated: use BeginTx.
func (c *Conn) Begin() (driver.Tx, error) {
	ctx, cancel := context.Background(), func() {}
	if timeout := c.driver.beginTimeout; timeout > 0 {
		ctx, cancel = context.WithTimeout(ctx, timeout)
	}
	defer cancel()
	return c.BeginTx(ctx, driver.TxOptions{})
}

// Close closes the connection, which rolls back an open transaction.
func (c *Conn) Close() error { return c.conn.Close() }

// Tx is a transaction.
type Tx struct {
	conn *Conn
}

// Commit commits the transaction. If that fails, it rolls back, because database/sql does not allow Rollback after
// Commit.
func (t *Tx) Commit() error {
	ctx := context.Background()
	_, err := t.conn.ExecContext(ctx, "COMMIT", nil)
	if err != nil && !t.conn.conn.IsValid() {
		if _, failed := t.conn.conn.ExecContext(ctx, "ROLLBACK", nil); failed != nil {
			t.conn.mayBeLost = true
		}
	}
	return err
}

// Rollback rolls back the transaction. If the transaction was lost, it returns driver.ErrBadConn, as in go-dqlite.
func (t *Tx) Rollback() error {
	_, err := t.conn.ExecContext(context.Background(), "ROLLBACK", nil)
	if err == nil && t.conn.isBad {
		return driver.ErrBadConn
	}
	return err
}

// Stmt is a prepared statement of one Conn.
type Stmt struct {
	conn       *Conn
	query      string
	parameters int
}

// NumInput returns the number of parameters.
func (s *Stmt) NumInput() int { return s.parameters }

// ExecContext runs the statement.
func (s *Stmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	return s.conn.exec(ctx, "dqlite.driver.Stmt.ExecContext", "prepared", s.query, args)
}

// Exec is ExecContext without a context.
func (s *Stmt) Exec(args []driver.Value) (driver.Result, error) {
	return s.ExecContext(context.Background(), numbered(args))
}

// QueryContext runs the statement and returns its rows.
func (s *Stmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	return s.conn.query(ctx, "dqlite.driver.Stmt.QueryContext", "prepared", s.query, args)
}

// Query is QueryContext without a context.
func (s *Stmt) Query(args []driver.Value) (driver.Rows, error) {
	return s.QueryContext(context.Background(), numbered(args))
}

// Close does nothing: the connection evicts the prepared statements that it has not used recently.
func (s *Stmt) Close() error { return nil }

// Result is the result of a statement.
type Result = core.Result

// Rows is the result set of a query.
type Rows struct {
	conn  *Conn
	query string
	rows  *core.Rows
}

// Columns returns the names of the columns.
func (r *Rows) Columns() []string { return r.rows.Columns() }

// Next reads the next row into dest, or returns io.EOF after the last one.
func (r *Rows) Next(dest []driver.Value) error { return r.conn.fail(r.query, r.rows.Next(dest)) }

// Close closes the rows, whether or not all of them were read.
func (r *Rows) Close() error { return r.conn.fail(r.query, r.rows.Close()) }

// ColumnTypeDatabaseTypeName returns the type of the column's value in the first row, or in the one that was read last.
func (r *Rows) ColumnTypeDatabaseTypeName(i int) string { return r.rows.ColumnTypeDatabaseTypeName(i) }

// ColumnTypeScanType returns nil, as in go-dqlite.
func (r *Rows) ColumnTypeScanType(int) reflect.Type { return nil }

// Watch is what quorate.Watch calls. go-dqlite has no such method.
func (c *Conn) Watch(ctx context.Context, tables []string) (interface {
	Wait(context.Context) error
	Changed(context.Context) (bool, error)
	Close()
}, error) {
	watch, err := c.conn.Watch(ctx, tables)
	if err != nil {
		return nil, sqliteError(err)
	}
	return watch, nil
}
