// Package strategies contains the strategies that spread calls over the instances of a Picodata cluster, and the
// interfaces for custom strategies; see picodata.WithBalanceStrategy.
//
// All of them choose among the instances that are online, and skip those that failed recently if others are available.
// If no connection to the chosen instance is available, the call uses another.
package strategies

import (
	"math/rand"
	"sync/atomic"

	"github.com/quorate/quorate/bindings/go/internal/capi"
)

// BalanceStrategy chooses the next instance, by its index. Several goroutines call it at once. It should return within
// microseconds, and must not use the pool.
type BalanceStrategy interface {
	// Next returns a number below poolSize, which is at least 2. current belongs to the strategy: it starts at 0 and
	// is changed with package sync/atomic.
	Next(current *uint64, poolSize uint64) uint64
	// Type returns the name of the strategy.
	Type() string
}

// Chooser is a strategy that needs to know its candidates: a pool calls Choose instead of Next.
type Chooser interface {
	BalanceStrategy
	// Choose returns the index of one of the candidates. There are at least two, sorted by UUID. They are valid only
	// during the call.
	Choose(candidates []Candidate) int
}

// Candidate is an instance that may serve a call, with its current state.
type Candidate = capi.Candidate

// RoundRobin chooses each instance in turn.
type RoundRobin struct{}

// NewRoundRobinStrategy returns a strategy that chooses each instance in turn. It is the default of a pool.
func NewRoundRobinStrategy() RoundRobin { return RoundRobin{} }

// Next returns each number in turn.
func (RoundRobin) Next(current *uint64, poolSize uint64) uint64 { return inTurn(current, poolSize) }

// Type returns "RoundRobin".
func (RoundRobin) Type() string { return "RoundRobin" }

// Random chooses an instance at random.
type Random struct{}

// NewRandomStrategy returns a strategy that chooses an instance at random.
func NewRandomStrategy() Random { return Random{} }

// Next returns a random number.
func (Random) Next(_ *uint64, poolSize uint64) uint64 {
	return uint64(rand.Int63n(int64(poolSize)))
}

// Type returns "Random".
func (Random) Type() string { return "Random" }

// LeastBusy chooses the instance with the fewest connections of this pool in use, and breaks ties at random.
type LeastBusy struct{}

// NewLeastBusyStrategy returns a strategy that chooses the instance with the fewest connections of this pool in use,
// and breaks ties at random.
func NewLeastBusyStrategy() LeastBusy { return LeastBusy{} }

// Next returns each number in turn, because only the pool knows how busy the instances are.
func (LeastBusy) Next(current *uint64, poolSize uint64) uint64 { return inTurn(current, poolSize) }

// Type returns "LeastBusy".
func (LeastBusy) Type() string { return "LeastBusy" }

// LowestLatency chooses the instance that replies fastest.
type LowestLatency struct{}

// NewLowestLatencyStrategy returns a strategy that chooses the instance that replies fastest.
func NewLowestLatencyStrategy() LowestLatency { return LowestLatency{} }

// Next returns each number in turn, because only the pool knows the latencies.
func (LowestLatency) Next(current *uint64, poolSize uint64) uint64 { return inTurn(current, poolSize) }

// Type returns "LowestLatency".
func (LowestLatency) Type() string { return "LowestLatency" }

func inTurn(current *uint64, poolSize uint64) uint64 {
	return (atomic.AddUint64(current, 1) - 1) % poolSize
}
