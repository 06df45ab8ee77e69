package capi

// #include "hook.h"
import "C"

import (
	"context"
	"runtime"
	"sync"
	"unsafe"

	"github.com/quorate/quorate/bindings/go/internal/value"
)

// Conn is a connection from a pool. One goroutine at a time can use it; others wait for their turn.
type Conn struct {
	mu     sync.Mutex
	pool   *Pool
	handle *C.quorate_connection
	// socket is the connection's socket when it last waited in Go's poller, or nil.
	socket *socket
	// rows are being read on the connection, or nil. Their Rows own the handle, and clear this when they free it.
	rows *C.quorate_rows
	// begun is the context of the open transaction, for the report of a rollback by Close.
	begun context.Context
	// bases holds the results of baseType.
	bases sync.Map
}

func (c *Conn) leaked() {
	c.pool.warn("a connection was dropped without Close; it was in use until now")
	_ = c.Close()
}

func closedConn() error {
	return Errorf(KindClosed, "the connection was closed")
}

func (c *Conn) place() place {
	return place{C.QG_CONNECTION, unsafe.Pointer(c.handle)}
}

// lock waits for the connection's turn, and returns the bounds of ctx. If there is no error, the caller must unlock
// mu.
func (c *Conn) lock(ctx context.Context) (bounds, error) {
	if !c.mu.TryLock() {
		if err := c.wait(ctx); err != nil {
			return bounds{}, err
		}
	}
	if c.handle == nil {
		c.mu.Unlock()
		return bounds{}, closedConn()
	}
	b, err := bound(ctx)
	if err == nil {
		err = c.pool.reporting.describe(&b)
	}
	if err == nil && c.rows != nil {
		err = setAside(&c.rows, &b)
	}
	if err != nil {
		b.release()
		c.mu.Unlock()
	}
	return b, err
}

// setAside frees a connection of the rows that are being read on it. They can be read on, and keep their own error. If the
// call ends first, or the disk is full, they stay on the connection.
func setAside(open **C.quorate_rows, b *bounds) error {
	var native *C.quorate_error
	status := C.quorate_rows_set_aside(*open, b.timeout, b.handle(), &native)
	if status != C.QUORATE_STATUS_TIMEOUT && status != C.QUORATE_STATUS_CANCELLED && status != C.QUORATE_STATUS_STORE {
		*open = nil
	}
	b.renew()
	return failed(b.ctx, status, native)
}

// wait locks mu, which another goroutine holds during its call, unless ctx ends first.
func (c *Conn) wait(ctx context.Context) error {
	if _, limited := ctx.Deadline(); !limited && c.pool.queue.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.pool.queue.timeout)
		defer cancel()
	}
	locked := make(chan struct{})
	go func() {
		c.mu.Lock()
		close(locked)
	}()
	select {
	case <-locked:
		return nil
	case <-ctx.Done():
		go func() {
			<-locked
			c.mu.Unlock()
		}()
		return Publish(notSent(ctx.Err()).because("the connection is in use by another call"))
	}
}

// await waits in Go's poller for the reply to a statement.
func (c *Conn) await(r request, b *bounds) {
	if c.socket == nil {
		c.socket = register(c.handle)
	}
	if s := c.socket; s != nil {
		b.timeLimit = c.pool.queue.timeout
		if s.await(r, b); !s.current {
			c.socket = nil
		}
	}
}

// call runs f on the connection, within the bounds of ctx.
func (c *Conn) call(ctx context.Context, f func(b *bounds) error) error {
	b, err := c.lock(ctx)
	if err != nil {
		return err
	}
	defer c.mu.Unlock()
	defer b.release()
	return f(&b)
}

// Exec runs statements that return no rows.
func (c *Conn) Exec(ctx context.Context, sql string, args []value.Value) (Result, error) {
	var result Result
	args, err := c.resolveParams(ctx, sql, args)
	if err != nil {
		return result, err
	}
	err = c.call(ctx, func(b *bounds) (err error) {
		result, err = exec(newRequest(c.place(), sql, args, b), c, b)
		return err
	})
	return result, err
}

