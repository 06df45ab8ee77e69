package compat

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/quorate/quorate/bindings/go/dqlite/client"
	"github.com/quorate/quorate/bindings/go/picodata"
	"gopkg.in/yaml.v3"
)

func TestAProgramFindsThePgError(t *testing.T) {
	ctx := context.Background()
	pool, err := picodata.New(ctx, server, picodata.WithDisableTopologyManaging())
	must(t, err)
	defer pool.Close()
	_, err = pool.Exec(ctx, "CREATE TABLE pg_errors (id int CONSTRAINT one_of_each PRIMARY KEY)")
	must(t, err)
	defer func() {
		_, err := pool.Exec(ctx, "DROP TABLE pg_errors")
		must(t, err)
	}()
	_, err = pool.Exec(ctx, "INSERT INTO pg_errors VALUES ($1), ($1)", 1)
	var found *pgconn.PgError
	if !errors.As(err, &found) || found.Code != "23505" || found.ConstraintName != "one_of_each" ||
		found.TableName != "pg_errors" || found.Severity != "ERROR" || found.Line == 0 || found.Message == "" {
		t.Errorf("%+v", found)
	}
	if errors.As(picodata.ErrNoRows, &found) {
		t.Error("an error of nobody's is one of PostgreSQL's")
	}
}

func TestPackagePicodataWorksWithTheErrorsAndValuesOfPgx(t *testing.T) {
	pool, err := picodata.New(background, server, picodata.WithDisableTopologyManaging())
	must(t, err)
	defer pool.Close()
	var n int
	err = pool.QueryRow(background, "SELECT 1 WHERE false").Scan(&n)
	is(t, errors.Is(err, pgx.ErrNoRows), true)
	is(t, errors.Is(err, pgx.ErrTooManyRows) || errors.Is(err, pgx.ErrTxClosed), false)
	is(t, errors.Is(picodata.ErrTooManyRows, pgx.ErrTooManyRows), true)
	var scanned pgx.ScanArgError
	is(t, errors.As(pool.QueryRow(background, "SELECT 1, 'x'").Scan(&n, &n), &scanned), true)
	is(t, scanned.ColumnIndex == 1 && scanned.Err != nil, true)

	short, cancel := context.WithTimeout(background, 200*time.Millisecond)
	defer cancel()
	_, err = pool.Exec(short, "SELECT pg_sleep(20)")
	is(t, pgconn.Timeout(err), true)
	<-short.Done()
	_, err = pool.Exec(short, "SELECT 1")
	is(t, pgconn.SafeToRetry(err), true)
	_, err = pool.Exec(background, "SELECT 1 / 0")
	is(t, pgconn.Timeout(err) || pgconn.SafeToRetry(err), false)

	var float pgtype.Float8
	var decimal pgtype.Numeric
	must(t, pool.QueryRow(background, "SELECT 3, 4").Scan(&float, &decimal))
	is(t, float.Float64+float64(decimal.Int.Int64()), 7)
	is(t, pool.QueryRow(background, "SELECT 1.5::float8").Scan(new(pgtype.Int8)) != nil, true)
	must(t, pool.QueryRow(background, "SELECT @a::int + @a", pgx.NamedArgs{"a": 4}).Scan(&n))
	is(t, n, 8)
	is(t, pool.QueryRow(background, "SELECT @a::int", pgx.StrictNamedArgs{"b": 4}).Scan(&n) != nil, true)
}

func TestNodesAreReadFromTheFilesOfGoDqlite(t *testing.T) {
	var info client.NodeInfo
	must(t, yaml.Unmarshal([]byte("ID: 3297041220608546238\nAddress: 10.0.0.1:9001\nRole: 2\n"), &info))
	if want := (client.NodeInfo{ID: 3297041220608546238, Address: "10.0.0.1:9001", Role: client.Spare}); info != want {
		t.Errorf("%+v", info)
	}
	written, err := yaml.Marshal([]client.NodeInfo{info})
	must(t, err)
	store, err := client.NewYamlNodeStore(filepath.Join(t.TempDir(), "cluster.yaml"))
	must(t, err)
	must(t, store.Set(context.Background(), []client.NodeInfo{info}))
	var nodes []client.NodeInfo
	must(t, yaml.Unmarshal(written, &nodes))
	if len(nodes) != 1 || nodes[0] != info {
		t.Errorf("%s", written)
	}
}
