package picodata

import (
	"context"
	"errors"
	"io"
	"net"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/jackc/pgx/v5/pgxpool"
)

// Hooks, tracers and rows hand a *pgx.Conn to the program, which only pgx can make. The connections here are made by pgx,
// and have never spoken to a server: they have the configuration and a map of types, and every statement on them fails.

// loggedIn is AuthenticationOk and ReadyForQuery (PostgreSQL's manual, "Message Formats").
const loggedIn = "R\x00\x00\x00\x08\x00\x00\x00\x00Z\x00\x00\x00\x05I"

// writeCounter counts writes, and keeps the data of the last one.
type writeCounter struct {
	atomic.Int32
	last []byte
	// err is what each write returns.
	err error
}

func (w *writeCounter) Write(data []byte) (int, error) {
	if w.err != nil {
		return 0, w.err
	}
	w.Add(1)
	w.last = append(w.last[:0], data...)
	return len(data), nil
}

// connectWithoutLogin has pgx dial and begin TLS. Nothing else is sent or received: pgx's messages go to the counter, and
// it reads replies, which begin with the end of a login. It changes config.
func connectWithoutLogin(ctx context.Context, config *pgx.ConnConfig, defaults *pgxpool.Config,
	replies io.Reader) (*pgx.Conn, *writeCounter, error) {
	writes := new(writeCounter)
	config.BuildFrontend = func(_ io.Reader, conn io.Writer) *pgproto3.Frontend {
		// pgx leaves the handshake of TLS to its first write, and takes its error from there.
		writes.err = nil
		if _, isPlain := conn.(*net.TCPConn); !isPlain && config.TLSConfig != nil {
			_, writes.err = conn.Write(nil)
		}
		return pgproto3.NewFrontend(replies, writes)
	}
	config.BuildContextWatcherHandler = defaults.ConnConfig.BuildContextWatcherHandler
	config.ValidateConnect, config.StatementCacheCapacity, config.DescriptionCacheCapacity = nil, 1, 1
	clearFields(config, "RequireAuth")
	conn, err := pgx.ConnectConfig(ctx, config)
	writes.Store(0)
	return conn, writes, err
}

// clearFields clears fields that only some versions of pgx have.
func clearFields(config *pgx.ConnConfig, names ...string) {
	for _, name := range names {
		if field := reflect.ValueOf(config).Elem().FieldByName(name); field.IsValid() {
			field.SetZero()
		}
	}
}

// withoutNetwork returns a copy of a configuration whose dial function is dial, and which needs nothing else.
func withoutNetwork(config *pgx.ConnConfig, dial func() (net.Conn, error)) *pgx.ConnConfig {
	config = config.Copy()
	config.Tracer, config.TLSConfig, config.Fallbacks, config.ConnectTimeout = nil, nil, nil, 0
	clearFields(config, "AfterNetConnect", "SSLCertMode")
	config.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }
	config.DialFunc = func(context.Context, string, string) (net.Conn, error) { return dial() }
	return config
}

// offlineConn returns a connection that reads replies, for which the program's AfterConnect was called if there is one.
func offlineConn(ctx context.Context, config, defaults *pgxpool.Config, replies io.Reader) (*pgx.Conn, *writeCounter, error) {
	dial := func() (net.Conn, error) {
		near, far := net.Pipe()
		return near, far.Close()
	}
	ctx = context.WithoutCancel(ctx)
	conn, writes, err := connectWithoutLogin(ctx, withoutNetwork(config.ConnConfig, dial), defaults, replies)
	if err != nil {
		return nil, nil, err
	}
	if config.AfterConnect != nil {
		err = config.AfterConnect(ctx, conn)
	}
	if writes.Load() > 0 {
		err = fieldError("AfterConnect",
			errors.New("it may register types, but not run statements; put settings into ConnConfig.RuntimeParams"))
	}
	return conn, writes, err
}

// codec converts values, as the map of types of one connection does in pgx. Only one goroutine at a time may use it.
type codec struct {
	conn  *pgx.Conn
	types *pgtype.Map
	// plans has the last plan of each column. The next rows often need the same.
	plans []scanPlan
	// quoter is made when it is first needed.
	quoter *quoter
}

type scanPlan struct {
	oid      uint32
	isBinary bool
	target   reflect.Type
	plan     pgtype.ScanPlan
}

// codecs keeps the codecs that are not in use.
type codecs struct {
	config, defaults *pgxpool.Config

	mu   sync.Mutex
	idle []*codec
}

func (c *codecs) take(ctx context.Context) (*codec, error) {
	c.mu.Lock()
	if last := len(c.idle) - 1; last >= 0 {
		taken := c.idle[last]
		c.idle = c.idle[:last]
		c.mu.Unlock()
		return taken, nil
	}
	c.mu.Unlock()
	conn, _, err := offlineConn(ctx, c.config, c.defaults, strings.NewReader(loggedIn))
	if err != nil {
		return nil, err
	}
	// It has no socket, so there is nothing that could fail to close.
	_ = conn.Close(context.Background())
	return &codec{conn: conn, types: conn.TypeMap()}, nil
}

func (c *codecs) give(used *codec) {
	c.mu.Lock()
	c.idle = append(c.idle, used)
	c.mu.Unlock()
}
