package dqlite_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/bindings/go/dqlite"
	"github.com/quorate/quorate/bindings/go/dqlite/client"
	"github.com/quorate/quorate/bindings/go/internal/testcluster"
	"github.com/quorate/quorate/bindings/go/quorate"
)

func TestAClientOfANodeDialsNoOtherAddress(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	node := startNode(t, 1, "1", t.TempDir(), dqlite.WithBindAddress("@"))
	c, err := client.New(ctx, node.BindAddress(), client.WithDialFunc(func(ctx context.Context, address string) (net.Conn, error) {
		if address != node.BindAddress() {
			t.Errorf("%q was dialled", address)
		}
		return client.DefaultDialFunc(ctx, node.BindAddress())
	}))
	must(t, err)
	defer c.Close()
	if leader, err := c.Leader(ctx); err != nil || *leader != (client.NodeInfo{ID: 1, Address: "1"}) {
		t.Fatal(leader, err)
	}
	must(t, c.Add(ctx, client.NodeInfo{ID: 2, Address: "2", Role: client.Spare}))
	if nodes, err := c.Cluster(ctx); err != nil || len(nodes) != 2 {
		t.Fatal(nodes, err)
	}

	outsider, err := client.NewOnly(startNode(t, 3, "3", t.TempDir(), dqlite.WithBindAddress("@")).BindAddress())
	must(t, err)
	defer outsider.Close()
	if leader, err := outsider.Leader(ctx); err != nil || *leader != (client.NodeInfo{}) {
		t.Fatal(leader, err)
	}
	var failure *quorate.Error
	if err := outsider.Remove(ctx, 2); !errors.As(err, &failure) || failure.Kind != quorate.KindNotLeader {
		t.Fatal(err)
	}
}

func TestATransactionThatHasLostItsLeaderIsABadConnection(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	latency := dqlite.WithNetworkLatency(100 * time.Millisecond)
	leader := startNode(t, 1, "@go-bad-first", t.TempDir(), latency)
	follower := startNode(t, 2, "@go-bad-second", t.TempDir(), latency)
	c := clientOf(t, ctx, leader)
	must(t, c.Add(ctx, client.NodeInfo{ID: 2, Address: follower.BindAddress()}))
	store := dqlite.NewInmemServerStore()
	must(t, store.Set(ctx, []dqlite.ServerInfo{{Address: leader.BindAddress()}}))
	made, err := patientDriver(store, dqlite.WithOption("transaction_mode", "deferred"))
	must(t, err)
	connector, err := made.OpenDatabase("app?not=options")
	must(t, err)
	db := sql.OpenDB(connector)
	defer db.Close()
	refused, err := db.BeginTx(ctx, nil)
	must(t, err)
	cut, err := db.BeginTx(ctx, nil)
	must(t, err)
	expect := func(tx *sql.Tx) error {
		t.Helper()
		defer tx.Rollback()
		_, err := tx.Exec("CREATE TABLE t (n)")
		var failure *quorate.Error
		if !errors.Is(err, driver.ErrBadConn) || !strings.Contains(err.Error(), "bad connection") ||
			!errors.As(err, &failure) || failure.Outcome == quorate.Unknown {
			t.Fatal(err)
		}
		return err
	}

	must(t, follower.Close())
	testcluster.Eventually(t, "the end of the leadership", func() bool {
		named, err := c.Leader(ctx)
		must(t, err)
		return named.ID == 0
	})
	if _, ok := expect(refused).(dqlite.DriverError); !ok {
		t.Error("the error has lost its type")
	}
	must(t, leader.Close())
	_ = expect(cut)
}
