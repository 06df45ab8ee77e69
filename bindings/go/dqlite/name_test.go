package dqlite_test

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"

	"github.com/quorate/quorate/bindings/go/dqlite"
	"github.com/quorate/quorate/bindings/go/internal/testcluster"
	"github.com/quorate/quorate/bindings/go/quorate"
)

func TestAnInvalidDatabaseNameIsRefused(t *testing.T) {
	store := dqlite.NewInmemServerStore()
	must(t, store.Set(context.Background(), []dqlite.ServerInfo{{Address: "127.0.0.1:1"}}))
	driver, err := dqlite.NewDriver(store)
	must(t, err)
	defer driver.Close()
	for name, part := range map[string]string{
		"app&timeout=5s":           "begin with `?`",
		"app#x":                    "begin with `?`",
		"app;timeout=5s":           "begin with `?`",
		"a\nb":                     "control character",
		"app\r?timeout=5s":         "control character",
		"app?mode=ro&on_connect=x": "query_only",
		"app?mode=memory":          "mode=memory",
		"app?timeot=5s":            "timeot",
		"dir/app":                  "directory",
		"app?timeout=x":            "timeout",
	} {
		_, err := driver.OpenConnector(name)
		var fault *quorate.Error
		if !errors.As(err, &fault) || fault.Kind != quorate.KindConfig || !strings.Contains(err.Error(), part) {
			t.Errorf("%q: %v", name, err)
		}
	}
	for _, name := range []string{"app", "app\n", " app\r\n", "my app", "app?timeout=5s\n"} {
		if _, err := driver.OpenConnector(name); err != nil {
			t.Errorf("%q: %v", name, err)
		}
	}
}

func TestTheParametersOfSQLiteLeadToTheSameDatabase(t *testing.T) {
	store := storeOf(t, testcluster.Dqlite(t))
	open := func(name string) *sql.DB {
		driver, err := patientDriver(store)
		must(t, err)
		return openDB(t, driver, name)
	}
	_, err := open("named").Exec("CREATE TABLE t (n)")
	must(t, err)
	for name, mayWrite := range map[string]bool{
		"named?cache=shared&mode=rwc":               true,
		"named?_foreign_keys=1&timeout=1m&vfs=unix": true,
		"named?":                                 true,
		"named?_query_only=0&immutable=off":      true,
		"named?_query_only=true":                 false,
		"named?immutable=1&mode=ro":              false,
		"named?mode=ro":                          false,
		"named?cache=private&mode=ro&timeout=1m": false,
	} {
		db := open(name)
		must(t, db.QueryRow("SELECT count(*) FROM t").Scan(new(int)))
		if _, err := db.Exec("INSERT INTO t VALUES (1)"); (err == nil) != mayWrite {
			t.Errorf("%s: %v", name, err)
		}
	}
}
