package picodata

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/quorate/quorate/bindings/go/picodata/wire"
)

// rows implements pgx.Rows.
type rows struct {
	call call
	ctx  context.Context
	// batch is the batch that the rows belong to, or nil.
	batch   *batchResults
	native  wire.Rows
	columns []wire.Column
	// fields and codec are made and taken when they are first needed.
	fields []pgconn.FieldDescription
	codec  *codec
	tag    string
	err    error
	// isStarted reports whether native is set, and hasRow whether it is on a row.
	isStarted, hasRow, isClosed bool
	// isUntyped is that of the statement.
	isUntyped bool
}

func (r *rows) start(native wire.Rows) {
	r.native, r.columns, r.isStarted = native, native.Columns(), true
	// As in a call on the pool, rows that have all arrived need no connection. A tracer expects its release after their end.
	if r.call.isHeld && r.call.pool.trace.release == nil && native.HaveArrived() {
		r.call.end()
	}
}

// fail closes the rows with an error, unless they have one. It returns err.
func (r *rows) fail(err error) error {
	if r.err == nil {
		r.err = err
	}
	r.Close()
	return err
}

func (r *rows) Close() {
	if r.isClosed {
		return
	}
	r.isClosed, r.hasRow = true, false
	p := r.call.pool
	if r.isStarted {
		// As in pgx, the statement runs to its end. Closing the rows early could stop it.
		for r.native.Next() {
		}
		var err error
		if r.tag, err = r.native.Close(); r.err == nil {
			r.err = p.pgxError(err)
		}
	}
	if r.codec != nil {
		p.codecs.give(r.codec)
		r.codec = nil
	}
	if r.batch != nil {
		r.batch.ended(r)
	} else if p.trace.query != nil {
		p.trace.query.TraceQueryEnd(r.ctx, p.trace.conn, pgx.TraceQueryEndData{CommandTag: r.CommandTag(), Err: r.err})
	}
	r.call.end()
}

func (r *rows) Err() error { return r.err }

func (r *rows) CommandTag() pgconn.CommandTag { return pgconn.NewCommandTag(r.tag) }

func (r *rows) FieldDescriptions() []pgconn.FieldDescription {
	if r.fields == nil && len(r.columns) > 0 {
		r.fields = make([]pgconn.FieldDescription, len(r.columns))
		for i, column := range r.columns {
			r.fields[i] = pgconn.FieldDescription{
				Name:                 column.Name,
				TableOID:             column.Table,
				TableAttributeNumber: column.TableColumn,
				DataTypeOID:          column.Type,
				DataTypeSize:         column.TypeSize,
				TypeModifier:         column.TypeModifier,
				Format:               formatOf(&column),
			}
		}
	}
	return r.fields
}

func (r *rows) Next() bool {
	if r.isClosed {
		return false
	}
	if r.hasRow = r.native.Next(); !r.hasRow {
		r.Close()
	}
	return r.hasRow
}

// takeCodec makes sure that open rows have a codec.
func (r *rows) takeCodec() (err error) {
	if r.codec == nil {
		r.codec, err = r.call.pool.codecs.take(r.ctx)
	}
	return err
}

var errNoCurrentRow = errors.New("there is no current row: Next was not called, or the rows are closed")

func (r *rows) Scan(dest ...any) error {
	if err := r.scan(dest); err != nil {
		return r.fail(err)
	}
	return nil
}

