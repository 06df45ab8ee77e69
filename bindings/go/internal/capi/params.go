package capi

// #include "shim.h"
import "C"

import (
	"unsafe"

	"github.com/quorate/quorate/bindings/go/internal/value"
)

// param is a quorate_value whose pointers are offsets: while C runs, Go memory must not hold pointers to Go memory.
type param struct {
	kind       int32
	nameLength uint32
	name       uintptr
	data       [2]uint64
}

// param must have the same layout as quorate_value.
var _ [unsafe.Sizeof(param{})]struct{} = [unsafe.Sizeof(C.quorate_value{})]struct{}{}

// pack returns parameters in the form that qg_resolve expects: a param for each, and then their bytes. It uses room if
// they fit.
func pack(args []value.Value, room []param) *C.char {
	if len(args) == 0 {
		return nil
	}
	const paramSize = int(unsafe.Sizeof(param{}))
	size := 0
	for i := range args {
		size += len(args[i].Name) + len(args[i].Bytes) + len(args[i].Suffix)
	}
	memory := room
	if count := len(args) + (size+paramSize-1)/paramSize; count > len(room) {
		memory = make([]param, count)
	}
	bytes := unsafe.Slice((*byte)(unsafe.Pointer(&memory[0])), len(memory)*paramSize)
	end := len(args) * paramSize
	for i := range args {
		arg, native := &args[i], &memory[i]
		*native = param{kind: int32(arg.Kind), nameLength: uint32(len(arg.Name)), name: uintptr(end)}
		end += copy(bytes[end:], arg.Name)
		switch arg.Kind {
		case value.Bool, value.Int, value.Date:
			native.data[0] = uint64(arg.Int)
		case value.Float:
			*(*float64)(unsafe.Pointer(&native.data)) = arg.Float
		case value.Text, value.Blob, value.Decimal, value.JSON:
			native.data[0] = uint64(end)
			native.data[1] = uint64(len(arg.Bytes) + len(arg.Suffix))
			end += copy(bytes[end:], arg.Bytes)
			end += copy(bytes[end:], arg.Suffix)
		case value.Timestamp:
			_, offset := arg.Time.Zone()
			*(*C.quorate_timestamp)(unsafe.Pointer(&native.data)) = C.quorate_timestamp{
				seconds:     C.int64_t(arg.Time.Unix()),
				nanoseconds: C.uint32_t(arg.Time.Nanosecond()),
				utc_offset:  C.int32_t(offset),
			}
		case value.UUID:
			*(*[16]byte)(unsafe.Pointer(&native.data)) = arg.UUID
		}
	}
	return (*C.char)(unsafe.Pointer(&memory[0]))
}

// place is the object that a statement is for: a pool, a connection, a batch or a sharding key.
type place struct {
	where  C.int32_t
	object unsafe.Pointer
}

// request holds the arguments of a call for one statement. sql and params are in Go's memory.
type request struct {
	call        C.qg_call
	sql, params *C.char
}

func newRequest(at place, sql string, args []value.Value, b *bounds) request {
	return newRequestIn(nil, at, sql, args, b)
}

// newRequestIn is newRequest with room for the parameters, which is in use as long as the request.
func newRequestIn(room []param, at place, sql string, args []value.Value, b *bounds) request {
	call := C.qg_call{
		where:      at.where,
		object:     address(at.object),
		sql_len:    C.size_t(len(sql)),
		params_len: C.size_t(len(args)),
		timeout_ms: b.timeout,
		cancel:     address(unsafe.Pointer(b.handle())),
	}
	return request{call, stringData(sql), pack(args, room)}
}

// address returns a pointer to C's memory as a number; see qg_call.
func address(native unsafe.Pointer) C.uintptr_t { return C.uintptr_t(uintptr(native)) }

var empty = [1]byte{}

// stringData returns a pointer to the bytes of a string. It is never nil, which the library would reject.
func stringData(s string) *C.char {
	if len(s) == 0 {
		return (*C.char)(unsafe.Pointer(&empty[0]))
	}
	type header struct {
		data unsafe.Pointer
		len  int
	}
	return (*C.char)((*header)(unsafe.Pointer(&s)).data)
}
