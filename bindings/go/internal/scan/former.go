package scan

import (
	"reflect"

	"github.com/quorate/quorate/bindings/go/internal/value"
)

// What release 0.3 has sent, for the option compatibility.

// formerly returns now, which has a ForType, and records that the types for which applies holds used to get former. dropped is as
// in value.Change.
func formerly(now, former value.Value, applies func(number uint32) bool, dropped reflect.Type) value.Value {
	forType := now.ForType
	now.ForType = func(number uint32) (value.Value, error) {
		v, err := forType(number)
		if applies(number) {
			v.Change = &value.Change{Dropped: dropped, Former: func() (value.Value, error) {
				if former.ForType == nil {
					return former, nil
				}
				return former.ForType(number)
			}}
		}
		return v, err
	}
	return now
}

// changed is except, for a form that release 0.3 did not have.
func changed(usual value.Value, applies func(number uint32) bool, form func(number uint32) (value.Value, error)) value.Value {
	return formerly(except(usual, applies, form), usual, applies, nil)
}

// hasFields reports whether encoding/json writes the fields or elements of a type one by one.
func hasFields(kind reflect.Type) bool {
	return kind.Size() > 0 && !isOpaque(kind) && !isEncoded(reflect.PointerTo(kind))
}
