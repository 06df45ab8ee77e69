package capi

// #include "hook.h"
import "C"

import (
	"context"
	"errors"
	"runtime/cgo"
	"time"
)

// StatementHook receives the report of a statement that has ended, and the context of the call that sent it.
type StatementHook func(ctx context.Context, report *Report)

// SetStatementHook sets the statement hook.
func (c *Config) SetStatementHook(hook StatementHook) error {
	if hook == nil {
		return Errorf(KindMisuse, "the statement hook is nil")
	}
	c.hasHook = true
	return c.setFunction(hook, func(handle C.uintptr_t, native **C.quorate_error) C.quorate_status {
		return C.qg_config_set_statement_hook(c.handle, handle, native)
	})
}

// reporting tells who gets the reports of a pool.
type reporting struct{ hook, slowLog bool }

func (c *Config) reporting() (reporting, error) {
	slow, err := c.duration("log_slow")
	return reporting{hook: c.hasHook, slowLog: slow > 0}, err
}

//export quorateGoReport
func quorateGoReport(handle C.uintptr_t, native *C.quorate_report) {
	hook := cgo.Handle(handle).Value().(StatementHook)
	ctx := contextOf((*C.quorate_cancel)(native.context))
	report := newReport(ctx, native)
	guard("the statement hook", func() { hook(ctx, report) })
	report.native = nil
}

// describe passes to the library what the reports of a call need: its context, and how long it has waited in the queue.
// Both travel with the cancel handle, which a call then has even if nothing can cancel it.
func (r reporting) describe(b *bounds) error {
	hasWaited := b.waited > 0 && (r.hook || r.slowLog)
	if b.cancel == nil && (hasWaited || r.hook && b.ctx != unbounded) {
		cancel, err := newCanceller()
		if err != nil {
			return err
		}
		cancel.ctx = b.ctx
		b.cancel, b.stop = cancel, func() bool { return true }
	}
	// The handle may have the time of an earlier call that took no connection.
	if b.cancel != nil && (hasWaited || b.cancel.hasWaited) {
		b.cancel.hasWaited = hasWaited
		C.quorate_cancel_set_waited(b.cancel.native, C.uint64_t(b.waited), nil)
	}
	return nil
}

// carry returns bounds that only pass ctx to the hook. The caller releases them.
func (r reporting) carry(ctx context.Context) bounds {
	b := bounds{ctx: ctx}
	if ctx != nil {
		// Without a handle, the hook gets the background context.
		_ = r.describe(&b)
	}
	return b
}

// reportUnsent reports statements that have not got through the queue.
func (p *Pool) reportUnsent(ctx context.Context, waited time.Duration, statements ...Statement) {
	if !p.reporting.hook && !p.reporting.slowLog {
		return
	}
	kind := KindPoolTimeout
	if p.queue.isClosed() {
		kind = KindClosed
	} else if errors.Is(ctx.Err(), context.Canceled) {
		kind = KindCancelled
	} else if waited == 0 {
		kind = KindTimeout
	}
	b := p.reporting.carry(ctx)
	defer b.release()
	// A pool that was freed has no hook any more.
	_ = p.use(func(handle *C.quorate_pool) error {
		for _, one := range statements {
			C.qg_pool_report_unsent(handle, stringData(one.SQL), C.size_t(len(one.SQL)), C.int32_t(kind), C.uint64_t(waited),
				b.handle())
		}
		return nil
	})
}

// WithoutEnd returns a context that has the values of ctx, for the hook, and never ends.
func WithoutEnd(ctx context.Context) context.Context { return valuesOf{unbounded, ctx} }

type valuesOf struct {
	context.Context
	values context.Context
}

func (v valuesOf) Value(key any) any { return v.values.Value(key) }
