package main

import (
	"database/sql"
	"path/filepath"
	"strings"

	_ "github.com/mattn/go-sqlite3"
)

// embeddedWorks compares a database in a directory with an SQLite file beside that directory.
func embeddedWorks(location string, plan plan) []work {
	file := filepath.Dir(strings.TrimPrefix(location, "dqlite://")) + ".db?_journal_mode=WAL&_synchronous=FULL"
	sources := []source{
		{"quorate", true, func() (*sql.DB, error) { return sql.Open("quorate", location) }},
		{"go-sqlite3 " + version("github.com/mattn/go-sqlite3") + " (file)", false,
			func() (*sql.DB, error) { return sql.Open("sqlite3", file) }},
	}
	for _, source := range sources {
		db := source.pool(1)
		dqliteDialect.fill(db, plan.rows)
		_, err := db.Exec(shopTables)
		must(err)
		must(db.Close())
	}
	return append(sqlWorks(dqliteDialect, sources, plan), shopWorks(sources)...)
}
