// Package sqldriver is the database/sql driver for both databases. The packages quorate and dqlite give it a name and
// a way to open it.
package sqldriver

import (
	"context"
	"database/sql/driver"
	"fmt"

	"github.com/quorate/quorate/bindings/go/internal/capi"
	"github.com/quorate/quorate/bindings/go/internal/scan"
	"github.com/quorate/quorate/bindings/go/internal/value"
)

// Conn is a database/sql connection. It is not tied to one node: outside of a transaction, the library retries on the
// next leader a statement that cannot have been applied.
type Conn struct {
	conn *capi.Conn
	// dqlite reports whether the database is one of dqlite. Then its rows have ids, which the server returns for
	// inserted rows, and its parameters have no types.
	dqlite  bool
	fail    func(error) error
	variant Variant
	// tainted reports whether the session was changed, so that others must not use it.
	tainted bool
	// keepsTransactions reports whether KeepTransactions was called.
	keepsTransactions bool
	// mayBeLeftOpen reports whether a statement has begun a transaction, and the program may not hold the connection.
	mayBeLeftOpen bool
	// isRolledBack reports whether the last transaction of its present user was rolled back after its context had ended.
	isRolledBack bool
	// isUsed reports whether a statement has run since database/sql took the connection back.
	isUsed bool
	// refusal is the error that a pool has for the only such statement, which has run behind a wrapper.
	refusal error
}

var (
	_ driver.Conn               = (*Conn)(nil)
	_ driver.ConnBeginTx        = (*Conn)(nil)
	_ driver.ConnPrepareContext = (*Conn)(nil)
	_ driver.ExecerContext      = (*Conn)(nil)
	_ driver.QueryerContext     = (*Conn)(nil)
	_ driver.NamedValueChecker  = (*Conn)(nil)
	_ driver.Pinger             = (*Conn)(nil)
	_ driver.SessionResetter    = (*Conn)(nil)
	_ driver.Validator          = (*Conn)(nil)
)

// NewConn returns a database/sql connection for one that was checked out of a pool of the library. dqlite tells
// whether the database is one of dqlite. fail converts an error, which may be nil, to the error that the programs of
// a package look for.
func NewConn(conn *capi.Conn, dqlite bool, fail func(error) error) *Conn {
	// database/sql does not tell whether the program keeps a connection.
	conn.RefuseListen()
	return &Conn{conn: conn, dqlite: dqlite, fail: fail}
}

// Variant holds what differs between packages. A nil field means the library's behaviour.
type Variant struct {
	// TypeName returns the name of a column's type.
	TypeName func(value.Kind) string
	// Trace is called when a method of Conn starts to prepare or run a statement. It returns the context for the
	// statement, and a function that is called at its end.
	Trace func(ctx context.Context, method, statement string) (context.Context, func())
	// SkipPing makes a ping of an open connection succeed without contacting the server.
	SkipPing bool
	// NilIsBlob makes a nil []byte an empty blob instead of NULL.
	NilIsBlob bool
}

// NewVariantConn is NewConn for a package with a Variant of its own.
func NewVariantConn(variant Variant, conn *capi.Conn, dqlite bool, fail func(error) error) *Conn {
	c := NewConn(conn, dqlite, fail)
	c.variant = variant
	return c
}

// Same is the fail function of a package that returns the library's errors.
func Same(err error) error { return err }

func (c *Conn) trace(ctx context.Context, method, statement string) (context.Context, func()) {
	if c.variant.Trace == nil {
		return ctx, func() {}
	}
	return c.variant.Trace(ctx, method, statement)
}

// Exec runs statements that return no rows.
//
// Deprecated: use ExecContext.
func (c *Conn) Exec(query string, args []driver.Value) (driver.Result, error) {
	return c.ExecContext(context.Background(), query, named(args))
}

// ExecContext runs statements that return no rows. Several statements in one text run one after the other. On dqlite,
// each takes its share of the arguments; on other databases, several statements can have no arguments.
func (c *Conn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	return c.exec(ctx, query, args, originOfCall)
}

func (c *Conn) exec(ctx context.Context, query string, args []driver.NamedValue, originOf func() origin) (driver.Result, error) {
	query, err := c.checkCall(query, originOf)
	if err != nil {
		return nil, err
	}
	values, err := c.toValues(args)
	if err != nil {
		return nil, c.fail(err)
	}
	ctx, end := c.trace(ctx, "ExecContext", query)
	defer end()
	result, err := c.conn.Exec(ctx, query, values)
	if err != nil {
		c.refusal = nil
		return nil, c.fail(err)
	}
	return &Result{result, c.dqlite}, nil
}

