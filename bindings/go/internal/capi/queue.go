package capi

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// queue admits only as many goroutines to the library as there can be connections. The others wait here, in the order
// of their arrival, without occupying an operating system thread each.
type queue struct {
	mu      sync.Mutex
	inside  int
	waiting []*waiter
	closed  bool
	// emptied is called after the last goroutine has left.
	emptied func()
	// capacity returns how many connections there can be. This changes as a cluster grows and shrinks.
	capacity func() int
	// multiplexes reports whether statements may share a connection instead of waiting for one.
	multiplexes func() bool
	// known and mayShare are the last results of these functions, and asked the time of those calls.
	known    int
	mayShare bool
	asked    time.Time
	// recheckScheduled reports whether a timer is running that checks the capacity again for the waiters.
	recheckScheduled bool
	// limit is how long a goroutine waits at most. timeout is that of a call whose context has no deadline. 0 means
	// no limit.
	limit, timeout time.Duration
	counters       queueCounters
	// sharing is the number of goroutines whose statements share connections. They are not inside.
	sharing atomic.Int64
}

// capacityMaxAge is the maximum age of the known capacity.
const capacityMaxAge = 100 * time.Millisecond

type waiter struct {
	ready chan error
	// settled reports whether a result has been, or is being, sent to ready.
	settled bool
	// timer is nil until a wait has had a time limit. It is stopped between waits, and its channel is empty.
	timer *time.Timer
	// params has room for the parameters of most statements that are queued to share a connection.
	params *[16]param
}

// startTimer returns a channel that receives after limit, or nil if that is 0. stopTimer must follow.
func (t *waiter) startTimer(limit time.Duration) <-chan time.Time {
	if limit <= 0 {
		t.timer = nil
		return nil
	}
	if t.timer == nil {
		t.timer = time.NewTimer(limit)
	} else {
		t.timer.Reset(limit)
	}
	return t.timer.C
}

func (t *waiter) stopTimer() {
	// It may have fired, or be about to.
	if t.timer != nil && !t.timer.Stop() {
		t.timer = nil
	}
}

// waiters has waiters to use again: while a pool is full, every call needs one.
var waiters = sync.Pool{New: func() interface{} { return &waiter{ready: make(chan error, 1)} }}

// arrive admits a goroutine that has one statement, if there is room. If not, it reports whether the statement should be
// offered to share a connection.
func (q *queue) arrive() (isInside, mayShare bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	room := q.room()
	// While many share, the connections that are free for a moment are left to them.
	if !q.closed && len(q.waiting) == 0 && q.inside < room && q.sharing.Load() < 2*int64(room) {
		q.inside++
		return true, false
	}
	return false, q.mayShare && !q.closed
}

// enter waits until there is room. It returns how long the call has waited, including the time before.
func (q *queue) enter(ctx context.Context, before time.Duration) (waited time.Duration, err error) {
	q.mu.Lock()
	if q.closed {
		q.mu.Unlock()
		return before, closedPool()
	}
	if len(q.waiting) == 0 && q.inside < q.room() {
		q.inside++
		q.mu.Unlock()
		return before, nil
	}
	t := waiters.Get().(*waiter)
	defer waiters.Put(t)
	t.settled = false
	q.waiting = append(q.waiting, t)
	q.scheduleRecheck()
	q.mu.Unlock()
	begun := time.Now()
	err = q.wait(ctx, t, before)
	waited = before + time.Since(begun)
	q.count(waited, err)
	return waited, err
}

// timeLimit returns how long a goroutine waits at most, and the option that sets this; 0 means no limit.
func (q *queue) timeLimit(ctx context.Context) (limit time.Duration, option string) {
	if _, limited := ctx.Deadline(); !limited && q.timeout > 0 && (q.limit <= 0 || q.timeout < q.limit) {
		return q.timeout, "timeout"
	}
	return q.limit, "acquire_timeout"
}

func (q *queue) wait(ctx context.Context, t *waiter, before time.Duration) error {
	limit, option := q.timeLimit(ctx)
	left := limit - before
	if limit > 0 && left <= 0 {
		left = time.Nanosecond
	}
	expired := t.startTimer(left)
	defer t.stopTimer()
	var failure error
	select {
	case err := <-t.ready:
		return err
	case <-ctx.Done():
		ended := notSent(ctx.Err()).because("no connection became free")
		if ended.Kind == KindTimeout {
			ended.Kind = KindPoolTimeout
		}
		failure = Publish(ended)
	case <-expired:
		failure = Errorf(KindPoolTimeout, "no connection became free within %v (the option %s)", limit, option)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if t.settled {
		// The goroutine was admitted at the same moment, but does not enter.
		if err := <-t.ready; err == nil {
			q.inside--
			q.admit()
		}
		return failure
	}
	for i, other := range q.waiting {
		if other == t {
			q.waiting = append(q.waiting[:i], q.waiting[i+1:]...)
			break
		}
	}
	return failure
}

// leave makes room for another goroutine.
func (q *queue) leave() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.inside--
	q.admit()
	if q.inside == 0 && q.emptied != nil {
		// The goroutine that leaves may hold a lock that emptied waits for.
		go q.emptied()
		q.emptied = nil
	}
}

// admit admits the next waiters while there is room.
func (q *queue) admit() {
	if len(q.waiting) == 0 {
		return
	}
	for room := q.room(); len(q.waiting) > 0 && q.inside < room; q.inside++ {
		next := q.waiting[0]
		q.waiting = q.waiting[1:]
		next.settled = true
		next.ready <- nil
	}
}

// room returns how many goroutines may be inside. It asks the library again after a while, not for each call.
func (q *queue) room() int {
	// Since reads one clock, and Now two.
	if time.Since(q.asked) >= capacityMaxAge {
		q.known, q.mayShare, q.asked = q.capacity(), q.multiplexes(), time.Now()
	}
	return q.known
}

// scheduleRecheck admits waiters if there is more room although no goroutine has left, because another instance was found.
func (q *queue) scheduleRecheck() {
	if q.recheckScheduled {
		return
	}
	q.recheckScheduled = true
	time.AfterFunc(capacityMaxAge, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.recheckScheduled = false
		q.admit()
		if len(q.waiting) > 0 {
			q.scheduleRecheck()
		}
	})
}

// close turns away all waiters and later callers. It reports whether goroutines are still inside; after the last of
// them has left, emptied is called, if it is not nil.
func (q *queue) close(emptied func()) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	if q.inside > 0 {
		q.emptied = emptied
	}
	for _, t := range q.waiting {
		t.settled = true
		t.ready <- closedPool()
	}
	q.waiting = nil
	return q.inside > 0
}

func closedPool() error {
	return Errorf(KindClosed, "the pool was closed")
}
