package client

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"syscall"

	"github.com/quorate/quorate/bindings/go/dqlite"
	"github.com/quorate/quorate/bindings/go/internal/relay"
)

// DialFunc connects to the node at address. Several goroutines call it at once.
type DialFunc = dqlite.DialFunc

// LogFunc receives a client's log messages. Several goroutines call it at once.
type LogFunc = dqlite.LogFunc

// LogLevel is the severity of a message.
type LogLevel = dqlite.LogLevel

// The levels of messages. Nothing is logged at LogNone.
const (
	LogNone  = dqlite.LogNone
	LogDebug = dqlite.LogDebug
	LogInfo  = dqlite.LogInfo
	LogWarn  = dqlite.LogWarn
	LogError = dqlite.LogError
)

// DefaultLogFunc discards every message.
func DefaultLogFunc(LogLevel, string, ...interface{}) {}

// DefaultDialFunc connects to a TCP address, or to a Unix socket if the address begins with @. Without WithDialFunc,
// the library connects to both directly.
func DefaultDialFunc(ctx context.Context, address string) (net.Conn, error) {
	return relay.Dial(ctx, address)
}

// DialFuncWithTLS returns a DialFunc that uses TLS on the connections that dial returns. A node's certificate must be
// valid for config.ServerName, or else for the host that is dialled.
func DialFuncWithTLS(dial DialFunc, config *tls.Config) DialFunc {
	return func(ctx context.Context, address string) (net.Conn, error) {
		config := config.Clone()
		if config.ServerName == "" {
			host, _, err := net.SplitHostPort(address)
			if err != nil {
				return nil, err
			}
			config.ServerName = host
		}
		plain, err := dial(ctx, address)
		if err != nil {
			return nil, err
		}
		conn := tls.Client(plain, config)
		if err := conn.HandshakeContext(ctx); err != nil {
			_ = plain.Close()
			// The library receives only a number, and this one says that the network was not the cause.
			return nil, fmt.Errorf("TLS with %s: %v: %w", address, err, syscall.EPROTO)
		}
		return conn, nil
	}
}
