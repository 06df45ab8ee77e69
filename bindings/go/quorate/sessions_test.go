package quorate_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/bindings/go/internal/testcluster"
)

// openPostgres opens one of the PostgreSQL servers of a cluster.
func openPostgres(t *testing.T, cluster *testcluster.Cluster, options ...string) *sql.DB {
	t.Helper()
	hosts, rest, _ := strings.Cut(cluster.URL, ",")
	_, database, _ := strings.Cut(rest, "/")
	db, err := sql.Open("quorate", hosts+"/"+database+"?"+strings.Join(append(options, "topology=off"), "&"))
	must(t, err)
	t.Cleanup(func() { must(t, db.Close()) })
	return db
}

type querier interface {
	QueryRowContext(ctx context.Context, query string, args ...interface{}) *sql.Row
}

func ask[T any](t *testing.T, on querier, query string, args ...interface{}) T {
	t.Helper()
	var answer T
	must(t, on.QueryRowContext(context.Background(), query, args...).Scan(&answer))
	return answer
}

// A session that database/sql closes is closed on the server: nothing of it is left for the next user.
func TestClosedConnectionsEndTheirSessions(t *testing.T) {
	cluster := testcluster.Picodata(t)
	ctx := context.Background()
	const left = `SELECT (SELECT count(*) FROM pg_locks WHERE locktype = 'advisory')
		+ (SELECT count(*) FROM pg_class WHERE relname = 'mine')
		+ (SELECT count(*) FROM pg_settings WHERE name = 'statement_timeout' AND setting <> '0')`
	watch := openPostgres(t, cluster)
	for name, end := range map[string]func(*sql.DB, *sql.Conn){
		"a connection that is given up": func(_ *sql.DB, conn *sql.Conn) {
			if err := conn.Raw(func(interface{}) error { return driver.ErrBadConn }); err != driver.ErrBadConn {
				t.Error(err)
			}
		},
		"no idle ones": func(db *sql.DB, conn *sql.Conn) {
			db.SetMaxIdleConns(-1)
			must(t, conn.Close())
		},
		"a lifetime": func(db *sql.DB, conn *sql.Conn) {
			db.SetConnMaxLifetime(time.Nanosecond)
			must(t, conn.Close())
		},
		"a transaction that is left open": func(_ *sql.DB, conn *sql.Conn) {
			_, err := conn.ExecContext(ctx, "BEGIN")
			must(t, err)
			must(t, conn.Close())
		},
	} {
		t.Run(name, func(t *testing.T) {
			db := openPostgres(t, cluster)
			conn, err := db.Conn(ctx)
			must(t, err)
			for _, statement := range []string{"SELECT pg_advisory_lock(7)", "CREATE TEMPORARY TABLE mine (a int)",
				"SET statement_timeout = '77s'"} {
				_, err := conn.ExecContext(ctx, statement)
				must(t, err)
			}
			session := ask[int](t, conn, "SELECT pg_backend_pid()")
			end(db, conn)
			if next := ask[int](t, db, "SELECT pg_backend_pid()"); next == session {
				t.Error("the session goes on")
			}
			if count := ask[int](t, db, "SELECT count(*) FROM pg_settings WHERE name = 'statement_timeout' AND setting <> '0'"); count != 0 {
				t.Error("a setting lives on")
			}
			testcluster.Eventually(t, "the end of the session", func() bool {
				return ask[int](t, watch, "SELECT count(*) FROM pg_stat_activity WHERE pid = $1", session) == 0
			})
			if count := ask[int](t, watch, left); count != 0 {
				t.Errorf("%d things of the session are left", count)
			}
		})
	}
}

// A session that database/sql keeps is used again, with the settings that the program made in it.
func TestIdleConnectionsAreKept(t *testing.T) {
	db := openPostgres(t, testcluster.Picodata(t))
	db.SetMaxOpenConns(1)
	_, err := db.Exec("SET statement_timeout = '77s'; SELECT 1")
	must(t, err)
	session := ask[int](t, db, "SELECT pg_backend_pid()")
	for i := 0; i < 5; i++ {
		if next := ask[int](t, db, "SELECT pg_backend_pid()"); next != session {
			t.Fatal("another session")
		}
	}
	if got := ask[string](t, db, "SHOW statement_timeout"); got != "77s" {
		t.Error(got)
	}
	if stats := db.Stats(); stats.OpenConnections != 1 || stats.MaxIdleClosed+stats.MaxLifetimeClosed != 0 {
		t.Errorf("%+v", stats)
	}
}

// A read-only transaction changes a setting of its session. The loss of that session concerns no later statement.
func TestStatementsWorkAfterReadOnlyTransactions(t *testing.T) {
	cluster := testcluster.Single(t, "dqlite")
	db := openAt(t, cluster, "")
	const sessions = 4
	db.SetMaxIdleConns(sessions)
	var open []*sql.Tx
	for i := 0; i < sessions; i++ {
		tx, err := db.BeginTx(context.Background(), &sql.TxOptions{ReadOnly: true})
		must(t, err)
		open = append(open, tx)
	}
	for _, tx := range open {
		must(t, tx.Commit())
	}
	cluster.Order(t, "kill 0")
	cluster.Order(t, "restart 0")
	for i := 0; i < 2*sessions; i++ {
		if one := ask[int](t, db, "SELECT 1"); one != 1 {
			t.Fatal(one)
		}
	}
}

func TestOnlyAlwaysResetsASessionInThePoolOfDatabaseSQL(t *testing.T) {
	cluster := testcluster.Picodata(t)
	for option, want := range map[string]string{"auto": "1MB", "always": "4MB"} {
		db := openPostgres(t, cluster, "session_reset="+option)
		db.SetMaxOpenConns(1)
		before := ask[int](t, db, "SELECT pg_backend_pid()")
		_, err := db.Exec("SET work_mem = '1MB'; SELECT 1")
		must(t, err)
		if got := ask[string](t, db, "SHOW work_mem"); got != want {
			t.Errorf("%s: work_mem is %s, not %s", option, got, want)
		}
		if ask[int](t, db, "SELECT pg_backend_pid()") != before {
			t.Errorf("%s: the session was replaced", option)
		}
	}
}

// sql.DB takes another connection for one whose session has ended. A sql.Conn cannot, and runs nothing without its state.
func TestOnlyThePoolOfDatabaseSQLReplacesALostSession(t *testing.T) {
	cluster, ctx := testcluster.Picodata(t), context.Background()
	db, other := openPostgres(t, cluster), openPostgres(t, cluster)
	db.SetMaxOpenConns(1)
	end := func(on querier) {
		ask[bool](t, other, "SELECT pg_terminate_backend($1, 20000)", ask[int](t, on, "SELECT pg_backend_pid()"))
		// The driver looks at the socket of a session that was unused for 20 ms.
		time.Sleep(50 * time.Millisecond)
	}
	end(db)
	ask[int](t, db, "SELECT 1")
	end(db)
	tx, err := db.Begin()
	must(t, err)
	ask[int](t, tx, "SELECT 1")
	must(t, tx.Commit())
	end(db)
	conn, err := db.Conn(ctx)
	must(t, err)
	end(conn)
	if _, err := conn.ExecContext(ctx, "SELECT 1"); !errors.Is(err, driver.ErrBadConn) {
		t.Errorf("the lost connection returned %v", err)
	}
	ask[int](t, db, "SELECT 1")
}
