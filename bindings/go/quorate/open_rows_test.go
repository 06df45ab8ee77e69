package quorate_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"

	"github.com/quorate/quorate/bindings/go/internal/testcluster"
	"github.com/quorate/quorate/bindings/go/quorate"
)

const countTo = "WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c WHERE n < 3000) SELECT n FROM c"

func TestRowsContinueAfterAnotherStatement(t *testing.T) {
	ctx := context.Background()
	postgres := openPostgres(t, testcluster.Picodata(t))
	for _, db := range []*sql.DB{openAt(t, testcluster.Single(t, "dqlite"), ""), postgres} {
		tx, err := db.Begin()
		must(t, err)
		_, err = tx.Exec("CREATE TABLE log (n INTEGER)")
		must(t, err)
		rows, err := tx.Query(countTo)
		must(t, err)
		seen := 0
		for rows.Next() {
			// After the first rows, before the scan, and with rows of its own.
			if seen++; seen%100 == 0 {
				_, err = tx.Exec("INSERT INTO log VALUES (1)")
				must(t, err)
				inner, err := tx.Query(countTo)
				must(t, err)
				defer inner.Close()
			}
			var n int
			if must(t, rows.Scan(&n)); n != seen {
				t.Fatalf("row %d is %d", seen, n)
			}
		}
		if must(t, rows.Err()); seen != 3000 {
			t.Errorf("%d rows", seen)
		}
		must(t, tx.Commit())
		if n := ask[int](t, db, "SELECT count(*) FROM log"); n != 30 {
			t.Errorf("%d rows were written", n)
		}
	}

	t.Run("the error of a commit is returned", func(t *testing.T) {
		_, err := postgres.Exec("CREATE TABLE once (n int UNIQUE DEFERRABLE INITIALLY DEFERRED)")
		must(t, err)
		conn, err := postgres.Conn(ctx)
		must(t, err)
		defer conn.Close()
		const twice = "INSERT INTO once SELECT 1 FROM generate_series(1, 100) RETURNING "
		for name, end := range map[string]func(*sql.Rows) error{
			"Close": (*sql.Rows).Close,
			"Err": func(rows *sql.Rows) error {
				for rows.Next() {
				}
				return rows.Err()
			},
			"after another statement": func(rows *sql.Rows) error {
				must(t, conn.PingContext(ctx))
				return rows.Close()
			},
		} {
			// The second fails before its first row has been read.
			for _, query := range []string{twice + "n", "SELECT 1 / (n - 1) FROM generate_series(1, 2) n"} {
				rows, err := conn.QueryContext(ctx, query)
				if err == nil {
					err = end(rows)
				}
				if failure := new(quorate.Error); !errors.As(err, &failure) || failure.SQLState == "" {
					t.Errorf("%s: %s: %v", name, query, err)
				}
			}
		}
		if err := postgres.QueryRow(twice + "n").Scan(new(int)); err == nil {
			t.Error("the row of an insert that was refused")
		}
	})
}
