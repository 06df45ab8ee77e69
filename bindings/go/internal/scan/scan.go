// Package scan converts values to the types that a Go program asks for, and a program's parameters to values.
//
// The types are those that pgx accepts and returns. A conversion that pgx refuses is refused here, too, except to
// text: a number, a boolean or a time may be read as a string, as database/sql allows.
package scan

import (
	"database/sql"
	"encoding"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"net"
	"reflect"
	"time"

	"github.com/quorate/quorate/bindings/go/internal/value"
)

// Scan stores v in the variable that dst points to. Afterwards this shares no memory with v, nor with its previous
// value. If dst is nil, Scan skips the value.
//
// A pointer to a pointer stores NULL as nil; other types that cannot hold NULL refuse it. A type that is too small
// for an integer refuses it. JSON is decoded by encoding/json, except into a string or a []byte.
func Scan(dst any, v value.Value) error {
	switch dst := dst.(type) {
	case nil:
		return nil
	case sql.Scanner:
		if p := reflect.ValueOf(dst); p.Kind() != reflect.Ptr || !p.IsNil() {
			return scanScanner(dst, v)
		}
	case *any:
		if dst != nil {
			return scanAny(dst, v)
		}
	case *[]byte:
		if dst != nil {
			return scanBytes(dst, v)
		}
	case *string:
		if dst != nil {
			return scanText(dst, v)
		}
	case *int64:
		if dst != nil && v.Kind != value.JSON {
			return scanInt(v, dst)
		}
	case *int:
		if dst != nil && v.Kind != value.JSON {
			return scanInt(v, dst)
		}
	case *int32:
		if dst != nil && v.Kind != value.JSON {
			return scanInt(v, dst)
		}
	case *time.Time:
		if dst != nil && v.Kind != value.JSON {
			return scanTime(dst, v)
		}
	case *[16]byte:
		if dst != nil && v.Kind != value.JSON {
			return scanUUID(dst, v)
		}
	case *time.Duration:
		if dst != nil && v.Type == value.TypeInterval && v.Kind == value.Text {
			return scanInterval(dst, v)
		}
	case *net.HardwareAddr:
		if address, ok := parseHardware(v); ok && dst != nil {
			*dst = address
			return nil
		}
	case *net.IP:
		// A blob may also hold the text of an address.
		if dst != nil && v.Kind == value.Blob && net.ParseIP(string(v.Bytes)) == nil {
			*dst = append(net.IP{}, v.Bytes...)
			return nil
		}
	}
	return scanReflect(dst, v)
}

// scanScanner passes v to a Scanner. The methods Scan of pgx's numbers take only their own kind of number, or a text, while
// pgx itself gives them any number that fits.
func scanScanner(dst sql.Scanner, v value.Value) error {
	err := dst.Scan(forScanner(v))
	if err != nil {
		// An sql.Null knows only the conversions of database/sql.
		if inner, valid := NullParts(dst); inner != nil {
			if _, scans := inner.(sql.Scanner); !scans && Scan(inner, v) == nil {
				*valid = true
				return nil
			}
		}
	}
	if err == nil || v.Kind != value.Int && v.Kind != value.Float {
		return err
	}
	kind := reflect.TypeOf(dst)
	if kind.Kind() != reflect.Ptr {
		return err
	}
	switch pgxName(kind.Elem()) {
	case "Float4", "Float8", "Numeric", "Int2", "Int4", "Int8", "Text":
		if text, ok := Text(v); ok && dst.Scan(text) == nil {
			return nil
		}
	}
	return err
}

// scanReflect handles named types and those that are requested rarely.
func scanReflect(dst any, v value.Value) error {
	pointer := reflect.ValueOf(dst)
	if pointer.Kind() != reflect.Ptr {
		return fmt.Errorf("cannot scan into %T, which is not a pointer", dst)
	}
	if pointer.IsNil() {
		return fmt.Errorf("cannot scan into %T, which is nil", dst)
	}
	target := pointer.Elem()
	switch target.Kind() {
	case reflect.Ptr:
		return scanPointer(target, v)
	case reflect.Interface:
		return scanInterface(target, v)
	case reflect.Struct:
		if scanned, err := scanPgx(target, v); scanned {
			return err
		}
	}
	if v.Kind == value.Null {
		switch target.Kind() {
		case reflect.Map, reflect.Slice:
			target.Set(reflect.Zero(target.Type()))
			return nil
		}
		if scanNoAddress(dst, v) {
			return nil
		}
		return refuse(dst, v)
	}
	if v.Kind == value.JSON {
		if v.IsArray() {
			return scanArray(dst, target, v)
		}
		return scanJSON(dst, target, v)
	}
	if v.Type == value.TypeInet || v.Type == value.TypeCIDR {
		if scanned, err := scanAddress(dst, v); scanned {
			return err
		}
	}
	if parser, ok := dst.(encoding.TextUnmarshaler); ok {
		if text, ok := Text(v); ok {
			forget(dst, target)
			return parser.UnmarshalText([]byte(text))
		}
	}
	switch target.Kind() {
	case reflect.Struct:
		if v.Type == value.TypeXML {
			target.Set(reflect.Zero(target.Type()))
			return xml.Unmarshal(v.Bytes, dst)
		}
	case reflect.Bool:
		if v.Kind == value.Bool {
			target.SetBool(v.Int != 0)
			return nil
		}
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		number, err := integer(dst, v)
		if err != nil {
			return err
		}
		if target.OverflowInt(number) {
			return tooLarge(dst, v)
		}
		target.SetInt(number)
		return nil
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64, reflect.Uintptr:
		number, err := unsigned(dst, v)
		if err != nil {
			return err
		}
		if target.OverflowUint(number) {
			return tooLarge(dst, v)
		}
		target.SetUint(number)
		return nil
	case reflect.Float32, reflect.Float64:
		number, err := float(dst, v, target.Type().Bits())
		if err != nil {
			return err
		}
		target.SetFloat(number)
		return nil
	case reflect.String:
		if text, ok := Text(v); ok {
			target.SetString(text)
			return nil
		}
	case reflect.Array:
		if target.Len() == 16 && target.Type().Elem().Kind() == reflect.Uint8 {
			var id [16]byte
			if err := scanUUID(&id, v); err != nil {
				return refuse(dst, v)
			}
			reflect.Copy(target, reflect.ValueOf(id[:]))
			return nil
		}
	case reflect.Slice:
		if target.Type().Elem().Kind() == reflect.Uint8 {
			var bytes []byte
			err := scanBytes(&bytes, v)
			target.SetBytes(bytes)
			return err
		}
	}
	if target.Type().ConvertibleTo(timeType) {
		var moment time.Time
		if err := scanTime(&moment, v); err != nil {
			return refuse(dst, v)
		}
		target.Set(reflect.ValueOf(moment).Convert(target.Type()))
		return nil
	}
	return refuse(dst, v)
}

