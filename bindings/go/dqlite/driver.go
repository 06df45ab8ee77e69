package dqlite

import (
	"context"
	"database/sql/driver"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/quorate/quorate/bindings/go/internal/capi"
	"github.com/quorate/quorate/bindings/go/internal/cluster"
	"github.com/quorate/quorate/bindings/go/internal/sqldriver"
	"github.com/quorate/quorate/bindings/go/internal/value"
)

// Driver runs queries against a dqlite cluster. It is safe for concurrent use.
type Driver struct {
	store   *capi.Store
	options driverOptions

	mu sync.Mutex
	// connectors holds the connectors that have opened a pool.
	connectors map[*Connector]struct{}
	timeout    time.Duration
}

var (
	_ driver.Driver        = (*Driver)(nil)
	_ driver.DriverContext = (*Driver)(nil)
)

type driverOptions struct {
	ctx     context.Context
	dial    DialFunc
	log     LogFunc
	tracing LogLevel
	hook    capi.StatementHook
	limit   time.Duration
	busy    time.Duration
	values  [][2]string
	// node holds the options that only a Node has.
	node cluster.NodeOptions
}

// DriverOption configures a Driver, or a Node: both have this type because WithDialFunc is an option of both. NewDriver
// and New each reject the options that belong to the other.
type DriverOption func(*driverOptions)

func (o *driverOptions) set(option, value string) {
	o.values = append(o.values, [2]string{option, value})
}

// WithOption sets an option of a Driver by its connection string name, such as `transaction_mode`.
func WithOption(name, value string) DriverOption {
	return func(o *driverOptions) { o.set(name, value) }
}

// WithConnectionTimeout sets how long finding the leader and connecting to it may take. The default is 5 seconds. If it is 0,
// only the call's own deadline applies.
func WithConnectionTimeout(timeout time.Duration) DriverOption {
	return func(o *driverOptions) { o.set("acquire_timeout", timeout.String()) }
}

// WithAttemptTimeout sets how long one server may take to report the leader. The default is 15 seconds.
func WithAttemptTimeout(timeout time.Duration) DriverOption {
	return func(o *driverOptions) { o.set("attempt_timeout", timeout.String()) }
}

// WithConnectionBackoffFactor sets the initial delay between two attempts to find the leader. The delay doubles after
// each attempt. The default is 50 milliseconds.
func WithConnectionBackoffFactor(factor time.Duration) DriverOption {
	return func(o *driverOptions) { o.set("backoff_factor", factor.String()) }
}

// WithConnectionBackoffCap sets the maximum delay between two attempts to find the leader. The default is 250
// milliseconds: a longer delay slows down the first call after an election.
func WithConnectionBackoffCap(cap time.Duration) DriverOption {
	return func(o *driverOptions) { o.set("backoff_cap", cap.String()) }
}

// WithRetryLimit sets how many times an attempt to find the leader is retried. By default, or if it is 0, it is retried
// until the connection timeout.
func WithRetryLimit(limit uint) DriverOption {
	return func(o *driverOptions) { o.set("retry_limit", strconv.FormatUint(uint64(limit), 10)) }
}

// WithConcurrentLeaderConns sets how many servers are asked for the leader at once. The default is 10.
func WithConcurrentLeaderConns(count int64) DriverOption {
	return func(o *driverOptions) { o.set("probe_limit", strconv.FormatInt(count, 10)) }
}

// WithContext sets a context that cancels connection attempts when it is done.
func WithContext(ctx context.Context) DriverOption {
	return func(o *driverOptions) { o.ctx = ctx }
}

// WithContextTimeout sets the timeout of calls whose context has no deadline. The default is 5 seconds. If it is 0,
// they have none.
func WithContextTimeout(timeout time.Duration) DriverOption {
	return func(o *driverOptions) { o.limit = timeout }
}

// WithBusyTimeout sets how many milliseconds a write waits for another connection's transaction. By default, or if it is 0,
// a Driver waits for 5 seconds, and a Node rejects the write immediately. On a Node, the option is for clients that do not
// wait themselves.
func WithBusyTimeout(msecs int64) DriverOption {
	return func(o *driverOptions) { o.busy = time.Duration(msecs) * time.Millisecond }
}

