package main

import (
	"bufio"
	"bytes"
	"context"
	"database/sql"
	"fmt"
	"io"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/canonical/go-dqlite/v3/client"
	"github.com/canonical/go-dqlite/v3/driver"
)

func commit(name string, tx *sql.Tx) { try(name, func(context.Context) error { return tx.Commit() }) }

func rollback(name string, tx *sql.Tx) {
	try(name, func(context.Context) error { return tx.Rollback() })
}

func transactions() {
	db := open("transactions")
	defer db.Close()
	must(db.Exec("CREATE TABLE t (n UNIQUE); CREATE TABLE child (n REFERENCES t (n) DEFERRABLE INITIALLY DEFERRED)"))

	one, other := must(db.Begin()), must(db.Begin())
	query("first reader", one, "SELECT count(*) FROM t")
	query("second reader", other, "SELECT count(*) FROM t")
	exec("writer beside readers", db, "INSERT INTO t VALUES (1)")
	exec("write after another has written", one, "INSERT INTO t VALUES (2)")
	rollback("rollback of a reader", one)
	commit("commit of a reader", other)

	one = must(db.BeginTx(context.Background(), &sql.TxOptions{ReadOnly: true, Isolation: sql.LevelLinearizable}))
	exec("write in a read-only transaction", one, "INSERT INTO t VALUES (3)")
	exec("second writer", db, "INSERT INTO t VALUES (4)")
	exec("BEGIN IMMEDIATE beside a writer", db, "BEGIN IMMEDIATE")
	exec("nested BEGIN", one, "BEGIN")
	exec("duplicate in a transaction", one, "INSERT INTO t VALUES (3)")
	commit("commit after errors", one)

	single := open("transactions")
	defer single.Close()
	single.SetMaxOpenConns(1)
	for _, statement := range []string{"BEGIN", "INSERT INTO t VALUES (5)", "COMMIT", "COMMIT", "ROLLBACK"} {
		exec("on a database: "+statement, single, statement)
	}
	query("rows of transactions", db, "SELECT n FROM t")

	one = must(single.Begin())
	exec("deferred constraint", one, "INSERT INTO child VALUES (99)")
	commit("commit that fails", one)
	call("Begin after a Commit that failed", func(context.Context) (interface{}, error) {
		tx, err := single.Begin()
		if err != nil {
			must(single.Exec("ROLLBACK"))
			return nil, err
		}
		return nil, tx.Rollback()
	})

	one = must(db.Begin())
	exec("OR ROLLBACK", one, "INSERT OR ROLLBACK INTO t VALUES (1)")
	exec("a statement after SQLite has ended its transaction", one, "INSERT INTO t VALUES (6)")
	_ = one.Rollback()
}

// faulty is a connection that loses the answer to the first request that has the text of its network.
type faulty struct {
	net.Conn
	network *network
	isLost  atomic.Bool
}

// network connects through faulty connections.
type network struct {
	text  atomic.Value
	hangs bool
}

func (n *network) lose(text string) { n.text.Store(text) }

func (n *network) dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := client.DefaultDialFunc(ctx, address)
	return &faulty{Conn: conn, network: n}, err
}

func (f *faulty) Write(request []byte) (int, error) {
	if text, _ := f.network.text.Load().(string); text != "" && bytes.Contains(request, []byte(text)) {
		f.network.lose("")
		f.isLost.Store(true)
	}
	return f.Conn.Write(request)
}

func (f *faulty) Read(answer []byte) (int, error) {
	for {
		count, err := f.Conn.Read(answer)
		if err != nil || !f.isLost.Load() {
			return count, err
		}
		if !f.network.hangs {
			f.Close()
			return 0, io.EOF
		}
	}
}

// counting has all methods of a socket, and counts the calls of Read.
type counting struct {
	*net.TCPConn
	reads *atomic.Int32
}

func (c counting) Read(data []byte) (int, error) {
	c.reads.Add(1)
	return c.TCPConn.Read(data)
}

// blocked is a store that answers only when its context ends.
type blocked struct{ client.NodeStore }

func (blocked) Get(ctx context.Context) ([]client.NodeInfo, error) {
	select {
	case <-ctx.Done():
	case <-time.After(patience):
	}
	return nil, ctx.Err()
}

