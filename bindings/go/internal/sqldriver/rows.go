package sqldriver

import (
	"database/sql/driver"
	"io"

	"github.com/quorate/quorate/bindings/go/internal/capi"
	"github.com/quorate/quorate/bindings/go/internal/value"
)

// Result is the result of a statement.
type Result struct {
	result capi.Result
	rowIDs bool
}

var _ driver.Result = (*Result)(nil)

// LastInsertId returns the row id of the last row that the connection inserted, or 0 if there is none. Picodata has
// no row ids, so it returns an error there.
func (r *Result) LastInsertId() (int64, error) {
	if !r.rowIDs {
		return 0, capi.Errorf(capi.KindUnsupported, "this database has no row ids; give rows a key of your own")
	}
	return r.result.LastInsertID, nil
}

// RowsAffected returns the number of rows that the statement inserted, changed or deleted.
func (r *Result) RowsAffected() (int64, error) { return int64(r.result.RowsAffected), nil }

// Rows is the result set of a query. It is read one message of the server at a time.
type Rows struct {
	rows *capi.Rows
	fail func(error) error
	// typeName is set for go-dqlite's API.
	typeName func(value.Kind) string
	// isAsStored reports whether convert_types is off.
	isAsStored bool
	// columns is the copy of the names that the program may change.
	columns []string
}

var _ driver.Rows = (*Rows)(nil)

// Columns returns the names of the columns.
func (r *Rows) Columns() []string {
	if r.columns == nil {
		r.columns = append([]string{}, r.rows.Columns()...)
	}
	return r.columns
}

// NextRow advances to the next row, or returns io.EOF after the last one.
func (r *Rows) NextRow() error {
	if r.rows.Next() {
		return nil
	}
	if err := r.rows.Err(); err != nil {
		return r.fail(err)
	}
	return io.EOF
}

// Next reads the next row into dest.
func (r *Rows) Next(dest []driver.Value) error {
	if err := r.NextRow(); err != nil {
		return err
	}
	cells := r.rows.Cells()
	for i := range dest {
		var err error
		if dest[i], err = r.value(i, &cells[i]); err != nil {
			return r.fail(err)
		}
	}
	return nil
}

// value returns a value of the current row. It stays valid.
func (r *Rows) value(column int, cell *capi.Cell) (driver.Value, error) {
	if r.typeName != nil {
		if converted, ok := r.legacyValue(column, cell); ok {
			return converted, nil
		}
	}
	// Most values are of these kinds.
	switch cell.Kind() {
	case value.Null:
		return nil, nil
	case value.Int:
		if r.isBoolean(column) {
			return cell.Int() != 0, nil
		}
		return cell.Int(), nil
	case value.Float:
		return cell.Float(), nil
	}
	found, err := fromValue(r.rows.Value(column))
	return found, r.afterRun(err)
}

// afterRun gives the error of a conversion, if there is one, the outcome of the statement.
func (r *Rows) afterRun(err error) error {
	if err == nil {
		return nil
	}
	return r.rows.AfterRun(err)
}

// Close ends the reading, whether or not all rows were read.
func (r *Rows) Close() error { return r.fail(r.rows.Close()) }
