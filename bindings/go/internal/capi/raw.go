package capi

// #include "shim.h"
import "C"

import (
	"bytes"
	"context"
	"unsafe"

	"github.com/quorate/quorate/bindings/go/internal/value"
)

// OpenRawPool opens a pool for a caller that decodes values itself. Each cell of its rows is NULL or the bytes that the
// server has sent, and its batches stop at their first error.
func OpenRawPool(config *Config) (*Pool, error) {
	p, err := OpenPool(config)
	if err == nil {
		p.raw = true
	}
	return p, err
}

// SetBinaryTypes sets the OIDs of the types whose binary form the caller knows. PostgreSQL sends the others as text.
func (c *Config) SetBinaryTypes(oids []uint32) error {
	var first *C.uint32_t
	if len(oids) > 0 {
		first = (*C.uint32_t)(unsafe.Pointer(&oids[0]))
	}
	return call(unbounded, c, func(native **C.quorate_error) C.quorate_status {
		return C.quorate_config_set_binary_types(c.handle, first, C.size_t(len(oids)), native)
	})
}

// RawColumn is what the server has said about a column; see quorate_raw_column in quorate.h.
type RawColumn struct {
	Name         string
	Type         uint32
	TypeModifier int32
	TypeSize     int16
	Table        uint32
	TableColumn  uint16
	IsBinary     bool
}

func newRawColumn(name string, sent C.quorate_raw_column) RawColumn {
	return RawColumn{
		Name:         name,
		Type:         uint32(sent.type_number),
		TypeModifier: int32(sent.type_modifier),
		TypeSize:     int16(sent.type_size),
		Table:        uint32(sent.table_number),
		TableColumn:  uint16(sent.table_column),
		IsBinary:     bool(sent.is_binary),
	}
}

// RawColumns returns the columns of raw rows. The slice must not be changed.
func (r *Rows) RawColumns() []RawColumn { return r.raw }

// Raw returns the bytes in a cell of raw rows, or nil for NULL. They are valid as long as the cell.
func (c *Cell) Raw() []byte {
	if c.Kind() == value.Null {
		return nil
	}
	if bytes := c.Bytes(); bytes != nil {
		return bytes
	}
	return []byte{}
}

// HaveArrived reports whether all rows are in memory.
func (r *Rows) HaveArrived() bool { return r.handle == nil }

// CommandTag returns the server's command tag for raw rows that were closed.
func (r *Rows) CommandTag() string { return r.tag }

// keepTag stores the command tag of raw rows that have ended or were closed.
func (r *Rows) keepTag() {
	if r.memory == nil || !r.memory.raw {
		return
	}
	if r.handle != nil {
		C.quorate_rows_command_tag(r.handle, &r.memory.tag, nil)
	}
	if tag := tagBytes(&r.memory.tag); string(tag) != r.place.tag {
		r.place.tag = string(tag)
	}
	r.tag = r.place.tag
}

func tagBytes(tag *C.quorate_command_tag) []byte {
	all := unsafe.Slice((*byte)(unsafe.Pointer(&tag.text[0])), len(tag.text))
	return all[:bytes.IndexByte(all, 0)]
}

// ExecText runs statements without parameters, and returns the command tag of the last.
func (c *Conn) ExecText(ctx context.Context, sql string) (string, error) {
	var tag C.quorate_command_tag
	err := c.call(ctx, func(b *bounds) error {
		if _, err := exec(newRequest(c.place(), sql, nil, b), c, b); err != nil {
			return err
		}
		var native *C.quorate_error
		status := C.quorate_connection_command_tag(c.handle, &tag, &native)
		if err := failed(unbounded, status, native); err != nil {
			return WithOutcome(err, Unknown)
		}
		return nil
	})
	return string(tagBytes(&tag)), err
}

// ParameterTypes has the server parse a statement, and returns its numbers for the types of the parameters.
func (c *Conn) ParameterTypes(ctx context.Context, sql string) ([]uint32, error) {
	_, types, err := c.prepare(ctx, sql)
	return types, err
}
