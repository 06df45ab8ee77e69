// Package tracing lets a program measure the statements of the dqlite packages, with the API of go-dqlite's package
// tracing. With a context from WithTracer, each statement that is prepared or run is one span.
package tracing

import (
	"context"

	"github.com/quorate/quorate/bindings/go/internal/cluster"
)

// Tracer starts spans. It must be safe for concurrent use.
type Tracer = cluster.Tracer

// Span is one measured operation.
type Span = cluster.Span

// WithTracer returns a context whose statements are reported to tracer.
func WithTracer(ctx context.Context, tracer Tracer) context.Context {
	return cluster.WithTracer(ctx, tracer)
}

// Start starts a span with the tracer of ctx. If there is none, the span does nothing.
func Start(ctx context.Context, name, query string) (context.Context, Span) {
	if tracer := cluster.TracerOf(ctx); tracer != nil {
		return tracer.Start(ctx, name, query)
	}
	return ctx, nothing{}
}

type nothing struct{}

func (nothing) End() {}
