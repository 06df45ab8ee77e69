package compat

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	original "example.org/original"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	replacement "github.com/picodata/picodata-go"
	"github.com/picodata/picodata-go/logger"
	"github.com/quorate/quorate/bindings/go/internal/testcluster"
	ownlogger "github.com/quorate/quorate/bindings/go/picodata/logger"
	"github.com/quorate/quorate/bindings/go/quorate"
)

// recorder is a tracer of all kinds, and a logger. Like real tracers, it looks at the connection and at the pool.
type recorder struct {
	mu     sync.Mutex
	events []string
}

func (r *recorder) note(ctx context.Context, event ...any) context.Context {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.events = append(r.events, strings.TrimSpace(fmt.Sprintln(event...)))
	return context.WithValue(ctx, r, event[0])
}

func (r *recorder) taken() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	events := r.events
	r.events = nil
	return events
}

func (r *recorder) TraceQueryStart(ctx context.Context, conn *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	return r.note(ctx, "query", data.SQL, data.Args, conn.Config().Host, conn.PgConn() != nil)
}

func (r *recorder) TraceQueryEnd(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryEndData) {
	r.note(ctx, "end of", ctx.Value(r), data.CommandTag, data.Err)
}

func (r *recorder) TraceBatchStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceBatchStartData) context.Context {
	return r.note(ctx, "batch", data.Batch.Len())
}

func (r *recorder) TraceBatchQuery(ctx context.Context, _ *pgx.Conn, data pgx.TraceBatchQueryData) {
	r.note(ctx, "part of", ctx.Value(r), data.SQL, data.Args, data.CommandTag, data.Err)
}

func (r *recorder) TraceBatchEnd(ctx context.Context, _ *pgx.Conn, data pgx.TraceBatchEndData) {
	r.note(ctx, "end of", ctx.Value(r), data.Err)
}

func (r *recorder) TracePrepareStart(ctx context.Context, _ *pgx.Conn, data pgx.TracePrepareStartData) context.Context {
	return r.note(ctx, "prepare", data.SQL)
}

func (r *recorder) TracePrepareEnd(ctx context.Context, _ *pgx.Conn, data pgx.TracePrepareEndData) {
	r.note(ctx, "prepared", data.Err)
}

func (r *recorder) TraceConnectStart(ctx context.Context, data pgx.TraceConnectStartData) context.Context {
	return r.note(ctx, "connect", data.ConnConfig.Host)
}

func (r *recorder) TraceConnectEnd(ctx context.Context, data pgx.TraceConnectEndData) {
	r.note(ctx, "connected", data.Err)
}

func (r *recorder) TraceAcquireStart(ctx context.Context, pool *pgxpool.Pool, _ pgxpool.TraceAcquireStartData) context.Context {
	return r.note(ctx, "acquire", pool.Config().MaxConns)
}

func (r *recorder) TraceAcquireEnd(ctx context.Context, _ *pgxpool.Pool, data pgxpool.TraceAcquireEndData) {
	r.note(ctx, "end of", ctx.Value(r), data.Conn != nil, data.Err)
}

func (r *recorder) TraceRelease(*pgxpool.Pool, pgxpool.TraceReleaseData) {
	r.note(background, "release")
}

func (r *recorder) Log(level logger.LogLevel, msg string, fields ...any) {
	r.note(background, int(level), fmt.Sprintf(msg, fields...))
}

func (r *recorder) SetLevel(level logger.LogLevel) error {
	r.note(background, "level", int(level))
	return nil
}

func tracesLikeTheOriginal(t *testing.T, c *pgxpool.Config, _ reflect.Value) {
	trace := new(recorder)
	c.ConnConfig.Tracer = trace
	traced := func(pool anyPool) string {
		defer pool.Close()
		is(t, slices.Contains(trace.taken(), "connect "+c.ConnConfig.Host), true)
		_, _ = pool.Exec(background, "SELECT $1::int", 1)
		_ = pool.QueryRow(background, "SELECT 1 / $1", 0).Scan(nil)
		seenRows(pool.Query(background, "SELECT nothing"))
		var batch pgx.Batch
		batch.Queue("SELECT $1::int", 2)
		batch.Queue("SELECT 1 / $1", 0)
		batch.Queue("SELECT $1::int", 3)
		_ = pool.SendBatch(background, &batch).Close()
		// When statements are prepared and connections are opened is each driver's own business.
		return strings.Join(slices.DeleteFunc(trace.taken(), func(event string) bool {
			return strings.HasPrefix(event, "prepare") || strings.HasPrefix(event, "connect")
		}), "\n")
	}
	pool, err := original.NewWithConfig(background, c, original.WithDisableTopologyManaging())
	must(t, err)
	theirs := traced(pool)
	is(t, traced(opened(t, c)), theirs)
}

