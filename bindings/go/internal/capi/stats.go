package capi

// #include "shim.h"
import "C"

import "time"

// Stat identifies a statistic of a pool.
type Stat int32

// The statistics of a pool that the packages show; see quorate_stat in quorate.h.
const (
	StatMaxConns        Stat = C.QUORATE_STAT_MAX_CONNS
	StatIdle            Stat = C.QUORATE_STAT_IDLE
	StatInUse           Stat = C.QUORATE_STAT_IN_USE
	StatAcquires        Stat = C.QUORATE_STAT_ACQUIRES
	StatConnects        Stat = C.QUORATE_STAT_CONNECTS
	StatUsableInstances Stat = C.QUORATE_STAT_USABLE_INSTANCES
	StatGroups          Stat = C.QUORATE_STAT_GROUPS
	StatGroupedWrites   Stat = C.QUORATE_STAT_GROUPED_WRITES
	StatLargestGroup    Stat = C.QUORATE_STAT_LARGEST_GROUP
)

// Stat returns a statistic of the pool, or 0 after the pool was closed.
func (p *poolHandle) Stat(stat Stat) uint64 {
	var figure C.uint64_t
	_ = p.use(func(handle *C.quorate_pool) error {
		C.quorate_pool_stat(handle, C.int32_t(stat), &figure, nil)
		return nil
	})
	return uint64(figure)
}

// EndpointStats holds a pool's statistics for one node or instance, at the moment they were read.
type EndpointStats struct {
	// Address has the form host:port.
	Address string
	// Connections is the number of open connections, in use and idle.
	Connections uint32
	Idle        uint32
	InUse       uint32
	// Waiting is the number of callers that wait for a connection within the library.
	Waiting uint32
	// Latency is a moving average of the response time. It is negative unless the balance strategy uses latency.
	Latency time.Duration
	// LeftOut reports whether the pool temporarily avoids this endpoint because several calls to it have failed.
	LeftOut bool
}

// Endpoints returns the statistics of each node or instance that the pool has connected to, in the order of their
// addresses. It returns nil after the pool was closed.
func (p *Pool) Endpoints() []EndpointStats {
	var list []EndpointStats
	_ = p.use(func(handle *C.quorate_pool) error {
		var endpoints *C.quorate_endpoints
		if C.quorate_pool_endpoints(handle, &endpoints, nil) != C.QUORATE_STATUS_OK {
			return nil
		}
		defer C.quorate_endpoints_free(endpoints)
		count := C.quorate_endpoints_len(endpoints)
		list = make([]EndpointStats, count)
		for i := range list {
			one := C.quorate_endpoints_get(endpoints, C.size_t(i))
			list[i] = EndpointStats{
				Address:     bytesText(one.address),
				Connections: uint32(one.connections),
				Idle:        uint32(one.idle),
				InUse:       uint32(one.in_use),
				Waiting:     uint32(one.waiting),
				Latency:     latency(one.latency_us),
				LeftOut:     bool(one.left_out),
			}
		}
		return nil
	})
	return list
}

// latency converts the library's microseconds. The result is negative if the latency was not measured.
func latency(microseconds C.int64_t) time.Duration {
	return time.Duration(microseconds) * time.Microsecond
}
