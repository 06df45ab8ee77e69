package dqlite

import "github.com/quorate/quorate/bindings/go/quorate"

// WithStatementHook sets the function that gets a report of each statement of a Driver.
func WithStatementHook(hook quorate.StatementHook) DriverOption {
	return func(o *driverOptions) { o.hook = hook }
}
