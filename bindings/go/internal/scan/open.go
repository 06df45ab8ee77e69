package scan

import (
	"bytes"
	"database/sql/driver"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"reflect"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/quorate/quorate/bindings/go/internal/value"
)

// Parameters whose form depends on the type that the server gives them.

// FromDuration returns a duration as an interval, as a text such as 1m30s, or as nanoseconds if the parameter is a
// number.
func FromDuration(d time.Duration) value.Value {
	return value.Value{Kind: value.Int, Int: int64(d), ForType: func(number uint32) (value.Value, error) {
		switch number {
		case value.TypeInt2, value.TypeInt4, value.TypeInt8, value.TypeOID, value.TypeFloat4, value.TypeFloat8,
			value.TypeNumeric:
			return value.FromInt(int64(d)), nil
		case value.TypeJSON, value.TypeJSONB:
			return toJSON(int64(d))
		case 0, value.TypeInterval:
			return value.FromText(intervalText(d)), nil
		}
		return value.FromText(d.String()), nil
	}}
}

// intervalText returns an interval in a form that every IntervalStyle reads. An interval has microseconds.
func intervalText(d time.Duration) string {
	sign, micros := "", uint64(d/time.Microsecond)
	if d < 0 {
		sign, micros = "-", uint64(-(d / time.Microsecond))
	}
	seconds := micros / 1e6
	return fmt.Sprintf("%s%02d:%02d:%02d.%06d", sign, seconds/3600, seconds/60%60, seconds%60, micros%1e6)
}

// fromEnumeration returns a number or a boolean as the text that its method String returns, such as July for a
// time.Month, if the parameter is a text. plain is its value.
func fromEnumeration(arg any, plain value.Value) value.Value {
	plain = withOwnJSON(arg, plain)
	named, ok := arg.(fmt.Stringer)
	if !ok {
		return plain
	}
	return except(plain, isTextual, func(uint32) (value.Value, error) { return value.FromText(named.String()), nil })
}

// fromList returns a slice or an array as JSON, which the library sends as an array if the parameter is one.
func fromList(v reflect.Value) (value.Value, error) {
	whole, err := toJSON(v.Interface())
	if err != nil && !isNotFinite(err) {
		return whole, err
	}
	// encoding/json writes U+FFFD in place of bytes that are not UTF-8, perhaps as an escape. A text of the database
	// would silently be another.
	isReplaced := bytes.Contains(whole.Bytes, []byte(`\ufffd`)) || bytes.ContainsRune(whole.Bytes, utf8.RuneError)
	if err == nil && !isReplaced && !dependsOnType(v) {
		whole, err = withTexts(whole, v)
		return withElements(v, whole), err
	}
	whole.Kind = value.JSON
	whole.ForType = func(number uint32) (value.Value, error) { return listFor(v, number) }
	return whole, nil
}

// listFor returns a list in the form that a type needs.
func listFor(v reflect.Value, number uint32) (value.Value, error) {
	if isTextual(number) && anyElement(v, isLostInJSON) {
		return value.Value{}, errOpaque(v.Type())
	}
	element := elementFor(number)
	if element == 0 {
		return toJSON(v.Interface())
	}
	items, err := itemsOf(v, element, 1)
	if err != nil {
		return value.Value{}, err
	}
	list, err := toJSON(items)
	if err != nil || !isJSON(element) {
		return list, err
	}
	return withTexts(list, reflect.ValueOf(items))
}

