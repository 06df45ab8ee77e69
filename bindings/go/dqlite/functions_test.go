package dqlite_test

import (
	"context"
	"database/sql"
	"errors"
	"net"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/bindings/go/dqlite"
	"github.com/quorate/quorate/bindings/go/internal/testcluster"
	"github.com/quorate/quorate/bindings/go/quorate"
)

// storeOf returns a store with the first node of a cluster.
func storeOf(t *testing.T, cluster *testcluster.Cluster) *dqlite.InmemServerStore {
	t.Helper()
	store := dqlite.NewInmemServerStore()
	must(t, store.Set(context.Background(), []dqlite.ServerInfo{{Address: addresses(cluster.URL)[0]}}))
	return store
}

func tcp(ctx context.Context, address string) (net.Conn, error) {
	var dialer net.Dialer
	return dialer.DialContext(ctx, "tcp", address)
}

// rude is a store that panics when it is first called.
type rude struct {
	dqlite.ServerStore
	calls int32
}

func (r *rude) Get(ctx context.Context) ([]dqlite.ServerInfo, error) {
	if atomic.AddInt32(&r.calls, 1) <= 2 {
		panic("no store today")
	}
	return r.ServerStore.Get(ctx)
}

func TestACallbackThatExitsItsGoroutineStopsNoCall(t *testing.T) {
	cluster := testcluster.Dqlite(t)
	for name, leave := range map[string]func(context.Context){
		"panic":   func(context.Context) { panic("no dial today") },
		"goexit":  func(context.Context) { runtime.Goexit() },
		"no end":  func(context.Context) { select {} },
		"no conn": func(context.Context) {},
	} {
		leave := leave
		t.Run(name, func(t *testing.T) {
			var dials int32
			d, err := patientDriver(&rude{ServerStore: storeOf(t, cluster)},
				dqlite.WithLogFunc(func(dqlite.LogLevel, string, ...interface{}) { panic("no log today") }),
				dqlite.WithDialFunc(func(ctx context.Context, address string) (net.Conn, error) {
					if atomic.AddInt32(&dials, 1) == 1 {
						leave(ctx)
						return nil, nil
					}
					return tcp(ctx, address)
				}))
			must(t, err)
			db := openDB(t, d, "app")
			// The first ping may end because of the fault, at its deadline. The next one must not suffer from it.
			ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
			defer cancel()
			_ = db.PingContext(ctx)
			must(t, db.Ping())
		})
	}
}

func TestAClosedDatabaseLeavesNoThreads(t *testing.T) {
	cluster := testcluster.Dqlite(t)
	use := func() {
		d, err := patientDriver(storeOf(t, cluster))
		must(t, err)
		connector, err := d.OpenConnector("app")
		must(t, err)
		db := sql.OpenDB(connector)
		must(t, db.Ping())
		must(t, db.Close())
	}
	use()
	before := testcluster.Threads(t)
	for i := 0; i < 20; i++ {
		use()
	}
	testcluster.Eventually(t, "the end of the pools' threads", func() bool {
		return testcluster.Threads(t) < before+10
	})
}

func TestTheTimeoutAppliesToEachRead(t *testing.T) {
	cluster := testcluster.Dqlite(t)
	d, err := patientDriver(storeOf(t, cluster), dqlite.WithContextTimeout(500*time.Millisecond))
	must(t, err)
	db := openDB(t, d, "app")
	rows, err := db.Query(
		"WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c WHERE x < 500000) SELECT x, 'some text' FROM c")
	must(t, err)
	defer rows.Close()
	count := 0
	for rows.Next() {
		if count++; count == 100_000 {
			// This is longer than the timeout, which does not include the caller's own time.
			time.Sleep(time.Second)
		}
	}
	must(t, rows.Err())
	if count != 500_000 {
		t.Errorf("%d rows", count)
	}

	// Options in the name of a database take precedence.
	d, err = patientDriver(storeOf(t, cluster), dqlite.WithContextTimeout(500*time.Millisecond))
	must(t, err)
	patient := openDB(t, d, "app?timeout=60s")
	const slow = "WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c WHERE x < 8000000) SELECT max(x) FROM c"
	must(t, patient.QueryRow(slow).Scan(&count))
}

func TestTimedTheContextOfTheDriverEndsOpening(t *testing.T) {
	// No server listens there.
	store := dqlite.NewInmemServerStore()
	must(t, store.Set(context.Background(), []dqlite.ServerInfo{{Address: "127.0.0.1:1"}}))
	ctx, cancel := context.WithCancel(context.Background())
	d, err := patientDriver(store, dqlite.WithContext(ctx), dqlite.WithConnectionTimeout(20*time.Second))
	must(t, err)
	db := openDB(t, d, "app")
	time.AfterFunc(100*time.Millisecond, cancel)
	begun := time.Now()
	err = db.Ping()
	var failure *quorate.Error
	if !errors.As(err, &failure) || failure.Kind != quorate.KindCancelled {
		t.Errorf("%v", err)
	}
	if took := time.Since(begun); took > 5*time.Second {
		t.Errorf("took %v", took)
	}
}

