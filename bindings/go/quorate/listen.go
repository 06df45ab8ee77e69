package quorate

import (
	"context"
	"database/sql"

	"github.com/quorate/quorate/bindings/go/internal/capi"
	"github.com/quorate/quorate/bindings/go/internal/sqldriver"
)

// Notification is a notification sent with PostgreSQL's NOTIFY, with the fields PID, Channel and Payload, as in pgx.
type Notification = capi.Notification

// Listen makes a connection listen on a PostgreSQL channel. The name is used verbatim, as in pg_notify. The connection
// listens until you run UNLISTEN or close it, which also closes its server session.
//
// The LISTEN statement is rejected, because sql.DB would run it on a pooled connection on which nobody waits for
// notifications.
func Listen(ctx context.Context, conn *sql.Conn, channel string) error {
	return withConn(conn, func(own *sqldriver.Conn) error {
		own.Taint()
		return own.Native().Listen(ctx, channel)
	})
}

// WaitForNotification returns the next notification of a connection. It waits until ctx is done, which does not close the
// session; the timeout option does not apply. Notifications that arrive during other calls are queued for this one.
//
// An error of kind KindDisconnected means that the connection was lost, and that notifications may have been missed. Call
// Listen on another connection, and then query for what has changed.
func WaitForNotification(ctx context.Context, conn *sql.Conn) (next *Notification, err error) {
	err = withConn(conn, func(own *sqldriver.Conn) error {
		next, err = own.Native().WaitForNotification(ctx)
		return err
	})
	return next, err
}
