package dqlite

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/bindings/go/internal/capi"
	"github.com/quorate/quorate/bindings/go/internal/cluster"
)

// ErrServerCantBootstrap is returned by Server.Bootstrap if the server has a raft configuration already.
var ErrServerCantBootstrap = errors.New("server can't bootstrap")

// clusterTimeout is how long a method of Server that has no context waits for the cluster.
const clusterTimeout = 10 * time.Second

// State is the state of a server in its cluster.
type State int

// The states of servers. Candidate is never reported, because it is not visible from outside.
const (
	Unavailable State = iota
	Follower
	Candidate
	Leader
)

// WatchFunc is called when the server's state has changed.
type WatchFunc func(old, new State)

type serverOptions struct {
	log   LogFunc
	dial  DialFunc
	watch WatchFunc
}

// ServerOption configures a Server.
type ServerOption func(*serverOptions)

// WithServerLogFunc sets the function that receives the server's log messages.
func WithServerLogFunc(log LogFunc) ServerOption {
	return func(o *serverOptions) { o.log = log }
}

// WithServerDialFunc sets the function that opens connections to the other servers: those of raft, and those of Join,
// Cluster, Leader and Dump.
func WithServerDialFunc(dial DialFunc) ServerOption {
	return func(o *serverOptions) { o.dial = dial }
}

// WithServerWatchFunc sets a function that is called when the server gains or loses the leadership. This is checked
// twice a second, in a goroutine of the server. Close waits for that goroutine, so the function must not close the
// server.
func WithServerWatchFunc(watch WatchFunc) ServerOption {
	return func(o *serverOptions) { o.watch = watch }
}

// Server runs a dqlite node in this process.
type Server struct {
	info    ServerInfo
	dir     string
	options serverOptions
	// running is 1 between Start and Close.
	running int32
	// entrance serves the listener of the program, if that is more than a socket. It is set before running.
	entrance *entrance

	mu sync.Mutex
	// founders are the servers of the cluster that the first start creates.
	founders []ServerInfo
	node     *capi.RunningNode
	watched  chan struct{}
	done     chan struct{}
}

// NewServer returns a server with its id, the address at which others reach it, and its data directory.
func NewServer(info ServerInfo, dir string, options ...ServerOption) (*Server, error) {
	if info.ID == 0 {
		return nil, capi.Errorf(capi.KindMisuse, "the id of a server is 0; use BootstrapID for the first server of a cluster")
	}
	if stat, err := os.Stat(dir); err != nil || !stat.IsDir() {
		return nil, capi.Errorf(capi.KindMisuse, "the directory %q does not exist: create it first", dir)
	}
	s := &Server{info: info, dir: dir}
	for _, option := range options {
		option(&s.options)
	}
	return s, nil
}

// Bootstrap makes the server create a cluster of servers when it starts. All of them must be given the same list, which
// must include a server whose id is BootstrapID or 1. The cluster has a leader when the majority of its voters has
// started. Servers that are not in the list join later.
//
// Bootstrap returns ErrServerCantBootstrap only if the server has a log already, or is about to write one. Programs take that
// as leave to start it.
func (s *Server) Bootstrap(servers []ServerInfo) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.node != nil || s.founders != nil {
		return ErrServerCantBootstrap
	}
	last, err := ReadLastEntryInfo(s.dir)
	if err != nil {
		return err
	}
	if last != (LastEntryInfo{}) {
		return ErrServerCantBootstrap
	}
	if !slices.ContainsFunc(servers, func(one ServerInfo) bool { return one.ID == s.info.ID && one.Address == s.info.Address }) {
		return capi.Errorf(capi.KindMisuse, "the list lacks this server, with the id %d and the address %q; add it, or call Join",
			s.info.ID, s.info.Address)
	}
	if !slices.ContainsFunc(servers, func(one ServerInfo) bool { return isFirst(one.ID) }) {
		return capi.Errorf(capi.KindMisuse, "no server of the list has the id 1 or BootstrapID; give one of them that id")
	}
	s.founders = append([]ServerInfo(nil), servers...)
	return nil
}

// isFirst reports whether the server id creates a cluster when it starts with an empty directory.
func isFirst(id uint64) bool { return id == BootstrapID || id == 1 }

// writeInitialLog writes the first log of a cluster of several servers, which is the same in each of their directories: a
// server with an empty one has no vote. libdqlite writes it only for a single server, whose members are then
// replaced.
func (s *Server) writeInitialLog() error {
	if len(s.founders) < 2 {
		return nil
	}
	var first nodeIdentity
	for _, founder := range s.founders {
		if isFirst(founder.ID) {
			// At a network address, each would begin a history of its own, and ignore the others.
			first = nodeIdentity{founder.ID, "@founder", s.dir}
		}
	}
	var options driverOptions
	// Another server may be doing the same.
	WithBindAddress("@")(&options)
	alone, err := first.start(options)
	if err != nil {
		return err
	}
	if err := alone.Stop(); err != nil {
		return err
	}
	return ReconfigureMembershipExt(s.dir, s.founders)
}

