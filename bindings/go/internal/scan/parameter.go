package scan

import (
	"database/sql/driver"
	"encoding"
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"net"
	"net/netip"
	"reflect"
	"strconv"
	"time"

	"github.com/quorate/quorate/bindings/go/internal/value"
)

// FromGo returns a parameter as a value. Bytes are shared with arg, not copied.
//
// nil and nil pointers become NULL, and other pointers the value they point to. The method of a driver.Valuer is
// called. A *big.Int becomes a decimal number, and a [16]byte, whatever its type is called, a uuid. Structs, maps and
// slices become JSON, except for structs that define their own text (encoding.TextMarshaler); see also withText.
func FromGo(arg any) (value.Value, error) {
	switch arg := arg.(type) {
	case nil:
		return value.Value{}, nil
	case bool:
		return value.FromBool(arg), nil
	case int:
		return value.FromInt(int64(arg)), nil
	case int64:
		return value.FromInt(arg), nil
	case int32:
		return value.FromInt(int64(arg)), nil
	case float64:
		return value.FromFloat(arg), nil
	case string:
		return value.FromText(arg), nil
	case []byte:
		return value.FromBytes(arg), nil
	case time.Time:
		return value.FromTime(arg), nil
	case time.Duration:
		return FromDuration(arg), nil
	case net.HardwareAddr:
		return fromHardware(arg), nil
	case [16]byte:
		return value.Value{Kind: value.UUID, UUID: arg}, nil
	case json.RawMessage:
		if arg == nil {
			return value.Value{}, nil
		}
		return value.Value{Kind: value.JSON, Bytes: arg}, nil
	case driver.Valuer:
		return fromValuer(arg)
	}
	return fromReflect(arg)
}

func fromReflect(arg any) (value.Value, error) {
	v := reflect.ValueOf(arg)
	switch v.Kind() {
	case reflect.Ptr:
		if v.IsNil() {
			return value.Value{}, nil
		}
		if number, ok := arg.(*big.Int); ok {
			return value.Value{Kind: value.Decimal, Bytes: number.Append(nil, 10)}, nil
		}
		if v.Elem().Kind() == reflect.Struct && !v.Type().Elem().Implements(valuerType) {
			return fromStruct(arg)
		}
		return FromGo(v.Elem().Interface())
	case reflect.Bool:
		return fromEnumeration(arg, value.FromBool(v.Bool())), nil
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32:
		return fromEnumeration(arg, value.FromInt(v.Int())), nil
	case reflect.Int64:
		return withoutUnit(arg, fromEnumeration(arg, value.FromInt(v.Int()))), nil
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64, reflect.Uintptr:
		if v.Uint() > math.MaxInt64 {
			return value.Value{Kind: value.Decimal, Bytes: strconv.AppendUint(nil, v.Uint(), 10)}, nil
		}
		return fromEnumeration(arg, value.FromInt(int64(v.Uint()))), nil
	case reflect.Float32, reflect.Float64:
		return fromEnumeration(arg, value.FromFloat(v.Float())), nil
	case reflect.String:
		return withOwnJSON(arg, value.FromText(v.String())), nil
	case reflect.Slice:
		if v.IsNil() {
			return value.Value{}, nil
		}
		if v.Type().Elem().Kind() == reflect.Uint8 {
			if encoded, ok, err := encoded(arg); ok {
				return encoded, err
			}
			return value.FromBytes(v.Bytes()), nil
		}
		whole, err := fromList(v)
		return withText(v, whole, err)
	case reflect.Array:
		if v.Len() == 16 && v.Type().Elem().Kind() == reflect.Uint8 {
			id := value.Value{Kind: value.UUID}
			reflect.Copy(reflect.ValueOf(id.UUID[:]), v)
			return id, nil
		}
		whole, err := fromList(v)
		return withText(v, whole, err)
	case reflect.Map:
		if v.IsNil() {
			return value.Value{}, nil
		}
		whole, err := toJSON(arg)
		return withText(v, whole, err)
	case reflect.Struct:
		// Only the methods can tell what such a struct holds, and they may be those of its pointer, as with a big.Int.
		if kind := v.Type(); isEncoded(reflect.PointerTo(kind)) && isOpaque(kind) && !kind.ConvertibleTo(timeType) {
			return fromReflect(pointerTo(v))
		}
		return fromStruct(arg)
	}
	return value.Value{}, fmt.Errorf("a %T cannot be a parameter", arg)
}

// fromStruct returns a struct, or a pointer to one that is not nil.
func fromStruct(arg any) (value.Value, error) {
	if encoded, ok, err := encoded(arg); ok {
		return encoded, err
	}
	v := reflect.Indirect(reflect.ValueOf(arg))
	if v.Type().ConvertibleTo(timeType) {
		return value.FromTime(v.Convert(timeType).Interface().(time.Time)), nil
	}
	switch pgxName(v.Type()) {
	case "Range":
		return fromPgx(v, writeRange), nil
	case "Array":
		return fromPgx(v, writeArray), nil
	}
	whole, err := toJSON(v.Interface())
	whole, err = withText(v, whole, err)
	return withXML(v, whole), err
}

// encoded returns the value of an argument that defines its own form.
func encoded(arg any) (v value.Value, ok bool, err error) {
	switch arg := arg.(type) {
	case *time.Time:
		return value.FromTime(*arg), true, nil
	case json.Marshaler:
		v, err = toJSON(arg)
		if err == nil {
			v, err = withText(reflect.Indirect(reflect.ValueOf(arg)), v, nil)
		}
		return v, true, err
	case *net.IPNet:
		v, err = fromNetwork(*arg)
		return v, true, err
	case net.IPNet:
		v, err = fromNetwork(arg)
		return v, true, err
	case encoding.TextMarshaler:
		text, err := arg.MarshalText()
		if err != nil {
			return value.Value{}, true, fmt.Errorf("%T.MarshalText: %w", arg, err)
		}
		// The argument may use the same memory for its next text.
		v := value.Value{Kind: value.Text, Bytes: append([]byte{}, text...)}
		switch arg.(type) {
		case net.IP, netip.Addr, *netip.Addr, netip.AddrPort, *netip.AddrPort, netip.Prefix, *netip.Prefix:
			v = fromAddress(arg, v)
		default:
			v = withOwnJSON(arg, v)
		}
		return v, true, nil
	}
	return value.Value{}, false, nil
}

func toJSON(arg any) (value.Value, error) {
	text, err := json.Marshal(arg)
	if err != nil {
		return value.Value{}, fmt.Errorf("a %T cannot be written as JSON: %w", arg, err)
	}
	return value.Value{Kind: value.JSON, Bytes: text}, nil
}
