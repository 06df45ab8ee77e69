package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	"github.com/canonical/go-dqlite/v3/client"
	"github.com/canonical/go-dqlite/v3/driver"
)

// eventually reports whether a condition comes true before ctx ends.
func eventually(ctx context.Context, condition func() bool) bool {
	for !condition() {
		if ctx.Err() != nil {
			return false
		}
		time.Sleep(10 * time.Millisecond)
	}
	return true
}

func threads() int { return len(must(os.ReadDir("/proc/self/task"))) }

// deaf is a connection whose server stops reading at the first large write.
type deaf struct {
	net.Conn
	open   *atomic.Int32
	isOver atomic.Bool
}

func (d *deaf) Write(data []byte) (int, error) {
	if len(data) < 4096 {
		return d.Conn.Write(data)
	}
	// This ends at the deadline of the connection, or when it is closed.
	_, err := d.Conn.Read(make([]byte, 1))
	return 0, err
}

func (d *deaf) Close() error {
	if !d.isOver.Swap(true) {
		d.open.Add(-1)
	}
	return d.Conn.Close()
}

// surroundings makes the calls that show what a program sees besides their results.
func surroundings() {
	call("arguments of the log", func(ctx context.Context) (interface{}, error) {
		var seen []string
		log := func(level client.LogLevel, format string, args ...interface{}) {
			if level == client.LogError && len(args) > 0 {
				seen = append(seen, fmt.Sprintf("%s %T %#v", format, args[0], args[1:]))
			}
		}
		db := open("surroundings", driver.WithTracing(client.LogError), driver.WithLogFunc(log))
		defer db.Close()
		must(db.ExecContext(ctx, "CREATE TABLE t (v)"))
		must(table(db.QueryContext(ctx, "SELECT '%d', ?", 1)))
		must(must(db.PrepareContext(ctx, "INSERT INTO t VALUES (?)")).ExecContext(ctx, 1))
		_, err := db.ExecContext(ctx, "INSERT INTO missing VALUES (1)")
		return fmt.Sprint(seen, err), nil
	})
	contextsThatEnd()
	resources()
}

// contextsThatEnd uses what a call has returned after the context of that call has ended.
func contextsThatEnd() {
	after := func(name string, first func(context.Context) func(context.Context) (interface{}, error)) {
		call("after the context of "+name, func(ctx context.Context) (interface{}, error) {
			ending, end := context.WithCancel(ctx)
			second := first(ending)
			end()
			return second(ctx)
		})
	}
	ask := func(node *client.Client) func(context.Context) (interface{}, error) {
		return func(ctx context.Context) (interface{}, error) { defer node.Close(); return node.Leader(ctx) }
	}
	after("client.New", func(ctx context.Context) func(context.Context) (interface{}, error) {
		return ask(must(client.New(ctx, first)))
	})
	after("FindLeader", func(ctx context.Context) func(context.Context) (interface{}, error) {
		return ask(must(client.FindLeader(ctx, storeOf(first))))
	})
	db := open("surroundings")
	defer db.Close()
	after("Conn", func(ctx context.Context) func(context.Context) (interface{}, error) {
		conn := must(db.Conn(ctx))
		must(conn.ExecContext(ctx, "BEGIN"))
		must(conn.ExecContext(ctx, "INSERT INTO t VALUES (2)"))
		return func(ctx context.Context) (interface{}, error) {
			defer conn.Close()
			must(conn.ExecContext(ctx, "COMMIT"))
			return table(conn.QueryContext(ctx, "SELECT v FROM t"))
		}
	})
	after("Prepare", func(ctx context.Context) func(context.Context) (interface{}, error) {
		statement := must(db.PrepareContext(ctx, "SELECT 1"))
		return func(ctx context.Context) (interface{}, error) { return table(statement.QueryContext(ctx)) }
	})
	after("a statement of a transaction", func(ctx context.Context) func(context.Context) (interface{}, error) {
		tx := must(db.Begin())
		result := must(tx.ExecContext(ctx, "INSERT INTO t VALUES (3)"))
		must(table(tx.QueryContext(ctx, "SELECT v FROM t")))
		return func(context.Context) (interface{}, error) { return changes("INSERT", result, tx.Commit()) }
	})
}

// resources counts threads, goroutines and connections.
func resources() {
	var connections atomic.Int32
	dial := driver.WithDialFunc(func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := client.DefaultDialFunc(ctx, address)
		if err != nil {
			return nil, err
		}
		connections.Add(1)
		return &deaf{Conn: conn, open: &connections}, nil
	})
	goroutines := runtime.NumGoroutine()
	call("threads of idle databases", func(ctx context.Context) (interface{}, error) {
		const count = 60
		before := threads()
		for i := 0; i < count; i++ {
			db := open("surroundings")
			defer db.Close()
			must(0, db.PingContext(ctx))
		}
		return eventually(ctx, func() bool { return threads() < before+count/2 }), nil
	})
	call("connections after Close", func(ctx context.Context) (interface{}, error) {
		db := open("surroundings", dial)
		tx := must(db.BeginTx(ctx, nil))
		limited, cancel := context.WithTimeout(ctx, short)
		defer cancel()
		_, err := tx.ExecContext(limited, "INSERT INTO t VALUES (?)", strings.Repeat("x", 1<<20))
		_ = tx.Rollback()
		must(0, db.Close())
		return fmt.Sprint(err != nil, eventually(ctx, func() bool { return connections.Load() == 0 })), nil
	})
	call("goroutines after Close", func(ctx context.Context) (interface{}, error) {
		return eventually(ctx, func() bool { return runtime.NumGoroutine() <= goroutines }), nil
	})
}
