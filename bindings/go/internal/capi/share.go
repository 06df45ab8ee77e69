package capi

// #include "shim.h"
import "C"

import (
	"context"
	"os"
	"sync"
	"syscall"
	"time"
	"unsafe"
)

// A goroutine that would wait for a connection queues its statement in the library, which sends it with those of others. It
// waits on a channel, and occupies no thread. One more goroutine waits in Go's poller for the statements that have ended.

// dispatcher wakes the goroutines whose statements have ended. It ends soon after the last of them.
type dispatcher struct {
	pending *C.quorate_pending
	// file is a duplicate of the descriptor of pending.
	file    *os.File
	waiting map[uint64]*waiter
	// users is the number of goroutines that use pending, and lastTag the tag of the latest.
	users   int
	lastTag uint64
}

// dispatching has the dispatcher of all pools, or nil. Its mutex guards the fields of that too.
var dispatching struct {
	sync.Mutex
	current *dispatcher
}

// dispatcherIdleTime is how often a dispatcher looks whether it is still used.
const dispatcherIdleTime = 50 * time.Millisecond

// joinDispatcher returns the dispatcher that wakes t by the tag, until leave is called. It returns nil if none can be made.
func joinDispatcher(t *waiter) (d *dispatcher, tag uint64) {
	dispatching.Lock()
	defer dispatching.Unlock()
	if dispatching.current == nil {
		dispatching.current = newDispatcher()
	}
	if d = dispatching.current; d == nil {
		return nil, 0
	}
	d.users++
	d.lastTag++
	d.waiting[d.lastTag] = t
	return d, d.lastTag
}

func (d *dispatcher) leave(t *waiter, tag uint64) {
	dispatching.Lock()
	d.users--
	delete(d.waiting, tag)
	dispatching.Unlock()
	select {
	case <-t.ready:
	default:
	}
}

func newDispatcher() *dispatcher {
	d := &dispatcher{waiting: map[uint64]*waiter{}}
	var pending *C.quorate_pending
	if C.quorate_pending_new(&pending, nil) != C.QUORATE_STATUS_OK {
		return nil
	}
	if fd, err := dupCloseOnExec(int(C.quorate_pending_descriptor(pending))); err == nil {
		d.pending, d.file = pending, os.NewFile(uintptr(fd), "quorate")
		// A deadline is refused if the descriptor is not in the poller.
		if raw, err := d.file.SyscallConn(); err == nil && d.file.SetReadDeadline(time.Time{}) == nil {
			go d.run(raw)
			return d
		}
		_ = d.file.Close()
	}
	C.quorate_pending_free(pending)
	return nil
}

func (d *dispatcher) run(raw syscall.RawConn) {
	tags := make([]C.uint64_t, 256)
	wake := func(uintptr) (done bool) {
		for count := len(tags); count == len(tags); {
			count = int(C.qg_ended(d.address(), &tags[0], C.size_t(len(tags))))
			dispatching.Lock()
			for _, tag := range tags[:count] {
				if t := d.waiting[uint64(tag)]; t != nil {
					// A statement ends once, so there is room.
					t.ready <- nil
				}
			}
			dispatching.Unlock()
		}
		return false
	}
	for !d.retire() {
		// Neither fails while the file is open, except that the deadline ends the read.
		_ = d.file.SetReadDeadline(time.Now().Add(dispatcherIdleTime))
		_ = raw.Read(wake)
	}
	_ = d.file.Close()
	C.quorate_pending_free(d.pending)
}

// retire reports whether the dispatcher has no users, and then keeps it from getting any.
func (d *dispatcher) retire() bool {
	dispatching.Lock()
	defer dispatching.Unlock()
	if d.users == 0 {
		dispatching.current = nil
	}
	return d.users == 0
}

func (d *dispatcher) address() C.uintptr_t { return address(unsafe.Pointer(d.pending)) }

func (p *poolHandle) multiplexes() bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return bool(C.quorate_pool_multiplexes(p.handle))
}

// share runs a statement on a connection that it shares. If it returns neither rows nor an error, the statement was not
// applied, and is to be run as usual; that also reports what has kept it from being queued.
func (p *Pool) share(ctx context.Context, s Statement, wantsRows bool) (_ *Rows, waited time.Duration, _ error) {
	b, err := bound(ctx)
	if err == nil {
		err = p.reporting.describe(&b)
	}
	t := waiters.Get().(*waiter)
	defer waiters.Put(t)
	d, tag := joinDispatcher(t)
	if d != nil {
		defer d.leave(t, tag)
	}
	p.mu.RLock()
	defer p.mu.RUnlock()
	if t.params == nil {
		t.params = new([16]param)
	}
	r := newRequestIn(t.params[:], place{C.QG_POOL, unsafe.Pointer(p.handle)}, s.SQL, s.Args, &b)
	if err != nil || d == nil || !C.qg_share(r.call, r.sql, r.params, C.bool(wantsRows), d.address(), C.uint64_t(tag)) {
		b.release()
		return nil, 0, nil
	}
	p.queue.sharing.Add(1)
	defer p.queue.sharing.Add(-1)
	begun := time.Now()
	limit, _ := p.queue.timeLimit(ctx)
	// In each case, the library knows what has become of the statement.
	select {
	case <-t.ready:
	case <-ctx.Done():
	case <-t.startTimer(limit):
	}
	t.stopTimer()
	isFinished := false
	rows, err := startRows(b, nil, nil, p.warn, func(memory *rowsMemory) C.qg_answer {
		isFinished = true
		return C.qg_finish(d.address(), C.uint64_t(tag), r.call.cancel, memory.address(), firstRows, C.bool(p.raw))
	})
	if !isFinished {
		// There was no memory for rows. The dispatcher frees the statement.
		return nil, 0, WithOutcome(err, Unknown)
	}
	if rows == nil && err == nil {
		waited = time.Since(begun)
	}
	return rows, waited, err
}
