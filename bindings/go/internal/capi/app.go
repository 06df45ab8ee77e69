package capi

// #include "shim.h"
import "C"

import (
	"context"
	"runtime"
	"runtime/cgo"
	"sync"
)

// AppConfig is the configuration of a dqlite node that manages itself. Only one goroutine at a time may change it.
type AppConfig struct {
	handle *C.quorate_app_config
}

// NewAppConfig returns the configuration of an app that stores its data in directory.
func NewAppConfig(directory string) (*AppConfig, error) {
	var handle *C.quorate_app_config
	err := call(unbounded, nil, func(native **C.quorate_error) C.quorate_status {
		return C.quorate_app_config_new(stringData(directory), C.size_t(len(directory)), &handle, native)
	})
	if err != nil {
		return nil, err
	}
	c := &AppConfig{handle: handle}
	runtime.SetFinalizer(c, func(c *AppConfig) { C.quorate_app_config_free(c.handle) })
	return c, nil
}

// Set sets an option by its name; see quorate_app_config_set in quorate.h.
func (c *AppConfig) Set(option, value string) error {
	return call(unbounded, c, func(native **C.quorate_error) C.quorate_status {
		return C.quorate_app_config_set(c.handle, stringData(option), C.size_t(len(option)), stringData(value),
			C.size_t(len(value)), native)
	})
}

// SetDial sets the function that connects to other nodes. The node then listens only at App.LocalAddress.
func (c *AppConfig) SetDial(f DialFunc) error {
	handle := C.uintptr_t(cgo.NewHandle(f))
	return call(unbounded, c, func(native **C.quorate_error) C.quorate_status {
		return C.qg_app_config_set_dial(c.handle, handle, native)
	})
}

// SetRoles sets the function that receives the id of the leader and the nodes after each check of the roles. The
// app's thread waits for f, and f must not close the app.
func (c *AppConfig) SetRoles(f func(leader uint64, nodes []Node)) error {
	handle := C.uintptr_t(cgo.NewHandle(f))
	return call(unbounded, c, func(native **C.quorate_error) C.quorate_status {
		return C.qg_app_config_set_roles(c.handle, handle, native)
	})
}

//export quorateGoRoles
func quorateGoRoles(handle C.uintptr_t, leader C.uint64_t, nodes *C.quorate_nodes) {
	f := cgo.Handle(handle).Value().(func(uint64, []Node))
	guard("the roles adjustment hook", func() { f(uint64(leader), readNodes(nodes)) })
}

// SetLog sets the function that receives the app's log messages; see Config.SetLog.
func (c *AppConfig) SetLog(f func(level int, message string)) error {
	handle := C.uintptr_t(cgo.NewHandle(f))
	return call(unbounded, c, func(native **C.quorate_error) C.quorate_status {
		return C.qg_app_config_set_log(c.handle, handle, native)
	})
}

// App is a running app. It runs until it is closed, even if it is no longer referenced. It is safe for concurrent
// use.
type App struct {
	handle *C.quorate_app
	close  sync.Once
}

// Start starts the app. It blocks until the node accepts connections or ctx ends.
func (c *AppConfig) Start(ctx context.Context) (*App, error) {
	b, err := bound(ctx)
	if err != nil {
		return nil, err
	}
	defer b.release()
	var handle *C.quorate_app
	err = call(ctx, c, func(native **C.quorate_error) C.quorate_status {
		return C.quorate_app_start_within(c.handle, b.timeout, b.handle(), &handle, native)
	})
	if err != nil {
		return nil, err
	}
	warnOfOlderSQLite()
	return &App{handle: handle}, nil
}

// ID returns the id of the node.
func (a *App) ID() uint64 {
	defer runtime.KeepAlive(a)
	return uint64(C.quorate_app_id(a.handle))
}

// Address returns the address at which clients and other nodes reach the node.
func (a *App) Address() string {
	defer runtime.KeepAlive(a)
	var length C.size_t
	address := C.quorate_app_address(a.handle, &length)
	return goString(address, length)
}

// LocalAddress returns the address at which this process, and no other, reaches the node in plain text.
func (a *App) LocalAddress() string {
	defer runtime.KeepAlive(a)
	var length C.size_t
	address := C.quorate_app_local_address(a.handle, &length)
	return goString(address, length)
}

// Ready waits until the node is a member of its cluster and has its role. It has no timeout if ctx has no deadline.
func (a *App) Ready(ctx context.Context) error {
	return a.call(ctx, func(b *bounds, native **C.quorate_error) C.quorate_status {
		if b.timeout == C.QUORATE_TIMEOUT_DEFAULT {
			b.timeout = C.QUORATE_TIMEOUT_NONE
		}
		return C.quorate_app_ready(a.handle, b.timeout, b.handle(), native)
	})
}

// Handover transfers the node's duties to other nodes before the app is closed.
func (a *App) Handover(ctx context.Context) error {
	return a.call(ctx, func(b *bounds, native **C.quorate_error) C.quorate_status {
		return C.quorate_app_handover(a.handle, b.timeout, b.handle(), native)
	})
}

func (a *App) call(ctx context.Context, f func(b *bounds, native **C.quorate_error) C.quorate_status) error {
	b, err := bound(ctx)
	if err != nil {
		return err
	}
	defer b.release()
	return call(ctx, a, func(native **C.quorate_error) C.quorate_status { return f(&b, native) })
}

// Close stops the app and its node. The data is on disk when Close returns. Further calls do nothing.
func (a *App) Close() error {
	a.close.Do(func() {
		runtime.SetFinalizer(a, func(a *App) { C.quorate_app_free(a.handle) })
	})
	return call(unbounded, a, func(native **C.quorate_error) C.quorate_status {
		return C.quorate_app_close(a.handle, native)
	})
}
