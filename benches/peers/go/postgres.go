package main

import (
	"context"
	"database/sql"
	"fmt"
	"slices"

	original "example.org/original"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	_ "github.com/jackc/pgx/v5/stdlib"
	replacement "github.com/picodata/picodata-go"

	"github.com/quorate/quorate/bindings/go/picodata"
	_ "github.com/quorate/quorate/bindings/go/quorate"
)

func postgresSources(url string) []source {
	return []source{
		{"quorate", true, func() (*sql.DB, error) { return sql.Open("quorate", url) }},
		{"pgx " + version("github.com/jackc/pgx/v5"), false, func() (*sql.DB, error) { return sql.Open("pgx", url) }},
	}
}

func postgresWorks(url string, plan plan) []work {
	sources := postgresSources(url)
	db := sources[0].pool(1)
	postgresDialect.fill(db, plan.rows)
	must(db.Close())
	peer := "pgxpool " + version("github.com/jackc/pgx/v5")
	open := func(url string) (peerPool, error) { return pgxpool.New(context.Background(), url) }
	return append(sqlWorks(postgresDialect, sources, plan), poolWorks(url, peer, open, nil, plan)...)
}

// picodataWorks compares the module that replaces picodata-go, and point queries of package picodata, with picodata-go, on a
// PostgreSQL server that has the tables of Picodata's topology. picodata-go chooses an instance, and leaves all else to pgxpool.
func picodataWorks(url string, plan plan) []work {
	db := postgresSources(url)[0].pool(1)
	postgresDialect.fill(db, plan.rows)
	must(db.Close())
	peer := "picodata-go " + version("example.org/original")
	open := func(url string) (peerPool, error) { return original.New(context.Background(), url) }
	replace := func(url string) (peerPool, error) { return replacement.New(context.Background(), url) }
	works := append(poolWorks(url, peer, open, nil, plan)[:1], poolWorks(url, peer, open, replace, plan)...)
	for i := range works {
		works[i].database = "postgres with Picodata's topology"
		if i > 0 {
			works[i].database += ", the replacement module"
		}
	}
	return works
}

// peerPool is a pool of pgx or of picodata-go.
type peerPool interface {
	Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error)
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
	QueryRow(ctx context.Context, sql string, args ...any) pgx.Row
	SendBatch(ctx context.Context, batch *pgx.Batch) pgx.BatchResults
	Close()
}

