package quorate

import "github.com/quorate/quorate/bindings/go/internal/capi"

// StatementHook receives the Report of a finished statement, and the context of the call that sent it. It runs
// synchronously, within the call that finishes the statement. Several goroutines may call it at once, and it must not use
// the database. A panic in it is logged.
//
// The module github.com/quorate/quorate/bindings/go/otelquorate provides a hook for OpenTelemetry.
type StatementHook = capi.StatementHook

// Report describes a finished statement: its SQL, Args, Sets, Started, Duration, Wait, Node, Retries, RowsReturned,
// RowsChanged and Err, whether it was Grouped or Settled, and its System and Database. Its method Span describes it for a
// tracer.
type Report = capi.Report

// Span holds the data for an OpenTelemetry span that describes a statement: its Name, Attributes, Error and Events.
type Span = capi.Span

// SpanEvent is something that happened during a Span, with its Name, Time and Attributes.
type SpanEvent = capi.SpanEvent

// NamedValue is the Name and the Value of a parameter or an attribute.
type NamedValue = capi.NamedValue

// SetStatementHook sets the function that gets a report of each statement. It must be called before the first connection
// is made.
func (c *Connector) SetStatementHook(hook StatementHook) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pool != nil {
		return capi.Errorf(capi.KindMisuse, "SetStatementHook must be called before the first connection is made")
	}
	return c.config.SetStatementHook(hook)
}
