// A runner for pgx. ../../conformance/protocol.py describes what it reads and prints.
package main

import (
	"bufio"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
)

var (
	conn *pgx.Conn
	tx   pgx.Tx
)

// leave reads a number of rows and closes the others, since pgx runs nothing beside them.
func leave(ctx context.Context, query, count string) error {
	left, err := strconv.Atoi(strings.TrimPrefix(count, "int64:"))
	if err != nil {
		panic(err)
	}
	rows, err := conn.Query(ctx, query)
	if err != nil {
		return err
	}
	for ; left > 0 && rows.Next(); left-- {
	}
	rows.Close()
	return rows.Err()
}

func call(ctx context.Context, verb, text string, values []string) (err error) {
	switch verb {
	case "open":
		conn, err = pgx.Connect(ctx, text)
	case "close":
		err = conn.Close(ctx)
	case "begin":
		tx, err = conn.Begin(ctx)
	case "commit":
		err = tx.Commit(ctx)
	case "rollback":
		err = tx.Rollback(ctx)
	case "exec":
		_, err = conn.Exec(ctx, text)
	case "leave":
		err = leave(ctx, text, values[0])
	case "acquire", "release", "logged":
	default:
		panic(errors.New("unknown call " + verb))
	}
	return err
}

func main() {
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		words := strings.Split(input.Text(), " ")
		text, err := hex.DecodeString(words[3])
		if err != nil {
			panic(err)
		}
		if err := call(context.Background(), words[0], string(text), words[4:]); err != nil {
			fmt.Printf("error foreign unknown 0 - %x\n", err.Error())
		} else {
			fmt.Println("ok")
		}
	}
}
