package driver

import (
	"database/sql/driver"
	"errors"
	"fmt"
	"io"

	"github.com/canonical/go-dqlite/v3/client"
	"github.com/canonical/go-dqlite/v3/internal/adapt"
	"github.com/quorate/quorate/bindings/go/dqlite"
	core "github.com/quorate/quorate/bindings/go/dqlite/driver"
	"github.com/quorate/quorate/bindings/go/quorate"
)

// Error is an error of SQLite: its extended result code, and its message.
type Error struct {
	Code    int
	Message string
}

// Error returns the message.
func (e Error) Error() string { return e.Message }

// Codes of SQLite and dqlite.
const (
	ErrBusy                = core.ErrBusy
	ErrBusyRecovery        = core.ErrBusyRecovery
	ErrBusySnapshot        = core.ErrBusySnapshot
	ErrIoErrNotLeader      = core.ErrIoErrNotLeader
	ErrIoErrLeadershipLost = core.ErrIoErrLeadershipLost
)

// ErrNoAvailableLeader is the cause of the error of a call for which no leader was found.
var ErrNoAvailableLeader = adapt.ErrNoAvailableLeader

// noLeader logs why no leader was found, and returns go-dqlite's error for that.
func (d *Driver) noLeader(why error) error {
	d.log(client.LogWarn, "%v", why)
	return adapt.Wrap(ErrNoAvailableLeader, "failed to create "+adapt.Name+" connection")
}

// sqliteError converts an error that has a code of SQLite.
func sqliteError(err error) error {
	failure := adapt.Failure(err)
	if failure == nil || !failure.HasCode {
		return err
	}
	return Error{Code: int(failure.Code), Message: failure.CodeMessage()}
}

// isBad reports whether go-dqlite has driver.ErrBadConn for a failure of query, and running that again applies nothing twice.
func isBad(failure *quorate.Error, query string) bool {
	switch failure.Kind {
	case quorate.KindDisconnected, quorate.KindNotLeader:
		return errors.Is(failure, driver.ErrBadConn) || dqlite.IsSelect(query)
	case quorate.KindNoLeader, quorate.KindPoolTimeout:
		return failure.Outcome != quorate.Unknown
	case quorate.KindTimeout:
		// For go-dqlite, a connection is also bad once a deadline has passed on it.
		return failure.Retryable
	}
	return errors.Is(failure, driver.ErrBadConn)
}

// fail converts the error of query, which may be nil. Unlike go-dqlite, it never returns driver.ErrBadConn, on which
// database/sql and programs retry, if that could apply something twice.
func (c *Conn) fail(query string, err error) error {
	if err == nil || err == io.EOF {
		return err
	}
	failure := adapt.Failure(err)
	if failure == nil {
		return err
	}
	if failure.HasCode && failure.Kind != quorate.KindNotLeader {
		return sqliteError(err)
	}
	if kind := failure.Kind; kind != quorate.KindMisuse && kind != quorate.KindConversion && kind != quorate.KindUnsupported {
		c.mayBeLost = true
	}
	c.isBad = isBad(failure, query)
	switch {
	case c.isBad && c.isPooledInTransaction:
		// database/sql would run the statement again on another connection, outside of its transaction.
		return fmt.Errorf("%v: %s", driver.ErrBadConn, failure.Message)
	case c.isBad:
		c.driver.log(client.LogDebug, "%v", failure)
		return driver.ErrBadConn
	case failure.Unwrap() != nil:
		// The context has ended the call.
		return failure.Unwrap()
	}
	return failure
}
