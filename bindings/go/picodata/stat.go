package picodata

import (
	"time"

	"github.com/quorate/quorate/bindings/go/internal/capi"
)

// Stat provides the statistics of a pool, with the methods of pgxpool's Stat.
type Stat struct {
	pool *capi.Pool
	// fixed holds the figures of a snapshot.
	fixed *capi.Figures
}

// Stat returns a live view of the pool's statistics. For fixed values, see Snapshot.
func (p *Pool) Stat() *Stat { return &Stat{pool: p.native} }

// Snapshot returns a copy of the current statistics that does not change, like pgxpool's Stat.
func (s *Stat) Snapshot() *Stat {
	figures := s.figures()
	return &Stat{fixed: &figures}
}

func (s *Stat) figures() capi.Figures {
	if s.fixed != nil {
		return *s.fixed
	}
	return s.pool.Figures()
}

// MaxConns returns the maximum number of connections to one instance.
func (s *Stat) MaxConns() int32 { return s.figures().Max }

// TotalConns returns the number of connections: the sum of ConstructingConns, AcquiredConns and IdleConns.
func (s *Stat) TotalConns() int32 {
	figures := s.figures()
	return figures.Constructing + figures.Acquired + figures.Idle
}

// IdleConns returns the number of idle connections.
func (s *Stat) IdleConns() int32 { return s.figures().Idle }

// AcquiredConns returns the number of connections in use.
func (s *Stat) AcquiredConns() int32 { return s.figures().Acquired }

// ConstructingConns returns the number of connections that are being opened.
func (s *Stat) ConstructingConns() int32 { return s.figures().Constructing }

// AcquireCount returns how often a connection was checked out.
func (s *Stat) AcquireCount() int64 { return s.figures().Acquires }

// AcquireDuration returns the total time that the checkouts counted by AcquireCount took. Taking an idle connection is
// not timed, so it equals EmptyAcquireWaitTime.
func (s *Stat) AcquireDuration() time.Duration { return s.figures().EmptyAcquireTime }

// EmptyAcquireCount returns how many checkouts found no idle connection, and got one after they had waited for it or
// opened it.
func (s *Stat) EmptyAcquireCount() int64 { return s.figures().EmptyAcquires }

// EmptyAcquireWaitTime returns the total time that the checkouts counted by EmptyAcquireCount took.
func (s *Stat) EmptyAcquireWaitTime() time.Duration { return s.figures().EmptyAcquireTime }

// CanceledAcquireCount returns how many checkouts were cancelled or timed out.
func (s *Stat) CanceledAcquireCount() int64 { return s.figures().CanceledAcquires }

// NewConnsCount returns how many connections have been opened.
func (s *Stat) NewConnsCount() int64 { return s.figures().NewConns }

// MaxLifetimeDestroyCount returns how many connections were closed because of MaxConnLifetime.
func (s *Stat) MaxLifetimeDestroyCount() int64 { return s.figures().LifetimeDestroyed }

// MaxIdleDestroyCount returns how many connections were closed because of MaxConnIdleTime.
func (s *Stat) MaxIdleDestroyCount() int64 { return s.figures().IdleTimeDestroyed }

// MultiplexedCount returns how many statements have shared a connection instead of waiting for one; see the option
// multiplexing.
func (s *Stat) MultiplexedCount() int64 { return s.figures().Multiplexed }

// EndpointStats holds a pool's statistics for one instance.
type EndpointStats = capi.EndpointStats

// EndpointStats returns the current statistics of each instance that the pool sends calls to, sorted by address. It
// returns nil after the pool was closed.
func (p *Pool) EndpointStats() []EndpointStats { return p.native.Endpoints() }
