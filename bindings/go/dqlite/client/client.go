// Package client administers a dqlite cluster, with the API of go-dqlite's package client. It finds the leader, lists
// the nodes and their roles, adds and removes nodes, transfers the leadership, and dumps databases.
//
//	store, err := client.DefaultNodeStore("/var/lib/app/cluster.yaml")
//	leader, err := client.FindLeader(ctx, store)
//	nodes, err := leader.Cluster(ctx)
//	err = leader.Transfer(ctx, nodes[1].ID)
//
// Every error is a *quorate.Error. A call whose context has no deadline has a timeout of 30 seconds.
//
// The package differs from go-dqlite on purpose: a client is not bound to the node that it first contacted, unless it
// comes from NewOnly. Changes are sent to the current leader, and are retried there if they were rejected because the
// leader had changed. A change whose outcome is unknown is not retried. Concurrent calls do not block each other.
package client

import (
	"context"
	"errors"
	"strconv"
	"sync/atomic"

	"github.com/quorate/quorate/bindings/go/dqlite"
	"github.com/quorate/quorate/bindings/go/internal/capi"
	"github.com/quorate/quorate/bindings/go/internal/cluster"
	"github.com/quorate/quorate/bindings/go/quorate"
)

// ErrNoAvailableLeader matches, with errors.Is, the error of a call for which no leader was found in time. The error
// contains the result from each node.
var ErrNoAvailableLeader = dqlite.ErrNoAvailableLeader

// NodeInfo is a node of a cluster, as the leader lists it.
type NodeInfo = capi.Node

// NodeRole is the role of a node in its cluster.
type NodeRole = capi.Role

// The roles of nodes.
const (
	// Voter replicates the data and takes part in elections.
	Voter = capi.Voter
	// StandBy replicates the data but does not vote.
	StandBy = capi.StandBy
	// Spare neither replicates nor votes.
	Spare = capi.Spare
)

// NodeMetadata is what a node reports about itself: the number of its failure domain, and its weight when roles are
// assigned.
type NodeMetadata = capi.Metadata

// File is a file of a database: its name and its content.
type File = capi.File

// Client administers a cluster. It is safe for concurrent use.
type Client struct {
	// first gets each request: the current leader, or only the node at address.
	first *capi.Cluster
	// second gets the changes that first has not taken, and may be nil.
	second *capi.Cluster
	// address is the address of the node that Describe and Weight contact.
	address string
	// leader is nil while the node at address is asked about the cluster. Otherwise it is first or second.
	leader atomic.Pointer[capi.Cluster]
}

type options struct {
	dial   DialFunc
	log    LogFunc
	values [][2]string
}

// Option configures a Client.
type Option func(*options)

// WithDialFunc sets the function that opens connections.
func WithDialFunc(dial DialFunc) Option {
	return func(o *options) { o.dial = dial }
}

// WithLogFunc sets the function that receives log messages.
func WithLogFunc(log LogFunc) Option {
	return func(o *options) { o.log = log }
}

// WithConcurrentLeaderConns sets how many nodes are asked for the leader at once. The default is 10.
func WithConcurrentLeaderConns(count int64) Option {
	return func(o *options) {
		o.values = append(o.values, [2]string{"probe_limit", strconv.FormatInt(count, 10)})
	}
}

// WithMaxMessage sets the maximum size of a reply in bytes, which limits the size of a database for Dump. The default
// is 4 GiB.
func WithMaxMessage(size uint32) Option {
	return func(o *options) {
		o.values = append(o.values, [2]string{"max_message", strconv.FormatUint(uint64(size), 10)})
	}
}

// WithOption sets an option by its connection string name, such as `timeout`.
func WithOption(name, value string) Option {
	return func(o *options) { o.values = append(o.values, [2]string{name, value}) }
}

// FindLeader looks for the leader among the nodes in store until it is found or ctx is done. The client that it returns
// contacts the current leader; Describe and Weight contact the node that was the leader when it was found.
func FindLeader(ctx context.Context, store NodeStore, options ...Option) (*Client, error) {
	native, err := cluster.Native(cluster.ReadOnly(store))
	if err != nil {
		return nil, err
	}
	leader, err := newCluster(native, options)
	if err != nil {
		return nil, err
	}
	address, err := leader.Leader(ctx)
	if err != nil {
		leader.Close()
		return nil, err
	}
	c := &Client{first: leader, address: address}
	c.leader.Store(leader)
	return c, nil
}

// New returns a client for the node at address, which must be reachable. Leader, Cluster, Describe, Weight and Dump contact
// only that node. A change is sent to that node first and, if it is not the leader, to the leader that it reports. Once the
// leader has made a change for this client, Leader and Cluster ask the leader, because the node may not have seen the change
// yet.
func New(ctx context.Context, address string, options ...Option) (*Client, error) {
	c, err := newOfNode(address, options)
	if err != nil {
		return nil, err
	}
	if _, err := c.Describe(ctx); err != nil {
		_ = c.Close()
		return nil, err
	}
	return c, nil
}

// NewOnly returns a client that contacts no node but the one at address, except in Restore. A change fails with
// quorate.KindNotLeader unless that node is the leader. The first call connects.
func NewOnly(address string, options ...Option) (*Client, error) {
	c, err := newOfNode(address, options)
	if err != nil {
		return nil, err
	}
	c.second.Close()
	c.second = nil
	return c, nil
}

