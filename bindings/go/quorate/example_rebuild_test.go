package quorate_test

import (
	"context"
	"database/sql"
	"fmt"
	"log"
)

func rebuild(ctx context.Context, db *sql.DB) error {
	conn, err := db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	if _, err = conn.ExecContext(ctx, "PRAGMA foreign_keys = OFF"); err != nil {
		return err
	}
	// database/sql keeps the connection, with its pragmas.
	defer conn.ExecContext(ctx, "PRAGMA foreign_keys = ON")
	tx, err := conn.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if _, err = tx.Exec(`CREATE TABLE new (id INTEGER PRIMARY KEY, label TEXT NOT NULL);
		INSERT INTO new SELECT id, '' FROM box; DROP TABLE box; ALTER TABLE new RENAME TO box`); err != nil {
		return err
	}
	return tx.Commit()
}

// Rebuilding a table of dqlite keeps the rows that refer to it, if foreign keys are off meanwhile.
func Example_rebuild() {
	db, err := sql.Open("quorate", "dqlite://:memory:")
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	_, err = db.Exec(`CREATE TABLE box (id INTEGER PRIMARY KEY); CREATE TABLE item (box REFERENCES box ON DELETE CASCADE);
		INSERT INTO box VALUES (1); INSERT INTO item VALUES (1)`)
	if err != nil {
		log.Fatal(err)
	}
	if err := rebuild(context.Background(), db); err != nil {
		log.Fatal(err)
	}
	var items int
	err = db.QueryRow("SELECT count(*) FROM item").Scan(&items)
	fmt.Println(items, err)
	// Output: 1 <nil>
}
