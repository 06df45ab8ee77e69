package quorate

import (
	"context"

	"github.com/quorate/quorate/bindings/go/internal/capi"
)

// ConnConfig holds the credentials for a new connection to PostgreSQL or Picodata.
type ConnConfig = capi.ConnConfig

// SetBeforeConnect sets the function that supplies the password of each new connection, and optionally the user, as
// pgx's BeforeConnect does. It must be called before the first connection is made.
//
// f is called by several goroutines at once, and must not use the database. Its context has the deadline of the
// connection, and none of the caller's values. If f fails, so does the call that needs the connection, with
// KindAuthentication and f's error message.
func (c *Connector) SetBeforeConnect(f func(context.Context, *ConnConfig) error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pool != nil {
		return capi.Errorf(capi.KindMisuse, "SetBeforeConnect must be called before the first connection is made")
	}
	return c.config.SetBeforeConnect(f)
}
