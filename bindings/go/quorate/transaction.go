package quorate

import (
	"context"
	"database/sql"
	"errors"

	"github.com/quorate/quorate/bindings/go/internal/retry"
)

// Beginner begins transactions. *sql.DB and *sql.Conn implement it, with any driver of this module.
type Beginner interface {
	BeginTx(ctx context.Context, opts *sql.TxOptions) (*sql.Tx, error)
}

// Transaction runs body in a transaction. It commits if body returns nil, and rolls back otherwise. opts may be nil.
//
//	err := quorate.Transaction(ctx, db, nil, func(tx *sql.Tx) error {
//		var balance int
//		if err := tx.QueryRowContext(ctx, "SELECT balance FROM account WHERE id = ?", id).Scan(&balance); err != nil {
//			return err
//		}
//		_, err := tx.ExecContext(ctx, "UPDATE account SET balance = ? WHERE id = ?", balance+amount, id)
//		return err
//	})
//
// Transaction retries the whole transaction, after a delay, if the database was busy, if a serializable transaction
// conflicted with another one, or if the leader or the connection was lost before the commit was sent. Nothing was
// applied in these cases. So body may run several times: it must return the errors of its statements, wrapped or not,
// and should have no effect outside the database that must not happen twice. A commit whose outcome is unknown is not
// retried.
//
// Transaction retries until ctx is done, or for 30 seconds if ctx has no deadline.
func Transaction(ctx context.Context, db Beginner, opts *sql.TxOptions, body func(tx *sql.Tx) error) error {
	// If the deadline passes just before an attempt, database/sql returns the error of the context without a call of the driver.
	var isTooLate bool
	isUndone := func(err error) bool { return isTooLate || isRetryable(err) }
	return retry.Run(ctx, isUndone, func(ctx context.Context) error {
		tx, err := db.BeginTx(ctx, opts)
		isTooLate = err == context.DeadlineExceeded && ctx.Err() != nil
		if err != nil {
			return err
		}
		// Rollback does nothing after a commit. It is deferred because body may panic.
		defer func() { _ = tx.Rollback() }()
		if err := body(tx); err != nil {
			return err
		}
		return tx.Commit()
	})
}

// Retry calls attempt, and retries it after a delay if its error says that nothing was applied and that the cause is
// transient: the database was busy, or the leader or the connection was lost.
//
//	err := quorate.Retry(ctx, func(ctx context.Context) error {
//		file, err := os.Open(path)
//		if err != nil {
//			return err
//		}
//		defer file.Close()
//		_, err = quorate.ExecMany(ctx, db, "INSERT INTO fruit VALUES (?, ?)", rowsOf(file))
//		return err
//	})
//
// attempt should therefore write in one transaction or with one statement, and return the resulting error, wrapped or
// not. Retry retries until ctx is done, or for 30 seconds if ctx has no deadline.
func Retry(ctx context.Context, attempt func(ctx context.Context) error) error {
	return retry.Run(ctx, isRetryable, attempt)
}

func isRetryable(err error) bool {
	var failure *Error
	return errors.As(err, &failure) && failure.Retryable
}
