package client

import (
	"context"
	"time"

	"github.com/canonical/go-dqlite/v3/internal/adapt"
	core "github.com/quorate/quorate/bindings/go/dqlite/client"
)

// attemptTimeout is how long a direct connector may take to connect.
const attemptTimeout = 15 * time.Second

// FindLeader looks for the leader among the nodes in store until it is found or ctx is done, and returns a client of that
// node. If it finds none, it logs why and returns driver.ErrNoAvailableLeader.
func FindLeader(ctx context.Context, store NodeStore, options ...Option) (*Client, error) {
	o := newOptions(options)
	found, err := core.FindLeader(ctx, adapt.CoreStore(store, o.log), o.core(o.dial)...)
	if adapt.IsNoLeader(err) {
		o.log(LogWarn, "%v", err)
		return nil, adapt.ErrNoAvailableLeader
	}
	if err != nil {
		return nil, err
	}
	defer found.Close()
	return o.client(found.Address())
}

// Connector creates clients that have the same options. It is safe for concurrent use.
type Connector struct {
	connect func(context.Context) (*Client, error)
}

// NewLeaderConnector returns a connector that creates clients with FindLeader.
func NewLeaderConnector(store NodeStore, options ...Option) *Connector {
	return &Connector{func(ctx context.Context) (*Client, error) { return FindLeader(ctx, store, options...) }}
}

// NewDirectConnector returns a connector that creates clients with New. The id of the node is not needed to reach it.
func NewDirectConnector(_ uint64, address string, options ...Option) *Connector {
	return &Connector{func(ctx context.Context) (*Client, error) {
		ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
		defer cancel()
		return New(ctx, address, options...)
	}}
}

// Connect returns a new client.
func (c *Connector) Connect(ctx context.Context) (*Client, error) { return c.connect(ctx) }
