package quorate

import (
	"database/sql/driver"
	"errors"

	"github.com/quorate/quorate/bindings/go/internal/capi"
)

func init() {
	capi.WithOutcome = withOutcome
	capi.AsBadConn = asBadConn
}

func asBadConn(err error) error {
	whole, ok := err.(*Error)
	if !ok {
		return err
	}
	isLost := whole.Retryable && (whole.Kind == KindNotLeader || whole.Kind == KindDisconnected)
	if !isLost && !whole.Is(driver.ErrBadConn) {
		return err
	}
	bad := *whole
	bad.isBadConn = true
	bad.text += ": " + driver.ErrBadConn.Error()
	return &bad
}

// corrected is an error that arose after a statement had run. errors.As finds an *Error with the outcome of that
// statement before any other.
type corrected struct {
	err   error
	whole *Error
}

func withOutcome(err error, outcome capi.Outcome) error {
	whole := Error{Kind: KindConversion, Message: err.Error(), text: err.Error()}
	var inner *Error
	if errors.As(err, &inner) {
		if inner.Outcome == Unknown || inner.Outcome == Outcome(outcome) {
			return err
		}
		whole = *inner
	}
	whole.Outcome, whole.Retryable = Outcome(outcome), false
	if err == error(inner) {
		return &whole
	}
	return &corrected{err, &whole}
}

func (c *corrected) Error() string { return c.err.Error() }

// Unwrap hides an error that would make database/sql, or the program, run the statement again.
func (c *corrected) Unwrap() error {
	if errors.Is(c.err, driver.ErrBadConn) {
		return c.whole
	}
	return c.err
}

func (c *corrected) As(target interface{}) bool {
	whole, ok := target.(**Error)
	if ok {
		*whole = c.whole
	}
	return ok
}
