package relay

import (
	"errors"
	"net"
	"sync"
	"syscall"
	"time"
)

// stallPeriod is how often Bridge looks at a write that does not end.
const stallPeriod = 100 * time.Millisecond

// Bridge is Carry between conn and one socket of a Pair. It also ends if the other socket is closed while conn accepts no
// data. Carry would not notice that, since it does not read while it writes.
func Bridge(conn, paired net.Conn) { Carry(&watched{Conn: conn, paired: paired}, paired) }

// watched is a connection that is closed if a write stalls after the peer of paired has gone.
type watched struct {
	net.Conn
	paired net.Conn

	mu sync.Mutex
	// steps counts the beginnings and the ends of writes, so it is odd during one.
	steps     uint64
	isWatched bool

	closing sync.Once
	failure error
}

func (w *watched) Write(data []byte) (int, error) {
	w.step()
	defer w.step()
	return w.Conn.Write(data)
}

func (w *watched) step() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.steps++; !w.isWatched {
		w.watch()
	}
}

// watch looks at the write that is under way, if there is one, after stallPeriod. The caller holds the lock.
func (w *watched) watch() {
	before := w.steps
	if w.isWatched = before%2 == 1; !w.isWatched {
		return
	}
	time.AfterFunc(stallPeriod, func() {
		w.mu.Lock()
		isOver := w.steps == before && hasLostPeer(w.paired)
		if !isOver {
			w.watch()
		}
		w.mu.Unlock()
		if isOver {
			_ = w.Close()
		}
	})
}

// Close closes the connection only once, although both directions of Carry call it.
func (w *watched) Close() error {
	w.closing.Do(func() { w.failure = w.Conn.Close() })
	return w.failure
}

// hasLostPeer reports whether a socket of a Pair, or the other one, is closed. Unread data does not hide that from an empty write.
func hasLostPeer(paired net.Conn) bool {
	var failure error
	raw, err := paired.(syscall.Conn).SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) { _, failure = syscall.Write(int(fd), nil) })
	}
	return err != nil || errors.Is(failure, syscall.EPIPE)
}
