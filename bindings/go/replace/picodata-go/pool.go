package picodata

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/picodata/picodata-go/logger"
	"github.com/quorate/quorate/bindings/go/picodata/wire"
	"github.com/quorate/quorate/bindings/go/quorate"
)

// Pool is a pool of connections to the instances of a cluster. It is safe for concurrent use.
type Pool struct {
	native wire.Pool
	config *pgxpool.Config
	dialer *dialer
	codecs codecs
	types  typeCache
	trace  tracers
	// refusals counts the calls whose arguments did not fit the known types.
	refusals atomic.Uint64
}

// New returns a pool for a connection string; see ParseConfig and NewWithConfig.
func New(ctx context.Context, connString string, opts ...PoolOption) (*Pool, error) {
	config, err := ParseConfig(connString)
	if err != nil {
		return nil, err
	}
	return NewWithConfig(ctx, config, opts...)
}

// NewWithConfig returns a pool with a configuration from ParseConfig, after it has asked the cluster for its instances. A
// field of the configuration that cannot be honoured causes an error that names the field.
func NewWithConfig(ctx context.Context, config *pgxpool.Config, opts ...PoolOption) (*Pool, error) {
	var options poolOpts
	for i, opt := range opts {
		if err := opt(&options); err != nil {
			return nil, fmt.Errorf("picodata: option %d: %w", i+1, err)
		}
	}
	options.applyLogger()
	service, began := options.service, time.Now()
	options.service = ""
	p, err := discover(ctx, config, &options)
	if err != nil {
		return nil, fmt.Errorf("picodata: %w", err)
	}
	// picodata-go needs only the first host to open a pool, so other servers get little more time than that has taken.
	patience := leastPatience + 2*time.Since(began)
	if err := p.validate(ctx, patience); err != nil {
		p.Close()
		return nil, fmt.Errorf("picodata: %w", err)
	}
	if service == "" || options.isFixed {
		return p, nil
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	options.service = service
	served, err := discover(ctx, config, &options)
	if own := new(*quorate.Error); errors.As(err, own) && (*own).Kind == quorate.KindConfig {
		p.Close()
		return nil, fmt.Errorf("picodata: %w", err)
	} else if err != nil {
		logger.Log(logger.LevelWarn, "the topology is read from the pool's own instances, not from the service: %v", err)
		return p, nil
	}
	p.Close()
	return served, nil
}

// leastPatience is the least time that a server other than the first host has to answer at the start.
const leastPatience = 250 * time.Millisecond

// validate reports a server that ValidateConnect refuses. Only a connection for statements is checked for that.
func (p *Pool) validate(ctx context.Context, patience time.Duration) error {
	if p.config.ConnConfig.ValidateConnect == nil {
		return nil
	}
	bounded, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	first := call{pool: p}
	switch err := first.hold(bounded); {
	case err == nil:
		// Nothing has run on it, so nothing can fail.
		_ = first.conn.Release()
	case !errors.Is(err, context.DeadlineExceeded):
		return err
	}
	return nil
}

// discover returns a pool that knows the instances of its cluster.
func discover(ctx context.Context, config *pgxpool.Config, options *poolOpts) (*Pool, error) {
	for {
		p, err := open(ctx, config, options)
		if err != nil {
			return nil, err
		}
		if err = p.pgxError(p.native.Discover(ctx)); err == nil {
			return p, nil
		}
		p.Close()
		if ctx.Err() != nil || p.dialer.tls == nil || !mayBeOfTLS(err) {
			return nil, err
		}
		logger.Log(logger.LevelDebug, "falling back to pgx for TLS: %v", err)
		options.hasTLSOfPgx = true
	}
}

// open returns a pool that has not used the network yet.
func open(ctx context.Context, config *pgxpool.Config, options *poolOpts) (*Pool, error) {
	if config == nil || config.ConnConfig == nil || config.ConnConfig.BuildContextWatcherHandler == nil {
		return nil, errors.New("the configuration must be created by ParseConfig")
	}
	config = config.Copy()
	defaults, err := ParseConfig("host=localhost sslmode=disable")
	if err != nil {
		return nil, err
	}
	native, err := nativeConfig(config, defaults, options.maxConns)
	if err != nil {
		return nil, err
	}
	p := &Pool{config: config, dialer: &dialer{config: config, defaults: defaults}}
	p.codecs.config, p.codecs.defaults = config, defaults
	_, p.types.size, _ = cacheSizes(config.ConnConfig)
	// The first one is never used for values: all tracers share it.
	shared, err := p.codecs.take(ctx)
	if err != nil {
		return nil, err
	}
	if p.trace, err = newTracers(config, shared.conn); err != nil {
		return nil, err
	}
	err = errors.Join(checkContextWatcher(config, shared.conn), setOnNotice(native, config.ConnConfig.OnNotice, shared.conn),
		options.apply(native), native.SetDial(p.dialer.dial),
		native.SetBinaryTypes(binaryTypes(shared.types, config.ConnConfig.DefaultQueryExecMode)))
	if config.BeforeConnect != nil {
		err = errors.Join(err, native.SetBeforeConnect(p.dialer.login))
	}
	if err != nil {
		return nil, err
	}
	if !options.hasTLSOfPgx {
		p.dialer.tls = nativeTLSOf(config)
	}
	if p.dialer.tls != nil {
		err = p.dialer.tls.apply(native)
	}
	if err == nil {
		p.native, err = wire.Open(native)
	}
	if err != nil && p.dialer.tls != nil {
		logger.Log(logger.LevelDebug, "falling back to pgx for TLS: %v", err)
		options.hasTLSOfPgx = true
		return open(ctx, config, options)
	}
	return p, err
}

// Config returns a copy of the configuration that the pool was created with.
func (p *Pool) Config() *pgxpool.Config { return p.config.Copy() }

// Exec runs a statement and returns its command tag. The statement refers to its arguments as $1, $2 and so on.
func (p *Pool) Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error) {
	c := call{pool: p}
	if err := c.begin(ctx); err != nil {
		return pgconn.CommandTag{}, err
	}
	defer c.end()
	if p.trace.query != nil {
		ctx = p.trace.query.TraceQueryStart(ctx, p.trace.conn, pgx.TraceQueryStartData{SQL: sql, Args: args})
	}
	text, err := c.exec(ctx, sql, args)
	tag := pgconn.NewCommandTag(text)
	if p.trace.query != nil {
		p.trace.query.TraceQueryEnd(ctx, p.trace.conn, pgx.TraceQueryEndData{CommandTag: tag, Err: err})
	}
	return tag, err
}

