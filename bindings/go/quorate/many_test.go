package quorate_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/bindings/go/internal/testcluster"
	"github.com/quorate/quorate/bindings/go/quorate"
)

// numbered returns a function that yields count rows of arguments.
func numbered(count int) func() ([]interface{}, error) {
	i := 0
	return func() ([]interface{}, error) {
		if i == count {
			return nil, io.EOF
		}
		i++
		return []interface{}{i, fmt.Sprint("fruit ", i)}, nil
	}
}

func TestManyRowsAreWrittenInOneTransaction(t *testing.T) {
	ctx := context.Background()
	postgres := openPostgres(t, testcluster.Picodata(t))
	for insert, db := range map[string]*sql.DB{
		"INSERT INTO many VALUES (?, ?)":   open(t, ""),
		"INSERT INTO many VALUES ($1, $2)": postgres,
	} {
		_, err := db.Exec("CREATE TABLE many (id INTEGER PRIMARY KEY, name TEXT)")
		must(t, err)
		began := time.Now()
		written, err := quorate.ExecMany(ctx, db, insert, numbered(20_000))
		if err != nil || written != 20_000 {
			t.Fatalf("%d rows, %v", written, err)
		}
		t.Logf("20000 rows in %v", time.Since(began))
		_, err = db.Exec("DELETE FROM many WHERE id <> 300")
		must(t, err)
		written, err = quorate.ExecMany(ctx, db, insert, numbered(600))
		var failure *quorate.Error
		if written != 0 || !errors.As(err, &failure) || failure.Kind != quorate.KindConstraint {
			t.Fatalf("%d rows, %v", written, err)
		}
		if !strings.HasPrefix(err.Error(), "row 300: ") {
			t.Errorf("%v names another row", err)
		}
		if n := ask[int](t, db, "SELECT count(*) FROM many"); n != 1 {
			t.Errorf("%d rows are left of one", n)
		}
	}
}

func TestTheRowsOfAFileAreWritten(t *testing.T) {
	db := open(t, "")
	_, err := db.Exec("CREATE TABLE fruit (name TEXT, n INTEGER)")
	must(t, err)
	reader := csv.NewReader(strings.NewReader("apple,3\npear,5\n"))
	written, err := quorate.ExecMany(context.Background(), db, "INSERT INTO fruit VALUES (?, ?)", func() ([]interface{}, error) {
		record, err := reader.Read()
		if err != nil {
			return nil, err
		}
		return []interface{}{record[0], record[1]}, nil
	})
	if err != nil || written != 2 || ask[int](t, db, "SELECT sum(n) FROM fruit") != 8 {
		t.Errorf("%d rows, %v", written, err)
	}
}

// A bufio.Scanner, for one, returns its own buffer.
// ownText returns its own memory as its text.
type ownText struct{ text []byte }

func (o ownText) MarshalText() ([]byte, error) { return o.text, nil }

func TestTheArgumentsOfARowMayBeReusedForTheNext(t *testing.T) {
	ctx := context.Background()
	line, day := make([]byte, 1), make([]time.Time, 1)
	rows := func(args ...interface{}) func() ([]interface{}, error) {
		next := numbered(3)
		return func() ([]interface{}, error) {
			row, err := next()
			if err == nil {
				line[0] = byte('0' + row[0].(int))
				day[0] = time.Date(2024, 7, row[0].(int), 0, 0, 0, 0, time.UTC)
			}
			return args, err
		}
	}
	db := open(t, "")
	_, err := db.Exec("CREATE TABLE many (line BLOB)")
	must(t, err)
	_, err = quorate.ExecMany(ctx, db, "INSERT INTO many VALUES (?)", rows(line))
	must(t, err)
	if got := ask[string](t, db, "SELECT group_concat(CAST(line AS TEXT)) FROM many"); got != "1,2,3" {
		t.Error(got)
	}
	db = openPostgres(t, testcluster.Picodata(t))
	_, err = db.Exec("CREATE TABLE many (line BYTEA, raw JSONB, days DATE[], own TEXT)")
	must(t, err)
	_, err = quorate.ExecMany(ctx, db, "INSERT INTO many VALUES ($1, $2, $3, $4)", rows(line, json.RawMessage(line), day, ownText{line}))
	must(t, err)
	got := ask[string](t, db, "SELECT string_agg(encode(line, 'escape') || raw || days::text || own, ' ') FROM many")
	if got != "11{2024-07-01}1 22{2024-07-02}2 33{2024-07-03}3" {
		t.Error(got)
	}
}

