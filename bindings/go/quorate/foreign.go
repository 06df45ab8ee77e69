package quorate

import (
	"context"
	"reflect"
	"strconv"
	"strings"
)

// As lets errors.As convert the error to another driver's error type. These types are recognized by name, so their
// packages are not imported.
func (e *Error) As(target interface{}) bool {
	place := reflect.ValueOf(target).Elem()
	if place.Kind() == reflect.Interface {
		return e.asMethods(place)
	}
	kind := place.Type()
	if kind.Kind() == reflect.Ptr {
		kind = kind.Elem()
	}
	values := e.fieldsOf(kind)
	if values == nil {
		return false
	}
	filled := reflect.New(kind)
	for name, value := range values {
		if field := filled.Elem().FieldByName(name); field.CanSet() {
			set(field, value)
		}
	}
	if place.Kind() == reflect.Ptr {
		place.Set(filled)
	} else {
		place.Set(filled.Elem())
	}
	return true
}

// state provides the SQLSTATE as a method, like the errors of pgx and lib/pq. In Error, SQLState is a field.
type state struct{ whole *Error }

func (s state) Error() string    { return s.whole.Error() }
func (s state) SQLState() string { return s.whole.SQLState }
func (s state) Unwrap() error    { return s.whole }

// result provides SQLite's result code as a method, like the error of modernc.org/sqlite.
type result struct{ whole *Error }

func (r result) Error() string { return r.whole.Error() }
func (r result) Code() int     { return int(r.whole.Code) }
func (r result) Unwrap() error { return r.whole }

// sending tells whether a statement was sent, with the method that pgconn.SafeToRetry looks for.
type sending struct{ whole *Error }

func (s sending) SafeToRetry() bool { return s.whole.Outcome == NotSent }

func (e *Error) asMethods(place reflect.Value) bool {
	var answer reflect.Value
	switch {
	case place.Type().NumMethod() == 1 && reflect.TypeOf(sending{}).Implements(place.Type()):
		answer = reflect.ValueOf(sending{e})
	case e.SQLState != "":
		answer = reflect.ValueOf(state{e})
	case e.HasCode:
		answer = reflect.ValueOf(result{e})
	default:
		return false
	}
	if !answer.Type().Implements(place.Type()) {
		return false
	}
	place.Set(answer)
	return true
}

// fieldsOf returns the fields for an error type of another driver, by their names. It returns nil if the type is
// unknown or the error comes from another database.
func (e *Error) fieldsOf(kind reflect.Type) map[string]interface{} {
	in := func(path string) bool { return strings.HasSuffix("/"+kind.PkgPath(), path) }
	switch name := kind.Name(); {
	case e.SQLState != "" && (name == "PgError" && in("/pgconn") || name == "Error" && in("/lib/pq")):
		return map[string]interface{}{
			"Severity":            e.Severity,
			"SeverityUnlocalized": e.Severity,
			"Code":                e.SQLState,
			"Message":             e.Message,
			"Detail":              e.Detail,
			"Hint":                e.Hint,
			"Position":            e.Position,
			"InternalPosition":    e.InternalPosition,
			"InternalQuery":       e.InternalQuery,
			"Where":               e.Where,
			"SchemaName":          e.SchemaName,
			"Schema":              e.SchemaName,
			"TableName":           e.TableName,
			"Table":               e.TableName,
			"ColumnName":          e.ColumnName,
			"Column":              e.ColumnName,
			"DataTypeName":        e.DataTypeName,
			"ConstraintName":      e.ConstraintName,
			"Constraint":          e.ConstraintName,
			"File":                e.File,
			"Line":                e.Line,
			"Routine":             e.Routine,
		}
	case name == "errTimeout" && in("/pgconn") && (e.Kind == KindTimeout || e.ended == context.DeadlineExceeded):
		// pgconn.Timeout only asks whether there is one.
		return map[string]interface{}{}
	case e.HasCode && name == "DriverError" && in("/bindings/go/dqlite"):
		return map[string]interface{}{"Code": e.Code, "Message": e.Message}
	case e.HasCode && name == "Error" && in("/mattn/go-sqlite3"):
		return map[string]interface{}{"Code": e.Code & 0xff, "ExtendedCode": e.Code}
	}
	return nil
}

// set stores a string or a number in field. Like lib/pq, it also stores a number in a string field.
func set(field reflect.Value, value interface{}) {
	switch value := value.(type) {
	case string:
		if field.Kind() == reflect.String {
			field.SetString(value)
		}
	case int32:
		switch {
		case field.CanInt():
			field.SetInt(int64(value))
		case field.Kind() == reflect.String && value != 0:
			field.SetString(strconv.Itoa(int(value)))
		}
	}
}
