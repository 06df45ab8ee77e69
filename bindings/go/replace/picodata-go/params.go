package picodata

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"time"
	"unsafe"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/quorate/quorate/bindings/go/picodata/wire"
)

// pgx encodes the arguments, so that it decides which it accepts and what they mean. The library gets them as values
// with a type, by which it finds the instance of a row and refuses what Picodata would store wrongly.

// encode returns the parameters for arguments. types are the OIDs of the parameters; without them, all are sent as text.
func (c *call) encode(ctx context.Context, types []uint32, args []any) ([]wire.Value, error) {
	if types != nil && len(types) != len(args) {
		return nil, fmt.Errorf("expected %d arguments, got %d", len(types), len(args))
	}
	if len(args) == 0 {
		return nil, nil
	}
	p, values := c.pool, c.newValues(len(args))
	arePlain := types != nil
	for i := 0; arePlain && i < len(args); i++ {
		arePlain = encodePlain(&values[i], types[i], args[i])
	}
	if arePlain {
		return values, nil
	}
	codec, err := p.codecs.take(ctx)
	if err != nil {
		return nil, err
	}
	defer p.codecs.give(codec)
	var statement *pgconn.StatementDescription
	if types != nil {
		statement = &pgconn.StatementDescription{ParamOIDs: types}
	}
	var built pgx.ExtendedQueryBuilder
	if err := built.Build(codec.types, statement, args); err != nil {
		return nil, err
	}
	for i, data := range built.ParamValues {
		switch {
		case data == nil:
			values[i] = wire.Value{}
		case built.ParamFormats[i] == pgtype.TextFormatCode:
			values[i] = wire.Value{Kind: wire.Text, Bytes: data}
		default:
			if values[i], err = fromBinary(codec.types, types[i], data, args[i]); err != nil {
				return nil, fmt.Errorf("failed to encode args[%d]: %w", i, err)
			}
		}
	}
	return values, nil
}

// newValues returns zero values, which take no allocation of their own if the call has room for them.
func (c *call) newValues(count int) []wire.Value {
	if count > len(c.room) {
		return make([]wire.Value, count)
	}
	values := c.room[:count:count]
	c.room = c.room[count:]
	return values
}

// encodePlain stores an argument that needs no conversion, and reports whether it is one.
func encodePlain(v *wire.Value, oid uint32, arg any) bool {
	switch arg := arg.(type) {
	case nil:
		return true
	case string:
		// The library only reads the bytes.
		v.Kind, v.Bytes = wire.Text, unsafe.Slice(unsafe.StringData(arg), len(arg))
		return true
	case int:
		return encodeInt(v, oid, int64(arg))
	case int32:
		return encodeInt(v, oid, int64(arg))
	case int64:
		return encodeInt(v, oid, arg)
	case float64:
		v.Kind, v.Float = wire.Float, arg
		return oid == pgtype.Float8OID
	case bool:
		if v.Kind = wire.Bool; arg {
			v.Int = 1
		}
		return oid == pgtype.BoolOID
	case time.Time:
		v.Kind, v.Time = wire.Timestamp, arg.UTC()
		return oid == pgtype.TimestamptzOID
	}
	return false
}

func encodeInt(v *wire.Value, oid uint32, number int64) bool {
	v.Kind, v.Int = wire.Int, number
	return oid == pgtype.Int8OID || oid == pgtype.Int4OID && number == int64(int32(number))
}

// PostgreSQL counts from 2000-01-01: these are the days and the seconds from 1970-01-01 to then.
const (
	epochDays    = 10957
	epochSeconds = epochDays * 24 * 60 * 60
)

// fromBinary returns the value whose binary form pgx has written for arg: with its type if the library has that, and
// otherwise as text.
func fromBinary(types *pgtype.Map, oid uint32, data []byte, arg any) (wire.Value, error) {
	var number int64
	switch len(data) {
	case 1:
		number = int64(data[0])
	case 2:
		number = int64(int16(binary.BigEndian.Uint16(data)))
	case 4:
		number = int64(int32(binary.BigEndian.Uint32(data)))
	case 8:
		number = int64(binary.BigEndian.Uint64(data))
	}
	switch size := len(data); {
	case oid == pgtype.BoolOID && size == 1:
		return wire.Value{Kind: wire.Bool, Int: number}, nil
	case oid == pgtype.Int2OID && size == 2, oid == pgtype.Int4OID && size == 4, oid == pgtype.Int8OID && size == 8:
		return wire.Value{Kind: wire.Int, Int: number}, nil
	case oid == pgtype.Float4OID && size == 4:
		return wire.Value{Kind: wire.Float, Float: float64(math.Float32frombits(uint32(number)))}, nil
	case oid == pgtype.Float8OID && size == 8:
		return wire.Value{Kind: wire.Float, Float: math.Float64frombits(uint64(number))}, nil
	case oid == pgtype.ByteaOID:
		return wire.Value{Kind: wire.Blob, Bytes: data}, nil
	case oid == pgtype.UUIDOID && size == 16:
		return wire.Value{Kind: wire.UUID, UUID: [16]byte(data)}, nil
	// The largest and the smallest number stand for infinity, which is sent as text.
	case oid == pgtype.DateOID && size == 4 && number != math.MaxInt32 && number != math.MinInt32:
		return wire.Value{Kind: wire.Date, Int: number + epochDays}, nil
	case (oid == pgtype.TimestampOID || oid == pgtype.TimestamptzOID) && size == 8 && number != math.MaxInt64 && number != math.MinInt64:
		return wire.Value{Kind: wire.Timestamp, Time: time.Unix(epochSeconds+number/1e6, number%1e6*1e3).UTC()}, nil
	}
	text, err := types.Encode(oid, pgtype.TextFormatCode, arg, []byte{})
	return wire.Value{Kind: wire.Text, Bytes: text}, err
}