func TestAPanicInTheProgramEndsExecMany(t *testing.T) {
	db := open(t, "")
	_, err := db.Exec("CREATE TABLE many (id INTEGER)")
	must(t, err)
	for what, end := range map[string]func(){"a panic": func() { panic("the program's") }, "Goexit": runtime.Goexit} {
		ended := make(chan interface{}, 1)
		go func() {
			defer func() { ended <- recover() }()
			_, _ = quorate.ExecMany(context.Background(), db, "INSERT INTO many VALUES (?)", func() ([]interface{}, error) {
				end()
				return nil, io.EOF
			})
		}()
		select {
		case cause := <-ended:
			if what == "a panic" && cause != "the program's" {
				t.Error(cause)
			}
		case <-time.After(10 * time.Second):
			t.Fatalf("%s did not end the call", what)
		}
		// The lock is free again.
		_, err := db.Exec("INSERT INTO many VALUES (1)")
		must(t, err)
	}
}

func TestManyRowsAreWrittenOnceDespiteALostLeader(t *testing.T) {
	cluster := testcluster.Dqlite(t)
	db := openAt(t, cluster, "")
	_, err := db.Exec("CREATE TABLE many (id INTEGER, name TEXT)")
	must(t, err)
	attempts := 0
	err = quorate.Retry(context.Background(), func(ctx context.Context) error {
		attempts++
		next, given := numbered(20_000), 0
		written, err := quorate.ExecMany(ctx, db, "INSERT INTO many VALUES (?, ?)", func() ([]interface{}, error) {
			if given++; given == 10_000 && attempts == 1 {
				cluster.Order(t, "kill "+cluster.Order(t, "leader"))
			}
			return next()
		})
		if err == nil && written != 20_000 {
			t.Errorf("%d rows", written)
		}
		return err
	})
	must(t, err)
	if attempts < 2 {
		t.Error("the leader was not missed")
	}
	if n := ask[int](t, db, "SELECT count(DISTINCT id) * 100000 + count(*) FROM many"); n != 20_000*100_001 {
		t.Errorf("%d", n)
	}
}

func TestManyRowsWithoutATransactionAreNotRetriedAfterAPartWasWritten(t *testing.T) {
	db, err := sql.Open("quorate", strings.Replace(testcluster.Standin(t).URL, "postgres://", "picodata://", 1))
	must(t, err)
	defer db.Close()
	_, err = db.Exec("CREATE TABLE many (id INTEGER PRIMARY KEY, name TEXT)")
	must(t, err)
	const insert = "INSERT INTO many VALUES ($1, $2)"
	lost := &quorate.Error{Kind: quorate.KindDisconnected, Retryable: true}
	for name, last := range map[string]func() ([]interface{}, error){
		"a duplicate key":      func() ([]interface{}, error) { return []interface{}{1, ""}, nil },
		"a value":              func() ([]interface{}, error) { return []interface{}{0, make(chan int)}, nil },
		"an error of the rows": func() ([]interface{}, error) { return nil, fmt.Errorf("source: %w", lost) },
	} {
		_, err = db.Exec("DELETE FROM many")
		must(t, err)
		next, given := numbered(300), 0
		written, err := quorate.ExecMany(context.Background(), db, insert, func() ([]interface{}, error) {
			if given++; given == 257 {
				return last()
			}
			return next()
		})
		var failure *quorate.Error
		if !errors.As(err, &failure) || failure.Outcome != quorate.Unknown || failure.Retryable || errors.Is(err, driver.ErrBadConn) {
			t.Errorf("%s: %v, %#v", name, err, failure)
		}
		if n := ask[int64](t, db, "SELECT count(*) FROM many"); n != written || n < 256 {
			t.Errorf("%s: %d rows are stored, and %d counted", name, n, written)
		}
	}
	_, err = quorate.ExecMany(context.Background(), db, insert, numbered(2))
	if failure := new(quorate.Error); !errors.As(err, &failure) || failure.Outcome != quorate.Rejected {
		t.Errorf("nothing was written: %v", err)
	}
}

// The first row fails, so only the rows of one round trip are taken.
func TestLargeRowsAreNotTakenFarAheadOfTheirInsert(t *testing.T) {
	db, blob, taken := open(t, ""), make([]byte, 1<<20), 0
	_, err := db.Exec("CREATE TABLE large (id INTEGER PRIMARY KEY, content BLOB)")
	must(t, err)
	_, err = quorate.ExecMany(context.Background(), db, "INSERT INTO large VALUES (?, ?)", func() ([]interface{}, error) {
		if taken++; taken > 100 {
			return nil, io.EOF
		}
		return []interface{}{"no id", blob}, nil
	})
	if err == nil || taken != 4 {
		t.Errorf("%d rows were taken: %v", taken, err)
	}
}
