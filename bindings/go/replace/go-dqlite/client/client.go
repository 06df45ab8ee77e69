// Package client administers a dqlite cluster. It is quorate's replacement for go-dqlite's package.
package client

import (
	"context"
	"fmt"
	"net"
	"strings"

	"github.com/canonical/go-dqlite/v3/internal/adapt"
	core "github.com/quorate/quorate/bindings/go/dqlite/client"
	"github.com/quorate/quorate/bindings/go/quorate"
)

// NodeRole is the role of a node in its cluster.
type NodeRole = adapt.NodeRole

// The roles of nodes.
const (
	// Voter replicates the data and takes part in elections.
	Voter = NodeRole(core.Voter)
	// StandBy replicates the data but does not vote.
	StandBy = NodeRole(core.StandBy)
	// Spare neither replicates nor votes.
	Spare = NodeRole(core.Spare)
)

// NodeInfo is a node of a cluster.
type NodeInfo = adapt.NodeInfo

// NodeMetadata is what a node reports about itself: its failure domain, and its weight when roles are assigned.
type NodeMetadata = core.NodeMetadata

// File is a file of a database: its name and its content.
type File = core.File

// Client sends requests to one node. A change of the cluster fails unless that node is the leader. A Client is safe for
// concurrent use.
type Client struct {
	node *core.Client
	// unused holds the connection that New has made, until a call takes it.
	unused chan net.Conn
}

// New connects to the node at address.
func New(ctx context.Context, address string, options ...Option) (*Client, error) {
	o := newOptions(options)
	conn, err := o.dial(ctx, address)
	if err != nil {
		return nil, adapt.Wrap(err, "failed to establish network connection")
	}
	c, err := o.client(address)
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	c.unused <- conn
	return c, nil
}

// client returns a client that is not connected yet.
func (o *options) client(address string) (*Client, error) {
	unused := make(chan net.Conn, 1)
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		select {
		case conn := <-unused:
			return conn, nil
		default:
			return o.dial(ctx, address)
		}
	}
	node, err := core.NewOnly(address, o.core(dial)...)
	if err != nil {
		return nil, err
	}
	return &Client{node, unused}, nil
}

// Leader returns the leader that the node reports, or a zero NodeInfo if it knows of none.
func (c *Client) Leader(ctx context.Context) (*NodeInfo, error) {
	found, err := c.node.Leader(ctx)
	if err != nil {
		return nil, requestError(err, false)
	}
	leader := adapt.Node(*found)
	return &leader, nil
}

// Cluster returns the nodes of the cluster, as the node lists them.
func (c *Client) Cluster(ctx context.Context) ([]NodeInfo, error) {
	nodes, err := c.node.Cluster(ctx)
	if err != nil {
		return nil, requestError(err, false)
	}
	return adapt.Nodes(nodes), nil
}

// Dump returns the node's copy of a database: its file, and the write-ahead log in a file whose name ends in -wal.
func (c *Client) Dump(ctx context.Context, dbname string) ([]File, error) {
	files, err := c.node.Dump(ctx, dbname)
	return files, requestError(err, false)
}

// Add adds a node and gives it the role in node.Role. A node that is to become a voter must be running.
func (c *Client) Add(ctx context.Context, node NodeInfo) error {
	return requestError(c.node.Add(ctx, adapt.CoreNode(node)), true)
}

// Assign assigns a role to a node. It returns an error if the node already has that role or is unknown.
func (c *Client) Assign(ctx context.Context, id uint64, role NodeRole) error {
	return requestError(c.node.Assign(ctx, id, core.NodeRole(role)), true)
}

// Transfer transfers the leadership to the voter id.
func (c *Client) Transfer(ctx context.Context, id uint64) error {
	return requestError(c.node.Transfer(ctx, id), true)
}

// Remove removes a node from the cluster.
func (c *Client) Remove(ctx context.Context, id uint64) error {
	return requestError(c.node.Remove(ctx, id), true)
}

// Describe returns the node's failure domain and weight.
func (c *Client) Describe(ctx context.Context) (*NodeMetadata, error) {
	metadata, err := c.node.Describe(ctx)
	return metadata, requestError(err, false)
}

// Weight sets the weight of the node. Nodes with a lower weight are preferred when roles are assigned.
func (c *Client) Weight(ctx context.Context, weight uint64) error {
	return requestError(c.node.Weight(ctx, weight), false)
}

// Close closes the client.
func (c *Client) Close() error {
	err := c.node.Close()
	select {
	case conn := <-c.unused:
		return conn.Close()
	default:
		return err
	}
}

// refusal is a failure that a node has answered with.
type refusal struct {
	message string
	whole   *quorate.Error
}

// Error has the form of go-dqlite, because programs compare it: LXD waits for "a configuration change is already in progress (5)".
func (r *refusal) Error() string { return fmt.Sprintf("%s (%d)", r.message, r.whole.Code) }
func (r *refusal) Unwrap() error { return r.whole }

// requestError converts an error, which may be nil. The library puts the name of a change and a colon before the node's message.
func requestError(err error, isChange bool) error {
	failure := adapt.Failure(err)
	if failure == nil || !failure.HasCode {
		return err
	}
	if _, message, found := strings.Cut(failure.Message, ": "); isChange && found {
		return &refusal{message, failure}
	}
	return &refusal{failure.Message, failure}
}
