package capi

// #include "shim.h"
import "C"

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/quorate/quorate/bindings/go/internal/value"
)

// Result is the result of a statement without rows.
type Result struct {
	LastInsertID int64
	RowsAffected uint64
}

// Statement is an SQL text with its parameters.
type Statement struct {
	SQL  string
	Args []value.Value
}

// Pool is a pool of connections to a cluster. It is safe for concurrent use.
type Pool struct {
	*poolHandle
	queue queue
	warn  func(string)
	// raw reports whether the pool was opened by OpenRawPool.
	raw       bool
	reporting reporting
	// isAsStored reports whether convert_types is off.
	isAsStored bool
	// loss is set from Lose until TakeLoss.
	loss *atomic.Pointer[string]
	// rowsInFlight is the size of a batch of many rows.
	rowsInFlight int
	// endLogins ends the contexts of the pool's BeforeConnect function.
	endLogins func()
	// watches has the *watchHandle of each open Watch.
	watches sync.Map
}

// poolHandle is the handle of a pool. It has no reference to the Pool: the queue, which is part of the Pool, refers to
// the handle, and the finalizer of a Pool that is reachable from itself never runs.
type poolHandle struct {
	// mu prevents the handle from being freed while a call uses it.
	mu     sync.RWMutex
	handle *C.quorate_pool
}

// OpenPool opens a pool. It does not use the network.
func OpenPool(config *Config) (*Pool, error) {
	limit, err := config.duration("acquire_timeout")
	if err != nil {
		return nil, err
	}
	timeout, err := config.duration("timeout")
	if err != nil {
		return nil, err
	}
	p := &Pool{poolHandle: &poolHandle{}, warn: config.warn, rowsInFlight: config.rowsInFlight()}
	// Only dqlite has this option.
	if converts, _, err := config.Get("convert_types"); err == nil {
		p.isAsStored = converts == "off"
	}
	p.loss = new(atomic.Pointer[string])
	if p.reporting, err = config.reporting(); err != nil {
		return nil, err
	}
	if config, p.endLogins, err = config.withOwnLogins(); err != nil {
		return nil, err
	}
	err = call(unbounded, config, func(native **C.quorate_error) C.quorate_status {
		return C.quorate_pool_open_config(config.handle, &p.handle, native)
	})
	if err != nil {
		return nil, err
	}
	p.queue.limit, p.queue.timeout = limit, timeout
	p.queue.capacity, p.queue.multiplexes = p.poolHandle.capacity, p.poolHandle.multiplexes
	runtime.SetFinalizer(p, (*Pool).leaked)
	return p, nil
}

// capacity returns how many connections there can be, so that an admitted goroutine does not have to wait in the
// library.
func (p *poolHandle) capacity() int {
	max, instances := p.Stat(StatMaxConns), p.Stat(StatUsableInstances)
	if instances == 0 {
		// This is the leader of a dqlite cluster, or an instance that lists the others.
		instances = 1
	}
	if max == 0 {
		// The pool was freed in the meantime. The call will report that.
		return 1
	}
	return int(max * instances)
}

func (p *Pool) leaked() {
	p.warn("a pool was dropped without Close")
	p.free()
}

func (p *Pool) free() {
	p.mu.Lock()
	defer p.mu.Unlock()
	C.quorate_pool_free(p.handle)
	p.handle = nil
	p.endLogins()
	runtime.SetFinalizer(p, nil)
}

func (p *poolHandle) isFree() bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.handle == nil
}

// begin waits for room and returns the bounds of ctx, for a call that is complete when it returns. The caller
// releases the bounds and leaves the queue.
func (p *Pool) begin(ctx context.Context) (bounds, error) {
	b, err := p.beginReading(ctx)
	p.countWait(&b)
	return b, err
}

