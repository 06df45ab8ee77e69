package app

import (
	"context"
	"crypto/tls"
	"log"
	"net"
	"strings"
	"time"

	"github.com/quorate/quorate/bindings/go/dqlite"
	"github.com/quorate/quorate/bindings/go/dqlite/client"
	"github.com/quorate/quorate/bindings/go/internal/capi"
	"github.com/quorate/quorate/bindings/go/internal/cluster"
	"github.com/quorate/quorate/bindings/go/quorate"
)

// Option configures an App.
type Option func(*options)

type options struct {
	ctx         context.Context
	log         client.LogFunc
	tracing     client.LogLevel
	hook        quorate.StatementHook
	leaderConns *int64
	roles       func(leader client.NodeInfo, cluster []client.NodeInfo) error
	// listen and dialTLS are the TLS configurations. Both or neither are set.
	listen, dialTLS *tls.Config
	// external connects to other nodes, and accepted delivers the connections that the program accepts. Both or
	// neither are set.
	external client.DialFunc
	accepted chan net.Conn
	protocol string
	socket   string
	busy     time.Duration
	node     cluster.NodeOptions
}

func newOptions() *options {
	return &options{ctx: context.Background(), log: logErrors, tracing: client.LogNone, protocol: "dqlite"}
}

// logErrors is the default log function of an app.
func logErrors(level client.LogLevel, format string, args ...interface{}) {
	if level == client.LogError {
		log.Printf("dqlite: "+format, args...)
	}
}

func set(name string, value interface{}) Option {
	return func(o *options) { o.node.Set(name, value) }
}

// WithOption sets an option of the app or its node by its name in the C API, such as `early_standby`. quorate.h lists them,
// at quorate_app_config_set.
func WithOption(name, value string) Option { return set(name, value) }

// WithUpgradeProtocol sets the value of the HTTP Upgrade header that is sent on connections from WithExternalConn. The
// default is dqlite.
func WithUpgradeProtocol(name string) Option {
	return func(o *options) { o.protocol = name }
}

// WithContext makes New return when ctx is done. ctx does not limit the lifetime of the app. If the node is still
// reading its log at that point, it is stopped as soon as it has finished, and its data directory stays in use until
// then.
func WithContext(ctx context.Context) Option {
	return func(o *options) { o.ctx = ctx }
}

// WithAddress sets the address, `host:port`, at which clients and the other nodes reach the node. The default is the
// one recorded in the directory; for a new directory it is the network interface's address, with port 9000.
func WithAddress(address string) Option {
	if address == "" {
		return func(*options) {}
	}
	return set("address", address)
}

// WithCluster sets the addresses of voters or stand-bys of the cluster to join. Without any, a new node starts a
// cluster. They only matter until the node has joined, because the directory then records the cluster.
func WithCluster(cluster []string) Option { return set("cluster", strings.Join(cluster, ",")) }

// WithInitialCluster sets, in place of WithCluster, the addresses of all nodes that start a new cluster together. Give
// each of them the same list, and start them in any order. If the cluster exists, a new node joins it.
func WithInitialCluster(nodes []string) Option {
	return set("initial_cluster", strings.Join(nodes, ","))
}

// WithTLS uses TLS with the other nodes and with clients. listen is the configuration for incoming connections, and
// dial that for outgoing ones. Certificates may come from the configurations' callbacks, which are called for each
// connection. If dial has no ServerName, a node's certificate must name the host that is dialled.
func WithTLS(listen *tls.Config, dial *tls.Config) Option {
	return func(o *options) { o.listen, o.dialTLS = listen, dial }
}

// WithExternalConn lets your application handle the networking: dial connects to the other nodes, and accepted delivers
// incoming connections. An address may be any string that dial understands. On a TCP or TLS connection, the app first
// sends the HTTP response header `101 Switching Protocols`, which dial must read. The app accepts connections until it
// or the channel is closed.
func WithExternalConn(dial client.DialFunc, accepted chan net.Conn) Option {
	return func(o *options) { o.external, o.accepted = dial, accepted }
}

// WithUnixSocket sets the abstract Unix socket, `@name`, at which the node listens within this process if WithTLS or
// WithExternalConn is used. By default the system chooses a name. Without these options it has no effect.
func WithUnixSocket(path string) Option {
	return func(o *options) { o.socket = path }
}

// WithVoters sets how many voters the cluster should have: an odd number, at least 3. The default is 3. All apps of a
// cluster must use the same number.
func WithVoters(n int) Option { return set("voters", n) }

