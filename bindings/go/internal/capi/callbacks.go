package capi

// #include "shim.h"
import "C"

import (
	"context"
	"errors"
	"log"
	"net"
	"runtime/cgo"
	"runtime/debug"
	"syscall"
	"time"
	"unsafe"

	"github.com/quorate/quorate/bindings/go/internal/relay"
)

// DialFunc connects to the node at address.
type DialFunc func(ctx context.Context, address string) (net.Conn, error)

// Candidate is an instance that may serve a call, with its current state.
type Candidate struct {
	// Address is host:port.
	Address string
	// Name is the instance's name, such as default_1_1.
	Name string
	// UUID identifies the instance, even if its name or address changes.
	UUID string
	// Replicaset is the uuid of the instance's replicaset.
	Replicaset string
	Tier       string
	// Latency is a moving average of the response time. It is negative if the instance was never contacted.
	Latency time.Duration
	// InUse is the number of this pool's connections to the instance that are in use, and MaxConns is the limit.
	InUse, MaxConns uint32
	// IsMaster reports whether the instance is the master of its replicaset.
	IsMaster bool
	// IsLeader reports whether the instance is the raft leader of the cluster.
	IsLeader bool
}

// guard calls a function of the program and reports whether it returned. It logs a panic and stops it there: the
// caller is the library, which would keep its locks, or a thread of the library, on which nothing would recover the
// panic.
func guard(what string, f func()) (returned bool) {
	defer func() {
		if cause := recover(); cause != nil {
			log.Printf("quorate: %s panicked: %v\n%s", what, cause, debug.Stack())
		}
	}()
	f()
	return true
}

//export quorateGoForget
func quorateGoForget(handle C.uintptr_t) {
	cgo.Handle(handle).Delete()
}

//export quorateGoLog
func quorateGoLog(handle C.uintptr_t, level C.int32_t, message *C.char, length C.size_t) {
	f := cgo.Handle(handle).Value().(func(level int, message string))
	guard("the log function", func() { f(int(level), goString(message, length)) })
}

//export quorateGoBalance
func quorateGoBalance(handle C.uintptr_t, candidates *C.quorate_candidate, length C.size_t) C.size_t {
	choose := cgo.Handle(handle).Value().(func([]Candidate) int)
	native := unsafe.Slice(candidates, int(length))
	list := make([]Candidate, len(native))
	for i := range native {
		list[i] = Candidate{
			Address:    bytesText(native[i].address),
			Name:       bytesText(native[i].name),
			UUID:       bytesText(native[i].uuid),
			Replicaset: bytesText(native[i].replicaset),
			Tier:       bytesText(native[i].tier),
			Latency:    latency(native[i].latency_us),
			InUse:      uint32(native[i].in_use),
			MaxConns:   uint32(native[i].max_conns),
			IsMaster:   bool(native[i].is_master),
			IsLeader:   bool(native[i].is_leader),
		}
	}
	// An index out of range leaves the choice to the library.
	chosen := len(list)
	guard("the balance strategy", func() { chosen = choose(list) })
	return C.size_t(chosen)
}

func bytesText(bytes C.quorate_bytes) string {
	return goString(bytes.pointer, bytes.length)
}

//export quorateGoDial
func quorateGoDial(handle C.uintptr_t, address *C.char, length C.size_t, timeout C.int64_t, current *C.quorate_cancel) C.int32_t {
	dial := cgo.Handle(handle).Value().(DialFunc)
	defer fireIfCancelled(current)
	ctx, cancel := contextOf(current), func() {}
	if timeout != C.QUORATE_TIMEOUT_NONE {
		ctx, cancel = context.WithTimeout(ctx, time.Duration(timeout)*time.Millisecond)
	}
	defer cancel()
	done, err := newCanceller()
	if err != nil {
		return -C.int32_t(syscall.ENOMEM)
	}
	defer done.drop()
	// This context also ends when the function returns, or the library no longer needs the connection.
	ctx, end := context.WithCancel(ctx)
	defer end()
	done.ctx = ctx
	context.AfterFunc(ctx, done.fire)
	answered := make(chan dialled, 1)
	go func(address string) {
		// This is the result if the function panics or ends its goroutine.
		answer := dialled{err: syscall.EIO}
		defer func() {
			answered <- answer
			end()
		}()
		guard("the dial function", func() { answer = dialTo(ctx, dial, address) })
	}(goString(address, length))
	C.quorate_cancel_wait(done.native, nil)
	select {
	case answer := <-answered:
		if answer.err != nil {
			return -C.int32_t(errno(answer.err))
		}
		return C.int32_t(answer.fd)
	default:
		go func() {
			if late := <-answered; late.err == nil {
				_ = syscall.Close(late.fd)
			}
		}()
		end()
		return -C.int32_t(errno(ctx.Err()))
	}
}