// countWait makes the time spent waiting count towards the timeout of a call that is complete when it returns.
func (p *Pool) countWait(b *bounds) {
	if b.waited > 0 && p.queue.timeout > 0 && b.timeout == C.QUORATE_TIMEOUT_DEFAULT {
		b.timeout = 0
		if left := p.queue.timeout - b.waited; left > 0 {
			b.timeout = milliseconds(left)
		}
	}
}

// beginReading is begin for a call whose result is read by further calls, each of which has the configured timeout.
func (p *Pool) beginReading(ctx context.Context) (bounds, error) { return p.beginAfter(ctx, 0) }

// beginAfter is beginReading for a call that has waited before.
func (p *Pool) beginAfter(ctx context.Context, before time.Duration) (bounds, error) {
	waited, err := p.queue.enter(ctx, before)
	if err != nil {
		return bounds{waited: waited}, err
	}
	return p.boundInside(ctx, waited)
}

// boundInside returns the bounds of a goroutine that was admitted. After an error, it has left the queue.
func (p *Pool) boundInside(ctx context.Context, waited time.Duration) (bounds, error) {
	b, err := bound(ctx)
	b.timeLimit, b.waited = p.queue.timeout, waited
	if err == nil {
		err = p.reporting.describe(&b)
	}
	if err != nil {
		p.queue.counters.cancelled.Add(1)
		p.queue.leave()
	}
	return b, err
}

// beginStatement is beginReading for one statement. If that has shared a connection instead of waiting for one, it
// returns the rows or the error of the statement, and there is nothing to release or to leave.
func (p *Pool) beginStatement(ctx context.Context, s Statement, wantsRows bool) (b bounds, shared *Rows, err error) {
	var waited time.Duration
	isInside, mayShare := p.queue.arrive()
	if mayShare {
		if shared, waited, err = p.share(ctx, s, wantsRows); shared != nil || err != nil {
			return b, shared, err
		}
	}
	if isInside {
		b, err = p.boundInside(ctx, 0)
	} else {
		b, err = p.beginAfter(ctx, waited)
	}
	if err != nil {
		p.reportUnsent(ctx, b.waited, Statement{SQL: s.SQL})
	}
	return b, nil, err
}

// use calls f with the handle, which stays valid until f returns.
func (p *poolHandle) use(f func(handle *C.quorate_pool) error) error {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if p.handle == nil {
		return closedPool()
	}
	return f(p.handle)
}

// call calls the library with the handle, and returns its error. ctx is the context that bounds the call, if any.
func (p *Pool) call(ctx context.Context, f func(*C.quorate_pool, **C.quorate_error) C.quorate_status) error {
	return p.use(func(handle *C.quorate_pool) error {
		return call(ctx, nil, func(native **C.quorate_error) C.quorate_status { return f(handle, native) })
	})
}

// Exec runs statements that return no rows.
func (p *Pool) Exec(ctx context.Context, sql string, args []value.Value) (Result, error) {
	args, err := p.resolveParams(ctx, sql, args)
	if err != nil {
		return Result{}, err
	}
	b, shared, err := p.beginStatement(ctx, Statement{SQL: sql, Args: args}, false)
	if err != nil {
		return Result{}, err
	}
	if shared != nil {
		return shared.Result(), shared.Close()
	}
	p.countWait(&b)
	defer p.queue.leave()
	defer b.release()
	var result Result
	err = p.use(func(handle *C.quorate_pool) (err error) {
		result, err = exec(newRequest(place{C.QG_POOL, unsafe.Pointer(handle)}, sql, args, &b), nil, &b)
		return err
	})
	return result, err
}

// run makes the library's call for a statement, on c or, if that is nil, on a connection of the pool. While other
// goroutines make calls, it first waits in Go's poller for the reply.
func run(r request, c *Conn, b *bounds, call func(request) C.qg_answer) C.qg_answer {
	defer leaveCall()
	if !enterCall() {
		return call(r)
	}
	if c != nil {
		c.await(r, b)
	} else if leased := awaitLeased(&r, b); leased.status != C.QUORATE_STATUS_OK {
		return leased
	}
	r.call.timeout_ms = b.timeout
	return call(r)
}

