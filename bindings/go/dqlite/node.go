package dqlite

import (
	"errors"
	"sync"
	"time"

	"github.com/quorate/quorate/bindings/go/internal/capi"
	"github.com/quorate/quorate/bindings/go/quorate"
)

// BootstrapID is the id of the node that bootstraps a new cluster. The id 1 also does, and a data directory that was
// created with the id 1 can also be opened with BootstrapID.
const BootstrapID = 0x2dc171858c3155be

// NodeInfo is a node of a cluster, as the leader lists it.
type NodeInfo = ServerInfo

// TrailingStrategy determines how many log entries are kept after a snapshot.
type TrailingStrategy int

const (
	// TrailingStrategyStatic keeps SnapshotParams.Trailing entries.
	TrailingStrategyStatic TrailingStrategy = iota
	// TrailingStrategyDynamic keeps fewer if they take more space than the snapshot.
	TrailingStrategyDynamic
)

// SnapshotParams determine when a node takes a snapshot of its databases, and how much of its log it then keeps.
type SnapshotParams struct {
	// Threshold is the number of log entries between two snapshots.
	Threshold uint64
	// Trailing is the number of entries that are kept after a snapshot: at least 4, and not fewer than Threshold.
	Trailing uint64
	Strategy TrailingStrategy
}

// Option configures a Node.
type Option = DriverOption

// WithBindAddress sets the address at which the node listens, if it differs from its advertised address: `host:port`,
// or `@name` for an abstract Unix socket, which only this process can reach. The advertised address may then be any
// string, such as "1".
func WithBindAddress(address string) Option {
	return func(o *driverOptions) { o.node.Set("bind_address", address) }
}

// WithNodeOption sets an option of a Node by its name in the C API, such as `moved` or `fast_election`. quorate.h lists
// them, at quorate_node_config_set.
func WithNodeOption(name, value string) Option {
	return func(o *driverOptions) { o.node.Set(name, value) }
}

// WithNetworkLatency sets the average one-way latency to the other nodes, from 1 ms to 1 hour. The heartbeat interval
// and the election timeout are derived from it.
func WithNetworkLatency(latency time.Duration) Option {
	return func(o *driverOptions) { o.node.SetNetworkLatency(latency) }
}

// WithFailureDomain sets the node's failure domain.
func WithFailureDomain(code uint64) Option {
	return func(o *driverOptions) { o.node.Set("failure_domain", code) }
}

// WithSnapshotParams sets when snapshots are taken.
func WithSnapshotParams(params SnapshotParams) Option {
	return func(o *driverOptions) {
		o.node.SetSnapshotParams(params.Threshold, params.Trailing, params.Strategy == TrailingStrategyDynamic)
	}
}

// WithBlockSize sets the size of the log's blocks in bytes. By default, or if it is 0, libdqlite chooses it.
func WithBlockSize(size uint) Option {
	return func(o *driverOptions) { o.node.SetBlockSize(size) }
}

// WithDiskMode keeps the databases on disk, where they may be larger than the memory. It is the option storage=disk, which the data
// directory records. That is the default, so false changes nothing; for the other mode, set the option storage to memory.
func WithDiskMode(disk bool) Option {
	return func(o *driverOptions) { o.node.SetDiskMode(disk) }
}

// WithAutoRecovery sets whether corrupt files in the data directory may be removed at startup. This allows a node to
// start, and may lose data. It is allowed by default, but only if that loses nothing, or the cluster has other voters.
// Otherwise the node refuses to start, and names the file to repair with `quorate salvage`.
func WithAutoRecovery(recovery bool) Option {
	return func(o *driverOptions) { o.node.SetAutoRecovery(recovery) }
}

// Node runs a dqlite node in this process. It is safe for concurrent use.
type Node struct {
	identity nodeIdentity
	options  driverOptions

	mu     sync.Mutex
	node   *capi.RunningNode
	closed bool
}

// New returns a node with the given id. Clients and other nodes reach it at address, `host:port` or `@name`. It
// stores its data in the directory dir, which is created if it is missing. Nothing is opened before Start. To listen off
// loopback, the node needs TLS or plain text: set `sslcert`, `sslkey` and `sslrootcert`, or `sslmode` to `disable`, by WithNodeOption.
func New(id uint64, address string, dir string, options ...Option) (*Node, error) {
	n := &Node{identity: nodeIdentity{id, address, dir}, options: driverOptions{tracing: LogNone}}
	for _, option := range options {
		option(&n.options)
	}
	if n.options.busy != 0 {
		n.options.node.Set("busy_timeout", n.options.busy)
	}
	if o := &n.options; len(o.values) > 0 || o.ctx != nil || o.log != nil || o.limit != 0 || o.tracing != LogNone {
		return nil, capi.Errorf(capi.KindMisuse, "this option is only for NewDriver, not for New")
	}
	// This reports a wrong option now, and not at the start.
	if _, err := n.identity.config(n.options); err != nil {
		return nil, err
	}
	return n, nil
}

