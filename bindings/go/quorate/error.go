package quorate

import (
	"database/sql/driver"
	"encoding/json"

	"github.com/quorate/quorate/bindings/go/internal/capi"
)

// Error describes a failure: its kind, the outcome of the statement, and the node that reported it. Use errors.As to
// get it from a returned error.
//
// errors.Is(err, context.Canceled) and errors.Is(err, context.DeadlineExceeded) report whether the context ended the call.
// errors.Is(err, driver.ErrBadConn) reports whether the connection is no longer usable and the statement was not sent. In
// the packages for dqlite, it is also true for a transaction that lost its leader before anything was applied.
//
// Error handling written for other drivers also works: errors.As fills a *pgconn.PgError, a *pq.Error, a sqlite3.Error, and
// any interface with a method SQLState. pgconn.Timeout and pgconn.SafeToRetry work.
type Error struct {
	Kind    Kind
	Outcome Outcome
	// Code is the server's numeric error code. With dqlite it is SQLite's extended result code, such as 2067 for a
	// duplicate key. HasCode reports whether there is one.
	Code    int32
	HasCode bool
	// SQLState is the five-character SQLSTATE code. It is empty if the server sent none.
	SQLState string
	// Node is the address of the node that was contacted.
	Node string
	// Message is one sentence that describes the failure.
	Message string

	// The following fields hold what else PostgreSQL reports about the error, with the names of pgx's PgError. A
	// field is empty, or 0, if the server does not send it. Picodata sends only the severity; Detail is then the
	// whole message, of which Message is the innermost sentence. dqlite sends none of them. Only Message is part of
	// the error's text; some of the other fields may hold values from rows.

	Detail string
	Hint   string
	// Severity is ERROR, FATAL or PANIC.
	Severity string
	// Position is the position of the error in the statement: a 1-based character index into the SQL string that the
	// application passed.
	Position int32
	// InternalQuery is an internally generated statement, such as one inside a function. InternalPosition is the
	// position of the error in it.
	InternalPosition int32
	InternalQuery    string
	// Where describes what the server was doing, innermost first, one entry per line.
	Where          string
	SchemaName     string
	TableName      string
	ColumnName     string
	DataTypeName   string
	ConstraintName string
	// File, Line and Routine are the place in the server's source code that reported the error.
	File    string
	Line    int32
	Routine string

	// Causes are the errors of the individual nodes, if several were tried.
	Causes []Cause
	// Retryable reports whether the same call can safely be retried: the statement cannot be applied twice, and the
	// next attempt may succeed.
	Retryable bool
	// Token is set for a write whose outcome is Unknown, if the option exactly_once is on. You can store it, and pass it
	// to Settle to find out whether the write was applied.
	Token string `json:",omitempty"`
	// RowOutcomes says, after ExecMany on Picodata, which rows were written, which were not, and which may have been.
	// It is nil if Outcome applies to all rows.
	RowOutcomes RowOutcomes `json:",omitempty"`

	text        string
	codeMessage string
	ended       error
	// isBadConn makes an error match driver.ErrBadConn although its statement was sent.
	isBadConn bool
}

// Cause is the error of one node, if several were tried.
type Cause struct {
	Node string
	Err  *Error
}

func init() {
	capi.Publish = func(f *capi.Failure) error { return newError(f) }
}

func newError(f *capi.Failure) *Error {
	e := &Error{
		Kind:             Kind(f.Kind),
		Outcome:          Outcome(f.Outcome),
		Code:             f.Code,
		HasCode:          f.HasCode,
		SQLState:         f.SQLState,
		Node:             f.Node,
		Message:          f.Message,
		Detail:           f.Fields.Detail,
		Hint:             f.Fields.Hint,
		Severity:         f.Fields.Severity,
		Position:         f.Fields.Position,
		InternalPosition: f.Fields.InternalPosition,
		InternalQuery:    f.Fields.InternalQuery,
		Where:            f.Fields.Where,
		SchemaName:       f.Fields.SchemaName,
		TableName:        f.Fields.TableName,
		ColumnName:       f.Fields.ColumnName,
		DataTypeName:     f.Fields.DataTypeName,
		ConstraintName:   f.Fields.ConstraintName,
		File:             f.Fields.File,
		Line:             f.Fields.Line,
		Routine:          f.Fields.Routine,
		Retryable:        f.Retryable,
		Token:            f.Token,
		RowOutcomes:      newRowOutcomes(f.Rows),
		text:             f.Text,
		codeMessage:      f.CodeMessage,
		ended:            f.Ended,
	}
	for _, cause := range f.Causes {
		e.Causes = append(e.Causes, Cause{Node: cause.Node, Err: newError(cause.Failure)})
	}
	return e
}

// Error returns the whole error in one line.
func (e *Error) Error() string {
	if e.ended != nil {
		return e.text + ": " + e.ended.Error()
	}
	return e.text
}

// CodeMessage returns the message that came with Code, such as SQLite's, without the context and the advice that Message may
// have. Without a code, it returns Message.
func (e *Error) CodeMessage() string {
	if e.codeMessage == "" {
		return e.Message
	}
	return e.codeMessage
}

// Unwrap returns the context's error, if the call failed because its context was done.
func (e *Error) Unwrap() error { return e.ended }

// Is reports whether the error matches target. It matches driver.ErrBadConn, which makes database/sql retry the
// statement on another connection, only if the statement cannot be applied twice that way.
func (e *Error) Is(target error) bool {
	switch target {
	case driver.ErrBadConn:
		return e.isBadConn || e.Outcome == NotSent && (e.Kind == KindDisconnected || e.Kind == KindNotLeader || e.Kind == KindClosed)
	case capi.ErrNoLeader:
		return e.Kind == KindNoLeader
	case capi.ErrNoRows:
		return e.Kind == KindNoRows
	}
	return false
}

// MarshalJSON encodes the error's fields as JSON, along with the fields that GORM looks for: Code is the SQLSTATE if
// there is one, and otherwise ExtendedCode is SQLite's code.
func (e *Error) MarshalJSON() ([]byte, error) {
	type fields Error
	if e.SQLState != "" {
		return json.Marshal(struct {
			*fields
			Code string
		}{(*fields)(e), e.SQLState})
	}
	return json.Marshal(struct {
		*fields
		ExtendedCode int32
	}{(*fields)(e), e.Code})
}
