package picodata

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/quorate/quorate/bindings/go/picodata/wire"
)

// batchResults implements pgx.BatchResults.
type batchResults struct {
	call    call
	ctx     context.Context
	queries []*pgx.QueuedQuery
	native  wire.Results
	// taken is the number of results that were requested. last has the rows of the last one, and lastBegun the time of
	// that request if there is a tracer.
	taken     int
	last      *rows
	lastBegun time.Time
	// err is the first error. All later results return it.
	err error
	// isSent reports whether native is set, and isTraced whether the tracer knows of the batch.
	isSent, isTraced, isClosed bool
}

func (b *batchResults) send(batch *pgx.Batch) error {
	p := b.call.pool
	// Batch.BeginTx, which later versions of pgx have, sets this.
	if options := reflect.ValueOf(batch).Elem().FieldByName("txOptions"); options.IsValid() && !options.IsZero() {
		return errors.New("a batch cannot use BeginTx with quorate's replacement for picodata-go: Picodata has no transactions")
	}
	if err := b.call.begin(b.ctx); err != nil || len(b.queries) == 0 {
		return err
	}
	if b.isTraced = p.trace.batch != nil; b.isTraced {
		b.ctx = p.trace.batch.TraceBatchStart(b.ctx, p.trace.conn, pgx.TraceBatchStartData{Batch: batch})
	}
	count := 0
	for _, query := range b.queries {
		count += len(query.Arguments)
	}
	b.call.room = make([]wire.Value, count)
	statements := make([]wire.Statement, len(b.queries))
	for i, query := range b.queries {
		s, err := p.newStatement(b.ctx, query.SQL, query.Arguments)
		if err == nil {
			query.SQL, query.Arguments = s.sql, s.args
			s, err = p.withLiterals(b.ctx, s)
		}
		if err == nil {
			statements[i].SQL = s.sql
			statements[i].Args, err = b.call.bind(b.ctx, s)
		}
		if _, isOfServer := err.(*pgconn.PgError); isOfServer || err != nil && err == b.ctx.Err() {
			return err
		} else if err != nil {
			return fmt.Errorf("statement %d of the batch: %w", i+1, err)
		}
	}
	var err error
	b.native, err = b.call.sendBatch(b.ctx, statements)
	b.isSent = err == nil
	return p.pgxError(err)
}

// next returns the rows of the next statement. They are closed if there is an error.
func (b *batchResults) next() *rows {
	if b.last != nil {
		b.last.Close()
	}
	p := b.call.pool
	r := &rows{call: call{pool: p}, ctx: b.ctx, err: b.err, isUntyped: isUntyped(p.config.ConnConfig.DefaultQueryExecMode)}
	switch {
	case r.err != nil:
	case b.isClosed:
		r.err = errors.New("batch already closed")
	case b.taken == len(b.queries):
		r.err = errors.New("no more results in batch")
	}
	if r.isClosed = r.err != nil; r.isClosed {
		return r
	}
	b.taken++
	if r.batch, b.last = b, r; b.isTraced {
		b.lastBegun = time.Now()
	}
	if native, err := b.native.Next(); err != nil {
		_ = r.fail(p.pgxError(err))
	} else {
		r.start(native)
	}
	return r
}

// ended is called when the rows of the last result are closed.
func (b *batchResults) ended(r *rows) {
	if b.err == nil {
		b.err = r.err
	}
	if !b.isTraced {
		return
	}
	query, trace := b.queries[b.taken-1], &b.call.pool.trace
	data := pgx.TraceBatchQueryData{SQL: query.SQL, Args: query.Arguments, CommandTag: r.CommandTag(), Err: r.err}
	// Only later versions of pgx have this field.
	if field := reflect.ValueOf(&data).Elem().FieldByName("ReadStartTime"); field.IsValid() {
		field.Set(reflect.ValueOf(b.lastBegun))
	}
	trace.batch.TraceBatchQuery(b.ctx, trace.conn, data)
}

func (b *batchResults) Exec() (pgconn.CommandTag, error) {
	r := b.next()
	for r.Next() {
	}
	return r.CommandTag(), r.err
}

func (b *batchResults) Query() (pgx.Rows, error) {
	r := b.next()
	return r, r.err
}

func (b *batchResults) QueryRow() pgx.Row { return (*row)(b.next()) }

func (b *batchResults) Close() (err error) {
	if b.isClosed {
		return b.err
	}
	// A panic in a function of the program must not keep the connection.
	defer func() { err = b.finish() }()
	for b.err == nil && b.taken < len(b.queries) {
		before := b.taken
		if fn := b.queries[before].Fn; fn != nil {
			if err := fn(b); err != nil {
				b.err = err
			}
		}
		if b.taken == before {
			// The results keep the error.
			_, _ = b.Exec()
		}
	}
	return nil
}

// finish ends the batch, and returns its first error.
func (b *batchResults) finish() error {
	if b.last != nil {
		b.last.Close()
	}
	b.isClosed = true
	p := b.call.pool
	if b.isSent {
		if err := b.native.Close(); b.err == nil {
			b.err = p.pgxError(err)
		}
	}
	if b.isTraced {
		p.trace.batch.TraceBatchEnd(b.ctx, p.trace.conn, pgx.TraceBatchEndData{Err: b.err})
	}
	b.call.end()
	return b.err
}

// Tx is a part of pgx.BatchResults in later versions of pgx. No batch here begins a transaction.
func (b *batchResults) Tx() pgx.Tx { return nil }