// Query runs one statement and returns its rows.
//
// Deprecated: use QueryContext.
func (c *Conn) Query(query string, args []driver.Value) (driver.Rows, error) {
	return c.QueryContext(context.Background(), query, named(args))
}

// ByPages as the last argument of a query makes it a scan.
type ByPages struct{}

// QueryContext runs one statement and returns its rows. The context also bounds the reading of the rows.
func (c *Conn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	return c.query(ctx, query, args, originOfCall)
}

func (c *Conn) query(ctx context.Context, query string, args []driver.NamedValue, originOf func() origin) (driver.Rows, error) {
	query, err := c.checkCall(query, originOf)
	if err != nil {
		return nil, err
	}
	read := (*capi.Conn).Query
	if last := len(args) - 1; last >= 0 {
		if _, scans := args[last].Value.(ByPages); scans {
			read, args = (*capi.Conn).Scan, args[:last]
		}
	}
	values, err := c.toValues(args)
	if err != nil {
		return nil, c.fail(err)
	}
	ctx, end := c.trace(ctx, "QueryContext", query)
	defer end()
	rows, err := read(c.conn, ctx, query, values)
	if err != nil {
		c.refusal = nil
		return nil, c.fail(err)
	}
	return &Rows{rows: rows, fail: c.fail, typeName: c.variant.TypeName, isAsStored: c.conn.IsAsStored()}, nil
}

// Prepare prepares a statement.
//
// Deprecated: use PrepareContext.
func (c *Conn) Prepare(query string) (driver.Stmt, error) {
	return c.PrepareContext(context.Background(), query)
}

// PrepareContext has the server parse a statement, so that an error in it is reported now. The connection caches
// prepared statements by their text: running the same text again does not prepare it again, with or without
// PrepareContext.
func (c *Conn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	ctx, end := c.trace(ctx, "PrepareContext", query)
	defer end()
	statement := &Stmt{conn: c, query: query, parameters: -1}
	if capi.MayNeedConn(query) {
		statement.preparedBy = originOfCall()
	}
	// SQLite applies a pragma when it prepares it. The run of the statement reports the refusal.
	isOfPool := statement.preparedBy == byPool || statement.preparedBy == byWrappedPool
	if isOfPool && c.dqlite && !c.keepsTransactions && !capi.MayBegin(query) && c.conn.CheckPoolCall(query) != nil {
		return statement, nil
	}
	var err error
	if statement.parameters, err = c.conn.Prepare(ctx, query); err != nil {
		return nil, c.fail(err)
	}
	return statement, nil
}

// CheckNamedValue converts an argument to a type that a parameter can have. PostgreSQL's parameters have types, so
// any type that pgx accepts is accepted: slices as arrays, maps and structs as JSON, a time.Duration as an interval.
func (c *Conn) CheckNamedValue(arg *driver.NamedValue) error {
	if driver.IsValue(arg.Value) {
		return nil
	}
	if number, ok := arg.Value.(int); ok {
		// The most frequent type needs no reflection.
		arg.Value = int64(number)
		return nil
	}
	if _, scans := arg.Value.(ByPages); scans {
		return nil
	}
	if !c.dqlite {
		converted, err := scan.FromGo(arg.Value)
		if number := arg.Ordinal; converted.ForType != nil {
			converted.WrapErrors(func(err error) error { return fmt.Errorf("parameter %d: %w", number, err) })
		}
		arg.Value = converted
		return err
	}
	converted, err := forDqlite(arg.Value)
	if err == nil {
		arg.Value = converted
	}
	return err
}

// Ping checks that the server replies, unless the package that opened the connection does not contact the server for
// a ping.
func (c *Conn) Ping(ctx context.Context) error {
	if c.variant.SkipPing {
		return nil
	}
	return c.fail(c.conn.Ping(ctx))
}

// Settle reports whether the write was applied whose error had this token.
func (c *Conn) Settle(ctx context.Context, token string) (bool, error) {
	return c.conn.Settle(ctx, token)
}

// ResetSession returns driver.ErrBadConn if the connection must not be used again; see IsValid.
func (c *Conn) ResetSession(context.Context) error {
	if !c.IsValid() {
		return driver.ErrBadConn
	}
	return nil
}

// IsValid reports whether the connection is open, unchanged and in no transaction. database/sql closes one that is
// not. It asks between two users, so this is also where session_reset=always takes effect.
func (c *Conn) IsValid() bool {
	return c.checkReturn() == nil && !c.tainted && c.conn.ChangeUser()
}

// Close ends the session on the server, with everything that belongs to it: a transaction, temporary tables,
// settings, locks.
func (c *Conn) Close() error {
	lost := c.checkReturn()
	if err := c.conn.Discard(); err != nil {
		return c.fail(err)
	}
	return c.fail(lost)
}
