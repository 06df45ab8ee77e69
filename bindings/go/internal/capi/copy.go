package capi

// #include "copy.h"
import "C"

import (
	"context"
	"fmt"
	"io"
	"math"
	"time"
	"unsafe"

	"github.com/quorate/quorate/bindings/go/internal/value"
)

// copyChunk is the number of bytes that are passed to the library at once.
const copyChunk = 64 << 10

// copying is a COPY on a connection whose turn the caller has.
type copying struct {
	conn *Conn
	b    *bounds
}

// step calls the library with the time that is left.
func (c copying) step(f func(timeout C.int64_t, native **C.quorate_error) C.quorate_status) error {
	c.b.renew()
	return call(c.b.ctx, c.conn, func(native **C.quorate_error) C.quorate_status { return f(c.b.timeout, native) })
}

// runCopy has transfer begin a COPY and pass its data, and then finishes it. An error or a panic aborts it.
func (c *Conn) runCopy(ctx context.Context, transfer func(copying) error) (int64, error) {
	var rows C.uint64_t
	err := c.call(ctx, func(b *bounds) error {
		defer C.quorate_connection_copy_abort(c.handle, nil)
		run := copying{c, b}
		if err := transfer(run); err != nil {
			return err
		}
		return run.step(func(timeout C.int64_t, native **C.quorate_error) C.quorate_status {
			return C.qg_connection_copy_finish(c.handle, timeout, b.handle(), &rows, native)
		})
	})
	return int64(rows), err
}

// start begins the COPY of a statement, which must have this quorate_copy_direction.
func (c copying) start(sql string, direction C.int32_t) error {
	return c.step(func(timeout C.int64_t, native **C.quorate_error) C.quorate_status {
		return C.qg_connection_copy(c.conn.handle, stringData(sql), C.size_t(len(sql)), direction, timeout, c.b.handle(), native)
	})
}

// CopyIn runs a COPY … FROM STDIN with the data of r, and returns the number of rows.
func (c *Conn) CopyIn(ctx context.Context, r io.Reader, sql string) (int64, error) {
	return c.runCopy(ctx, func(run copying) error {
		if err := run.start(sql, C.QUORATE_COPY_DIRECTION_IN); err != nil {
			return err
		}
		buffer := make([]byte, copyChunk)
		for {
			count, failed := r.Read(buffer)
			err := run.step(func(timeout C.int64_t, native **C.quorate_error) C.quorate_status {
				data := (*C.char)(unsafe.Pointer(&buffer[0]))
				return C.quorate_connection_copy_write(c.handle, data, C.size_t(len(buffer[:count])), timeout, run.b.handle(), native)
			})
			if err != nil || failed == io.EOF {
				return err
			}
			if failed != nil {
				return failed
			}
		}
	})
}

// CopyOut runs a COPY … TO STDOUT, writes its data to w, and returns the number of rows.
func (c *Conn) CopyOut(ctx context.Context, w io.Writer, sql string) (int64, error) {
	return c.runCopy(ctx, func(run copying) error {
		if err := run.start(sql, C.QUORATE_COPY_DIRECTION_OUT); err != nil {
			return err
		}
		// A writer that keeps its argument must not get the library's memory.
		var buffer []byte
		for {
			var data *C.uint8_t
			var length C.size_t
			err := run.step(func(timeout C.int64_t, native **C.quorate_error) C.quorate_status {
				return C.quorate_connection_copy_read(c.handle, timeout, run.b.handle(), &data, &length, native)
			})
			if err != nil || length == 0 {
				return err
			}
			buffer = append(buffer[:0], goBytes(unsafe.Pointer(data), length)...)
			if count, err := w.Write(buffer); err != nil {
				return err
			} else if count < len(buffer) {
				return io.ErrShortWrite
			}
		}
	})
}

// RowSource has the rows of a COPY. It is pgx's CopyFromSource.
type RowSource interface {
	// Next moves to the next row, and returns false after the last one or an error.
	Next() bool
	// Values returns the values of the current row. It may use the same memory for the next one.
	Values() ([]any, error)
	// Err returns the error that has ended the rows, which aborts the COPY.
	Err() error
}

