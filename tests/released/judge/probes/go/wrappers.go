package main

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"os"

	"github.com/quorate/quorate/bindings/go/quorate"
)

// A wrapper begins its transactions with SQL.
type wrapper struct {
	*quorate.Connector
	// way is how it runs a statement.
	way       string
	validates bool
}

type wrapped struct {
	driver.Conn
	way string
}

type validating struct {
	wrapped
	driver.Validator
}

func (w wrapper) Connect(ctx context.Context) (driver.Conn, error) {
	inner := must(w.Connector.Connect(ctx))
	if w.validates {
		return validating{wrapped{inner, w.way}, inner.(driver.Validator)}, nil
	}
	return wrapped{inner, w.way}, nil
}

func (w wrapped) run(text string) (err error) {
	switch w.way {
	case "goroutine":
		done := make(chan error)
		go func() { done <- wrapped{w.Conn, "direct"}.run(text) }()
		err = <-done
	case "prepared":
		_, err = must(w.Prepare(text)).(driver.StmtExecContext).ExecContext(background, nil)
	default:
		_, err = w.Conn.(driver.ExecerContext).ExecContext(background, text, nil)
	}
	return err
}

func (w wrapped) BeginTx(context.Context, driver.TxOptions) (driver.Tx, error) {
	return w, w.run("BEGIN")
}
func (w wrapped) Commit() error   { return w.run("COMMIT") }
func (w wrapped) Rollback() error { return w.run("ROLLBACK") }

// ExecContext runs a statement with an argument in a transaction of its own, and rolls that back.
func (w wrapped) ExecContext(_ context.Context, text string, args []driver.NamedValue) (driver.Result, error) {
	if len(args) == 0 {
		return driver.ResultNoRows, w.run(text)
	}
	return driver.ResultNoRows, each(func(text string) (sql.Result, error) { return nil, w.run(text) }, "BEGIN", text, "ROLLBACK")
}

func each(exec func(string) (sql.Result, error), texts ...string) error {
	for _, text := range texts {
		if _, err := exec(text); err != nil {
			return err
		}
	}
	return nil
}

// undone has the ways to delete rows and roll that back.
var undone = map[string]func(*sql.DB) error{
	"Begin": func(db *sql.DB) error {
		tx, err := db.Begin()
		if err != nil {
			return err
		}
		_, err = tx.Exec("DELETE FROM t")
		return errors.Join(err, tx.Rollback())
	},
	"Conn": func(db *sql.DB) error {
		conn := must(db.Conn(background))
		exec := func(text string) (sql.Result, error) { return conn.ExecContext(background, text) }
		err := errors.Join(each(exec, "BEGIN", "DELETE FROM t"), conn.Close())
		_, next := db.Exec("SELECT 1")
		return errors.Join(err, next)
	},
	"one-call": func(db *sql.DB) error {
		_, err := db.Exec("DELETE FROM t", 1)
		return err
	},
	"pool": func(db *sql.DB) error {
		return each(func(text string) (sql.Result, error) { return db.Exec(text) }, "BEGIN", "DELETE FROM t", "ROLLBACK")
	},
}

func wrapTransactions(plain *sql.DB) {
	must(plain.Exec("CREATE TABLE t (n int)"))
	for _, way := range []string{"direct", "prepared", "goroutine"} {
		for _, validates := range []bool{false, true} {
			for name, undo := range undone {
				must(plain.Exec("INSERT INTO t VALUES (1)"))
				db := sql.OpenDB(wrapper{must(quorate.NewConnector(os.Args[2])), way, validates})
				verdict, err := "right", errors.Join(undo(db), db.Close())
				if must(must(plain.Exec("DELETE FROM t")).RowsAffected()) != 1 {
					verdict, err = "wrong", nil
				}
				tell(fmt.Sprint(name, " ", way, " validates=", validates), verdict, err)
			}
		}
	}
}
