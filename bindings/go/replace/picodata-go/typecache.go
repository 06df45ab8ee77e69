package picodata

import (
	"sync"
	"time"
)

// typesMaxAge is how long the types of a statement's parameters are used before a connection is asked again. That takes
// no round trip if the connection has prepared the statement; it learns of a changed table when it runs it.
const typesMaxAge = time.Second

// typeCache has the types of the parameters of recent statements, by their texts. It is safe for concurrent use.
type typeCache struct {
	size int

	mu    sync.RWMutex
	texts map[string]knownTypes
}

type knownTypes struct {
	oids  []uint32
	since time.Time
}

// get returns nil if the types are not known.
func (c *typeCache) get(sql string) []uint32 {
	c.mu.RLock()
	known := c.texts[sql]
	c.mu.RUnlock()
	if known.oids == nil || time.Since(known.since) > typesMaxAge {
		return nil
	}
	return known.oids
}

func (c *typeCache) put(sql string, oids []uint32) {
	if c.size <= 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, isKnown := c.texts[sql]; c.texts == nil || !isKnown && len(c.texts) >= c.size {
		c.texts = map[string]knownTypes{}
	}
	c.texts[sql] = knownTypes{oids, time.Now()}
}

func (c *typeCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.texts = nil
}
