package sqldriver

import "context"

// Watching has no name of its own, so that it is the same type in the copy of this package that the packed replacement for
// go-dqlite contains.
type Watching = interface {
	Wait(context.Context) error
	Changed(context.Context) (bool, error)
	Close()
}

// Watch is what quorate.Watch calls. The watch belongs to the pool, and outlives the connection.
func (c *Conn) Watch(ctx context.Context, tables []string) (Watching, error) {
	watch, err := c.Native().Pool().Watch(ctx, tables)
	if err != nil {
		return nil, err
	}
	return watch, nil
}
