package picodata

import (
	"github.com/quorate/quorate/bindings/go/internal/capi"
	"github.com/quorate/quorate/bindings/go/quorate"
)

// WithStatementHook sets the function that gets a report of each statement of the pool.
func WithStatementHook(hook quorate.StatementHook) PoolOption {
	return func(o *poolOpts) error {
		if hook == nil {
			return capi.Errorf(capi.KindConfig, "the statement hook is nil")
		}
		o.hook = hook
		return nil
	}
}
