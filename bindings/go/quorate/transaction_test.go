package quorate_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/bindings/go/internal/testcluster"
	"github.com/quorate/quorate/bindings/go/quorate"
)

// count adds one to a counter in a transaction. It reads the counter, calls hasRead, and then writes.
func count(ctx context.Context, db quorate.Beginner, opts *sql.TxOptions, runs *int64, hasRead func()) error {
	return quorate.Transaction(ctx, db, opts, func(tx *sql.Tx) error {
		atomic.AddInt64(runs, 1)
		var n int
		if err := tx.QueryRowContext(ctx, "SELECT n FROM counter").Scan(&n); err != nil {
			return fmt.Errorf("reading: %w", err)
		}
		hasRead()
		_, err := tx.ExecContext(ctx, fmt.Sprintf("UPDATE counter SET n = %d", n+1))
		return err
	})
}

// together counts to 20 with 20 concurrent transactions.
func together(t *testing.T, db *sql.DB, opts *sql.TxOptions) (runs int64) {
	t.Helper()
	for _, statement := range []string{"CREATE TABLE counter (n INTEGER)", "INSERT INTO counter VALUES (0)"} {
		_, err := db.Exec(statement)
		must(t, err)
	}
	hasRead := meeting()
	var writers sync.WaitGroup
	for i := 0; i < 20; i++ {
		writers.Add(1)
		go func() {
			defer writers.Done()
			if err := count(context.Background(), db, opts, &runs, hasRead); err != nil {
				t.Error(err)
			}
		}()
	}
	writers.Wait()
	if n := ask[int](t, db, "SELECT n FROM counter"); n != 20 {
		t.Errorf("%d of 20", n)
	}
	return runs
}

// meeting returns a function that blocks the first transaction that has read until a second one has, so that one
// of them has to run again.
func meeting() func() {
	var readers int64
	both := make(chan struct{})
	return func() {
		if atomic.AddInt64(&readers, 1) == 2 {
			close(both)
		}
		select {
		case <-both:
		case <-time.After(10 * time.Second):
		}
	}
}

func TestAConflictingTransactionIsRetried(t *testing.T) {
	deferred := openAt(t, testcluster.Dqlite(t), "?transaction_mode=deferred")
	if runs := together(t, deferred, nil); runs <= 20 {
		t.Errorf("%d runs: none has met another", runs)
	}
	postgres := openPostgres(t, testcluster.Picodata(t))
	postgres.SetMaxOpenConns(10)
	if runs := together(t, postgres, &sql.TxOptions{Isolation: sql.LevelSerializable}); runs <= 20 {
		t.Errorf("%d runs: none has met another", runs)
	}
}

func TestATransactionThatTheProgramAbortsRunsOnce(t *testing.T) {
	db := open(t, "")
	_, err := db.Exec("CREATE TABLE t (id INTEGER PRIMARY KEY)")
	must(t, err)
	ctx := context.Background()
	enough := errors.New("enough")
	runs := 0
	for want, body := range map[error]func(*sql.Tx) error{
		enough: func(*sql.Tx) error { return enough },
		nil: func(tx *sql.Tx) error {
			_, err := tx.Exec("INSERT INTO t VALUES (7), (7)")
			return err
		},
	} {
		runs = 0
		err := quorate.Transaction(ctx, db, nil, func(tx *sql.Tx) error {
			runs++
			if _, err := tx.Exec("INSERT INTO t VALUES (1)"); err != nil {
				return err
			}
			return body(tx)
		})
		if err == nil || want != nil && err != want || runs != 1 {
			t.Errorf("%v after %d runs", err, runs)
		}
	}
	func() {
		defer func() { _ = recover() }()
		_ = quorate.Transaction(ctx, db, nil, func(tx *sql.Tx) error {
			_, err := tx.Exec("INSERT INTO t VALUES (2)")
			must(t, err)
			panic("no transaction today")
		})
	}()
	if n := ask[int](t, db, "SELECT count(*) FROM t"); n != 0 {
		t.Errorf("%d rows of transactions that were given up", n)
	}
}

// lateBeginner refuses the first transaction, and asks database/sql for the second when the deadline has just passed.
type lateBeginner struct {
	db      *sql.DB
	refusal error
	asked   bool
}

func (b *lateBeginner) BeginTx(ctx context.Context, opts *sql.TxOptions) (*sql.Tx, error) {
	if !b.asked {
		b.asked = true
		return nil, b.refusal
	}
	<-ctx.Done()
	return b.db.BeginTx(ctx, opts)
}

func TestADeadlineJustBeforeAnAttemptKeepsTheCause(t *testing.T) {
	db, err := sql.Open("quorate", "dqlite://127.0.0.1:1/unused")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
	defer cancel()
	beginner := &lateBeginner{db: db, refusal: &quorate.Error{Retryable: true}}
	if err := quorate.Transaction(ctx, beginner, nil, func(*sql.Tx) error { return nil }); err != beginner.refusal {
		t.Fatal(err)
	}
}
