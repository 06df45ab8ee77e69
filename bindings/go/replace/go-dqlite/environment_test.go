package dqlite_test

import (
	"database/sql"
	"strings"
	"sync"
	"testing"

	dqlite "github.com/canonical/go-dqlite/v3"
	"github.com/canonical/go-dqlite/v3/app"
	"github.com/canonical/go-dqlite/v3/client"
	"github.com/canonical/go-dqlite/v3/driver"
)

const variable = "QUORATE_GO_DQLITE"

// withApp runs use on the database of a new app, and returns the number of entries in its log.
func withApp(t *testing.T, use func(db *sql.DB)) uint64 {
	dir := t.TempDir()
	node, err := app.New(dir, app.WithAddress(newAddresses()[0]))
	must(t, err)
	must(t, node.Ready(patiently(t)))
	db, err := node.Open(patiently(t), "app")
	must(t, err)
	_, err = db.Exec("CREATE TABLE t (n)")
	must(t, err)
	use(db)
	must(t, db.Close())
	must(t, node.Close())
	last, err := dqlite.ReadLastEntryInfo(dir)
	must(t, err)
	return last.Index
}

func countOf(t *testing.T, db *sql.DB, rows string) (count int) {
	must(t, db.QueryRow("SELECT count(*) FROM "+rows).Scan(&count))
	return count
}

func TestTheEnvironmentTurnsFeaturesOn(t *testing.T) {
	const writers, each, receipts = 16, 20, "sqlite_master WHERE name = 'quorate_receipts'"
	t.Setenv(variable, "")
	withApp(t, func(db *sql.DB) {
		if countOf(t, db, receipts) != 0 {
			t.Error("there are receipts without the variable")
		}
	})
	t.Setenv(variable, " group_commit=on & Exactly_Once=ON\r\n")
	commits := withApp(t, func(db *sql.DB) {
		db.SetMaxIdleConns(writers)
		var all sync.WaitGroup
		for writer := 0; writer < writers; writer++ {
			all.Add(1)
			go func() {
				defer all.Done()
				for n := 0; n < each; n++ {
					if _, err := db.Exec("INSERT INTO t VALUES (?)", n); err != nil {
						t.Error(err)
					}
				}
			}()
		}
		all.Wait()
		if rows, tables := countOf(t, db, "t"), countOf(t, db, receipts); rows != writers*each || tables != 1 {
			t.Errorf("%d rows, %d tables of receipts", rows, tables)
		}
	})
	if commits >= writers*each {
		t.Errorf("%d writes took %d commits", writers*each, commits)
	}
}

func TestAWrongOptionInTheEnvironmentIsAnError(t *testing.T) {
	for _, wrong := range []string{"exactly_once", "exactly_once=perhaps", "timeout=1s", "group_commit=on exactly_once=on"} {
		t.Setenv(variable, wrong)
		if _, err := driver.New(client.NewInmemNodeStore()); err == nil || !strings.Contains(err.Error(), variable) {
			t.Errorf("%s: %v", wrong, err)
		}
	}
}
