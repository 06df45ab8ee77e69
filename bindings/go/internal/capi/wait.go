package capi

// #include "shim.h"
import "C"

import (
	"os"
	"runtime/cgo"
	"sync/atomic"
	"syscall"
	"time"
)

// A call that waits for a server in C occupies an operating system thread. The scheduler takes its processor away,
// and has to find one when the call returns. That costs nothing if one goroutine makes calls, and more than the call
// itself if many do. So these send their statement, wait for the socket in Go's poller, and call the library again
// when the reply has arrived.

// waitingCalls is the number of goroutines that wait for the reply to a statement.
var waitingCalls int32

// pollerThreshold is the number of these goroutines from which on they wait in Go's poller.
const pollerThreshold = 2

// enterCall reports whether a call that starts now should wait in Go's poller. leaveCall ends the call.
func enterCall() bool { return atomic.AddInt32(&waitingCalls, 1) >= pollerThreshold }

func leaveCall() { atomic.AddInt32(&waitingCalls, -1) }

// socket is a socket of the library, registered with Go's poller through a duplicate of its descriptor. It lives
// until the library closes its own descriptor. Only the goroutine that uses the connection waits on it.
type socket struct {
	file *os.File
	raw  syscall.RawConn
	// deadline is the read deadline of file, which ends a wait. It is not changed for each call: a wait that it ends
	// too early continues within the library.
	deadline time.Time
	handle   cgo.Handle

	// submit is submitOnce, bound once. request is the statement that it sends, and sent reports whether it has
	// sent it.
	submit  func(fd uintptr) bool
	request request
	sent    bool
	// current reports whether the reply arrives on this socket.
	current bool
}

// register registers the socket of a connection with Go's poller. It returns nil if that is impossible.
func register(connection *C.quorate_connection) *socket {
	var native C.quorate_socket
	if C.quorate_connection_socket(connection, &native, nil) != C.QUORATE_STATUS_OK || native.descriptor < 0 {
		return nil
	}
	if native.user_data != nil {
		return socketOf(address(native.user_data))
	}
	fd, err := dupCloseOnExec(int(native.descriptor))
	if err != nil {
		return nil
	}
	// Package os registers a descriptor with the poller only if it is non-blocking. The library's descriptor, which
	// refers to the same file, has to keep its mode.
	wasNonblocking := isNonblocking(fd)
	_ = syscall.SetNonblock(fd, true)
	s := &socket{file: os.NewFile(uintptr(fd), "quorate")}
	_ = syscall.SetNonblock(fd, wasNonblocking)
	if s.raw, err = s.file.SyscallConn(); err != nil {
		_ = s.file.Close()
		return nil
	}
	s.submit = s.submitOnce
	s.handle = cgo.NewHandle(s)
	if C.qg_connection_set_socket(connection, C.uintptr_t(s.handle)) != C.QUORATE_STATUS_OK {
		return nil
	}
	return s
}

// socketOf returns the socket whose handle the library keeps as its data, or nil if none was registered.
func socketOf(data C.uintptr_t) *socket {
	if data == 0 {
		return nil
	}
	return cgo.Handle(data).Value().(*socket)
}

//export quorateGoCloseSocket
func quorateGoCloseSocket(handle C.uintptr_t) {
	s := cgo.Handle(handle).Value().(*socket)
	cgo.Handle(handle).Delete()
	_ = s.file.Close()
}

// await sends a statement on the connection of the socket, and waits until the reply starts to arrive or b ends. The
// caller then runs the statement in any case: the library knows what was sent.
func (s *socket) await(r request, b *bounds) {
	s.request, s.sent, s.current = r, false, false
	if s.deadline.IsZero() || !b.deadline.IsZero() && b.deadline.Before(s.deadline) {
		s.limit(b)
	}
	if b.cancel != nil {
		b.cancel.socket.Store(s)
		defer b.cancel.socket.Store(nil)
		// A cancellation that came before the store above did not see the socket.
		if b.ctx.Err() != nil {
			return
		}
	}
	if err := s.raw.Read(s.submit); err != nil && !s.sent {
		// The deadline of an earlier call has passed, or an earlier call was cancelled as it ended.
		s.limit(b)
		_ = s.raw.Read(s.submit)
	}
	s.request = request{}
	b.renew()
}

// longestWait is the maximum duration of a wait in Go's poller.
const longestWait = time.Hour

// limit moves the deadline to the end of the call, but no further than the end of a call without a deadline of its
// own, so that it also holds for later calls.
func (s *socket) limit(b *bounds) {
	timeLimit := longestWait
	if b.timeLimit > 0 && b.timeLimit < timeLimit {
		timeLimit = b.timeLimit
	}
	s.deadline = time.Now().Add(timeLimit)
	if !b.deadline.IsZero() && b.deadline.Before(s.deadline) {
		s.deadline = b.deadline
	}
	_ = s.file.SetReadDeadline(s.deadline)
}

// interrupt ends the current wait, or the next one if there is none.
func (s *socket) interrupt() { _ = s.file.SetReadDeadline(time.Unix(1, 0)) }

// submitOnce sends the statement after the poller has discarded earlier events, and returns false if there is a reply
// to wait for: a server on the same machine has often replied by then. It is called again when data arrives.
func (s *socket) submitOnce(uintptr) bool {
	if s.sent {
		return true
	}
	s.sent = true
	native := C.qg_submit(s.request.call, s.request.sql, s.request.params)
	s.current = cgo.Handle(native.user_data) == s.handle
	return native.descriptor < 0 || !s.current
}
