// Package value represents an SQL value as it is passed to and from the library.
package value

import "time"

// Kind is the type of a value. The numbers are those of quorate_type in quorate.h.
type Kind int32

// The types of values.
const (
	Null      Kind = 0
	Bool      Kind = 1 // Int is 0 or 1
	Int       Kind = 2 // Int
	Float     Kind = 3 // Float
	Text      Kind = 4 // Bytes, UTF-8
	Blob      Kind = 5 // Bytes
	Timestamp Kind = 6 // Time
	Date      Kind = 7 // Int: days from 1970-01-01
	UUID      Kind = 8 // UUID
	Decimal   Kind = 9 // Bytes: the number as text
	JSON      Kind = 10
)

// Value is one SQL value. Kind tells which field holds it.
//
// The Bytes of a value that was read belong to the rows: they are valid until the next row is requested, and must be
// copied to be kept. The Bytes of a parameter are read during the call that it is passed to.
type Value struct {
	Kind Kind
	// Type is the server's number for the type of the column, if it has one: PostgreSQL's, see TypeBool and the
	// others. It is 0 for a parameter.
	Type  uint32
	Int   int64
	Float float64
	Bytes []byte
	Time  time.Time
	UUID  [16]byte
	// Suffix is sent after the Bytes of a list that has texts; see split_texts in the library's source.
	Suffix string
	// Name is the name of a parameter, with or without its prefix; empty for one that is bound by position.
	Name string
	// ForType returns the value of a parameter that differs between types of the server. It receives the server's
	// number for the type, or 0 if there is none. It is nil for a parameter that is the same for all types.
	ForType func(number uint32) (Value, error)
	// HasDefault reports whether ForType(0) may be sent if the statement cannot be prepared beforehand.
	HasDefault bool
}

// String returns the name of the type, as it is used for the column types of database/sql.
func (k Kind) String() string {
	switch k {
	case Null:
		return "NULL"
	case Bool:
		return "BOOLEAN"
	case Int:
		return "INTEGER"
	case Float:
		return "DOUBLE"
	case Text:
		return "TEXT"
	case Blob:
		return "BLOB"
	case Timestamp:
		return "TIMESTAMP"
	case Date:
		return "DATE"
	case UUID:
		return "UUID"
	case Decimal:
		return "DECIMAL"
	case JSON:
		return "JSON"
	}
	return "UNKNOWN"
}

// WrapErrors has wrap change the errors of ForType, which must not be nil.
func (v *Value) WrapErrors(wrap func(error) error) {
	forType := v.ForType
	v.ForType = func(number uint32) (Value, error) {
		converted, err := forType(number)
		if err != nil {
			err = wrap(err)
		}
		return converted, err
	}
}

// FromTime returns a timestamp.
func FromTime(t time.Time) Value { return Value{Kind: Timestamp, Time: t} }

// FromText returns a text.
func FromText(s string) Value { return Value{Kind: Text, Bytes: []byte(s)} }

// FromInt returns an integer.
func FromInt(i int64) Value { return Value{Kind: Int, Int: i} }

// FromFloat returns a 64-bit floating-point number.
func FromFloat(f float64) Value { return Value{Kind: Float, Float: f} }

// FromBool returns a boolean.
func FromBool(b bool) Value {
	v := Value{Kind: Bool}
	if b {
		v.Int = 1
	}
	return v
}

// FromBytes returns a blob, or NULL for a nil slice.
func FromBytes(b []byte) Value {
	if b == nil {
		return Value{}
	}
	return Value{Kind: Blob, Bytes: b}
}

// Day returns the day of a Date, at midnight UTC.
func (v Value) Day() time.Time {
	return time.Unix(v.Int*24*60*60, 0).UTC()
}
