package capi

// #include "shim.h"
import "C"

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"unsafe"
)

// Kind is the kind of a failure. The numbers are those of quorate_status in quorate.h.
type Kind int32

// The kinds of errors.
const (
	KindConfig         Kind = C.QUORATE_STATUS_CONFIG
	KindMisuse         Kind = C.QUORATE_STATUS_MISUSE
	KindConversion     Kind = C.QUORATE_STATUS_CONVERSION
	KindNoRows         Kind = C.QUORATE_STATUS_NO_ROWS
	KindClosed         Kind = C.QUORATE_STATUS_CLOSED
	KindTimeout        Kind = C.QUORATE_STATUS_TIMEOUT
	KindPoolTimeout    Kind = C.QUORATE_STATUS_POOL_TIMEOUT
	KindCancelled      Kind = C.QUORATE_STATUS_CANCELLED
	KindConnect        Kind = C.QUORATE_STATUS_CONNECT
	KindTLS            Kind = C.QUORATE_STATUS_TLS
	KindAuthentication Kind = C.QUORATE_STATUS_AUTHENTICATION
	KindNoLeader       Kind = C.QUORATE_STATUS_NO_LEADER
	KindNotLeader      Kind = C.QUORATE_STATUS_NOT_LEADER
	KindDisconnected   Kind = C.QUORATE_STATUS_DISCONNECTED
	KindProtocol       Kind = C.QUORATE_STATUS_PROTOCOL
	KindBusy           Kind = C.QUORATE_STATUS_BUSY
	KindConstraint     Kind = C.QUORATE_STATUS_CONSTRAINT
	KindDatabase       Kind = C.QUORATE_STATUS_DATABASE
	KindUnsupported    Kind = C.QUORATE_STATUS_UNSUPPORTED
	KindStore          Kind = C.QUORATE_STATUS_STORE
	KindNode           Kind = C.QUORATE_STATUS_NODE
	KindForked         Kind = C.QUORATE_STATUS_FORKED
	KindInternal       Kind = C.QUORATE_STATUS_INTERNAL
)

// Outcome tells what became of the statement that failed.
type Outcome int32

const (
	// NotSent means that the statement was never sent completely, so no server can have run it.
	NotSent Outcome = C.QUORATE_OUTCOME_NOT_SENT
	// Rejected means that a server reported that it did not apply the statement.
	Rejected Outcome = C.QUORATE_OUTCOME_REJECTED
	// Unknown means that the statement may have been applied. Running it again may apply it twice.
	Unknown Outcome = C.QUORATE_OUTCOME_UNKNOWN
)

// String returns the name of the outcome.
func (o Outcome) String() string {
	switch o {
	case NotSent:
		return "not sent"
	case Rejected:
		return "rejected"
	}
	return "unknown"
}

// Failure is an error as the library reports it. Programs see the error that Publish makes from it.
type Failure struct {
	Kind      Kind
	Outcome   Outcome
	Code      int32
	HasCode   bool
	SQLState  string
	Node      string
	Message   string
	Retryable bool
	Token     string
	Rows      []RowRange
	// CodeMessage is the message that came with Code, without what the library has added.
	CodeMessage string
	// Fields are the other fields of an error from PostgreSQL.
	Fields Fields
	Causes []FailureOf
	// Text is the whole error in one line, without the error of the context.
	Text string
	// Ended is the error of the context, if that ended the call.
	Ended error
}

// Fields are the fields of PostgreSQL's ErrorResponse. A field is empty, or 0, if the server does not send it.
type Fields struct {
	Detail           string
	Hint             string
	Severity         string
	Position         int32
	InternalPosition int32
	InternalQuery    string
	Where            string
	SchemaName       string
	TableName        string
	ColumnName       string
	DataTypeName     string
	ConstraintName   string
	File             string
	Line             int32
	Routine          string
}

// FailureOf is the error of one node.
type FailureOf struct {
	Node    string
	Failure *Failure
}

// Error returns the whole error in one line.
func (f *Failure) Error() string { return f.Text }

// Publish makes the error that programs see. It is set by package quorate, which has the type of that error and is
// imported by every package that programs import.
var Publish = func(f *Failure) error { return f }

// WithOutcome returns err with the outcome of a statement that has run before err arose, and not retryable. An unknown
// outcome stays. It is set like Publish.
var WithOutcome = func(err error, _ Outcome) error { return err }

// AsBadConn returns err so that it matches driver.ErrBadConn and has its text, if the leader or the connection was lost and
// nothing was applied. It returns other errors as they are. It is set like Publish.
var AsBadConn = func(err error) error { return err }

// ErrNoLeader matches errors, with errors.Is, if no node of a cluster is the leader or no leader could be reached.
var ErrNoLeader = errors.New("no available leader")

// ErrNoRows matches errors, with errors.Is, if a query returned no row but one was requested.
var ErrNoRows = errors.New("no rows in result set")

// Errorf returns an error that the binding itself detects, before anything is sent.
func Errorf(kind Kind, format string, args ...interface{}) error {
	return Publish(unsent(kind, fmt.Sprintf(format, args...)))
}

// unsent returns the failure of a call that has sent nothing. The library knows which kinds are retryable then.
func unsent(kind Kind, message string) *Failure {
	return &Failure{Kind: kind, Message: message, Text: message, Retryable: bool(C.quorate_status_is_transient(C.int32_t(kind)))}
}

