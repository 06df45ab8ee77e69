// Package app runs a dqlite node that joins its cluster and gets a role automatically. If the node goes offline,
// another node takes over its role. The API follows go-dqlite's package app.
//
//	node, err := app.New("/var/lib/app", app.WithAddress("10.0.0.1:9001"), app.WithTLS(app.SimpleTLSConfig(cert, pool)))
//	db, err := node.Open(ctx, "app")
//	_, err = db.Exec("CREATE TABLE IF NOT EXISTS item (id INTEGER PRIMARY KEY, name TEXT)")
//
// The other nodes add app.WithCluster([]string{"10.0.0.1:9001"}). Before your program exits, call node.Handover(ctx)
// and then node.Close().
//
// Without TLS, the address must be on loopback, unless you choose plain text with app.WithOption("sslmode", "disable").
//
// This package can open a data directory of go-dqlite's app and vice versa, and a cluster may mix both.
package app

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/bindings/go/dqlite"
	"github.com/quorate/quorate/bindings/go/dqlite/client"
	"github.com/quorate/quorate/bindings/go/dqlite/driver"
	"github.com/quorate/quorate/bindings/go/internal/capi"
)

// storeFile is the file in the directory of an app that lists the nodes of the cluster.
const storeFile = "cluster.yaml"

// openTimeout is how long Open waits for a leader if its context has no deadline.
const openTimeout = time.Minute

// drivers is the number of drivers that have been registered.
var drivers uint64

// App is a node that is a member of a cluster. It runs until it is closed. It is safe for concurrent use.
type App struct {
	native *capi.App
	id     uint64
	// address is where the other nodes reach the node, and local where this process does.
	address, local string
	options        *options
	store          client.NodeStore
	driver         string
	proxy          *proxy

	closing sync.Once
	failure error
}

// New starts a node that stores its data in the directory dir, which is created if it is missing. It blocks until the
// node accepts connections, which includes reading its log. Ready waits until it has also joined the cluster.
//
// An option that conflicts with what is recorded in the data directory is an error. A node that is alone in its cluster
// may be given a new address, and keeps its data.
func New(dir string, list ...Option) (*App, error) {
	o := newOptions()
	for _, option := range list {
		option(o)
	}
	proxy, err := newProxy(o)
	if err != nil {
		return nil, err
	}
	config, err := o.config(dir, proxy)
	if err != nil {
		return nil, err
	}
	native, err := config.Start(o.ctx)
	if err != nil {
		return nil, err
	}
	a := &App{
		native:  native,
		id:      native.ID(),
		address: native.Address(),
		local:   native.LocalAddress(),
		options: o,
		proxy:   proxy,
	}
	if err := a.open(dir); err != nil {
		_ = a.Close()
		return nil, err
	}
	return a, nil
}

// open lets others connect, and registers the driver.
func (a *App) open(dir string) error {
	if a.proxy != nil {
		if err := a.proxy.open(a.address, a.local); err != nil {
			return err
		}
	}
	store, err := client.NewYamlNodeStore(filepath.Join(dir, storeFile))
	if err != nil {
		return err
	}
	a.store = store
	options := []driver.Option{
		driver.WithLogFunc(a.options.log),
		driver.WithTracing(a.options.tracing),
		dqlite.WithStatementHook(a.options.hook),
		dqlite.WithBusyTimeout(a.options.busy.Milliseconds()),
	}
	if a.options.leaderConns != nil {
		options = append(options, driver.WithConcurrentLeaderConns(a.options.leaderConns))
	}
	if a.proxy != nil {
		options = append(options, driver.WithDialFunc(a.dial))
	}
	made, err := driver.New(store, options...)
	if err != nil {
		return err
	}
	a.driver = fmt.Sprintf("quorate-app-%d", atomic.AddUint64(&drivers, 1))
	sql.Register(a.driver, made)
	return nil
}

// dial connects the clients of this process to a node. The app's own node is reached without TLS while it runs.
func (a *App) dial(ctx context.Context, address string) (net.Conn, error) {
	if a.proxy.isOpen() && (address == a.address || address == a.local) {
		return client.DefaultDialFunc(ctx, a.local)
	}
	return a.proxy.dial(ctx, address)
}

// clientOptions returns the options of the clients that administer the cluster.
func (a *App) clientOptions() []client.Option {
	options := []client.Option{client.WithLogFunc(a.options.log)}
	if a.options.leaderConns != nil {
		options = append(options, client.WithConcurrentLeaderConns(atomic.LoadInt64(a.options.leaderConns)))
	}
	if a.proxy != nil {
		options = append(options, client.WithDialFunc(a.dial))
	}
	return options
}

// ID returns the id of the node.
func (a *App) ID() uint64 { return a.id }

// Address returns the address at which clients and the other nodes reach the node.
func (a *App) Address() string { return a.address }

// LocalAddress returns the address at which this process reaches the node without TLS.
func (a *App) LocalAddress() string { return a.local }

// Driver returns the driver name to pass to sql.Open. The data source name is the name of a database in the cluster.
func (a *App) Driver() string { return a.driver }

// Ready waits until the node is a member of its cluster and has its role. If ctx is done first, Ready returns ctx.Err()
// unwrapped. If its deadline has passed, the log function receives the reason why the node is not ready.
func (a *App) Ready(ctx context.Context) error {
	err := a.native.Ready(ctx)
	if err == nil {
		return nil
	}
	// The library's clock may be ahead of the context's timer.
	if deadline, limited := ctx.Deadline(); limited && time.Until(deadline) <= 0 {
		<-ctx.Done()
	}
	ended := ctx.Err()
	if ended == nil {
		return err
	}
	if ended == context.DeadlineExceeded {
		a.options.log(client.LogError, "%v", err)
	}
	return ended
}

// Open opens the database name, a file name without a directory, and waits until the cluster has a leader: for at
// most a minute if ctx has no deadline. The caller must close the database.
func (a *App) Open(ctx context.Context, name string) (*sql.DB, error) {
	db, err := sql.Open(a.driver, name)
	if err != nil {
		return nil, err
	}
	if _, limited := ctx.Deadline(); !limited {
		bounded, cancel := context.WithTimeout(ctx, openTimeout)
		defer cancel()
		ctx = bounded
	}
	if err := db.PingContext(ctx); err != nil {
		_ = db.Close()
		return nil, err
	}
	return db, nil
}

// Leader finds the leader and returns a client that administers the cluster. options are added to those of the app.
func (a *App) Leader(ctx context.Context, options ...client.Option) (*client.Client, error) {
	return client.FindLeader(ctx, a.store, append(a.clientOptions(), options...)...)
}

// FindLeader finds the leader and returns a client that administers the cluster.
func (a *App) FindLeader(ctx context.Context) (*client.Client, error) { return a.Leader(ctx) }

// Client returns a client for this node; see client.New.
func (a *App) Client(ctx context.Context) (*client.Client, error) {
	return client.New(ctx, a.local, a.clientOptions()...)
}

// Handover prepares for a graceful shutdown: it transfers the node's role to a node with a lower role, and the
// leadership to another voter. You can close the app even if it fails. If ctx has no deadline, the timeout is 30
// seconds.
func (a *App) Handover(ctx context.Context) error { return a.native.Handover(ctx) }

// Close stops the node. Its data is on disk when Close returns. Databases that were opened keep working while other
// nodes run. Close may be called more than once.
func (a *App) Close() error {
	a.closing.Do(func() {
		if a.proxy != nil {
			a.proxy.close()
		}
		a.failure = a.native.Close()
		if a.proxy != nil {
			a.proxy.wait()
		}
	})
	return a.failure
}
