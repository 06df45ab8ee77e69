package capi

// #include "shim.h"
import "C"

import (
	"context"
	"crypto/sha256"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
)

// MayBegin reports whether a text has one of the words that begin a transaction. It saves most statements a call of the
// library.
func MayBegin(sql string) bool {
	for i := 0; i+len("begin") <= len(sql); i++ {
		if first := sql[i] | 0x20; first != 'b' && first != 's' {
			continue
		}
		if word := sql[i : i+5]; strings.EqualFold(word, "begin") || strings.EqualFold(word, "start") || strings.EqualFold(word, "savep") {
			return true
		}
	}
	return false
}

// CheckPoolCall fails if sql would begin a transaction and leave it open, which a call of a pool must not do.
func (c *Conn) CheckPoolCall(sql string) error {
	if !MayBegin(sql) {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.handle == nil {
		// The statement reports that.
		return nil
	}
	var native *C.quorate_error
	status := C.quorate_connection_check_pool_call(c.handle, stringData(sql), C.size_t(len(sql)), &native)
	runtime.KeepAlive(sql)
	return failed(unbounded, status, native)
}

const lostTransaction = "a statement has left a transaction open on a pool, which has rolled it back: " +
	"begin with BeginTx, or hold one connection (Conn)"

// LoseTransaction says that the open transaction ends with the connection, while the program may count on it.
func (c *Conn) LoseTransaction() error {
	c.pool.hasLostTransaction.Store(true)
	c.pool.warn(lostTransaction)
	return Errorf(KindMisuse, "%s", lostTransaction)
}

// sharedLosses has a flag for the hash of each name of ShareLosses.
var sharedLosses sync.Map

// ShareLosses makes a new pool count as one with all others of that name, for LoseTransaction.
func (p *Pool) ShareLosses(name string) {
	flag, _ := sharedLosses.LoadOrStore(sha256.Sum256([]byte(name)), p.hasLostTransaction)
	p.hasLostTransaction = flag.(*atomic.Bool)
}

// TakeLostTransaction fails once after LoseTransaction of any connection of the pool, unless this one has a transaction of its own.
func (c *Conn) TakeLostTransaction() error {
	if lost := c.pool.hasLostTransaction; lost.Load() && !c.InTransaction() && lost.Swap(false) {
		return Errorf(KindMisuse, "%s", lostTransaction)
	}
	return nil
}

// RefuseWrites makes the open transaction read-only.
func (c *Conn) RefuseWrites(ctx context.Context) error {
	return c.call(ctx, func(b *bounds) error {
		var native *C.quorate_error
		status := C.qg_connection_refuse_writes(c.handle, b.timeout, b.handle(), &native)
		return failed(ctx, status, native)
	})
}
