package quorate

import (
	"context"
	"database/sql"

	"github.com/quorate/quorate/bindings/go/internal/sqldriver"
)

// Scan reads any number of rows of a Picodata table, which a query refuses above 5,000. query is SELECT … FROM one table,
// with or without WHERE.
//
// The rows come in the order of the primary key, and are read page by page in constant memory. A page that fails is read
// again, also on another instance. The context bounds all pages together. Without a deadline, each has the configured
// timeout, or else two minutes. A row that exists for the whole time is returned once, as it was when its page was read. One
// that is inserted or deleted meanwhile is returned once or not at all.
//
// With dqlite and PostgreSQL, whose queries have no such limit, the error has KindUnsupported.
func Scan[T Target](ctx context.Context, on T, query string, args ...any) (*sql.Rows, error) {
	args = append(args[:len(args):len(args)], sqldriver.ByPages{})
	if conn, ok := any(on).(*sql.Conn); ok {
		return conn.QueryContext(ctx, query, args...)
	}
	return any(on).(*sql.DB).QueryContext(ctx, query, args...)
}
