package quorate

import (
	"context"
	"database/sql"

	"github.com/quorate/quorate/bindings/go/internal/capi"
)

// Settle reports whether the write was applied whose error had this Token. If it was not, it never will be, and can be
// made again. Any process can ask, with any sql.DB of this driver for the same database, as often as it likes.
//
// After an error the outcome is still unknown. KindNoRows means that the receipt has expired, after a week, or is in
// another database.
func Settle(ctx context.Context, db *sql.DB, token string) (applied bool, err error) {
	conn, err := db.Conn(ctx)
	if err != nil {
		return false, capi.WithOutcome(err, capi.Unknown)
	}
	defer conn.Close()
	err = conn.Raw(func(driverConn interface{}) error {
		own, ok := driverConn.(interface {
			Settle(context.Context, string) (bool, error)
		})
		if !ok {
			return capi.Errorf(capi.KindMisuse, "Settle requires a database of this driver: its connections are of type %T", driverConn)
		}
		applied, err = own.Settle(ctx, token)
		return err
	})
	return applied, err
}
