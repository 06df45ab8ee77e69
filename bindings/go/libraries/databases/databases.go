// Package databases gives each program of this module a server of its own.
package databases

import (
	"database/sql"
	"errors"
	"strings"
	"sync"
	"testing"

	"github.com/quorate/quorate/bindings/go/internal/testcluster"
	"github.com/quorate/quorate/bindings/go/quorate"
)

// Database is an empty database on a server of its own.
type Database struct {
	// URL is the data source name for sql.Open("quorate", …).
	URL string
	// Postgres reports whether the database is one of PostgreSQL, and not of dqlite.
	Postgres bool
	// Returning reports whether writes may have a RETURNING, which dqlite supports since 1.18.2.
	Returning bool
}

// Each runs a program with dqlite, and then with PostgreSQL.
func Each(t *testing.T, program func(t *testing.T, db Database)) {
	t.Run("dqlite", func(t *testing.T) { program(t, Dqlite(t)) })
	t.Run("postgres", func(t *testing.T) { program(t, Postgres(t)) })
}

// Dqlite starts a node of dqlite, which ends with the test.
func Dqlite(t *testing.T) Database {
	d := Database{URL: testcluster.Single(t, "dqlite").URL}
	db, err := sql.Open("quorate", d.URL)
	Must(t, err)
	defer db.Close()
	_, err = db.Exec("CREATE TABLE probe (a INTEGER)")
	Must(t, err)
	var one int
	err = db.QueryRow("INSERT INTO probe VALUES (1) RETURNING a").Scan(&one)
	var failure *quorate.Error
	if !errors.As(err, &failure) || failure.Kind != quorate.KindUnsupported {
		Must(t, err)
		d.Returning = true
	}
	_, err = db.Exec("DROP TABLE probe")
	Must(t, err)
	return d
}

// Postgres starts a PostgreSQL server, which ends with the test.
func Postgres(t *testing.T) Database {
	server := testcluster.Single(t, "picodata").URL
	// In its first database the server looks like an instance of Picodata.
	db, err := sql.Open("quorate", server+"?topology=off")
	Must(t, err)
	defer db.Close()
	_, err = db.Exec("CREATE DATABASE app TEMPLATE template0")
	Must(t, err)
	return Database{URL: strings.TrimSuffix(server, "/postgres") + "/app", Postgres: true, Returning: true}
}

// NeedReturning skips the test, with a message, if the server has no RETURNING.
func (d Database) NeedReturning(t *testing.T) {
	t.Helper()
	if !d.Returning {
		testcluster.Skip(t, "the library cannot do without RETURNING, which dqlite offers from 1.18.2 on")
	}
}

// Need skips the test, with a message, if the server cannot run a query.
func (d Database) Need(t *testing.T, query, why string) {
	t.Helper()
	if _, err := d.Open(t).Exec(query); err != nil {
		testcluster.Skip(t, why+" ("+err.Error()+")")
	}
}

// Open opens a database that is closed at the end of the test.
func (d Database) Open(t *testing.T) *sql.DB {
	db, err := sql.Open("quorate", d.URL)
	Must(t, err)
	t.Cleanup(func() { Must(t, db.Close()) })
	return db
}

// Together calls f the given number of times, each time in a goroutine of its own, and waits for all of
// them.
func Together(t *testing.T, times int, f func() error) {
	t.Helper()
	var running sync.WaitGroup
	for i := 0; i < times; i++ {
		running.Add(1)
		go func() {
			defer running.Done()
			if err := f(); err != nil {
				t.Error(err)
			}
		}()
	}
	running.Wait()
}

// Must ends the test if there is an error.
func Must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Equal reports an error of the test if two values differ.
func Equal[T comparable](t testing.TB, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%v, and not %v", got, want)
	}
}
