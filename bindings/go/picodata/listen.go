package picodata

import (
	"context"

	"github.com/quorate/quorate/bindings/go/quorate"
)

// WaitForNotification returns the next notification of a connection that has run LISTEN, which only PostgreSQL supports. It
// waits until ctx is done. An error of kind quorate.KindDisconnected means that notifications may have been missed: run
// LISTEN again.
func (c *Conn) WaitForNotification(ctx context.Context) (*quorate.Notification, error) {
	return c.native.WaitForNotification(ctx)
}
