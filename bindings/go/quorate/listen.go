package quorate

import (
	"context"
	"database/sql"

	"github.com/quorate/quorate/bindings/go/internal/capi"
	"github.com/quorate/quorate/bindings/go/internal/sqldriver"
)

// Notification is a message of PostgreSQL's NOTIFY, with the fields PID, Channel and Payload, as in pgx.
type Notification = capi.Notification

// Listen has a connection listen to a channel of PostgreSQL, whose name is taken as it is, as by pg_notify. It lasts until
// the statement UNLISTEN, or until the connection is closed, which ends its session.
//
// The statement LISTEN is refused, because sql.DB would run it on a connection on which no caller waits.
func Listen(ctx context.Context, conn *sql.Conn, channel string) error {
	return withConn(conn, func(own *sqldriver.Conn) error {
		own.Taint()
		return own.Native().Listen(ctx, channel)
	})
}

// WaitForNotification returns the next notification of a connection. It waits until ctx ends, which keeps the session; the
// option timeout does not apply. Notifications that arrive during other calls are kept for this one.
//
// An error of KindDisconnected means that the connection was lost, and that notifications may have been missed. Call
// Listen again, which reconnects, and then read what has changed.
func WaitForNotification(ctx context.Context, conn *sql.Conn) (next *Notification, err error) {
	err = withConn(conn, func(own *sqldriver.Conn) error {
		next, err = own.Native().WaitForNotification(ctx)
		return err
	})
	return next, err
}