func exec(r request, c *Conn, b *bounds) (Result, error) {
	answer := run(r, c, b, func(r request) C.qg_answer { return C.qg_exec(r.call, r.sql, r.params) })
	return Result{int64(answer.result.last_insert_id), uint64(answer.result.rows_affected)},
		failed(b.ctx, answer.status, answer.error)
}

func query(r request, c *Conn, b *bounds, memory C.uintptr_t, raw, scans bool) C.qg_answer {
	if scans {
		return C.qg_scan(r.call, r.sql, r.params, memory, firstRows)
	}
	r.call.raw = C.bool(raw)
	return run(r, c, b, func(r request) C.qg_answer { return C.qg_query(r.call, r.sql, r.params, memory, firstRows) })
}

// awaitLeased leases a connection for a statement from its pool, and waits on it for the reply.
func awaitLeased(r *request, b *bounds) C.qg_answer {
	answer := C.qg_lease(r.call, r.sql, r.params)
	if answer.status != C.QUORATE_STATUS_OK {
		return answer
	}
	r.call.where, r.call.object = C.QG_LEASED, address(answer.handle)
	s := socketOf(answer.socket)
	if s == nil {
		s = register((*C.quorate_connection)(answer.handle))
	}
	if s != nil {
		s.await(*r, b)
	}
	return answer
}

// Query runs one statement and returns its rows, which hold a connection until they have ended or are closed. The
// context also bounds the reading of the rows.
func (p *Pool) Query(ctx context.Context, sql string, args []value.Value) (*Rows, error) {
	return p.read(ctx, sql, args, false)
}

// Scan is Query for any number of rows of a Picodata table.
func (p *Pool) Scan(ctx context.Context, sql string, args []value.Value) (*Rows, error) {
	return p.read(ctx, sql, args, true)
}

func (p *Pool) read(ctx context.Context, sql string, args []value.Value, scans bool) (*Rows, error) {
	args, err := p.resolveParams(ctx, sql, args)
	if err != nil {
		return nil, err
	}
	var b bounds
	var shared *Rows
	if scans {
		// Its pages need a connection of their own.
		b, err = p.beginReading(ctx)
	} else {
		b, shared, err = p.beginStatement(ctx, Statement{SQL: sql, Args: args}, true)
	}
	if shared != nil || err != nil {
		return shared, err
	}
	p.mu.RLock()
	defer p.mu.RUnlock()
	if p.handle == nil {
		b.release()
		p.queue.leave()
		return nil, closedPool()
	}
	at := place{C.QG_POOL, unsafe.Pointer(p.handle)}
	return startRows(b, nil, &p.queue, p.warn, func(memory *rowsMemory) C.qg_answer {
		return query(newRequestIn(memory.params[:], at, sql, args, &b), nil, &b, memory.address(), p.raw, scans)
	})
}

// SendBatch sends all statements at once. The results hold a connection until they are closed.
func (p *Pool) SendBatch(ctx context.Context, statements []Statement) (*Results, error) {
	statements, err := p.resolveAllParams(ctx, statements)
	if err != nil {
		return nil, err
	}
	b, err := p.beginReading(ctx)
	if err != nil {
		p.reportUnsent(ctx, b.waited, statements...)
		return nil, err
	}
	var results *Results
	err = p.use(func(handle *C.quorate_pool) (err error) {
		results, err = sendBatch(place{C.QG_POOL, unsafe.Pointer(handle)}, statements, &b, p.raw)
		return err
	})
	if err != nil {
		b.release()
		p.queue.leave()
		return nil, err
	}
	results.init(b, new(sync.Mutex), p.queue.leave, p.warn)
	return results, nil
}

