package dqlite

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/quorate/quorate/bindings/go/internal/relay"
)

const (
	// acceptPause is the pause after a connection could not be accepted, for example for lack of descriptors.
	acceptPause = 100 * time.Millisecond
	// handshakeTimeout is how long a client may take for the TLS handshake.
	handshakeTimeout = 10 * time.Second
)

// isBare reports whether a listener is only a socket, so that the node loses nothing by opening its own instead. Any
// other may encrypt, filter or count.
func isBare(listener net.Listener) bool {
	switch listener.(type) {
	case *net.TCPListener, *net.UnixListener:
		return true
	}
	return false
}

// entrance relays the connections of a program's listener to a node, which itself listens only within this process.
type entrance struct {
	listener net.Listener
	// local is the abstract socket of the node.
	local   string
	log     LogFunc
	relayed relay.Group
	// ctx ends when the entrance closes, and done once it accepts no more.
	ctx  context.Context
	end  context.CancelFunc
	done chan struct{}
}

func openEntrance(listener net.Listener, local string, log LogFunc) *entrance {
	if log == nil {
		log = func(LogLevel, string, ...interface{}) {}
	}
	e := &entrance{listener: listener, local: local, log: log, done: make(chan struct{})}
	e.ctx, e.end = context.WithCancel(context.Background())
	go e.acceptAll()
	return e
}

func (e *entrance) acceptAll() {
	defer close(e.done)
	var last string
	for {
		conn, err := e.listener.Accept()
		if err == nil {
			last = ""
			e.relayed.Go(conn, func() { e.carry(conn) })
			continue
		}
		if errors.Is(err, net.ErrClosed) || e.ctx.Err() != nil {
			return
		}
		if err.Error() != last {
			last = err.Error()
			e.log(LogError, "accepting a connection: %v", err)
		}
		time.Sleep(acceptPause)
	}
}

func (e *entrance) carry(conn net.Conn) {
	ctx, cancel := context.WithTimeout(e.ctx, handshakeTimeout)
	defer cancel()
	var err error
	if encrypted, ok := conn.(interface{ HandshakeContext(context.Context) error }); ok {
		err = encrypted.HandshakeContext(ctx)
	}
	var node net.Conn
	if err == nil {
		node, err = relay.DialNode(ctx, e.local, conn)
	}
	if err == nil {
		relay.Carry(conn, node)
	} else if e.ctx.Err() == nil {
		e.log(LogWarn, "refused a connection from %s: %v", conn.RemoteAddr(), err)
	}
}

// around returns a dial function that reaches the node at own directly, and other nodes with dial, which may be nil.
func (e *entrance) around(own string, dial DialFunc) DialFunc {
	if dial == nil {
		dial = relay.Dial
	}
	return func(ctx context.Context, address string) (net.Conn, error) {
		if address == own {
			return relay.Dial(ctx, e.local)
		}
		return dial(ctx, address)
	}
}

// close closes the listener and its connections, and waits until no goroutine is left. It may be called more than once.
func (e *entrance) close() {
	if e.ctx.Err() != nil {
		return
	}
	e.end()
	// The program may have closed it already.
	_ = e.listener.Close()
	<-e.done
	e.relayed.Close()
}
