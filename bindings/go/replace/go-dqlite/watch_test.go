package dqlite_test

import (
	"database/sql"
	"testing"

	"github.com/quorate/quorate/bindings/go/quorate"
)

func TestADatabaseOfTheAppCanBeWatched(t *testing.T) {
	t.Setenv(variable, "early_answers=on&rewrite=off&placeholders=numbered")
	withApp(t, func(db *sql.DB) {
		watcher, err := quorate.Watch(patiently(t), db, "t")
		must(t, err)
		defer watcher.Close()
		_, err = db.Exec("INSERT INTO t VALUES ($2 - $1)", 1, 3)
		must(t, err)
		must(t, watcher.Wait(patiently(t)))
		if countOf(t, db, "t WHERE n = 2") != 1 {
			t.Error("the placeholders were not bound by their numbers")
		}
		if _, err = quorate.Watch(patiently(t), db, "none"); err == nil {
			t.Error("an unknown table is watched")
		}
	})
}