// withTexts tells the library which elements of a list are texts, which an array of JSON takes for documents. whole is
// the list as JSON.
func withTexts(whole value.Value, list reflect.Value) (value.Value, error) {
	element := list.Type().Elem()
	if element.Kind() != reflect.Interface {
		if isText(element) && mayHaveDocument(list) {
			whole.Suffix = "\x00"
		}
		return whole, nil
	}
	var others []int
	anyText := false
	for i := 0; i < list.Len(); i++ {
		if item := itemAt(list, i); item.IsValid() && isText(item.Type()) {
			anyText = true
		} else {
			others = append(others, i)
		}
	}
	if !anyText {
		return whole, nil
	}
	var items []json.RawMessage
	if err := json.Unmarshal(whole.Bytes, &items); err != nil || len(items) != list.Len() {
		// The list defines its own JSON.
		return whole, nil
	}
	for _, i := range others {
		if items[i][0] == '"' {
			text, err := json.Marshal(string(items[i]))
			if err != nil {
				return value.Value{}, err
			}
			items[i] = text
		}
	}
	texts, err := toJSON(items)
	whole.Suffix = "\x00" + string(texts.Bytes)
	return whole, err
}

// mayHaveDocument reports whether a text of a list begins as a JSON document can.
func mayHaveDocument(texts reflect.Value) bool {
	for i := 0; i < texts.Len(); i++ {
		if item := reflect.Indirect(texts.Index(i)); item.IsValid() {
			if text := strings.TrimSpace(item.String()); text != "" && strings.Contains(`{["-0123456789tfn`, text[:1]) {
				return true
			}
		}
	}
	return false
}

// isText reports whether a type is a string, or a pointer to one, that encoding/json writes as it is.
func isText(item reflect.Type) bool {
	if isEncoded(item) {
		return false
	}
	return item.Kind() == reflect.String || item.Kind() == reflect.Ptr && item.Elem().Kind() == reflect.String
}

// otherType stands for the type of elements that this package does not know, such as the program's enums. They are sent
// as texts.
const otherType = math.MaxUint32

// elementFor returns the type of the elements of an array parameter, or 0 if the parameter takes a list as JSON.
func elementFor(number uint32) uint32 {
	switch number {
	case 0, value.TypeJSON, value.TypeJSONB, value.TypeText, value.TypeVarchar, value.TypeBpchar, value.TypeBytea:
		return 0
	}
	if element := value.ElementOf(number); element != 0 {
		return element
	}
	return otherType
}

// isNotFinite reports whether the error is that of a NaN or an infinity, which an array can hold and JSON cannot.
func isNotFinite(err error) bool {
	var unsupported *json.UnsupportedValueError
	return errors.As(err, &unsupported) && unsupported.Value.CanFloat()
}

var (
	valuerType        = reflect.TypeOf((*driver.Valuer)(nil)).Elem()
	marshalerType     = reflect.TypeOf((*json.Marshaler)(nil)).Elem()
	textMarshalerType = reflect.TypeOf((*encoding.TextMarshaler)(nil)).Elem()
	timeType          = reflect.TypeOf(time.Time{})
	stringerType      = reflect.TypeOf((*fmt.Stringer)(nil)).Elem()
)

// dependsOnType reports whether elements have another form in an array than in JSON.
func dependsOnType(list reflect.Value) bool {
	if element := list.Type().Elem(); element.Kind() != reflect.Interface && !isInner(element) {
		return hasOwnForm(element)
	}
	for i := 0; i < list.Len(); i++ {
		item := itemAt(list, i)
		if item.IsValid() && (isInner(item.Type()) && dependsOnType(item) || hasOwnForm(item.Type())) {
			return true
		}
	}
	return false
}

func hasOwnForm(element reflect.Type) bool {
	if element.Implements(valuerType) {
		return true
	}
	if element.Kind() == reflect.Ptr {
		element = element.Elem()
	}
	switch element {
	case reflect.TypeOf(time.Duration(0)), reflect.TypeOf(netip.Addr{}), reflect.TypeOf(netip.Prefix{}), reflect.TypeOf(net.IPNet{}):
		return true
	// The server would round a time.Time that has fractions of a microsecond.
	case timeType:
		return true
	}
	if element.Kind() == reflect.String {
		return element.Implements(marshalerType) && !element.Implements(textMarshalerType)
	}
	return isBytes(element) || isNumber(element) && (element.Implements(stringerType) || isEncoded(element))
}

