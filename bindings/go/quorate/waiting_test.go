package quorate_test

import (
	"context"
	"database/sql"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/bindings/go/internal/testcluster"
	"github.com/quorate/quorate/bindings/go/quorate"
)

const sleeps = "SELECT pg_sleep($1::float8)"

// sleep runs a statement that takes some seconds.
func sleep(ctx context.Context, conn *sql.Conn, seconds float64) error {
	var nothing any
	return conn.QueryRowContext(ctx, sleeps, seconds).Scan(&nothing)
}

// waitTogether runs f in count goroutines. Each has its own connection, on which the statement is already prepared.
func waitTogether(t *testing.T, cluster *testcluster.Cluster, count int, f func(conn *sql.Conn)) {
	t.Helper()
	db := openAt(t, cluster, "?topology=off")
	db.SetMaxIdleConns(count)
	start := make(chan struct{})
	var done sync.WaitGroup
	done.Add(count)
	for i := 0; i < count; i++ {
		conn, err := db.Conn(context.Background())
		must(t, err)
		// Preparing waits within C, and takes a thread.
		must(t, sleep(context.Background(), conn, 0))
		go func() {
			defer done.Done()
			defer conn.Close()
			<-start
			f(conn)
		}()
	}
	close(start)
	done.Wait()
}

func TestGoroutinesThatWaitForAServerUseNoThreads(t *testing.T) {
	const many = 40
	const lock = "SELECT pg_advisory_lock_shared($1::bigint)"
	cluster := testcluster.Single(t, "picodata")
	db := openAt(t, cluster, "?topology=off")
	holder, err := db.Conn(context.Background())
	must(t, err)
	defer holder.Close()
	_, err = holder.ExecContext(context.Background(), "SELECT pg_advisory_lock(1)")
	must(t, err)

	var done sync.WaitGroup
	waiting := make([]*sql.Conn, many)
	for i := range waiting {
		waiting[i], err = db.Conn(context.Background())
		must(t, err)
		// Preparing waits within C, and takes a thread.
		_, err = waiting[i].ExecContext(context.Background(), lock, 0)
		must(t, err)
	}
	for _, conn := range waiting {
		done.Add(1)
		go func(conn *sql.Conn) {
			defer done.Done()
			defer conn.Close()
			if _, err := conn.ExecContext(context.Background(), lock, 1); err != nil {
				t.Error(err)
			}
		}(conn)
	}
	// The first one finds no other call, and waits within C.
	testcluster.Eventually(t, "waiting without a thread", func() bool {
		return testcluster.Waiting(testcluster.WaitReply) >= many-1
	})
	_, err = holder.ExecContext(context.Background(), "SELECT pg_advisory_unlock(1)")
	must(t, err)
	done.Wait()
}

func TestTimedAWaitForAServerEndsWithItsContext(t *testing.T) {
	cluster := testcluster.Single(t, "picodata")
	watch := openAt(t, cluster, "?topology=off")
	waitTogether(t, cluster, 8, func(conn *sql.Conn) {
		for round := 0; round < 3; round++ {
			short, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
			begun := time.Now()
			err := sleep(short, conn, 10)
			cancel()
			if took := time.Since(begun); !errors.Is(err, context.DeadlineExceeded) || took > 2*time.Second {
				t.Errorf("a deadline: %v after %v", err, took)
			}
			// The connection stays usable, and the next wait is not cut short.
			if err := sleep(context.Background(), conn, 0.2); err != nil {
				t.Error(err)
			}
			var server int
			if err := conn.QueryRowContext(context.Background(), "SELECT pg_backend_pid()").Scan(&server); err != nil {
				t.Error(err)
			}
			cancelled, cancel := context.WithCancel(context.Background())
			go func() {
				defer cancel()
				waitUntilActive(t, watch, server)
				begun = time.Now()
			}()
			err = sleep(cancelled, conn, 10)
			var failure *quorate.Error
			if took := time.Since(begun); !errors.Is(err, context.Canceled) || took > 2*time.Second {
				t.Errorf("a cancellation: %v after %v", err, took)
			} else if !errors.As(err, &failure) || failure.Outcome == quorate.NotSent {
				t.Errorf("what was sent is said to be not: %v", err)
			}
			if err := sleep(context.Background(), conn, 0.2); err != nil {
				t.Error(err)
			}
		}
	})
}

// waitUntilActive waits until a server process runs a statement.
func waitUntilActive(t *testing.T, watch *sql.DB, server int) {
	const state = "SELECT state = 'active' FROM pg_stat_activity WHERE pid = $1"
	for isActive, deadline := false, time.Now().Add(5*time.Second); !isActive; time.Sleep(time.Millisecond) {
		if err := watch.QueryRow(state, server).Scan(&isActive); err != nil || time.Now().After(deadline) {
			t.Errorf("no statement in progress: %v", err)
			return
		}
	}
}

func TestTimedAWaitForAServerEndsAtTheTimeout(t *testing.T) {
	cluster := testcluster.Single(t, "picodata")
	db := openAt(t, cluster, "?topology=off&timeout=300ms")
	db.SetMaxIdleConns(8)
	var done sync.WaitGroup
	for i := 0; i < 8; i++ {
		done.Add(1)
		go func() {
			defer done.Done()
			for _, seconds := range []float64{0, 0, 10} {
				var nothing any
				begun := time.Now()
				err := db.QueryRow(sleeps, seconds).Scan(&nothing)
				var failure *quorate.Error
				isTimeout := errors.As(err, &failure) && failure.Kind == quorate.KindTimeout
				if took := time.Since(begun); isTimeout != (seconds > 0) || took > 2*time.Second {
					t.Errorf("%v s: %v after %v", seconds, err, took)
				}
			}
		}()
	}
	done.Wait()
}
