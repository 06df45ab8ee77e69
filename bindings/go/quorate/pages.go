package quorate

import (
	"context"
	"database/sql"

	"github.com/quorate/quorate/bindings/go/internal/sqldriver"
)

// Scan reads any number of rows from a Picodata table, where an ordinary query fails above 5,000 rows. query must be a
// SELECT … FROM on one table, with or without WHERE.
//
// Rows are returned in primary key order, and are read page by page in constant memory. A page that fails is retried,
// possibly on another instance. The context applies to all pages together. Without a deadline, each page has the configured
// timeout, or else two minutes. A row that exists throughout the scan is returned exactly once, as it was when its page was
// read. A row that is inserted or deleted during the scan is returned at most once.
//
// With dqlite and PostgreSQL, whose queries have no such limit, Scan fails with KindUnsupported.
func Scan[T Target](ctx context.Context, on T, query string, args ...any) (*sql.Rows, error) {
	args = append(args[:len(args):len(args)], sqldriver.ByPages{})
	if conn, ok := any(on).(*sql.Conn); ok {
		return conn.QueryContext(ctx, query, args...)
	}
	return any(on).(*sql.DB).QueryContext(ctx, query, args...)
}
