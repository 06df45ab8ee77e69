package sqldriver

import (
	"database/sql"
	"database/sql/driver"
	"math"
	"net"
	"reflect"
	"time"
	stduuid "uuid"

	"github.com/quorate/quorate/bindings/go/internal/capi"
	"github.com/quorate/quorate/bindings/go/internal/scan"
	"github.com/quorate/quorate/bindings/go/internal/value"
)

var _ driver.RowsColumnScanner = (*Rows)(nil)

// ScanColumn copies a value of the current row to the variable that dest points to. database/sql calls
// it in place of Next. The result is the same, but a value that has the variable's type is copied only once, and values can
// also be read into types that database/sql does not know: arrays and JSON into slices, maps and structs, an interval into
// a time.Duration, a uuid into a [16]byte, and addresses into the types of net and net/netip.
func (r *Rows) ScanColumn(ctx driver.ScanContext, index int, dest any) error {
	cell := r.rows.Cell(index)
	if r.copyTo(dest, cell, index) {
		return nil
	}
	if isOwn(dest, r.rows.Type(index)) {
		return r.afterRun(scan.Scan(dest, *r.rows.Value(index)))
	}
	found, err := r.value(index, cell)
	if err != nil {
		return r.fail(err)
	}
	if err = sql.ConvertAssign(ctx, dest, found); err != nil {
		if inner, _ := scan.NullParts(dest); isOwn(inner, r.rows.Type(index)) {
			err = scan.Scan(dest, *r.rows.Value(index))
		}
	}
	return r.afterRun(err)
}

// copyTo stores a value in a variable of its type. It returns false if dest points to none.
func (r *Rows) copyTo(dest any, cell *capi.Cell, column int) bool {
	kind := cell.Kind()
	switch dest := dest.(type) {
	case *int64:
		if kind == value.Int && dest != nil {
			*dest = cell.Int()
			return true
		}
	case *int:
		if number := cell.Int(); kind == value.Int && dest != nil && int64(int(number)) == number {
			*dest = int(number)
			return true
		}
	case *int32:
		if number := cell.Int(); kind == value.Int && dest != nil && math.MinInt32 <= number && number <= math.MaxInt32 {
			*dest = int32(number)
			return true
		}
	case *float64:
		if kind == value.Float && dest != nil {
			*dest = cell.Float()
			return true
		}
	case *bool:
		if kind == value.Bool && dest != nil {
			*dest = cell.Int() != 0
			return true
		}
	case *string:
		if hasBytes(kind) && dest != nil {
			*dest = string(cell.Bytes())
			return true
		}
	case *[]byte:
		if hasBytes(kind) && dest != nil {
			*dest = append([]byte{}, cell.Bytes()...)
			return true
		}
	case *time.Time:
		if kind == value.Timestamp && dest != nil {
			*dest = r.rows.Value(column).Time
			return true
		}
	}
	return false
}

func hasBytes(kind value.Kind) bool {
	return kind == value.Text || kind == value.Blob || kind == value.Decimal
}

// isOwn reports whether dest points to a variable that database/sql cannot fill from a column whose type has this number,
// and that package scan may be able to fill.
func isOwn(dest any, column uint32) bool {
	kind := reflect.TypeOf(dest)
	if _, scans := dest.(sql.Scanner); scans || kind == nil || kind.Kind() != reflect.Pointer {
		return false
	}
	for kind = kind.Elem(); kind.Kind() == reflect.Pointer; kind = kind.Elem() {
		if kind.Implements(reflect.TypeFor[sql.Scanner]()) {
			return false
		}
	}
	switch kind.Kind() {
	case reflect.Int64:
		return column == value.TypeInterval && kind == reflect.TypeFor[time.Duration]()
	case reflect.Slice:
		switch column {
		case value.TypeInet, value.TypeCIDR:
			return kind == reflect.TypeFor[net.IP]()
		case value.TypeMacaddr, value.TypeMacaddr8:
			return kind == reflect.TypeFor[net.HardwareAddr]()
		}
		return kind.Elem().Kind() != reflect.Uint8
	case reflect.Array:
		return kind.Elem().Kind() != reflect.Uint8 || kind.Len() == 16 && kind != reflect.TypeFor[stduuid.UUID]()
	case reflect.Struct:
		return !kind.ConvertibleTo(reflect.TypeFor[time.Time]())
	}
	return kind.Kind() == reflect.Map
}
