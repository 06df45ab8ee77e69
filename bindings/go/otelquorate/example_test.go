package otelquorate_test

import (
	"context"
	"database/sql"
	"fmt"
	"log"

	"github.com/quorate/quorate/bindings/go/otelquorate"
	"github.com/quorate/quorate/bindings/go/quorate"
	"go.opentelemetry.io/otel"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
)

func ExampleHook() {
	// A real program exports its spans to a collector.
	exporter := tracetest.NewInMemoryExporter()
	otel.SetTracerProvider(sdk.NewTracerProvider(sdk.WithSyncer(exporter)))

	url := "dqlite://:memory:"
	connector, err := quorate.NewConnector(url)
	if err != nil {
		log.Fatal(err)
	}
	if err := connector.SetStatementHook(otelquorate.Hook()); err != nil {
		log.Fatal(err)
	}
	db := sql.OpenDB(connector)
	defer db.Close()

	var sum int
	if err := db.QueryRowContext(context.Background(), "SELECT 1 + 1").Scan(&sum); err != nil {
		log.Fatal(err)
	}
	for _, span := range exporter.GetSpans() {
		fmt.Println(span.Name)
	}
	// Output: SELECT
}
