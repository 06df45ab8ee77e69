package picodata

import (
	"database/sql"
	"fmt"
	"reflect"

	"github.com/quorate/quorate/bindings/go/quorate"
)

// Error describes a failure: its kind, the outcome of the statement, and the instance that reported it. It is the
// Error of package quorate, which defines the names of the kinds and outcomes.
type Error = quorate.Error

// Cause is the error of one instance, if several were tried.
type Cause = quorate.Cause

// ErrNoRows is returned by the Scan of a Row if there is no row. It also matches sql.ErrNoRows and pgx.ErrNoRows with
// errors.Is.
var ErrNoRows error = noRows{}

type noRows struct{}

func (noRows) Error() string { return "no rows in result set" }

func (e noRows) Is(target error) bool {
	return target == sql.ErrNoRows || isOfPgx(reflect.TypeOf(target)) && target.Error() == e.Error()
}

// isOfPgx reports whether a type, or the type that it points to, is one of package pgx, which this module does not import.
func isOfPgx(kind reflect.Type) bool {
	if kind != nil && kind.Kind() == reflect.Ptr {
		kind = kind.Elem()
	}
	return kind != nil && kind.PkgPath() == "github.com/jackc/pgx/v5"
}

// ErrTooManyRows is returned by CollectExactlyOneRow if there is more than one row. It also matches pgx.ErrTooManyRows
// with errors.Is.
var ErrTooManyRows error = tooManyRows{}

type tooManyRows struct{}

func (tooManyRows) Error() string { return "too many rows in result set" }

// Is compares the texts, because pgx's error has no type of its own.
func (e tooManyRows) Is(target error) bool { return target != nil && target.Error() == e.Error() }

// ScanArgError reports a value that does not fit its destination in Scan.
type ScanArgError struct {
	ColumnIndex int
	FieldName   string
	Err         error
}

// Error returns the column and the reason.
func (e ScanArgError) Error() string {
	if e.FieldName == "" {
		return fmt.Sprintf("can't scan into dest[%d]: %v", e.ColumnIndex, e.Err)
	}
	return fmt.Sprintf("can't scan into dest[%d] (col: %s): %v", e.ColumnIndex, e.FieldName, e.Err)
}

// Unwrap returns the reason why the value does not fit.
func (e ScanArgError) Unwrap() error { return e.Err }

// As lets errors.As convert the error to a pgx.ScanArgError.
func (e ScanArgError) As(target any) bool {
	place := reflect.ValueOf(target).Elem()
	if !isOfPgx(place.Type()) || place.Type().Name() != "ScanArgError" {
		return false
	}
	place.FieldByName("ColumnIndex").SetInt(int64(e.ColumnIndex))
	place.FieldByName("Err").Set(reflect.ValueOf(&e.Err).Elem())
	// Only later versions of pgx have this field.
	if name := place.FieldByName("FieldName"); name.IsValid() {
		name.SetString(e.FieldName)
	}
	return true
}

// ParameterError reports a parameter that cannot be sent. Nothing was sent.
type ParameterError struct {
	// Number is the number of the placeholder, counted from 1.
	Number int
	Err    error
}

// Error returns the parameter and the reason.
func (e *ParameterError) Error() string {
	return fmt.Sprintf("parameter $%d: %v", e.Number, e.Err)
}

// Unwrap returns the reason why the parameter cannot be sent.
func (e *ParameterError) Unwrap() error { return e.Err }