// last is a strategy that always chooses the last instance.
type last struct{ calls atomic.Int32 }

func (l *last) Next(_ *uint64, size uint64) uint64 { l.calls.Add(1); return size - 1 }
func (l *last) Type() string                       { return "last" }

func TestTheOptionsOfTheReplacement(t *testing.T) {
	ports := func(opts ...replacement.PoolOption) int {
		pool := opened(t, configOf(t, server), opts...)
		seen := map[int]bool{}
		for range 12 {
			seen[only[int](t, pool, "SELECT inet_server_port()")] = true
		}
		return len(seen)
	}
	is(t, ports(), 3)
	is(t, ports(replacement.WithDisableTopologyManaging()), 3)
	is(t, ports(replacement.WithServiceConnString(server)), 3)
	strategy := new(last)
	is(t, ports(replacement.WithBalanceStrategy(strategy)), 1)
	is(t, strategy.calls.Load() >= 12, true)
	for _, opt := range []replacement.PoolOption{replacement.WithLogger(nil), replacement.WithBalanceStrategy(nil),
		replacement.WithServiceConnString(""), replacement.WithMaxConnPerInstance(-1)} {
		_, err := replacement.New(background, server, opt)
		is(t, err != nil, true)
	}
}

// picodata-go opens a pool if only the host of the configuration answers.
func TestAPoolOpensWithItsFirstHostAlone(t *testing.T) {
	config := configOf(t, server)
	host := config.ConnConfig.Host
	down := fmt.Sprintf("postgres://app@%s:%d", host, unusedPort(t, host))
	is(t, only[int](t, opened(t, config, replacement.WithServiceConnString(down)), "SELECT 1"), 1)
}

func TestAPoolWorksBehindAMappedPort(t *testing.T) {
	config := configOf(t, server)
	host, dial := config.ConnConfig.Host, config.ConnConfig.DialFunc
	inner := net.JoinHostPort(host, fmt.Sprint(config.ConnConfig.Port))
	config.ConnConfig.Port = 7
	config.ConnConfig.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		if !strings.HasSuffix(address, ":7") {
			return nil, errors.New("only the mapped port can be reached")
		}
		return dial(ctx, network, inner)
	}
	is(t, only[int](t, opened(t, config), "SELECT 1"), 1)
}

// cut is a connection that ends in place of the answer to a request with the word "lost".
type cut struct{ net.Conn }

func (c cut) Write(request []byte) (int, error) {
	if bytes.Contains(request, []byte("lost")) {
		return len(request), c.Conn.(*net.TCPConn).CloseWrite()
	}
	return c.Conn.Write(request)
}

func TestALostConnectionIsAnUnexpectedEOF(t *testing.T) {
	config := configOf(t, server)
	dial := config.ConnConfig.DialFunc
	config.ConnConfig.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		return cut{conn}, err
	}
	pool := opened(t, config)
	_, err := pool.Exec(background, "SELECT $1::text", "lost")
	is(t, errors.Is(err, io.ErrUnexpectedEOF) && !pgconn.SafeToRetry(err), true)
	is(t, errors.Is(pool.QueryRow(background, "SELECT 'lost'").Scan(nil), io.ErrUnexpectedEOF), true)
}

// pgx has read the environment, and the program may have changed what it found there.
func TestTheLibraryDoesNotReadTheEnvironmentAgain(t *testing.T) {
	config := configOf(t, server)
	for name, value := range map[string]string{"PGSSLMODE": "require", "PGAPPNAME": "other", "PGOPTIONS": "-c none=1", "PGDATABASE": "none",
		"PGCHANNELBINDING": "require", "PGREQUIREAUTH": "md5", "PGTARGETSESSIONATTRS": "standby", "PGREQUIRESSL": "1", "PGHOSTADDR": "none"} {
		t.Setenv(name, value)
	}
	is(t, only[string](t, opened(t, config), "SELECT current_setting('application_name')"), "")
}