// WithStandBys sets how many stand-bys the cluster should have. They replace lost voters. The default is 3. All apps
// of a cluster must use the same number.
func WithStandBys(n int) Option { return set("standbys", n) }

// WithRolesAdjustmentFrequency sets how often the leader checks whether roles have to change. The default is 30
// seconds.
func WithRolesAdjustmentFrequency(frequency time.Duration) Option {
	return set("roles_interval", frequency)
}

// WithRolesAdjustmentHook sets a function that receives the leader and the nodes after each role check. Its error is
// logged. The app waits for the function, which must not close the app.
func WithRolesAdjustmentHook(hook func(leader client.NodeInfo, cluster []client.NodeInfo) error) Option {
	return func(o *options) { o.roles = hook }
}

// WithLogFunc sets the function that receives log messages. By default, errors are written to package log.
func WithLogFunc(log client.LogFunc) Option {
	return func(o *options) {
		if log == nil {
			log = client.DefaultLogFunc
		}
		o.log = log
	}
}

// WithTracing logs each statement, with its duration, at the given level.
func WithTracing(level client.LogLevel) Option {
	return func(o *options) { o.tracing = level }
}

// WithStatementHook sets the function that gets a report of each statement on the databases that Open returns.
func WithStatementHook(hook quorate.StatementHook) Option {
	return func(o *options) { o.hook = hook }
}

// WithFailureDomain sets the node's failure domain. Voters are spread over the domains. The default is 0.
func WithFailureDomain(code uint64) Option { return set("failure_domain", code) }

// WithNetworkLatency sets the average one-way latency to the other nodes, from 1 ms to 1 hour. The heartbeat interval
// and the election timeout are derived from it.
func WithNetworkLatency(latency time.Duration) Option {
	return func(o *options) { o.node.SetNetworkLatency(latency) }
}

// WithConcurrentLeaderConns sets how many nodes are asked for the leader at once. The default is 10. The value is read
// each time a client is created, and once by New for the driver.
func WithConcurrentLeaderConns(maxConns *int64) Option {
	return func(o *options) { o.leaderConns = maxConns }
}

// WithSnapshotParams sets when snapshots are taken.
func WithSnapshotParams(params dqlite.SnapshotParams) Option {
	return func(o *options) {
		o.node.SetSnapshotParams(params.Threshold, params.Trailing, params.Strategy == dqlite.TrailingStrategyDynamic)
	}
}

// WithBlockSize sets the size of the log's blocks in bytes; see dqlite.WithBlockSize.
func WithBlockSize(size uint) Option {
	return func(o *options) { o.node.SetBlockSize(size) }
}

// WithBusyTimeout sets how long a write to a database that was opened with the app's driver waits for another
// connection's transaction. By default, or if it is 0, it waits for 5 seconds.
func WithBusyTimeout(timeout time.Duration) Option {
	return func(o *options) { o.busy = timeout }
}

// WithDiskMode is the option storage=disk; see dqlite.WithDiskMode.
func WithDiskMode(disk bool) Option {
	return func(o *options) { o.node.SetDiskMode(disk) }
}

// WithAutoRecovery sets whether corrupt files in the data directory may be removed at startup. This allows a node to
// start, and may lose data. It is allowed by default, but only if that loses nothing, or the cluster has other voters.
// Otherwise the node refuses to start, and names the file to repair with `quorate salvage`.
func WithAutoRecovery(recovery bool) Option {
	return func(o *options) { o.node.SetAutoRecovery(recovery) }
}

// config returns the configuration of the app for the library.
func (o *options) config(dir string, proxy *proxy) (*capi.AppConfig, error) {
	config, err := capi.NewAppConfig(dir)
	if err != nil {
		return nil, err
	}
	if proxy != nil {
		if err := config.SetDial(proxy.dialForNode); err != nil {
			return nil, err
		}
		if socket := o.localSocket(); socket != "" {
			if err := config.Set("bind_address", socket); err != nil {
				return nil, err
			}
		}
	}
	if err := o.node.Apply(config); err != nil {
		return nil, err
	}
	if o.roles != nil {
		if err := config.SetRoles(o.tellRoles); err != nil {
			return nil, err
		}
	}
	return config, config.SetLog(cluster.LogTo(o.log))
}

func (o *options) tellRoles(leader uint64, nodes []capi.Node) {
	for _, node := range nodes {
		if node.ID != leader {
			continue
		}
		if err := o.roles(node, nodes); err != nil {
			o.log(client.LogWarn, "the roles adjustment hook: %v", err)
		}
	}
}
