// Prints what database/sql does with columns, parameters or wrappers. It is built with the subjects of bindings/go/compat/matrix.
package main

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"log"
	"net/url"
	"os"
	"reflect"
	"strings"

	"github.com/quorate/quorate/bindings/go/dqlite"
	"github.com/quorate/quorate/bindings/go/quorate"
)

var background = context.Background()

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func tell(key string, seen any, err error) {
	if err != nil {
		seen = "error"
	}
	fmt.Printf("%s\t%v\n", key, seen)
}

func main() {
	db := sql.OpenDB(must(quorate.NewConnector(os.Args[2])))
	defer db.Close()
	switch os.Args[1] {
	case "columns":
		readColumns("quorate", db, os.Args[3:])
		if place := must(url.Parse(os.Args[2])); place.Host != "" {
			store := dqlite.NewInmemServerStore()
			must(0, store.Set(background, []dqlite.ServerInfo{{Address: place.Host}}))
			readColumns("go-dqlite", sql.OpenDB(must(must(dqlite.NewDriver(store)).OpenConnector(place.RequestURI()[1:]))), os.Args[3:])
		}
	case "parameters":
		sendParameters(db)
	case "wrappers":
		wrapTransactions(db)
	}
}

func readColumns(name string, db *sql.DB, queries []string) {
	for ; len(queries) > 0; queries = queries[2:] {
		key, rows := name+" %s "+queries[0], must(db.Query(queries[1]))
		column := must(rows.ColumnTypes())[0]
		tell(fmt.Sprintf(key, "names"), fmt.Sprint(column.DatabaseTypeName(), " ", column.ScanType()), nil)
		rows.Next()
		var plain any
		var truth bool
		must(0, rows.Scan(&plain))
		tell(fmt.Sprintf(key, "any"), fmt.Sprintf("%T %v", plain, plain), nil)
		err := rows.Scan(&truth)
		tell(fmt.Sprintf(key, "bool"), truth, err)
		typed := reflect.New(column.ScanType())
		err = rows.Scan(typed.Interface())
		verdict := "wrong"
		if spelled(must(driver.DefaultParameterConverter.ConvertValue(typed.Elem().Interface()))) == spelled(plain) {
			verdict = "right"
		}
		tell(fmt.Sprintf(key, "held"), verdict, err)
		must(0, rows.Close())
	}
}

func spelled(v any) string {
	if bytes, ok := v.([]byte); ok && bytes == nil {
		v = nil
	} else if ok {
		v = string(bytes)
	}
	return fmt.Sprint(v)
}

func sendParameters(db *sql.DB) {
	must(db.Exec("CREATE DOMAIN label AS text"))
	for _, kind := range []string{"text", "label", "jsonb", "bytea", "int8", "float8", "numeric", "interval", "timestamptz"} {
		for _, one := range subjects {
			for i, form := range one.forms {
				kind := kind
				if strings.HasPrefix(wrappers[i], "slice") {
					kind += "[]"
				}
				var stored sql.NullString
				err := db.QueryRow("SELECT $1::"+kind+"::text", form).Scan(&stored)
				tell(fmt.Sprint(kind, " ", wrappers[i], " ", one.name), fmt.Sprintf("%v %+q", stored.Valid, stored.String), err)
			}
		}
	}
}
