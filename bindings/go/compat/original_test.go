package compat

import (
	"context"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"math/rand"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	original "example.org/original"
	"github.com/jackc/pgx/v5"
	replacement "github.com/picodata/picodata-go"
	"github.com/quorate/quorate/bindings/go/internal/testcluster"
)

var (
	seed  = flag.Int64("seed", 31, "the seed of the calls that picodata-go and its replacement get")
	count = flag.Int("calls", 1500, "the number of these calls")
)

// drivers are picodata-go and its replacement. go.mod gives the original another path.
var drivers = [2]func(url string) (anyPool, error){
	func(url string) (anyPool, error) { return original.New(background, url) },
	func(url string) (anyPool, error) { return replacement.New(background, url) },
}

// later is how much later than the original the replacement may answer on a busy machine. Its own time limits, which must
// not apply, are longer.
const later = 3 * time.Second

// runBoth runs all calls through the original and then through the replacement.
func runBoth(t *testing.T, url string, calls []call) {
	t.Helper()
	runAll := func(driver int) (seen []string, took []time.Duration) {
		pool, err := drivers[driver](url)
		must(t, err)
		defer pool.Close()
		for _, call := range calls {
			begun := time.Now()
			seen = append(seen, call.run(pool))
			took = append(took, time.Since(begun))
		}
		return seen, took
	}
	var seen [2][]string
	var took [2][]time.Duration
	for i := range drivers {
		seen[i], took[i] = runAll(i)
	}
	// A call that waits by mistake does so each time. A pause of the machine does not meet the same call twice.
	again := sync.OnceValue(func() []time.Duration { _, took := runAll(1); return took })
	differences := 0
	for i, call := range calls {
		if took[1][i] > took[0][i]+later {
			took[1][i] = again()[i]
		}
		if seen[0][i] != seen[1][i] || took[1][i] > took[0][i]+later {
			t.Errorf("call %d, %s\noriginal, in %v:\n%s\nreplacement, in %v:\n%s", i, call.name, took[0][i], seen[0][i], took[1][i], seen[1][i])
			if differences++; differences == 20 {
				t.FailNow()
			}
		}
	}
}

func execCall(text string, args ...any) call {
	return call{text, func(pool anyPool) string { return seenExec(pool.Exec(background, text, args...)) }}
}

func queryCall(text string, args ...any) call {
	return call{text, func(pool anyPool) string { return seenRows(pool.Query(background, text, args...)) }}
}

func seededCalls(values map[string][]any) []call {
	random := rand.New(rand.NewSource(*seed))
	calls := []call{execCall("CREATE TABLE moved (id INT PRIMARY KEY, name TEXT)")}
	kinds := slices.Sorted(maps.Keys(values))
	for range *count {
		switch random.Intn(8) {
		case 0:
			calls = append(calls, batchCall(random))
		case 1, 2:
			calls = append(calls, tableCall(random))
		default:
			kind := pick(random, kinds...)
			calls = append(calls, valueCall(random, kind, pick(random, values[kind]...)))
		}
	}
	return append(calls, execCall("DROP TABLE moved"))
}

// alone returns a PostgreSQL server with the tables of a cluster of one instance.
func alone(t *testing.T) string { return testcluster.Single(t, "picodata").URL + "?sslmode=disable" }

