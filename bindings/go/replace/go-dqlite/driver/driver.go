// Package driver is a database/sql driver for dqlite. It is quorate's replacement for go-dqlite's package.
package driver

import (
	"context"
	"database/sql/driver"
	"io"
	"math"
	"sync/atomic"
	"time"

	"github.com/canonical/go-dqlite/v3/client"
	"github.com/canonical/go-dqlite/v3/internal/adapt"
	core "github.com/quorate/quorate/bindings/go/dqlite"
	coredriver "github.com/quorate/quorate/bindings/go/dqlite/driver"
)

// NodeStore holds the nodes among which the driver looks for the leader. The driver only reads it.
type NodeStore = client.NodeStore

// NodeInfo is a node of a cluster.
type NodeInfo = client.NodeInfo

// DialFunc connects to the node at an address. Several goroutines call it at once.
type DialFunc = client.DialFunc

// DefaultNodeStore is client.DefaultNodeStore.
var DefaultNodeStore = client.DefaultNodeStore

// Option configures a Driver. A duration or a number that is 0 means the default.
type Option func(*Driver)

// WithLogFunc sets the function that receives log messages.
func WithLogFunc(log client.LogFunc) Option { return func(d *Driver) { d.log = log } }

// WithDialFunc sets the function that opens connections.
func WithDialFunc(dial DialFunc) Option { return func(d *Driver) { d.dial = dial } }

// withDuration sets an option of the library.
func withDuration(name string, value time.Duration) Option {
	return func(d *Driver) { d.durations[name] = value }
}

// WithConnectionTimeout sets how long finding the leader and connecting to it may take. By default, only the context limits it.
func WithConnectionTimeout(timeout time.Duration) Option {
	return withDuration("acquire_timeout", timeout)
}

// WithConnectionBackoffFactor sets the initial delay between two attempts to find the leader. The default is 100
// milliseconds.
func WithConnectionBackoffFactor(factor time.Duration) Option {
	return withDuration("backoff_factor", factor)
}

// WithConnectionBackoffCap sets the maximum delay between two attempts to find the leader. The default is 1 second.
func WithConnectionBackoffCap(cap time.Duration) Option { return withDuration("backoff_cap", cap) }

// WithAttemptTimeout sets how long one node may take to report the leader. The default is 15 seconds.
func WithAttemptTimeout(timeout time.Duration) Option {
	return withDuration("attempt_timeout", timeout)
}

// WithConcurrentLeaderConns sets how many nodes are asked for the leader at once. The default is 10. The number is read
// whenever a database is opened.
func WithConcurrentLeaderConns(maxConns *int64) Option {
	return func(d *Driver) { d.leaderConns = maxConns }
}

// WithRetryLimit sets how many times an attempt to find the leader is retried. By default there is no limit.
func WithRetryLimit(limit uint) Option { return func(d *Driver) { d.retryLimit = limit } }

// WithContext sets a context that cancels connection attempts when it is done.
func WithContext(ctx context.Context) Option { return func(d *Driver) { d.ctx = ctx } }

// WithContextTimeout sets the timeout of Conn.Begin, which database/sql never calls.
func WithContextTimeout(timeout time.Duration) Option {
	return func(d *Driver) { d.beginTimeout = timeout }
}

// WithTracing logs each statement, with its duration, at the given level.
func WithTracing(level client.LogLevel) Option { return func(d *Driver) { d.tracing = level } }

// Driver runs queries against a dqlite cluster. It is safe for concurrent use.
type Driver struct {
	store        NodeStore
	log          client.LogFunc
	dial         DialFunc
	ctx          context.Context
	durations    map[string]time.Duration
	leaderConns  *int64
	retryLimit   uint
	beginTimeout time.Duration
	tracing      client.LogLevel
	environment  []core.DriverOption
}

// New returns a driver that looks for the leader among the nodes in store. The environment variable QUORATE_GO_DQLITE can
// set some of quorate's options, as in `group_commit=on&exactly_once=on`.
func New(store client.NodeStore, options ...Option) (*Driver, error) {
	environment, err := fromEnvironment()
	if err != nil {
		return nil, err
	}
	d := &Driver{store: store, durations: make(map[string]time.Duration), environment: environment}
	for _, option := range options {
		option(d)
	}
	if d.log == nil {
		d.log = client.DefaultLogFunc
	}
	// This reports a wrong option now, and not with the first connection.
	if _, err := d.core(); err != nil {
		return nil, err
	}
	return d, nil
}