func connections() {
	lossy, hanging := &network{}, &network{hangs: true}
	db := open("connections", driver.WithDialFunc(lossy.dial))
	defer db.Close()
	must(db.Exec("CREATE TABLE t (v)"))

	tx := must(db.Begin())
	must(tx.Exec("INSERT INTO t VALUES (1)"))
	lossy.lose("in a transaction")
	exec("lost answer in a transaction", tx, "INSERT INTO t VALUES (?)", "in a transaction")
	exec("statement of a lost transaction", tx, "INSERT INTO t VALUES (2)")
	commit("commit of a lost transaction", tx)
	query("rows after a lost transaction", db, "SELECT count(*) FROM t")

	lossy.lose("of a read")
	query("lost answer to a SELECT", db, "SELECT ?", "of a read")
	lossy.lose("of a read")
	query("lost answer to a SELECT after WITH", db, "WITH [insert] AS (SELECT ? AS v) SELECT v FROM [insert]", "of a read")
	call("a lost answer to a write", func(ctx context.Context) (interface{}, error) {
		lossy.lose("of a write")
		_, err := db.ExecContext(ctx, "INSERT INTO t VALUES (?)", "of a write")
		return fmt.Sprint(err != nil, must(table(db.Query("SELECT count(*) FROM t")))), nil
	})

	call("a connection with an embedded socket", func(ctx context.Context) (interface{}, error) {
		var reads atomic.Int32
		db := open("connections", driver.WithDialFunc(func(ctx context.Context, address string) (net.Conn, error) {
			return counting{must(client.DefaultDialFunc(ctx, address)).(*net.TCPConn), &reads}, nil
		}))
		defer db.Close()
		err := db.PingContext(ctx)
		return reads.Load() > 0, err
	})

	slow := open("deadlines", driver.WithDialFunc(hanging.dial))
	defer slow.Close()
	must(slow.Exec("CREATE TABLE t (v)"))
	conn := must(slow.Conn(context.Background()))
	hanging.lose("never")
	callWithin("a deadline outside of a transaction", short, func(ctx context.Context) (interface{}, error) {
		return table(conn.QueryContext(ctx, "SELECT ?", "never"))
	})
	conn.Close()
	tx = must(slow.Begin())
	hanging.lose("never")
	callWithin("deadline in a transaction", short, func(ctx context.Context) (interface{}, error) {
		return tx.ExecContext(ctx, "INSERT INTO t VALUES (?)", "never")
	})
	_ = tx.Rollback()

	ended, cancel := context.WithCancel(context.Background())
	cancel()
	ping := func(name string, limit time.Duration, store client.NodeStore, options ...driver.Option) {
		callWithin(name, limit, func(ctx context.Context) (interface{}, error) {
			db := openAt(store, "connections", options...)
			defer db.Close()
			return nil, db.PingContext(ctx)
		})
	}
	ping("no node", short, storeOf(nobody))
	ping("empty store", short, storeOf())
	ping("store that blocks", short, blocked{})
	callWithin("store that blocks a client", short, func(ctx context.Context) (interface{}, error) {
		return client.FindLeader(ctx, blocked{})
	})
	ping("no leader", short, storeOf(second))
	ping("one of the nodes", patience, storeOf("", nobody, second, first))
	ping("connection timeout", patience, storeOf(nobody), driver.WithConnectionTimeout(short))
	ping("retry limit", patience, storeOf(nobody), driver.WithRetryLimit(1))
	ping("context of the driver", patience, storeOf(first), driver.WithContext(ended))
	ping("zeros", patience, storeOf(first), driver.WithAttemptTimeout(0), driver.WithConnectionBackoffCap(0),
		driver.WithConnectionBackoffFactor(0), driver.WithConcurrentLeaderConns(new(int64)), driver.WithContextTimeout(1))
}

// lostLeader takes the majority away from the leader of two voters, while a transaction is open.
func lostLeader() {
	db := open("connections")
	defer db.Close()
	tx := must(db.Begin())
	must(tx.Exec("INSERT INTO t VALUES (1)"))
	held := must(db.Conn(context.Background()))
	life, end := context.WithCancel(context.Background())
	ending := open("connections", driver.WithContext(life))
	defer ending.Close()
	must(0, ending.Ping())
	end()
	query("open connection after the context of the driver", ending, "SELECT 1")
	fmt.Println("stop")
	must(bufio.NewReader(os.Stdin).ReadString('\n'))
	node := must(client.New(context.Background(), first))
	defer node.Close()
	call("leader without a majority", func(ctx context.Context) (interface{}, error) {
		for {
			leader, err := node.Leader(ctx)
			if err != nil || leader.Address == "" {
				return leader, err
			}
			time.Sleep(10 * time.Millisecond)
		}
	})
	exec("transaction without a leader", tx, "INSERT INTO t VALUES (2)")
	rollback("rollback of a lost transaction", tx)
	exec("held connection without a leader", held, "INSERT INTO t VALUES (3)")
	exec("no leader after the context of the driver", ending, "INSERT INTO t VALUES (4)")
	call("nodes without a majority", func(ctx context.Context) (interface{}, error) { return node.Cluster(ctx) })
	try("change without a majority", func(ctx context.Context) error { return node.Remove(ctx, 2) })
}
