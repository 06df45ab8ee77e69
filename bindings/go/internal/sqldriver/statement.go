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
	// preparedBy is known only for a statement that a pool may refuse.
	preparedBy origin
}

func (s *Stmt) origin() origin { return s.preparedBy }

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
	return s.conn.exec(ctx, s.query, args, s.origin)
}

// Query runs the statement and returns its rows.
//
// Deprecated: use QueryContext.
func (s *Stmt) Query(args []driver.Value) (driver.Rows, error) {
	return s.QueryContext(context.Background(), named(args))
}

// QueryContext runs the statement and returns its rows.
func (s *Stmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	return s.conn.query(ctx, s.query, args, s.origin)
}

// Close does nothing: prepared statements belong to the connection, which drops those that it has not used
// for long.
func (s *Stmt) Close() error { return nil }
