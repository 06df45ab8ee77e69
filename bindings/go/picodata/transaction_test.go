package picodata_test

import (
	"errors"
	"sync"
	"testing"

	"github.com/quorate/quorate/bindings/go/internal/testcluster"
	"github.com/quorate/quorate/bindings/go/picodata"
	"github.com/quorate/quorate/bindings/go/quorate"
)

func TestATransactionOfAPoolIsRetried(t *testing.T) {
	pool := single(t)
	mustExec(t, pool, "CREATE TABLE turns (n int)")
	defer mustExec(t, pool, "DROP TABLE turns")
	mustExec(t, pool, "INSERT INTO turns VALUES (0)")
	ctx := soon(t)
	var writers sync.WaitGroup
	for i := 0; i < 10; i++ {
		writers.Add(1)
		go func() {
			defer writers.Done()
			err := pool.Transaction(ctx, func(conn *picodata.Conn) error {
				if _, err := conn.Exec(ctx, "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE"); err != nil {
					return err
				}
				var n int
				if err := conn.QueryRow(ctx, "SELECT n FROM turns").Scan(&n); err != nil {
					return err
				}
				_, err := conn.Exec(ctx, "UPDATE turns SET n = $1", n+1)
				return err
			})
			if err != nil {
				t.Error(err)
			}
		}()
	}
	writers.Wait()
	if n := one[int](t, pool, "SELECT n FROM turns"); n != 10 {
		t.Errorf("%d of 10", n)
	}
	enough := errors.New("enough")
	err := pool.Transaction(ctx, func(conn *picodata.Conn) error {
		if _, err := conn.Exec(ctx, "DELETE FROM turns"); err != nil {
			return err
		}
		return enough
	})
	if n := one[int](t, pool, "SELECT count(*) FROM turns"); err != enough || n != 1 {
		t.Errorf("%v, %d rows", err, n)
	}
}

func TestPicodataHasNoTransactions(t *testing.T) {
	pool := open(t, testcluster.Standin(t).URL)
	err := pool.Transaction(soon(t), func(*picodata.Conn) error {
		t.Error("a transaction has begun")
		return nil
	})
	var failure *picodata.Error
	if !errors.As(err, &failure) || failure.Kind != quorate.KindUnsupported {
		t.Error(err)
	}
}

func TestAPoolLeavesNoTransactionOpen(t *testing.T) {
	pool := single(t)
	// The first call opens a connection, and the second takes an idle one.
	for i := 0; i < 2; i++ {
		if _, err := pool.Exec(soon(t), "BEGIN"); kindOf(err) != quorate.KindMisuse {
			t.Error(err)
		}
		mustExec(t, pool, "BEGIN; SELECT 1; COMMIT")
	}
}
