package capi

// #include "shim.h"
import "C"

import (
	"runtime"
	"sync"
	"unsafe"
)

// Results are the results of a batch, in the order of its statements. Only one goroutine at a time may use them.
//
// An error belongs to its statement alone: the next result is that of the next statement.
type Results struct {
	mu     *sync.Mutex
	handle *C.quorate_results
	bounds bounds
	left   func()
	warn   func(string)
	rows   *Rows
	// unread is the first error in rows that the program has not read.
	unread error
	// applied reports, after Close, whether a statement was applied or may have been.
	applied bool
	raw     bool
}

// newBatch returns a batch of the library, which the caller frees.
func newBatch(statements []Statement, b *bounds) (*C.quorate_batch, error) {
	var batch *C.quorate_batch
	err := call(unbounded, nil, func(native **C.quorate_error) C.quorate_status {
		return C.quorate_batch_new(&batch, native)
	})
	if err != nil {
		return nil, err
	}
	// The batch copies the parameters.
	room := make([]param, 16)
	for i := range statements {
		r := newRequestIn(room, place{C.QG_BATCH, unsafe.Pointer(batch)}, statements[i].SQL, statements[i].Args, b)
		answer := C.qg_queue(r.call, r.sql, r.params)
		if err := failed(unbounded, answer.status, answer.error); err != nil {
			C.quorate_batch_free(batch)
			return nil, err
		}
	}
	return batch, nil
}

func sendBatch(at place, statements []Statement, b *bounds, raw bool) (*Results, error) {
	batch, err := newBatch(statements, b)
	if err != nil {
		return nil, err
	}
	defer C.quorate_batch_free(batch)
	if raw {
		// This fails only for NULL.
		C.quorate_batch_stop_at_error(batch, nil)
	}
	answer := C.qg_send_batch(at.where, at.object, batch, b.timeout, b.handle())
	if err := failed(b.ctx, answer.status, answer.error); err != nil {
		return nil, err
	}
	return &Results{handle: (*C.quorate_results)(unsafe.Pointer(answer.handle)), raw: raw}, nil
}

func (r *Results) init(b bounds, mu *sync.Mutex, left func(), warn func(string)) {
	r.bounds, r.mu, r.left, r.warn = b, mu, left, warn
	runtime.SetFinalizer(r, (*Results).leaked)
}

func (r *Results) leaked() {
	r.warn("the results of a batch were dropped without Close; their connection was in use until now")
	_ = r.Close()
}

func closedResults() error {
	return WithOutcome(Errorf(KindClosed, "the results were closed"), Unknown)
}

// Exec returns the counts of the next statement. Its rows, if any, are discarded.
func (r *Results) Exec() (Result, error) {
	r.endRows()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.handle == nil {
		return Result{}, closedResults()
	}
	var result C.quorate_result
	var native *C.quorate_error
	status := C.quorate_results_exec(r.handle, &result, &native)
	return Result{int64(result.last_insert_id), uint64(result.rows_affected)}, failed(r.bounds.ctx, status, native)
}

// Query returns the rows of the next statement. They end when the next result is requested.
func (r *Results) Query() (*Rows, error) {
	r.endRows()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.handle == nil {
		return nil, closedResults()
	}
	// The rows only borrow the batch's context. The batch keeps its timeout and its cancel handle.
	rows, err := startRows(bounds{ctx: r.bounds.ctx}, r.mu, nil, r.warn,
		func(memory *rowsMemory) C.qg_answer {
			return C.qg_results_query(r.handle, memory.address(), firstRows, C.bool(r.raw))
		})
	r.rows = rows
	return rows, err
}

func (r *Results) endRows() {
	if rows := r.rows; rows != nil {
		r.rows = nil
		if err := rows.Close(); r.unread == nil {
			r.unread = err
		}
	}
}

// Close reads the remaining results, returns the first error among them, and releases the connection. It may be
// called more than once.
func (r *Results) Close() error {
	r.endRows()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.handle == nil {
		return nil
	}
	var native *C.quorate_error
	status := C.quorate_results_close(r.handle, &native)
	err := failed(r.bounds.ctx, status, native)
	r.applied = bool(C.quorate_results_applied(r.handle))
	if r.unread != nil {
		err = r.Whole(r.unread)
	}
	C.quorate_results_free(r.handle)
	r.handle = nil
	r.bounds.release()
	runtime.SetFinalizer(r, nil)
	r.left()
	return err
}

// Whole returns the error of one statement with the outcome of the whole batch. Call it after Close.
func (r *Results) Whole(err error) error {
	if r.applied {
		return WithOutcome(err, Unknown)
	}
	return err
}
