// Package adapt has the types that the packages of this module share, and converts them to those of quorate's packages.
package adapt

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/canonical/go-dqlite/v3/logging"
	core "github.com/quorate/quorate/bindings/go/dqlite/client"
	"github.com/quorate/quorate/bindings/go/quorate"
)

// Name is the name of the database in the texts that programs compare. Only the initialisation of a package changes it.
var Name = "dqlite"

// ErrNoAvailableLeader has the text of go-dqlite's error, which programs compare.
var ErrNoAvailableLeader error = &noLeader{}

type noLeader struct{}

func (*noLeader) Error() string { return "no available " + Name + " leader server found" }

// The first and the longest pause between two attempts to find the leader, in go-dqlite.
const (
	BackoffFactor = 100 * time.Millisecond
	BackoffCap    = time.Second
)

// ClientDefaults are the options of the library that give a client or a driver go-dqlite's defaults, as names and values.
var ClientDefaults = [][2]string{
	{"timeout", "0"},
	{"placeholders", "sqlite"},
	{"sqlite_values", "on"},
	{"backoff_factor", BackoffFactor.String()},
	{"backoff_cap", BackoffCap.String()},
	// A node that is slow to connect to gets the whole time of an attempt.
	{"probe_delay", "15s"},
	{"refresh", "off"},
	{"busy_timeout", "0"},
}

// NodeDefaults are the options of the library that restore libdqlite's own defaults for a node, as names and values.
var NodeDefaults = [][2]string{{"fast_election", "false"}, {"snapshot_params", "1024,8192"}, {"sslmode", "disable"}}

// DialFunc connects to the node at an address. Several goroutines call it at once.
type DialFunc func(context.Context, string) (net.Conn, error)

// NodeRole is the role of a node in its cluster.
type NodeRole int

// String returns the name of the role.
func (r NodeRole) String() string {
	if !r.isKnown() {
		return "unknown role"
	}
	return core.NodeRole(r).String()
}

func (r NodeRole) isKnown() bool { return NodeRole(core.Voter) <= r && r <= NodeRole(core.Spare) }

// NodeInfo is a node of a cluster.
type NodeInfo struct {
	ID      uint64   `yaml:"ID"`
	Address string   `yaml:"Address"`
	Role    NodeRole `yaml:"Role"`
}

// NodeStore holds the nodes among which the leader is looked for. It must be safe for concurrent use.
type NodeStore interface {
	// Get returns the nodes.
	Get(context.Context) ([]NodeInfo, error)
	// Set replaces the nodes.
	Set(context.Context, []NodeInfo) error
}

// CoreNode converts a node for quorate's packages.
func CoreNode(node NodeInfo) core.NodeInfo {
	return core.NodeInfo{ID: node.ID, Address: node.Address, Role: core.NodeRole(node.Role)}
}

// Node converts a node of quorate's packages.
func Node(node core.NodeInfo) NodeInfo {
	return NodeInfo{ID: node.ID, Address: node.Address, Role: NodeRole(node.Role)}
}

// CoreNodes converts nodes for quorate's packages.
func CoreNodes(nodes []NodeInfo) []core.NodeInfo { return each(nodes, CoreNode) }

// Nodes converts nodes of quorate's packages. The result is never nil.
func Nodes(nodes []core.NodeInfo) []NodeInfo { return each(nodes, Node) }

func each[From, To any](list []From, convert func(From) To) []To {
	converted := make([]To, len(list))
	for i := range list {
		converted[i] = convert(list[i])
	}
	return converted
}

// CoreStore returns store for quorate's packages, which only read it. log receives its errors.
func CoreStore(store NodeStore, log logging.Func) core.NodeStore {
	if store == nil {
		return nil
	}
	return coreStore{store, log}
}

type coreStore struct {
	store NodeStore
	log   logging.Func
}

// Get returns the nodes that can be asked. The library would refuse the whole list for one without an address or a role.
func (s coreStore) Get(ctx context.Context) ([]core.NodeInfo, error) {
	nodes, err := s.store.Get(ctx)
	if err != nil {
		// The search goes on in either case. The library would write the error to package log.
		s.log(logging.Warn, "the node store: %v", err)
		return nil, nil
	}
	var usable []core.NodeInfo
	for _, node := range nodes {
		if !node.Role.isKnown() {
			node.Role = NodeRole(core.Spare)
		}
		if node.Address != "" {
			usable = append(usable, CoreNode(node))
		}
	}
	return usable, nil
}

func (s coreStore) Set(ctx context.Context, nodes []core.NodeInfo) error {
	return s.store.Set(ctx, Nodes(nodes))
}

// Store returns a store of quorate's packages as one of this module.
func Store(store core.NodeStore) NodeStore { return ownStore{store} }

type ownStore struct{ store core.NodeStore }

func (s ownStore) Get(ctx context.Context) ([]NodeInfo, error) {
	nodes, err := s.store.Get(ctx)
	if err != nil {
		return nil, err
	}
	return Nodes(nodes), nil
}

func (s ownStore) Set(ctx context.Context, nodes []NodeInfo) error {
	return s.store.Set(ctx, CoreNodes(nodes))
}

// CoreLog returns log for quorate's packages, whose levels have other numbers.
func CoreLog(log logging.Func) core.LogFunc {
	return func(level core.LogLevel, format string, args ...interface{}) {
		log(logging.Level(level-core.LogDebug)+logging.Debug, format, args...)
	}
}

// Failure returns the error of the library in err, or nil if there is none.
func Failure(err error) *quorate.Error {
	var failure *quorate.Error
	if errors.As(err, &failure) {
		return failure
	}
	return nil
}

// Wrap puts text before the text of err. errors.Is and errors.As find err, and so does Cause of github.com/pkg/errors.
func Wrap(err error, text string) error { return &wrapped{err, text} }

type wrapped struct {
	cause error
	text  string
}

func (w *wrapped) Error() string { return w.text + ": " + w.cause.Error() }
func (w *wrapped) Unwrap() error { return w.cause }
func (w *wrapped) Cause() error  { return w.cause }

// IsNoLeader reports whether go-dqlite has ErrNoAvailableLeader for this error of a search for the leader. It has that for
// every reason, the end of the context too. An error in the program's own arguments is better left as it is.
func IsNoLeader(err error) bool {
	failure := Failure(err)
	if failure == nil {
		return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
	}
	switch failure.Kind {
	case quorate.KindNoLeader, quorate.KindNotLeader, quorate.KindConnect, quorate.KindDisconnected, quorate.KindTLS,
		quorate.KindTimeout, quorate.KindPoolTimeout, quorate.KindCancelled:
		return true
	}
	return false
}
