package capi

// #include "shim.h"
import "C"

import (
	"context"
	"strconv"
	"time"
)

// RetryPause returns the pause after an attempt at a transaction that had retries others before it.
func RetryPause(retries uint32) time.Duration {
	return time.Duration(C.quorate_retry_pause(C.uint32_t(retries))) * time.Microsecond
}

// Many is what has become of many rows, which are sent in several batches.
type Many struct{ native C.quorate_many }

// NewMany returns the state before the first batch. The caller rolls back its transaction, if it has one, after any
// error.
func NewMany() *Many { return &Many{C.quorate_many{rolls_back: true}} }

// RowsInFlight returns the number of statements to send in one batch.
func (c *Conn) RowsInFlight() int { return c.pool.rowsInFlight }

// rowsInFlight returns the option of that name. dqlite has none.
func (c *Config) rowsInFlight() int {
	text, _, _ := c.Get("rows_in_flight")
	if rows, err := strconv.Atoi(text); err == nil {
		return rows
	}
	return 256
}

// Changed returns the number of rows that were inserted, changed or deleted.
func (m *Many) Changed() int64 { return int64(m.native.result.rows_affected) }

// Sent returns the number of statements in the batches that have succeeded.
func (m *Many) Sent() int { return int(m.native.statements) }

// Failed returns the number of the statement that has failed, counted from 1, or that of the first one of its batch.
func (m *Many) Failed() int {
	if m.native.failed == 0 {
		return m.Sent() + 1
	}
	return int(m.native.failed)
}

// Ended returns an error that arose between two batches, with the outcome of all rows.
func (m *Many) Ended(err error) error {
	if m.native.applied {
		return AfterRows(err, int64(m.native.statements))
	}
	return err
}

// ExecMany sends the next batch, whose parameters are those of KeepParams, and adds its results to many. It returns
// the first error, with the outcome of all rows.
func (c *Conn) ExecMany(ctx context.Context, statements []Statement, many *Many) error {
	hasRows := false
	err := c.call(ctx, func(b *bounds) error {
		batch, err := newBatch(statements, b)
		if err != nil {
			return err
		}
		defer C.quorate_batch_free(batch)
		var native *C.quorate_error
		status := C.qg_connection_exec_many(c.handle, batch, &many.native, b.timeout, b.handle(), &native)
		hasRows = C.quorate_error_row_ranges(native) > 0
		return failed(ctx, status, native)
	})
	if err != nil && !hasRows {
		return many.Ended(err)
	}
	return err
}
