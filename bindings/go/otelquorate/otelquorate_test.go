package otelquorate_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand"
	"net"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/bindings/go/dqlite/app"
	"github.com/quorate/quorate/bindings/go/internal/testcluster"
	"github.com/quorate/quorate/bindings/go/otelquorate"
	"github.com/quorate/quorate/bindings/go/picodata"
	"github.com/quorate/quorate/bindings/go/quorate"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	semconv "go.opentelemetry.io/otel/semconv/v1.37.0"
	"go.opentelemetry.io/otel/trace"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

type tracing struct {
	exporter *tracetest.InMemoryExporter
	provider *sdk.TracerProvider
}

func newTracing() tracing {
	exporter := tracetest.NewInMemoryExporter()
	return tracing{exporter, sdk.NewTracerProvider(sdk.WithSyncer(exporter))}
}

func (tr tracing) hook() quorate.StatementHook {
	return otelquorate.Hook(otelquorate.WithTracerProvider(tr.provider))
}

func (tr tracing) open(t *testing.T, url string) *sql.DB {
	connector := must(quorate.NewConnector(url))
	must(0, connector.SetStatementHook(tr.hook()))
	db := sql.OpenDB(connector)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

// start returns a context with a span of its own, which nothing can cancel.
func (tr tracing) start() context.Context {
	ctx, _ := tr.provider.Tracer("test").Start(context.Background(), "parent")
	return ctx
}

func (tr tracing) children(ctx context.Context) (spans []tracetest.SpanStub) {
	for _, span := range tr.exporter.GetSpans() {
		if span.Parent.Equal(trace.SpanContextFromContext(ctx)) {
			spans = append(spans, span)
		}
	}
	return spans
}

func (tr tracing) expect(t *testing.T, ctx context.Context, names ...string) []tracetest.SpanStub {
	t.Helper()
	var found []string
	spans := tr.children(ctx)
	for _, span := range spans {
		found = append(found, span.Name)
	}
	if !reflect.DeepEqual(found, names) {
		t.Fatalf("the children are %q, not %q", found, names)
	}
	return spans
}

func value(attributes []attribute.KeyValue, key attribute.Key) attribute.Value {
	set := attribute.NewSet(attributes...)
	found, _ := set.Value(key)
	return found
}

func server(attributes []attribute.KeyValue) string {
	return net.JoinHostPort(value(attributes, semconv.ServerAddressKey).String(), value(attributes, semconv.ServerPortKey).String())
}

func TestAWriteThroughAFailover(t *testing.T) {
	cluster, tr := testcluster.Dqlite(t), newTracing()
	db := tr.open(t, cluster.URL+"?exactly_once=on&timeout=60s&acquire_timeout=60s")
	must(db.Exec("CREATE TABLE fruit (name TEXT, n INT)"))
	conn := must(db.Conn(context.Background()))
	defer conn.Close()
	leader := cluster.Order(t, "leader")
	old := cluster.Order(t, "address "+leader)
	cluster.Order(t, "kill "+leader)

	ctx := tr.start()
	must(conn.ExecContext(ctx, "INSERT INTO fruit VALUES ('apple', ?)", 3))
	span := tr.expect(t, ctx, "INSERT fruit")[0]
	if len(span.Events) == 0 || server(span.Events[0].Attributes) != old || server(span.Attributes) == old ||
		value(span.Attributes, "quorate.retries").AsInt64() < 1 || span.Status.Code != codes.Unset ||
		span.Events[0].Time.Before(span.StartTime) || span.Events[0].Time.After(span.EndTime) {
		t.Errorf("after the end of %s: %+v", old, span)
	}
}

func TestAnAppTakesTheHook(t *testing.T) {
	tr := newTracing()
	// On 127.0.0.1, another test may take the port before the node does.
	listener := must(net.Listen("tcp", fmt.Sprintf("127.%d.%d.1:0", 1+rand.Intn(250), rand.Intn(250))))
	address := listener.Addr().String()
	must(0, listener.Close())
	node := must(app.New(t.TempDir(), app.WithAddress(address), app.WithStatementHook(tr.hook())))
	defer node.Close()
	ctx := tr.start()
	must(0, node.Ready(ctx))
	db := must(node.Open(context.Background(), "app"))
	defer db.Close()
	must(db.ExecContext(ctx, "CREATE TABLE fruit (name TEXT)"))
	tr.expect(t, ctx, "CREATE TABLE")
}

func TestSpans(t *testing.T) {
	url := testcluster.Single(t, "picodata").URL
	t.Run("have the standard attributes and no values", func(t *testing.T) { attributes(t, url) })
	t.Run("are children of their calls", func(t *testing.T) { parents(t, url) })
	t.Run("of a pool have its waits", func(t *testing.T) { waits(t, url) })
}

func attributes(t *testing.T, url string) {
	tr := newTracing()
	db, ctx := tr.open(t, url), tr.start()
	before := time.Now()
	_, err := db.ExecContext(ctx, "SELECT 'secret', $1::text::int FROM pg_class -- secret", "secret")
	span := tr.expect(t, ctx, "SELECT pg_class")[0]
	for _, wanted := range []attribute.KeyValue{
		semconv.DBSystemNamePostgreSQL, semconv.DBNamespace("postgres"), semconv.DBOperationName("SELECT"),
		semconv.DBQuerySummary("SELECT pg_class"), semconv.DBQueryText("SELECT ?, $1::text::int FROM pg_class"),
		semconv.DBResponseStatusCode("22P02"), semconv.ErrorTypeKey.String("22P02"), semconv.DBResponseReturnedRows(0),
		attribute.String("quorate.outcome", "rejected"),
	} {
		if got := value(span.Attributes, wanted.Key); got != wanted.Value {
			t.Errorf("%s is %q, not %q", wanted.Key, got.String(), wanted.Value.String())
		}
	}
	if !strings.Contains(url, server(span.Attributes)) || span.SpanKind != trace.SpanKindClient || span.Status.Code != codes.Error ||
		span.StartTime.Before(before.Add(-time.Second)) || !span.EndTime.After(span.StartTime) {
		t.Errorf("%+v", span)
	}
	if !strings.Contains(fmt.Sprint(err), "secret") || strings.Contains(fmt.Sprint(span.Attributes, span.Status), "secret") {
		t.Errorf("only the error may have the value: %v, %+v", err, span)
	}

	ctx = tr.start()
	must(tr.open(t, url+"?report_values=on").ExecContext(ctx, "SELECT $1::int", 7))
	wanted := semconv.DBQueryParameter("0", "7")
	if span := tr.expect(t, ctx, "SELECT")[0]; value(span.Attributes, wanted.Key) != wanted.Value {
		t.Errorf("%+v", span)
	}
}

func parents(t *testing.T, url string) {
	tr := newTracing()
	db := tr.open(t, url)

	// The rows end during the call of another parent.
	outer, reader, writer := tr.start(), tr.start(), tr.start()
	tx := must(db.BeginTx(outer, nil))
	rows := must(tx.QueryContext(reader, "SELECT * FROM generate_series(1, 100000)"))
	must(tx.ExecContext(writer, "CREATE TABLE item (n int)"))
	must(0, rows.Close())
	must(0, tx.Commit())
	tr.expect(t, outer, "BEGIN", "COMMIT")
	tr.expect(t, writer, "CREATE TABLE")
	span := tr.expect(t, reader, "SELECT generate_series")[0]
	if rows := value(span.Attributes, semconv.DBResponseReturnedRowsKey).AsInt64(); rows != 100000 {
		t.Errorf("%d rows", rows)
	}

	ctx, cancel := context.WithCancel(tr.start())
	must(must(db.BeginTx(ctx, nil)).ExecContext(ctx, "DELETE FROM item"))
	cancel()
	testcluster.Eventually(t, "the rollback", func() bool { return len(tr.children(ctx)) == 3 })
	tr.expect(t, ctx, "BEGIN", "DELETE item", "ROLLBACK")

	// Calls that run at once wait in Go's poller.
	var all sync.WaitGroup
	contexts := make([]context.Context, 8)
	for i := range contexts {
		contexts[i] = tr.start()
		all.Add(1)
		go func() {
			defer all.Done()
			for range 3 {
				must(db.ExecContext(contexts[i], "SELECT FROM pg_sleep(0.01) AS t"+strconv.Itoa(i)))
			}
		}()
	}
	all.Wait()
	for i, ctx := range contexts {
		for _, span := range tr.expect(t, ctx, "SELECT pg_sleep", "SELECT pg_sleep", "SELECT pg_sleep") {
			text := value(span.Attributes, semconv.DBQueryTextKey).AsString()
			if !strings.HasSuffix(text, strconv.Itoa(i)) || span.EndTime.Sub(span.StartTime) < 10*time.Millisecond {
				t.Errorf("of goroutine %d: %+v", i, span)
			}
		}
	}
}

func waits(t *testing.T, url string) {
	tr := newTracing()
	pool := must(picodata.New(context.Background(), url, picodata.WithStatementHook(tr.hook()),
		picodata.WithMaxConnPerInstance(1), picodata.WithDisableTopologyManaging()))
	defer pool.Close()
	held := must(pool.Acquire(context.Background()))
	patient, done := tr.start(), make(chan struct{})
	go func() {
		must(pool.Exec(patient, "SELECT 1"))
		close(done)
	}()
	testcluster.Eventually(t, "a waiter", func() bool { return testcluster.Waiting("capi.(*queue).wait") == 1 })
	const limit = 200 * time.Millisecond
	hasty, cancel := context.WithTimeout(tr.start(), limit)
	defer cancel()
	if _, err := pool.Exec(hasty, "SELECT 1"); err == nil {
		t.Fatal("a second connection")
	}
	held.Release()
	<-done
	span := tr.expect(t, patient, "SELECT")[0]
	if value(span.Attributes, "quorate.wait").AsFloat64() < limit.Seconds() || span.EndTime.Sub(span.StartTime) < limit {
		t.Errorf("%+v", span)
	}
	if span = tr.expect(t, hasty, "SELECT")[0]; value(span.Attributes, "quorate.outcome").AsString() != "not_sent" {
		t.Errorf("%+v", span)
	}

	ctx, refused := tr.start(), errors.New("refused")
	err := pool.Transaction(ctx, func(conn *picodata.Conn) error {
		batch := &picodata.Batch{}
		batch.Queue("SELECT 1")
		batch.Queue("VALUES (1)")
		must(0, conn.SendBatch(ctx, batch).Close())
		return refused
	})
	if !errors.Is(err, refused) {
		t.Error(err)
	}
	tr.expect(t, ctx, "BEGIN", "SELECT", "VALUES", "ROLLBACK")
}
