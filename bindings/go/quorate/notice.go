package quorate

import "github.com/quorate/quorate/bindings/go/internal/capi"

// Notice is an informational or warning message from PostgreSQL or Picodata, such as one from RAISE NOTICE. It has the
// fields of pgx's Notice, among them Severity, Code, Message, Detail and Hint, and the Level of a log message.
type Notice = capi.Notice

// SetNotice sets the function that receives the server's notices and warnings, which otherwise go to the function set by
// SetLog. It must be called before the first connection is made. f is called during the statement that causes the notice,
// by several goroutines at once, and must not use the database.
func (c *Connector) SetNotice(f func(*Notice)) error {
	if f == nil {
		return capi.Errorf(capi.KindMisuse, "the notice callback is nil")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pool != nil {
		return capi.Errorf(capi.KindMisuse, "SetNotice must be called before the first connection is made")
	}
	return c.config.SetNotice(f)
}