// searchLimit returns the library's limit of retries. A statement whose leader is gone must fail soon, as in go-dqlite, so
// there is always one. Connect searches on if the program has set none.
func (d *Driver) searchLimit() uint {
	if d.hasRetryLimit() {
		return d.retryLimit
	}
	return 1
}

func (d *Driver) hasRetryLimit() bool { return d.retryLimit != 0 && d.retryLimit <= math.MaxUint32 }

// duration returns the option name, or standard if the program has not set it.
func (d *Driver) duration(name string, standard time.Duration) time.Duration {
	if value := d.durations[name]; value != 0 {
		return value
	}
	return standard
}

// core returns a driver of quorate's package with the present options.
func (d *Driver) core() (*core.Driver, error) {
	options := []core.DriverOption{core.WithLogFunc(adapt.CoreLog(d.log)), core.WithRetryLimit(d.searchLimit())}
	for _, option := range adapt.ClientDefaults {
		options = append(options, core.WithOption(option[0], option[1]))
	}
	// Migrations of LXD and Incus rely on the ON DELETE actions of DROP TABLE, and a sql.DB of one connection on last_insert_rowid().
	// An open database also goes on with a cluster that was recovered.
	options = append(options, core.WithOption("on_connect", "PRAGMA quorate_as_dqlite = on"))
	options = append(options, d.environment...)
	for name, value := range d.durations {
		if value != 0 {
			options = append(options, core.WithOption(name, value.String()))
		}
	}
	if d.leaderConns != nil {
		if count := atomic.LoadInt64(d.leaderConns); count != 0 {
			options = append(options, core.WithConcurrentLeaderConns(count))
		}
	}
	if d.dial != nil {
		options = append(options, core.WithDialFunc(d.dial))
	}
	if d.ctx != nil {
		options = append(options, core.WithContext(d.ctx))
	}
	return coredriver.New(adapt.CoreStore(d.store, d.log), options...)
}

// Open opens a connection to the database name, a file name without a directory.
func (d *Driver) Open(name string) (driver.Conn, error) {
	connector, err := d.OpenConnector(name)
	if err != nil {
		return nil, err
	}
	// Its resources are released with the connection.
	defer connector.(io.Closer).Close()
	return connector.Connect(context.Background())
}

// OpenConnector returns a connector for the database name.
func (d *Driver) OpenConnector(name string) (driver.Connector, error) {
	made, err := d.core()
	if err != nil {
		return nil, err
	}
	connector, err := made.OpenDatabase(name)
	if err != nil {
		return nil, err
	}
	return &Connector{d, connector.(*core.Connector)}, nil
}

// SetContextTimeout does nothing, as in go-dqlite.
func (d *Driver) SetContextTimeout(time.Duration) {}

// Connector opens connections to one database. It is safe for concurrent use.
type Connector struct {
	driver    *Driver
	connector *core.Connector
}

// Connect opens a connection to the leader.
func (c *Connector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.search(ctx)
	switch {
	case adapt.IsNoLeader(err):
		return nil, c.driver.noLeader(err)
	case err != nil:
		return nil, sqliteError(err)
	}
	own := conn.(*core.Conn)
	own.KeepTransactions()
	return &Conn{driver: c.driver, conn: own}, nil
}

// search connects, and looks for the leader until a context or a limit of the driver ends that.
func (c *Connector) search(ctx context.Context) (driver.Conn, error) {
	d := c.driver
	ctx, cancel := context.WithTimeout(ctx, d.duration("acquire_timeout", math.MaxInt64))
	defer cancel()
	var ended <-chan struct{}
	if d.ctx != nil {
		ended = d.ctx.Done()
	}
	pause, longest := d.duration("backoff_factor", adapt.BackoffFactor), d.duration("backoff_cap", adapt.BackoffCap)
	for {
		conn, err := c.connector.Connect(ctx)
		if d.hasRetryLimit() || !adapt.IsNoLeader(err) {
			return conn, err
		}
		if pause > longest {
			pause = longest
		}
		timer := time.NewTimer(pause)
		select {
		case <-timer.C:
			pause *= 2
			continue
		case <-ctx.Done():
		case <-ended:
		}
		timer.Stop()
		return nil, err
	}
}

// Driver returns the driver that created the connector.
func (c *Connector) Driver() driver.Driver { return c.driver }

// Close releases the resources of the connector once its connections are closed. sql.DB.Close calls it.
func (c *Connector) Close() error { return c.connector.Close() }