// WithDialFunc sets the function that opens connections: those of a Driver, or those of a Node to other nodes.
func WithDialFunc(dial DialFunc) DriverOption {
	return func(o *driverOptions) { o.dial = dial }
}

// WithLogFunc sets the function that receives log messages.
func WithLogFunc(log LogFunc) DriverOption {
	return func(o *driverOptions) { o.log = log }
}

// WithTracing logs each statement, with its duration, at the given level. LogNone, the default, logs none.
func WithTracing(level LogLevel) DriverOption {
	return func(o *driverOptions) { o.tracing = level }
}

// closeTimeout is how long Close waits for connections in use.
const closeTimeout = 5 * time.Second

// defaultTimeout is that of connecting and of calls in go-dqlite before version 1.
const defaultTimeout = 5 * time.Second

// NewDriver returns a driver for database/sql. The driver looks for the leader among the servers in store, and keeps
// store up to date with the servers of the cluster. If store is a table with columns other than the address, the driver
// never writes to it.
func NewDriver(store ServerStore, options ...DriverOption) (*Driver, error) {
	native, err := cluster.Native(store)
	if err != nil {
		return nil, err
	}
	d := &Driver{
		store:      native,
		options:    driverOptions{ctx: context.Background(), tracing: LogNone, limit: defaultTimeout},
		connectors: make(map[*Connector]struct{}),
	}
	d.options.set("acquire_timeout", defaultTimeout.String())
	d.options.set("pool_max_conns", sqldriver.MostConnections)
	for _, option := range options {
		option(&d.options)
	}
	if !d.options.node.IsEmpty() {
		return nil, capi.Errorf(capi.KindMisuse, "this option is only for New, which runs a node, not for NewDriver")
	}
	if d.options.busy != 0 {
		d.options.set("busy_timeout", d.options.busy.String())
	}
	d.timeout = d.options.limit
	// This reports a wrong option now, and not with the first connection.
	if _, err := d.config(locateFile("check"), d.timeout); err != nil {
		return nil, err
	}
	return d, nil
}

// config returns the configuration of the pool at the URL location. timeout is that of calls whose context has no deadline.
func (d *Driver) config(location string, timeout time.Duration) (*capi.Config, error) {
	if timeout < 0 {
		timeout = 0
	}
	config, err := capi.NewConfig(location)
	if err != nil {
		return nil, err
	}
	for _, option := range append([][2]string{{"timeout", timeout.String()}}, d.options.values...) {
		if sqldriver.Names(location, option[0]) {
			continue
		}
		if err := config.Set(option[0], option[1]); err != nil {
			return nil, err
		}
	}
	if d.options.log != nil {
		if err := config.SetLog(cluster.LogTo(d.options.log)); err != nil {
			return nil, err
		}
	}
	if d.options.hook != nil {
		if err := config.SetStatementHook(d.options.hook); err != nil {
			return nil, err
		}
	}
	if d.options.dial != nil {
		if err := config.SetDial(d.options.dial); err != nil {
			return nil, err
		}
	}
	return config, config.SetStore(d.store)
}

// Open opens a connection to the database name, a file name without a directory. Options of the library may follow
// the name after a `?`, and so may the parameters of SQLite and go-sqlite3. Of those, mode=ro, immutable and _query_only forbid
// writes, mode=memory is an error, and the others have no effect. database/sql uses OpenConnector instead.
func (d *Driver) Open(name string) (driver.Conn, error) {
	location, err := locate(name)
	if err != nil {
		return nil, err
	}
	c := &Connector{driver: d, name: name, location: location}
	// The pool closes after the connection is closed.
	defer c.Close()
	return c.Connect(context.Background())
}

// OpenConnector returns a connector for the database name.
func (d *Driver) OpenConnector(name string) (driver.Connector, error) {
	location, err := locate(name)
	if err != nil {
		return nil, err
	}
	return d.connector(name, location)
}

// OpenDatabase is like OpenConnector, for a name without options: a `?` is a part of the name, as in go-dqlite.
func (d *Driver) OpenDatabase(name string) (driver.Connector, error) {
	return d.connector(name, locateFile(name))
}

func (d *Driver) connector(name, location string) (driver.Connector, error) {
	if _, err := d.config(location, 0); err != nil {
		return nil, err
	}
	return &Connector{driver: d, name: name, location: location}, nil
}

