package picodata

import (
	"context"
	"errors"

	"github.com/quorate/quorate/bindings/go/internal/capi"
	"github.com/quorate/quorate/bindings/go/internal/retry"
)

// Pool is a pool of connections to the instances of a cluster. It is safe for concurrent use.
type Pool struct {
	native *capi.Pool
	config *Config
}

// New returns a pool for a connection string; see ParseConfig. It does not connect before the first call. Use Ping to
// check whether there is a server.
func New(ctx context.Context, connString string, opts ...PoolOption) (*Pool, error) {
	config, err := ParseConfig(connString)
	if err != nil {
		return nil, err
	}
	return NewWithConfig(ctx, config, opts...)
}

// NewWithConfig returns a pool with a configuration from ParseConfig, which may be changed or used again afterwards.
func NewWithConfig(_ context.Context, config *Config, opts ...PoolOption) (*Pool, error) {
	options, err := config.native()
	if err != nil {
		return nil, err
	}
	if err := apply(opts, options); err != nil {
		return nil, err
	}
	native, err := capi.OpenPool(options)
	if err != nil {
		return nil, err
	}
	return &Pool{native: native, config: config.Copy()}, nil
}

// Config returns a copy of the configuration that the pool was created with.
func (p *Pool) Config() *Config { return p.config.Copy() }

// Exec runs a statement and returns its command tag. The statement refers to its parameters as $1, $2 and so on.
func (p *Pool) Exec(ctx context.Context, sql string, args ...any) (CommandTag, error) {
	return execOn(ctx, place{on: p.native}, sql, args)
}

// Query runs a statement and returns its rows, which hold a connection until they are closed or have been read to the
// end. The context also applies to reading the rows. After an error, the rows return the same error, so that it can be
// checked there.
func (p *Pool) Query(ctx context.Context, sql string, args ...any) (Rows, error) {
	return queryOn(ctx, place{on: p.native}, sql, args)
}

// Scan reads any number of rows from a table, where Query fails above 5,000 rows. sql must be a SELECT … FROM on one table,
// with or without WHERE. Rows are read page by page in primary key order, and the scan continues after a failover. A row
// that exists throughout the scan is returned exactly once. A row that is inserted or deleted during the scan is returned
// at most once.
func (p *Pool) Scan(ctx context.Context, sql string, args ...any) (Rows, error) {
	sql, params, err := bind(ctx, sql, args)
	if err != nil {
		return failedRows(err, nil), err
	}
	native, err := p.native.Scan(ctx, sql, params)
	if err != nil {
		return failedRows(err, nil), err
	}
	return newRows(native, sql, nil), nil
}

// QueryRow runs a statement that should return one row. The row's Scan returns any error. It must be called: until
// then a connection is in use.
func (p *Pool) QueryRow(ctx context.Context, sql string, args ...any) Row {
	return queryRowOn(ctx, place{on: p.native}, sql, args)
}

// SendBatch sends all statements of a batch together, on one connection, which is in use until the results are closed.
// If the statements could not be sent, each result returns that error.
func (p *Pool) SendBatch(ctx context.Context, b *Batch) BatchResults {
	return sendBatchOn(ctx, place{on: p.native}, b)
}

// Acquire checks out a connection, which must be returned with Release. The pool chooses the instance, as for a
// statement.
func (p *Pool) Acquire(ctx context.Context) (*Conn, error) {
	native, err := p.native.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	return &Conn{native}, nil
}

// Transaction runs body in a transaction on a connection of the pool. It commits if body returns nil, and rolls back
// otherwise. It is for PostgreSQL: Picodata has no transactions, and the error there is of kind KindUnsupported.
//
// Like quorate.Transaction, it retries the whole transaction if nothing of it was applied: body may run several times,
// and must return the errors of its statements.
func (p *Pool) Transaction(ctx context.Context, body func(conn *Conn) error) error {
	return retry.Run(ctx, mayRepeat, func(ctx context.Context) error {
		conn, err := p.Acquire(ctx)
		if err != nil {
			return err
		}
		// This rolls back an open transaction.
		defer conn.Release()
		tx, err := conn.native.Begin(ctx, capi.Configured)
		if err != nil {
			return err
		}
		if err := body(conn); err != nil {
			return err
		}
		return tx.Commit(ctx)
	})
}

func mayRepeat(err error) bool {
	var failure *Error
	return errors.As(err, &failure) && failure.Retryable
}

// Ping checks that each instance replies, and returns the first error.
func (p *Pool) Ping(ctx context.Context) error { return p.native.Ping(ctx) }

// Settle reports whether a PostgreSQL write with an unknown outcome was applied, given the Token of its error; see
// quorate.Settle.
func (p *Pool) Settle(ctx context.Context, token string) (bool, error) {
	return p.native.Settle(ctx, token)
}

// WaitBalanced waits until the cluster has finished rebalancing: each replicaset has its share of the buckets, none is
// moving, and all instances know where they are. With PostgreSQL it returns immediately.
//
// While buckets move, after an instance has joined or left, a row that is written may end up where a lookup by its
// key does not find it, whichever driver writes it.
func (p *Pool) WaitBalanced(ctx context.Context) error { return p.native.WaitBalanced(ctx) }

// Reset closes idle connections at once, and those in use when they are returned. The pool stays open.
func (p *Pool) Reset() {
	// This fails only if the pool is closed, and then there is nothing to reset.
	_ = p.native.Reset()
}

// Close closes the pool. Callers that wait for a connection get an error, and Close blocks until the connections in
// use are returned. It may be called more than once.
func (p *Pool) Close() {
	// Without a deadline this fails only in a forked process, which has nothing to close.
	_ = p.native.Close(context.Background())
}