// Start starts the server, which takes listener over. If listener is nil, the server listens at its own address, which must
// be on loopback.
//
// A *net.TCPListener or *net.UnixListener is closed, and the node opens its own socket at that address. Of any other
// listener, such as one with TLS, the server serves the connections until Close, and opens no port itself.
func (s *Server) Start(listener net.Listener) (err error) {
	options := driverOptions{dial: s.options.dial}
	isServed := listener != nil && !isBare(listener)
	if isServed {
		WithBindAddress("@")(&options)
		defer func() {
			if err != nil && atomic.LoadInt32(&s.running) == 0 {
				_ = listener.Close()
			}
		}()
	} else if listener != nil {
		address := listener.Addr().String()
		if err := listener.Close(); err != nil {
			return err
		}
		// The program has opened this port in plain text itself.
		WithNodeOption("sslmode", "disable")(&options)
		if address != s.info.Address {
			WithBindAddress(address)(&options)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.node != nil {
		return capi.Errorf(capi.KindMisuse, "the server cannot be started again")
	}
	if err := s.writeInitialLog(); err != nil {
		return err
	}
	s.founders = nil
	identity := nodeIdentity{s.info.ID, s.info.Address, s.dir}
	node, err := identity.start(options)
	if err != nil {
		return err
	}
	s.info.ID = identity.id
	s.node = node
	if isServed {
		s.entrance = openEntrance(listener, node.BindAddress(), s.options.log)
	}
	atomic.StoreInt32(&s.running, 1)
	if s.options.watch != nil {
		s.watched, s.done = make(chan struct{}), make(chan struct{})
		go s.watch(s.watched, s.done)
	}
	return nil
}

// watch reports changes of the leadership until stop is closed.
func (s *Server) watch(stop <-chan struct{}, done chan<- struct{}) {
	defer close(done)
	ticker := time.NewTicker(500 * time.Millisecond)
	defer ticker.Stop()
	last := Unavailable
	for {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		state := Follower
		if address, err := s.leader(ctx); err != nil {
			state = Unavailable
		} else if address == s.info.Address {
			state = Leader
		}
		cancel()
		if state != last {
			s.options.watch(last, state)
			last = state
		}
		select {
		case <-stop:
			return
		case <-ticker.C:
		}
	}
}

// cluster returns a client that starts with the server itself, or with the servers in store.
func (s *Server) cluster(store ServerStore, dial DialFunc) (*capi.Cluster, error) {
	if atomic.LoadInt32(&s.running) == 0 {
		return nil, capi.Errorf(capi.KindMisuse, "the server is not running")
	}
	if store == nil {
		own := NewInmemServerStore()
		_ = own.Set(context.Background(), []ServerInfo{s.info})
		store = own
	}
	if dial == nil {
		dial = s.options.dial
	}
	if s.entrance != nil {
		dial = s.entrance.around(s.info.Address, dial)
	}
	return newCluster(store, dial, s.options.log)
}

func newCluster(store ServerStore, dial DialFunc, log LogFunc) (*capi.Cluster, error) {
	native, err := cluster.Native(store)
	if err != nil {
		return nil, err
	}
	options := cluster.Options{Dial: dial}
	if log != nil {
		options.Log = cluster.LogTo(log)
	}
	return cluster.NewClient(native, options)
}

// Join makes the server a voter of the cluster whose servers are in store. The server must have been started.
func (s *Server) Join(ctx context.Context, store ServerStore, dial DialFunc) error {
	cluster, err := s.cluster(store, dial)
	if err != nil {
		return err
	}
	if err := cluster.Add(ctx, s.info.ID, s.info.Address); err != nil {
		return err
	}
	return cluster.Assign(ctx, s.info.ID, Voter)
}

// Leave removes the server id from the cluster whose servers are in store.
func Leave(ctx context.Context, id uint64, store ServerStore, dial DialFunc) error {
	cluster, err := newCluster(store, dial, nil)
	if err != nil {
		return err
	}
	return cluster.Remove(ctx, id)
}

func (s *Server) leader(ctx context.Context) (string, error) {
	cluster, err := s.cluster(nil, nil)
	if err != nil {
		return "", err
	}
	return cluster.Leader(ctx)
}

// Leader returns the leader, or nil if there is none.
func (s *Server) Leader() *ServerInfo {
	ctx, cancel := context.WithTimeout(context.Background(), clusterTimeout)
	defer cancel()
	cluster, err := s.cluster(nil, nil)
	if err != nil {
		return nil
	}
	address, err := cluster.Leader(ctx)
	if err != nil {
		return nil
	}
	leader := &ServerInfo{Address: address}
	if servers, err := cluster.Nodes(ctx); err == nil {
		for _, server := range servers {
			if server.Address == address {
				*leader = server
			}
		}
	}
	return leader
}

// Cluster returns the servers of the cluster, as the leader lists them.
func (s *Server) Cluster() ([]ServerInfo, error) {
	ctx, cancel := context.WithTimeout(context.Background(), clusterTimeout)
	defer cancel()
	cluster, err := s.cluster(nil, nil)
	if err != nil {
		return nil, err
	}
	return cluster.Nodes(ctx)
}

// Dump writes the files of the database name, as the leader has them, to the directory dir.
func (s *Server) Dump(name string, dir string) error {
	ctx, cancel := context.WithTimeout(context.Background(), clusterTimeout)
	defer cancel()
	cluster, err := s.cluster(nil, nil)
	if err != nil {
		return err
	}
	files, err := cluster.Dump(ctx, name)
	if err != nil {
		return err
	}
	for _, file := range files {
		if strings.ContainsRune(file.Name, filepath.Separator) {
			return capi.Errorf(capi.KindProtocol, "the dump contains a file named %q, which is outside of the directory", file.Name)
		}
		if err := os.WriteFile(filepath.Join(dir, file.Name), file.Data, 0o600); err != nil {
			return err
		}
	}
	return nil
}

// Close stops the server. Its data is on disk when Close returns. Close may be called more than once.
func (s *Server) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.watched != nil {
		close(s.watched)
		<-s.done
		s.watched = nil
	}
	atomic.StoreInt32(&s.running, 0)
	if s.entrance != nil {
		s.entrance.close()
	}
	if s.node == nil {
		return nil
	}
	return s.node.Stop()
}
