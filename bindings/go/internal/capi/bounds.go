package capi

// #include "shim.h"
import "C"

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// bounds limit a call: they hold the context's deadline, as a timeout, and its cancellation, as a cancel handle.
type bounds struct {
	ctx     context.Context
	timeout C.int64_t
	// deadline is that of ctx. timeLimit is the configured timeout, for a ctx without a deadline; 0 means no limit.
	deadline  time.Time
	timeLimit time.Duration
	cancel    *canceller
	stop      func() bool
	// waited is how long the call has waited in the queue.
	waited time.Duration
}

// bound returns the bounds of ctx. If ctx has no deadline, the configured timeout applies.
func bound(ctx context.Context) (bounds, error) {
	b := bounds{ctx: ctx, timeout: C.QUORATE_TIMEOUT_DEFAULT}
	if err := ctx.Err(); err != nil {
		return b, Publish(notSent(err))
	}
	deadline, limited := ctx.Deadline()
	if limited {
		left := time.Until(deadline)
		if left <= 0 {
			return b, Publish(notSent(context.DeadlineExceeded))
		}
		b.timeout, b.deadline = milliseconds(left), deadline
	}
	if ctx.Done() != nil {
		cancel, err := newCanceller()
		if err != nil {
			return b, err
		}
		b.cancel = cancel
		cancel.ctx = ctx
		b.stop = context.AfterFunc(ctx, func() {
			// The timeout ends the call at the deadline by itself, and its error says so.
			if limited && ctx.Err() == context.DeadlineExceeded {
				cancel.drop()
			} else {
				cancel.fire()
			}
		})
	}
	return b, nil
}

// renew subtracts the time that has passed from the timeout.
func (b *bounds) renew() {
	if b.deadline.IsZero() {
		return
	}
	b.timeout = 0
	if left := time.Until(b.deadline); left > 0 {
		b.timeout = milliseconds(left)
	}
}

// milliseconds converts d to the library's unit, rounded up. It never overflows.
func milliseconds(d time.Duration) C.int64_t {
	whole := d / time.Millisecond
	if d%time.Millisecond > 0 {
		whole++
	}
	return C.int64_t(whole)
}

// handle returns the cancel handle that the library expects.
func (b *bounds) handle() *C.quorate_cancel {
	if b.cancel == nil {
		return nil
	}
	return b.cancel.native
}

// release releases the bounds. It may be called more than once.
func (b *bounds) release() {
	cancel := b.cancel
	if cancel == nil {
		return
	}
	b.cancel = nil
	if b.stop() {
		cancel.reuse()
		return
	}
	// The context has ended, or is about to.
	cancel.drop()
}

// ended returns the reason why ctx has ended, or nil if it has not.
func ended(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	// The library's clock may be ahead of the context's timer.
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) <= 0 {
		return context.DeadlineExceeded
	}
	return nil
}

// notSent returns the error of a call whose context ended before anything was done.
func notSent(cause error) *Failure {
	kind, text := KindCancelled, "cancelled before it began"
	if cause == context.DeadlineExceeded {
		kind, text = KindTimeout, "the deadline passed before it began"
	}
	failure := unsent(kind, text)
	failure.Ended = cause
	return failure
}

// because puts a reason in front of the failure's message.
func (f *Failure) because(reason string) *Failure {
	f.Message = reason + ": " + f.Message
	f.Text = f.Message
	return f
}

// endedReading returns the error of rows that were left unread because their context ended.
func endedReading(cause error) error {
	kind, text := KindCancelled, "cancelled before all rows were read"
	if cause == context.DeadlineExceeded {
		kind, text = KindTimeout, "the deadline passed before all rows were read"
	}
	return Publish(&Failure{Kind: kind, Outcome: Unknown, Message: text, Text: text, Ended: cause})
}

// canceller is a cancel handle of the library. It is held by a call and, until that is stopped, by the function that
// watches the call's context.
type canceller struct {
	native *C.quorate_cancel
	held   int32
	// ctx is the context of the call that holds the handle.
	ctx context.Context
	// socket is the socket on which the call waits in Go's poller.
	socket atomic.Pointer[socket]
	// hasWaited reports whether the handle was given the time of a wait; see describe.
	hasWaited bool
}

// cancellers holds every canceller, by its handle.
var cancellers sync.Map

// contextOf returns the context of the running call that a cancel handle belongs to. Without a handle, it returns a
// context without bounds.
func contextOf(native *C.quorate_cancel) context.Context {
	if native != nil {
		if c, ok := cancellers.Load(native); ok {
			return c.(*canceller).ctx
		}
	}
	return context.Background()
}

// fireIfCancelled fires the handle of a running call whose context was cancelled. A callback that got the context calls it
// before it returns: the goroutine that watches the context may run later, and the library would try again meanwhile.
func fireIfCancelled(native *C.quorate_cancel) {
	if contextOf(native).Err() == context.Canceled {
		C.quorate_cancel_fire(native, nil)
	}
}

// idle holds handles that were never fired, for reuse.
var idle = make(chan *canceller, 64)

func newCanceller() (*canceller, error) {
	select {
	case cancel := <-idle:
		cancel.held = 2
		return cancel, nil
	default:
	}
	cancel := &canceller{held: 2}
	var native *C.quorate_error
	status := C.quorate_cancel_new(&cancel.native, &native)
	if err := failed(unbounded, status, native); err != nil {
		return nil, err
	}
	cancellers.Store(cancel.native, cancel)
	return cancel, nil
}

func (c *canceller) fire() {
	C.quorate_cancel_fire(c.native, nil)
	if s := c.socket.Load(); s != nil {
		s.interrupt()
	}
	c.drop()
}

func (c *canceller) drop() {
	if atomic.AddInt32(&c.held, -1) == 0 {
		c.free()
	}
}

func (c *canceller) free() {
	cancellers.Delete(c.native)
	C.quorate_cancel_free(c.native)
}

// reuse takes back a handle that is no longer watched.
func (c *canceller) reuse() {
	// fireIfCancelled may have fired it.
	if c.ctx.Err() != nil {
		c.free()
		return
	}
	c.ctx = nil
	select {
	case idle <- c:
	default:
		c.free()
	}
}
