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

// mostExact is the integer up to which a float64 holds each one.
const mostExact = 1 << 53

// scanTypeOf returns a type that takes the values which belong into a column of this declared type, and NULL. The order is
// that of SQLite's rules for affinity (https://sqlite.org/datatype3.html). But any column may have any value, so the rows decide.
func (r *Rows) scanTypeOf(index int, declared string) reflect.Type {
	anything := reflect.TypeOf((*interface{})(nil)).Elem()
	holding := func(example interface{}, one, other value.Kind) reflect.Type {
		fits := func(cell *capi.Cell) bool {
			kind := cell.Kind()
			isRounded := one == value.Float && kind == value.Int && (cell.Int() > mostExact || cell.Int() < -mostExact)
			return (kind == value.Null || kind == one || kind == other) && !isRounded
		}
		// Of the values that are not seen, only an integer for a float would be scanned without an error.
		if all, isWhole := r.rows.LookAhead(index, fits); all && (isWhole || one != value.Float || other != value.Int) {
			return reflect.TypeOf(example)
		}
		return anything
	}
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
		return holding(sql.NullInt64{}, value.Int, value.Int)
	case has("CHAR", "CLOB", "TEXT"):
		return reflect.TypeOf(sql.NullString{})
	case has("BLOB"):
		return holding([]byte(nil), value.Blob, value.Text)
	case has("REAL", "FLOA", "DOUB"):
		return holding(sql.NullFloat64{}, value.Float, value.Float)
	case has("NUMERIC", "DECIMAL"):
		return holding(sql.NullFloat64{}, value.Float, value.Int)
	case isTime(upper):
		return holding(sql.NullTime{}, value.Timestamp, value.Timestamp)
	case upper == "BOOLEAN":
		return holding(sql.NullBool{}, value.Bool, value.Int)
	}
	return anything
}

// convertingType returns the declared type of a column, unless that must not change its values.
func (r *Rows) convertingType(index int) string {
	if r.isAsStored {
		return ""
	}
	declared, _ := r.declaredType(index)
	return declared
}

// isBoolean reports whether each integer of a column is a bool, as in go-sqlite3 and go-dqlite.
func (r *Rows) isBoolean(index int) bool {
	declared := r.convertingType(index)
	return len(declared) == len("BOOLEAN") && strings.EqualFold(declared, "BOOLEAN")
}

// legacyKind returns the type that go-dqlite reports for a stored value. Its protocol lets the declared type decide.
func (r *Rows) legacyKind(index int, stored value.Kind) value.Kind {
	switch {
	case (stored == value.Null || stored == value.Int) && r.isBoolean(index):
		return value.Bool
	case (stored == value.Null || stored == value.Text) && isTime(r.convertingType(index)):
		return value.Timestamp
	}
	return stored
}

// legacyValue returns what go-dqlite has in place of a stored value, if that is another one: false for a NULL of a BOOLEAN
// column, which programs scan into a bool, and nil for an empty time.
func (r *Rows) legacyValue(column int, cell *capi.Cell) (driver.Value, bool) {
	switch cell.Kind() {
	case value.Null:
		return false, r.isBoolean(column)
	case value.Text:
		return nil, len(cell.Bytes()) == 0 && r.legacyKind(column, value.Text) == value.Timestamp
	}
	return nil, false
}
