package main

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"time"
)

// dialect holds what differs between the databases in the statements of the works.
type dialect struct {
	name string
	// placeholder returns the placeholder of a parameter, given its number from 1.
	placeholder func(number int) string
}

var (
	postgresDialect = dialect{"postgres", func(number int) string { return fmt.Sprintf("$%d", number) }}
	dqliteDialect   = dialect{"dqlite", func(int) string { return "?" }}
)

// source opens a database through one driver.
type source struct {
	driver string
	ours   bool
	open   func() (*sql.DB, error)
}

const (
	// pointRows is the number of rows that are looked up one by one.
	pointRows = 100_000
	// connections is the maximum number of connections, for any number of callers.
	connections = 16
	columns     = 50
	wideRows    = 10_000
	blobSize    = 1 << 20
	batch       = 100
)

// pool opens a database for this many callers, and keeps their connections open.
func (s source) pool(callers int) *sql.DB {
	db, err := s.open()
	must(err)
	if callers > connections {
		callers = connections
	}
	db.SetMaxOpenConns(callers)
	db.SetMaxIdleConns(callers)
	return db
}

// with returns the contenders of a work. operation returns the function for one operation on a database.
func with(sources []source, operation func(db *sql.DB) func(caller, number int) error) []contender {
	contenders := make([]contender, len(sources))
	for i := range sources {
		s := sources[i]
		contenders[i] = contender{driver: s.driver, ours: s.ours, open: func(callers int) (func(int, int) error, func()) {
			db := s.pool(callers)
			return operation(db), func() { must(db.Close()) }
		}}
	}
	return contenders
}

// id returns an existing id, from all over the table.
func id(caller, number int) int64 { return int64((number*7919+caller*31)%pointRows + 1) }

// sqlWorks returns the works that use database/sql.
func sqlWorks(d dialect, sources []source, plan plan) []work {
	ctx := context.Background()
	point := "SELECT id, price, name FROM item WHERE id = " + d.placeholder(1)
	insert := "INSERT INTO entry (value) VALUES (" + d.placeholder(1) + ")"
	update := "UPDATE account SET balance = balance + " + d.placeholder(1) + " WHERE id = " + d.placeholder(2)
	check := func(row interface{ Scan(...any) error }, id int64) error {
		var found int64
		var price float64
		var name string
		if err := row.Scan(&found, &price, &name); err != nil {
			return err
		}
		if found != id || price != float64(id)/4 {
			return fmt.Errorf("the row %d was found for %d", found, id)
		}
		return nil
	}
	return []work{
		{database: d.name, name: "point SELECT", callers: []int{1, 8, 64},
			contenders: with(sources, func(db *sql.DB) func(int, int) error {
				return func(caller, number int) error {
					id := id(caller, number)
					return check(db.QueryRowContext(ctx, point, id), id)
				}
			})},
		{database: d.name, name: "point SELECT, a context that can be cancelled", callers: []int{1, 8},
			contenders: with(sources, func(db *sql.DB) func(int, int) error {
				return func(caller, number int) error {
					ctx, cancel := context.WithTimeout(ctx, time.Minute)
					defer cancel()
					id := id(caller, number)
					return check(db.QueryRowContext(ctx, point, id), id)
				}
			})},
		{database: d.name, name: "point SELECT, prepared", callers: []int{1, 8},
			contenders: with(sources, func(db *sql.DB) func(int, int) error {
				statement, err := db.PrepareContext(ctx, point)
				must(err)
				return func(caller, number int) error {
					id := id(caller, number)
					return check(statement.QueryRowContext(ctx, id), id)
				}
			})},
		{database: d.name, name: "INSERT", callers: []int{1, 8},
			contenders: with(sources, func(db *sql.DB) func(int, int) error {
				return func(_, number int) error {
					return unlocked(func() error {
						_, err := db.ExecContext(ctx, insert, number)
						return err
					})
				}
			})},
		{database: d.name, name: "transaction of two UPDATEs", callers: []int{1},
			contenders: with(sources, func(db *sql.DB) func(int, int) error {
				return func(_, number int) error {
					tx, err := db.BeginTx(ctx, nil)
					if err != nil {
						return err
					}
					defer func() { _ = tx.Rollback() }()
					for account, change := range []int{-1, 1} {
						if _, err := tx.ExecContext(ctx, update, change, (number+account)%100+1); err != nil {
							return err
						}
					}
					return tx.Commit()
				}
			})},
		{database: d.name, name: "batch of 100 INSERTs, each", callers: []int{1}, units: batch,
			contenders: bulkInserts(sources, insert, batch)},
		{database: d.name, name: "bulk INSERT, a row", callers: []int{1}, units: plan.bulk,
			contenders: bulkInserts(sources, insert, plan.bulk)},
		{database: d.name, name: "scan, a row of 3 columns", callers: []int{1}, units: plan.rows,
			contenders: with(sources, func(db *sql.DB) func(int, int) error {
				return func(int, int) error { return scan(ctx, db, plan.rows) }
			})},
		{database: d.name, name: "scan, a row of 50 columns", callers: []int{1}, units: wideRows,
			contenders: with(sources, func(db *sql.DB) func(int, int) error {
				return func(int, int) error { return scanWide(ctx, db) }
			})},
		{database: d.name, name: "a blob of 1 MB", callers: []int{1},
			contenders: with(sources, func(db *sql.DB) func(int, int) error {
				return func(int, int) error {
					var data []byte
					err := db.QueryRowContext(ctx, "SELECT data FROM large").Scan(&data)
					if err == nil && len(data) != blobSize {
						err = fmt.Errorf("the blob has %d bytes", len(data))
					}
					return err
				}
			})},
		{database: d.name, name: "first row of a new connection", callers: []int{1}, contenders: fresh(sources, func(db *sql.DB) error {
			return check(db.QueryRowContext(ctx, point, 1), 1)
		})},
	}
}

