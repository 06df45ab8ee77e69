package picodata

import (
	"net"
	"sync"
	"time"
)

// farewellTime is how long Close lets relays send the library's last messages.
const farewellTime = time.Second

// relayed has the open connections whose data is copied to and from a socket of the library. It is safe for concurrent use.
type relayed struct{ open sync.Map }

type relayedConn struct {
	net.Conn
	owner   *relayed
	closing sync.Once
	closed  chan struct{}
}

// add returns the connection to give to the library, which takes over a plain socket and needs no relay for it.
func (r *relayed) add(conn net.Conn) net.Conn {
	switch conn.(type) {
	case *net.TCPConn, *net.UnixConn:
		return conn
	}
	own := &relayedConn{Conn: conn, owner: r, closed: make(chan struct{})}
	r.open.Store(own, nil)
	return own
}

func (c *relayedConn) Close() (err error) {
	c.closing.Do(func() {
		err = c.Conn.Close()
		c.owner.open.Delete(c)
		close(c.closed)
	})
	return err
}

// close returns when all connections are closed. The library must have closed its sockets.
func (r *relayed) close() {
	limit := time.Now().Add(farewellTime)
	r.open.Range(func(key, _ any) bool {
		conn := key.(*relayedConn)
		select {
		case <-conn.closed:
		case <-time.After(time.Until(limit)):
			// As in pgxpool, there is nobody to tell of an error.
			_ = conn.Close()
		}
		return true
	})
}
