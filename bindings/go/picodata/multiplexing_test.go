package picodata_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/bindings/go/internal/testcluster"
	"github.com/quorate/quorate/bindings/go/picodata"
	"github.com/quorate/quorate/bindings/go/quorate"
)

// crowd runs call from 32 goroutines, with different numbers, until many statements have shared a connection.
func crowd(t *testing.T, pool *picodata.Pool, call func(n int)) {
	next := 0
	testcluster.Eventually(t, "statements to share a connection", func() bool {
		var done sync.WaitGroup
		for end := next + 32*10; next < end; next += 10 {
			done.Add(1)
			go func(first int) {
				defer done.Done()
				for n := first; n < first+10; n++ {
					call(n)
				}
			}(next)
		}
		done.Wait()
		return t.Failed() || pool.Stat().MultiplexedCount() > 300
	})
}

func multiplexed(t *testing.T) *picodata.Pool {
	return open(t, instances(shared.URL)[0]+"?multiplexing=on&acquire_timeout=60s", picodata.WithDisableTopologyManaging(),
		picodata.WithMaxConnPerInstance(2))
}

func TestGoroutinesThatShareAConnectionGetTheirOwnRowsAndErrors(t *testing.T) {
	pool := multiplexed(t)
	crowd(t, pool, func(n int) {
		var found, quotient int
		err := pool.QueryRow(context.Background(), "SELECT $1::int, 7 / ($1::int % 7)", n).Scan(&found, &quotient)
		if (n%7 == 0) != (err != nil) || err == nil && found != n {
			t.Errorf("%d gets %d, %v", n, found, err)
		}
	})
	if held := pool.Stat().AcquiredConns(); held > 2 {
		t.Errorf("%d connections are in use", held)
	}
}

func TestASharedWriteIsAppliedAsItsOutcomeSays(t *testing.T) {
	pool := multiplexed(t)
	mustExec(t, pool, "CREATE TABLE shared_writes (n int)")
	defer mustExec(t, pool, "DROP TABLE shared_writes")
	var mu sync.Mutex
	failures := map[int]error{}
	crowd(t, pool, func(n int) {
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		if n%50 == 0 {
			defer time.AfterFunc(time.Duration(n%1000)*time.Microsecond, cancel).Stop()
		}
		tag, err := pool.Exec(ctx, "INSERT INTO shared_writes VALUES ($1)", n)
		if err == nil && tag.String() != "INSERT 0 1" || err != nil && (n%50 != 0 || !errors.Is(err, context.Canceled)) {
			t.Errorf("%d gets %q, %v", n, tag, err)
		}
		mu.Lock()
		defer mu.Unlock()
		failures[n] = err
	})
	for n, err := range failures {
		count := one[int](t, pool, "SELECT count(*) FROM shared_writes WHERE n = $1", n)
		failure := new(picodata.Error)
		isRefused := errors.As(err, &failure) && failure.Outcome != quorate.Unknown
		if count > 1 || err == nil && count == 0 || isRefused && count > 0 {
			t.Errorf("%d is stored %d times after %v", n, count, err)
		}
	}
}

func TestAScanNeverRunsAsASharedQuery(t *testing.T) {
	pool := multiplexed(t)
	const sql = "SELECT $1::int"
	crowd(t, pool, func(n int) {
		if found := one[int](t, pool, sql, n); found != n {
			t.Errorf("%d gets %d", n, found)
		}
		if n%10 != 0 {
			return
		}
		// The server is PostgreSQL.
		rows, err := pool.Scan(context.Background(), sql, n)
		rows.Close()
		if failure := new(picodata.Error); !errors.As(err, &failure) || failure.Kind != quorate.KindUnsupported {
			t.Errorf("the scan %d gets %v", n, err)
		}
	})
}
