// Package wire is a pool for Picodata and PostgreSQL that returns rows as the raw bytes sent by the server. It is for a
// package that decodes them with a library of its own, as the module replace/picodata-go does with pgx. Applications
// should use package picodata.
//
// Errors are of type *quorate.Error. A batch stops at its first error.
package wire

import (
	"context"
	"net"
	"strings"

	"github.com/quorate/quorate/bindings/go/internal/capi"
	"github.com/quorate/quorate/bindings/go/internal/value"
	// It gives errors their type.
	_ "github.com/quorate/quorate/bindings/go/quorate"
)

// Value is a parameter. Its Kind tells which field holds it.
type Value = value.Value

// The kinds of parameters. The zero Value is NULL.
const (
	Bool      = value.Bool      // Int is 0 or 1
	Int       = value.Int       // Int
	Float     = value.Float     // Float
	Text      = value.Text      // Bytes
	Blob      = value.Blob      // Bytes
	Timestamp = value.Timestamp // Time
	Date      = value.Date      // Int: days from 1970-01-01
	UUID      = value.UUID      // UUID
)

// Statement is an SQL string with its parameters.
type Statement = capi.Statement

// Column is the server's description of a column.
type Column = capi.RawColumn

// Command returns PostgreSQL's command name for an SQL string, such as INSERT or CREATE TABLE. It is empty unless the
// string is exactly one statement.
func Command(sql string) string {
	if text := capi.ReadSQL(sql); text.IsOne {
		return text.Command
	}
	return ""
}

// Config is the configuration of a pool. Only one goroutine at a time may use it.
type Config struct{ native *capi.Config }

// NewConfig parses a connection string.
func NewConfig(url string) (Config, error) {
	native, err := capi.NewConfig(url)
	return Config{native}, err
}

// Set sets an option by its name, as in a connection string.
func (c Config) Set(option, value string) error { return c.native.Set(option, value) }

// SetDial sets the function that opens connections.
func (c Config) SetDial(dial func(ctx context.Context, address string) (net.Conn, error)) error {
	return c.native.SetDial(dial)
}

// SetBinaryTypes sets the OIDs of the types whose binary format the caller can decode. PostgreSQL sends the others as
// text.
func (c Config) SetBinaryTypes(oids []uint32) error { return c.native.SetBinaryTypes(oids) }

// SetTLSVerifier sets a function that verifies each server's certificates. It receives them in DER format, the server's
// own first. Several goroutines call it at once.
func (c Config) SetTLSVerifier(accepts func(chain [][]byte) bool) error {
	return c.native.SetTLSVerifier(accepts)
}

// SetTLSIdentity sets the client's certificates and its key, both in PEM.
func (c Config) SetTLSIdentity(chain, key string) error { return c.native.SetTLSIdentity(chain, key) }

// Login holds the credentials for a new connection.
type Login = capi.ConnConfig

// SetBeforeConnect sets the function that supplies the user and the password of each new connection, before it is dialled.
func (c Config) SetBeforeConnect(supply func(context.Context, *Login) error) error {
	return c.native.SetBeforeConnect(supply)
}

// SetLog sets the function that receives messages, with a level from 1 for errors to 4 for debug messages.
func (c Config) SetLog(log func(level int, message string)) error { return c.native.SetLog(log) }

// Notice is an informational or warning message from the server.
type Notice = capi.Notice

// SetNotice sets the function that receives notices. Several goroutines call it at once.
func (c Config) SetNotice(notice func(*Notice)) error { return c.native.SetNotice(notice) }

// SetBalance sets the function that chooses one of count instances. Several goroutines call it at once.
func (c Config) SetBalance(choose func(count int) int) error {
	return c.native.SetBalance(func(candidates []capi.Candidate) int { return choose(len(candidates)) })
}

// Pool is a pool of connections. It is safe for concurrent use.
type Pool struct{ native *capi.Pool }

// Open opens a pool. It does not use the network.
func Open(config Config) (Pool, error) {
	native, err := capi.OpenRawPool(config.native)
	return Pool{native}, err
}

// Query runs one statement. Its rows hold a connection until they have all been read or are closed.
func (p Pool) Query(ctx context.Context, sql string, args []Value) (Rows, error) {
	native, err := p.native.Query(ctx, sql, args)
	return Rows{native}, err
}

