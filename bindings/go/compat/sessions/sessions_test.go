//go:build libsqlite3

// Package sessions runs generated programs on one connection of go-sqlite3 and of this driver, embedded and over TCP. Each step
// must give the same rows, column types, error codes and state.
//
// QUORATE_PROGRAMS=FIRST-LAST selects the seeds, and -v prints how often each path was reached.
package sessions

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mattn/go-sqlite3"
	"github.com/quorate/quorate/bindings/go/internal/testcluster"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func open(t *testing.T, driver, source string) *sql.DB {
	db, err := sql.Open(driver, source)
	must(t, err)
	t.Cleanup(func() { must(t, db.Close()) })
	// Each program gets a new session.
	db.SetMaxIdleConns(0)
	_, err = db.Exec(fixture)
	must(t, err)
	return db
}

// halt ends the context of the statement that go-sqlite3 is running.
var halt context.CancelFunc

func init() {
	sql.Register("judge", &sqlite3.SQLiteDriver{ConnectHook: func(conn *sqlite3.SQLiteConn) error {
		return conn.RegisterFunc("halt", func() bool { halt(); return true }, false)
	}})
}

func openBoth(t *testing.T) map[string]*sql.DB {
	return map[string]*sql.DB{
		"embedded": open(t, "quorate", "dqlite://"+filepath.Join(t.TempDir(), "data", "own")),
		"TCP":      open(t, "quorate", testcluster.Single(t, "dqlite").URL),
	}
}

func TestProgramsBehaveAsOnGoSqlite3(t *testing.T) {
	first, last := int64(1), int64(5)
	if seeds := os.Getenv("QUORATE_PROGRAMS"); seeds != "" {
		_, err := fmt.Sscanf(seeds, "%d-%d", &first, &last)
		must(t, err)
	}
	own := openBoth(t)
	peer := open(t, "judge", filepath.Join(t.TempDir(), "peer.db")+"?_sync=off")
	reached := map[string]int{}
	for seed := first; seed <= last; seed++ {
		program := generate(seed)
		wanted := play(t, peer, program, nil)
		for name, db := range own {
			found := play(t, db, program, reached)
			for i := range program {
				if found[i] != wanted[i] {
					t.Errorf("seed %d, %s:\n%s\ngo-sqlite3: %.600s\n   quorate: %.600s", seed, name, describe(program[:i+1]),
						wanted[i], found[i])
					break
				}
			}
		}
	}
	for _, path := range slices.Sorted(maps.Keys(reached)) {
		t.Logf("%7d %s", reached[path], path)
	}
	if first == 1 && last >= 5 {
		for _, path := range paths {
			if reached[path] == 0 {
				t.Errorf("no program has reached %q", path)
			}
		}
	}
}

// paths are those that the first five programs must reach.
var paths = []string{
	"close early", "close early in a transaction", "cancel rows", "cancel rows in a transaction", "cancel a query",
	"cancel a query in a transaction", "time out a query", "time out a query in a transaction", "write beside open rows",
	"pragma", "temporary table", "commit in a transaction", "rollback in a transaction", "error 1555", "error 787",
	"read parked rows", "read parked rows in a transaction",
}

// describe returns the last steps of a program.
func describe(program []step) string {
	var lines []string
	for _, s := range program[max(0, len(program)-12):] {
		lines = append(lines, fmt.Sprintf("  %s: %s", s.path, s.detail))
	}
	return strings.Join(lines, "\n")
}

// go-sqlite3 is no judge of this: database/sql closes its connection.
func TestSessionOutlivesTheContextOfATransaction(t *testing.T) {
	for name, db := range openBoth(t) {
		t.Run(name, func(t *testing.T) {
			p := newPlayer(t, db, map[string]int{})
			defer p.close()
			p.exec("INSERT INTO own VALUES (1)")
			before := p.state()
			for _, readsRows := range []bool{false, true} {
				ctx, cancel := context.WithCancel(background)
				tx, err := p.conn.BeginTx(ctx, nil)
				must(t, err)
				_, err = tx.Exec("INSERT INTO own VALUES (2); INSERT INTO parent VALUES (9, 9)")
				must(t, err)
				if readsRows {
					_, err = tx.QueryContext(ctx, endless+"SELECT n FROM c")
					must(t, err)
				}
				cancel()
				// database/sql rolls back on another goroutine, and does not tell when that has ended.
				testcluster.Eventually(t, "the rollback", func() bool { return p.state() == before })
			}
		})
	}
}
