package main

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/quorate/quorate/bindings/go/quorate"
)

// copyWorks compares COPY with that of pgx, for as many rows as the table item has. The table that is written has no index.
func copyWorks(url string, plan plan) []work {
	const out = "COPY item TO STDOUT"
	const empty = "DROP TABLE IF EXISTS copied; CREATE TABLE copied (id bigint, name text, price float8, at timestamptz)"
	ctx := context.Background()
	columns, now := []string{"id", "name", "price", "at"}, time.Now()
	row := func(i int) ([]any, error) {
		return []any{int64(i), "the name of an item", float64(i) / 4, now.Add(time.Duration(i) * time.Second)}, nil
	}
	check := func(count int64, err error) error {
		if err == nil && count != int64(plan.rows) {
			err = fmt.Errorf("%d rows were copied in place of %d", count, plan.rows)
		}
		return err
	}
	both := func(ours func(*sql.DB) (int64, error), theirs func(*pgx.Conn) (int64, error)) []contender {
		return []contender{
			{driver: "quorate", ours: true, open: func(int) (func(int, int) error, func()) {
				db := postgresSources(url)[0].pool(1)
				return func(int, int) error { return check(ours(db)) }, func() { must(db.Close()) }
			}},
			{driver: "pgx " + version("github.com/jackc/pgx/v5"), open: func(int) (func(int, int) error, func()) {
				conn, err := pgx.Connect(ctx, url)
				must(err)
				return func(int, int) error { return check(theirs(conn)) }, func() { must(conn.Close(ctx)) }
			}},
		}
	}
	return []work{
		{database: "postgres", name: "COPY FROM, a row", callers: []int{1}, units: plan.rows, contenders: both(
			func(db *sql.DB) (int64, error) {
				_, err := db.ExecContext(ctx, empty)
				must(err)
				return quorate.CopyFrom(ctx, db, quorate.Identifier{"copied"}, columns, quorate.CopyFromSlice(plan.rows, row))
			}, func(conn *pgx.Conn) (int64, error) {
				_, err := conn.Exec(ctx, empty)
				must(err)
				return conn.CopyFrom(ctx, pgx.Identifier{"copied"}, columns, pgx.CopyFromSlice(plan.rows, row))
			})},
		{database: "postgres", name: "COPY TO, a row", callers: []int{1}, units: plan.rows, contenders: both(
			func(db *sql.DB) (int64, error) { return quorate.CopyOut(ctx, db, io.Discard, out) },
			func(conn *pgx.Conn) (int64, error) {
				tag, err := conn.PgConn().CopyTo(ctx, io.Discard, out)
				return tag.RowsAffected(), err
			})},
	}
}
