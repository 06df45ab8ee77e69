package picodata_test

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/quorate/quorate/bindings/go/internal/testcluster"
	"github.com/quorate/quorate/bindings/go/picodata"
)

func withOptions(t *testing.T, url string, change func(*picodata.Config)) *picodata.Pool {
	t.Helper()
	config, err := picodata.ParseConfig(url)
	if err != nil {
		t.Fatal(err)
	}
	change(config)
	pool, err := picodata.NewWithConfig(soon(t), config, quiet(), picodata.WithDisableTopologyManaging())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	return pool
}

func TestStatCountsWaits(t *testing.T) {
	pool := withOptions(t, instances(shared.URL)[0], func(c *picodata.Config) { c.MaxConns = 1 })
	mustExec(t, pool, "SELECT 1")
	held, err := pool.Acquire(soon(t))
	if err != nil {
		t.Fatal(err)
	}
	before := pool.Stat().Snapshot()
	if before.AcquireCount() != 2 || before.EmptyAcquireCount() != 1 || before.EmptyAcquireWaitTime() <= 0 {
		t.Errorf("one connection was opened and used again: %d of %d empty", before.EmptyAcquireCount(), before.AcquireCount())
	}

	short, cancel := context.WithTimeout(context.Background(), 10*time.Millisecond)
	defer cancel()
	if _, err := pool.Acquire(short); err == nil {
		t.Fatal("a second connection")
	}
	done := make(chan error)
	go func() {
		_, err := pool.Exec(context.Background(), "SELECT 1")
		done <- err
	}()
	testcluster.Eventually(t, "a waiter", func() bool { return testcluster.Waiting("capi.(*queue).wait") == 1 })
	held.Release()
	if err := <-done; err != nil {
		t.Fatal(err)
	}

	after := pool.Stat()
	if after.AcquireCount() != 3 || after.EmptyAcquireCount() != 2 || after.CanceledAcquireCount() != 1 ||
		after.AcquireDuration() <= before.AcquireDuration() || after.TotalConns() != 1 || after.IdleConns() != 1 {
		t.Errorf("one caller gave up and one waited: %d cancelled, %d empty", after.CanceledAcquireCount(), after.EmptyAcquireCount())
	}
	if before.AcquireCount() != 2 || before.AcquiredConns() != 1 {
		t.Error("the snapshot has changed")
	}
}

func TestStatCountsConnectionsThatAreBeingOpened(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	pool := withOptions(t, "postgres://app@"+silent.Addr().String(), func(*picodata.Config) {})
	ctx, cancel := context.WithCancel(soon(t))
	done := make(chan error)
	go func() {
		_, err := pool.Acquire(ctx)
		done <- err
	}()
	stat := pool.Stat()
	testcluster.Eventually(t, "an attempt to connect", func() bool {
		now := stat.Snapshot()
		return now.ConstructingConns() == 1 && now.AcquiredConns() == 0 && now.TotalConns() == 1
	})
	cancel()
	if err := <-done; err == nil || stat.CanceledAcquireCount() != 1 {
		t.Errorf("%d cancelled: %v", stat.CanceledAcquireCount(), err)
	}
	testcluster.Eventually(t, "its end", func() bool { return stat.ConstructingConns() == 0 })
}

func TestStatCountsWhyConnectionsWereClosed(t *testing.T) {
	for _, byAge := range []bool{true, false} {
		pool := withOptions(t, instances(shared.URL)[0], func(c *picodata.Config) {
			c.HealthCheckPeriod, c.MaxConnLifetimeJitter = 10*time.Millisecond, 0
			if byAge {
				c.MaxConnLifetime = 10 * time.Millisecond
			} else {
				c.MaxConnIdleTime = 10 * time.Millisecond
			}
		})
		mustExec(t, pool, "SELECT 1")
		stat := pool.Stat()
		testcluster.Eventually(t, "no connection", func() bool { return stat.TotalConns() == 0 })
		age, idle := stat.MaxLifetimeDestroyCount(), stat.MaxIdleDestroyCount()
		if age+idle != 1 || (age == 1) != byAge {
			t.Errorf("by age %v: %d for their age, %d for being idle", byAge, age, idle)
		}
	}
}
