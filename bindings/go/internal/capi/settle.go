package capi

// #include "shim.h"
import "C"

import (
	"context"
	"unsafe"
)

// Settle reports whether the write was applied whose error had this token. It needs no connection of the pool.
func (p *Pool) Settle(ctx context.Context, token string) (bool, error) {
	b, err := bound(ctx)
	if err != nil {
		return false, err
	}
	defer b.release()
	text := C.CString(token)
	defer C.free(unsafe.Pointer(text))
	var applied C.bool
	err = p.call(ctx, func(handle *C.quorate_pool, native **C.quorate_error) C.quorate_status {
		return C.qg_pool_settle(handle, text, C.size_t(len(token)), b.timeout, b.handle(), &applied, native)
	})
	return bool(applied), err
}

// Settle is that of the connection's pool.
func (c *Conn) Settle(ctx context.Context, token string) (bool, error) {
	return c.pool.Settle(ctx, token)
}
