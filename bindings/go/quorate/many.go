package quorate

import (
	"context"
	"database/sql"
	"errors"

	"github.com/quorate/quorate/bindings/go/internal/capi"
)

// ExecMany runs a statement once for each row of arguments, several hundred in one round trip. It is the fast way to
// write many rows. next returns the arguments of a row, and io.EOF after the last one, as a csv.Reader does. It may
// reuse the same slices for the next row.
//
//	written, err := quorate.ExecMany(ctx, db, "INSERT INTO fruit VALUES (?, ?)", func() ([]any, error) {
//		record, err := reader.Read()
//		if err != nil {
//			return nil, err
//		}
//		return []any{record[0], record[1]}, nil
//	})
//
// ExecMany writes all rows in one transaction: either all of them are written or none. It returns the number
// of rows changed; an error names the row that caused it. It does not retry, because next returns each row only once.
// To retry, call it from Retry, which supplies the rows again.
//
// Picodata has no transactions: the rows before a failed row remain written and are counted, as are up to 255 rows
// after it (one less than the option rows_in_flight). If there are any, the outcome of the error is Unknown, and Retry
// does not write them again. Error.RowOutcomes says which rows were written.
func ExecMany(ctx context.Context, db *sql.DB, query string, next func() ([]interface{}, error)) (int64, error) {
	conn, err := db.Conn(ctx)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	tx, err := conn.BeginTx(ctx, nil)
	var failure *Error
	if err != nil && !(errors.As(err, &failure) && failure.Kind == KindUnsupported) {
		return 0, err
	}
	var changed int64
	// This error is not returned to Raw. Raw would close a lost connection, and wait for the end of the transaction
	// first.
	var failed error
	err = conn.Raw(func(driverConn interface{}) error {
		own, ok := driverConn.(interface {
			ExecMany(context.Context, string, func() ([]interface{}, error)) (int64, error)
		})
		if !ok {
			return capi.Errorf(capi.KindMisuse, "ExecMany requires a database of this driver: its connections are of type %T", driverConn)
		}
		returned := false
		defer func() {
			// After a panic of next, Raw closes the connection, and waits for the end of the transaction first.
			if !returned && tx != nil {
				go func() { _ = tx.Rollback() }()
			}
		}()
		changed, failed = own.ExecMany(ctx, query, next)
		returned = true
		return nil
	})
	if err == nil {
		err = failed
	}
	if tx == nil {
		return changed, err
	}
	if err != nil {
		_ = tx.Rollback()
		return 0, err
	}
	if err := tx.Commit(); err != nil {
		return 0, err
	}
	return changed, nil
}
