package capi

// #include "shim.h"
// quorate_status qg_config_set_notice(const quorate_config *config, uintptr_t handle, quorate_error **error);
// quorate_status qg_connection_set_notice(const quorate_connection *connection, uintptr_t handle, quorate_error **error);
import "C"

import "runtime/cgo"

// Notice is an informational or warning message from the server, such as one from RAISE NOTICE.
type Notice struct {
	// Level is 2 for a warning, 4 for the severities LOG and DEBUG, and otherwise 3, as in log messages.
	Level int
	// Code is the SQLSTATE.
	Code    string
	Message string
	// Fields have the names of pgx's Notice. Severity is WARNING, NOTICE, INFO, LOG or DEBUG.
	Fields
}

//export quorateGoNotice
func quorateGoNotice(handle C.uintptr_t, level C.int32_t, native *C.quorate_error) {
	f := cgo.Handle(handle).Value().(func(*Notice))
	read := newFailure(native)
	guard("the notice function", func() {
		f(&Notice{Level: int(level), Code: read.SQLState, Message: read.Message, Fields: read.Fields})
	})
}

// SetNotice sets the function that receives the notices of all connections. It is called by several goroutines at once,
// and must not use the pool.
func (c *Config) SetNotice(f func(*Notice)) error {
	return c.setFunction(f, func(handle C.uintptr_t, native **C.quorate_error) C.quorate_status {
		return C.qg_config_set_notice(c.handle, handle, native)
	})
}

// SetNotice sets the function that receives the notices of this connection, in place of that of its pool. It must not use
// the connection.
func (c *Conn) SetNotice(f func(*Notice)) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.handle == nil {
		return closedConn()
	}
	return call(unbounded, c, func(native **C.quorate_error) C.quorate_status {
		return C.qg_connection_set_notice(c.handle, C.uintptr_t(cgo.NewHandle(f)), native)
	})
}