func TestTheSameCallsOnPostgres(t *testing.T) {
	url := alone(t)
	values := maps.Clone(arguments)
	maps.Copy(values, argumentsOfPostgres)
	t.Run("seeded", func(t *testing.T) { runBoth(t, url, seededCalls(values)) })
	t.Run("texts", func(t *testing.T) {
		runBoth(t, url, []call{
			execCall(""), queryCall(""), execCall("-- nothing"), execCall("SELECT 1; SELECT 2 UNION SELECT 3"),
			execCall("CREATE TABLE texts AS SELECT 1 AS a"), queryCall("INSERT INTO texts VALUES (2), (3) RETURNING a"),
			queryCall("SELECT FROM texts"), queryCall("SELECT 1 / (a - 2) FROM texts"), queryCall("SELECT $1::int"),
			queryCall("SELECT repeat('x', 200000), g FROM generate_series(1, 3) g"), execCall("SELECT generate_series(1, 5000)"),
			queryCall("SELECT 1.5::numeric(4, 2), 'a'::varchar(3), NULL"), queryCall("SELECT $1::int", pgx.QueryExecModeExec, 5),
			queryCall("SELECT $1::text", pgx.QueryExecModeExec, 5), queryCall("SELECT $1::int", pgx.QueryExecModeSimpleProtocol, 5),
			execCall("SET application_name = $1", pgx.QueryExecModeSimpleProtocol, "it's"),
			execCall("SELECT $1::int; SELECT $2::int", pgx.QueryExecModeSimpleProtocol, 1, -2),
			queryCall("SELECT $1 IS NULL, $2", pgx.QueryExecModeSimpleProtocol, nil, "'; --"),
			queryCall("SELECT $1::text, $2::bytea", pgx.QueryExecModeSimpleProtocol, `\'`, []byte{1}),
			queryCall("SELECT $1, $2", pgx.QueryExecModeSimpleProtocol, 1),
			{"rows that are closed early", func(pool anyPool) string {
				rows, _ := pool.Query(background, "SELECT generate_series(1, 100000)")
				rows.Close()
				return seenExec(rows.CommandTag(), rows.Err())
			}},
			{"any value is a text in the mode Exec", func(pool anyPool) string {
				var truth, list string
				err := pool.QueryRow(background, "SELECT true, '{1,2}'::int[]", pgx.QueryExecModeExec).Scan(&truth, &list)
				return truth + list + seenError(err)
			}},
			execCall("INSERT INTO texts VALUES ($1)", 4), execCall("DROP TABLE texts"), execCall("CREATE TABLE texts (a uuid)"),
			// pgx fails once with the statement that it had prepared for the old table.
			{"a table with other types", func(pool anyPool) string {
				if tag, err := pool.Exec(background, "INSERT INTO texts VALUES ($1)", key); err == nil {
					return seenExec(tag, err)
				}
				return seenExec(pool.Exec(background, "INSERT INTO texts VALUES ($1)", key))
			}},
			execCall("DROP TABLE texts"),
		})
	})
	t.Run("contexts", func(t *testing.T) {
		holder, err := pgx.Connect(background, url)
		must(t, err)
		defer holder.Close(background)
		_, err = holder.Exec(background, "CREATE TABLE locked (); COMMIT; BEGIN; LOCK locked")
		must(t, err)
		runBoth(t, url+"&pool_max_conns=1", contextCalls())
	})
	t.Run("no connection", func(t *testing.T) {
		host := configOf(t, url).ConnConfig.Host
		closed := fmt.Sprintf("postgres://app@%s:%d", host, unusedPort(t, host))
		for _, url := range []string{closed, url + "&dbname=none", url + "&user=nobody", url + "&unknown=1"} {
			_, theirs := drivers[0](url)
			begun := time.Now()
			_, ours := drivers[1](url)
			if theirs == nil || seenError(ours) != seenError(theirs) || time.Since(begun) > later {
				t.Errorf("%s\noriginal: %s\nreplacement, in %v: %s", url, seenError(theirs), time.Since(begun), seenError(ours))
			}
		}
	})
}

