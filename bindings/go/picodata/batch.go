package picodata

import (
	"errors"

	"github.com/quorate/quorate/bindings/go/internal/capi"
)

// Batch is a list of statements that are sent together. Only one goroutine at a time may use it, and it can be sent
// only once.
type Batch struct {
	QueuedQueries []*QueuedQuery
}

// QueuedQuery is a statement of a batch. Its methods set a function that is called with the result when the results
// are closed.
type QueuedQuery struct {
	SQL       string
	Arguments []any
	// Fn is called with the results when it is this statement's turn. Exec, Query and QueryRow set it.
	Fn func(br BatchResults) error
}

// Queue adds a statement.
func (b *Batch) Queue(query string, arguments ...any) *QueuedQuery {
	queued := &QueuedQuery{SQL: query, Arguments: arguments}
	b.QueuedQueries = append(b.QueuedQueries, queued)
	return queued
}

// Len returns the number of statements.
func (b *Batch) Len() int { return len(b.QueuedQueries) }

// Exec makes Close call fn with the command tag of the statement.
func (q *QueuedQuery) Exec(fn func(tag CommandTag) error) {
	q.Fn = func(br BatchResults) error {
		tag, err := br.Exec()
		if err != nil {
			return err
		}
		return fn(tag)
	}
}

// Query makes Close call fn with the rows, which are closed after fn returns.
func (q *QueuedQuery) Query(fn func(rows Rows) error) {
	q.Fn = func(br BatchResults) error {
		rows, err := br.Query()
		if err != nil {
			return err
		}
		defer rows.Close()
		if err := fn(rows); err != nil {
			return err
		}
		rows.Close()
		return rows.Err()
	}
}

// QueryRow makes Close call fn with the first row.
func (q *QueuedQuery) QueryRow(fn func(row Row) error) {
	q.Fn = func(br BatchResults) error { return fn(br.QueryRow()) }
}

// BatchResults are the results of a batch, in the order of its statements. Only one goroutine at a time may use them.
// An error belongs to its own statement: the next result is that of the next statement.
type BatchResults interface {
	// Exec returns the command tag of the next statement.
	Exec() (CommandTag, error)
	// Query returns the rows of the next statement. They are closed when the next result is requested.
	Query() (Rows, error)
	// QueryRow returns the first row of the next statement.
	QueryRow() Row
	// Close reads the results that were not requested, calls the functions of their statements until one fails, and
	// returns the connection to the pool. It returns the first error, and the same error if it is called again.
	// Its outcome is that of the whole batch: Unknown if another statement was applied.
	Close() error
}

type batchResults struct {
	batch  *Batch
	conn   *Conn
	native *capi.Results
	next   int
	rows   *rows
	// unread is the first error in rows that the program has left open.
	unread error
	err    error
	closed bool
}

// take advances to the next statement and returns its text.
func (b *batchResults) take() (string, error) {
	b.closeRows()
	switch {
	case b.closed && b.err != nil:
		return "", b.err
	case b.closed:
		return "", b.native.Whole(capi.Errorf(capi.KindClosed, "the results are closed"))
	case b.next == b.batch.Len():
		return "", capi.Errorf(capi.KindMisuse, "all %d results of the batch were read", b.batch.Len())
	}
	b.next++
	return b.batch.QueuedQueries[b.next-1].SQL, nil
}

func (b *batchResults) Exec() (CommandTag, error) {
	sql, err := b.take()
	if err != nil {
		return CommandTag{}, err
	}
	if readsRows(sql) {
		native, err := b.native.Query()
		if err != nil {
			return CommandTag{}, err
		}
		return counted(newRows(native, sql, b.conn))
	}
	result, err := b.native.Exec()
	if err != nil {
		return CommandTag{}, err
	}
	return newTag(sql, int64(result.RowsAffected)), nil
}

func (b *batchResults) Query() (Rows, error) {
	sql, err := b.take()
	if err != nil {
		return failedRows(err, b.conn), err
	}
	native, err := b.native.Query()
	if err != nil {
		return failedRows(err, b.conn), err
	}
	b.rows = newRows(native, sql, b.conn)
	return b.rows, nil
}

func (b *batchResults) QueryRow() Row {
	rows, _ := b.Query()
	return row{rows}
}

func (b *batchResults) Close() error {
	if b.closed {
		return b.err
	}
	for b.err == nil && b.next < b.batch.Len() {
		turn := b.next
		if fn := b.batch.QueuedQueries[turn].Fn; fn != nil {
			b.err = fn(b)
		} else {
			_, b.err = b.Exec()
		}
		if b.err == nil && b.next == turn {
			b.err = errors.New("picodata: the callback of a queued query did not read its result")
		}
	}
	b.closeRows()
	b.closed = true
	if b.unread != nil {
		b.err = b.unread
	}
	closed := b.native.Close()
	if b.err == nil {
		b.err = closed
	} else if failure := new(Error); errors.As(b.err, &failure) {
		b.err = b.native.Whole(b.err)
	}
	return b.err
}

// closeRows closes the rows of the last statement. If the program has left them open, Close returns their error.
func (b *batchResults) closeRows() {
	if last := b.rows; last != nil && !last.closed {
		if last.Close(); b.unread == nil {
			b.unread = last.err
		}
	}
	b.rows = nil
}
