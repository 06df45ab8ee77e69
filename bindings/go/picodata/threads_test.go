package picodata_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/bindings/go/internal/testcluster"
	"github.com/quorate/quorate/bindings/go/picodata"
)

const (
	waiting     = 1000
	connections = 2
)

// Goroutines that wait for a connection do not occupy operating system threads.
func TestAThousandWaitingGoroutinesUseNoThreads(t *testing.T) {
	pool := open(t, instances(shared.URL)[0]+"?acquire_timeout=60s", picodata.WithDisableTopologyManaging(),
		picodata.WithMaxConnPerInstance(connections))
	mustExec(t, pool, "SELECT 1")

	var held []picodata.Rows
	for i := 0; i < connections; i++ {
		rows, err := pool.Query(context.Background(), "SELECT n FROM generate_series(1, 1000000) AS n")
		if err != nil {
			t.Fatal(err)
		}
		held = append(held, rows)
	}
	var done sync.WaitGroup
	release := func() {
		for _, rows := range held {
			rows.Close()
		}
		done.Wait()
	}
	defer release()
	done.Add(waiting)
	answers := make(chan error, waiting)
	for i := 0; i < waiting; i++ {
		go func() {
			defer done.Done()
			var n int
			answers <- pool.QueryRow(context.Background(), "SELECT 1").Scan(&n)
		}()
	}
	testcluster.Eventually(t, "all to wait", func() bool { return testcluster.Waiting(testcluster.WaitQueue) == waiting })
	release()
	close(answers)
	for err := range answers {
		if err != nil {
			t.Fatal(err)
		}
	}
}

// If the context of a waiting goroutine ends, the wait ends, and nothing is sent.
func TestTimedAContextEndsTheWaitForAConnection(t *testing.T) {
	pool := open(t, instances(shared.URL)[0], picodata.WithDisableTopologyManaging(), picodata.WithMaxConnPerInstance(1))
	rows, err := pool.Query(context.Background(), "SELECT n FROM generate_series(1, 1000000) AS n")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
	defer cancel()
	begin := time.Now()
	err = pool.Ping(ctx)
	if err == nil || time.Since(begin) > promptly {
		t.Errorf("%v after %v", err, time.Since(begin))
	}
	rows.Close()
	one[int](t, pool, "SELECT 1")
}

// The connections to all instances are used at once, not only as many as one instance may have.
func TestAllConnectionsToAllInstancesAreUsedAtOnce(t *testing.T) {
	pool := open(t, shared.URL, picodata.WithMaxConnPerInstance(connections))
	testcluster.Eventually(t, "all instances to be learned", func() bool { return len(ports(t, pool, 12)) == 3 })
	var done sync.WaitGroup
	defer done.Wait()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	for i := 0; i < 3*connections; i++ {
		done.Add(1)
		go func() {
			defer done.Done()
			_, _ = pool.Exec(ctx, sleeps)
		}()
	}
	testcluster.Eventually(t, "all connections to be in use", func() bool {
		return pool.Stat().AcquiredConns() == 3*connections
	})
}
