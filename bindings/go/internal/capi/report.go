package capi

// #include "shim.h"
import "C"

import (
	"context"
	"time"
	"unsafe"

	"github.com/quorate/quorate/bindings/go/internal/value"
)

// Report describes a finished statement. You may keep it, but Span works only while the hook runs.
type Report struct {
	// SQL is the SQL string, as the application passed it.
	SQL string
	// Args are the parameters, if the option report_values is on. They are not reported for ExecMany.
	Args []NamedValue
	// Sets is the number of sets of parameters: 1, or the rows in one round trip of ExecMany.
	Sets int64
	// Started is when the call began.
	Started time.Time
	// Duration is how long the statement took. A query finishes when its rows have been received or closed.
	Duration time.Duration
	// Wait is the part of Duration spent getting a connection: waiting for a free one, finding the leader and
	// connecting. database/sql gets its connections before a statement begins.
	Wait time.Duration
	// Node is the address of the node or instance of the last attempt. It is empty if that got no connection.
	Node string
	// Retries is the number of times that the statement was retried.
	Retries int
	// RowsReturned is the number of rows that were received.
	RowsReturned int64
	// RowsChanged is the number of rows inserted, updated or deleted. It is -1 after an error, or if the rows or the
	// result were not read far enough to get the count.
	RowsChanged int64
	// Err is a *quorate.Error, with the outcome of the statement, or nil after success.
	Err error
	// Grouped reports whether the write was part of a group commit.
	Grouped bool
	// Settled reports whether the response to the write was lost, and its receipt showed that it was applied.
	Settled bool
	// System is dqlite, picodata or postgresql.
	System string
	// Database is the name of the database.
	Database string

	native *C.quorate_report
}

// NamedValue is a parameter or an attribute.
type NamedValue struct {
	// Name is empty for a parameter that is bound by its position.
	Name string
	// Value is nil, a bool, an int64, a float64, a string, a []byte, a time.Time, or the [16]byte of a UUID.
	Value any
}

// Span holds the data for an OpenTelemetry client span that describes a statement. Its start time and duration are in
// the Report.
type Span struct {
	// Name is the command and the first table, such as "INSERT fruit".
	Name string
	// Attributes are OpenTelemetry's standard attributes, and quorate's own, whose names begin with "quorate.". Each is
	// a bool, an int64, a float64 or a string.
	Attributes []NamedValue
	// Error is the description for the span's error status. It is empty after success.
	Error string
	// Events has one event for each retried attempt. Only the first attempts are recorded.
	Events []SpanEvent
}

// SpanEvent is something that happened during a Span.
type SpanEvent struct {
	Name       string
	Time       time.Time
	Attributes []NamedValue
}

func newReport(ctx context.Context, native *C.quorate_report) *Report {
	report := &Report{
		SQL:          bytesText(native.sql),
		Args:         namedValues(native.params, native.params_len),
		Sets:         int64(native.sets),
		Started:      time.Unix(0, int64(native.started_ns)),
		Duration:     time.Duration(native.duration_ns),
		Wait:         time.Duration(native.wait_ns),
		Node:         bytesText(native.node),
		Retries:      int(native.retries),
		RowsReturned: int64(native.rows_returned),
		RowsChanged:  int64(native.rows_changed),
		Grouped:      bool(native.is_grouped),
		Settled:      bool(native.is_settled),
		System:       bytesText(native.system),
		Database:     bytesText(native.database),
		native:       native,
	}
	if native.error != nil {
		failure := newFailure(native.error)
		if failure.Kind.ends() {
			failure.Ended = ended(ctx)
		}
		report.Err = Publish(failure)
	}
	return report
}

// Span describes the statement as a span. The span contains no SQL literals, parameters or server messages, unless the
// option report_values is on. Only the hook itself may call it: afterwards it returns nil.
func (r *Report) Span() *Span {
	native := C.quorate_report_span(r.native)
	if native == nil {
		return nil
	}
	span := &Span{
		Name:       bytesText(native.name),
		Attributes: namedValues(native.attributes, native.attributes_len),
		Error:      bytesText(native.error),
	}
	if native.events_len > 0 {
		for _, event := range unsafe.Slice(native.events, native.events_len) {
			attributes := namedValues(event.attributes, event.attributes_len)
			span.Events = append(span.Events, SpanEvent{bytesText(event.name), time.Unix(0, int64(event.time_ns)), attributes})
		}
	}
	return span
}

func namedValues(first *C.quorate_value, count C.size_t) []NamedValue {
	if count == 0 {
		return nil
	}
	native, values := unsafe.Slice(first, count), make([]NamedValue, count)
	for i := range native {
		name := goString(native[i].name, C.size_t(native[i].name_length))
		values[i] = NamedValue{name, (*Cell)(unsafe.Pointer(&native[i])).copied()}
	}
	return values
}

// copied returns the value in Go's memory.
func (c *Cell) copied() any {
	var v value.Value
	switch c.decode(&v); v.Kind {
	case value.Bool:
		return v.Int != 0
	case value.Int:
		return v.Int
	case value.Float:
		return v.Float
	case value.Text, value.Decimal, value.JSON:
		return string(v.Bytes)
	case value.Blob:
		return append([]byte{}, v.Bytes...)
	case value.Timestamp:
		return v.Time
	case value.Date:
		return v.Day()
	case value.UUID:
		return v.UUID
	}
	return nil
}
