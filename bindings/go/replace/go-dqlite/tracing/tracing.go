// Package tracing lets a program measure statements. It is quorate's replacement for go-dqlite's package.
package tracing

import (
	"context"

	"github.com/quorate/quorate/bindings/go/dqlite/tracing"
)

// Tracer starts spans. It must be safe for concurrent use.
type Tracer = tracing.Tracer

// Span is one measured operation.
type Span = tracing.Span

// tracerKey is the context key of the tracer. With the key of quorate's package, each statement would have two spans.
type tracerKey struct{}

// WithTracer returns a context in which each statement that is prepared or run is one span of tracer.
func WithTracer(ctx context.Context, tracer Tracer) context.Context {
	return context.WithValue(ctx, tracerKey{}, tracer)
}

// Start starts a span with the tracer of ctx. If there is none, the span does nothing.
func Start(ctx context.Context, name, query string) (context.Context, Span) {
	if tracer, ok := ctx.Value(tracerKey{}).(Tracer); ok {
		return tracer.Start(ctx, name, query)
	}
	return ctx, nothing{}
}

type nothing struct{}

func (nothing) End() {}
