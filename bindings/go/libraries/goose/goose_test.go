// Package goose is a program that uses github.com/pressly/goose.
package goose

import (
	"context"
	"testing"
	"testing/fstest"

	"github.com/pressly/goose/v3"
	. "github.com/quorate/quorate/bindings/go/libraries/databases"
)

const (
	first = `-- +goose Up
CREATE TABLE fruit (name TEXT PRIMARY KEY);
INSERT INTO fruit VALUES ('a;b');
-- the end

-- +goose Down
DROP TABLE fruit;
`
	second = `-- +goose Up
ALTER TABLE fruit ADD COLUMN n INTEGER;

-- +goose Down
ALTER TABLE fruit DROP COLUMN n;
`
	wrong = `-- +goose Up
INSERT INTO fruit VALUES ('c', 1);
INSERT INTO nowhere VALUES (1);
`
)

func TestGoose(t *testing.T) {
	Each(t, func(t *testing.T, at Database) {
		dialect := goose.DialectSQLite3
		if at.Postgres {
			dialect = goose.DialectPostgres
		}
		ctx := context.Background()
		files := fstest.MapFS{"1_fruit.sql": {Data: []byte(first)}}
		bring := func() ([]*goose.MigrationResult, error) {
			provider, err := goose.NewProvider(dialect, at.Open(t), files)
			Must(t, err)
			return provider.Up(ctx)
		}
		done, err := bring()
		Must(t, err)
		Equal(t, len(done), 1)

		// A program that starts again runs only the new migrations.
		files["2_number.sql"] = &fstest.MapFile{Data: []byte(second)}
		done, err = bring()
		Must(t, err)
		Equal(t, len(done), 1)

		// A migration that fails leaves nothing behind.
		files["3_wrong.sql"] = &fstest.MapFile{Data: []byte(wrong)}
		if _, err := bring(); err == nil {
			t.Error("a wrong migration was run")
		}
		var count int
		db := at.Open(t)
		Must(t, db.QueryRow("SELECT count(*) FROM fruit").Scan(&count))
		Equal(t, count, 1)
		delete(files, "3_wrong.sql")
		provider, err := goose.NewProvider(dialect, db, files)
		Must(t, err)
		_, err = provider.DownTo(ctx, 0)
		Must(t, err)
	})
}

func TestARebuildKeepsTheRowsThatReferToItsTable(t *testing.T) {
	const rebuild = `-- +goose Up
PRAGMA foreign_keys = OFF;
CREATE TABLE new (id INTEGER PRIMARY KEY, label TEXT NOT NULL);
INSERT INTO new SELECT id, '' FROM box;
DROP TABLE box;
ALTER TABLE new RENAME TO box;
PRAGMA foreign_keys = ON;
`
	at := Dqlite(t)
	at.Need(t, "SELECT dqlite_version()", "a stock server refuses such a rebuild")
	db := at.Open(t)
	_, err := db.Exec(`CREATE TABLE box (id INTEGER PRIMARY KEY); CREATE TABLE item (box REFERENCES box ON DELETE CASCADE);
		INSERT INTO box VALUES (1); INSERT INTO item VALUES (1), (1)`)
	Must(t, err)
	provider, err := goose.NewProvider(goose.DialectSQLite3, db, fstest.MapFS{
		"1_in_a_transaction.sql": {Data: []byte(rebuild)},
		"2_without_one.sql":      {Data: []byte("-- +goose NO TRANSACTION\n" + rebuild)},
	})
	Must(t, err)
	done, err := provider.Up(context.Background())
	Must(t, err)
	Equal(t, len(done), 2)
	var count int
	Must(t, db.QueryRow("SELECT count(*) FROM item").Scan(&count))
	Equal(t, count, 2)
}
