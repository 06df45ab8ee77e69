package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing/iotest"
	"time"

	"github.com/quorate/quorate/bindings/go/quorate"
)

var (
	// notices are those since they were last asked for, as rows.
	notices  string
	errAbort = errors.New("the program has no more data")
)

func keepNotice(n *quorate.Notice) {
	notices += fmt.Sprintf(" text:%x text:%x text:%x text:%x ;", n.Severity, n.Code, n.Message, n.Detail)
}

// onPostgres makes the calls that only PostgreSQL has: COPY, LISTEN and notices. conn is nil on the pool.
func onPostgres(ctx context.Context, conn *sql.Conn, verb, text string, words []string) (string, error) {
	switch verb {
	case "listen":
		return "ok", quorate.Listen(ctx, conn, text)
	case "notification":
		// A call whose deadline has passed does not begin.
		ctx, stop := context.WithTimeout(ctx, time.Duration(number(text))*time.Millisecond+100*time.Millisecond)
		defer stop()
		next, err := quorate.WaitForNotification(ctx, conn)
		if errors.Is(err, context.DeadlineExceeded) {
			return "rows", nil
		} else if err != nil {
			return "", err
		}
		return fmt.Sprintf("rows text:%x text:%x ;", next.Channel, next.Payload), nil
	case "notices":
		reply := "rows" + notices
		notices = ""
		return reply, nil
	}
	if conn == nil {
		return runCopy(ctx, db, verb, text, words)
	}
	return runCopy(ctx, conn, verb, text, words)
}

func runCopy[T quorate.Target](ctx context.Context, on T, verb, text string, words []string) (string, error) {
	var rows [][]any
	for _, row := range strings.Split(strings.Join(words, " "), ";") {
		if row != "" {
			rows = append(rows, arguments(strings.Fields(row)))
		}
	}
	switch verb {
	case "copyout":
		var data strings.Builder
		count, err := quorate.CopyOut(ctx, on, &data, text)
		return fmt.Sprintf("rows text:%x int64:%d ;", data.String(), count), err
	case "copyrows":
		names := strings.FieldsFunc(text, func(c rune) bool { return strings.ContainsRune(" (,)", c) })
		count, err := quorate.CopyFrom(ctx, on, names[:1], names[1:], quorate.CopyFromRows(rows))
		return fmt.Sprint("changed ", count), err
	}
	var parts []io.Reader
	for _, row := range rows {
		parts = append(parts, strings.NewReader(row[0].(string)))
	}
	if verb == "copyabort" {
		parts = append(parts, iotest.ErrReader(errAbort))
	}
	count, err := quorate.CopyIn(ctx, on, io.MultiReader(parts...), text)
	if errors.Is(err, errAbort) {
		return "ok", nil
	}
	return fmt.Sprint("changed ", count), err
}