// nodeIdentity identifies the node that a data directory belongs to.
type nodeIdentity struct {
	id           uint64
	address, dir string
}

func (i nodeIdentity) config(options driverOptions) (*capi.NodeConfig, error) {
	config, err := capi.NewNodeConfig(i.id, i.address, i.dir)
	if err != nil {
		return nil, err
	}
	if err := options.node.Apply(config); err != nil {
		return nil, err
	}
	if options.dial != nil {
		if err := config.SetDial(options.dial); err != nil {
			return nil, err
		}
	}
	return config, nil
}

// start starts the node. A node that starts a cluster may have had the id 1, which does so too. It then keeps that
// id.
func (i *nodeIdentity) start(options driverOptions) (*capi.RunningNode, error) {
	config, err := i.config(options)
	if err != nil {
		return nil, err
	}
	node, err := config.Start()
	var failure *quorate.Error
	if err == nil || i.id != BootstrapID || !errors.As(err, &failure) || failure.Kind != quorate.KindConfig {
		return node, err
	}
	first := *i
	first.id = 1
	if config, other := first.config(options); other == nil {
		if node, other = config.Start(); other == nil {
			*i = first
			return node, nil
		}
	}
	return nil, err
}

// BindAddress returns the address at which the node listens. Before the node has started, it is the configured one.
func (n *Node) BindAddress() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.node != nil {
		return n.node.BindAddress()
	}
	if address := n.options.node.Get("bind_address"); address != "" {
		return address
	}
	return n.identity.address
}

// Start starts the node. It blocks until the node accepts connections, which includes reading its log. A node starts
// only once.
func (n *Node) Start() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.node != nil || n.closed {
		return capi.Errorf(capi.KindMisuse, "the node cannot be started again: create another one with New")
	}
	node, err := n.identity.start(n.options)
	n.node = node
	return err
}

// Recover forcibly replaces the members of the node's cluster. The node must not have been started. All members
// become voters.
//
// Deprecated: use ReconfigureMembershipExt, which keeps the roles.
func (n *Node) Recover(cluster []NodeInfo) error {
	return ReconfigureMembership(n.identity.dir, cluster)
}

// Close stops the node. Its data is on disk when Close returns. Close may be called more than once.
func (n *Node) Close() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.closed = true
	if n.node == nil {
		return nil
	}
	return n.node.Stop()
}

// GenerateID returns an id for a node that joins a cluster, derived from its address and the current time.
func GenerateID(address string) uint64 {
	id, err := capi.GenerateNodeID(address)
	if err != nil {
		// The library fails only if the clock is set before 1970.
		panic(err)
	}
	return id
}

// ReconfigureMembership is ReconfigureMembershipExt with all nodes as voters.
//
// Deprecated: use ReconfigureMembershipExt, which keeps the roles.
func ReconfigureMembership(dir string, cluster []NodeInfo) error {
	voters := append([]NodeInfo(nil), cluster...)
	for i := range voters {
		voters[i].Role = Voter
	}
	return ReconfigureMembershipExt(dir, voters)
}

// ReconfigureMembershipExt forcibly replaces the members of the cluster whose data is in the directory dir. Use it to
// recover a cluster that has lost its quorum. Data that other nodes have and this one does not is lost.
//
//  1. Stop all nodes of the cluster.
//  2. Find the directory with the newest log: for every other one,
//     ReadLastEntryInfo(other).Before(ReadLastEntryInfo(dir)) is true, or the two are equal.
//  3. Call this function once, on that directory, with the nodes that should remain.
//  4. Copy the directory to each of the other nodes, replacing their data directories. An app keeps its own info.yaml.
//  5. Start these nodes.
func ReconfigureMembershipExt(dir string, cluster []NodeInfo) error {
	return capi.ReconfigureNode(dir, cluster)
}

// LastEntryInfo identifies the last entry of a node's log. The zero value means that there is no log.
type LastEntryInfo struct {
	Term, Index uint64
}

// Before reports whether a log that ends with i is older than one that ends with other.
func (i LastEntryInfo) Before(other LastEntryInfo) bool {
	if i.Term != other.Term {
		return i.Term < other.Term
	}
	return i.Index < other.Index
}

// ReadLastEntryInfo returns the last log entry in the directory dir, whose node must not be running. It is the zero
// value if there is no log.
func ReadLastEntryInfo(dir string) (LastEntryInfo, error) {
	term, index, err := capi.LastEntry(dir)
	return LastEntryInfo{Term: term, Index: index}, err
}

// ConfigMultiThread does nothing and returns nil. This library never changes SQLite's threading configuration, so
// that a program may also use SQLite itself.
func ConfigMultiThread() error { return nil }
