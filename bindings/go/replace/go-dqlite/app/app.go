// Package app runs a dqlite node that joins its cluster and gets a role. It is quorate's replacement for go-dqlite's package.
package app

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/canonical/go-dqlite/v3/client"
	"github.com/canonical/go-dqlite/v3/driver"
	"github.com/canonical/go-dqlite/v3/internal/adapt"
	core "github.com/quorate/quorate/bindings/go/dqlite/app"
	coreclient "github.com/quorate/quorate/bindings/go/dqlite/client"
	"gopkg.in/yaml.v2"
)

// handoverTimeout is the longest time that Handover takes.
const handoverTimeout = time.Minute

// drivers is the number of drivers that have been registered.
var drivers atomic.Int64

// App is a node that is a member of a cluster. It is safe for concurrent use.
type App struct {
	app     *core.App
	options *options
	store   client.NodeStore
	driver  string
}

// New starts a node that stores its data in the directory dir. Ready waits until it has joined its cluster.
func New(dir string, list ...Option) (*App, error) {
	o := &options{core: make(map[string]core.Option), log: logErrors}
	for _, option := range list {
		option(o)
	}
	if o.log == nil {
		o.log = client.DefaultLogFunc
	}
	if err := checkAddress(dir, o.address); err != nil {
		return nil, err
	}
	if err := checkPort(dir, o); err != nil {
		return nil, err
	}
	started, err := core.New(dir, o.forCore()...)
	if err != nil {
		return nil, err
	}
	a := &App{app: started, options: o}
	if err := a.register(dir); err != nil {
		_ = started.Close()
		return nil, err
	}
	return a, nil
}

// checkAddress fails if the directory is that of a node at another address. The library would move a node that is alone. It
// also reports a file that cannot be read.
func checkAddress(dir, address string) error {
	var info client.NodeInfo
	text, err := os.ReadFile(filepath.Join(dir, "info.yaml"))
	if err != nil || yaml.Unmarshal(text, &info) != nil || address == "" || info.Address == "" || info.Address == address {
		return nil
	}
	// A restored backup, like an embedded database, has a private address until it gets a port.
	if strings.HasPrefix(info.Address, "@quorate-") {
		return nil
	}
	return fmt.Errorf("address %q in info.yaml does not match %q", info.Address, address)
}

// checkPort fails if a new node could not listen at its address. Its directory would record that address before the start
// fails, and then refuse another one.
func checkPort(dir string, o *options) error {
	_, _, notTCP := net.SplitHostPort(o.address)
	if _, err := os.Stat(filepath.Join(dir, "info.yaml")); err == nil || notTCP != nil || o.isExternal || o.address[0] == '@' {
		return nil
	}
	address, err := net.ResolveTCPAddr("tcp", o.address)
	if err != nil {
		// The library reports that.
		return nil
	}
	// A process that is forked meanwhile would keep the port for a moment.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	listener, err := net.ListenTCP("tcp", address)
	if err != nil {
		return fmt.Errorf("the node cannot listen at its address: %w", err)
	}
	return listener.Close()
}

// register opens the list of nodes, which the library keeps up to date, and registers the driver.
func (a *App) register(dir string) error {
	file, err := coreclient.NewYamlNodeStore(filepath.Join(dir, "cluster.yaml"))
	if err != nil {
		return err
	}
	a.store = adapt.Store(file)
	o := a.options
	made, err := driver.New(a.store, driver.WithDialFunc(o.dial), driver.WithLogFunc(o.log), driver.WithTracing(o.tracing),
		driver.WithConcurrentLeaderConns(o.leaderConns))
	if err != nil {
		return err
	}
	a.driver = fmt.Sprintf("%s-%d", adapt.Name, drivers.Add(1))
	sql.Register(a.driver, made)
	return nil
}

// ID returns the id of the node.
func (a *App) ID() uint64 { return a.app.ID() }

// Address returns the address at which clients and the other nodes reach the node.
func (a *App) Address() string { return a.app.Address() }

// Driver returns the name of the driver for sql.Open.
func (a *App) Driver() string { return a.driver }

// Ready waits until the node is a member of its cluster and has its role. If ctx is done first, it returns ctx.Err().
func (a *App) Ready(ctx context.Context) error { return a.app.Ready(ctx) }

// Open opens a database, and waits until the cluster has a leader or ctx is done.
func (a *App) Open(ctx context.Context, database string) (*sql.DB, error) {
	db, err := sql.Open(a.driver, database)
	if err != nil {
		return nil, err
	}
	if err := db.PingContext(ctx); err != nil {
		_ = db.Close()
		return nil, err
	}
	return db, nil
}

// Leader finds the leader and returns a client connected to it. options are added to those of the app.
func (a *App) Leader(ctx context.Context, options ...client.Option) (*client.Client, error) {
	own := []client.Option{client.WithDialFunc(a.options.dial), client.WithLogFunc(a.options.log)}
	if count := a.options.leaderConns; count != nil {
		own = append(own, client.WithConcurrentLeaderConns(atomic.LoadInt64(count)))
	}
	return client.FindLeader(ctx, a.store, append(own, options...)...)
}

// FindLeader finds the leader and returns a client connected to it.
func (a *App) FindLeader(ctx context.Context) (*client.Client, error) { return a.Leader(ctx) }

// Client returns a client of the app's own node.
func (a *App) Client(ctx context.Context) (*client.Client, error) {
	return client.New(ctx, a.app.LocalAddress())
}

// Handover transfers the node's role and the leadership to other nodes, within a minute. Call it before Close.
func (a *App) Handover(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, handoverTimeout)
	defer cancel()
	err := a.app.Handover(ctx)
	if failure := adapt.Failure(err); failure != nil && failure.Is(coreclient.ErrNoAvailableLeader) {
		return fmt.Errorf("%v: %w", err, driver.ErrNoAvailableLeader)
	}
	return err
}

// Close stops the node. Its data is on disk when Close returns.
func (a *App) Close() error { return a.app.Close() }
