package picodata

import (
	"fmt"

	"github.com/quorate/quorate/bindings/go/internal/capi"
	"github.com/quorate/quorate/bindings/go/internal/scan"
	"github.com/quorate/quorate/bindings/go/internal/value"
)

// Rows is the result set of a query. Only one goroutine at a time may use it.
type Rows interface {
	// Close stops reading and returns the connection to the pool. It may be called more than once. A statement may fail
	// after its last row, so check Err afterwards.
	Close()
	// Err returns the error that ended the rows early. Check it after Next has returned false.
	Err() error
	// CommandTag returns the command tag of the statement, once the rows are closed.
	CommandTag() CommandTag
	// FieldDescriptions returns the columns, or none if the statement failed.
	FieldDescriptions() []FieldDescription
	// Next advances to the next row, and blocks until it has arrived. It returns false and closes the rows if there
	// are no more, or if an error occurred, which Err returns.
	Next() bool
	// Scan copies the current row to the variables that dest points to. There must be as many as columns; nil skips a
	// column. A single RowScanner receives the rows instead. After an error the rows are closed.
	Scan(dest ...any) error
	// Values returns the values of the current row; see the package documentation for their types.
	Values() ([]any, error)
	// RawValues returns the values of the current row in PostgreSQL's text format, whatever the protocol was, with
	// nil for NULL. It returns nil if there is no current row. The values belong to the caller.
	RawValues() [][]byte
	// Conn returns the connection that the statement ran on, or nil if it ran on a pool.
	Conn() *Conn
}

// Row is the result of a query that should return one row.
type Row interface {
	// Scan is Rows.Scan for the first row, and returns the connection to the pool. It returns ErrNoRows if there is
	// no row.
	Scan(dest ...any) error
}

// RowScanner is a Scan destination that scans a whole row itself.
type RowScanner interface {
	ScanRow(rows Rows) error
}

// FieldDescription is a column of a result set.
type FieldDescription struct {
	Name string
}

type rows struct {
	native *capi.Rows
	conn   *Conn
	// fields are made when they are first requested.
	fields []FieldDescription
	sql    string
	count  int64
	err    error
	// current reports whether there is a row to scan.
	current bool
	closed  bool
}

func newRows(native *capi.Rows, sql string, conn *Conn) *rows {
	return &rows{native: native, conn: conn, sql: sql}
}

func failedRows(err error, conn *Conn) *rows { return &rows{err: err, conn: conn, closed: true} }

func (r *rows) Close() {
	if r.closed {
		return
	}
	r.closed = true
	r.current = false
	r.fail(r.native.Err())
	r.fail(r.native.Close())
}

// fail keeps the first error.
func (r *rows) fail(err error) {
	if r.err == nil {
		r.err = err
	}
}

func (r *rows) Err() error { return r.err }

func (r *rows) CommandTag() CommandTag {
	if !r.closed || r.err != nil {
		return CommandTag{}
	}
	if len(r.native.Columns()) == 0 && r.count == 0 {
		return newTag(r.sql, int64(r.native.Result().RowsAffected))
	}
	return newTag(r.sql, r.count)
}

func (r *rows) FieldDescriptions() []FieldDescription {
	if r.fields == nil && r.native != nil {
		r.fields = make([]FieldDescription, len(r.native.Columns()))
		for i, name := range r.native.Columns() {
			r.fields[i].Name = name
		}
	}
	return r.fields
}

func (r *rows) Next() bool {
	if r.closed {
		return false
	}
	r.current = r.native.Next()
	if r.current {
		r.count++
	} else {
		r.Close()
	}
	return r.current
}

func (r *rows) Scan(dest ...any) error {
	err := r.scan(dest)
	if err != nil {
		r.fail(err)
		r.Close()
	}
	return err
}

func (r *rows) scan(dest []any) error {
	if err := r.check(); err != nil {
		return err
	}
	cells := r.native.Cells()
	if len(dest) == 1 {
		if scanner, ok := dest[0].(RowScanner); ok {
			return scanner.ScanRow(r)
		}
	}
	if len(dest) != len(cells) {
		return r.native.AfterRun(capi.Errorf(capi.KindMisuse, "there are %d columns and %d destinations", len(cells), len(dest)))
	}
	for i := range dest {
		if scanPlain(dest[i], &cells[i], r.native.Type(i)) {
			continue
		}
		if err := scan.Scan(dest[i], *r.native.Value(i)); err != nil {
			return ScanArgError{ColumnIndex: i, FieldName: r.native.Columns()[i], Err: r.native.AfterRun(err)}
		}
	}
	return nil
}

// scanPlain stores a value if dst points to a variable of the same type, which is the common case. Otherwise it
// returns false.
func scanPlain(dst any, cell *capi.Cell, column uint32) bool {
	switch dst := dst.(type) {
	case *int64:
		if cell.Kind() == value.Int && dst != nil {
			*dst = cell.Int()
			return true
		}
	case *int:
		if number := cell.Int(); cell.Kind() == value.Int && dst != nil && int64(int(number)) == number {
			*dst = int(number)
			return true
		}
	case *float64:
		if cell.Kind() == value.Float && dst != nil {
			*dst = cell.Float()
			return true
		}
	case *string:
		// A time of day has a special text form.
		if cell.Kind() == value.Text && column != value.TypeTime && dst != nil {
			*dst = string(cell.Bytes())
			return true
		}
	}
	return false
}

func (r *rows) Values() ([]any, error) {
	if err := r.check(); err != nil {
		return nil, err
	}
	values := r.native.Values()
	out := make([]any, len(values))
	for i := range values {
		natural, err := scan.Natural(values[i])
		if err != nil {
			err = fmt.Errorf("column %d (%s): %w", i, r.native.Columns()[i], r.native.AfterRun(err))
			r.fail(err)
			r.Close()
			return nil, err
		}
		out[i] = natural
	}
	return out, nil
}

func (r *rows) RawValues() [][]byte {
	if r.check() != nil {
		return nil
	}
	values := r.native.Values()
	raw := make([][]byte, len(values))
	for i := range values {
		raw[i] = scan.Raw(values[i])
	}
	return raw
}

func (r *rows) Conn() *Conn { return r.conn }

func (r *rows) check() error {
	switch {
	case r.current:
		return nil
	case r.err != nil:
		return r.err
	case r.closed:
		return r.native.AfterRun(capi.Errorf(capi.KindMisuse, "the rows are closed"))
	}
	return r.native.AfterRun(capi.Errorf(capi.KindMisuse, "there is no current row: call Next first"))
}

// counted reads rows to the end to count them.
func counted(r *rows) (CommandTag, error) {
	for r.Next() {
	}
	return r.CommandTag(), r.Err()
}

type row struct{ rows Rows }

func (r row) Scan(dest ...any) error {
	defer r.rows.Close()
	if !r.rows.Next() {
		if err := r.rows.Err(); err != nil {
			return err
		}
		return ErrNoRows
	}
	if err := r.rows.Scan(dest...); err != nil {
		return err
	}
	// A statement that writes may report an error after its rows.
	r.rows.Close()
	return r.rows.Err()
}
