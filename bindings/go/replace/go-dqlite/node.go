// Package dqlite runs a dqlite node in this process.
//
// This module is quorate's replacement for go-dqlite v3.0.4. It is not Canonical's, and contains none of its code. quorate's
// docs/go-dqlite.md lists the differences.
package dqlite

import (
	"time"

	"github.com/canonical/go-dqlite/v3/client"
	"github.com/canonical/go-dqlite/v3/internal/adapt"
	core "github.com/quorate/quorate/bindings/go/dqlite"
)

// BootstrapID is the id of the node that bootstraps a new cluster. The id 1 also does.
const BootstrapID = core.BootstrapID

// NodeInfo is a node of a cluster.
type NodeInfo = client.NodeInfo

// TrailingStrategy determines how many log entries are kept after a snapshot.
type TrailingStrategy = core.TrailingStrategy

const (
	// TrailingStrategyStatic keeps SnapshotParams.Trailing entries.
	TrailingStrategyStatic = core.TrailingStrategyStatic
	// TrailingStrategyDynamic keeps fewer if they take more space than the snapshot.
	TrailingStrategyDynamic = core.TrailingStrategyDynamic
)

// SnapshotParams determine when a node takes a snapshot of its databases, and how much of its log it then keeps.
type SnapshotParams = core.SnapshotParams

// LastEntryInfo identifies the last entry of a node's log. The zero value means that there is no log.
type LastEntryInfo = core.LastEntryInfo

// options holds one option of quorate's package for each name, so that a later one replaces an earlier one.
type options map[string]core.Option

// Option configures a Node.
type Option func(options)

// set returns an option that sets option, or restores the default if isGiven is false.
func set(name string, isGiven bool, option core.Option) Option {
	return func(o options) {
		if delete(o, name); isGiven {
			o[name] = option
		}
	}
}

// WithDialFunc sets the function with which the node connects to others.
func WithDialFunc(dial client.DialFunc) Option {
	return set("dial", dial != nil, core.WithDialFunc(dial))
}

// WithBindAddress sets the address at which the node listens: `host:port`, or `@name` for an abstract Unix socket.
func WithBindAddress(address string) Option {
	return set("bind", address != "", core.WithBindAddress(address))
}

// WithNetworkLatency sets the average one-way latency to the other nodes.
func WithNetworkLatency(latency time.Duration) Option {
	return set("latency", true, core.WithNetworkLatency(latency))
}

// WithFailureDomain sets the node's failure domain.
func WithFailureDomain(code uint64) Option { return set("domain", true, core.WithFailureDomain(code)) }

// WithSnapshotParams sets when snapshots are taken.
func WithSnapshotParams(params SnapshotParams) Option {
	return set("snapshots", true, core.WithSnapshotParams(params))
}

// WithBlockSize sets the size of the log's blocks in bytes.
func WithBlockSize(size uint) Option { return set("block", true, core.WithBlockSize(size)) }

// WithDiskMode keeps the databases on disk, where they may be larger than the memory. It is quorate's option storage=disk.
// That is the default, so false changes nothing.
func WithDiskMode(disk bool) Option { return set("disk", true, core.WithDiskMode(disk)) }

// WithAutoRecovery sets whether corrupt files in the data directory may be removed at startup. This is allowed by default,
// unless the node has the only replica of the data.
func WithAutoRecovery(recovery bool) Option {
	return set("recovery", true, core.WithAutoRecovery(recovery))
}

// WithBusyTimeout sets how many milliseconds a write waits for another connection's transaction. By default it fails at
// once, or when one transaction has had the lock for 50 ms.
func WithBusyTimeout(msecs int64) Option { return set("busy", true, core.WithBusyTimeout(msecs)) }

// Node runs a dqlite node.
type Node struct {
	node *core.Node
}

// New returns a node with the given id and advertised address, which stores its data in the directory dir. Nothing is
// opened before Start.
func New(id uint64, address string, dir string, list ...Option) (*Node, error) {
	given := make(options)
	for _, option := range list {
		option(given)
	}
	// go-dqlite starts a directory at any address.
	all := []core.Option{core.WithNodeOption("moved", "true")}
	for _, option := range adapt.NodeDefaults {
		all = append(all, core.WithNodeOption(option[0], option[1]))
	}
	for _, option := range given {
		all = append(all, option)
	}
	node, err := core.New(id, address, dir, all...)
	if err != nil {
		return nil, err
	}
	return &Node{node}, nil
}

// BindAddress returns the address at which the node listens.
func (n *Node) BindAddress() string { return n.node.BindAddress() }

// Start starts the node, and blocks until it accepts connections.
func (n *Node) Start() error { return n.node.Start() }

// Recover forcibly replaces the members of the cluster, which all become voters. The node must not have been started.
//
// Deprecated: use ReconfigureMembershipExt, which keeps the roles.
func (n *Node) Recover(cluster []NodeInfo) error {
	return n.node.Recover(adapt.CoreNodes(cluster))
}

// Close stops the node. Its data is on disk when Close returns.
func (n *Node) Close() error { return n.node.Close() }

// GenerateID returns an id for a node that joins a cluster, derived from its address and the current time.
func GenerateID(address string) uint64 { return core.GenerateID(address) }

// ReconfigureMembership is ReconfigureMembershipExt with all nodes as voters.
//
// Deprecated: use ReconfigureMembershipExt, which keeps the roles.
func ReconfigureMembership(dir string, cluster []NodeInfo) error {
	return core.ReconfigureMembership(dir, adapt.CoreNodes(cluster))
}

// ReconfigureMembershipExt forcibly replaces the members of the cluster whose data is in the directory dir. Use it to recover
// a cluster that has lost its quorum. Data that other nodes have and this one does not is lost.
//
//  1. Stop all nodes of the cluster.
//  2. Find the directory with the newest log, by ReadLastEntryInfo.
//  3. Call this function once, on that directory, with the nodes that should remain.
//  4. Copy the directory to each of the other nodes, replacing their data directories. An app keeps its own info.yaml.
//  5. Start these nodes.
func ReconfigureMembershipExt(dir string, cluster []NodeInfo) error {
	return core.ReconfigureMembershipExt(dir, adapt.CoreNodes(cluster))
}

// ReadLastEntryInfo returns the last log entry in the directory dir, whose node must not be running.
func ReadLastEntryInfo(dir string) (LastEntryInfo, error) { return core.ReadLastEntryInfo(dir) }

// ConfigMultiThread does nothing and returns nil: this module never turns off SQLite's mutexes.
func ConfigMultiThread() error { return core.ConfigMultiThread() }
