// Package otelquorate creates an OpenTelemetry span for each statement:
//
//	connector, err := quorate.NewConnector(url)
//	err = connector.SetStatementHook(otelquorate.Hook())
//	db := sql.OpenDB(connector)
//
// The packages picodata, dqlite and dqlite/app accept the hook through their WithStatementHook option. Each span is a client
// span with the standard database attributes, and is a child of the span in the call's context.
package otelquorate

import (
	"context"

	"github.com/quorate/quorate/bindings/go/quorate"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
)

// ScopeName is the name of the instrumentation scope.
const ScopeName = "github.com/quorate/quorate/bindings/go/otelquorate"

// Option configures a Hook.
type Option func(*options)

type options struct {
	provider   trace.TracerProvider
	attributes []attribute.KeyValue
}

// WithTracerProvider sets the tracer provider. By default, or if it is nil, the global provider is used.
func WithTracerProvider(provider trace.TracerProvider) Option {
	return func(o *options) { o.provider = provider }
}

// WithAttributes adds attributes to each span.
func WithAttributes(attributes ...attribute.KeyValue) Option {
	return func(o *options) { o.attributes = append(o.attributes, attributes...) }
}

// Hook returns a statement hook that creates spans.
func Hook(opts ...Option) quorate.StatementHook {
	var o options
	for _, opt := range opts {
		opt(&o)
	}
	if o.provider == nil {
		o.provider = otel.GetTracerProvider()
	}
	tracer := o.provider.Tracer(ScopeName)
	return func(ctx context.Context, report *quorate.Report) {
		described := report.Span()
		_, span := tracer.Start(ctx, described.Name, trace.WithSpanKind(trace.SpanKindClient),
			trace.WithTimestamp(report.Started), trace.WithAttributes(append(convert(described.Attributes), o.attributes...)...))
		for _, event := range described.Events {
			span.AddEvent(event.Name, trace.WithTimestamp(event.Time), trace.WithAttributes(convert(event.Attributes)...))
		}
		if report.Err != nil {
			span.SetStatus(codes.Error, described.Error)
		}
		span.End(trace.WithTimestamp(report.Started.Add(report.Duration)))
	}
}

func convert(values []quorate.NamedValue) []attribute.KeyValue {
	attributes := make([]attribute.KeyValue, 0, len(values))
	for _, one := range values {
		switch value := one.Value.(type) {
		case string:
			attributes = append(attributes, attribute.String(one.Name, value))
		case int64:
			attributes = append(attributes, attribute.Int64(one.Name, value))
		case float64:
			attributes = append(attributes, attribute.Float64(one.Name, value))
		case bool:
			attributes = append(attributes, attribute.Bool(one.Name, value))
		}
	}
	return attributes
}