// poolWorks returns the works that compare the pool of a peer with its replacement, or with package picodata if replace is
// nil. The point query is the first.
func poolWorks(url, peer string, open, replace func(url string) (peerPool, error), plan plan) []work {
	const point = "SELECT id, price, name FROM item WHERE id = $1"
	const insert = "INSERT INTO entry (value) VALUES ($1)"
	const scanned = "SELECT id, price, name FROM item"
	ctx := context.Background()
	both := func(ours func(*picodata.Pool) func(int, int) error, theirs func(peerPool) func(int, int) error) []contender {
		return []contender{
			{driver: "quorate", ours: true, open: func(callers int) (func(int, int) error, func()) {
				url := fmt.Sprintf("%s?pool_max_conns=%d", url, min(callers, connections))
				if replace != nil {
					pool, err := replace(url)
					must(err)
					return theirs(pool), pool.Close
				}
				pool, err := picodata.New(ctx, url)
				must(err)
				return ours(pool), pool.Close
			}},
			{driver: peer, open: func(callers int) (func(int, int) error, func()) {
				pool, err := open(fmt.Sprintf("%s?pool_max_conns=%d", url, min(callers, connections)))
				must(err)
				return theirs(pool), pool.Close
			}},
		}
	}
	check := func(row interface{ Scan(...any) error }, id int64) error {
		var found int64
		var price float64
		var name string
		if err := row.Scan(&found, &price, &name); err != nil {
			return err
		}
		if found != id || price != float64(id)/4 {
			return fmt.Errorf("the row %d was found for %d", found, id)
		}
		return nil
	}
	return []work{
		{database: "postgres", name: "point SELECT, a pool of the driver's own", callers: []int{1, 8, 64}, contenders: both(
			func(pool *picodata.Pool) func(int, int) error {
				return func(caller, number int) error {
					id := id(caller, number)
					return check(pool.QueryRow(ctx, point, id), id)
				}
			}, func(pool peerPool) func(int, int) error {
				return func(caller, number int) error {
					id := id(caller, number)
					return check(pool.QueryRow(ctx, point, id), id)
				}
			})},
		{database: "postgres", name: "INSERT, a pool of the driver's own", callers: []int{1, 8}, contenders: both(
			func(pool *picodata.Pool) func(int, int) error {
				return func(_, number int) error {
					_, err := pool.Exec(ctx, insert, number)
					return err
				}
			}, func(pool peerPool) func(int, int) error {
				return func(_, number int) error {
					_, err := pool.Exec(ctx, insert, number)
					return err
				}
			})},
		{database: "postgres", name: "batch of 100 point SELECTs, each", callers: []int{1}, units: 100, contenders: both(
			func(pool *picodata.Pool) func(int, int) error {
				return func(caller, number int) error {
					var batch picodata.Batch
					for i := 0; i < 100; i++ {
						batch.Queue(point, id(caller, number+i))
					}
					results := pool.SendBatch(ctx, &batch)
					defer results.Close()
					for i := 0; i < 100; i++ {
						if err := check(results.QueryRow(), id(caller, number+i)); err != nil {
							return err
						}
					}
					return nil
				}
			}, func(pool peerPool) func(int, int) error {
				if pgxPool, isPgx := pool.(*pgxpool.Pool); isPgx {
					return func(caller, number int) error { return batchOfCommits(pgxPool, point, caller, number, check) }
				}
				return func(caller, number int) error {
					var batch pgx.Batch
					for i := 0; i < 100; i++ {
						batch.Queue(point, id(caller, number+i))
					}
					results := pool.SendBatch(ctx, &batch)
					defer results.Close()
					for i := 0; i < 100; i++ {
						if err := check(results.QueryRow(), id(caller, number+i)); err != nil {
							return err
						}
					}
					return nil
				}
			})},
		{database: "postgres", name: "scan, a row of 3 columns, a pool of the driver's own", callers: []int{1}, units: plan.rows,
			contenders: both(
				func(pool *picodata.Pool) func(int, int) error {
					return func(int, int) error {
						rows, err := pool.Query(ctx, scanned)
						if err != nil {
							return err
						}
						return readAll(rows, plan.rows)
					}
				}, func(pool peerPool) func(int, int) error {
					return func(int, int) error {
						rows, err := pool.Query(ctx, scanned)
						if err != nil {
							return err
						}
						return readAll(rows, plan.rows)
					}
				})},
	}
}

// batchOfCommits sends 100 queries with the guarantee that a batch of package picodata has, and pgx's has not: each has a Sync,
// so that no error undoes another statement.
func batchOfCommits(pool *pgxpool.Pool, sql string, caller, number int, check func(interface{ Scan(...any) error }, int64) error) error {
	ctx := context.Background()
	return pool.AcquireFunc(ctx, func(held *pgxpool.Conn) error {
		conn := held.Conn()
		prepared, err := conn.Prepare(ctx, sql, sql)
		if err != nil {
			return err
		}
		var query pgx.ExtendedQueryBuilder
		pipeline := conn.PgConn().StartPipeline(ctx)
		for i := 0; i < batch; i++ {
			must(query.Build(conn.TypeMap(), prepared, []any{id(caller, number+i)}))
			pipeline.SendQueryStatement(prepared, query.ParamValues, query.ParamFormats, slices.Clone(query.ResultFormats))
			pipeline.SendPipelineSync()
		}
		must(pipeline.Flush())
		for i := 0; i < batch; i++ {
			result, err := pipeline.GetResults()
			must(err)
			rows := pgx.RowsFromResultReader(conn.TypeMap(), result.(*pgconn.ResultReader))
			rows.Next()
			must(check(rows, id(caller, number+i)))
			rows.Close()
			_, err = pipeline.GetResults()
			must(err)
		}
		return pipeline.Close()
	})
}

// readAll reads the rows of either package.
func readAll(rows interface {
	Next() bool
	Scan(...any) error
	Err() error
	Close()
}, wanted int) error {
	defer rows.Close()
	count, letters := 0, 0
	for rows.Next() {
		var id int64
		var price float64
		var name string
		if err := rows.Scan(&id, &price, &name); err != nil {
			return err
		}
		count++
		letters += len(name)
	}
	if err := rows.Err(); err != nil {
		return err
	}
	if count != wanted || letters < 6*wanted {
		return fmt.Errorf("%d rows in place of %d", count, wanted)
	}
	return nil
}