// Query runs one statement and returns its rows. If the connection is used for something else, the
// engine keeps a large rest of them. Any other rest is first received, into a temporary file if it is large.
func (c *Conn) Query(ctx context.Context, sql string, args []value.Value) (*Rows, error) {
	return c.read(ctx, sql, args, false)
}

// Scan is Query for any number of rows of a Picodata table.
func (c *Conn) Scan(ctx context.Context, sql string, args []value.Value) (*Rows, error) {
	return c.read(ctx, sql, args, true)
}

func (c *Conn) read(ctx context.Context, sql string, args []value.Value, scans bool) (*Rows, error) {
	args, err := c.resolveParams(ctx, sql, args)
	if err != nil {
		return nil, err
	}
	b, err := c.lock(ctx)
	if err != nil {
		return nil, err
	}
	defer c.mu.Unlock()
	rows, err := startRows(b, &c.mu, nil, c.pool.warn, func(memory *rowsMemory) C.qg_answer {
		return query(newRequestIn(memory.params[:], c.place(), sql, args, &b), c, &b, memory.address(), c.pool.raw, scans)
	})
	if err == nil && rows.handle != nil {
		c.rows, rows.started, rows.open = rows.handle, rows.handle, &c.rows
	}
	return rows, err
}

// SendBatch sends all statements at once. The results end when the connection is used for something else.
func (c *Conn) SendBatch(ctx context.Context, statements []Statement) (*Results, error) {
	statements, err := c.resolveAllParams(ctx, statements)
	if err != nil {
		return nil, err
	}
	b, err := c.lock(ctx)
	if err != nil {
		return nil, err
	}
	defer c.mu.Unlock()
	results, err := sendBatch(c.place(), statements, &b, c.pool.raw)
	if err != nil {
		b.release()
		return nil, err
	}
	results.init(b, &c.mu, func() {}, c.pool.warn)
	return results, nil
}

// Prepare has the server parse a statement, and returns the number of its parameters.
func (c *Conn) Prepare(ctx context.Context, sql string) (int, error) {
	parameters, _, err := c.prepare(ctx, sql)
	return parameters, err
}

// prepare also returns the server's numbers for the types of the parameters. They are 0 if the server has none.
func (c *Conn) prepare(ctx context.Context, sql string) (parameters int, types []uint32, err error) {
	err = c.call(ctx, func(b *bounds) error {
		var statement *C.quorate_statement
		var native *C.quorate_error
		status := C.qg_connection_prepare(c.handle, stringData(sql), C.size_t(len(sql)), b.timeout, b.handle(),
			&statement, &native)
		runtime.KeepAlive(sql)
		if err := failed(ctx, status, native); err != nil {
			return err
		}
		parameters = int(C.quorate_statement_parameters(statement))
		types = make([]uint32, parameters)
		for i := range types {
			types[i] = uint32(C.quorate_statement_parameter_type(statement, C.size_t(i)))
		}
		C.quorate_statement_free(statement)
		return nil
	})
	return parameters, types, err
}

// Ping checks that the server replies.
func (c *Conn) Ping(ctx context.Context) error {
	return c.call(ctx, func(b *bounds) error {
		var native *C.quorate_error
		status := C.qg_connection_ping(c.handle, b.timeout, b.handle(), &native)
		return failed(ctx, status, native)
	})
}

// Node returns the address of the node at the other end of the connection. It is empty after a failure and after
// Close.
func (c *Conn) Node() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var buffer *C.quorate_buffer
	if c.handle == nil || C.quorate_connection_node(c.handle, &buffer, nil) != C.QUORATE_STATUS_OK {
		return ""
	}
	return takeBuffer(buffer)
}

// IsAsStored reports whether declared types must not change values, because convert_types is off.
func (c *Conn) IsAsStored() bool { return c.pool.isAsStored }

// InTransaction reports whether a transaction is open, or was lost and has yet to be rolled back.
func (c *Conn) InTransaction() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.handle != nil && bool(C.qg_in_transaction(c.handle))
}

