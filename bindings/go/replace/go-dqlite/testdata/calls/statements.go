package main

import (
	"context"
	"database/sql"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/canonical/go-dqlite/v3/client"
	"github.com/canonical/go-dqlite/v3/driver"
	"github.com/canonical/go-dqlite/v3/tracing"
)

func storeOf(addresses ...string) client.NodeStore {
	store := client.NewInmemNodeStore()
	var nodes []client.NodeInfo
	for _, address := range addresses {
		nodes = append(nodes, client.NodeInfo{Address: address})
	}
	must(0, store.Set(context.Background(), nodes))
	return store
}

func open(name string, options ...driver.Option) *sql.DB {
	return openAt(storeOf(first), name, options...)
}

func openAt(store client.NodeStore, name string, options ...driver.Option) *sql.DB {
	return sql.OpenDB(must(must(driver.New(store, options...)).OpenConnector(name)))
}

// runner is a database, a connection or a transaction.
type runner interface {
	ExecContext(context.Context, string, ...interface{}) (sql.Result, error)
	QueryContext(context.Context, string, ...interface{}) (*sql.Rows, error)
	PrepareContext(context.Context, string) (*sql.Stmt, error)
}

// changes returns the row id and the number of rows of an INSERT, the number of an UPDATE or a DELETE, and otherwise nothing.
func changes(query string, result sql.Result, err error) (interface{}, error) {
	switch {
	case err != nil:
		return nil, err
	case strings.HasPrefix(query, "INSERT"):
		return []int64{must(result.LastInsertId()), must(result.RowsAffected())}, nil
	case strings.HasPrefix(query, "UPDATE"), strings.HasPrefix(query, "DELETE"):
		return result.RowsAffected()
	}
	return nil, nil
}

// table returns the columns and the values of rows, with their types.
func table(rows *sql.Rows, err error) (interface{}, error) {
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var text strings.Builder
	columns := must(rows.ColumnTypes())
	values := make([]interface{}, len(columns))
	places := make([]interface{}, len(columns))
	for i, column := range columns {
		places[i] = &values[i]
		// The type of a time that is NULL has a call of its own.
		if column.Name() != "at" {
			fmt.Fprintf(&text, "%s:%s:%v ", column.Name(), column.DatabaseTypeName(), column.ScanType())
		}
	}
	for rows.Next() {
		must(0, rows.Scan(places...))
		for _, value := range values {
			fmt.Fprintf(&text, "| %T %v ", value, value)
		}
	}
	return text.String(), rows.Err()
}

func exec(name string, on runner, query string, args ...interface{}) {
	call(name, func(ctx context.Context) (interface{}, error) {
		result, err := on.ExecContext(ctx, query, args...)
		return changes(query, result, err)
	})
}

func query(name string, on runner, query string, args ...interface{}) {
	call(name, func(ctx context.Context) (interface{}, error) { return table(on.QueryContext(ctx, query, args...)) })
}

// prepared runs a statement through sql.Stmt.
func prepared(name string, on runner, query string, args ...interface{}) {
	call(name, func(ctx context.Context) (interface{}, error) {
		statement, err := on.PrepareContext(ctx, query)
		if err != nil {
			return nil, err
		}
		defer statement.Close()
		if strings.HasPrefix(query, "SELECT") {
			return table(statement.QueryContext(ctx, args...))
		}
		result, err := statement.ExecContext(ctx, args...)
		return changes(query, result, err)
	})
}

// spans is a tracer that notes its spans.
type spans struct{ names []string }

func (s *spans) Start(ctx context.Context, name, query string) (context.Context, tracing.Span) {
	s.names = append(s.names, name+" "+query)
	return ctx, s
}

func (s *spans) End() { s.names = append(s.names, "end") }

