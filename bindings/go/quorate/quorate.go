// Package quorate is a database/sql driver for dqlite and Picodata, SQL databases that replicate their data with Raft:
//
//	db, err := sql.Open("quorate", "dqlite://10.0.0.1:9001,10.0.0.2:9001/app")
//	db, err := sql.Open("quorate", "picodata://app:secret@10.0.0.1:4327/app")
//
// A dqlite connection string has the addresses of one or more nodes and the name of the database. The driver discovers
// the other addresses, finds the leader, and finds it again when it changes. With Picodata, statements are spread over
// the instances of the cluster. The options of a connection string are those of the library; see quorate_config_set in
// quorate.h.
//
// Every error of a statement is an *Error. Its Outcome says whether the statement may have been applied, which is only
// the case for Unknown. driver.ErrBadConn, which makes database/sql retry a statement, is reported only if the
// statement was not sent.
//
// Every call honors its context, even if the server does not respond. If the context has no deadline, the `timeout`
// option applies, which is 30 seconds unless set.
package quorate

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"sync"

	"github.com/quorate/quorate/bindings/go/internal/capi"
	"github.com/quorate/quorate/bindings/go/internal/sqldriver"
)

func init() {
	sql.Register("quorate", Driver{})
}

// Driver opens connectors. It is registered with database/sql as "quorate".
type Driver struct{}

var (
	_ driver.Driver        = Driver{}
	_ driver.DriverContext = Driver{}
	_ driver.Connector     = (*Connector)(nil)
)

// Open opens a single connection. database/sql uses OpenConnector instead.
func (d Driver) Open(url string) (driver.Conn, error) {
	connector, err := NewConnector(url)
	if err != nil {
		return nil, err
	}
	// The pool closes after the connection is closed.
	defer connector.Close()
	pool, err := connector.open()
	if err != nil {
		return nil, err
	}
	// A wrapper calls this for each connection of its sql.DB.
	pool.ShareLosses(url)
	return connector.Connect(context.Background())
}

// OpenConnector parses a connection string. It does not connect. If the string is empty, only the first connection
// returns an error: some programs open such a database just to get its driver.
func (d Driver) OpenConnector(url string) (driver.Connector, error) {
	if url == "" {
		return emptyConnector{}, nil
	}
	return NewConnector(url)
}

// emptyConnector is the connector for an empty connection string. Its connections fail.
type emptyConnector struct{}

func (emptyConnector) Connect(context.Context) (driver.Conn, error) {
	_, err := NewConnector("")
	return nil, err
}

func (emptyConnector) Driver() driver.Driver { return Driver{} }

// Connector opens connections from one pool of the library. The limits of sql.DB apply before those of the pool, so
// it is best to leave pool_max_conns out of the connection string.
type Connector struct {
	dqlite bool

	mu     sync.Mutex
	config *capi.Config
	pool   *capi.Pool
}

// NewConnector parses a connection string, for use with sql.OpenDB. It does not connect.
func NewConnector(url string) (*Connector, error) {
	config, err := capi.NewConfig(url)
	if err != nil {
		return nil, err
	}
	if !sqldriver.Names(url, "pool_max_conns") {
		if err := config.Set("pool_max_conns", sqldriver.MostConnections); err != nil {
			return nil, err
		}
	}
	return &Connector{dqlite: sqldriver.IsDqlite(url), config: config}, nil
}

// SetLog sets the function that receives the pool's log messages. It must be called before the first connection is
// made. level ranges from 1 for errors to 4 for debug messages. f is called by several goroutines at once, and must
// not use the database.
func (c *Connector) SetLog(f func(level int, message string)) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.config.SetLog(f)
}

// Connect checks out a connection from the pool.
func (c *Connector) Connect(ctx context.Context) (driver.Conn, error) {
	pool, err := c.open()
	if err != nil {
		return nil, err
	}
	conn, err := pool.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	return sqldriver.NewConn(conn, c.dqlite, sqldriver.Same), nil
}

func (c *Connector) open() (*capi.Pool, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pool == nil {
		pool, err := capi.OpenPool(c.config)
		if err != nil {
			return nil, err
		}
		c.pool = pool
	}
	return c.pool, nil
}

// EndpointStats holds a pool's statistics for one node or instance.
type EndpointStats = capi.EndpointStats

// EndpointStats returns the current statistics of each node or instance that sql.DB sends calls to, sorted by address.
// It returns nil before the first connection and after the pool was closed.
func (c *Connector) EndpointStats() []EndpointStats {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pool == nil {
		return nil
	}
	return c.pool.Endpoints()
}

// GroupStats holds statistics of group commit on dqlite; see the option group_commit.
type GroupStats struct {
	// Groups is the number of group commits, Writes the total number of writes in them, and Largest the most writes in
	// one.
	Groups, Writes, Largest uint64
}

// GroupStats returns the statistics since the first connection, or zeros after the pool was closed.
func (c *Connector) GroupStats() GroupStats {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pool == nil {
		return GroupStats{}
	}
	return GroupStats{c.pool.Stat(capi.StatGroups), c.pool.Stat(capi.StatGroupedWrites), c.pool.Stat(capi.StatLargestGroup)}
}

// Driver returns the connector's driver.
func (c *Connector) Driver() driver.Driver { return Driver{} }

// Close closes the pool. sql.DB.Close calls it. Connections in use, such as those of transactions, keep working, and
// the pool closes after the last of them is released.
func (c *Connector) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pool == nil {
		return nil
	}
	return c.pool.CloseBehind()
}