func newOfNode(address string, options []Option) (*Client, error) {
	native, err := capi.MemoryStore([]NodeInfo{{Address: address}})
	if err != nil {
		return nil, err
	}
	leader, err := newCluster(native, options)
	if err != nil {
		return nil, err
	}
	node, err := leader.Only(address)
	if err != nil {
		leader.Close()
		return nil, err
	}
	return &Client{first: node, second: leader, address: address}, nil
}

func newCluster(store *capi.Store, list []Option) (*capi.Cluster, error) {
	var o options
	for _, option := range list {
		option(&o)
	}
	native := cluster.Options{Dial: o.dial, Values: o.values}
	if o.log != nil {
		native.Log = cluster.LogTo(o.log)
	}
	return cluster.NewClient(store, native)
}

// Address returns the address of the client's node: the one that was given, or the leader that FindLeader found.
func (c *Client) Address() string { return c.address }

// Leader returns the leader. A client from FindLeader waits until there is one. Any other client immediately returns the
// leader that its node reports, or a zero NodeInfo if the node knows of none. A spare never knows the leader.
func (c *Client) Leader(ctx context.Context) (*NodeInfo, error) {
	leader := c.leader.Load()
	if leader == nil {
		named, err := c.first.LeaderOf(ctx, c.address)
		if err != nil {
			return nil, err
		}
		return &named, nil
	}
	nodes, err := leader.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	address, err := leader.Leader(ctx)
	if err != nil {
		return nil, err
	}
	for _, node := range nodes {
		if node.Address == address {
			return &node, nil
		}
	}
	return &NodeInfo{Address: address}, nil
}

// Cluster returns the nodes, as the client's node lists them. A client from FindLeader returns the list of the leader or, if
// there is none for 3 seconds, that of any node that replies.
func (c *Client) Cluster(ctx context.Context) ([]NodeInfo, error) {
	if leader := c.leader.Load(); leader != nil {
		return leader.Nodes(ctx)
	}
	return c.first.Nodes(ctx)
}

// change requests a change of the cluster, and does so again from the leader if the client's node has not taken it.
func (c *Client) change(request func(*capi.Cluster) error) error {
	err := request(c.first)
	var failure *quorate.Error
	if c.second == nil || !errors.As(err, &failure) || !failure.Retryable {
		return err
	}
	switch failure.Kind {
	case quorate.KindNotLeader, quorate.KindConnect, quorate.KindDisconnected:
		if err = request(c.second); err == nil {
			c.leader.Store(c.second)
		}
	}
	return err
}

// Add adds a node and gives it the role in node.Role. A node that is to become a voter must be running: it becomes
// one when it has caught up. If the role cannot be assigned, the node stays in the cluster as a spare.
func (c *Client) Add(ctx context.Context, node NodeInfo) error {
	err := c.change(func(to *capi.Cluster) error { return to.Add(ctx, node.ID, node.Address) })
	if err != nil || node.Role == Spare {
		return err
	}
	return c.Assign(ctx, node.ID, node.Role)
}

// Assign assigns a role to a node. It returns an error if the node already has that role or is unknown. If the new
// role is Voter, it waits until the node has caught up.
func (c *Client) Assign(ctx context.Context, id uint64, role NodeRole) error {
	return c.change(func(to *capi.Cluster) error { return to.Assign(ctx, id, role) })
}

// Transfer transfers the leadership to the voter id, or to any voter if id is 0.
func (c *Client) Transfer(ctx context.Context, id uint64) error {
	return c.change(func(to *capi.Cluster) error { return to.Transfer(ctx, id) })
}

// Remove removes a node from the cluster. The node itself is not notified; it should be stopped.
func (c *Client) Remove(ctx context.Context, id uint64) error {
	return c.change(func(to *capi.Cluster) error { return to.Remove(ctx, id) })
}

// Dump returns a copy of the database name: its file, and the write-ahead log in a file whose name ends in -wal. A
// client from FindLeader copies it from the leader, and any other one from its node, which may lag behind and return
// stale data. The whole copy is held in memory.
func (c *Client) Dump(ctx context.Context, name string) ([]File, error) {
	return c.first.Dump(ctx, name)
}

// Restore loads the SQLite file at path into the database name, which must be new or empty, and returns the number of
// rows. The load is atomic.
func (c *Client) Restore(ctx context.Context, path, name string) (uint64, error) {
	return c.first.Restore(ctx, path, name)
}

// Describe returns the failure domain and the weight of the client's node.
func (c *Client) Describe(ctx context.Context) (*NodeMetadata, error) {
	metadata, err := c.first.Describe(ctx, c.address)
	if err != nil {
		return nil, err
	}
	return &metadata, nil
}

// Weight sets the weight of the client's node. Nodes with a lower weight are preferred when roles are assigned.
func (c *Client) Weight(ctx context.Context, weight uint64) error {
	return c.first.SetWeight(ctx, c.address, weight)
}

// Close closes the client: later calls fail, and calls in progress continue. Close may be called more than once.
func (c *Client) Close() error {
	c.first.Close()
	if c.second != nil {
		c.second.Close()
	}
	return nil
}
