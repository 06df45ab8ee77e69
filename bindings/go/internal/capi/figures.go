package capi

// #include "shim.h"
import "C"

import (
	"sync/atomic"
	"time"
)

// queueCounters count the waits for a connection that happen in the queue, of which the library does not know.
type queueCounters struct{ waits, waitNanoseconds, cancelled atomic.Int64 }

// count records a wait that has ended with err.
func (q *queue) count(waited time.Duration, err error) {
	if err == nil {
		q.counters.waits.Add(1)
		q.counters.waitNanoseconds.Add(int64(waited))
	} else if !q.isClosed() {
		q.counters.cancelled.Add(1)
	}
}

func (q *queue) isClosed() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.closed
}

// Figures are the statistics of a pool that pgxpool has, with its meanings.
type Figures struct {
	Max, Acquired, Constructing, Idle              int32
	Acquires, EmptyAcquires, CanceledAcquires      int64
	NewConns, LifetimeDestroyed, IdleTimeDestroyed int64
	EmptyAcquireTime                               time.Duration
	// Multiplexed is not one of pgxpool's.
	Multiplexed int64
}

// Figures returns the current figures, which are zeros after the pool was closed.
func (p *Pool) Figures() Figures {
	if p.isFree() {
		return Figures{}
	}
	stat := func(stat Stat) int64 { return int64(p.Stat(stat)) }
	own := &p.queue.counters
	f := Figures{
		Max:               int32(stat(StatMaxConns)),
		Constructing:      int32(stat(C.QUORATE_STAT_OPENING)),
		Acquired:          int32(stat(StatInUse)),
		Idle:              int32(stat(StatIdle)),
		EmptyAcquires:     stat(C.QUORATE_STAT_EMPTY_ACQUIRES) + own.waits.Load(),
		EmptyAcquireTime:  time.Duration(stat(C.QUORATE_STAT_EMPTY_ACQUIRE_NANOSECONDS) + own.waitNanoseconds.Load()),
		Acquires:          stat(StatAcquires),
		CanceledAcquires:  stat(C.QUORATE_STAT_CANCELLED_ACQUIRES) + own.cancelled.Load(),
		NewConns:          stat(StatConnects),
		LifetimeDestroyed: stat(C.QUORATE_STAT_LIFETIME_CLOSES),
		IdleTimeDestroyed: stat(C.QUORATE_STAT_IDLE_CLOSES),
		Multiplexed:       stat(C.QUORATE_STAT_MULTIPLEXED),
	}
	// The figures are read one after the other, and an attempt to connect may have failed in between.
	if f.Constructing > f.Acquired {
		f.Constructing = f.Acquired
	}
	f.Acquired -= f.Constructing
	// A goroutine may wait in the queue and then find no idle connection, or be cancelled.
	if f.EmptyAcquires > f.Acquires {
		f.EmptyAcquires = f.Acquires
	}
	return f
}
