// Package driver is a database/sql driver for dqlite, with the API of go-dqlite's package driver. All of it comes from
// package dqlite, whose documentation lists the differences from go-dqlite.
//
//	store, err := client.DefaultNodeStore("/var/lib/app/cluster.yaml")
//	d, err := driver.New(store)
//	sql.Register("dqlite", d)
//	db, err := sql.Open("dqlite", "app")
package driver

import (
	"context"
	"time"

	"github.com/quorate/quorate/bindings/go/dqlite"
	"github.com/quorate/quorate/bindings/go/dqlite/client"
	"github.com/quorate/quorate/bindings/go/internal/cluster"
)

// Driver runs queries against a dqlite cluster. It is safe for concurrent use.
type Driver = dqlite.Driver

// Connector opens connections to one database. It is safe for concurrent use.
type Connector = dqlite.Connector

// The types of database/sql's driver interface.
type (
	// Conn is a connection to the leader.
	Conn = dqlite.Conn
	// Stmt is a prepared statement of one Conn. Only one goroutine at a time may use it.
	Stmt = dqlite.Stmt
	// Tx is a transaction.
	Tx = dqlite.Tx
	// Rows is the result set of a query.
	Rows = dqlite.Rows
	// Result is the result of a statement.
	Result = dqlite.Result
)

// Error is SQLite's extended result code for an error, and the server's message. errors.As finds it in an error.
type Error = dqlite.DriverError

// Codes that an Error may have, as defined by SQLite and dqlite.
const (
	ErrBusy                = 5
	ErrBusyRecovery        = ErrBusy | 1<<8
	ErrBusySnapshot        = ErrBusy | 2<<8
	ErrIoErrNotLeader      = 10 | 40<<8
	ErrIoErrLeadershipLost = 10 | 41<<8
)

// ErrNoAvailableLeader matches, with errors.Is, the error of a call for which no leader was found in time.
var ErrNoAvailableLeader = dqlite.ErrNoAvailableLeader

// NodeStore holds the nodes among which the driver looks for the leader.
type NodeStore = client.NodeStore

// NodeInfo is a node of a cluster, as the leader lists it.
type NodeInfo = client.NodeInfo

// DialFunc connects to the node at address. Several goroutines call it at once.
type DialFunc = client.DialFunc

// DefaultNodeStore opens the store in a file; see package client.
func DefaultNodeStore(filename string) (NodeStore, error) { return client.DefaultNodeStore(filename) }

// Option configures a Driver.
type Option = dqlite.DriverOption

// WithLogFunc sets the function that receives log messages.
func WithLogFunc(log client.LogFunc) Option { return dqlite.WithLogFunc(log) }

// WithDialFunc sets the function that opens connections.
func WithDialFunc(dial DialFunc) Option { return dqlite.WithDialFunc(dial) }

// WithConnectionTimeout sets how long finding the leader and connecting to it may take. By default, or if it is 0, only
// the call's own deadline applies.
func WithConnectionTimeout(timeout time.Duration) Option {
	return dqlite.WithConnectionTimeout(timeout)
}

// WithConnectionBackoffFactor sets the initial delay between two attempts to find the leader. The delay doubles after
// each attempt. The default is 50 milliseconds.
func WithConnectionBackoffFactor(factor time.Duration) Option {
	return dqlite.WithConnectionBackoffFactor(factor)
}

// WithConnectionBackoffCap sets the maximum delay between two attempts to find the leader. The default is 250
// milliseconds.
func WithConnectionBackoffCap(cap time.Duration) Option { return dqlite.WithConnectionBackoffCap(cap) }

// WithAttemptTimeout sets how long one node may take to report the leader. The default is 15 seconds.
func WithAttemptTimeout(timeout time.Duration) Option { return dqlite.WithAttemptTimeout(timeout) }

// WithRetryLimit sets how many times an attempt to find the leader is retried. By default, or if it is 0, it is retried
// until the connection timeout.
func WithRetryLimit(limit uint) Option { return dqlite.WithRetryLimit(limit) }

// WithConcurrentLeaderConns sets how many nodes are asked for the leader at once. The default is 10. The number is
// read immediately: later changes have no effect.
func WithConcurrentLeaderConns(count *int64) Option { return dqlite.WithConcurrentLeaderConns(*count) }

// WithContext sets a context that cancels connection attempts when it is done.
func WithContext(ctx context.Context) Option { return dqlite.WithContext(ctx) }

// WithContextTimeout sets the timeout of calls whose context has no deadline. By default, or if it is 0, they have
// none.
func WithContextTimeout(timeout time.Duration) Option { return dqlite.WithContextTimeout(timeout) }

// WithTracing logs each statement, with its duration, at the given level. client.LogNone, the default, logs none.
func WithTracing(level client.LogLevel) Option { return dqlite.WithTracing(level) }

// New returns a driver for database/sql. The driver looks for the leader among the nodes in store.
//
// As in go-dqlite, the driver never writes to your own table (client.NewNodeStore) or to your own NodeStore
// implementation; it keeps the leader's list of nodes in memory instead. It does update the in-memory and file stores.
func New(store NodeStore, options ...Option) (*Driver, error) {
	unlimited := []Option{WithConnectionTimeout(0), WithContextTimeout(0)}
	return dqlite.NewDriver(cluster.ReadOnly(store), append(unlimited, options...)...)
}
