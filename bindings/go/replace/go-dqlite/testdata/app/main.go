// Command app is a program for go-dqlite that runs a node in the directory of its argument. scripts/check-go-package.sh builds it
// with the module in the archive.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/canonical/go-dqlite/v3/app"
	"github.com/canonical/go-dqlite/v3/driver"
)

func main() {
	node, err := app.New(os.Args[1], app.WithAddress(fmt.Sprintf("@app-%d", os.Getpid())))
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	db, err := node.Open(context.Background(), "app")
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	_, err = db.Exec("CREATE TABLE t (n UNIQUE); INSERT INTO t VALUES (1), (1)")
	if failure, ok := err.(driver.Error); !ok || failure.Code != 2067 {
		log.Fatalf("a duplicate key is %#v", err)
	}
}