// Query runs a statement and returns its rows, which must be closed or read to their end. It returns an error if the
// statement could not be sent. The rows return that error too, and those that arise later.
func (p *Pool) Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error) {
	return p.query(ctx, sql, args)
}

func (p *Pool) query(ctx context.Context, sql string, args []any) (*rows, error) {
	r := &rows{call: call{pool: p}, ctx: ctx}
	if err := r.call.begin(ctx); err != nil {
		r.err, r.isClosed = err, true
		return r, err
	}
	if p.trace.query != nil {
		r.ctx = p.trace.query.TraceQueryStart(ctx, p.trace.conn, pgx.TraceQueryStartData{SQL: sql, Args: args})
	}
	s, err := p.newStatement(r.ctx, sql, args)
	if err == nil {
		s, err = p.withLiterals(r.ctx, s)
	}
	if err != nil {
		return r, r.fail(err)
	}
	r.isUntyped = isUntyped(s.mode)
	values, err := r.call.bind(r.ctx, s)
	if err != nil {
		return r, r.fail(err)
	}
	native, err := r.call.query(r.ctx, s.sql, values)
	if err == nil {
		r.start(native)
	} else if failed := r.fail(p.pgxError(err)); !belongsToRows(err) {
		return r, failed
	}
	return r, nil
}

// QueryRow runs a statement that should return one row. The row's Scan must be called, and returns any error.
func (p *Pool) QueryRow(ctx context.Context, sql string, args ...any) pgx.Row {
	r, _ := p.query(ctx, sql, args)
	return (*row)(r)
}

// SendBatch sends all statements of a batch together. The server runs none after one that fails. The results must be
// closed.
func (p *Pool) SendBatch(ctx context.Context, b *pgx.Batch) pgx.BatchResults {
	results := &batchResults{call: call{pool: p}, ctx: ctx, queries: b.QueuedQueries}
	if results.err = results.send(b); results.err != nil {
		_ = results.Close()
	}
	return results
}

// Ping checks that each instance replies, and returns the first error.
func (p *Pool) Ping(ctx context.Context) error { return p.pgxError(p.native.Ping(ctx)) }

// Reset closes idle connections at once, and those in use when they are returned. The pool stays open.
func (p *Pool) Reset() {
	p.types.clear()
	// This fails only if the pool is closed, and then there is nothing to reset.
	_ = p.native.Reset()
}

// Close closes the pool, and blocks until the connections in use are returned. It may be called more than once.
func (p *Pool) Close() {
	// Without a deadline this fails only in a forked process, which has nothing to close.
	_ = p.native.Close(context.Background())
	p.dialer.relayed.close()
}
