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

// MayBegin reports whether a text has one of the words that begin a transaction.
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

// MayNeedConn reports whether CheckPoolCall may fail for a text. It saves most statements a call of the library.
func MayNeedConn(sql string) bool {
	sql = strings.TrimLeft(strings.TrimRight(sql, "; \t\r\n"), " \t\r\n")
	begins := func(at int, words ...string) bool {
		for _, word := range words {
			if len(sql)-at >= len(word) && sql[at]|0x20 == word[0] && strings.EqualFold(sql[at:at+len(word)], word) {
				return true
			}
		}
		return false
	}
	if !begins(0, "select", "insert", "update", "delete", "with") {
		return true
	}
	for i := 0; i < len(sql); i++ {
		switch sql[i] | 0x20 {
		case ';':
			return true
		case 'a', 'c', 'l', 's', 't':
			if begins(i, "advisory", "changes", "last_insert", "set_config", "setseed", "settings", "temp") {
				return true
			}
		}
	}
	return false
}

// CheckPoolCall fails if sql needs the same connection for another call, which a pool does not give it: if it leaves a transaction
// open, only changes a setting, or reads last_insert_rowid() of an earlier call.
func (c *Conn) CheckPoolCall(sql string) error {
	if !MayNeedConn(sql) {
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
func (c *Conn) LoseTransaction() error { return c.Lose(lostTransaction) }

// Lose says that something else does. reason is the text of the error, and has no value of the program.
func (c *Conn) Lose(reason string) error {
	c.pool.loss.Store(&reason)
	c.pool.warn(reason)
	return Errorf(KindMisuse, "%s", reason)
}

// sharedLosses has the loss for the hash of each name of ShareLosses.
var sharedLosses sync.Map

// ShareLosses makes a new pool count as one with all others of that name, for Lose.
func (p *Pool) ShareLosses(name string) {
	loss, _ := sharedLosses.LoadOrStore(sha256.Sum256([]byte(name)), p.loss)
	p.loss = loss.(*atomic.Pointer[string])
}

// TakeLoss fails once after Lose of any connection of the pool, unless this one has a transaction of its own.
func (c *Conn) TakeLoss() error {
	if c.pool.loss.Load() == nil || c.InTransaction() {
		return nil
	}
	if reason := c.pool.loss.Swap(nil); reason != nil {
		return Errorf(KindMisuse, "%s", *reason)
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
