// Package strategies has the strategies that spread calls over the instances of a cluster. It is a part of quorate's
// replacement for picodata-go.
package strategies

import "github.com/quorate/quorate/bindings/go/picodata/strategies"

// BalanceStrategy chooses the next instance, by its index. Several goroutines call it at once; it must not use the pool.
type BalanceStrategy = strategies.BalanceStrategy

// NewRoundRobinStrategy returns a strategy that chooses each instance in turn.
func NewRoundRobinStrategy() strategies.RoundRobin { return strategies.RoundRobin{} }

// NewRandomStrategy returns a strategy that chooses an instance at random.
func NewRandomStrategy() strategies.Random { return strategies.Random{} }
