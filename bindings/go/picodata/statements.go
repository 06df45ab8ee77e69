package picodata

import (
	"context"
	"database/sql"
	"reflect"

	"github.com/quorate/quorate/bindings/go/internal/capi"
	"github.com/quorate/quorate/bindings/go/internal/scan"
	"github.com/quorate/quorate/bindings/go/internal/value"
)

// place is the object that statements run on: a pool, or a connection that was checked
// out of one.
type place struct {
	on interface {
		Exec(ctx context.Context, sql string, args []value.Value) (capi.Result, error)
		Query(ctx context.Context, sql string, args []value.Value) (*capi.Rows, error)
		SendBatch(ctx context.Context, statements []capi.Statement) (*capi.Results, error)
	}
	// conn is the connection, or nil for a pool.
	conn *Conn
}

func execOn(ctx context.Context, at place, sql string, args []any) (CommandTag, error) {
	sql, params, err := bind(ctx, sql, args)
	if err != nil {
		return CommandTag{}, err
	}
	if readsRows(sql) {
		native, err := at.on.Query(ctx, sql, params)
		if err != nil {
			return CommandTag{}, err
		}
		return counted(newRows(native, sql, at.conn))
	}
	result, err := at.on.Exec(ctx, sql, params)
	if err != nil {
		return CommandTag{}, err
	}
	return newTag(sql, int64(result.RowsAffected)), nil
}

func queryOn(ctx context.Context, at place, sql string, args []any) (Rows, error) {
	sql, params, err := bind(ctx, sql, args)
	if err != nil {
		return failedRows(err, at.conn), err
	}
	native, err := at.on.Query(ctx, sql, params)
	if err != nil {
		return failedRows(err, at.conn), err
	}
	return newRows(native, sql, at.conn), nil
}

func queryRowOn(ctx context.Context, at place, sql string, args []any) Row {
	rows, _ := queryOn(ctx, at, sql, args)
	return row{rows}
}

func sendBatchOn(ctx context.Context, at place, b *Batch) BatchResults {
	results := &batchResults{batch: b, conn: at.conn}
	statements := make([]capi.Statement, len(b.QueuedQueries))
	for i, query := range b.QueuedQueries {
		sql, params, err := bind(ctx, query.SQL, query.Arguments)
		if err != nil {
			results.err, results.closed = err, true
			return results
		}
		statements[i] = capi.Statement{SQL: sql, Args: params}
	}
	native, err := at.on.SendBatch(ctx, statements)
	results.native, results.err, results.closed = native, err, err != nil
	return results
}

// bind returns the text and the parameters of a statement. pgx's NamedArgs and StrictNamedArgs rewrite the text first.
func bind(ctx context.Context, sql string, args []any) (string, []value.Value, error) {
	if len(args) == 1 {
		if kind := reflect.TypeOf(args[0]); kind != nil && kind.Kind() == reflect.Map && isOfPgx(kind) {
			if rewrite := reflect.ValueOf(args[0]).MethodByName("RewriteQuery"); rewrite.IsValid() {
				// They do not use the connection.
				conn := reflect.Zero(rewrite.Type().In(1))
				out := rewrite.Call([]reflect.Value{reflect.ValueOf(ctx), conn, reflect.ValueOf(sql), reflect.ValueOf([]any(nil))})
				if err, _ := out[2].Interface().(error); err != nil {
					return sql, nil, capi.Errorf(capi.KindMisuse, "the named arguments do not match the statement: %v", err)
				}
				sql, args = out[0].String(), out[1].Interface().([]any)
			}
		}
	}
	params, err := toValues(args)
	return sql, params, err
}

func toValues(args []any) ([]value.Value, error) {
	if len(args) == 0 {
		return nil, nil
	}
	values := make([]value.Value, len(args))
	for i, arg := range args {
		number := i + 1
		v, err := scan.FromGo(arg)
		if err != nil {
			return nil, &ParameterError{Number: number, Err: err}
		}
		if v.ForType != nil {
			v.WrapErrors(func(err error) error { return &ParameterError{Number: number, Err: err} })
		}
		values[i] = v
	}
	return values, nil
}

// toNamedValues is toValues for arguments that may have names.
func toNamedValues(args []any) ([]value.Value, error) {
	plain, names := make([]any, len(args)), make([]string, len(args))
	for i, arg := range args {
		if named, ok := arg.(sql.NamedArg); ok {
			plain[i], names[i] = named.Value, named.Name
		} else {
			plain[i] = arg
		}
	}
	values, err := toValues(plain)
	for i := range values {
		values[i].Name = names[i]
	}
	return values, err
}
