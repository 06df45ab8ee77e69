package scan

import (
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/quorate/quorate/bindings/go/internal/value"
)

// The types of pgx that have no methods for database/sql. They are known by name, since this module does not import pgx.
// The syntax is that of "Range Input/Output" and "Array Input and Output Syntax" in PostgreSQL's manual.

// pgxName returns the name of a type of package pgtype without its type arguments, or "" for any other.
func pgxName(kind reflect.Type) string {
	if kind.PkgPath() != "github.com/jackc/pgx/v5/pgtype" {
		return ""
	}
	name, _, _ := strings.Cut(kind.Name(), "[")
	return name
}

// The values of pgtype.BoundType.
const (
	inclusive = 'i'
	exclusive = 'e'
	unbounded = 'U'
	empty     = 'E'
)

// ends are the fields of a pgtype.Range, with their brackets.
var ends = [2]struct{ field, closed, open string }{{"Lower", "[", "("}, {"Upper", "]", ")"}}

// fromPgx returns a pgtype.Range or a pgtype.Array as the text that write makes of it, or as JSON like any other struct.
func fromPgx(v reflect.Value, write func(reflect.Value, uint32) (string, error)) value.Value {
	return value.Value{Kind: value.JSON, ForType: func(number uint32) (value.Value, error) {
		if 0 < number && number < value.FirstOwnType && value.BoundOf(number) == 0 && value.ElementOf(number) == 0 {
			return toJSON(v.Interface())
		}
		if !v.FieldByName("Valid").Bool() {
			return value.Value{}, nil
		}
		text, err := write(v, number)
		return value.FromText(text), err
	}}
}

// partOf returns a bound or an element as a text, or NULL.
func partOf(v reflect.Value, number uint32) (value.Value, error) {
	item, err := itemOf(v.Interface(), number)
	if err != nil || item == nil {
		return value.Value{}, err
	}
	if text, ok := item.(string); ok && !isJSON(number) {
		return value.FromText(text), nil
	}
	return toJSON(item)
}

var escapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

func writeRange(v reflect.Value, number uint32) (string, error) {
	var brackets, bounds [2]string
	for i, end := range ends {
		brackets[i] = end.open
		switch v.FieldByName(end.field + "Type").Uint() {
		case empty:
			return "empty", nil
		case unbounded:
			continue
		case inclusive:
			brackets[i] = end.closed
		case exclusive:
		default:
			return "", fmt.Errorf("a %v has no valid %sType", v.Type(), end.field)
		}
		bound, err := partOf(v.FieldByName(end.field), value.BoundOf(number))
		if err != nil {
			return "", err
		}
		if bound.Kind == value.Null {
			return "", fmt.Errorf("%s of a %v is NULL, but not unbounded", end.field, v.Type())
		}
		bounds[i] = `"` + escapes.Replace(string(bound.Bytes)) + `"`
	}
	return brackets[0] + bounds[0] + "," + bounds[1] + brackets[1], nil
}

func writeArray(v reflect.Value, number uint32) (string, error) {
	elements, dimensions := v.FieldByName("Elements"), v.FieldByName("Dims")
	if elements.Len() == 0 {
		return "{}", nil
	}
	var l list
	var text []byte
	count := 1
	for i := 0; i < dimensions.Len() && 0 < count && count <= elements.Len(); i++ {
		first, length := dimensions.Index(i).FieldByName("LowerBound").Int(), dimensions.Index(i).FieldByName("Length").Int()
		text = fmt.Appendf(text, "[%d:%d]", first, first+length-1)
		l.lengths = append(l.lengths, int(length))
		count *= int(length)
	}
	if dimensions.Len() == 0 || count != elements.Len() {
		return "", fmt.Errorf("the dimensions of a %v do not match its %d elements", v.Type(), elements.Len())
	}
	for i := 0; i < count; i++ {
		item, err := partOf(elements.Index(i), value.ElementOf(number))
		if err != nil {
			return "", err
		}
		l.items = append(l.items, item)
	}
	return string(l.appendText(append(text, '='), 0, l.items)), nil
}

// scanPgx stores a value in a pgtype.Range or a pgtype.Array. It returns false if target or v is of another type.
func scanPgx(target reflect.Value, v value.Value) (scanned bool, err error) {
	name := pgxName(target.Type())
	if name != "Range" && name != "Array" {
		return false, nil
	}
	fresh := reflect.New(target.Type()).Elem()
	switch {
	case v.Kind == value.Null:
	case name == "Array" && v.IsArray():
		err = fillArray(fresh, v)
	case name == "Range" && value.BoundOf(v.Type) != 0:
		err = fillRange(fresh, string(v.Bytes), value.BoundOf(v.Type))
	default:
		return false, nil
	}
	if err == nil {
		fresh.FieldByName("Valid").SetBool(v.Kind != value.Null)
		target.Set(fresh)
	}
	return true, err
}

// fillArray begins each dimension at 1: the library does not report the first subscript.
func fillArray(target reflect.Value, v value.Value) error {
	l, err := readArray(v)
	if err != nil {
		return err
	}
	if len(l.items) == 0 {
		l.lengths = nil
	}
	dimensions := target.FieldByName("Dims")
	dimensions.Set(reflect.MakeSlice(dimensions.Type(), len(l.lengths), len(l.lengths)))
	for i, length := range l.lengths {
		dimensions.Index(i).FieldByName("Length").SetInt(int64(length))
		dimensions.Index(i).FieldByName("LowerBound").SetInt(1)
	}
	return new(list).fill(target.FieldByName("Elements"), 0, l.items)
}

func fillRange(target reflect.Value, text string, number uint32) error {
	if text == "empty" {
		target.FieldByName("LowerType").SetUint(empty)
		target.FieldByName("UpperType").SetUint(empty)
		return nil
	}
	// The bounds of the built-in ranges contain no commas or quotes.
	bounds := strings.Split(strings.ReplaceAll(strings.Trim(text, "[]()"), `"`, ""), ",")
	if len(bounds) != len(ends) {
		return fmt.Errorf("cannot scan a text that is no range into %v", target.Type())
	}
	for i, end := range ends {
		kind := target.FieldByName(end.field + "Type")
		switch {
		case bounds[i] == "":
			kind.SetUint(unbounded)
			continue
		case strings.Contains(text, end.closed):
			kind.SetUint(inclusive)
		default:
			kind.SetUint(exclusive)
		}
		if err := Scan(target.FieldByName(end.field).Addr().Interface(), boundOf(bounds[i], number)); err != nil {
			return err
		}
	}
	return nil
}

// boundOf parses a bound of a range.
func boundOf(text string, number uint32) value.Value {
	switch number {
	case value.TypeInt4, value.TypeInt8:
		return numberOf(text, number)
	case value.TypeTimestamptz:
		if moment, err := time.Parse("2006-01-02 15:04:05-07", text); err == nil {
			return value.FromTime(moment.Local())
		}
	}
	return textOf(strings.Replace(text, " ", "T", 1), number)
}
