package capi

// #include "shim.h"
// QG_WITHIN(pool_watch,
//           (const quorate_pool *pool, const char *const *tables, size_t tables_len, int64_t timeout_ms,
//            const quorate_cancel *cancel, quorate_watch **out, quorate_error **error),
//           (pool, tables, tables_len, timeout_ms, cancel, out, error))
import "C"

import (
	"context"
	"runtime"
	"strings"
	"sync"
	"unsafe"
)

// Watch waits for changes of some tables. It is safe for concurrent use.
type Watch struct {
	*watchHandle
	pool *Pool
}

// watchHandle is what the pool keeps of a Watch, whose finalizer would otherwise never run.
type watchHandle struct {
	// mu prevents the handle from being freed while a call uses it.
	mu     sync.RWMutex
	handle *C.quorate_watch
}

// Pool returns the pool of the connection.
func (c *Conn) Pool() *Pool { return c.pool }

// Watch begins to watch tables, or without any the whole database. It needs no connection of the pool.
func (p *Pool) Watch(ctx context.Context, tables []string) (*Watch, error) {
	names := make([]*C.char, len(tables)+1)
	for i, table := range tables {
		if strings.ContainsRune(table, 0) {
			return nil, Errorf(KindMisuse, "the name of a table has a NUL")
		}
		names[i] = C.CString(table)
		defer C.free(unsafe.Pointer(names[i]))
	}
	b, err := bound(ctx)
	if err != nil {
		return nil, err
	}
	defer b.release()
	var made *C.quorate_watch
	err = p.call(ctx, func(handle *C.quorate_pool, native **C.quorate_error) C.quorate_status {
		return C.qg_pool_watch(handle, &names[0], C.size_t(len(tables)), b.timeout, b.handle(), &made, native)
	})
	if err != nil {
		return nil, err
	}
	w := &Watch{watchHandle: &watchHandle{handle: made}, pool: p}
	p.watches.Store(w.watchHandle, nil)
	runtime.SetFinalizer(w, (*Watch).Close)
	return w, nil
}

// Wait returns nil as soon as the tables may have changed. It waits until ctx ends: the configured timeout does not apply.
func (w *Watch) Wait(ctx context.Context) error {
	b, err := bound(ctx)
	if err != nil {
		return err
	}
	defer b.release()
	if b.deadline.IsZero() {
		b.timeout = C.QUORATE_TIMEOUT_NONE
	}
	if changed, err := w.wait(&b); err != nil || changed {
		return err
	}
	failure := unsent(KindTimeout, "no table has changed")
	failure.Ended = context.DeadlineExceeded
	return Publish(failure)
}

// Changed reports whether the tables may have changed, and does not wait for that.
func (w *Watch) Changed(ctx context.Context) (bool, error) {
	b, err := bound(ctx)
	if err != nil {
		return false, err
	}
	defer b.release()
	b.timeout = 0
	return w.wait(&b)
}

func (w *Watch) wait(b *bounds) (bool, error) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	if w.handle == nil {
		return false, Errorf(KindClosed, "the watch is closed")
	}
	var changed C.bool
	err := call(b.ctx, w, func(native **C.quorate_error) C.quorate_status {
		return C.quorate_watch_wait(w.handle, b.timeout, b.handle(), &changed, native)
	})
	return bool(changed), err
}

// Close ends the watch and its waits. It may be called more than once.
func (w *Watch) Close() {
	w.pool.watches.Delete(w.watchHandle)
	w.free()
}

func (w *watchHandle) free() {
	w.mu.RLock()
	// It fails only for a handle that is freed.
	C.quorate_watch_close(w.handle, nil)
	w.mu.RUnlock()
	w.mu.Lock()
	defer w.mu.Unlock()
	C.quorate_watch_free(w.handle)
	w.handle = nil
}

// endWatches ends all watches, even while the pool waits for its connections to be returned.
func (p *Pool) endWatches() {
	p.watches.Range(func(watch, _ interface{}) bool {
		p.watches.Delete(watch)
		watch.(*watchHandle).free()
		return true
	})
}