// SendBatch sends all statements together. The results hold a connection until they are closed.
func (p Pool) SendBatch(ctx context.Context, statements []Statement) (Results, error) {
	native, err := p.native.SendBatch(ctx, statements)
	return Results{native}, err
}

// Acquire checks out a connection, which must be returned with Release.
func (p Pool) Acquire(ctx context.Context) (Conn, error) {
	native, err := p.native.Acquire(ctx)
	return Conn{native}, err
}

// Ping checks that each instance replies.
func (p Pool) Ping(ctx context.Context) error { return p.native.Ping(ctx) }

// Discover waits until a host has accepted the login and listed the instances. It waits for no other instance.
func (p Pool) Discover(ctx context.Context) error { return p.native.Discover(ctx) }

// Reset closes idle connections at once, and those in use when they are returned.
func (p Pool) Reset() error { return p.native.Reset() }

// Close fails all calls that are waiting for a connection, and waits until the connections in use are returned or ctx
// is done.
func (p Pool) Close(ctx context.Context) error { return p.native.Close(ctx) }

// Conn is a connection of a pool. Its rows and results must be closed before it is used again.
type Conn struct{ native *capi.Conn }

// ParameterTypes has the server parse a statement, and returns the OIDs of the types of its parameters.
func (c Conn) ParameterTypes(ctx context.Context, sql string) ([]uint32, error) {
	return c.native.ParameterTypes(ctx, sql)
}

// CheckPoolCall fails if sql would begin a transaction and leave it open, which Release would roll back. A setting succeeds, as in pgx.
func (c Conn) CheckPoolCall(sql string) error {
	if !capi.MayBegin(sql) {
		return nil
	}
	return c.native.CheckPoolCall(sql)
}

// CheckPoolBatch is CheckPoolCall for the statements of a batch.
func (c Conn) CheckPoolBatch(statements []Statement) error {
	var script strings.Builder
	for i := range statements {
		if script.Len() > 0 || capi.MayBegin(statements[i].SQL) {
			script.WriteString(statements[i].SQL + "\n;")
		}
	}
	return c.native.CheckPoolCall(script.String())
}

// Exec runs statements without parameters, and returns the command tag of the last.
func (c Conn) Exec(ctx context.Context, sql string) (string, error) {
	return c.native.ExecText(ctx, sql)
}

// Query runs one statement.
func (c Conn) Query(ctx context.Context, sql string, args []Value) (Rows, error) {
	native, err := c.native.Query(ctx, sql, args)
	return Rows{native}, err
}

// SendBatch sends all statements together.
func (c Conn) SendBatch(ctx context.Context, statements []Statement) (Results, error) {
	native, err := c.native.SendBatch(ctx, statements)
	return Results{native}, err
}

// Release returns the connection to its pool. It fails if an open transaction cannot be rolled back; the connection is
// closed then.
func (c Conn) Release() error { return c.native.Close() }

// Results are the results of a batch. Only one goroutine at a time may use them.
type Results struct{ native *capi.Results }

// Next returns the rows of the next statement, and closes those of the one before.
func (r Results) Next() (Rows, error) {
	native, err := r.native.Query()
	return Rows{native}, err
}

// Close reads the remaining results, and returns the first error among them.
func (r Results) Close() error { return r.native.Close() }

// Rows are the result of a statement. Only one goroutine at a time may use them.
type Rows struct{ native *capi.Rows }

// Columns returns the columns. The slice must not be changed.
func (r Rows) Columns() []Column { return r.native.RawColumns() }

// HaveArrived reports whether the rows are all in memory, so that their connection can be released.
func (r Rows) HaveArrived() bool { return r.native.HaveArrived() }

// Next advances to the next row. It returns false at the end and after an error, which Close returns.
func (r Rows) Next() bool { return r.native.Next() }

// Cell is a value of a row. Its method Raw returns the bytes, or nil for NULL.
type Cell = capi.Cell

// Cells returns the current row. The cells and their bytes are owned by the library, and must not be used after the next
// call of Next or Close.
func (r Rows) Cells() []Cell { return r.native.Cells() }

// Close stops reading, and returns the command tag or the error of the statement.
func (r Rows) Close() (string, error) {
	err := r.native.Err()
	if closed := r.native.Close(); err == nil {
		err = closed
	}
	return r.native.CommandTag(), err
}
