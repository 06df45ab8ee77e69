// Command manyrows writes rows to the table load of a Picodata cluster, and prints the seconds that this takes.
// benches/peers/many_rows.py starts it.
//
//	manyrows quorate|picodata-go URL ROWS
package main

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
	original "github.com/picodata/picodata-go"

	"github.com/quorate/quorate/bindings/go/quorate"
)

const (
	insert = "INSERT INTO load VALUES ($1, $2, $3)"
	// batch is the number of INSERTs in a SendBatch.
	batch = 256
)

func main() {
	log.SetFlags(0)
	if len(os.Args) != 4 {
		log.Fatal("usage: manyrows quorate|picodata-go URL ROWS")
	}
	rows, err := strconv.Atoi(os.Args[3])
	if err != nil {
		log.Fatal(err)
	}
	write := withQuorate
	if os.Args[1] != "quorate" {
		write = withPeer
	}
	began := time.Now()
	if err := write(context.Background(), os.Args[2], rows); err != nil {
		log.Fatal(err)
	}
	fmt.Println(time.Since(began).Seconds())
}

func row(n int) []any { return []any{n, "name " + strconv.Itoa(n), float64(n) / 4} }

func withQuorate(ctx context.Context, url string, rows int) error {
	db, err := sql.Open("quorate", url)
	if err != nil {
		return err
	}
	defer db.Close()
	n := 0
	_, err = quorate.ExecMany(ctx, db, insert, func() ([]any, error) {
		if n++; n > rows {
			return nil, io.EOF
		}
		return row(n), nil
	})
	return err
}

func withPeer(ctx context.Context, url string, rows int) error {
	pool, err := original.New(ctx, url)
	if err != nil {
		return err
	}
	defer pool.Close()
	for n := 1; n <= rows; {
		var queued pgx.Batch
		for ; n <= rows && queued.Len() < batch; n++ {
			queued.Queue(insert, row(n)...)
		}
		if err := pool.SendBatch(ctx, &queued).Close(); err != nil {
			return err
		}
	}
	return nil
}