func statements() {
	db := open("statements")
	defer db.Close()
	exec("create", db, "CREATE TABLE t (id INTEGER PRIMARY KEY, v UNIQUE, at DATETIME); CREATE TABLE u (t REFERENCES t)")
	exec("insert", db, "INSERT INTO t (v) VALUES (?)", 1)
	exec("duplicate", db, "INSERT INTO t (v) VALUES (?)", 1)
	exec("foreign key", db, "INSERT INTO u VALUES (99)")
	exec("syntax", db, "SELEC 1")
	query("missing table", db, "SELECT * FROM missing")
	query("missing column", db, "SELECT missing FROM t")
	prepared("missing table, prepared", db, "SELECT * FROM missing")
	prepared("too few arguments, prepared", db, "SELECT ?, ?", 1)
	query("names in order", db, "SELECT :a, :b", sql.Named("a", 1), sql.Named("b", 2))
	query("names out of order", db, "SELECT :a, :b", sql.Named("b", 2), sql.Named("a", 1))
	query("names by position", db, "SELECT :a, @b, $c, :a", 1, 2, 3)
	query("numbers", db, "SELECT ?2, ?1", 1, 2)
	query("nil bytes", db, "SELECT ?, typeof(?)", []byte(nil), []byte(nil))
	query("unsupported argument", db, "SELECT ?", [16]byte{})
	query("semicolon", db, "SELECT 1;")
	exec("comment", db, "-- nothing\n")
	exec("statements", db, "UPDATE t SET v = 2; UPDATE t SET v = 1")
	query("pragma", db, "PRAGMA foreign_keys")
	exec("cache size", db, "PRAGMA cache_size=-50000")
	query("column types without rows", db, "SELECT id FROM t WHERE 0")
	query("many rows", db, "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 2000) SELECT i FROM n")
	try("no row", func(ctx context.Context) error { return db.QueryRowContext(ctx, "SELECT 1 WHERE 0").Scan(new(int)) })
	for _, text := range []string{"2024-03-01", "2024-03-01T10:00", "2024-03-01 10:00:00Z", "2024-03-01 10:00:00.5-07:30"} {
		must(db.Exec("UPDATE t SET at = ?", text))
		query("time "+text, db, "SELECT at FROM t")
	}
	query("type of a time", db, "SELECT at AS time FROM t")

	exec("a comment after the last statement", db, "UPDATE t SET at = NULL; -- done")
	query("the type of NULL in a DATETIME column", db, "SELECT at AS time FROM t")
	query("a write in Query", db, "CREATE TABLE w (n)")
	query("too few arguments", db, "SELECT ?, ?", 1)
	exec("too few arguments in Exec", db, "UPDATE t SET at = ?")
	query("a string that is not UTF-8", db, "SELECT ?", "\xff")
	query("a stored text that is not UTF-8", db, "SELECT CAST(x'ff' AS TEXT)")
	query("too many arguments", db, "SELECT ?", 1, 2)
	query("a string with a NUL", db, "SELECT ?", "a\x00b")
	exec("Exec of a SELECT", db, "SELECT 1")
	query("several statements in Query", db, "SELECT 1; SELECT 2")
	must(db.Exec("UPDATE t SET at = 1700000000"))
	query("an integer in a DATETIME column", db, "SELECT at FROM t")
	must(db.Exec("UPDATE t SET at = 'soon'"))
	query("no time in a DATETIME column", db, "SELECT at FROM t")
	must(db.Exec("UPDATE t SET at = '2024-03-01 10:00:00'"))
	query("a time in a comparison", db, "SELECT count(*) FROM t WHERE at = ?", time.Date(2024, 3, 1, 10, 0, 0, 0, time.UTC))

	must(db.Exec("CREATE TABLE odd (flag BOOLEAN, small boolean, day DATE, stamp TIMESTAMP, price DECIMAL(10, 2), name VARCHAR(9))"))
	for _, row := range []string{"NULL, NULL, NULL, NULL, NULL, NULL", "7, -1, '', '', 2, ''", "0, 1, '2024-03-01', NULL, 2.5, 'a'"} {
		must(db.Exec("DELETE FROM odd; INSERT INTO odd VALUES (" + row + ")"))
		query("declared types with "+row, db, "SELECT * FROM odd")
		call("bools of "+row, func(ctx context.Context) (interface{}, error) {
			var flag, small bool
			var day sql.NullTime
			err := db.QueryRowContext(ctx, "SELECT flag, small, day FROM odd").Scan(&flag, &small, &day)
			return []bool{flag, small, day.Valid}, err
		})
	}

	for _, name := range []string{"statements?cache=shared", "a b&timeout=1s#c%41"} {
		other := open(name)
		query("the name "+name, other, "SELECT count(*) FROM sqlite_master")
		other.Close()
	}

	try("a database name with a slash", func(ctx context.Context) error {
		connector, err := must(driver.New(storeOf(first))).OpenConnector("a/b")
		if err == nil {
			err = sql.OpenDB(connector).Close()
		}
		return err
	})

	call("tracing", func(ctx context.Context) (interface{}, error) {
		var seen spans
		log := func(level client.LogLevel, format string, args ...interface{}) {
			if _, text, found := strings.Cut(fmt.Sprintf(format, args...), "s request "); found {
				seen.names = append(seen.names, fmt.Sprint(int(level), level, text))
			}
		}
		traced := open("statements", driver.WithTracing(client.LogInfo), driver.WithLogFunc(log))
		defer traced.Close()
		ctx = tracing.WithTracer(ctx, &seen)
		tx := must(traced.BeginTx(ctx, nil))
		must(tx.ExecContext(ctx, "DELETE FROM u"))
		must(table(tx.QueryContext(ctx, "SELECT 1")))
		must(table(must(tx.PrepareContext(ctx, "SELECT 2")).QueryContext(ctx)))
		must(must(tx.PrepareContext(ctx, "DELETE FROM u WHERE 0")).ExecContext(ctx))
		must(0, tx.Commit())
		return seen.names, nil
	})
}

