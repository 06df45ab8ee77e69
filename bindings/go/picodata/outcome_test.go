package picodata_test

import (
	"errors"
	"testing"

	"github.com/quorate/quorate/bindings/go/picodata"
	"github.com/quorate/quorate/bindings/go/quorate"
)

func TestAnErrorAfterAWriteHasAnUnknownOutcome(t *testing.T) {
	pool := single(t)
	mustExec(t, pool, "CREATE TABLE written (n int)")
	const insert = "INSERT INTO written VALUES (1) RETURNING 'text'"
	batch := &picodata.Batch{}
	batch.Queue(insert)
	batch.Queue("SELECT 1 / (n - 1) FROM written")
	for name, err := range map[string]error{
		"a value":      pool.QueryRow(soon(t), insert).Scan(new(int)),
		"destinations": pool.QueryRow(soon(t), insert).Scan(new(string), new(string)),
		"a batch":      pool.SendBatch(soon(t), batch).Close(),
	} {
		if failure := new(picodata.Error); !errors.As(err, &failure) || failure.Outcome != quorate.Unknown {
			t.Errorf("%s: %#v", name, err)
		}
	}
	if n := one[int](t, pool, "SELECT count(*) FROM written"); n != 3 {
		t.Errorf("%d rows", n)
	}
}

func TestABatchReturnsTheErrorOfRowsThatWereLeftOpen(t *testing.T) {
	pool := single(t)
	mustExec(t, pool, "CREATE TABLE once (n int UNIQUE DEFERRABLE INITIALLY DEFERRED)")
	batch := &picodata.Batch{}
	batch.Queue("INSERT INTO once SELECT 1 FROM generate_series(1, 100) RETURNING n")
	batch.Queue("SELECT 1")
	results := pool.SendBatch(soon(t), batch)
	_, err := results.Query()
	if closed := results.Close(); err == nil && closed == nil {
		t.Error("the insert was refused in silence")
	}
}

func TestTheRowsOfAConnectionContinueAfterAnotherStatement(t *testing.T) {
	conn, err := single(t).Acquire(soon(t))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Release()
	rows, _ := conn.Query(soon(t), "SELECT generate_series(1, 1000)")
	if _, err := conn.Exec(soon(t), "SELECT 1"); err != nil {
		t.Fatal(err)
	}
	conn.Release()
	if all, err := picodata.CollectRows(rows, picodata.RowTo[int]); err != nil || len(all) != 1000 || all[999] != 1000 {
		t.Errorf("%d rows, %v", len(all), err)
	}
}
