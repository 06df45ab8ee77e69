// Package relay copies data between a connection that has no socket of its own, such as one of TLS, and a socket.
package relay

import (
	"io"
	"net"
	"os"
	"sync"
	"syscall"
)

// IsSocket reports whether conn is nothing but a socket. A type that embeds one has its methods too, but may buffer, count or
// change the data, so that has to pass through it.
func IsSocket(conn net.Conn) bool {
	switch conn.(type) {
	case *net.TCPConn, *net.UnixConn:
		return true
	}
	return false
}

// Pair returns two sockets that are connected to each other.
func Pair() (one, other net.Conn, err error) {
	// macOS has no SOCK_CLOEXEC. The lock keeps a program that is started meanwhile from inheriting the sockets.
	syscall.ForkLock.RLock()
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(pair[0])
		syscall.CloseOnExec(pair[1])
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, nil, err
	}
	one, err = connOf(pair[0])
	if err != nil {
		_ = syscall.Close(pair[1])
		return nil, nil, err
	}
	other, err = connOf(pair[1])
	if err != nil {
		_ = one.Close()
		return nil, nil, err
	}
	return one, other, nil
}

// connOf returns a connection over the socket fd, and takes ownership of it.
func connOf(fd int) (net.Conn, error) {
	file := os.NewFile(uintptr(fd), "socketpair")
	defer file.Close()
	return net.FileConn(file)
}

// Carry copies data in both directions until one of the connections ends, and closes both.
func Carry(one, other net.Conn) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		carry(one, other)
	}()
	carry(other, one)
	<-done
}

func carry(to, from net.Conn) {
	if IsSocket(to) && IsSocket(from) {
		_, _ = io.Copy(to, from)
	} else {
		// ReadFrom and WriteTo of an embedded socket would bypass Write and Read.
		_, _ = io.Copy(struct{ io.Writer }{to}, struct{ io.Reader }{from})
	}
	_ = to.Close()
	_ = from.Close()
}

// Group is a set of relayed connections that belong to one owner and end with it. It is safe for concurrent use; its
// zero value is ready to use.
type Group struct {
	mu      sync.Mutex
	closed  bool
	conns   map[net.Conn]struct{}
	running sync.WaitGroup
}

// Go runs f in a goroutine that Close waits for. It closes conn when f returns or the group is closed. If the group
// is already closed, it closes conn and returns false.
func (g *Group) Go(conn net.Conn, f func()) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		_ = conn.Close()
		return false
	}
	if g.conns == nil {
		g.conns = make(map[net.Conn]struct{})
	}
	g.conns[conn] = struct{}{}
	g.running.Add(1)
	go func() {
		defer g.running.Done()
		f()
		_ = conn.Close()
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.conns, conn)
	}()
	return true
}

// Close closes all connections of the group, and waits for its goroutines.
func (g *Group) Close() {
	g.mu.Lock()
	g.closed = true
	for conn := range g.conns {
		_ = conn.Close()
	}
	g.mu.Unlock()
	g.running.Wait()
}