// isNumber reports whether a type is a number or a boolean.
func isNumber(element reflect.Type) bool {
	return reflect.Bool <= element.Kind() && element.Kind() <= reflect.Float64
}

// isEncodedNumber reports whether a type is a number, or a pointer to one, for which encoding/json writes a text.
func isEncodedNumber(item reflect.Type) bool {
	if item.Implements(valuerType) {
		return false
	}
	if item.Kind() == reflect.Ptr {
		item = item.Elem()
	}
	return isNumber(item) && isEncoded(item)
}

// isEncoded reports whether a type defines what encoding/json writes.
func isEncoded(element reflect.Type) bool {
	return element.Implements(marshalerType) || element.Implements(textMarshalerType)
}

// isBytes reports whether a type holds bytes that encoding/json would write in base64 or as numbers.
func isBytes(element reflect.Type) bool {
	return (element.Kind() == reflect.Slice || element.Kind() == reflect.Array) && element.Elem().Kind() == reflect.Uint8 &&
		!element.Implements(marshalerType)
}

// itemAt returns an element of a list, without the pointer or the interface around bytes or an inner list. It is invalid for a
// nil interface.
func itemAt(list reflect.Value, index int) reflect.Value {
	item := list.Index(index)
	if item.Kind() == reflect.Interface {
		item = item.Elem()
	}
	if item.Kind() == reflect.Ptr && !item.IsNil() && (isInner(item.Type().Elem()) || isBytes(item.Type().Elem()) && !item.Type().Implements(marshalerType)) &&
		!item.Type().Implements(valuerType) {
		item = item.Elem()
	}
	return item
}

// isInner reports whether elements of a type are lists themselves, those of the next dimension.
func isInner(element reflect.Type) bool { return isList(element) && !element.Implements(valuerType) }

// mostDimensions is how many dimensions a PostgreSQL array can have.
const mostDimensions = 6

// itemsOf returns the elements of an array parameter, with a slice for each further dimension and nil for NULL. They
// are texts in PostgreSQL's format, or JSON if that is what the array holds.
func itemsOf(list reflect.Value, element uint32, dimension int) ([]any, error) {
	if dimension > mostDimensions {
		return nil, fmt.Errorf("an array has at most %d dimensions", mostDimensions)
	}
	items := make([]any, list.Len())
	for i := range items {
		item := itemAt(list, i)
		if !item.IsValid() {
			continue
		}
		var err error
		switch {
		case isJSON(element) && !item.Type().Implements(valuerType) && !isBytes(item.Type()):
			items[i] = item.Interface()
		case isInner(item.Type()):
			items[i], err = itemsOf(item, element, dimension+1)
		default:
			items[i], err = itemOf(item.Interface(), element)
		}
		if err != nil {
			return nil, err
		}
	}
	return items, nil
}

func itemOf(item any, element uint32) (any, error) {
	if (element == value.TypeText || element == otherType) && isEncodedNumber(reflect.TypeOf(item)) {
		return item, nil
	}
	v, err := FromGo(item)
	if err == nil && v.ForType != nil {
		v, err = v.ForType(element)
	}
	if err != nil || v.Kind == value.Null {
		return nil, err
	}
	if isJSON(element) {
		return documentOf(v), nil
	}
	switch v.Kind {
	case value.Bool:
		return v.Int != 0, nil
	case value.Text, value.Blob, value.JSON:
		if element == value.TypeBytea {
			break
		}
		if !utf8.Valid(v.Bytes) {
			return nil, fmt.Errorf("a %T that is not UTF-8 cannot be sent as text", item)
		}
		return string(v.Bytes), nil
	}
	return string(Raw(v)), nil
}

// documentOf returns an element of an array of JSON. Texts and bytes are documents, as in a parameter of that type.
func documentOf(v value.Value) any {
	switch v.Kind {
	case value.Text, value.Blob, value.Decimal, value.JSON:
		return json.RawMessage(v.Bytes)
	}
	return forScanner(v)
}

func isJSON(element uint32) bool { return element == value.TypeJSON || element == value.TypeJSONB }
