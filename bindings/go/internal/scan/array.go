package scan

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/bindings/go/internal/value"
)

// list is a PostgreSQL array: the number of elements in each dimension, and all elements, with the index of the last
// dimension varying fastest.
type list struct {
	lengths []int
	items   []value.Value
}

// readArray parses an array from the JSON in which the library returns it.
func readArray(v value.Value) (list, error) {
	element := value.ElementOf(v.Type)
	if element == value.TypeJSON || element == value.TypeJSONB {
		// An element may be an array itself.
		var documents []json.RawMessage
		if err := json.Unmarshal(v.Bytes, &documents); err != nil {
			return list{}, err
		}
		l := list{lengths: []int{len(documents)}}
		for _, document := range documents {
			item := value.Value{Kind: value.JSON, Type: element, Bytes: document}
			if string(document) == "null" {
				item = value.Value{Type: element}
			}
			l.items = append(l.items, item)
		}
		return l, nil
	}
	decoder := json.NewDecoder(bytes.NewReader(v.Bytes))
	decoder.UseNumber()
	var decoded []any
	if err := decoder.Decode(&decoded); err != nil {
		return list{}, err
	}
	var l list
	l.add(decoded, 0, element)
	return l, nil
}

func (l *list) add(items []any, depth int, element uint32) {
	if len(l.lengths) == depth {
		l.lengths = append(l.lengths, len(items))
	}
	for _, item := range items {
		if inner, ok := item.([]any); ok {
			l.add(inner, depth+1, element)
			continue
		}
		l.items = append(l.items, elementOf(item, element))
	}
}

// elementOf returns an element in the form in which a column of its type is returned.
func elementOf(item any, element uint32) value.Value {
	v := value.Value{}
	switch item := item.(type) {
	case bool:
		v = value.FromBool(item)
	case json.Number:
		v = numberOf(item.String(), element)
	case string:
		v = textOf(item, element)
	}
	v.Type = element
	return v
}

func numberOf(text string, element uint32) value.Value {
	switch element {
	case value.TypeFloat4, value.TypeFloat8:
		if number, err := strconv.ParseFloat(text, 64); err == nil {
			return value.FromFloat(number)
		}
	case value.TypeInt2, value.TypeInt4, value.TypeInt8, value.TypeOID:
		if number, err := strconv.ParseInt(text, 10, 64); err == nil {
			return value.FromInt(number)
		}
	}
	return value.Value{Kind: value.Decimal, Bytes: []byte(text)}
}

func textOf(text string, element uint32) value.Value {
	switch element {
	case value.TypeFloat4, value.TypeFloat8, value.TypeNumeric:
		// JSON has no numbers for NaN and the infinities, so these are strings.
		return numberOf(text, element)
	case value.TypeUUID:
		if id, ok := parseUUID(text); ok {
			return value.Value{Kind: value.UUID, UUID: id}
		}
	case value.TypeBytea:
		if blob, err := hex.DecodeString(strings.TrimPrefix(text, `\x`)); err == nil {
			return value.FromBytes(blob)
		}
	case value.TypeDate:
		if day, err := time.Parse("2006-01-02", text); err == nil {
			return value.Value{Kind: value.Date, Int: day.Unix() / (24 * 60 * 60)}
		}
	case value.TypeTimestamp:
		// The text has no zone.
		if moment, err := time.Parse("2006-01-02T15:04:05", text); err == nil {
			return value.FromTime(moment)
		}
	case value.TypeTimestamptz:
		if moment, err := time.Parse(time.RFC3339Nano, text); err == nil {
			return value.FromTime(moment.Local())
		}
	}
	return value.FromText(text)
}

// scanArray stores an array in a Go slice or array. That holds either the elements of all dimensions in a row, or one
// slice or array for each further dimension.
func scanArray(dst any, target reflect.Value, v value.Value) error {
	if _, decodes := dst.(json.Unmarshaler); decodes || target.Kind() != reflect.Slice && target.Kind() != reflect.Array ||
		target.Type().Elem().Kind() == reflect.Uint8 {
		return scanJSON(dst, target, v)
	}
	l, err := readArray(v)
	if err != nil {
		return err
	}
	fresh := reflect.New(target.Type()).Elem()
	if err := l.fill(fresh, 0, l.items); err != nil {
		return err
	}
	target.Set(fresh)
	return nil
}

// fill stores items, the elements of the dimension at depth and of those within it.
func (l *list) fill(target reflect.Value, depth int, items []value.Value) error {
	count, inner := len(items), 1
	nested := depth+1 < len(l.lengths) && isList(target.Type().Elem())
	if nested {
		count = l.lengths[depth]
		inner = len(items) / count
	}
	if target.Kind() == reflect.Slice {
		target.Set(reflect.MakeSlice(target.Type(), count, count))
	} else if target.Len() != count || !nested && depth+1 < len(l.lengths) {
		return fmt.Errorf("cannot scan an array of %d elements into %v", count, target.Type())
	}
	for i := 0; i < count; i++ {
		if nested {
			if err := l.fill(target.Index(i), depth+1, items[i*inner:(i+1)*inner]); err != nil {
				return err
			}
			continue
		}
		// As in pgx, a document that is null leaves the zero value.
		isDocument := isJSON(items[i].Type) || items[i].Type == value.TypeXML
		if err := Scan(target.Index(i).Addr().Interface(), items[i]); err != nil && (!isDocument || !errors.Is(err, errNull)) {
			return fmt.Errorf("element %d: %w", i, err)
		}
	}
	return nil
}

// isList reports whether a type holds the elements of a dimension. Bytes do not: they are a single value.
func isList(t reflect.Type) bool {
	return (t.Kind() == reflect.Slice || t.Kind() == reflect.Array) && t.Elem().Kind() != reflect.Uint8
}

// naturalArray returns all elements of an array in a row, as pgx does.
func naturalArray(v value.Value) (any, error) {
	l, err := readArray(v)
	if err != nil {
		return nil, err
	}
	out := make([]any, len(l.items))
	for i, item := range l.items {
		if out[i], err = Natural(item); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// ArrayText returns an array in PostgreSQL's text format, such as {1,NULL}; see "Array Input and Output Syntax" in
// its manual.
func ArrayText(v value.Value) ([]byte, error) {
	l, err := readArray(v)
	if err != nil {
		return nil, err
	}
	if len(l.items) == 0 {
		return []byte("{}"), nil
	}
	return l.appendText(nil, 0, l.items), nil
}

func (l *list) appendText(out []byte, depth int, items []value.Value) []byte {
	out = append(out, '{')
	count := l.lengths[depth]
	inner := len(items) / count
	for i := 0; i < count; i++ {
		if i > 0 {
			out = append(out, ',')
		}
		if depth+1 < len(l.lengths) {
			out = l.appendText(out, depth+1, items[i*inner:(i+1)*inner])
		} else {
			out = appendElement(out, items[i])
		}
	}
	return append(out, '}')
}

func appendElement(out []byte, item value.Value) []byte {
	if item.Kind == value.Null {
		return append(out, "NULL"...)
	}
	text := Raw(item)
	if len(text) > 0 && !bytes.ContainsAny(text, "{},\"\\ \t\n\r\v\f") && !bytes.EqualFold(text, []byte("NULL")) {
		return append(out, text...)
	}
	out = append(out, '"')
	for _, c := range text {
		if c == '"' || c == '\\' {
			out = append(out, '\\')
		}
		out = append(out, c)
	}
	return append(out, '"')
}
