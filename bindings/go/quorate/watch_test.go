package quorate_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"time"

	"github.com/quorate/quorate/bindings/go/quorate"
)

func watched(t *testing.T) (*sql.DB, *quorate.Watcher) {
	db := open(t, "")
	_, err := db.Exec("CREATE TABLE job (n)")
	must(t, err)
	watcher, err := quorate.Watch(context.Background(), db, "job")
	must(t, err)
	t.Cleanup(func() { must(t, watcher.Close()) })
	return db, watcher
}

func TestChangedChecksACache(t *testing.T) {
	db, watcher := watched(t)
	for round := 0; round < 20; round++ {
		// A leader that answers late counts as a change.
		for changed := true; changed; {
			var err error
			changed, err = watcher.Changed(context.Background())
			must(t, err)
		}
		_, err := db.Exec("INSERT INTO job VALUES (1)")
		must(t, err)
		if changed, err := watcher.Changed(context.Background()); err != nil || !changed {
			t.Fatalf("after an INSERT: %v, %v", changed, err)
		}
	}
}

// A wait that is not woken sees its cancel only with the end of the leader's last proof, after more than two seconds.
func TestTimedACancelWakesAWait(t *testing.T) {
	_, watcher := watched(t)
	for round := 0; round < 3; round++ {
		ctx, cancel := context.WithCancel(context.Background())
		time.AfterFunc(100*time.Millisecond, cancel)
		began := time.Now()
		if err := watcher.Wait(ctx); !errors.Is(err, context.Canceled) || time.Since(began) > 1500*time.Millisecond {
			t.Fatalf("after %v: %v", time.Since(began), err)
		}
	}
}