// SetContextTimeout sets the timeout of calls whose context has no deadline, for connections that are opened from now
// on.
func (d *Driver) SetContextTimeout(timeout time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.timeout = timeout
}

// Close closes the driver's connections to all databases, after those in use have been returned. Calls on them fail
// from now on. A program that closes each sql.DB does not need to close the driver.
func (d *Driver) Close() error {
	d.mu.Lock()
	pools := make(map[*capi.Pool]string)
	for c := range d.connectors {
		pools[c.pool] = c.name
		c.pool = nil
	}
	d.connectors = make(map[*Connector]struct{})
	d.mu.Unlock()
	var failure error
	for pool, name := range pools {
		ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
		if err := pool.Close(ctx); err != nil && failure == nil {
			failure = fmt.Errorf("closing the pool of %q: %w", name, err)
		}
		cancel()
	}
	return failure
}

// Connector opens connections to one database, from a pool of its own. It is safe for concurrent use.
type Connector struct {
	driver         *Driver
	name, location string

	// The fields below are guarded by the driver's mu. timeout is that of pool, which is nil until it is opened.
	pool    *capi.Pool
	timeout time.Duration
	closed  bool
}

// Connect opens a connection, which requires a leader. So sql.DB.Ping waits for a leader if no connection is open yet.
// Otherwise Ping contacts no server, as in go-dqlite, because without a deadline it would block for as long as the
// cluster has no quorum.
func (c *Connector) Connect(ctx context.Context) (driver.Conn, error) {
	pool, err := c.open()
	if err != nil {
		return nil, err
	}
	if own := c.driver.options.ctx; own.Done() != nil {
		bounded, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(own, cancel)()
		ctx = bounded
	}
	conn, err := pool.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	variant := sqldriver.Variant{TypeName: typeName, Trace: c.driver.trace, SkipPing: true, NilIsBlob: true}
	return sqldriver.NewVariantConn(variant, conn, true, driverError), nil
}

// trace measures a statement for the tracer of ctx, and for the log function.
func (d *Driver) trace(ctx context.Context, method, statement string) (context.Context, func()) {
	end := func() {}
	if tracer := cluster.TracerOf(ctx); tracer != nil {
		var span cluster.Span
		ctx, span = tracer.Start(ctx, "dqlite.driver."+method, statement)
		end = span.End
	}
	log, level := d.options.log, d.options.tracing
	if log == nil || level == LogNone {
		return ctx, end
	}
	start := time.Now()
	return ctx, func() {
		end()
		log(level, "%.3fs %s: %q", time.Since(start).Seconds(), method, statement)
	}
}

// typeName returns the name of a column's type, as in go-dqlite.
func typeName(kind value.Kind) string {
	switch kind {
	case value.Bool:
		return "BOOL"
	case value.Float:
		return "FLOAT"
	case value.Timestamp:
		return "TIME"
	}
	return kind.String()
}

// open returns the pool. It opens one if there is none yet, or if the driver's timeout has changed.
func (c *Connector) open() (*capi.Pool, error) {
	d := c.driver
	if err := d.options.ctx.Err(); err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if c.closed {
		return nil, capi.Errorf(capi.KindClosed, "the database was closed")
	}
	if c.pool != nil && c.timeout == d.timeout {
		return c.pool, nil
	}
	config, err := d.config(c.location, d.timeout)
	if err != nil {
		return nil, err
	}
	pool, err := capi.OpenPool(config)
	if err != nil {
		return nil, err
	}
	if c.pool != nil {
		_ = c.pool.CloseBehind()
	}
	c.pool, c.timeout = pool, d.timeout
	d.connectors[c] = struct{}{}
	return pool, nil
}

// Driver returns the driver that created the connector.
func (c *Connector) Driver() driver.Driver { return c.driver }

// Close closes the pool. sql.DB.Close calls it. Connections in use, such as those of transactions, keep working, and
// the pool closes after the last of them is released.
func (c *Connector) Close() error {
	c.driver.mu.Lock()
	pool := c.pool
	c.pool, c.closed = nil, true
	delete(c.driver.connectors, c)
	c.driver.mu.Unlock()
	if pool == nil {
		return nil
	}
	return pool.CloseBehind()
}
