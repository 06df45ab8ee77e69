package value

// The numbers of the PostgreSQL types that have a Go type, or that are parsed in a special way
// (src/include/catalog/pg_type.dat).
const (
	TypeBool        = 16
	TypeBytea       = 17
	TypeChar        = 18
	TypeName        = 19
	TypeInt8        = 20
	TypeInt2        = 21
	TypeInt4        = 23
	TypeText        = 25
	TypeOID         = 26
	TypeJSON        = 114
	TypeXML         = 142
	TypeCIDR        = 650
	TypeFloat4      = 700
	TypeFloat8      = 701
	TypeMacaddr8    = 774
	TypeMacaddr     = 829
	TypeInet        = 869
	TypeBpchar      = 1042
	TypeVarchar     = 1043
	TypeDate        = 1082
	TypeTime        = 1083
	TypeTimestamp   = 1114
	TypeTimestamptz = 1184
	TypeInterval    = 1186
	TypeTimetz      = 1266
	TypeVarbit      = 1562
	TypeNumeric     = 1700
	TypeUUID        = 2950
	TypeJSONB       = 3802
)

// elements maps the types of arrays to those of their elements. Elements of missing types are read as text.
var elements = map[uint32]uint32{
	143:  TypeXML,
	199:  TypeJSON,
	651:  TypeCIDR,
	775:  TypeMacaddr8,
	1000: TypeBool,
	1001: TypeBytea,
	1002: TypeChar,
	1005: TypeInt2,
	1007: TypeInt4,
	1009: TypeText,
	1014: TypeText,
	1015: TypeText,
	1016: TypeInt8,
	1021: TypeFloat4,
	1022: TypeFloat8,
	1028: TypeOID,
	1040: TypeMacaddr,
	1041: TypeInet,
	1115: TypeTimestamp,
	1182: TypeDate,
	1183: TypeTime,
	1185: TypeTimestamptz,
	1187: TypeInterval,
	1231: TypeNumeric,
	2951: TypeUUID,
	3807: TypeJSONB,
}

// ElementOf returns the type of the elements of an array's type, or 0 if this package does not know it.
func ElementOf(array uint32) uint32 { return elements[array] }

// bounds maps the types of ranges to those of their bounds.
var bounds = map[uint32]uint32{3904: TypeInt4, 3906: TypeNumeric, 3908: TypeTimestamp, 3910: TypeTimestamptz, 3912: TypeDate, 3926: TypeInt8}

// BoundOf returns the type of the bounds of a built-in range, or 0 for any other type.
func BoundOf(number uint32) uint32 { return bounds[number] }

// FirstOwnType is the least number of a type that is defined in a database (FirstNormalObjectId in PostgreSQL's
// access/transam.h).
const FirstOwnType = 16384

// IsArray reports whether the value is a PostgreSQL array, which the library returns as JSON.
func (v *Value) IsArray() bool {
	return v.Kind == JSON && v.Type != 0 && v.Type != TypeJSON && v.Type != TypeJSONB
}
