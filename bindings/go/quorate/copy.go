package quorate

import (
	"context"
	"io"
	"strings"

	"github.com/quorate/quorate/bindings/go/internal/capi"
	"github.com/quorate/quorate/bindings/go/internal/scan"
	"github.com/quorate/quorate/bindings/go/internal/sqldriver"
)

// Identifier is a name of PostgreSQL in its parts, such as a schema and a table. Each is taken as it is.
type Identifier []string

// Sanitize returns the name as it is written in SQL.
func (name Identifier) Sanitize() string { return quoted(name, ".") }

func quoted(names []string, separator string) string {
	parts := make([]string, len(names))
	for i, name := range names {
		parts[i] = `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
	}
	return strings.Join(parts, separator)
}

// CopyFromSource has the rows of CopyFrom. Its methods are those of pgx's: Next, Values and Err.
type CopyFromSource = capi.RowSource

// CopyFrom adds rows to a table of PostgreSQL by COPY, as pgx's does, and returns their number. It is the fastest way to
// write many rows. Their values are converted like parameters of the columns' types. Without columns, a row has all.
//
//	count, err := quorate.CopyFrom(ctx, db, quorate.Identifier{"fruit"}, []string{"name", "n"},
//		quorate.CopyFromRows([][]any{{"apple", 3}, {"pear", 5}}))
//
// All rows are applied or none. An error of source is returned as it is, and applies none. If ctx has no deadline, the option
// timeout limits each wait for the server. dqlite and Picodata have no COPY: use ExecMany.
func CopyFrom[T Target](ctx context.Context, on T, table Identifier, columns []string, source CopyFromSource) (count int64, err error) {
	target := table.Sanitize()
	if len(columns) > 0 {
		target += " (" + quoted(columns, ", ") + ")"
	}
	err = withTarget(ctx, on, func(own *sqldriver.Conn) error {
		count, err = own.Native().CopyRows(ctx, target, source, scan.FromGo)
		return err
	})
	return count, err
}

// CopyIn runs a COPY … FROM STDIN with the data of r, which is in the format that the statement names, and returns the number
// of rows. Otherwise it is like CopyFrom. ctx does not interrupt a call of r.
func CopyIn[T Target](ctx context.Context, on T, r io.Reader, statement string) (count int64, err error) {
	err = withTarget(ctx, on, func(own *sqldriver.Conn) error {
		count, err = own.Native().CopyIn(ctx, r, statement)
		return err
	})
	return count, err
}

// CopyOut runs a COPY … TO STDOUT, writes its data to w, and returns the number of rows. An error of w cancels the statement,
// and is returned as it is.
func CopyOut[T Target](ctx context.Context, on T, w io.Writer, statement string) (count int64, err error) {
	err = withTarget(ctx, on, func(own *sqldriver.Conn) error {
		count, err = own.Native().CopyOut(ctx, w, statement)
		return err
	})
	return count, err
}

// CopyFromRows returns a source with these rows.
func CopyFromRows(rows [][]any) CopyFromSource {
	return CopyFromSlice(len(rows), func(i int) ([]any, error) { return rows[i], nil })
}

// CopyFromSlice returns a source of length rows. row returns each of them by its index.
func CopyFromSlice(length int, row func(int) ([]any, error)) CopyFromSource {
	index := -1
	return &funcSource{next: func() (values []any, more bool, err error) {
		if index++; index >= length {
			return nil, false, nil
		}
		values, err = row(index)
		return values, true, err
	}}
}

// CopyFromFunc returns a source whose rows are those that next returns before nil.
func CopyFromFunc(next func() ([]any, error)) CopyFromSource {
	return &funcSource{next: func() ([]any, bool, error) {
		values, err := next()
		return values, values != nil, err
	}}
}

type funcSource struct {
	next   func() (values []any, more bool, err error)
	values []any
	err    error
}

func (s *funcSource) Next() (more bool) {
	s.values, more, s.err = s.next()
	return more && s.err == nil
}

func (s *funcSource) Values() ([]any, error) { return s.values, s.err }

func (s *funcSource) Err() error { return s.err }
