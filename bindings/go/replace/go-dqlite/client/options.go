package client

import (
	"context"
	"crypto/tls"
	"net"

	"github.com/canonical/go-dqlite/v3/internal/adapt"
	"github.com/canonical/go-dqlite/v3/logging"
	core "github.com/quorate/quorate/bindings/go/dqlite/client"
)

// DialFunc connects to the node at an address. Several goroutines call it at once.
type DialFunc = adapt.DialFunc

// DefaultDialFunc connects to a TCP address, or to a Unix socket if the address begins with @.
func DefaultDialFunc(ctx context.Context, address string) (net.Conn, error) {
	return core.DefaultDialFunc(ctx, address)
}

// DialFuncWithTLS returns a DialFunc that uses TLS on the connections that dial returns. A node's certificate must be valid for
// config.ServerName, or else for the host that is dialled.
func DialFuncWithTLS(dial DialFunc, config *tls.Config) DialFunc {
	return core.DialFuncWithTLS(dial, config)
}

// LogFunc receives log messages. Several goroutines call it at once.
type LogFunc = logging.Func

// LogLevel is the severity of a message.
type LogLevel = logging.Level

// The levels of messages. Nothing is logged at LogNone.
const (
	LogNone  = logging.None
	LogDebug = logging.Debug
	LogInfo  = logging.Info
	LogWarn  = logging.Warn
	LogError = logging.Error
)

// DefaultLogFunc discards every message.
func DefaultLogFunc(LogLevel, string, ...interface{}) {}

type options struct {
	dial        DialFunc
	log         LogFunc
	leaderConns int64
}

// Option configures a Client.
type Option func(*options)

// WithDialFunc sets the function that opens connections.
func WithDialFunc(dial DialFunc) Option { return func(o *options) { o.dial = dial } }

// WithLogFunc sets the function that receives log messages.
func WithLogFunc(log LogFunc) Option { return func(o *options) { o.log = log } }

// WithConcurrentLeaderConns sets how many nodes are asked for the leader at once. The default is 10.
func WithConcurrentLeaderConns(maxConns int64) Option {
	return func(o *options) { o.leaderConns = maxConns }
}

func newOptions(list []Option) *options {
	o := &options{}
	for _, option := range list {
		option(o)
	}
	if o.dial == nil {
		o.dial = DefaultDialFunc
	}
	if o.log == nil {
		o.log = DefaultLogFunc
	}
	return o
}

// core returns the options for quorate's package, with go-dqlite's defaults.
func (o *options) core(dial DialFunc) []core.Option {
	all := []core.Option{core.WithDialFunc(dial), core.WithLogFunc(adapt.CoreLog(o.log))}
	for _, option := range adapt.ClientDefaults {
		all = append(all, core.WithOption(option[0], option[1]))
	}
	if o.leaderConns != 0 {
		all = append(all, core.WithConcurrentLeaderConns(o.leaderConns))
	}
	return all
}
