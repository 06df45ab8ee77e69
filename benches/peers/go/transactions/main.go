// Command transactions is the client of benches/peers/transactions.py: transactions as ORMs send them, one statement after another.
//
//	transactions DQLITE_URL POSTGRES_URL
//
// It prints the rows of a table. quorate without and with early answers, and pgx, take turns.
package main

import (
	"database/sql"
	"fmt"
	"log"
	"math/rand"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/quorate/quorate/bindings/go/quorate"
)

const (
	accounts, tellers, branches = 100000, 100, 10
	mostCallers, rounds, turn   = 16, 5, 500 * time.Millisecond
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func open(driver, url string) *sql.DB {
	db := must(sql.Open(driver, url))
	db.SetMaxIdleConns(mostCallers)
	return db
}

func fill(db *sql.DB) {
	for table, rows := range map[string]int{"accounts": accounts, "tellers": tellers, "branches": branches} {
		must(db.Exec("CREATE TABLE " + table + " (id INTEGER PRIMARY KEY, balance INTEGER)"))
		numbers := fmt.Sprintf("WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < %d)", rows-1)
		must(db.Exec(numbers + " INSERT INTO " + table + " SELECT i, 0 FROM n"))
	}
	must(db.Exec("CREATE TABLE history (account INTEGER, amount INTEGER)"))
	must(db.Exec("CREATE TABLE notes (n INTEGER)"))
}

// save is what an ORM does to store one object.
func save(db *sql.DB) {
	tx, n := must(db.Begin()), 0
	must(0, tx.QueryRow("INSERT INTO notes VALUES ($1) RETURNING n", 1).Scan(&n))
	must(0, tx.Commit())
}

// payment has the shape of TPC-B.
func payment(db *sql.DB) {
	tx, account, balance := must(db.Begin()), rand.Intn(accounts), 0
	must(tx.Exec("UPDATE accounts SET balance = balance + $1 WHERE id = $2", 1, account))
	must(0, tx.QueryRow("SELECT balance FROM accounts WHERE id = $1", account).Scan(&balance))
	must(tx.Exec("UPDATE tellers SET balance = balance + $1 WHERE id = $2", 1, rand.Intn(tellers)))
	must(tx.Exec("UPDATE branches SET balance = balance + $1 WHERE id = $2", 1, rand.Intn(branches)))
	must(tx.Exec("INSERT INTO history VALUES ($1, $2)", account, 1))
	must(0, tx.Commit())
}

func rate(db *sql.DB, work func(*sql.DB), callers int) float64 {
	var done atomic.Int64
	var group sync.WaitGroup
	start := time.Now()
	for range callers {
		group.Go(func() {
			for ; time.Since(start) < turn; done.Add(1) {
				work(db)
			}
		})
	}
	group.Wait()
	return float64(done.Load()) / time.Since(start).Seconds()
}

func median(values []float64) float64 {
	slices.Sort(values)
	return values[len(values)/2]
}

// measure prints PostgreSQL's rate, and for each other side its rate and the ratio to that.
func measure(name string, work func(*sql.DB), callers int, postgres *sql.DB, ours ...*sql.DB) {
	var theirs []float64
	rates, ratios := make([][]float64, len(ours)), make([][]float64, len(ours))
	for round := range rounds {
		theirs = append(theirs, rate(postgres, work, callers))
		for i, db := range ours {
			rates[i] = append(rates[i], rate(db, work, callers))
			ratios[i] = append(ratios[i], rates[i][round]/theirs[round])
		}
	}
	fmt.Printf("| %s | %d | %.0f |", name, callers, median(theirs))
	for i := range ours {
		fmt.Printf(" %.0f | %.2f |", median(rates[i]), median(ratios[i]))
	}
	fmt.Println()
}

func main() {
	plain, early, postgres := open("quorate", os.Args[1]), open("quorate", os.Args[1]+"?early_answers=on"), open("pgx", os.Args[2])
	fill(plain)
	fill(postgres)
	for _, db := range []*sql.DB{plain, early, postgres} {
		rate(db, payment, mostCallers)
	}
	for _, callers := range []int{1, mostCallers} {
		measure("save", save, callers, postgres, plain, early)
		measure("TPC-B", payment, callers, postgres, plain, early)
	}
	for _, db := range []*sql.DB{plain, postgres} {
		var difference int
		must(0, db.QueryRow("SELECT (SELECT sum(balance) FROM accounts) - (SELECT count(*) FROM history)").Scan(&difference))
		if difference != 0 {
			log.Fatal("the balances differ from the history by ", difference)
		}
	}
}
