package app

import (
	"crypto/tls"
	"crypto/x509"
	"log"
	"net"
	"time"

	dqlite "github.com/canonical/go-dqlite/v3"
	"github.com/canonical/go-dqlite/v3/client"
	"github.com/canonical/go-dqlite/v3/internal/adapt"
	core "github.com/quorate/quorate/bindings/go/dqlite/app"
	coreclient "github.com/quorate/quorate/bindings/go/dqlite/client"
)

// Option configures an App.
type Option func(*options)

type options struct {
	// core holds one option of quorate's package for each name, so that a later one replaces an earlier one.
	core        map[string]core.Option
	address     string
	socket      string
	log         client.LogFunc
	tracing     client.LogLevel
	leaderConns *int64
	busy        time.Duration
	// dial connects clients to nodes. It is nil unless there is TLS or an external network.
	dial       client.DialFunc
	isExternal bool
}

func set(name string, option core.Option) Option { return func(o *options) { o.core[name] = option } }

// logErrors is the default log function of an app.
func logErrors(level client.LogLevel, format string, args ...interface{}) {
	if level == client.LogError {
		log.Printf("[ERROR] "+adapt.Name+": "+format, args...)
	}
}

// WithAddress sets the address, `host:port`, at which clients and the other nodes reach the node. It must be the same at every
// start. For a new directory, the default is the address of the network interface, with port 9000.
func WithAddress(address string) Option { return func(o *options) { o.address = address } }

// WithCluster sets the addresses of nodes of the cluster to join. Without any, a new node starts a cluster.
func WithCluster(cluster []string) Option { return set("cluster", core.WithCluster(cluster)) }

// WithExternalConn lets your application handle the networking: dialFunc connects to other nodes, and acceptCh delivers
// incoming connections.
func WithExternalConn(dialFunc client.DialFunc, acceptCh chan net.Conn) Option {
	return func(o *options) {
		o.core["external"] = core.WithExternalConn(dialFunc, acceptCh)
		o.dial, o.isExternal = dialFunc, true
	}
}

// WithTLS uses TLS with the other nodes and with clients. listen is the configuration for incoming connections, and dial that
// for outgoing ones.
func WithTLS(listen *tls.Config, dial *tls.Config) Option {
	return func(o *options) {
		o.core["tls"] = core.WithTLS(listen, dial)
		o.dial = client.DialFuncWithTLS(client.DefaultDialFunc, dial)
	}
}

// WithUnixSocket sets the abstract Unix socket, `@name`, at which the node listens with WithExternalConn.
func WithUnixSocket(path string) Option { return func(o *options) { o.socket = path } }

// WithVoters sets how many voters the cluster should have: an odd number, at least 3. The default is 3.
func WithVoters(n int) Option { return set("voters", core.WithVoters(n)) }

// WithStandBys sets how many stand-bys the cluster should have. The default is 3.
func WithStandBys(n int) Option { return set("standbys", core.WithStandBys(n)) }

// WithRolesAdjustmentFrequency sets how often the leader checks whether roles have to change. The default is 30 seconds.
func WithRolesAdjustmentFrequency(frequency time.Duration) Option {
	return set("frequency", core.WithRolesAdjustmentFrequency(frequency))
}

// WithRolesAdjustmentHook sets a function that receives the leader and the nodes after each role check. It must not
// close the app.
func WithRolesAdjustmentHook(hook func(leader client.NodeInfo, cluster []client.NodeInfo) error) Option {
	return set("hook", core.WithRolesAdjustmentHook(func(leader coreclient.NodeInfo, cluster []coreclient.NodeInfo) error {
		return hook(adapt.Node(leader), adapt.Nodes(cluster))
	}))
}

// WithLogFunc sets the function that receives log messages. By default, errors are written to package log.
func WithLogFunc(log client.LogFunc) Option { return func(o *options) { o.log = log } }

// WithTracing logs each statement, with its duration, at the given level.
func WithTracing(level client.LogLevel) Option { return func(o *options) { o.tracing = level } }

// WithFailureDomain sets the node's failure domain. Voters are spread over the domains.
func WithFailureDomain(code uint64) Option { return set("domain", core.WithFailureDomain(code)) }

// WithNetworkLatency sets the average one-way latency to the other nodes.
func WithNetworkLatency(latency time.Duration) Option {
	return set("latency", core.WithNetworkLatency(latency))
}

// WithConcurrentLeaderConns sets how many nodes are asked for the leader at once. The default is 10. The number is read
// whenever a client is created or a database is opened.
func WithConcurrentLeaderConns(maxConns *int64) Option {
	return func(o *options) { o.leaderConns = maxConns }
}

// WithSnapshotParams sets when snapshots are taken.
func WithSnapshotParams(params dqlite.SnapshotParams) Option {
	return set("snapshots", core.WithSnapshotParams(params))
}

// WithBlockSize sets the size of the log's blocks in bytes.
func WithBlockSize(size uint) Option { return set("block", core.WithBlockSize(size)) }

// WithDiskMode is dqlite.WithDiskMode for the app's node.
func WithDiskMode(disk bool) Option { return set("disk", core.WithDiskMode(disk)) }

// WithAutoRecovery is dqlite.WithAutoRecovery for the app's node.
func WithAutoRecovery(recovery bool) Option { return set("recovery", core.WithAutoRecovery(recovery)) }

// WithBusyTimeout sets how long a write waits for another connection's transaction. By default it fails at once, or on
// the engine when one transaction has had the lock for 50 ms.
func WithBusyTimeout(timeout time.Duration) Option { return func(o *options) { o.busy = timeout } }

// forCore returns the options for quorate's package, with go-dqlite's defaults.
func (o *options) forCore() []core.Option {
	all := []core.Option{
		core.WithOption("early_standby", "false"),
		core.WithOption("socket_file", "false"),
		core.WithAddress(o.address),
		core.WithLogFunc(adapt.CoreLog(o.log)),
	}
	for _, option := range adapt.NodeDefaults {
		all = append(all, core.WithOption(option[0], option[1]))
	}
	if o.isExternal {
		all = append(all, core.WithUnixSocket(o.socket), core.WithUpgradeProtocol(adapt.Name))
	}
	if o.busy >= time.Millisecond {
		all = append(all, core.WithOption("busy_timeout", o.busy.String()))
	}
	for _, option := range o.core {
		all = append(all, option)
	}
	return all
}

// SimpleTLSConfig returns the two configurations for WithTLS. Nodes and clients need certificates that pool trusts.
func SimpleTLSConfig(cert tls.Certificate, pool *x509.CertPool) (*tls.Config, *tls.Config) {
	return core.SimpleTLSConfig(cert, pool)
}

// SimpleListenTLSConfig returns a server configuration that requires client certificates signed by a CA in pool.
func SimpleListenTLSConfig(cert tls.Certificate, pool *x509.CertPool) *tls.Config {
	return core.SimpleListenTLSConfig(cert, pool)
}

// SimpleDialTLSConfig returns a configuration for a client. Servers must have a certificate that pool trusts, with the first
// DNS name in cert. It panics if cert has none.
func SimpleDialTLSConfig(cert tls.Certificate, pool *x509.CertPool) *tls.Config {
	return core.SimpleDialTLSConfig(cert, pool)
}
