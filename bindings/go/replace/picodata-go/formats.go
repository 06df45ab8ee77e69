package picodata

import (
	"bytes"
	"reflect"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/quorate/quorate/bindings/go/picodata/wire"
)

// Which variables pgx can scan a value into depends on its format. PostgreSQL is asked for those that pgx would ask for. On
// Picodata the library chooses, so a value is converted where that differs from pgx's choice in a way that matters.

// firstUserOID is the lowest OID of a type that is not built into PostgreSQL.
const firstUserOID = 16384

// binaryTypes returns the types that pgx asks for in binary.
func binaryTypes(types *pgtype.Map, mode pgx.QueryExecMode) (oids []uint32) {
	if isUntyped(mode) {
		return nil
	}
	add := func(oid uint32) {
		if types.FormatCodeForOID(oid) == pgtype.BinaryFormatCode {
			oids = append(oids, oid)
		}
	}
	for oid := range uint32(firstUserOID) {
		add(oid)
	}
	// A map has no method that lists the types which the program has registered.
	if registered := reflect.ValueOf(types).Elem().FieldByName("oidToType"); registered.Kind() == reflect.Map {
		for _, oid := range registered.MapKeys() {
			add(uint32(oid.Uint()))
		}
	}
	return oids
}

// isDecimalText reports whether a column has decimal numbers as text. The library asks Picodata for that, because its binary
// form loses digits. pgx scans 2.0 into an integer only from the binary form.
func isDecimalText(column *wire.Column) bool {
	return column.Type == pgtype.NumericOID && !column.IsBinary
}

// formatOf returns the format of the values that valueOf returns.
func formatOf(column *wire.Column) int16 {
	if column.IsBinary || isDecimalText(column) {
		return pgtype.BinaryFormatCode
	}
	return pgtype.TextFormatCode
}

// valueOf returns a value as pgx would have received it.
func valueOf(column *wire.Column, data []byte) ([]byte, error) {
	if !isDecimalText(column) || data == nil {
		return data, nil
	}
	return binaryDecimal(data)
}

func binaryDecimal(text []byte) ([]byte, error) {
	var number pgtype.Numeric
	if err := number.Scan(string(text)); err != nil {
		return nil, err
	}
	return pgtype.NumericCodec{}.PlanEncode(nil, pgtype.NumericOID, pgtype.BinaryFormatCode, number).Encode(number, nil)
}

// scanAsText scans a binary value from its text. In the modes Exec and SimpleProtocol, pgx receives all values as text.
func scanAsText(types *pgtype.Map, oid uint32, data []byte, target any) bool {
	known, ok := types.TypeForOID(oid)
	if !ok || data == nil {
		return false
	}
	value, err := known.Codec.DecodeValue(types, oid, pgtype.BinaryFormatCode, bytes.Clone(data))
	if err != nil {
		return false
	}
	text, err := types.Encode(oid, pgtype.TextFormatCode, value, []byte{})
	return err == nil && types.Scan(oid, pgtype.TextFormatCode, text, target) == nil
}
