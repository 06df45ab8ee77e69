package capi

import (
	"fmt"
	"sync"

	"github.com/quorate/quorate/bindings/go/internal/value"
)

// warnedTypes has the types of which a pool has said that their fields are dropped.
var warnedTypes sync.Map

// IsAs03 reports whether the option compatibility is 0.3.
func (c *Conn) IsAs03() bool { return c.pool.isAs03 }

// forType returns the form of a parameter for the server's type with this number.
func (p *Pool) forType(arg *value.Value, number uint32) (value.Value, error) {
	v, err := arg.ForType(number)
	for p.isAs03 && v.Change != nil {
		v, err = v.Change.Former()
	}
	if err == nil && v.Change != nil && v.Change.Dropped != nil {
		if _, isKnown := warnedTypes.LoadOrStore(v.Change.Dropped, true); !isKnown {
			p.warn(fmt.Sprintf("a %v is stored as the result of its method String or Error, without its fields; to store "+
				"its JSON, as quorate 0.3 did, give it JSON tags, pass the result of json.Marshal, or set compatibility=0.3", v.Change.Dropped))
		}
	}
	return v, err
}
