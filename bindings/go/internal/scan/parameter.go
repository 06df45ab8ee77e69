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
// slices become JSON, except for structs that define their own text (encoding.TextMarshaler).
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

func fromValuer(arg driver.Valuer) (value.Value, error) {
	// A nil pointer whose method has a value receiver would panic.
	if p := reflect.ValueOf(arg); p.Kind() == reflect.Ptr && p.IsNil() {
		if method, ok := p.Type().Elem().MethodByName("Value"); ok && method.Type.NumIn() == 1 {
			return value.Value{}, nil
		}
	}
	given, err := arg.Value()
	if err != nil {
		return value.Value{}, fmt.Errorf("%T.Value: %w", arg, err)
	}
	if _, again := given.(driver.Valuer); again {
		return value.Value{}, fmt.Errorf("%T.Value returned a %T, which is itself a driver.Valuer", arg, given)
	}
	return FromGo(given)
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
		if v.Elem().Kind() == reflect.Struct {
			if encoded, ok, err := encoded(arg); ok {
				return encoded, err
			}
		}
		return FromGo(v.Elem().Interface())
	case reflect.Bool:
		return fromEnumeration(arg, value.FromBool(v.Bool())), nil
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		return fromEnumeration(arg, value.FromInt(v.Int())), nil
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64, reflect.Uintptr:
		if v.Uint() > math.MaxInt64 {
			return value.Value{Kind: value.Decimal, Bytes: strconv.AppendUint(nil, v.Uint(), 10)}, nil
		}
		return fromEnumeration(arg, value.FromInt(int64(v.Uint()))), nil
	case reflect.Float32, reflect.Float64:
		return fromEnumeration(arg, value.FromFloat(v.Float())), nil
	case reflect.String:
		return value.FromText(v.String()), nil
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
		return fromList(v)
	case reflect.Array:
		if v.Len() == 16 && v.Type().Elem().Kind() == reflect.Uint8 {
			id := value.Value{Kind: value.UUID}
			reflect.Copy(reflect.ValueOf(id.UUID[:]), v)
			return id, nil
		}
		return fromList(v)
	case reflect.Map:
		if v.IsNil() {
			return value.Value{}, nil
		}
		return toJSON(arg)
	case reflect.Struct:
		if encoded, ok, err := encoded(arg); ok {
			return encoded, err
		}
		if timeType := reflect.TypeOf(time.Time{}); v.Type().ConvertibleTo(timeType) {
			return value.FromTime(v.Convert(timeType).Interface().(time.Time)), nil
		}
		return toJSON(arg)
	}
	return value.Value{}, fmt.Errorf("a %T cannot be a parameter", arg)
}

// encoded returns the value of an argument that defines its own form.
func encoded(arg any) (v value.Value, ok bool, err error) {
	switch arg := arg.(type) {
	case *time.Time:
		return value.FromTime(*arg), true, nil
	case json.Marshaler:
		v, err = toJSON(arg)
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