func TestAClusterThatIsDownIsAnErrorAtOnce(t *testing.T) {
	cluster := testcluster.Standin(t)
	log := new(recorder)
	defer logger.SetDefaultLogger(ownlogger.New())
	pool := opened(t, configOf(t, cluster.URL), replacement.WithLogLevel(logger.LevelDebug), replacement.WithLogger(log))
	is(t, log.taken()[0], "level 4")
	for i := range 3 {
		cluster.Order(t, fmt.Sprint("kill ", i))
	}
	ctx, cancel := context.WithTimeout(background, time.Minute)
	defer cancel()
	err := pool.QueryRow(ctx, "SELECT 1").Scan(nil)
	var own *quorate.Error
	if !errors.As(err, new(*pgconn.ConnectError)) || !pgconn.SafeToRetry(err) || !errors.As(err, &own) || ctx.Err() != nil {
		t.Errorf("%v", err)
	}
	testcluster.Eventually(t, "a message", func() bool { return len(log.taken()) > 0 })
	cluster.Order(t, "restart 1")
	testcluster.Eventually(t, "an answer", func() bool { return pool.QueryRow(ctx, "SELECT 1").Scan(nil) == nil })
}

// Picodata has no transactions: what ran before the error stays.
func TestABatchStopsAtItsFirstErrorOnTheStandIn(t *testing.T) {
	pool := opened(t, configOf(t, testcluster.Standin(t).URL))
	_, err := pool.Exec(background, "CREATE TABLE stops (id INT PRIMARY KEY)")
	must(t, err)
	var batch pgx.Batch
	for _, id := range []int{1, 1, 2} {
		batch.Queue("INSERT INTO stops VALUES ($1)", id)
	}
	_, isOfServer := pool.SendBatch(background, &batch).Close().(*pgconn.PgError)
	is(t, isOfServer, true)
	rows, _ := pool.Query(background, "SELECT id FROM stops")
	ids, err := pgx.CollectRows(rows, pgx.RowTo[int])
	is(t, fmt.Sprint(ids, err), "[1] <nil>")

	_, err = pool.Exec(background, "INSERT INTO stops VALUES ($1)", "three")
	invalid, ok := err.(*pgconn.PgError)
	is(t, ok && invalid.Code == "22P02", true)
}

func TestABatchWaitsForTheSwitchOfAMasterAndStillStopsAtAnError(t *testing.T) {
	cluster := testcluster.Standin(t)
	pool := opened(t, configOf(t, cluster.URL))
	for number, test := range []struct {
		refusals int
		ids      []int
		want     string
	}{{5, []int{1, 2, 3, 4}, "[1 2 3 4] false"}, {5, []int{1, 2, 2, 4}, "[1 2] true"}, {1 << 30, []int{1, 2, 3}, "[1] true"}} {
		table := fmt.Sprint("switched", number)
		_, err := pool.Exec(background, "CREATE TABLE "+table+" (id INT PRIMARY KEY)")
		must(t, err)
		for instance := range 3 {
			cluster.Order(t, fmt.Sprint("switching ", instance, " ", test.refusals, " ", table, " VALUES (2)"))
		}
		var batch pgx.Batch
		for _, id := range test.ids {
			batch.Queue(fmt.Sprintf("INSERT INTO %s VALUES (%d)", table, id))
		}
		failed := pool.SendBatch(background, &batch).Close()
		rows, _ := pool.Query(background, "SELECT id FROM "+table+" ORDER BY id")
		ids, err := pgx.CollectRows(rows, pgx.RowTo[int])
		must(t, err)
		is(t, fmt.Sprint(ids, failed != nil), test.want)
	}
}

func TestTheReplacementFromManyGoroutines(t *testing.T) {
	pool := opened(t, configOf(t, server+"&pool_max_conns=2"))
	var group sync.WaitGroup
	for caller := range 32 {
		group.Add(1)
		go func() {
			defer group.Done()
			for i := range 20 {
				var sum int
				var list []int
				err := pool.QueryRow(background, fmt.Sprintf("SELECT @a + %d, @list::int[]", i%5), pgx.NamedArgs{"a": caller, "list": []int{i}}).Scan(&sum, &list)
				is(t, fmt.Sprint(sum, list, err), fmt.Sprint(caller+i%5, []int{i}, nil))
			}
		}()
	}
	group.Wait()
}

func TestRowsThatHaveArrivedOutliveTheirContext(t *testing.T) {
	pool := opened(t, configOf(t, server))
	for _, wanted := range []int{100, 100, 1_000_000} {
		ctx, cancel := context.WithCancel(background)
		rows, err := pool.Query(ctx, "SELECT generate_series(1, $1::int)", wanted)
		cancel()
		must(t, err)
		count := 0
		for rows.Next() {
			count++
		}
		is(t, count == wanted && rows.Err() == nil, wanted == 100)
		is(t, errors.Is(rows.Err(), context.Canceled), wanted > 100)
	}
}
