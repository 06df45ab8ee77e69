package scan

import (
	"database/sql/driver"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/quorate/quorate/bindings/go/internal/value"
)

// Values behind a pointer, an sql.Null or a driver.Valuer.

// mostWrappers ends a chain of wrappers that leads back to itself.
const mostWrappers = 32

// isNull reports whether a type is an sql.Null[T], of any T.
func isNull(kind reflect.Type) bool {
	return kind.PkgPath() == "database/sql" && strings.HasPrefix(kind.Name(), "Null[")
}

// NullParts returns pointers to the fields of the sql.Null[T] that dst points to, or nil for anything else.
func NullParts(dst any) (inner any, valid *bool) {
	v := reflect.Indirect(reflect.ValueOf(dst))
	if !v.CanAddr() || !isNull(v.Type()) {
		return nil, nil
	}
	return v.FieldByName("V").Addr().Interface(), v.FieldByName("Valid").Addr().Interface().(*bool)
}

// Unwrap returns the value behind all wrappers, or nil for NULL. It keeps the last pointer, which may have methods.
func Unwrap(arg any) (any, error) {
	for i := 0; i < mostWrappers; i++ {
		v := reflect.ValueOf(arg)
		inner := reflect.Indirect(v)
		valuer, isValuer := arg.(driver.Valuer)
		switch {
		// A method with a value receiver would panic for a nil pointer.
		case !inner.IsValid() && (!isValuer || v.Type().Elem().Implements(valuerType)):
			return nil, nil
		case inner.Kind() == reflect.Ptr || inner.Kind() == reflect.Interface:
			arg = inner.Interface()
		case !isValuer:
			return arg, nil
		// Its method Value would make a bare number of a time.Duration.
		case inner.IsValid() && isNull(inner.Type()):
			if !inner.FieldByName("Valid").Bool() {
				return nil, nil
			}
			arg = inner.FieldByName("V").Interface()
		default:
			var err error
			if arg, err = valuer.Value(); err != nil {
				return nil, err
			}
		}
	}
	return nil, fmt.Errorf("a %T is wrapped more than %d times", arg, mostWrappers)
}

func fromValuer(arg driver.Valuer) (value.Value, error) {
	inner, err := Unwrap(arg)
	if err != nil {
		return value.Value{}, fmt.Errorf("%T.Value: %w", arg, err)
	}
	outer := reflect.Indirect(reflect.ValueOf(arg))
	v, err := FromGo(inner)
	if err != nil || !outer.IsValid() {
		return v, err
	}
	switch {
	case outer.Kind() == reflect.Int64 && v.Kind == value.Int && v.ForType == nil:
		return withoutUnit(arg, v), nil
	case v.Kind == value.Timestamp && pgxName(outer.Type()) == "Date":
		return except(v, func(number uint32) bool { return number == value.TypeDate }, func(uint32) (value.Value, error) {
			year, month, day := v.Time.Date()
			return value.FromTime(time.Date(year, month, day, 0, 0, 0, 0, time.UTC)), nil
		}), nil
	case isNull(outer.Type()) && (v.ForType != nil || v.Kind == value.JSON):
		// With pgx, these types receive the bytes or the number that database/sql makes of the value.
		if basic, err := driver.DefaultParameterConverter.ConvertValue(inner); err == nil {
			_, isBlob := basic.([]byte)
			takesBasic := func(number uint32) bool {
				return isBlob && (number == value.TypeBytea || number == value.TypeUUID) || isJSON(number) && v.Kind != value.Text
			}
			converted, err := FromGo(basic)
			return except(v, takesBasic, func(uint32) (value.Value, error) { return converted, nil }), err
		}
	}
	return v, nil
}

// withoutUnit refuses an int64 of a named type for an interval if it looks like a time.Duration of whole milliseconds.
// Go does not tell whether the type was declared as one, and the server would take its nanoseconds for seconds.
func withoutUnit(arg any, v value.Value) value.Value {
	if v.Int == 0 || v.Int%int64(time.Millisecond) != 0 {
		return v
	}
	return except(v, func(number uint32) bool { return number == value.TypeInterval }, func(uint32) (value.Value, error) {
		return value.Value{}, fmt.Errorf("a %T has no unit: convert it to a time.Duration for an interval", arg)
	})
}
