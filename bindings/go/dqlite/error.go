package dqlite

import (
	"database/sql/driver"
	"encoding/json"
	"errors"

	"github.com/quorate/quorate/bindings/go/internal/capi"
	"github.com/quorate/quorate/bindings/go/quorate"
)

// DriverError is an error that the server returned for a statement: SQLite's extended result code and the server's
// message. Every error of the driver that has a code is of this type, so a type assertion works as well as errors.As,
// which also finds the *quorate.Error in it.
type DriverError struct {
	Code    int
	Message string

	whole error
}

// Error returns the server's message, followed by the message of driver.ErrBadConn if the error matches it.
func (e DriverError) Error() string {
	if errors.Is(e.whole, driver.ErrBadConn) {
		return e.Message + ": " + driver.ErrBadConn.Error()
	}
	return e.Message
}

// Unwrap returns the *quorate.Error, which has the statement's outcome and the node that was contacted.
func (e DriverError) Unwrap() error { return e.whole }

// MarshalJSON encodes the error as JSON, and also includes the code under the field name that GORM looks for.
func (e DriverError) MarshalJSON() ([]byte, error) {
	return json.Marshal(struct {
		Code, ExtendedCode int
		Message            string
	}{e.Code, e.Code, e.Message})
}

// IsSelect reports whether sql is a single SELECT statement, with or without WITH. Such a statement can be retried even if
// its outcome is unknown: outside a transaction, the library rejects the rare SELECT that writes.
func IsSelect(sql string) bool {
	text := capi.ReadSQLite(sql)
	return text.IsOne && text.Command == "SELECT"
}

// driverError converts an error that has a code to a DriverError. Programs for go-dqlite retry on driver.ErrBadConn and on
// its text, so an error has both if that is safe.
func driverError(err error) error {
	err = capi.AsBadConn(err)
	var whole *quorate.Error
	if !errors.As(err, &whole) || !whole.HasCode {
		return err
	}
	return DriverError{Code: int(whole.Code), Message: whole.Message, whole: err}
}
