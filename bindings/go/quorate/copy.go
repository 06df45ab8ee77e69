package quorate

import (
	"context"
	"io"
	"strings"

	"github.com/quorate/quorate/bindings/go/internal/capi"
	"github.com/quorate/quorate/bindings/go/internal/scan"
	"github.com/quorate/quorate/bindings/go/internal/sqldriver"
)

// Identifier is a PostgreSQL name split into its parts, such as a schema and a table. Each part is used verbatim.
type Identifier []string

// Sanitize returns the name quoted for use in SQL.
func (name Identifier) Sanitize() string { return quoted(name, ".") }

func quoted(names []string, separator string) string {
	parts := make([]string, len(names))
	for i, name := range names {
		parts[i] = `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
	}
	return strings.Join(parts, separator)
}

// CopyFromSource supplies the rows for CopyFrom. It has the same methods as in pgx: Next, Values and Err.
type CopyFromSource = capi.RowSource

// CopyFrom inserts rows into a PostgreSQL table with COPY, like pgx's CopyFrom, and returns the number of rows. It is the
// fastest way to write many rows. Their values are converted like parameters of the columns' types. If columns is empty, each
// row must have a value for every column.
//
//	count, err := quorate.CopyFrom(ctx, db, quorate.Identifier{"fruit"}, []string{"name", "n"},
//		quorate.CopyFromRows([][]any{{"apple", 3}, {"pear", 5}}))
//
// All rows are applied or none. If source fails, no rows are applied and its error is returned unwrapped. If ctx has no
// deadline, the option timeout limits each wait for the server. dqlite and Picodata have no COPY: use ExecMany.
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

// CopyIn runs a COPY … FROM STDIN with data read from r, which is in the format that the statement names, and returns the
// number of rows. Otherwise it is like CopyFrom. ctx does not interrupt a read from r.
func CopyIn[T Target](ctx context.Context, on T, r io.Reader, statement string) (count int64, err error) {
	err = withTarget(ctx, on, func(own *sqldriver.Conn) error {
		count, err = own.Native().CopyIn(ctx, r, statement)
		return err
	})
	return count, err
}

// CopyOut runs a COPY … TO STDOUT, writes its data to w, and returns the number of rows. If w fails, the statement is
// cancelled and the error is returned unwrapped.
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

// CopyFromFunc returns a source that calls next for each row, until it returns nil.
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