// unlocked retries a write while another one or a checkpoint holds the lock, which go-dqlite leaves to the program.
func unlocked(write func() error) error {
	for {
		err := write()
		if err == nil {
			return nil
		}
		if text := err.Error(); !strings.Contains(text, "database is locked") && !strings.Contains(text, "checkpoint in progress") {
			return err
		}
		time.Sleep(time.Millisecond)
	}
}

// fresh returns contenders that open a new database for each operation.
func fresh(sources []source, operation func(db *sql.DB) error) []contender {
	contenders := make([]contender, len(sources))
	for i := range sources {
		s := sources[i]
		contenders[i] = contender{driver: s.driver, ours: s.ours, open: func(int) (func(int, int) error, func()) {
			return func(int, int) error {
				db, err := s.open()
				if err != nil {
					return err
				}
				defer db.Close()
				return operation(db)
			}, func() {}
		}}
	}
	return contenders
}

func scan(ctx context.Context, db *sql.DB, wanted int) error {
	rows, err := db.QueryContext(ctx, "SELECT id, price, name FROM item")
	if err != nil {
		return err
	}
	defer rows.Close()
	count, letters := 0, 0
	for rows.Next() {
		var id int64
		var price float64
		var name string
		if err := rows.Scan(&id, &price, &name); err != nil {
			return err
		}
		count++
		letters += len(name)
	}
	if err := rows.Err(); err != nil {
		return err
	}
	if count != wanted || letters < 6*wanted {
		return fmt.Errorf("%d rows in place of %d", count, wanted)
	}
	return nil
}

func scanWide(ctx context.Context, db *sql.DB) error {
	rows, err := db.QueryContext(ctx, "SELECT * FROM wide")
	if err != nil {
		return err
	}
	defer rows.Close()
	values, places := make([]int64, columns), make([]any, columns)
	for i := range values {
		places[i] = &values[i]
	}
	count := 0
	for rows.Next() {
		if err := rows.Scan(places...); err != nil {
			return err
		}
		count++
	}
	if err := rows.Err(); err != nil {
		return err
	}
	if count != wideRows {
		return fmt.Errorf("%d rows in place of %d", count, wideRows)
	}
	return nil
}

// numbers returns a query for the numbers between from and to, as column n.
func (d dialect) numbers(from, to int) string {
	if d.name == "postgres" {
		return fmt.Sprintf("SELECT n FROM generate_series(%d, %d) AS n", from, to)
	}
	return fmt.Sprintf("WITH RECURSIVE number(n) AS (SELECT %d UNION ALL SELECT n + 1 FROM number WHERE n < %d) SELECT n FROM number",
		from, to)
}

// fill creates the tables that the works read and write.
func (d dialect) fill(db *sql.DB, rows int) {
	run := func(statement string) {
		_, err := db.Exec(statement)
		must(err)
	}
	real, blob, serial := "double precision", "bytea", "serial"
	zeros := fmt.Sprintf("decode(repeat('00', %d), 'hex')", blobSize)
	if d.name == "dqlite" {
		real, blob, serial, zeros = "FLOAT", "BLOB", "INTEGER", fmt.Sprintf("zeroblob(%d)", blobSize)
	}
	for _, table := range []string{"item", "entry", "account", "wide", "large"} {
		run("DROP TABLE IF EXISTS " + table)
	}
	run("CREATE TABLE item (id bigint PRIMARY KEY, price " + real + ", name text)")
	run("CREATE TABLE entry (id " + serial + " PRIMARY KEY, value integer)")
	run("CREATE TABLE account (id bigint PRIMARY KEY, balance bigint)")
	run("CREATE TABLE wide (c0 bigint" + repeated(", c%d bigint") + ")")
	run("CREATE TABLE large (data " + blob + ")")
	const part = 20_000
	for begin := 1; begin <= rows; begin += part {
		run("INSERT INTO item SELECT n, n / 4.0, 'item ' || n FROM (" + d.numbers(begin, min(begin+part-1, rows)) + ") AS numbers")
	}
	run("INSERT INTO account SELECT n, 1000 FROM (" + d.numbers(1, 100) + ") AS numbers")
	run("INSERT INTO wide SELECT n" + repeated(", n + %d") + " FROM (" + d.numbers(1, wideRows) + ") AS numbers")
	run("INSERT INTO large SELECT " + zeros)
	if d.name == "postgres" {
		run("VACUUM ANALYZE")
	}
}

// repeated returns a text for each column of the wide table except the first.
func repeated(text string) string {
	var all strings.Builder
	for column := 1; column < columns; column++ {
		fmt.Fprintf(&all, text, column)
	}
	return all.String()
}
