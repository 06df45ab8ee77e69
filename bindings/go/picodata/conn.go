package picodata

import (
	"context"

	"github.com/quorate/quorate/bindings/go/internal/capi"
)

// Conn is a connection checked out of a pool. Call Release to return it. One goroutine at a time can use it; others
// wait for their turn.
//
// It is not tied to one instance: after a failure it continues with another.
type Conn struct{ native *capi.Conn }

func (c *Conn) place() place { return place{on: c.native, conn: c} }

// Exec runs a statement and returns its command tag. The statement refers to its parameters as $1, $2 and so on.
func (c *Conn) Exec(ctx context.Context, sql string, args ...any) (CommandTag, error) {
	return execOn(ctx, c.place(), sql, args)
}

// Query runs a statement and returns its rows. If the connection is used for something else, the remaining rows are
// first read into memory. The context also applies to reading the rows. After an error, the rows return the same error.
func (c *Conn) Query(ctx context.Context, sql string, args ...any) (Rows, error) {
	return queryOn(ctx, c.place(), sql, args)
}

// QueryRow runs a statement that should return one row. The row's Scan returns any error.
func (c *Conn) QueryRow(ctx context.Context, sql string, args ...any) Row {
	return queryRowOn(ctx, c.place(), sql, args)
}

// SendBatch sends all statements of a batch together. The results are closed when the connection is used for something
// else. If the statements could not be sent, each result returns that error.
func (c *Conn) SendBatch(ctx context.Context, b *Batch) BatchResults {
	return sendBatchOn(ctx, c.place(), b)
}

// Ping checks that the instance replies.
func (c *Conn) Ping(ctx context.Context) error { return c.native.Ping(ctx) }

// Node returns the address of the connected instance. It is empty after a failure and after Release.
func (c *Conn) Node() string { return c.native.Node() }

// Release returns the connection to its pool. It may be called more than once.
func (c *Conn) Release() {
	// This fails if a transaction that was begun by an SQL text on PostgreSQL could not be rolled back. Then the
	// connection is closed.
	_ = c.native.Close()
}
