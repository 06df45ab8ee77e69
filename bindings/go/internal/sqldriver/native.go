package sqldriver

import "github.com/quorate/quorate/bindings/go/internal/capi"

// Native returns the library's connection, for the calls that database/sql does not have.
func (c *Conn) Native() *capi.Conn { return c.conn }

// Taint keeps database/sql from giving the connection to another user.
func (c *Conn) Taint() { c.tainted = true }