// failed returns the error of a call that is bounded by ctx, and frees the library's error object.
func failed(ctx context.Context, status C.quorate_status, native *C.quorate_error) error {
	if status == C.QUORATE_STATUS_OK {
		return nil
	}
	if native == nil {
		// It is not known how far the call came.
		return WithOutcome(Errorf(Kind(status), "status %d, and out of memory for the error's details", int32(status)), Unknown)
	}
	defer C.quorate_error_free(native)
	failure := newFailure(native)
	if failure.Kind.ends() {
		failure.Ended = ended(ctx)
	}
	return Publish(failure)
}

// ends reports whether a call whose time is up may fail with an error of this kind. If no node could be reached in
// that time, the error says why.
func (k Kind) ends() bool {
	switch k {
	case KindCancelled, KindTimeout, KindPoolTimeout, KindNoLeader, KindConnect:
		return true
	}
	return false
}

// unbounded is the context of calls that are not bounded by one.
var unbounded = context.Background()

// call calls the library and returns its error. ctx is the context that bounds the call. owner is kept alive until
// the call has returned, because its finalizer frees objects that the call uses.
func call(ctx context.Context, owner interface{}, f func(native **C.quorate_error) C.quorate_status) error {
	var native *C.quorate_error
	status := f(&native)
	runtime.KeepAlive(owner)
	return failed(ctx, status, native)
}

// goTerms replaces names of the C interface in the library's own messages with what a Go program calls instead.
var goTerms = strings.NewReplacer(
	"use last_insert_id", "use LastInsertId of its sql.Result",
	"run several with quorate_pool_exec, or in a batch", "run several with Exec",
	"; run several in a batch", "; run them one by one",
	"check out a connection, and listen and wait on that", "keep one, as quorate.Listen does",
	"with quorate_connection_copy", "with quorate.CopyIn, CopyOut or CopyFrom",
	"insert rows with a batch", "insert rows with quorate.ExecMany",
)

func newFailure(native *C.quorate_error) *Failure {
	err := &Failure{
		Kind:      Kind(C.quorate_error_status(native)),
		Outcome:   Outcome(C.quorate_error_outcome(native)),
		Retryable: bool(C.quorate_error_is_retryable(native)),
	}
	var code C.int32_t
	err.HasCode = bool(C.quorate_error_code(native, &code))
	err.Code = int32(code)
	var length C.size_t
	text := func(pointer *C.char) string { return goString(pointer, length) }
	err.Text = text(C.quorate_error_text(native, &length))
	err.Message = text(C.quorate_error_message(native, &length))
	err.CodeMessage = text(C.quorate_error_code_message(native, &length))
	err.SQLState = text(C.quorate_error_sqlstate(native, &length))
	if err.SQLState == "" && !err.HasCode {
		// The message of an error with a code comes from the server and stays as it is.
		err.Text, err.Message = goTerms.Replace(err.Text), goTerms.Replace(err.Message)
	}
	err.Token = text(C.quorate_error_token(native, &length))
	err.Rows = rowRanges(native)
	err.Node = text(C.quorate_error_node(native, &length))
	err.Fields.Detail = text(C.quorate_error_detail(native, &length))
	if err.SQLState != "" {
		err.Fields.read(native)
	}
	for index := C.size_t(0); index < C.quorate_error_causes(native); index++ {
		node := text(C.quorate_error_cause_node(native, index, &length))
		if cause := C.quorate_error_cause(native, index); cause != nil {
			err.Causes = append(err.Causes, FailureOf{Node: node, Failure: newFailure(cause)})
		}
	}
	return err
}

func (f *Fields) read(native *C.quorate_error) {
	var length C.size_t
	text := func(pointer *C.char) string { return goString(pointer, length) }
	field := func(field C.int32_t) string { return text(C.quorate_error_field(native, field, &length)) }
	number := func(text string) int32 {
		number, _ := strconv.ParseInt(text, 10, 32)
		return int32(number)
	}
	f.Hint = text(C.quorate_error_hint(native, &length))
	f.Severity = field(C.QUORATE_FIELD_SEVERITY)
	f.Position = number(field(C.QUORATE_FIELD_POSITION))
	f.InternalPosition = number(field(C.QUORATE_FIELD_INTERNAL_POSITION))
	f.InternalQuery = field(C.QUORATE_FIELD_INTERNAL_QUERY)
	f.Where = field(C.QUORATE_FIELD_WHERE)
	f.SchemaName = field(C.QUORATE_FIELD_SCHEMA)
	f.TableName = field(C.QUORATE_FIELD_TABLE)
	f.ColumnName = field(C.QUORATE_FIELD_COLUMN)
	f.DataTypeName = field(C.QUORATE_FIELD_DATA_TYPE)
	f.ConstraintName = field(C.QUORATE_FIELD_CONSTRAINT)
	f.File = field(C.QUORATE_FIELD_FILE)
	f.Line = number(field(C.QUORATE_FIELD_LINE))
	f.Routine = field(C.QUORATE_FIELD_ROUTINE)
}

func goString(pointer *C.char, length C.size_t) string {
	if pointer == nil {
		return ""
	}
	return string(goBytes(unsafe.Pointer(pointer), length))
}

// goBytes returns bytes of the library without copying them.
func goBytes(pointer unsafe.Pointer, length C.size_t) []byte {
	if pointer == nil || length == 0 {
		return nil
	}
	return unsafe.Slice((*byte)(pointer), int(length))
}

// String returns the name of the kind.
func (k Kind) String() string {
	names := [...]string{"ok", "config", "misuse", "conversion", "no rows", "closed", "timeout", "pool timeout",
		"cancelled", "connect", "tls", "authentication", "no leader", "not leader", "disconnected", "protocol", "busy",
		"constraint", "database", "unsupported", "store", "node", "forked", "internal"}
	if k >= 0 && int(k) < len(names) {
		return names[k]
	}
	return strings.TrimSpace(fmt.Sprintf("status %d", int32(k)))
}