// dialled is the result of a dial function.
type dialled struct {
	fd  int
	err error
}

func dialTo(ctx context.Context, dial DialFunc, address string) dialled {
	conn, err := dial(ctx, address)
	if err == nil && conn == nil {
		err = syscall.EIO
	}
	if err != nil {
		return dialled{err: err}
	}
	fd, err := descriptor(conn)
	return dialled{fd, err}
}

// errno returns the system's number for an error of a dial function.
func errno(err error) syscall.Errno {
	var number syscall.Errno
	if errors.As(err, &number) && number != 0 {
		return number
	}
	if errors.Is(err, context.Canceled) {
		return syscall.ECANCELED
	}
	var timeout interface{ Timeout() bool }
	if errors.As(err, &timeout) && timeout.Timeout() || errors.Is(err, context.DeadlineExceeded) {
		return syscall.ETIMEDOUT
	}
	return syscall.ECONNREFUSED
}

// descriptor returns the socket of conn, which the library then owns. If conn is more than a socket, as with TLS, two
// goroutines copy its data to and from one.
func descriptor(conn net.Conn) (int, error) {
	if relay.IsSocket(conn) {
		raw, err := conn.(syscall.Conn).SyscallConn()
		if err != nil {
			return -1, err
		}
		fd := -1
		var failure error
		err = raw.Control(func(original uintptr) {
			fd, failure = dupCloseOnExec(int(original))
		})
		if err == nil {
			err = failure
		}
		_ = conn.Close()
		return fd, err
	}
	ours, theirs, err := relay.Pair()
	if err != nil {
		_ = conn.Close()
		return -1, err
	}
	go relay.Bridge(conn, ours)
	return descriptor(theirs)
}

//export quorateGoStoreGet
func quorateGoStoreGet(handle C.uintptr_t, list *C.quorate_nodes, current *C.quorate_cancel) C.int32_t {
	store := cgo.Handle(handle).Value().(NodeStore)
	defer fireIfCancelled(current)
	var nodes []Node
	var err error
	if !guard("the node store", func() { nodes, err = store.Get(contextOf(current)) }) {
		return storeFailed
	}
	if err != nil {
		return tellStoreFailure(err)
	}
	for _, node := range nodes {
		status := C.quorate_nodes_add(list, C.uint64_t(node.ID), stringData(node.Address),
			C.size_t(len(node.Address)), C.int32_t(node.Role), nil)
		if status != C.QUORATE_STATUS_OK {
			return tellStoreFailure(Errorf(Kind(status), "the node %d has the invalid address %q", node.ID, node.Address))
		}
	}
	return 0
}

//export quorateGoStoreSet
func quorateGoStoreSet(handle C.uintptr_t, list *C.quorate_nodes) C.int32_t {
	store := cgo.Handle(handle).Value().(NodeStore)
	var err error
	if !guard("the node store", func() { err = store.Set(context.Background(), readNodes(list)) }) {
		return storeFailed
	}
	if err != nil {
		return tellStoreFailure(err)
	}
	return 0
}

// storeFailed is what a store's callback returns after an error.
const storeFailed = 1

// tellStoreFailure logs err and returns storeFailed: the callback can return nothing but a number.
func tellStoreFailure(err error) C.int32_t {
	log.Printf("quorate: the node store: %v", err)
	return storeFailed
}
