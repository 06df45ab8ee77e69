package sqldriver

import (
	"database/sql/driver"
	"math"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/bindings/go/internal/value"
)

var (
	_ driver.RowsColumnTypeDatabaseTypeName = (*Rows)(nil)
	_ driver.RowsColumnTypeScanType         = (*Rows)(nil)
	_ driver.RowsColumnTypeLength           = (*Rows)(nil)
	_ driver.RowsColumnTypePrecisionScale   = (*Rows)(nil)
	_ driver.RowsColumnTypeNullable         = (*Rows)(nil)
)

// declared returns the server's number for the type of a column, and its modifier. The number is 0 with dqlite.
func (r *Rows) declared(index int) (number uint32, modifier int64) {
	if index < 0 || index >= len(r.rows.Columns()) {
		return 0, -1
	}
	return r.rows.Type(index), int64(r.rows.Declaration(index).Modifier)
}

// kind returns the type of a column: that of its value in the next row, or in the row that was read last, or
// otherwise the type that the server declares. It returns false if none is known.
func (r *Rows) kind(index int) (value.Kind, bool) {
	kinds, declared := r.rows.Kinds(), r.rows.Declared()
	if index < 0 || index >= len(declared) {
		return value.Null, false
	}
	if index < len(kinds) && r.typeName != nil {
		return r.legacyKind(index, kinds[index]), true
	}
	if index < len(kinds) && kinds[index] != value.Null {
		return kinds[index], true
	}
	return declared[index], index < len(kinds) || declared[index] != value.Null
}

// ColumnTypeDatabaseTypeName returns PostgreSQL's name for the type in upper case, such as INT8, or _TEXT for an array.
// On the engine it is the declared type of the column. For an expression, on other builds of dqlite and for go-dqlite's API,
// it is the type of the value in the next row, or in the row that was read last, and empty if there is no row.
func (r *Rows) ColumnTypeDatabaseTypeName(index int) string {
	number, _ := r.declared(index)
	if number != 0 {
		name := strings.ToUpper(r.rows.Declaration(index).Name)
		switch {
		case name == "":
			return strconv.FormatUint(uint64(number), 10)
		case strings.HasSuffix(name, "[]"):
			return "_" + strings.TrimSuffix(name, "[]")
		}
		return name
	}
	if declared, _ := r.declaredType(index); declared != "" && r.typeName == nil {
		return declared
	}
	kind, known := r.kind(index)
	if !known {
		return ""
	}
	if column := (value.Value{Kind: kind, Type: number}); column.IsArray() {
		kind = value.Text
	}
	if r.typeName != nil {
		return r.typeName(kind)
	}
	return kind.String()
}

// ColumnTypeScanType returns the Go type that suits the column's values best; see ColumnTypeDatabaseTypeName. It is pgx's,
// except where that would lose something: a numeric is a string, with all its digits, and JSON and arrays are bytes, which
// can be NULL. On the engine it follows from the declared type, as in go-sqlite3, unless a value does not fit that.
func (r *Rows) ColumnTypeScanType(index int) reflect.Type {
	if declared, ok := r.declaredType(index); ok {
		if r.isAsStored && (isTime(declared) || strings.EqualFold(declared, "BOOLEAN")) {
			declared = ""
		}
		return r.scanTypeOf(index, declared)
	}
	switch number, _ := r.declared(index); {
	case number == value.TypeInt2:
		return reflect.TypeOf(int16(0))
	case number == value.TypeInt4:
		return reflect.TypeOf(int32(0))
	case number == value.TypeFloat4:
		return reflect.TypeOf(float32(0))
	}
	kind, _ := r.kind(index)
	switch kind {
	case value.Bool:
		return reflect.TypeOf(false)
	case value.Int:
		return reflect.TypeOf(int64(0))
	case value.Float:
		return reflect.TypeOf(float64(0))
	case value.Text, value.Decimal, value.UUID:
		return reflect.TypeOf("")
	case value.Blob, value.JSON:
		return reflect.TypeOf([]byte(nil))
	case value.Timestamp, value.Date:
		return reflect.TypeOf(time.Time{})
	}
	return reflect.TypeOf((*interface{})(nil)).Elem()
}

// ColumnTypeNullable returns false for ok: it is not known whether the column can be NULL.
func (r *Rows) ColumnTypeNullable(int) (nullable, ok bool) { return false, false }

// modifierBase is what PostgreSQL adds to the modifiers of strings and of numeric (VARHDRSZ in its c.h).
const modifierBase = 4

// ColumnTypeLength returns the greatest length of a PostgreSQL string of characters, bytes or bits, or math.MaxInt64 if
// none is declared.
func (r *Rows) ColumnTypeLength(index int) (length int64, ok bool) {
	number, length := r.declared(index)
	if number == value.TypeVarchar || number == value.TypeBpchar {
		length -= modifierBase
	} else if number != value.TypeText && number != value.TypeBytea && number != value.TypeVarbit {
		return 0, false
	}
	if length <= 0 {
		length = math.MaxInt64
	}
	return length, true
}

// ColumnTypePrecisionScale returns the digits that a PostgreSQL numeric is declared with. For a time or an interval, the
// scale is the number of digits in a fraction of a second.
func (r *Rows) ColumnTypePrecisionScale(index int) (precision, scale int64, ok bool) {
	switch number, modifier := r.declared(index); number {
	case value.TypeNumeric:
		if digits := modifier - modifierBase; digits >= 0 {
			// The scale has 11 bits, with a sign (make_numeric_typmod in PostgreSQL's numeric.c).
			return digits >> 16, digits << 53 >> 53, true
		}
	case value.TypeTime, value.TypeTimetz, value.TypeTimestamp, value.TypeTimestamptz, value.TypeInterval:
		// The upper half has the fields of an interval.
		if scale = int64(int16(modifier)); scale < 0 {
			scale = 6
		}
		return 0, scale, true
	}
	return 0, 0, false
}