func pick[T any](choices ...T) T { return choices[random.Intn(len(choices))] }

func randomTime() interface{} {
	zone := pick(time.UTC, time.Local, time.FixedZone("", -34200))
	return time.Unix(random.Int63n(4e9), pick(0, 5e8, random.Int63n(1e9))).In(zone)
}

func randomValue() interface{} {
	bytes := make([]byte, pick(0, 1, 8, 5000))
	random.Read(bytes)
	return pick[interface{}](nil, true, false, random.Intn(5), random.Int63(), int64(math.MinInt64), uint8(7), random.NormFloat64(),
		math.Inf(1), math.NaN(), "", "12", "é'\"\n€", strings.Repeat("x", random.Intn(6000)), bytes, randomTime(),
		sql.NullString{}, sql.NullInt64{Int64: 3, Valid: true})
}

// randomStatements writes and reads random values, in and outside of transactions.
func randomStatements() {
	db := open("random")
	defer db.Close()
	db.SetMaxOpenConns(1)
	must(db.Exec(`CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER CHECK (n IS NOT 3), r REAL, s TEXT, b BLOB, any NOT NULL,
		flag BOOLEAN, at DATETIME)`))
	must(db.Exec("INSERT INTO t (id, any) VALUES (0, 0)"))
	var on runner = db
	for step := 0; step < 300; step++ {
		name := fmt.Sprint("random statement ", step)
		write, read := pick(exec, prepared), pick(query, prepared)
		id, column := 1+random.Intn(20), pick("n", "r", "s", "b", "any")
		switch random.Intn(9) {
		case 0, 1, 2:
			write(name, on, "INSERT "+pick("", "OR REPLACE ")+"INTO t VALUES (?, ?, ?, ?, ?, ?, ?, ?)", id, randomValue(),
				randomValue(), randomValue(), randomValue(), randomValue(), pick[interface{}](nil, true, false),
				pick(nil, randomTime()))
		case 3:
			write(name, on, "UPDATE t SET "+column+" = ? WHERE id > ?", randomValue(), id)
		case 4:
			write(name, on, "DELETE FROM t WHERE id = ?", id)
		case 5, 6:
			read(name, on, "SELECT *, +at FROM t WHERE id <= ? ORDER BY id DESC LIMIT 3", id)
		case 7:
			read(name, on, "SELECT ?, count(*), max(typeof("+column+")) FROM t", randomValue())
		default:
			tx, isOpen := on.(*sql.Tx)
			if !isOpen {
				on = must(db.Begin())
				break
			}
			end := pick(tx.Commit, tx.Rollback)
			try(name, func(context.Context) error { return end() })
			on = db
		}
	}
	if tx, isOpen := on.(*sql.Tx); isOpen {
		must(0, tx.Commit())
	}
	query("all random rows", db, "SELECT * FROM t")
}