func (r *rows) scan(dest []any) error {
	if !r.hasRow {
		return errNoCurrentRow
	}
	if len(dest) == 1 {
		if scanner, ok := dest[0].(pgx.RowScanner); ok {
			return scanner.ScanRow(r)
		}
	}
	if len(dest) != len(r.columns) {
		// The sentence is that of pgx, for programs that look for it.
		return fmt.Errorf("number of field descriptions must equal number of destinations, got %d and %d", len(r.columns), len(dest))
	}
	if err := r.takeCodec(); err != nil {
		return err
	}
	if len(r.codec.plans) < len(dest) {
		r.codec.plans = make([]scanPlan, len(dest))
	}
	plans, cells := r.codec.plans, r.native.Cells()
	for i, target := range dest {
		if target == nil {
			continue
		}
		column, known, kind := &r.columns[i], &plans[i], reflect.TypeOf(target)
		if known.target != kind || known.oid != column.Type || known.isBinary != column.IsBinary {
			*known = scanPlan{column.Type, column.IsBinary, kind, r.codec.types.PlanScan(column.Type, formatOf(column), target)}
		}
		data, err := valueOf(column, cells[i].Raw())
		if err == nil {
			err = known.plan.Scan(data, target)
		}
		if err != nil && !(r.isUntyped && formatOf(column) == pgtype.BinaryFormatCode && scanAsText(r.codec.types, column.Type, data, target)) {
			return scanArgError(i, column.Name, err)
		}
	}
	return nil
}

// scanArgError also sets the name of the column, in the versions of pgx that have it.
func scanArgError(index int, name string, cause error) error {
	err := pgx.ScanArgError{ColumnIndex: index, Err: cause}
	if field := reflect.ValueOf(&err).Elem().FieldByName("FieldName"); field.IsValid() {
		field.SetString(name)
	}
	return err
}

func (r *rows) Values() ([]any, error) {
	if r.isClosed {
		return nil, errors.New("rows is closed")
	}
	if !r.hasRow {
		return nil, r.fail(errNoCurrentRow)
	}
	if err := r.takeCodec(); err != nil {
		return nil, r.fail(err)
	}
	values := make([]any, len(r.columns))
	for i := range values {
		column := &r.columns[i]
		data, err := valueOf(column, r.native.Cells()[i].Raw())
		known, isKnown := r.codec.types.TypeForOID(column.Type)
		switch {
		case data == nil:
		case isKnown:
			// The value may keep the bytes.
			values[i], err = known.Codec.DecodeValue(r.codec.types, column.Type, formatOf(column), bytes.Clone(data))
		case column.IsBinary:
			values[i] = bytes.Clone(data)
		default:
			values[i] = string(data)
		}
		if err != nil {
			return nil, r.fail(err)
		}
	}
	return values, nil
}

// RawValues returns copies, so that a program which keeps them too long does not read memory that the library has freed.
func (r *rows) RawValues() [][]byte {
	if !r.hasRow {
		return nil
	}
	values := make([][]byte, len(r.columns))
	for i := range values {
		data, err := valueOf(&r.columns[i], r.native.Cells()[i].Raw())
		if err != nil {
			_ = r.fail(err)
			return nil
		}
		values[i] = bytes.Clone(data)
	}
	return values
}

// Conn returns a closed connection that has the configuration and the map of types.
func (r *rows) Conn() *pgx.Conn {
	if r.isClosed {
		return r.call.pool.trace.conn
	}
	if err := r.takeCodec(); err != nil {
		_ = r.fail(err)
		return r.call.pool.trace.conn
	}
	// The program may register a type.
	clear(r.codec.plans)
	return r.codec.conn
}

// TypeMap is a part of pgx.Rows in later versions of pgx.
func (r *rows) TypeMap() *pgtype.Map { return r.Conn().TypeMap() }

// row implements pgx.Row.
type row rows

func (one *row) Scan(dest ...any) error {
	r := (*rows)(one)
	// A panic in a Scanner must not keep the connection.
	defer r.Close()
	for _, target := range dest {
		if _, ok := target.(*pgtype.DriverBytes); ok && r.err == nil {
			return errors.New("cannot scan into *pgtype.DriverBytes from QueryRow")
		}
	}
	if r.Next() {
		// The rows keep the error.
		_ = r.Scan(dest...)
		r.Close()
	} else if r.err == nil {
		return pgx.ErrNoRows
	}
	return r.err
}
