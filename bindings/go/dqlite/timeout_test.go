package dqlite_test

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/bindings/go/dqlite"
	"github.com/quorate/quorate/bindings/go/dqlite/driver"
	"github.com/quorate/quorate/bindings/go/internal/testcluster"
	"github.com/quorate/quorate/bindings/go/quorate"
)

// longer is longer than the timeouts of NewDriver.
const longer = 6 * time.Second

// patientDriver is NewDriver without its timeouts, which an election on a busy machine could outlast.
func patientDriver(store dqlite.ServerStore, options ...dqlite.DriverOption) (*dqlite.Driver, error) {
	unlimited := []dqlite.DriverOption{dqlite.WithConnectionTimeout(0), dqlite.WithContextTimeout(0)}
	return dqlite.NewDriver(store, append(unlimited, options...)...)
}

func TestNewDriverGivesUpAfterFiveSeconds(t *testing.T) {
	const endless = "WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c) SELECT max(x) FROM c"
	node, err := dqlite.New(1, "@go-endless", t.TempDir())
	must(t, err)
	must(t, node.Start())
	defer node.Close()
	for cause, address := range map[quorate.Kind]string{quorate.KindNoLeader: freeAddress(t), quorate.KindTimeout: "@go-endless"} {
		store := dqlite.NewInmemServerStore()
		must(t, store.Set(t.Context(), []dqlite.ServerInfo{{Address: address}}))
		d, err := dqlite.NewDriver(store)
		must(t, err)
		db, begun, answer := openDB(t, d, "app"), time.Now(), make(chan error, 1)
		go func() { answer <- db.QueryRow(endless).Scan(new(int)) }()
		select {
		case err := <-answer:
			var failure *quorate.Error
			if !errors.As(err, &failure) || failure.Kind != cause || time.Since(begun) < 4*time.Second {
				t.Errorf("%v after %v", err, time.Since(begun))
			}
		case <-time.After(time.Minute):
			t.Fatal("the call still waits")
		}
	}
}

func TestACallWithoutADeadlineHasNone(t *testing.T) {
	d, err := driver.New(storeOf(t, testcluster.Dqlite(t)))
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
	d, err := driver.New(store)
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
