package sqldriver

import (
	"context"
	"database/sql/driver"
)

// Stmt is a prepared statement. Only one goroutine at a time may use it.
type Stmt struct {
	conn       *Conn
	query      string
	parameters int
	// isPooled reports whether the statement is one of a sql.DB, and may begin a transaction.
	isPooled bool
}

func (s *Stmt) isOfPool() bool { return s.isPooled }

var (
	_ driver.Stmt             = (*Stmt)(nil)
	_ driver.StmtExecContext  = (*Stmt)(nil)
	_ driver.StmtQueryContext = (*Stmt)(nil)
)

// NumInput returns the number of parameters.
func (s *Stmt) NumInput() int { return s.parameters }

// Exec runs the statement.
//
// Deprecated: use ExecContext.
func (s *Stmt) Exec(args []driver.Value) (driver.Result, error) {
	return s.ExecContext(context.Background(), named(args))
}

// ExecContext runs the statement.
func (s *Stmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	return s.conn.exec(ctx, s.query, args, s.isOfPool)
}

// Query runs the statement and returns its rows.
//
// Deprecated: use QueryContext.
func (s *Stmt) Query(args []driver.Value) (driver.Rows, error) {
	return s.QueryContext(context.Background(), named(args))
}

// QueryContext runs the statement and returns its rows.
func (s *Stmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	return s.conn.query(ctx, s.query, args, s.isOfPool)
}

// Close does nothing: prepared statements belong to the connection, which drops those that it has not used
// for long.
func (s *Stmt) Close() error { return nil }
