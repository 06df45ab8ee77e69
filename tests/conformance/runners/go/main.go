// The runner in Go, through database/sql. ../../protocol.py describes what it reads and prints.
package main

import (
	"bufio"
	"context"
	"database/sql"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/bindings/go/quorate"
)

// target is what *sql.DB, *sql.Conn and *sql.Tx have in common.
type target interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
	QueryContext(context.Context, string, ...any) (*sql.Rows, error)
	QueryRowContext(context.Context, string, ...any) *sql.Row
}

var (
	input    = bufio.NewReader(os.Stdin)
	db       *sql.DB
	isDqlite bool
	occupied []*sql.Conn
	watcher  *quorate.Watcher
	// token and outcomes are those of the last error.
	token    string
	outcomes quorate.RowOutcomes
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func readLine() string {
	line, err := input.ReadString('\n')
	if err != nil {
		os.Exit(0)
	}
	return strings.TrimSuffix(line, "\n")
}

func number(word string) int64 { return must(strconv.ParseInt(word, 10, 64)) }

// decode returns what a program passes for a value. Go has no types for dates, decimal numbers and documents.
func decode(word string) any {
	if name, value, isNamed := strings.Cut(word, "="); isNamed {
		return sql.Named(name, decode(value))
	}
	switch kind, data, _ := strings.Cut(word, ":"); kind {
	case "null":
		return nil
	case "bool":
		return data == "1"
	case "int64":
		return number(data)
	case "double":
		return must(strconv.ParseFloat(data, 64))
	case "text", "decimal", "json":
		return string(must(hex.DecodeString(data)))
	case "long":
		return strings.Repeat("x", int(number(data)))
	case "blob":
		return must(hex.DecodeString(data))
	case "timestamp":
		parts := strings.Split(data, ",")
		return time.Unix(number(parts[0]), number(parts[1])).In(time.FixedZone("", int(number(parts[2]))))
	case "date":
		return time.Unix(number(data)*86400, 0).UTC()
	case "uuid":
		return *(*[16]byte)(must(hex.DecodeString(data)))
	}
	panic("unknown type of " + word)
}

// encode takes the type that database/sql has no counterpart for from the name of the column's type.
func encode(value any, column string) string {
	switch value := value.(type) {
	case nil:
		return "null:"
	case bool:
		return "bool:" + bit(value)
	case int64:
		return fmt.Sprintf("int64:%d", value)
	case float64:
		return fmt.Sprintf("double:%g", value)
	case string:
		switch column {
		case "NUMERIC":
			return fmt.Sprintf("decimal:%x", value)
		case "UUID":
			return "uuid:" + value
		}
		return fmt.Sprintf("text:%x", value)
	case []byte:
		if column == "JSON" || column == "JSONB" {
			return fmt.Sprintf("json:%x", value)
		}
		return fmt.Sprintf("blob:%x", value)
	case time.Time:
		if column == "DATE" {
			return fmt.Sprintf("date:%d", value.Unix()/86400)
		}
		_, offset := value.Zone()
		return fmt.Sprintf("timestamp:%d,%d,%d", value.Unix(), value.Nanosecond(), offset)
	}
	panic(fmt.Sprintf("unknown type %T", value))
}

// enforcedType returns the name of a column's type, unless that is only declared, as in SQLite.
func enforcedType(column *sql.ColumnType) string {
	if isDqlite {
		return ""
	}
	return column.DatabaseTypeName()
}

func bit(truth bool) string {
	if truth {
		return "1"
	}
	return "0"
}

func arguments(words []string) []any {
	values := make([]any, len(words))
	for i, word := range words {
		values[i] = decode(word)
	}
	return values
}

// credentials returns a function that supplies a user and a password.
func credentials(login []any) func(context.Context, *quorate.ConnConfig) error {
	return func(_ context.Context, config *quorate.ConnConfig) error {
		config.User, config.Password = login[0].(string), login[1].(string)
		switch config.Password {
		case "hang":
			select {}
		case "fail":
			return errors.New("no token")
		}
		return nil
	}
}

func failure(err error) string {
	var own *quorate.Error
	if errors.Is(err, sql.ErrNoRows) {
		return "error no_rows - 0 - "
	}
	if !errors.As(err, &own) {
		return fmt.Sprintf("error foreign - 0 - %x", err.Error())
	}
	token, outcomes = own.Token, own.RowOutcomes
	code := "-"
	if own.SQLState != "" {
		code = own.SQLState
	} else if own.HasCode {
		code = fmt.Sprint(own.Code)
	}
	return fmt.Sprintf("error %d %d %s %s %x", own.Kind, own.Outcome, bit(own.Retryable), code, err.Error())
}

func readRows(rows *sql.Rows) (string, error) {
	defer rows.Close()
	columns, err := rows.ColumnTypes()
	if err != nil {
		return "", err
	}
	reply := []string{"rows"}
	for rows.Next() {
		values := make([]any, len(columns))
		for i := range values {
			values[i] = new(any)
		}
		if err := rows.Scan(values...); err != nil {
			return "", err
		}
		for i, value := range values {
			reply = append(reply, encode(*value.(*any), enforcedType(columns[i])))
		}
		reply = append(reply, ";")
	}
	return strings.Join(reply, " "), rows.Err()
}

func many(ctx context.Context, query string, words []string) (string, error) {
	rows := strings.Split(strings.Join(words, " "), ";")
	changed, err := quorate.ExecMany(ctx, db, query, func() ([]any, error) {
		if len(rows) == 0 {
			return nil, io.EOF
		}
		row := arguments(strings.Fields(rows[0]))
		rows = rows[1:]
		return row, nil
	})
	return fmt.Sprint("changed ", changed), err
}

// leave reads a number of rows, and then closes or keeps the others. database/sql has no other way to drop them.
func leave(ctx context.Context, on target, query string, count int64, how string) error {
	rows, err := on.QueryContext(ctx, query)
	if err != nil {
		return err
	}
	for ; count > 0 && rows.Next(); count-- {
	}
	if err := rows.Err(); err != nil || how == "keep" {
		return err
	}
	return rows.Close()
}

func statement(ctx context.Context, on target, verb, query string, args []any) (string, error) {
	switch verb {
	case "exec":
		result, err := on.ExecContext(ctx, query, args...)
		if err != nil {
			return "", err
		}
		return fmt.Sprint("changed ", must(result.RowsAffected())), nil
	case "leave":
		return "ok", leave(ctx, on, query, args[0].(int64), args[1].(string))
	case "first":
		var value any
		err := on.QueryRowContext(ctx, query, args...).Scan(&value)
		return "rows " + encode(value, "") + " ;", err
	case "integer":
		var value int64
		err := on.QueryRowContext(ctx, query, args...).Scan(&value)
		return "rows " + encode(value, "") + " ;", err
	case "scan":
		rows, err := quorate.Scan(ctx, db, query, args...)
		if err != nil {
			return "", err
		}
		return readRows(rows)
	case "declared":
		rows, err := on.QueryContext(ctx, query, args...)
		if err != nil {
			return "", err
		}
		reply := "rows"
		for _, column := range must(rows.ColumnTypes()) {
			reply += " " + encode(column.DatabaseTypeName(), "")
		}
		return reply + " ;", rows.Close()
	case "query", "unread":
		rows, err := on.QueryContext(ctx, query, args...)
		if err != nil {
			return "", err
		}
		if verb == "unread" {
			return "ok", rows.Close()
		}
		return readRows(rows)
	}
	panic("unknown call " + verb)
}

func call(ctx context.Context, on target, verb, text string, words []string) (reply string, err error) {
	switch verb {
	case "reports", "logged":
		return take(verb, text), nil
	case "open":
		connector, err := quorate.NewConnector(text)
		if err != nil {
			return "", err
		}
		if len(words) > 0 {
			must(0, connector.SetBeforeConnect(credentials(arguments(words))))
		}
		if strings.Contains(text, "report_values") {
			setHook(connector)
		}
		db, isDqlite = sql.OpenDB(connector), strings.HasPrefix(text, "dqlite")
		return "ok", connector.SetNotice(keepNotice)
	case "copyin", "copyabort", "copyrows", "copyout", "listen", "notification", "notices":
		conn, _ := on.(*sql.Conn)
		return onPostgres(ctx, conn, verb, text, words)
	case "close":
		for _, conn := range occupied {
			must(0, conn.Close())
		}
		occupied = nil
		return "ok", db.Close()
	case "ping":
		return "ok", db.PingContext(ctx)
	case "settle":
		if text == "" {
			text = token
		}
		applied, err := quorate.Settle(ctx, db, text)
		return "rows bool:" + bit(applied) + " ;", err
	case "watch":
		watcher, err = quorate.Watch(ctx, db, strings.Fields(text)...)
		return "ok", err
	case "changes":
		ctx, stop := context.WithTimeout(ctx, time.Duration(number(text))*time.Millisecond)
		defer stop()
		if err = watcher.Wait(ctx); errors.Is(err, context.DeadlineExceeded) {
			return "rows bool:0 ;", nil
		}
		return "rows bool:1 ;", err
	case "outcomes":
		reply := "rows"
		for _, one := range outcomes {
			reply += fmt.Sprintf(" int64:%d int64:%d text:%x ;", one.First, one.Last, one.Outcome.String())
		}
		return reply, nil
	case "many":
		return many(ctx, text, words)
	case "occupy", "acquire":
		conn, err := db.Conn(ctx)
		if err != nil {
			return "", err
		}
		if verb == "occupy" {
			occupied = append(occupied, conn)
			return "ok", nil
		}
		fmt.Println("ok")
		_, _ = serve(conn)
		// database/sql has closed a connection that was lost.
		if err := conn.Close(); !errors.Is(err, sql.ErrConnDone) {
			return "ok", err
		}
		return "ok", nil
	case "begin":
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return "", err
		}
		fmt.Println("ok")
		if ending, _ := serve(tx); ending == "commit" {
			return "ok", tx.Commit()
		}
		return "ok", tx.Rollback()
	case "transaction":
		return "ok", quorate.Transaction(ctx, db, nil, func(tx *sql.Tx) error {
			fmt.Println("attempt")
			_, last := serve(tx)
			return last
		})
	}
	if on == nil {
		on = db
	}
	return statement(ctx, on, verb, text, arguments(words))
}

// answer runs the call of a line, prints its reply, and returns its error.
func answer(on target, words []string) error {
	ctx := context.Background()
	if limit := number(words[1]); limit > 0 {
		var stop context.CancelFunc
		ctx, stop = context.WithTimeout(ctx, time.Duration(limit)*time.Millisecond)
		defer stop()
	}
	asked := make(chan struct{})
	if words[2] == "1" {
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx)
		defer cancel()
		go func() {
			if readLine() == "cancel" {
				cancel()
			}
			close(asked)
		}()
	} else {
		close(asked)
	}
	reply, err := call(ctx, on, words[0], string(must(hex.DecodeString(words[3]))), words[4:])
	<-asked
	if err != nil {
		reply = failure(err)
	}
	fmt.Println(reply)
	return err
}

// serve runs calls, on db if on is nil. It returns the word that ends the use of on, and the last call's error.
func serve(on target) (ending string, last error) {
	for {
		switch words := strings.Split(readLine(), " "); words[0] {
		case "release", "commit", "rollback", "return":
			return words[0], last
		default:
			last = answer(on, words)
		}
	}
}

func main() {
	_, _ = serve(nil)
}
