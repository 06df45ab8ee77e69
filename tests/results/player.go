// Command player is player.py for database/sql. Rows that are dropped are those whose context has ended.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"hash/crc32"
	"log"
	"os"
	"time"

	_ "github.com/quorate/quorate/bindings/go/quorate"
)

const stopAfter = 50 * time.Millisecond

type step struct {
	Verb, Text, Connection, Result string
	Rows                           int
}

type connection struct {
	*sql.Conn
	db *sql.DB
}

type result struct {
	rows   *sql.Rows
	cancel context.CancelFunc
}

var (
	connections = map[string]connection{}
	results     = map[string]result{}
)

func checksums(rows *sql.Rows, count int) (sums []uint32, err error) {
	for rows != nil && len(sums) != count {
		if !rows.Next() {
			return sums, rows.Err()
		}
		columns, err := rows.Columns()
		if err != nil {
			return nil, err
		}
		values := make([]any, len(columns))
		for i := range values {
			values[i] = new([]byte)
		}
		if err := rows.Scan(values...); err != nil {
			return nil, err
		}
		var sum uint32
		for _, value := range values {
			sum = crc32.Update(sum+1, crc32.IEEETable, *value.(*[]byte))
		}
		sums = append(sums, sum)
	}
	return sums, nil
}

func end(name string, drops bool) error {
	open, isOpen := results[name]
	if !isOpen {
		return nil
	}
	delete(results, name)
	defer open.cancel()
	if drops {
		open.cancel()
	}
	if err := open.rows.Close(); !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

func run(on connection, s step) ([]uint32, error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	switch s.Verb {
	case "timeout":
		ctx, cancel = context.WithTimeout(ctx, stopAfter)
		defer cancel()
	case "cancel":
		time.AfterFunc(stopAfter, cancel)
	case "first":
		s.Rows = 1
	}
	rows, err := on.QueryContext(ctx, s.Text)
	if err != nil {
		return nil, err
	}
	sums, err := checksums(rows, s.Rows)
	return sums, errors.Join(err, rows.Close())
}

func play(s step) (sums []uint32, err error) {
	on := connections[s.Connection]
	switch s.Verb {
	case "connect":
		if on.db, err = sql.Open("quorate", s.Text); err == nil {
			on.Conn, err = on.db.Conn(context.Background())
		}
		connections[s.Connection] = on
	case "disconnect":
		for name := range results {
			err = errors.Join(err, end(name, false))
		}
		err = errors.Join(err, on.Close(), on.db.Close())
	case "open":
		ctx, cancel := context.WithCancel(context.Background())
		rows, err := on.QueryContext(ctx, s.Text)
		if err != nil {
			cancel()
			return nil, err
		}
		results[s.Result] = result{rows, cancel}
	case "fetch":
		return checksums(results[s.Result].rows, s.Rows)
	case "close", "drop":
		err = end(s.Result, s.Verb == "drop")
	case "script":
		_, err = on.ExecContext(context.Background(), s.Text)
	default:
		return run(on, s)
	}
	return nil, err
}

func main() {
	steps, answers := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for steps.More() {
		var s step
		if err := steps.Decode(&s); err != nil {
			log.Fatal(err)
		}
		sums, err := play(s)
		var answer any = append([]uint32{}, sums...)
		if err != nil {
			answer = err.Error()
		}
		if err := answers.Encode(answer); err != nil {
			log.Fatal(err)
		}
	}
}
