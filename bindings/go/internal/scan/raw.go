package scan

import (
	"encoding/hex"
	"math"
	"strconv"

	"github.com/quorate/quorate/bindings/go/internal/value"
)

// Raw returns a value in PostgreSQL's text format ("Data Types" in its manual), or nil for NULL. The result
// is a copy.
func Raw(v value.Value) []byte {
	switch v.Kind {
	case value.Null:
		return nil
	case value.Bool:
		if v.Int != 0 {
			return []byte("t")
		}
		return []byte("f")
	case value.Float:
		if v.Type == value.TypeFloat4 {
			return rawFloat(v.Float, 32, 1e6)
		}
		return rawFloat(v.Float, 64, 1e15)
	case value.Blob:
		return []byte(`\x` + hex.EncodeToString(v.Bytes))
	case value.Timestamp:
		return rawTime(v)
	case value.Text:
		return append([]byte{}, v.Bytes...)
	case value.JSON:
		if v.IsArray() {
			if text, err := ArrayText(v); err == nil {
				return text
			}
		}
	}
	text, _ := Text(v)
	return []byte(text)
}

// rawFloat writes an exponent where PostgreSQL does: for small numbers, and from large on.
func rawFloat(number float64, bits int, large float64) []byte {
	switch {
	case math.IsInf(number, 1):
		return []byte("Infinity")
	case math.IsInf(number, -1):
		return []byte("-Infinity")
	}
	format := byte('f')
	if size := math.Abs(number); size != 0 && (size < 1e-4 || size >= large) {
		format = 'e'
	}
	return strconv.AppendFloat(nil, number, format, -1, bits)
}

// rawTime formats a time. A timestamptz is in UTC, because the time zone of the session is not known here.
func rawTime(v value.Value) []byte {
	const plain = "2006-01-02 15:04:05.999999"
	moment := v.Time
	switch v.Type {
	case value.TypeTimestamp:
		return moment.AppendFormat(nil, plain)
	case value.TypeTimestamptz:
		moment = moment.UTC()
	}
	if _, offset := moment.Zone(); offset%3600 != 0 {
		return moment.AppendFormat(nil, plain+"-07:00")
	}
	return moment.AppendFormat(nil, plain+"-07")
}
