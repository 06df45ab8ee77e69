package compat

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
	replacement "github.com/picodata/picodata-go"
	"github.com/quorate/quorate/bindings/go/internal/testcluster"
)

func TestABatchIsPreparedAgainAndStopsAtAnError(t *testing.T) {
	checkBatches(t, testcluster.Standin(t).URL)
}

func TestBeginIsRefusedOnPicodata(t *testing.T) {
	pool, err := replacement.New(background, strings.Replace(testcluster.Standin(t).URL, "picodata://", "postgres://", 1))
	must(t, err)
	defer pool.Close()
	_, err = pool.Exec(background, "CREATE TABLE undone (id INT PRIMARY KEY)")
	must(t, err)
	batch := &pgx.Batch{}
	for _, text := range []string{"BEGIN", "INSERT INTO undone VALUES (1)", "ROLLBACK"} {
		batch.Queue(text)
	}
	_, alone := pool.Exec(background, "BEGIN")
	for _, err := range []error{alone, pool.SendBatch(background, batch).Close()} {
		if err == nil || !strings.Contains(err.Error(), "no transactions") {
			t.Errorf("BEGIN has returned %v", err)
		}
	}
	var count int
	must(t, pool.QueryRow(background, "SELECT count(*) FROM undone").Scan(&count))
	if count != 0 {
		t.Error("the row of the batch was inserted")
	}
}

func TestRealPicodataPreparesABatchAgainAndStopsAtAnError(t *testing.T) {
	url := os.Getenv("QUORATE_TEST_PICODATA")
	if url == "" {
		testcluster.Skip(t, "QUORATE_TEST_PICODATA names no cluster")
	}
	checkBatches(t, url)
}

func checkBatches(t *testing.T, url string) {
	pool, err := replacement.New(background, strings.Replace(url, "picodata://", "postgres://", 1))
	must(t, err)
	defer pool.Close()
	run := func(text string) {
		_, err := pool.Exec(background, text)
		must(t, err)
	}
	insert := func(mark any, ids ...int) error {
		batch := &pgx.Batch{}
		for _, id := range ids {
			batch.Queue("INSERT INTO altered (id, mark) VALUES ($1, $2)", id, mark)
		}
		return pool.SendBatch(background, batch).Close()
	}
	run("CREATE TABLE altered (id INT PRIMARY KEY, mark UUID)")
	defer run("DROP TABLE altered")
	// Several batches, so that each instance has prepared the statement.
	for id := range 12 {
		if id == 6 {
			run("ALTER TABLE altered ADD COLUMN n INT")
		}
		must(t, insert(nil, id, 100+id))
	}
	var refusal *pgconn.PgError
	if err := insert(nil, 200, 1, 201); !errors.As(err, &refusal) {
		t.Errorf("a duplicate key: %v", err)
	}
	damaging := [16]byte{8: 0xf0}
	for _, mark := range []any{damaging, pgtype.UUID{Bytes: damaging, Valid: true}, "00000000-0000-0000-f000-000000000000"} {
		if err := insert(mark, 300); err == nil || !strings.Contains(err.Error(), "crash_guard") {
			t.Errorf("a damaging UUID as %T: %v", mark, err)
		}
	}
	var count, last int
	must(t, pool.QueryRow(background, "SELECT count(*), max(id) FROM altered").Scan(&count, &last))
	if count != 25 || last != 200 {
		t.Errorf("%d rows, up to %d", count, last)
	}
}
