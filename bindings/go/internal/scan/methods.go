package scan

import (
	"bytes"
	"encoding"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"reflect"

	"github.com/quorate/quorate/bindings/go/internal/value"
)

// Structs, maps and lists whose methods give them a form other than JSON.

var errorType = reflect.TypeOf((*error)(nil)).Elem()

// except returns usual, but with another form for some of the server's types.
func except(usual value.Value, applies func(number uint32) bool, form func(number uint32) (value.Value, error)) value.Value {
	open := usual
	open.HasDefault = usual.ForType == nil || usual.HasDefault
	open.ForType = func(number uint32) (value.Value, error) {
		switch {
		case applies(number):
			return form(number)
		case usual.ForType != nil:
			return usual.ForType(number)
		}
		return usual, nil
	}
	return open
}

// withOwnJSON lets a number or a text that defines its JSON have that for a parameter of JSON. A text that is a document
// already stays one.
func withOwnJSON(arg any, usual value.Value) value.Value {
	_, defines := arg.(json.Marshaler)
	if usual.Kind == value.Text {
		defines = isEncoded(reflect.TypeOf(arg)) && !json.Valid(usual.Bytes)
	}
	if !defines {
		return usual
	}
	return except(usual, isJSON, func(uint32) (value.Value, error) { return toJSON(arg) })
}

// withXML lets a struct that has XML tags be XML for a parameter of that type, which would take its JSON as mere text.
func withXML(v reflect.Value, usual value.Value) value.Value {
	for i := 0; i < v.NumField(); i++ {
		if field := v.Type().Field(i); field.Name == "XMLName" || field.Tag.Get("xml") != "" {
			return except(usual, func(number uint32) bool { return number == value.TypeXML }, func(uint32) (value.Value, error) {
				text, err := xml.Marshal(pointerTo(v))
				return value.FromText(string(text)), err
			})
		}
	}
	return usual
}

// hasText reports whether a type, or a pointer to it, has a method String or Error.
func hasText(kind reflect.Type) bool {
	kind = reflect.PointerTo(kind)
	return kind.Implements(stringerType) || kind.Implements(errorType)
}

// pointerTo returns a pointer to v or to a copy of it, which has all methods.
func pointerTo(v reflect.Value) any {
	if v.CanAddr() {
		return v.Addr().Interface()
	}
	pointer := reflect.New(v.Type())
	pointer.Elem().Set(v)
	return pointer.Interface()
}

// isOpaque reports whether a type is a struct that has fields, none of which encoding/json can see.
func isOpaque(kind reflect.Type) bool {
	return kind.Kind() == reflect.Struct && kind.Size() > 0 && !hasField(kind, func(field reflect.StructField) bool { return field.IsExported() })
}

// hasField reports whether a field of a struct, or of one that it embeds, passes a test.
func hasField(kind reflect.Type, passes func(reflect.StructField) bool) bool {
	if kind.Kind() != reflect.Struct {
		return false
	}
	// Most structs are decided here, without the list of all fields.
	if kind.NumField() > 0 && passes(kind.Field(0)) {
		return true
	}
	for _, field := range reflect.VisibleFields(kind) {
		if passes(field) {
			return true
		}
	}
	return false
}

// withText returns a struct, a map or a list as the text of its method String or Error, if the parameter is neither JSON
// nor an array. usual and failure are the result of writing it as JSON.
//
// A type that has JSON tags, or whose MarshalJSON writes more than a string, is made to be a document, and its String is
// for a log. It stays JSON in a text column.
func withText(v reflect.Value, usual value.Value, failure error) (value.Value, error) {
	kind := v.Type()
	isLost := string(usual.Bytes) == "{}" && isLostInJSON(kind)
	if !hasText(kind) {
		if isLost {
			return onlyAsJSON(kind, usual), nil
		}
		return usual, failure
	}
	isDocument := hasJSONTags(kind)
	if isEncoded(reflect.PointerTo(kind)) {
		isDocument = !bytes.HasPrefix(usual.Bytes, []byte(`"`))
	}
	if failure != nil {
		usual = value.Value{Kind: value.JSON, ForType: func(uint32) (value.Value, error) { return value.Value{}, failure }}
	}
	needsText := isLost || failure != nil
	takesText := func(number uint32) bool {
		switch {
		case isJSON(number) || value.ElementOf(number) != 0:
			return false
		case number == 0:
			return needsText
		case isTextual(number) || number == value.TypeBytea:
			return needsText || !isDocument
		case isList(kind):
			// The type may be an array that this package does not know.
			return false
		}
		return number < value.FirstOwnType || needsText || !isDocument
	}
	return except(usual, takesText, func(number uint32) (value.Value, error) {
		pointer := pointerTo(v)
		// The server parses the text of other types, and MarshalText is made for that.
		if marshaler, ok := pointer.(encoding.TextMarshaler); ok && !isTextual(number) && number != value.TypeBytea {
			text, err := marshaler.MarshalText()
			return value.FromText(string(text)), err
		}
		if named, ok := pointer.(fmt.Stringer); ok {
			return value.FromText(named.String()), nil
		}
		return value.FromText(pointer.(error).Error()), nil
	}), nil
}

// hasJSONTags reports whether a struct, or the elements of a list or a map, have JSON tags.
func hasJSONTags(kind reflect.Type) bool {
	// A type may be its own element.
	for i := 0; i < mostWrappers && (isList(kind) || kind.Kind() == reflect.Map || kind.Kind() == reflect.Ptr); i++ {
		kind = kind.Elem()
	}
	return hasField(kind, func(field reflect.StructField) bool { return field.Tag.Get("json") != "" })
}

// onlyAsJSON refuses a value whose JSON has nothing of its content, unless the statement asks for JSON.
func onlyAsJSON(kind reflect.Type, usual value.Value) value.Value {
	return except(usual, func(number uint32) bool { return !isJSON(number) }, func(uint32) (value.Value, error) {
		return value.Value{}, errOpaque(kind)
	})
}

func errOpaque(kind reflect.Type) error {
	return fmt.Errorf("a %v has no exported fields, so it would be stored as {}: pass a string or a driver.Valuer", kind)
}

// isLostInJSON reports whether encoding/json writes {} for every value of a type.
func isLostInJSON(kind reflect.Type) bool {
	return isOpaque(kind) && !isEncoded(reflect.PointerTo(kind))
}

func isTextual(number uint32) bool {
	return number == value.TypeText || number == value.TypeVarchar || number == value.TypeBpchar || number == value.TypeName
}