// scanPointer makes a pointer point to a new value, or sets it to nil for NULL. The pointer and its old value are
// unchanged if the value cannot be stored.
func scanPointer(target reflect.Value, v value.Value) error {
	if v.Kind == value.Null || v.Kind == value.JSON && string(v.Bytes) == "null" {
		target.Set(reflect.Zero(target.Type()))
		return nil
	}
	fresh := reflect.New(target.Type().Elem())
	if err := Scan(fresh.Interface(), v); err != nil {
		return err
	}
	target.Set(fresh)
	return nil
}

func scanInterface(target reflect.Value, v value.Value) error {
	natural, err := Natural(v)
	if err != nil {
		return err
	}
	if natural == nil {
		target.Set(reflect.Zero(target.Type()))
		return nil
	}
	given := reflect.ValueOf(natural)
	if !given.Type().AssignableTo(target.Type()) {
		return refuse(target.Addr().Interface(), v)
	}
	target.Set(given)
	return nil
}

func scanAny(dst *any, v value.Value) error {
	natural, err := Natural(v)
	if err == nil {
		*dst = natural
	}
	return err
}

func scanText(dst *string, v value.Value) error {
	text, ok := Text(v)
	if !ok {
		return refuse(dst, v)
	}
	*dst = text
	return nil
}

func scanBytes(dst *[]byte, v value.Value) error {
	switch v.Kind {
	case value.Null:
		*dst = nil
	case value.Text, value.Blob, value.Decimal, value.JSON:
		*dst = append([]byte{}, v.Bytes...)
	case value.UUID:
		*dst = append([]byte{}, v.UUID[:]...)
	case value.Int, value.Float:
		text, _ := Text(v)
		*dst = []byte(text)
	default:
		return refuse(dst, v)
	}
	return nil
}

func scanTime(dst *time.Time, v value.Value) error {
	switch v.Kind {
	case value.Timestamp:
		*dst = v.Time
	case value.Date:
		*dst = v.Day()
	default:
		return refuse(dst, v)
	}
	return nil
}

func scanUUID(dst *[16]byte, v value.Value) error {
	switch v.Kind {
	case value.UUID:
		*dst = v.UUID
		return nil
	case value.Text:
		id, ok := parseUUID(string(v.Bytes))
		if !ok {
			return fmt.Errorf("cannot scan a TEXT that is no uuid into %T", dst)
		}
		*dst = id
		return nil
	case value.Blob:
		if len(v.Bytes) == len(dst) {
			copy(dst[:], v.Bytes)
			return nil
		}
	}
	return refuse(dst, v)
}

// scanJSON decodes a document into a new value. So nothing of the previous value remains, and copies of that share no
// map and no array with the new one.
func scanJSON(dst any, target reflect.Value, v value.Value) error {
	fresh := reflect.New(target.Type())
	if err := json.Unmarshal(v.Bytes, fresh.Interface()); err != nil {
		if _, decodes := dst.(json.Unmarshaler); decodes {
			return err
		}
		// String and byte slice types other than string and []byte receive the document itself if it is not a text.
		switch {
		case target.Kind() == reflect.String:
			target.SetString(string(v.Bytes))
			return nil
		case target.Kind() == reflect.Slice && target.Type().Elem().Kind() == reflect.Uint8:
			target.SetBytes(append([]byte{}, v.Bytes...))
			return nil
		}
		return err
	}
	target.Set(fresh.Elem())
	return nil
}

// errNull is the error of a type that cannot hold NULL.
var errNull = errors.New("cannot scan NULL")

func refuse(dst any, v value.Value) error {
	if v.Kind == value.Null {
		return fmt.Errorf("%w into %T: scan into a pointer to a pointer, or into an sql.Null type", errNull, dst)
	}
	return fmt.Errorf("cannot scan %v into %T", v.Kind, dst)
}

func tooLarge(dst any, v value.Value) error {
	text, _ := Text(v)
	return fmt.Errorf("cannot scan %s into %T: it is out of range", text, dst)
}