// ChangeUser tells the connection that database/sql passes it to its next user. It reports whether the connection is
// open, not lost, and in no transaction.
func (c *Conn) ChangeUser() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.handle != nil && bool(C.qg_change_user(c.handle))
}

// Close returns the connection to the pool. It first rolls back an open transaction. Close may be called more than
// once.
func (c *Conn) Close() error {
	return c.end(func(cancel *C.quorate_cancel, native **C.quorate_error) C.quorate_status {
		return C.qg_connection_close(c.handle, cancel, native)
	})
}

// Discard closes the connection's session on the server instead of returning it to the pool. It may be called more
// than once.
func (c *Conn) Discard() error {
	return c.end(func(cancel *C.quorate_cancel, native **C.quorate_error) C.quorate_status {
		return C.qg_connection_discard(c.handle, cancel, native)
	})
}

func (c *Conn) end(end func(*C.quorate_cancel, **C.quorate_error) C.quorate_status) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.handle == nil {
		return nil
	}
	var native *C.quorate_error
	b := c.pool.reporting.carry(c.begun)
	defer b.release()
	status := end(b.handle(), &native)
	C.quorate_connection_free(c.handle)
	c.handle, c.rows = nil, nil
	runtime.SetFinalizer(c, nil)
	c.pool.queue.leave()
	return failed(unbounded, status, native)
}

// TransactionMode determines when a transaction takes its locks.
type TransactionMode int32

// The modes of transactions; see quorate_transaction_mode in quorate.h.
const (
	Deferred  TransactionMode = C.QUORATE_TRANSACTION_MODE_DEFERRED
	Immediate TransactionMode = C.QUORATE_TRANSACTION_MODE_IMMEDIATE
	Exclusive TransactionMode = C.QUORATE_TRANSACTION_MODE_EXCLUSIVE
	// Configured selects the value of the option transaction_mode, which is Immediate unless set.
	Configured TransactionMode = C.QUORATE_TRANSACTION_MODE_CONFIGURED
)

// Tx is a transaction on a connection. The connection's methods run in it until it is committed or rolled back.
type Tx struct {
	conn   *Conn
	handle *C.quorate_transaction
}

// Begin begins a transaction.
func (c *Conn) Begin(ctx context.Context, mode TransactionMode) (*Tx, error) {
	tx := &Tx{conn: c}
	err := c.call(ctx, func(b *bounds) error {
		var native *C.quorate_error
		c.begun = ctx
		status := C.qg_connection_begin(c.handle, C.int32_t(mode), b.timeout, b.handle(), &tx.handle, &native)
		return failed(ctx, status, native)
	})
	if err != nil {
		return nil, err
	}
	return tx, nil
}

// IsOpen reports whether the transaction has been neither committed nor rolled back.
func (t *Tx) IsOpen() bool { return t.handle != nil }

// Commit commits the transaction.
func (t *Tx) Commit(ctx context.Context) error {
	return t.end(ctx, func(b *bounds, native **C.quorate_error) C.quorate_status {
		return C.qg_transaction_commit(t.handle, b.timeout, b.handle(), native)
	})
}

// Rollback rolls back the transaction.
func (t *Tx) Rollback(ctx context.Context) error {
	return t.end(ctx, func(b *bounds, native **C.quorate_error) C.quorate_status {
		return C.qg_transaction_rollback(t.handle, b.timeout, b.handle(), native)
	})
}

func (t *Tx) end(ctx context.Context, end func(b *bounds, native **C.quorate_error) C.quorate_status) error {
	return t.conn.call(ctx, func(b *bounds) error {
		if t.handle == nil {
			return Errorf(KindMisuse, "the transaction has ended: it was committed or rolled back")
		}
		var native *C.quorate_error
		status := end(b, &native)
		C.quorate_transaction_free(t.handle)
		t.handle, t.conn.begun = nil, nil
		return failed(ctx, status, native)
	})
}
