package dqlite_test

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"fmt"
	"math/rand"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	dqlite "github.com/canonical/go-dqlite/v3"
	"github.com/canonical/go-dqlite/v3/app"
	"github.com/canonical/go-dqlite/v3/benchmark"
	"github.com/canonical/go-dqlite/v3/client"
	"github.com/canonical/go-dqlite/v3/driver"
)

// latency makes an election take about two seconds, which a busy machine does not cause by itself.
const latency = 100 * time.Millisecond

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func patiently(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// newAddresses returns three addresses on a loopback host of their own.
func newAddresses() []string {
	host := fmt.Sprintf("127.%d.%d.%d", 1+rand.Intn(250), rand.Intn(256), 1+rand.Intn(250))
	return []string{host + ":9001", host + ":9002", host + ":9003"}
}

func start(t *testing.T, id uint64, address string) *dqlite.Node {
	return startIn(t, t.TempDir(), id, address, address)
}

func startIn(t *testing.T, dir string, id uint64, address, bind string) *dqlite.Node {
	t.Helper()
	node, err := dqlite.New(id, address, dir, dqlite.WithBindAddress(bind), dqlite.WithNetworkLatency(latency))
	must(t, err)
	must(t, node.Start())
	t.Cleanup(func() { must(t, node.Close()) })
	return node
}

func open(t *testing.T, address string, options ...driver.Option) *sql.DB {
	store := client.NewInmemNodeStore()
	must(t, store.Set(context.Background(), []client.NodeInfo{{Address: address}}))
	made, err := driver.New(store, options...)
	must(t, err)
	connector, err := made.OpenConnector("db.bin")
	must(t, err)
	db := sql.OpenDB(connector)
	t.Cleanup(func() { must(t, db.Close()) })
	return db
}

func execute(t *testing.T, db *sql.DB, statement string) {
	t.Helper()
	_, err := db.ExecContext(patiently(t), statement)
	must(t, err)
}

func count(t *testing.T, db *sql.DB) (rows int) {
	t.Helper()
	must(t, db.QueryRowContext(patiently(t), "SELECT count(*) FROM t").Scan(&rows))
	return rows
}

// The steps are those of LXD: alone, then as the first of a cluster behind its HTTPS port, then recovered by a copy.
func TestTheLifeOfANodeThatOthersCannotDial(t *testing.T) {
	ctx, dir, addresses := patiently(t), t.TempDir(), newAddresses()
	node := startIn(t, dir, 1, "1", "@")
	db := open(t, "1", driver.WithDialFunc(func(ctx context.Context, _ string) (net.Conn, error) {
		return client.DefaultDialFunc(ctx, node.BindAddress())
	}))
	execute(t, db, "CREATE TABLE t (n); INSERT INTO t VALUES (1)")
	must(t, db.Close())
	must(t, node.Close())
	if last, err := dqlite.ReadLastEntryInfo(dir); err != nil || last.Index < 3 {
		t.Fatal(last, err)
	}

	must(t, dqlite.ReconfigureMembershipExt(dir, []dqlite.NodeInfo{{ID: 1, Address: addresses[2]}}))
	behind := startIn(t, dir, 1, addresses[2], "@")
	local, err := client.New(ctx, behind.BindAddress())
	must(t, err)
	defer local.Close()
	if leader, err := local.Leader(ctx); err != nil || *leader != (client.NodeInfo{ID: 1, Address: addresses[2]}) {
		t.Fatal(leader, err)
	}
	must(t, local.Add(ctx, client.NodeInfo{ID: 2, Address: addresses[1], Role: client.Spare}))
	must(t, behind.Close())

	must(t, dqlite.ReconfigureMembershipExt(dir, []dqlite.NodeInfo{{ID: 1, Address: addresses[0]}, {ID: 2, Address: addresses[1]}}))
	copied := t.TempDir()
	run(t, dir, "cp", "-R", ".", copied)
	startIn(t, dir, 1, addresses[0], addresses[0])
	startIn(t, copied, 2, addresses[1], addresses[1])
	if rows := count(t, open(t, addresses[1])); rows != 1 {
		t.Fatal(rows)
	}
}

func TestAnOpenDatabaseGoesOnAfterARecovery(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	dir, addresses := t.TempDir(), newAddresses()
	address := addresses[0]
	node, lost := startIn(t, dir, 1, address, address), startIn(t, t.TempDir(), 2, addresses[1], addresses[1])
	db := open(t, address)
	execute(t, db, "CREATE TABLE t (n); INSERT INTO t VALUES (1)")
	leader, err := client.New(ctx, address)
	must(t, err)
	defer leader.Close()
	must(t, leader.Add(ctx, client.NodeInfo{ID: 2, Address: addresses[1], Role: client.Voter}))
	must(t, node.Close())
	must(t, lost.Close())
	must(t, dqlite.ReconfigureMembershipExt(dir, []dqlite.NodeInfo{{ID: 1, Address: address}}))
	startIn(t, dir, 1, address, address)
	_, err = db.ExecContext(ctx, "INSERT INTO t VALUES (2)")
	must(t, err)
	if rows := count(t, db); rows != 2 {
		t.Fatal(rows)
	}
}

func TestALostTransactionOfADatabaseIsNotContinuedElsewhere(t *testing.T) {
	dir, address := t.TempDir(), newAddresses()[0]
	node := startIn(t, dir, 1, address, address)
	db := open(t, address)
	db.SetMaxOpenConns(1)
	execute(t, db, "CREATE TABLE t (n)")
	execute(t, db, "BEGIN")
	execute(t, db, "INSERT INTO t VALUES (1)")
	must(t, node.Close())
	startIn(t, dir, 1, address, address)
	_, err := db.Exec("INSERT INTO t VALUES (2)")
	if err == nil || errors.Is(err, sqldriver.ErrBadConn) || !strings.Contains(err.Error(), "bad connection") {
		t.Fatal(err)
	}
	if rows := count(t, db); rows != 0 {
		t.Fatal(rows)
	}
}

func TestAnErrorHasOnlyTheMessageOfSQLite(t *testing.T) {
	address := newAddresses()[0]
	startIn(t, t.TempDir(), 1, address, address)
	db := open(t, address)
	execute(t, db, "CREATE TABLE t (n); INSERT INTO t VALUES (1)")
	execute(t, db, "CREATE TRIGGER fixed BEFORE UPDATE ON t BEGIN SELECT RAISE(FAIL, 'n: fixed; sorry'); END")
	for query, message := range map[string]string{
		"UPDATE t SET n = 2":                 "n: fixed; sorry",
		"DELETE FROM t; DELETE FROM missing": "no such table: missing",
	} {
		tx, err := db.Begin()
		must(t, err)
		if _, err := tx.Exec(query); fmt.Sprint(err) != message {
			t.Errorf("%s: %v", query, err)
		}
		must(t, tx.Rollback())
	}
}

func TestAnAppStartsOnAnEmbeddedDatabase(t *testing.T) {
	dir := t.TempDir()
	embedded, err := sql.Open("quorate", "dqlite://"+dir+"/main?node_linger=0")
	must(t, err)
	execute(t, embedded, "CREATE TABLE t (n); INSERT INTO t VALUES (1)")
	must(t, embedded.Close())
	started, err := app.New(dir, app.WithAddress(newAddresses()[0]))
	must(t, err)
	defer started.Close()
	db, err := started.Open(patiently(t), "main")
	must(t, err)
	defer db.Close()
	if rows := count(t, db); rows != 1 {
		t.Fatal(rows)
	}
}

func TestAnApp(t *testing.T) {
	ctx, dir, addresses := patiently(t), t.TempDir(), newAddresses()
	first, err := app.New(dir, app.WithAddress(addresses[0]))
	must(t, err)
	defer first.Close()
	checks := make(chan []client.NodeInfo, 1000)
	second, err := app.New(t.TempDir(), app.WithAddress(addresses[1]), app.WithCluster(addresses[:1]),
		app.WithRolesAdjustmentFrequency(20*time.Millisecond),
		app.WithRolesAdjustmentHook(func(_ client.NodeInfo, nodes []client.NodeInfo) error {
			select {
			case checks <- nodes:
			default:
			}
			return nil
		}))
	must(t, err)
	defer second.Close()
	must(t, second.Ready(ctx))
	if nodes := <-checks; len(nodes) != 2 || nodes[1].Role != client.Spare {
		t.Fatal("the second node is no spare:", nodes)
	}

	db, err := second.Open(ctx, "benchmark")
	must(t, err)
	defer db.Close()
	measured, err := benchmark.New(first, db, dir, benchmark.WithCluster(addresses[:2]), benchmark.WithDuration(60),
		benchmark.WithWorkload("KvReadWrite"))
	must(t, err)
	stop, ended := make(chan os.Signal, 1), make(chan error, 1)
	go func() { ended <- measured.Run(stop) }()
	// The table is missing at first.
	for rows := 0; rows < 3; _ = db.QueryRowContext(ctx, "SELECT count(*) FROM model").Scan(&rows) {
		must(t, ctx.Err())
	}
	stop <- os.Interrupt
	must(t, <-ended)
	if reports, _ := filepath.Glob(dir + "/results/0-exec-*"); len(reports) != 1 || !strings.Contains(run(t, dir, "cat", reports[0]), "n_err 0") {
		t.Fatal(reports)
	}

	must(t, second.Close())
	must(t, first.Close())
	if _, err := app.New(dir, app.WithAddress(addresses[2])); err == nil || !strings.Contains(err.Error(), "does not match") {
		t.Fatal(err)
	}
}
