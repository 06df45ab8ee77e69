package capi

// #include "shim.h"
import "C"

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime/cgo"
	"strconv"
	"strings"
	"time"
	"unsafe"
)

// ConnConfig holds the credentials for a new connection.
type ConnConfig struct {
	// Host and Port identify the server, and cannot be changed. The host of a Unix socket is its directory.
	Host string
	Port uint16
	// User is initially the user from the connection string.
	User string
	// Password is initially empty. If it is left empty, the password from the connection string or the passfile is
	// used.
	Password string
}

// BeforeConnectFunc sets the password of a new connection, and another user if it likes.
type BeforeConnectFunc func(context.Context, *ConnConfig) error

// SetBeforeConnect sets the function that supplies the login of each new connection. See
// quorate_config_set_credentials in quorate.h.
func (c *Config) SetBeforeConnect(f BeforeConnectFunc) error {
	if f == nil {
		return Errorf(KindConfig, "the BeforeConnect function is nil")
	}
	c.beforeConnect = f
	return c.setLogins(logins{context.Background(), f})
}

// logins is a BeforeConnect function, and the context that those of its calls are derived from.
type logins struct {
	ctx    context.Context
	supply BeforeConnectFunc
}

// withOwnLogins returns the configuration for one pool, and a function that ends the contexts of its BeforeConnect.
func (c *Config) withOwnLogins() (own *Config, end func(), err error) {
	if c.beforeConnect == nil {
		return c, func() {}, nil
	}
	if own, err = c.Copy(); err != nil {
		return nil, nil, err
	}
	ctx, end := context.WithCancel(context.Background())
	return own, end, own.setLogins(logins{ctx, c.beforeConnect})
}

func (c *Config) setLogins(l logins) error {
	return c.setFunction(l, func(handle C.uintptr_t, native **C.quorate_error) C.quorate_status {
		return C.qg_config_set_credentials(c.handle, handle, native)
	})
}

//export quorateGoCredentials
func quorateGoCredentials(handle C.uintptr_t, credentials *C.quorate_credentials) C.int32_t {
	l := cgo.Handle(handle).Value().(logins)
	ctx, cancel := l.ctx, func() {}
	if credentials.timeout_ms != C.QUORATE_TIMEOUT_NONE {
		ctx, cancel = context.WithTimeout(ctx, time.Duration(credentials.timeout_ms)*time.Millisecond)
	}
	defer cancel()
	config := ConnConfig{User: C.GoString(credentials.user)}
	config.Host, config.Port = splitAddress(bytesText(credentials.address))
	if err := beforeConnect(ctx, l.supply, &config); err != nil {
		putText(credentials.reason, credentials.reason_size, err.Error())
		return 1
	}
	putText(credentials.user, credentials.user_size, config.User)
	putText(credentials.password, credentials.password_size, config.Password)
	return 0
}

// beforeConnect calls f on a goroutine of its own, which f may end, and checks what it has done.
func beforeConnect(ctx context.Context, f BeforeConnectFunc, config *ConnConfig) error {
	before := *config
	done := make(chan error, 1)
	go func() {
		err := errors.New("BeforeConnect has not returned")
		defer func() { done <- err }()
		guard("BeforeConnect", func() { err = f(ctx, config) })
	}()
	switch err := <-done; {
	case err != nil:
		return fmt.Errorf("BeforeConnect: %w", err)
	case config.Host != before.Host || config.Port != before.Port:
		return errors.New("BeforeConnect cannot change Host or Port")
	case strings.ContainsRune(config.User+config.Password, 0):
		return errors.New("BeforeConnect has set a user or a password with a NUL")
	}
	return nil
}

// splitAddress returns the host and the port of an address of the library.
func splitAddress(address string) (string, uint16) {
	host, port, isUnix := strings.Cut(address, "/.s.PGSQL.")
	if !isUnix {
		var err error
		if host, port, err = net.SplitHostPort(address); err != nil {
			return address, 0
		}
	}
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return address, 0
	}
	return host, uint16(number)
}

// putText writes as much of text as fits into a buffer of the library, which notices a full one.
func putText(buffer *C.char, size C.size_t, text string) {
	bytes := unsafe.Slice((*byte)(unsafe.Pointer(buffer)), int(size))
	bytes[copy(bytes[:len(bytes)-1], text)] = 0
}
