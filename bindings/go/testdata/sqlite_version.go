// Prints the version of SQLite that the database of a connection string has. Run by scripts/check-go-package.sh.
package main

import (
	"database/sql"
	"fmt"
	"log"
	"os"

	_ "github.com/quorate/quorate/bindings/go/quorate"
)

func main() {
	db, err := sql.Open("quorate", os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	var version string
	if err := db.QueryRow("SELECT sqlite_version()").Scan(&version); err != nil {
		log.Fatal(err)
	}
	fmt.Println(version)
}
