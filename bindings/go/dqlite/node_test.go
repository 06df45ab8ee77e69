package dqlite_test

import (
	"context"
	"database/sql"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/bindings/go/dqlite"
	"github.com/quorate/quorate/bindings/go/dqlite/client"
	"github.com/quorate/quorate/bindings/go/internal/testcluster"
	"github.com/quorate/quorate/bindings/go/quorate"
)

// startNode starts a node that ends with the test, if not earlier.
func startNode(t *testing.T, id uint64, address, dir string, options ...dqlite.Option) *dqlite.Node {
	t.Helper()
	node, err := dqlite.New(id, address, dir, options...)
	must(t, err)
	must(t, node.Start())
	t.Cleanup(func() { must(t, node.Close()) })
	return node
}

func clientOf(t *testing.T, ctx context.Context, node *dqlite.Node) *client.Client {
	t.Helper()
	c, err := client.New(ctx, node.BindAddress())
	must(t, err)
	t.Cleanup(func() { must(t, c.Close()) })
	return c
}

func TestAClusterOfNodesThatLosesOneForGood(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	var dials int64
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		atomic.AddInt64(&dials, 1)
		return client.DefaultDialFunc(ctx, address)
	}
	dir := t.TempDir()
	first := dqlite.NodeInfo{ID: dqlite.BootstrapID, Address: "@go-first", Role: dqlite.Voter}
	second := dqlite.NodeInfo{ID: dqlite.GenerateID("@go-second"), Address: "@go-second", Role: dqlite.Voter}
	one := startNode(t, first.ID, first.Address, dir, dqlite.WithDialFunc(dial), dqlite.WithFailureDomain(3),
		dqlite.WithNetworkLatency(5*time.Millisecond), dqlite.WithSnapshotParams(dqlite.SnapshotParams{Threshold: 64, Trailing: 128}))
	if one.BindAddress() != first.Address {
		t.Fatal(one.BindAddress())
	}
	two := startNode(t, second.ID, second.Address, t.TempDir())
	c := clientOf(t, ctx, one)
	if about, err := c.Describe(ctx); err != nil || about.FailureDomain != 3 {
		t.Fatal(about, err)
	}
	must(t, c.Add(ctx, second))
	if atomic.LoadInt64(&dials) == 0 {
		t.Fatal("the dial function was not used")
	}
	if err := one.Start(); err == nil {
		t.Fatal("started twice")
	}
	must(t, one.Close())
	must(t, two.Close())

	// One of two voters is no majority, until the cluster is reconfigured to have this member alone.
	must(t, dqlite.ReconfigureMembershipExt(dir, []dqlite.NodeInfo{first}))
	nodes, err := clientOf(t, ctx, startNode(t, first.ID, first.Address, dir)).Cluster(ctx)
	must(t, err)
	if len(nodes) != 1 || nodes[0] != first {
		t.Fatal(nodes)
	}
}

func TestANodeWithTheOldBootstrapIDStillStarts(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	dir := t.TempDir()
	must(t, startNode(t, 1, "@go-one", dir).Close())
	again := startNode(t, dqlite.BootstrapID, "@go-one", dir)
	leader, err := clientOf(t, ctx, again).Leader(ctx)
	must(t, err)
	if leader.ID != 1 {
		t.Fatal(leader)
	}
	must(t, again.Close())

	other, err := dqlite.New(7, "@go-one", dir)
	must(t, err)
	var failure *quorate.Error
	if err := other.Start(); !errors.As(err, &failure) || failure.Kind != quorate.KindConfig {
		t.Fatal(err)
	}
	must(t, other.Close())
}

func TestOptionsOfNodesAndDriversAreDistinguished(t *testing.T) {
	for _, option := range []dqlite.Option{dqlite.WithNetworkLatency(-1),
		dqlite.WithBindAddress("nowhere"), dqlite.WithSnapshotParams(dqlite.SnapshotParams{Threshold: 9, Trailing: 1}),
		dqlite.WithConnectionTimeout(time.Second), dqlite.WithTracing(dqlite.LogInfo)} {
		node, err := dqlite.New(1, "@go-unused", t.TempDir(), option)
		if err == nil {
			err = node.Start()
			_ = node.Close()
		}
		if err == nil {
			t.Error("an option that a node cannot have was taken")
		}
	}
	if _, err := patientDriver(dqlite.NewInmemServerStore(), dqlite.WithFailureDomain(1)); err == nil ||
		!strings.Contains(err.Error(), "node") {
		t.Fatal(err)
	}
}

func TestTimedTheBusyTimeoutIsForNodesAndDrivers(t *testing.T) {
	cluster := testcluster.Single(t, "dqlite")
	store := dqlite.NewInmemServerStore()
	address, _, _ := strings.Cut(strings.TrimPrefix(cluster.URL, "dqlite://"), "/")
	must(t, store.Set(context.Background(), []dqlite.ServerInfo{{ID: 1, Address: address}}))
	d, err := patientDriver(store, dqlite.WithBusyTimeout(100))
	must(t, err)
	connector, err := d.OpenConnector("app")
	must(t, err)
	db := sql.OpenDB(connector)
	defer db.Close()
	tx, err := db.Begin()
	must(t, err)
	defer tx.Rollback()
	began := time.Now()
	_, err = db.Exec("CREATE TABLE t (n)")
	var code dqlite.DriverError
	if waited := time.Since(began); !errors.As(err, &code) || code.Code != 5 || waited < 100*time.Millisecond || waited > 4*time.Second {
		t.Error(waited, err)
	}
	for _, options := range [][]dqlite.Option{{dqlite.WithBusyTimeout(0), dqlite.WithBlockSize(0)}, {dqlite.WithBusyTimeout(100)}, {dqlite.WithBlockSize(4096)}} {
		node, err := dqlite.New(1, "@go-busy", t.TempDir(), options...)
		must(t, err)
		must(t, node.Start())
		must(t, node.Close())
	}
}

func TestLogsAreComparedByTermAndThenByIndex(t *testing.T) {
	sorted := []dqlite.LastEntryInfo{{Term: 1, Index: 1}, {Term: 1, Index: 2}, {Term: 2, Index: 1}}
	for i, one := range sorted {
		for j, other := range sorted {
			if one.Before(other) != (i < j) {
				t.Error(one, other)
			}
		}
	}
}

func TestServersThatBeginAClusterTogether(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	founders := []dqlite.ServerInfo{{ID: dqlite.BootstrapID}, {ID: 2}, {ID: 3}}
	for i := range founders {
		founders[i].Address = freeAddress(t)
	}
	store := dqlite.NewInmemServerStore()
	must(t, store.Set(ctx, founders))
	for _, info := range founders {
		server, err := dqlite.NewServer(info, t.TempDir())
		must(t, err)
		must(t, server.Bootstrap(founders))
		must(t, server.Start(nil))
		defer server.Close()
	}
	c, err := client.FindLeader(ctx, store)
	must(t, err)
	defer c.Close()
	nodes, err := c.Cluster(ctx)
	must(t, err)
	if len(nodes) != 3 || nodes[0] != founders[0] || nodes[1] != founders[1] || nodes[2] != founders[2] {
		t.Fatal(nodes)
	}
	stranger, err := dqlite.NewServer(dqlite.ServerInfo{ID: 4, Address: freeAddress(t)}, t.TempDir())
	must(t, err)
	if err := stranger.Bootstrap(founders); err == nil || !strings.Contains(err.Error(), "lacks this server") {
		t.Fatal(err)
	}
}
