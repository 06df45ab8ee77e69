package sqldriver

import (
	"database/sql/driver"
	"reflect"
	"time"

	"github.com/quorate/quorate/bindings/go/internal/capi"
	"github.com/quorate/quorate/bindings/go/internal/scan"
	"github.com/quorate/quorate/bindings/go/internal/value"
)

func named(args []driver.Value) []driver.NamedValue {
	out := make([]driver.NamedValue, len(args))
	for i, arg := range args {
		out[i] = driver.NamedValue{Ordinal: i + 1, Value: arg}
	}
	return out
}

func (c *Conn) toValues(args []driver.NamedValue) ([]value.Value, error) {
	if len(args) == 0 {
		return nil, nil
	}
	out := make([]value.Value, len(args))
	for i, arg := range args {
		switch v := arg.Value.(type) {
		case nil:
		case int64:
			out[i] = value.FromInt(v)
		case float64:
			out[i] = value.FromFloat(v)
		case bool:
			out[i] = value.FromBool(v)
		case []byte:
			out[i] = value.FromBytes(v)
			if v == nil && c.variant.NilIsBlob {
				out[i].Kind = value.Blob
			}
		case string:
			out[i] = value.FromText(v)
		case time.Time:
			out[i] = value.FromTime(v)
		case value.Value:
			out[i] = v
		case [16]byte:
			out[i] = value.Value{Kind: value.UUID, UUID: v}
		default:
			return nil, capi.Errorf(capi.KindMisuse, "parameter %d has the unsupported type %T", arg.Ordinal, v)
		}
		out[i].Name = arg.Name
	}
	return out, nil
}

// forDqlite converts an argument as database/sql does. It also accepts a uuid, and any wrapper around what it accepts.
func forDqlite(arg interface{}) (driver.Value, error) {
	arg, err := scan.Unwrap(arg)
	if err != nil {
		return nil, err
	}
	converted, err := driver.DefaultParameterConverter.ConvertValue(arg)
	if err != nil {
		if id, ok := uuid(arg); ok {
			return id, nil
		}
	}
	return converted, err
}

// uuid returns a value of 16 bytes, whatever its type is called.
func uuid(arg interface{}) (id [16]byte, ok bool) {
	v := reflect.Indirect(reflect.ValueOf(arg))
	if v.Kind() != reflect.Array || v.Len() != len(id) || v.Type().Elem() != reflect.TypeOf(byte(0)) {
		return id, false
	}
	reflect.Copy(reflect.ValueOf(id[:]), v)
	return id, true
}

// fromValue returns a value that stays valid: bytes are copied. Arrays have PostgreSQL's text form, which pq.Array
// and others parse.
func fromValue(v *value.Value) (driver.Value, error) {
	switch v.Kind {
	case value.Bool:
		return v.Int != 0, nil
	case value.Int:
		return v.Int, nil
	case value.Float:
		return v.Float, nil
	case value.Text, value.Decimal:
		if v.Type == value.TypeXML {
			return append([]byte{}, v.Bytes...), nil
		}
		return string(v.Bytes), nil
	case value.JSON:
		if v.IsArray() {
			text, err := scan.ArrayText(*v)
			return string(text), err
		}
		return append([]byte{}, v.Bytes...), nil
	case value.Blob:
		return append([]byte{}, v.Bytes...), nil
	case value.Timestamp:
		return v.Time, nil
	case value.Date:
		return v.Day(), nil
	case value.UUID:
		text, _ := scan.Text(*v)
		return text, nil
	}
	return nil, nil
}
