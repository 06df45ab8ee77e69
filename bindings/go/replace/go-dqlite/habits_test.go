package dqlite_test

import (
	"database/sql"
	"testing"
)

// As migrations of LXD and Incus do, this one copies the rows that DROP TABLE will delete, and inserts them again.
func TestAProgramMayRelyOnTheCascadeAndOnItsOnlyConnection(t *testing.T) {
	withApp(t, func(db *sql.DB) {
		db.SetMaxOpenConns(1)
		for _, query := range []string{
			"PRAGMA cache_size = -50000",
			"CREATE TABLE box (id INTEGER PRIMARY KEY); CREATE TABLE item (box UNIQUE REFERENCES box ON DELETE CASCADE)",
			"INSERT INTO box VALUES (7)",
			"INSERT INTO item VALUES (last_insert_rowid())",
			`BEGIN; CREATE TABLE kept AS SELECT * FROM item; CREATE TABLE new (id INTEGER PRIMARY KEY); INSERT INTO new SELECT * FROM box;
			DROP TABLE box; ALTER TABLE new RENAME TO box; INSERT INTO item SELECT * FROM kept; COMMIT`,
		} {
			_, err := db.Exec(query)
			must(t, err)
		}
		if countOf(t, db, "item WHERE box = 7") != 1 {
			t.Error("the item is gone")
		}
	})
}
