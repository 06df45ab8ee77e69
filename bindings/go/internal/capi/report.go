package capi

// #include "shim.h"
import "C"

import (
	"context"
	"time"
	"unsafe"

	"github.com/quorate/quorate/bindings/go/internal/value"
)

// Report describes a statement that has ended. It may be kept, but Span works only while the hook runs.
type Report struct {
	// SQL is the text, as the program has passed it.
	SQL string
	// Args are the parameters, with the option report_values. There are none for many rows.
	Args []NamedValue
	// Sets is the number of sets of parameters: 1, or the rows in one round trip of ExecMany.
	Sets int64
	// Started is when the call began.
	Started time.Time
	// Duration is the time until the statement had ended, which for a query is when its rows were received or closed.
	Duration time.Duration
	// Wait is the part of Duration that it took to get a connection: to wait for one, to find the leader, to connect.
	// database/sql gets its connections before a statement begins.
	Wait time.Duration
	// Node is the address of the node or instance of the last attempt. It is empty if that got no connection.
	Node string
	// Retries tells how often the statement was retried.
	Retries int
	// RowsReturned is the number of rows that were received.
	RowsReturned int64
	// RowsChanged is the number of rows that were inserted, changed or deleted. It is -1 after an error, and if the rows
	// or the result that would tell were not read.
	RowsChanged int64
	// Err is a *quorate.Error, with the outcome of the statement, or nil after success.
	Err error
	// Grouped reports whether the write ran in a group, which shares a commit.
	Grouped bool
	// Settled reports whether the answer to the write was lost, and its receipt has shown that it was applied.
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

// Span is what an OpenTelemetry span of the kind client says about a statement. Its times are those of the Report.
type Span struct {
	// Name is the command and the first table, such as "INSERT fruit".
	Name string
	// Attributes are the standard ones, and those that begin with "quorate.". Each is a bool, an int64, a float64 or a
	// string.
	Attributes []NamedValue
	// Error is the description of the status error. It is empty after success.
	Error string
	// Events has one for each of the first attempts that were retried.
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

// Span describes the statement as a span. It has no literal, parameter or message of the server, unless the option
// report_values is on. Only the hook itself may call it: afterwards it returns nil.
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
