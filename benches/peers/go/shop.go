package main

import (
	"context"
	"database/sql"
	_ "embed"
	"fmt"
	"log"
)

//go:embed shop.sql
var shopTables string

// shopRows is the number of customers, and of articles.
const shopRows = 1000

// shop runs the transactions of benches/workloads.py on one connection. It prepares each statement once, since go-sqlite3
// has no cache of them, and begins transactions in SQL, since go-sqlite3 has one mode for all of a connection.
type shop struct {
	conn     *sql.Conn
	prepared map[string]*sql.Stmt
}

func shopWorks(sources []source) []work {
	of := func(name string, operation func(shop, int)) work {
		w := work{database: dqliteDialect.name, name: name, callers: []int{1}}
		for _, source := range sources {
			w.contenders = append(w.contenders, contender{source.driver, source.ours, func(int) (func(int, int) error, func()) {
				db := source.pool(1)
				conn, err := db.Conn(context.Background())
				must(err)
				s := shop{conn, map[string]*sql.Stmt{}}
				return func(_, number int) error { operation(s, number); return nil },
					func() { must(conn.Close()); must(db.Close()) }
			}})
		}
		return w
	}
	return []work{
		of("50 reads in a transaction", shop.reads),
		of("an order of 26 statements", shop.order),
		of("INSERT with its commit", shop.insert),
	}
}

func (s shop) statement(text string) *sql.Stmt {
	if s.prepared[text] == nil {
		statement, err := s.conn.PrepareContext(context.Background(), text)
		must(err)
		s.prepared[text] = statement
	}
	return s.prepared[text]
}

func (s shop) exec(text string, args ...any) sql.Result {
	result, err := s.statement(text).Exec(args...)
	must(err)
	return result
}

func (s shop) read(text string, key int, values ...any) {
	must(s.statement(text).QueryRow(key).Scan(values...))
}

func (s shop) reads(number int) {
	s.exec("BEGIN DEFERRED")
	for step := range 50 {
		var found int
		var name string
		id := (number + step) * 7 % shopRows
		s.read("SELECT id, name FROM customer WHERE id = ?", id, &found, &name)
		if found != id {
			log.Fatalf("the customer %d was found for %d", found, id)
		}
	}
	s.exec("COMMIT")
}

func (s shop) order(number int) {
	var name string
	var balance, cents, left, total int
	buyer := number % shopRows
	s.exec("BEGIN IMMEDIATE")
	s.read("SELECT balance, name FROM customer WHERE id = ?", buyer, &balance, &name)
	sale, err := s.exec("INSERT INTO sale (customer) VALUES (?)", buyer).LastInsertId()
	must(err)
	for count := 1; count <= 5; count++ {
		item := (number*31 + count*97) % shopRows
		s.read("SELECT cents FROM article WHERE id = ?", item, &cents)
		s.read("SELECT n FROM supply WHERE item = ?", item, &left)
		if cents != 100+item || left <= 0 {
			log.Fatalf("the article %d costs %d, and %d are left", item, cents, left)
		}
		s.exec("UPDATE supply SET n = n - ? WHERE item = ?", count, item)
		s.exec("INSERT INTO line VALUES (?, ?, ?, ?)", sale, item, count, cents*count)
		total += cents * count
	}
	s.exec("UPDATE sale SET cents = ? WHERE id = ?", total, sale)
	s.exec("UPDATE customer SET balance = balance + ? WHERE id = ?", total, buyer)
	s.exec("COMMIT")
}

func (s shop) insert(number int) {
	s.exec("INSERT INTO log (n, message) VALUES (?, ?)", number, fmt.Sprint("message ", number))
}
