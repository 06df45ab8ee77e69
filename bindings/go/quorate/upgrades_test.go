package quorate_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/bindings/go/internal/testcluster"
	"github.com/quorate/quorate/bindings/go/quorate"
)

func TestTimedAScanTypeHoldsALateValue(t *testing.T) {
	db, err := sql.Open("quorate", "dqlite://:memory:")
	must(t, err)
	defer db.Close()
	_, err = db.Exec(`CREATE TABLE t (n INTEGER, odd INTEGER, amount NUMERIC);
		WITH RECURSIVE s (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s LIMIT 100000)
		INSERT INTO t SELECT n, iif(n = 1000, 'none', n), iif(n = 100000, 9007199254740993, n) FROM s`)
	must(t, err)
	for _, limit := range []int64{10, 999, 1000, 100000} {
		rows, err := db.Query("SELECT * FROM t LIMIT ?", limit)
		must(t, err)
		columns, err := rows.ColumnTypes()
		must(t, err)
		var n sql.NullInt64
		odd, amount := reflect.New(columns[1].ScanType()).Interface(), reflect.New(columns[2].ScanType()).Interface()
		for wanted := int64(1); rows.Next(); wanted++ {
			if err := rows.Scan(&n, odd, amount); err != nil || n.Int64 != wanted {
				t.Fatal(limit, wanted, n, err)
			}
		}
		must(t, rows.Err())
		_, isInteger := odd.(*sql.NullInt64)
		_, isFloat := amount.(*sql.NullFloat64)
		if n.Int64 != limit || isInteger != (limit < 1000) || isFloat != (limit < 100000) {
			t.Errorf("%d of %d rows, as %T and %T", n.Int64, limit, odd, amount)
		}
	}
}

func TestColumnTypesDoNotWaitForASlowRow(t *testing.T) {
	db, err := sql.Open("quorate", "dqlite://:memory:")
	must(t, err)
	defer db.Close()
	_, err = db.Exec("CREATE TABLE t (n INTEGER); INSERT INTO t VALUES (7)")
	must(t, err)
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	// It searches for ever behind its last row.
	rows, err := db.QueryContext(ctx, "WITH RECURSIVE s (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s) SELECT n FROM s CROSS JOIN t WHERE i < 9000")
	must(t, err)
	defer rows.Close()
	_, err = rows.ColumnTypes()
	must(t, err)
	if !rows.Next() || ctx.Err() != nil {
		t.Fatal(rows.Err(), ctx.Err())
	}
}

// opening is a wrapper that knows only Driver.Open.
type opening string

type opened struct {
	driver.Conn
	driver.Validator
}

func (url opening) Driver() driver.Driver { return quorate.Driver{} }

func (url opening) Connect(context.Context) (driver.Conn, error) {
	conn, err := url.Driver().Open(string(url))
	validator, _ := conn.(driver.Validator)
	return opened{conn, validator}, err
}

func TestALostTransactionIsReportedAcrossConnectionsOfOpen(t *testing.T) {
	db := sql.OpenDB(opening("dqlite://:memory:"))
	defer db.Close()
	_, err := db.Exec("BEGIN")
	must(t, err)
	if _, err = db.Exec("CREATE TABLE t (n)"); err == nil || !strings.Contains(err.Error(), "left a transaction open") {
		t.Fatal(err)
	}
}

type point struct{ X, Y int }

func (p point) String() string { return fmt.Sprintf("(%d,%d)", p.X, p.Y) }

// The statements are those of the changelog.
func TestAValueThatIsStoredAsJSONIsFoundAfterTheUpdate(t *testing.T) {
	db := openPostgres(t, testcluster.Picodata(t))
	_, err := db.Exec("CREATE TABLE as_json (c text)")
	must(t, err)
	stored, err := json.Marshal(point{1, 2})
	must(t, err)
	_, err = db.Exec("INSERT INTO as_json VALUES ($1), ('(1,2)')", stored)
	must(t, err)
	count := func() (n int) {
		must(t, db.QueryRow("SELECT count(*) FROM as_json WHERE c = $1", point{1, 2}).Scan(&n))
		return n
	}
	before := count()
	var old string
	var v point
	must(t, db.QueryRow("SELECT DISTINCT c FROM as_json WHERE c ~ '^[[{]'").Scan(&old))
	must(t, json.Unmarshal([]byte(old), &v))
	_, err = db.Exec("UPDATE as_json SET c = $1 WHERE c = $2", v, old)
	must(t, err)
	if after := count(); before != 1 || after != 2 {
		t.Error(before, after)
	}
}