// Acquire checks out a connection. The connection returns to the pool when it is closed.
func (p *Pool) Acquire(ctx context.Context) (*Conn, error) {
	return p.acquire(ctx, func(b *bounds) (connection *C.quorate_connection, err error) {
		err = p.call(ctx, func(handle *C.quorate_pool, native **C.quorate_error) C.quorate_status {
			return C.qg_pool_acquire(handle, b.timeout, b.handle(), &connection, native)
		})
		return connection, err
	})
}

// acquire returns a Conn for the connection that take checks out.
func (p *Pool) acquire(ctx context.Context, take func(b *bounds) (*C.quorate_connection, error)) (*Conn, error) {
	b, err := p.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer b.release()
	handle, err := take(&b)
	if err != nil {
		p.queue.leave()
		return nil, err
	}
	c := &Conn{pool: p, handle: handle}
	runtime.SetFinalizer(c, (*Conn).leaked)
	return c, nil
}

// Ping checks that the leader of a dqlite cluster, or every instance of a Picodata cluster, replies.
func (p *Pool) Ping(ctx context.Context) error {
	b, err := p.begin(ctx)
	if err != nil {
		return err
	}
	defer p.queue.leave()
	defer b.release()
	return p.call(ctx, func(handle *C.quorate_pool, native **C.quorate_error) C.quorate_status {
		return C.qg_pool_ping(handle, b.timeout, b.handle(), native)
	})
}

// Discover waits until the pool knows its servers; see quorate_pool_discover in quorate.h.
func (p *Pool) Discover(ctx context.Context) error {
	b, err := p.begin(ctx)
	if err != nil {
		return err
	}
	defer p.queue.leave()
	defer b.release()
	return p.call(ctx, func(handle *C.quorate_pool, native **C.quorate_error) C.quorate_status {
		return C.qg_pool_discover(handle, b.timeout, b.handle(), native)
	})
}

// WaitBalanced waits until a Picodata cluster has stopped moving rows between its instances.
func (p *Pool) WaitBalanced(ctx context.Context) error {
	b, err := p.begin(ctx)
	if err != nil {
		return err
	}
	defer p.queue.leave()
	defer b.release()
	return p.call(ctx, func(handle *C.quorate_pool, native **C.quorate_error) C.quorate_status {
		return C.qg_pool_wait_balanced(handle, b.timeout, b.handle(), native)
	})
}

// Reset closes idle connections at once, and those in use when they are returned.
func (p *Pool) Reset() error {
	return p.call(unbounded, func(handle *C.quorate_pool, native **C.quorate_error) C.quorate_status {
		return C.quorate_pool_reset(handle, native)
	})
}

// Close turns away all waiters, and waits until the connections in use are returned or ctx ends. It may be called
// more than once.
func (p *Pool) Close(ctx context.Context) error {
	p.queue.close(nil)
	p.endWatches()
	timeout := C.int64_t(C.QUORATE_TIMEOUT_NONE)
	if deadline, ok := ctx.Deadline(); ok {
		timeout = milliseconds(time.Until(deadline))
		if timeout < 0 {
			timeout = 0
		}
	}
	closed := false
	err := p.use(func(handle *C.quorate_pool) error {
		return call(ctx, nil, func(native **C.quorate_error) C.quorate_status {
			status := C.quorate_pool_close(handle, timeout, native)
			closed = status == C.QUORATE_STATUS_CLOSED
			return status
		})
	})
	p.endLogins()
	if closed || p.isFree() {
		return nil
	}
	if err == nil {
		p.free()
	}
	return err
}

// CloseBehind turns away all waiters and later callers, and closes the pool after the connections in use are
// returned. They keep working until then. CloseBehind does not wait for them.
func (p *Pool) CloseBehind() error {
	p.endWatches()
	last := func() { _ = p.Close(context.Background()) }
	if p.queue.close(last) {
		return nil
	}
	return p.Close(context.Background())
}
