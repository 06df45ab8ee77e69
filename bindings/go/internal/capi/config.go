package capi

// #include "shim.h"
import "C"

import (
	"log"
	"runtime"
	"runtime/cgo"
	"time"
)

// Config is the configuration of a pool: a connection string, options set by name, and callbacks. Only one goroutine
// at a time may change it.
type Config struct {
	handle *C.quorate_config
	// warn receives the binding's own warnings, about handles that were not closed.
	warn func(string)
	// hasHook reports whether there is a statement hook.
	hasHook bool
	// beforeConnect is nil unless it was set.
	beforeConnect BeforeConnectFunc
}

// NewConfig parses a connection string.
func NewConfig(url string) (*Config, error) {
	var handle *C.quorate_config
	err := call(unbounded, nil, func(native **C.quorate_error) C.quorate_status {
		return C.quorate_config_new(stringData(url), C.size_t(len(url)), &handle, native)
	})
	if err != nil {
		return nil, err
	}
	return newConfig(handle, func(message string) { log.Print("quorate: " + message) }), nil
}

func newConfig(handle *C.quorate_config, warn func(string)) *Config {
	c := &Config{handle: handle, warn: warn}
	runtime.SetFinalizer(c, func(c *Config) { C.quorate_config_free(c.handle) })
	return c
}

// Set sets an option by its name, as in a connection string.
func (c *Config) Set(option, value string) error {
	return call(unbounded, c, func(native **C.quorate_error) C.quorate_status {
		return C.quorate_config_set(c.handle, stringData(option), C.size_t(len(option)), stringData(value),
			C.size_t(len(value)), native)
	})
}

// Get returns the value of an option by its name, and reports whether it has one.
func (c *Config) Get(option string) (value string, ok bool, err error) {
	var buffer *C.quorate_buffer
	err = call(unbounded, c, func(native **C.quorate_error) C.quorate_status {
		return C.quorate_config_get(c.handle, stringData(option), C.size_t(len(option)), &buffer, native)
	})
	if err != nil || buffer == nil {
		return "", false, err
	}
	return takeBuffer(buffer), true, nil
}

// duration returns the value of an option that is a duration.
func (c *Config) duration(option string) (time.Duration, error) {
	text, _, err := c.Get(option)
	if err != nil || text == "" {
		return 0, err
	}
	limit, err := time.ParseDuration(text)
	if err != nil {
		return 0, Errorf(KindInternal, "the option %s is %q: %v", option, text, err)
	}
	return limit, nil
}

// Name returns the name of the database.
func (c *Config) Name() (string, error) {
	var buffer *C.quorate_buffer
	err := call(unbounded, c, func(native **C.quorate_error) C.quorate_status {
		return C.quorate_config_name(c.handle, &buffer, native)
	})
	if err != nil {
		return "", err
	}
	return takeBuffer(buffer), nil
}

// Copy returns a copy that can be changed independently. Callbacks are shared.
func (c *Config) Copy() (*Config, error) {
	var handle *C.quorate_config
	err := call(unbounded, c, func(native **C.quorate_error) C.quorate_status {
		return C.quorate_config_copy(c.handle, &handle, native)
	})
	if err != nil {
		return nil, err
	}
	copied := newConfig(handle, c.warn)
	copied.hasHook, copied.beforeConnect = c.hasHook, c.beforeConnect
	return copied, nil
}

// SetLog sets the function that receives the library's log messages. level ranges from 1 for errors to 4 for debug
// messages. f is called by several threads at once, and must not use the pool.
func (c *Config) SetLog(f func(level int, message string)) error {
	c.warn = func(message string) { f(2, message) }
	return c.setFunction(f, func(handle C.uintptr_t, native **C.quorate_error) C.quorate_status {
		return C.qg_config_set_log(c.handle, handle, native)
	})
}

// SetBalance sets the function that chooses among the instances of Picodata. f returns the index of a candidate. It
// is called by several goroutines at once, should return within microseconds, and must not use the pool.
func (c *Config) SetBalance(f func([]Candidate) int) error {
	return c.setFunction(f, func(handle C.uintptr_t, native **C.quorate_error) C.quorate_status {
		return C.qg_config_set_balance(c.handle, handle, native)
	})
}

// SetDial sets the function that opens connections. TLS, if configured, runs on top of the connection that f returns.
func (c *Config) SetDial(f DialFunc) error {
	return c.setFunction(f, func(handle C.uintptr_t, native **C.quorate_error) C.quorate_status {
		return C.qg_config_set_dial(c.handle, handle, native)
	})
}

// SetStore sets the store that holds the nodes of a dqlite cluster. It replaces the hosts.
func (c *Config) SetStore(store *Store) error {
	defer runtime.KeepAlive(store)
	return call(unbounded, c, func(native **C.quorate_error) C.quorate_status {
		return C.quorate_config_set_store(c.handle, store.handle, native)
	})
}

// setFunction passes a Go function to the library. The library frees its handle, even if it rejects the function.
func (c *Config) setFunction(f interface{}, set func(C.uintptr_t, **C.quorate_error) C.quorate_status) error {
	handle := C.uintptr_t(cgo.NewHandle(f))
	return call(unbounded, c, func(native **C.quorate_error) C.quorate_status {
		return set(handle, native)
	})
}

func takeBuffer(buffer *C.quorate_buffer) string {
	var length C.size_t
	text := goString(C.quorate_buffer_data(buffer, &length), length)
	C.quorate_buffer_free(buffer)
	return text
}
