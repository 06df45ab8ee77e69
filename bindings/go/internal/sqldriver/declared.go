package sqldriver

import (
	"database/sql"
	"database/sql/driver"
	"reflect"
	"strings"

	"github.com/quorate/quorate/bindings/go/internal/capi"
	"github.com/quorate/quorate/bindings/go/internal/value"
)

// declaredType returns SQLite's declared type of a column, and false if the server has not sent it.
func (r *Rows) declaredType(index int) (string, bool) {
	if index < 0 || index >= len(r.rows.Columns()) {
		return "", false
	}
	declaration := r.rows.Declaration(index)
	if !declaration.OfSQLite {
		return "", false
	}
	return declaration.Name, true
}

func isTime(declared string) bool {
	return strings.EqualFold(declared, "DATETIME") || strings.EqualFold(declared, "TIMESTAMP") || strings.EqualFold(declared, "DATE")
}

// scanTypeOf returns a type that takes the values which belong into a column of this declared type, and NULL. The order is
// that of SQLite's rules for affinity (https://sqlite.org/datatype3.html).
func scanTypeOf(declared string) reflect.Type {
	upper := strings.ToUpper(declared)
	has := func(parts ...string) bool {
		for _, part := range parts {
			if strings.Contains(upper, part) {
				return true
			}
		}
		return false
	}
	switch {
	case has("INT"):
		return reflect.TypeOf(sql.NullInt64{})
	case has("CHAR", "CLOB", "TEXT"):
		return reflect.TypeOf(sql.NullString{})
	case has("BLOB"):
		return reflect.TypeOf([]byte(nil))
	case has("REAL", "FLOA", "DOUB", "NUMERIC", "DECIMAL"):
		return reflect.TypeOf(sql.NullFloat64{})
	case isTime(upper):
		return reflect.TypeOf(sql.NullTime{})
	case upper == "BOOLEAN":
		return reflect.TypeOf(sql.NullBool{})
	}
	return reflect.TypeOf((*interface{})(nil)).Elem()
}

// isLegacyBoolean reports whether go-dqlite returns each integer and NULL of a column as a bool.
func (r *Rows) isLegacyBoolean(index int) bool {
	declared, _ := r.declaredType(index)
	return r.typeName != nil && strings.EqualFold(declared, "BOOLEAN")
}

// legacyValue returns what a program for go-dqlite has always got in place of a stored value, if that is another one. It
// may scan a NULL into a bool.
func (r *Rows) legacyValue(column int, cell *capi.Cell) (driver.Value, bool) {
	switch kind := cell.Kind(); kind {
	case value.Null, value.Int:
		if r.isLegacyBoolean(column) {
			return kind == value.Int && cell.Int() != 0, true
		}
	case value.Text:
		if declared, _ := r.declaredType(column); isTime(declared) {
			found, err := fromValue(r.rows.Value(column))
			return nil, err == nil && found == ""
		}
	}
	return nil, false
}
