package quorate

import (
	"context"
	"database/sql"

	"github.com/quorate/quorate/bindings/go/internal/capi"
)

// Settle reports whether a write with an unknown outcome was applied, given the Token of its error. If it was not
// applied, it never will be, so you can retry it. You can call Settle any number of times, from any process, with any
// sql.DB that uses this driver for the same database.
//
// If Settle fails, the outcome is still unknown. KindNoRows means that the receipt has expired, which happens after a
// week, or is in another database.
func Settle(ctx context.Context, db *sql.DB, token string) (applied bool, err error) {
	conn, err := db.Conn(ctx)
	if err != nil {
		return false, capi.WithOutcome(err, capi.Unknown)
	}
	defer conn.Close()
	type settler interface {
		Settle(context.Context, string) (bool, error)
	}
	err = withConnAs(conn, "Settle", func(own settler) (err error) {
		applied, err = own.Settle(ctx, token)
		return err
	})
	return applied, err
}
