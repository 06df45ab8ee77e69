package otelsql

import (
	"context"
	"database/sql"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/XSAM/otelsql"
	"github.com/quorate/quorate/bindings/go/internal/testcluster"
	. "github.com/quorate/quorate/bindings/go/libraries/databases"
	"github.com/quorate/quorate/bindings/go/otelquorate"
	"github.com/quorate/quorate/bindings/go/quorate"
	"go.opentelemetry.io/otel/sdk/trace"
)

// BenchmarkSpans compares the CPU time of a point query with a hook, with the spans of otelquorate, and with those of
// otelsql, to that of a plain one. The variants take turns. The SDK records one span for each query, and exports none.
//
//	go test ./otelsql -run '^$' -bench Spans -benchtime 15x
func BenchmarkSpans(b *testing.B) {
	const queries = 1000
	url, provider := testcluster.Single(b, "dqlite").URL, trace.NewTracerProvider()
	connector := func(hook quorate.StatementHook) *quorate.Connector {
		made, err := quorate.NewConnector(url)
		Must(b, err)
		if hook != nil {
			Must(b, made.SetStatementHook(hook))
		}
		return made
	}
	variants := map[string]*sql.DB{
		"plain":       sql.OpenDB(connector(nil)),
		"empty-hook":  sql.OpenDB(connector(func(context.Context, *quorate.Report) {})),
		"otelquorate": sql.OpenDB(connector(otelquorate.Hook(otelquorate.WithTracerProvider(provider)))),
		"otelsql": otelsql.OpenDB(connector(nil), otelsql.WithTracerProvider(provider),
			otelsql.WithSpanOptions(otelsql.SpanOptions{OmitConnResetSession: true, OmitRows: true})),
	}
	ctx, _ := provider.Tracer("benchmark").Start(context.Background(), "parent")
	times := map[string][]float64{}
	for b.Loop() {
		for name, db := range variants {
			before := cpu(b)
			for i := range queries {
				Must(b, db.QueryRowContext(ctx, "SELECT ?", i).Scan(new(int)))
			}
			times[name] = append(times[name], (cpu(b)-before).Seconds()*1e6/queries)
		}
	}
	for name, db := range variants {
		Must(b, db.Close())
		slices.Sort(times[name])
		b.ReportMetric(times[name][len(times[name])/2], name+"-µs")
	}
}

func cpu(b *testing.B) time.Duration {
	var usage syscall.Rusage
	Must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
