// The campaign's client: client DRIVER URL LIFETIME. LIFETIME is that of a connection.
//
// Each line of its input starts a call at once: a statement, or a transaction whose statements have tabs between them. The answer is a
// line that is empty, or has the error. The program ends with its input, once all calls have.
package main

import (
	"bufio"
	"context"
	"database/sql"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	original "github.com/picodata/picodata-go"
	"github.com/quorate/quorate/bindings/go/picodata"
	_ "github.com/quorate/quorate/bindings/go/quorate"
)

const (
	connections = 4
	timeout     = 20 * time.Second
)

type call func(ctx context.Context, statements []string) error

// arguments returns a new key for a statement that takes one.
func arguments(statement string) []any {
	if strings.Contains(statement, "$1") {
		return []any{rand.Int64N(1 << 53)}
	}
	return nil
}

func onDB(db *sql.DB, lifetime time.Duration) call {
	db.SetMaxOpenConns(connections)
	db.SetMaxIdleConns(connections)
	db.SetConnMaxLifetime(lifetime)
	return func(ctx context.Context, statements []string) error {
		if len(statements) == 1 {
			_, err := db.ExecContext(ctx, statements[0], arguments(statements[0])...)
			return err
		}
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer tx.Rollback()
		for _, statement := range statements {
			if _, err := tx.ExecContext(ctx, statement, arguments(statement)...); err != nil {
				return err
			}
		}
		return tx.Commit()
	}
}

func onPool[T any](exec func(context.Context, string, ...any) (T, error)) call {
	return func(ctx context.Context, statements []string) error {
		_, err := exec(ctx, statements[0], arguments(statements[0])...)
		return err
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func open(driver, url string, lifetime time.Duration) call {
	pooled := fmt.Sprintf("%s&pool_max_conn_lifetime=%v&pool_max_conn_lifetime_jitter=0s", url, lifetime)
	switch driver {
	case "quorate-postgres":
		return onDB(must(sql.Open("quorate", pooled)), lifetime)
	case "pgx":
		// quorate reads the password file for each connection by itself.
		again := stdlib.OptionBeforeConnect(func(_ context.Context, config *pgx.ConnConfig) error {
			config.Password = must(pgx.ParseConfig(url)).Password
			return nil
		})
		return onDB(stdlib.OpenDB(*must(pgx.ParseConfig(url)), again), lifetime)
	case "quorate-picodata":
		return onPool(must(picodata.New(context.Background(), pooled)).Exec)
	default:
		return onPool(must(original.New(context.Background(), pooled)).Exec)
	}
}

func main() {
	// picodata-go logs to the standard output.
	answers := os.NewFile(3, "answers")
	run := open(os.Args[1], os.Args[2], must(time.ParseDuration(os.Args[3])))
	var calls sync.WaitGroup
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		statements := strings.Split(lines.Text(), "\t")
		calls.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), timeout)
			defer cancel()
			failure := ""
			if err := run(ctx, statements); err != nil {
				failure = strings.Join(strings.Fields(err.Error()), " ")
			}
			fmt.Fprintln(answers, failure)
		})
	}
	calls.Wait()
}