func contextCalls() []call {
	within := func(run func(ctx context.Context, pool anyPool) string) func(anyPool) string {
		return func(pool anyPool) string {
			// The connection is open before the time runs.
			if err := pool.Ping(background); err != nil {
				return seenError(err)
			}
			ctx, cancel := context.WithTimeout(background, 300*time.Millisecond)
			defer cancel()
			return run(ctx, pool)
		}
	}
	return []call{
		{"a deadline", within(func(ctx context.Context, pool anyPool) string { return seenExec(pool.Exec(ctx, "SELECT pg_sleep(20)")) })},
		{"a deadline while the text is prepared", within(func(ctx context.Context, pool anyPool) string {
			rows, err := pool.Query(ctx, "SELECT * FROM locked")
			rows.Close()
			return seenError(err)
		})},
		{"a cancellation", within(func(timer context.Context, pool anyPool) string {
			ctx, cancel := context.WithCancel(background)
			defer context.AfterFunc(timer, cancel)()
			return seenError(pool.QueryRow(ctx, "SELECT pg_sleep(20)").Scan(nil))
		})},
		{"a context that has ended", within(func(ctx context.Context, pool anyPool) string {
			<-ctx.Done()
			return seenExec(pool.Exec(ctx, "SELECT 1")) + seenRows(pool.Query(ctx, "SELECT 1"))
		})},
		{"no free connection", within(func(ctx context.Context, pool anyPool) string {
			var batch pgx.Batch
			batch.Queue("SELECT 1")
			defer pool.SendBatch(background, &batch).Close()
			return seenExec(pool.Exec(ctx, "SELECT 1"))
		})},
		{"a reset", func(pool anyPool) string {
			pool.Reset()
			return seenError(pool.Ping(background))
		}},
		{"a closed pool", func(pool anyPool) string {
			pool.Close()
			return seenExec(pool.Exec(background, "SELECT 1")) + seenRows(pool.Query(background, "SELECT 1")) + seenError(pool.Ping(background))
		}},
	}
}

func TestRealPicodataGetsTheSameCalls(t *testing.T) {
	url := os.Getenv("QUORATE_TEST_PICODATA")
	if url == "" {
		testcluster.Skip(t, "QUORATE_TEST_PICODATA names no cluster")
	}
	values := maps.Clone(arguments)
	values["double"], values["datetime"] = values["float8"], values["timestamptz"]
	delete(values, "float8")
	delete(values, "timestamptz")
	runBoth(t, strings.Replace(url, "picodata://", "postgres://", 1), seededCalls(values))
}

// exportedNames returns the exported names at the top of each package of a module.
func exportedNames(t *testing.T, module string) (names []string) {
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", module).Output()
	must(t, err)
	top := strings.TrimSpace(string(out))
	must(t, filepath.WalkDir(top, func(path string, _ os.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil || file.Name.Name == "main" {
			return err
		}
		add := func(idents ...*ast.Ident) {
			for _, ident := range idents {
				if ident.IsExported() {
					names = append(names, strings.TrimPrefix(filepath.Dir(path), top)+" "+file.Name.Name+"."+ident.Name)
				}
			}
		}
		ast.Inspect(file, func(node ast.Node) bool {
			switch node := node.(type) {
			case *ast.FuncDecl:
				if node.Recv == nil {
					add(node.Name)
				}
			case *ast.TypeSpec:
				add(node.Name)
			case *ast.ValueSpec:
				add(node.Names...)
			default:
				return true
			}
			return false
		})
		return nil
	}))
	slices.Sort(names)
	return names
}

// The original itself compiles with the replacement's packages logger and strategies, and so checks their signatures.
func TestTheReplacementHasTheNamesOfTheOriginal(t *testing.T) {
	theirs, ours := exportedNames(t, "example.org/original"), exportedNames(t, "github.com/picodata/picodata-go")
	if len(theirs) < 20 || !slices.Equal(theirs, ours) {
		t.Errorf("original: %q\nreplacement: %q", theirs, ours)
	}
	signatures := func(pool any, functions ...any) (all []string) {
		for i, kind := 0, reflect.TypeOf(pool); i < kind.NumMethod(); i++ {
			all = append(all, fmt.Sprint(kind.Method(i).Name, kind.Method(i).Type))
		}
		for _, function := range functions {
			all = append(all, reflect.TypeOf(function).String())
		}
		return all
	}
	theirs = signatures(new(original.Pool), original.New, original.NewWithConfig, original.ParseConfig, original.WithBalanceStrategy,
		original.WithDisableTopologyManaging, original.WithLogLevel, original.WithLogger, original.WithMaxConnPerInstance,
		original.WithServiceConnString)
	ours = signatures(new(replacement.Pool), replacement.New, replacement.NewWithConfig, replacement.ParseConfig, replacement.WithBalanceStrategy,
		replacement.WithDisableTopologyManaging, replacement.WithLogLevel, replacement.WithLogger, replacement.WithMaxConnPerInstance,
		replacement.WithServiceConnString)
	if !slices.Equal(theirs, ours) {
		t.Errorf("original: %q\nreplacement: %q", theirs, ours)
	}
}
