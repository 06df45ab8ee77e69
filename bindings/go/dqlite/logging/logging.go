// Package logging contains log functions for the dqlite packages, with the API of go-dqlite's package logging.
package logging

import (
	"fmt"

	"github.com/quorate/quorate/bindings/go/internal/cluster"
)

// Level is the severity of a message.
type Level = cluster.LogLevel

// The levels of messages. Nothing is logged at None.
const (
	None  = cluster.LogNone
	Debug = cluster.LogDebug
	Info  = cluster.LogInfo
	Warn  = cluster.LogWarn
	Error = cluster.LogError
)

// Func receives log messages. Several goroutines call it at once.
type Func = cluster.LogFunc

// Test returns a function that writes messages to the log of a test, a *testing.T or *testing.B. It must not be
// called after the test has ended.
func Test(t interface {
	Logf(format string, args ...interface{})
}) Func {
	return func(level Level, format string, args ...interface{}) {
		t.Logf("%s: %s", level, fmt.Sprintf(format, args...))
	}
}

// Stdout returns a function that writes messages to the standard output, one per line.
func Stdout() Func {
	return func(level Level, format string, args ...interface{}) {
		fmt.Printf("%s: %s\n", level, fmt.Sprintf(format, args...))
	}
}
