package quorate

import (
	"context"
	"database/sql"

	"github.com/quorate/quorate/bindings/go/internal/capi"
	"github.com/quorate/quorate/bindings/go/internal/sqldriver"
)

// withConn calls f with the driver's connection.
func withConn(conn *sql.Conn, f func(*sqldriver.Conn) error) error {
	return withConnAs(conn, "this call", f)
}

// withConnAs is withConn for an interface T, which the connections of the module for go-dqlite may have too. The error
// of f is not returned to Raw, which would close a lost connection: the library replaces its session.
func withConnAs[T any](conn *sql.Conn, call string, f func(T) error) error {
	var failed error
	err := conn.Raw(func(driverConn interface{}) error {
		own, ok := driverConn.(T)
		if !ok {
			return capi.Errorf(capi.KindMisuse, "%s requires a database of this driver: its connections are of type %T", call, driverConn)
		}
		failed = f(own)
		return nil
	})
	if err != nil {
		return err
	}
	return failed
}

// Target is where a call runs: a *sql.DB, to use any of its connections, or a *sql.Conn. On a *sql.Conn with an open
// transaction, the call runs in that transaction.
type Target interface{ *sql.DB | *sql.Conn }

// withTarget is withConn for a Target.
func withTarget[T Target](ctx context.Context, on T, f func(*sqldriver.Conn) error) error {
	if conn, ok := any(on).(*sql.Conn); ok {
		return withConn(conn, func(own *sqldriver.Conn) error {
			if err := own.CheckTransaction(); err != nil {
				return err
			}
			return f(own)
		})
	}
	conn, err := any(on).(*sql.DB).Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	return withConn(conn, f)
}
