package quorate_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"strings"
	"sync"
	"testing"

	"github.com/quorate/quorate/bindings/go/internal/testcluster"
	"github.com/quorate/quorate/bindings/go/quorate"
)

func TestOnlyAHeldConnectionBeginsByAStatement(t *testing.T) {
	ctx := context.Background()
	db := openAt(t, testcluster.Single(t, "dqlite"), "")
	refused := func(_ interface{}, err error) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), "BeginTx") {
			t.Error(err)
		}
	}
	refused(db.Exec("BEGIN"))
	refused(nil, db.QueryRow("SAVEPOINT a").Err())
	begin, err := db.Prepare("BEGIN")
	must(t, err)
	defer begin.Close()
	refused(begin.Exec())

	conn, err := db.Conn(ctx)
	must(t, err)
	defer conn.Close()
	// The statement is prepared again, on another connection.
	refused(begin.Exec())
	own, err := conn.PrepareContext(ctx, "BEGIN")
	must(t, err)
	defer own.Close()
	_, err = own.Exec()
	must(t, err)
	for _, statement := range []string{"COMMIT", "SAVEPOINT a", "RELEASE a"} {
		_, err = conn.ExecContext(ctx, statement)
		must(t, err)
	}
}

func TestAPreparedPragmaOfADBChangesNoConnection(t *testing.T) {
	db := openAt(t, testcluster.Single(t, "dqlite"), "")
	db.SetMaxOpenConns(1)
	pragma, err := db.Prepare("PRAGMA foreign_keys = OFF")
	must(t, err)
	defer pragma.Close()
	if _, err = pragma.Exec(); err == nil || !strings.Contains(err.Error(), "on_connect") {
		t.Error(err)
	}
	if ask[int](t, db, "PRAGMA foreign_keys") != 1 {
		t.Error("foreign keys are off")
	}
}

// wrapper runs one statement of its own on each new connection, and one before each statement of the program.
type wrapper struct {
	driver.Connector
	before *string
}

type ownConn interface {
	driver.Conn
	driver.ExecerContext
	driver.Validator
}

type wrappedConn struct {
	ownConn
	before *string
}

func (w wrapper) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := w.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	_, err = conn.(ownConn).ExecContext(ctx, "PRAGMA cache_size = 77", nil)
	return wrappedConn{conn.(ownConn), w.before}, err
}

func (c wrappedConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	if *c.before != "" {
		if _, err := c.ownConn.ExecContext(ctx, *c.before, nil); err != nil {
			return nil, err
		}
	}
	return c.ownConn.ExecContext(ctx, query, args)
}

func TestBehindAWrapperOnlyASettingOfTheProgramFailsTheNextStatement(t *testing.T) {
	connector, err := quorate.NewConnector(testcluster.Single(t, "dqlite").URL)
	must(t, err)
	defer connector.Close()
	var beforeEach string
	db := sql.OpenDB(wrapper{connector, &beforeEach})
	defer db.Close()
	must(t, db.Ping())
	exec := func(query string) error {
		_, err := db.Exec(query)
		return err
	}
	beforeEach = "PRAGMA recursive_triggers = on"
	must(t, exec("CREATE TABLE t (n)"))
	beforeEach = ""
	must(t, exec("PRAGMA query_only = on"))
	if err := exec("INSERT INTO t VALUES (1)"); err == nil || !strings.Contains(err.Error(), "`query_only` would end") {
		t.Error(err)
	}
	must(t, exec("INSERT INTO t VALUES (1)"))
}

func TestAReadOnlyTransactionPutsQueryOnlyBack(t *testing.T) {
	ctx := context.Background()
	cluster := testcluster.Single(t, "dqlite")
	conn, err := openAt(t, cluster, "").Conn(ctx)
	must(t, err)
	defer conn.Close()
	ends := map[string]func(*sql.Tx){
		"commit":   func(tx *sql.Tx) { must(t, tx.Commit()) },
		"rollback": func(tx *sql.Tx) { must(t, tx.Rollback()) },
		"statement": func(tx *sql.Tx) {
			_, err := tx.Exec("COMMIT")
			must(t, err)
			if tx.Commit() == nil {
				t.Error("a second commit")
			}
		},
	}
	for own := 0; own <= 1; own++ {
		for name, end := range ends {
			tx, err := conn.BeginTx(ctx, &sql.TxOptions{ReadOnly: true})
			must(t, err)
			if _, err := tx.Exec("CREATE TABLE written (n)"); err == nil {
				t.Fatal("a write in a read-only transaction")
			}
			end(tx)
			if got := ask[int](t, conn, "PRAGMA query_only"); got != own {
				t.Errorf("%s: query_only was %d, and is %d", name, own, got)
			}
		}
		_, err = conn.ExecContext(ctx, "PRAGMA query_only = 1")
		must(t, err)
	}
}

func TestWritesAreGroupedAfterReadOnlyTransactions(t *testing.T) {
	ctx := context.Background()
	connector, err := quorate.NewConnector(testcluster.Single(t, "dqlite").URL + "?group_commit=on&busy_timeout=30s")
	must(t, err)
	db := sql.OpenDB(connector)
	defer db.Close()
	_, err = db.Exec("CREATE TABLE sale (n)")
	must(t, err)
	conns := make([]*sql.Conn, 8)
	for i := range conns {
		conns[i], err = db.Conn(ctx)
		must(t, err)
		defer conns[i].Close()
		tx, err := conns[i].BeginTx(ctx, &sql.TxOptions{ReadOnly: true})
		must(t, err)
		must(t, tx.Commit())
	}
	testcluster.Eventually(t, "a group", func() bool {
		var writers sync.WaitGroup
		for _, conn := range conns {
			writers.Add(1)
			go func(conn *sql.Conn) {
				defer writers.Done()
				for n := 0; n < 3; n++ {
					if _, err := conn.ExecContext(ctx, "INSERT INTO sale VALUES (1)"); err != nil {
						t.Error(err)
					}
				}
			}(conn)
		}
		writers.Wait()
		return connector.GroupStats().Writes > 0
	})
}