// CopyRows copies rows to target, which is SQL: a table, with or without its columns. convert is called for the values of
// types that are less frequent.
func (c *Conn) CopyRows(ctx context.Context, target string, source RowSource, convert func(any) (value.Value, error)) (int64, error) {
	return c.runCopy(ctx, func(run copying) error {
		var columns C.size_t
		err := run.step(func(timeout C.int64_t, native **C.quorate_error) C.quorate_status {
			return C.qg_connection_copy_rows(c.handle, stringData(target), C.size_t(len(target)), timeout, run.b.handle(), &columns, native)
		})
		if err != nil {
			return err
		}
		rows := packedRows{convert: convert, types: make([]uint32, columns), bytes: make([]byte, 1, copyChunk)}
		for i := range rows.types {
			rows.types[i] = uint32(C.quorate_connection_copy_column_type(c.handle, C.size_t(i)))
		}
		for number := 1; source.Next(); number++ {
			values, err := source.Values()
			if err == nil {
				err = rows.add(number, values)
			}
			// The library reports the end of ctx, which a slow source must not delay.
			if err == nil && (rows.size() >= copyChunk || ctx.Err() != nil) {
				err = rows.send(run)
			}
			if err != nil {
				return err
			}
		}
		if err := source.Err(); err != nil {
			return err
		}
		return rows.send(run)
	})
}

// packedRows are rows in the form that qg_copy_write_rows expects.
type packedRows struct {
	convert func(any) (value.Value, error)
	types   []uint32
	count   int
	values  []param
	// bytes is never empty, so that it has an address.
	bytes []byte
}

func (p *packedRows) size() int { return len(p.bytes) + len(p.values)*int(unsafe.Sizeof(param{})) }

func (p *packedRows) add(number int, row []any) error {
	if len(row) != len(p.types) {
		return Errorf(KindMisuse, "row %d has %d values, but the COPY has %d columns", number, len(row), len(p.types))
	}
	for i, arg := range row {
		var native param
		switch arg := arg.(type) {
		case nil:
		case int:
			native = param{kind: int32(value.Int), data: [2]uint64{uint64(arg)}}
		case int64:
			native = param{kind: int32(value.Int), data: [2]uint64{uint64(arg)}}
		case float64:
			native = param{kind: int32(value.Float), data: [2]uint64{math.Float64bits(arg)}}
		case string:
			native = param{kind: int32(value.Text), data: [2]uint64{uint64(len(p.bytes)), uint64(len(arg))}}
			p.bytes = append(p.bytes, arg...)
		case time.Time:
			native = timeParam(arg)
		default:
			converted, err := p.convert(arg)
			if err == nil && converted.ForType != nil {
				converted, err = converted.ForType(p.types[i])
			}
			if err != nil {
				return fmt.Errorf("row %d, column %d: %w", number, i+1, err)
			}
			native = p.param(&converted)
		}
		p.values = append(p.values, native)
	}
	p.count++
	return nil
}

func timeParam(t time.Time) param {
	native := param{kind: int32(value.Timestamp)}
	_, offset := t.Zone()
	*(*C.quorate_timestamp)(unsafe.Pointer(&native.data)) = C.quorate_timestamp{
		seconds:     C.int64_t(t.Unix()),
		nanoseconds: C.uint32_t(t.Nanosecond()),
		utc_offset:  C.int32_t(offset),
	}
	return native
}

// param returns the library's form of a value, and keeps its bytes.
func (p *packedRows) param(v *value.Value) param {
	native := param{kind: int32(v.Kind)}
	switch v.Kind {
	case value.Bool, value.Int, value.Date:
		native.data[0] = uint64(v.Int)
	case value.Float:
		native.data[0] = math.Float64bits(v.Float)
	case value.Text, value.Blob, value.Decimal, value.JSON:
		native.data = [2]uint64{uint64(len(p.bytes)), uint64(len(v.Bytes) + len(v.Suffix))}
		p.bytes = append(append(p.bytes, v.Bytes...), v.Suffix...)
	case value.Timestamp:
		native = timeParam(v.Time)
	case value.UUID:
		*(*[16]byte)(unsafe.Pointer(&native.data)) = v.UUID
	}
	return native
}

func (p *packedRows) send(run copying) error {
	bytes := (*C.char)(unsafe.Pointer(&p.bytes[0]))
	packed := bytes
	if len(p.values) > 0 {
		packed = (*C.char)(unsafe.Pointer(&p.values[0]))
	}
	err := run.step(func(timeout C.int64_t, native **C.quorate_error) C.quorate_status {
		return C.qg_copy_write_rows(run.conn.handle, packed, C.size_t(len(p.values)), bytes, C.size_t(p.count), timeout,
			run.b.handle(), native)
	})
	p.count, p.values, p.bytes = 0, p.values[:0], p.bytes[:1]
	return err
}
