package quorate_test

import (
	"context"
	"database/sql"
	"errors"
	"sync"
	"testing"

	"github.com/quorate/quorate/bindings/go/internal/testcluster"
	"github.com/quorate/quorate/bindings/go/quorate"
)

// A hundred concurrent transactions read and then write. Each waits for its turn, and none overwrites a value that
// another has read.
func TestTransactionsThatWriteWaitForEachOther(t *testing.T) {
	// The last one waits for 99 syncs, which a slow disk does not make within the default of 5 s.
	db := open(t, "?busy_timeout=25s")
	ctx := context.Background()
	for _, statement := range []string{"CREATE TABLE counter (n INTEGER)", "INSERT INTO counter VALUES (0)"} {
		_, err := db.Exec(statement)
		must(t, err)
	}
	var writers sync.WaitGroup
	for i := 0; i < 100; i++ {
		writers.Add(1)
		go func() {
			defer writers.Done()
			tx, err := db.BeginTx(ctx, nil)
			if err != nil {
				t.Error(err)
				return
			}
			defer tx.Rollback()
			var n int
			if err := tx.QueryRow("SELECT n FROM counter").Scan(&n); err != nil {
				t.Error(err)
				return
			}
			if _, err := tx.Exec("UPDATE counter SET n = ?", n+1); err != nil {
				t.Error(err)
				return
			}
			if err := tx.Commit(); err != nil {
				t.Error(err)
			}
		}()
	}
	writers.Wait()
	if n := ask[int](t, db, "SELECT n FROM counter"); n != 100 {
		t.Errorf("%d of 100", n)
	}
}

func TestATransactionThatReadsTakesNoWriteLock(t *testing.T) {
	db := openAt(t, testcluster.Dqlite(t), "?busy_timeout=0")
	ctx := context.Background()
	_, err := db.Exec("CREATE TABLE seen (n INTEGER)")
	must(t, err)
	reading := &sql.TxOptions{ReadOnly: true}
	var readers []*sql.Tx
	for i := 0; i < 3; i++ {
		tx, err := db.BeginTx(ctx, reading)
		must(t, err)
		readers = append(readers, tx)
		if n := ask[int](t, tx, "SELECT count(*) FROM seen"); n != 0 {
			t.Errorf("%d rows", n)
		}
	}
	// Readers do not block writers, and a writer does not block readers.
	writer, err := db.Begin()
	must(t, err)
	_, err = writer.Exec("INSERT INTO seen VALUES (1)")
	must(t, err)
	late, err := db.BeginTx(ctx, reading)
	must(t, err)
	if n := ask[int](t, late, "SELECT count(*) FROM seen"); n != 0 {
		t.Errorf("%d rows that are not committed", n)
	}
	must(t, writer.Commit())
	for _, tx := range append(readers, late) {
		if n := ask[int](t, tx, "SELECT count(*) FROM seen"); n != 0 {
			t.Errorf("%d rows of a later time", n)
		}
	}
	var failure *quorate.Error
	if _, err := readers[0].Exec("INSERT INTO seen VALUES (2)"); !errors.As(err, &failure) || failure.Outcome != quorate.Rejected {
		t.Errorf("a transaction that is to read has written: %v", err)
	}
	must(t, readers[0].Rollback())
	for _, tx := range append(readers[1:], late) {
		must(t, tx.Commit())
	}
	// Their sessions can write again.
	db.SetMaxOpenConns(1)
	for i := 0; i < 5; i++ {
		_, err := db.Exec("INSERT INTO seen VALUES (3)")
		must(t, err)
	}
	if n := ask[int](t, db, "SELECT count(*) FROM seen"); n != 6 {
		t.Errorf("%d rows", n)
	}
}

func TestWeakerIsolationThanThatOfDqliteIsAccepted(t *testing.T) {
	db := open(t, "")
	for level := sql.LevelDefault; level <= sql.LevelLinearizable; level++ {
		tx, err := db.BeginTx(context.Background(), &sql.TxOptions{Isolation: level})
		var failure *quorate.Error
		switch {
		case level == sql.LevelLinearizable:
			if !errors.As(err, &failure) || failure.Kind != quorate.KindUnsupported {
				t.Errorf("%v: %v", level, err)
			}
		case err != nil:
			t.Errorf("%v: %v", level, err)
		default:
			must(t, tx.Rollback())
		}
	}
}
