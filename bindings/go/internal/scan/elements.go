package scan

import (
	"encoding/json"
	"math/big"
	"reflect"

	"github.com/quorate/quorate/bindings/go/internal/value"
)

// withElements returns a list whose JSON, usual, suits most types. For the others, each element is converted like a
// parameter of its own.
func withElements(list reflect.Value, usual value.Value) value.Value {
	if !anyElement(list, func(kind reflect.Type) bool { return unsuited(kind) != nil }) {
		return usual
	}
	applies := func(number uint32) bool {
		element := elementFor(number)
		return !isJSON(element) && anyElement(list, func(kind reflect.Type) bool {
			test := unsuited(kind)
			return test != nil && test(element)
		})
	}
	return except(usual, applies, func(number uint32) (value.Value, error) { return listFor(list, number) })
}

// unsuited returns a test for the results of elementFor that the JSON of a type does not suit, or nil if it suits all.
func unsuited(kind reflect.Type) func(element uint32) bool {
	switch kind {
	case reflect.TypeOf(big.Int{}), reflect.TypeOf(json.Number("")), reflect.TypeOf(json.RawMessage{}):
		return func(element uint32) bool { return element == value.TypeText }
	}
	switch kind.Kind() {
	case reflect.Float32:
		// JSON has the fewest digits that tell one float32 from another, which a wider type takes for another number.
		return func(element uint32) bool { return element == value.TypeFloat8 || element == value.TypeNumeric }
	case reflect.Int64:
		if kind.PkgPath() != "" {
			return func(element uint32) bool { return element == value.TypeInterval }
		}
	case reflect.Struct, reflect.Map:
		switch {
		case isEncoded(reflect.PointerTo(kind)):
		case isOpaque(kind) || pgxName(kind) != "":
			return func(uint32) bool { return true }
		case hasText(kind):
			// An unknown type may be a domain of JSON.
			return func(element uint32) bool { return element != otherType }
		}
	}
	return nil
}

// anyElement reports whether the type of an element, in any dimension and behind any pointer, passes a test. The list must
// not contain itself.
func anyElement(v reflect.Value, passes func(reflect.Type) bool) bool {
	for v.Kind() == reflect.Ptr || v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	if !v.IsValid() {
		return false
	}
	if !isList(v.Type()) || isEncoded(v.Type()) {
		return passes(v.Type())
	}
	if kind := v.Type().Elem(); kind.Kind() != reflect.Ptr && kind.Kind() != reflect.Interface && !isList(kind) {
		return v.Len() > 0 && passes(kind)
	}
	for i := 0; i < v.Len(); i++ {
		if anyElement(v.Index(i), passes) {
			return true
		}
	}
	return false
}