func TestADeadlineThatPassesWithoutALeaderIsFound(t *testing.T) {
	store := dqlite.NewInmemServerStore()
	must(t, store.Set(context.Background(), []dqlite.ServerInfo{{Address: "127.0.0.1:1"}}))
	d, err := patientDriver(store)
	must(t, err)
	db := openDB(t, d, "app")
	ctx, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
	defer cancel()
	err = db.PingContext(ctx)
	if !errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, dqlite.ErrNoAvailableLeader) {
		t.Errorf("%v", err)
	}
}

func TestTimedAServerThatIsNotRunningReturnsAnErrorImmediately(t *testing.T) {
	own := dqlite.ServerInfo{ID: 1, Address: freeAddress(t)}
	server, err := dqlite.NewServer(own, t.TempDir())
	must(t, err)
	begun := time.Now()
	ask := func() {
		if leader := server.Leader(); leader != nil {
			t.Error(leader)
		}
		var failure *quorate.Error
		if _, err := server.Cluster(); !errors.As(err, &failure) || failure.Kind != quorate.KindMisuse {
			t.Error(err)
		}
	}
	ask()
	must(t, server.Start(nil))
	must(t, server.Close())
	ask()
	if took := time.Since(begun); took > 5*time.Second {
		t.Errorf("took %v", took)
	}
}

func TestTimedADialFunctionGetsAContextThatEndsWithTheCall(t *testing.T) {
	cluster := testcluster.Dqlite(t)
	type key struct{}
	ctx, cancel := context.WithCancel(context.WithValue(context.Background(), key{}, "of the call"))
	defer cancel()
	var ended time.Time
	d, err := patientDriver(storeOf(t, cluster), dqlite.WithConnectionTimeout(20*time.Second),
		dqlite.WithDialFunc(func(ctx context.Context, address string) (net.Conn, error) {
			if ctx.Value(key{}) == nil {
				// The pool's own thread also looks for the leader, and the call may wait for its result.
				return tcp(ctx, address)
			}
			ended = time.Now()
			cancel()
			<-ctx.Done()
			return nil, ctx.Err()
		}))
	must(t, err)
	db := openDB(t, d, "app")
	if err := db.PingContext(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("%v", err)
	}
	if took := time.Since(ended); took > 3*time.Second {
		t.Errorf("took %v", took)
	}
}

// unwatched is a context that ends without telling the functions that wait for it, as if their goroutines had not run yet.
type unwatched struct {
	context.Context
	done chan struct{}
}

func (u unwatched) Done() <-chan struct{} { return u.done }

func (u unwatched) AfterFunc(func()) func() bool { return func() bool { return true } }

func (u unwatched) Err() error {
	select {
	case <-u.done:
		return context.Canceled
	default:
		return nil
	}
}

func TestACallEndsOnceItsDialFunctionHasSeenItCancelled(t *testing.T) {
	cluster := testcluster.Dqlite(t)
	type key struct{}
	call := unwatched{context.WithValue(context.Background(), key{}, "of the call"), make(chan struct{})}
	var dials atomic.Int32
	d, err := patientDriver(storeOf(t, cluster), dqlite.WithConnectionTimeout(20*time.Second),
		dqlite.WithDialFunc(func(ctx context.Context, address string) (net.Conn, error) {
			if ctx.Value(key{}) == nil || dials.Add(1) > 1 {
				return tcp(ctx, address)
			}
			close(call.done)
			return nil, call.Err()
		}))
	must(t, err)
	db := openDB(t, d, "app")
	// With the leader known and its connection taken, the call dials by itself.
	taken, err := db.Conn(context.Background())
	must(t, err)
	defer taken.Close()
	must(t, taken.PingContext(context.Background()))
	if err := db.PingContext(call); !errors.Is(err, context.Canceled) || dials.Load() != 1 {
		t.Errorf("%v after %d dials", err, dials.Load())
	}
	// The handle that was fired goes to no later call. There are more calls than idle handles.
	next, cancel := context.WithCancel(context.Background())
	defer cancel()
	for i := 0; i < 100; i++ {
		must(t, db.PingContext(next))
	}
}

// storeWithGet is a store whose Get is a function.
type storeWithGet struct {
	dqlite.ServerStore
	get func(context.Context) ([]dqlite.ServerInfo, error)
}

func (s storeWithGet) Get(ctx context.Context) ([]dqlite.ServerInfo, error) { return s.get(ctx) }

func TestACallEndsOnceItsStoreHasSeenItCancelled(t *testing.T) {
	nodes := storeOf(t, testcluster.Dqlite(t))
	type key struct{}
	// If the pool's own thread is first to look for the leader, the call does not read the store.
	testcluster.Eventually(t, "a call that reads the store", func() bool {
		call := unwatched{context.WithValue(context.Background(), key{}, "of the call"), make(chan struct{})}
		var reads atomic.Int32
		d, err := patientDriver(storeWithGet{nodes, func(ctx context.Context) ([]dqlite.ServerInfo, error) {
			if ctx.Value(key{}) == nil || reads.Add(1) > 1 {
				return nodes.Get(context.Background())
			}
			close(call.done)
			return nil, call.Err()
		}}, dqlite.WithConnectionTimeout(20*time.Second))
		must(t, err)
		db := openDB(t, d, "app")
		defer db.Close()
		err = db.PingContext(call)
		if reads.Load() == 0 {
			return false
		}
		if !errors.Is(err, context.Canceled) || reads.Load() != 1 {
			t.Errorf("%v after %d reads", err, reads.Load())
		}
		return true
	})
}
