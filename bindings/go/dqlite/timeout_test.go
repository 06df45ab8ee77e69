package dqlite_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/bindings/go/dqlite"
	"github.com/quorate/quorate/bindings/go/internal/testcluster"
)

// longer is longer than any timeout that a driver without options has ever had.
const longer = 6 * time.Second

func TestACallWithoutADeadlineHasNone(t *testing.T) {
	d, err := dqlite.NewDriver(storeOf(t, testcluster.Dqlite(t)))
	must(t, err)
	db := openDB(t, d, "app")
	const slow = "WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c WHERE x < ?) SELECT max(x) FROM c"
	begun := time.Now()
	for count := 10_000_000; time.Since(begun) < longer; count *= 2 {
		var last int
		begun = time.Now()
		must(t, db.QueryRow(slow, count).Scan(&last))
		if last != count {
			t.Fatal(last)
		}
	}
}

func TestAPingWaitsForALeader(t *testing.T) {
	own := dqlite.ServerInfo{ID: dqlite.BootstrapID, Address: freeAddress(t)}
	store := dqlite.NewInmemServerStore()
	must(t, store.Set(context.Background(), []dqlite.ServerInfo{own}))
	d, err := dqlite.NewDriver(store)
	must(t, err)
	db := openDB(t, d, "app")
	begun, answer := time.Now(), make(chan error, 1)
	go func() { answer <- db.Ping() }()
	select {
	case err := <-answer:
		t.Fatalf("%v after %v, without a server", err, time.Since(begun))
	case <-time.After(longer):
	}
	server, err := dqlite.NewServer(own, t.TempDir())
	must(t, err)
	must(t, server.Start(nil))
	defer server.Close()
	select {
	case err := <-answer:
		must(t, err)
	case <-time.After(20 * time.Second):
		t.Fatal("nobody has found the leader")
	}
}

func TestAPingOfAnOpenConnectionSendsNothing(t *testing.T) {
	dir, address := t.TempDir(), "@go-pinged"
	node, err := dqlite.New(1, address, dir)
	must(t, err)
	must(t, node.Start())
	defer node.Close()
	store := dqlite.NewInmemServerStore()
	must(t, store.Set(context.Background(), []dqlite.ServerInfo{{Address: address}}))
	d, err := dqlite.NewDriver(store)
	must(t, err)
	db := openDB(t, d, "app")
	must(t, db.Ping())
	must(t, node.Close())
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	must(t, db.PingContext(ctx))
}

func TestTimedCloseEndsADialThatIsUnderWay(t *testing.T) {
	store := dqlite.NewInmemServerStore()
	must(t, store.Set(context.Background(), []dqlite.ServerInfo{{Address: freeAddress(t)}}))
	var waiting atomic.Int32
	dial := func(ctx context.Context, _ string) (net.Conn, error) {
		waiting.Add(1)
		defer waiting.Add(-1)
		<-ctx.Done()
		return nil, ctx.Err()
	}
	d, err := dqlite.NewDriver(store, dqlite.WithDialFunc(dial))
	must(t, err)
	db := openDB(t, d, "app")
	ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
	defer cancel()
	if db.PingContext(ctx) == nil {
		t.Fatal("a silent node has answered")
	}
	testcluster.Eventually(t, "a dial of the worker", func() bool { return waiting.Load() > 0 })
	begun := time.Now()
	must(t, db.Close())
	testcluster.Eventually(t, "the end of the dial", func() bool { return waiting.Load() == 0 })
	if took := time.Since(begun); took > 2*time.Second {
		t.Errorf("Close took %v", took)
	}
}
