// Package logging has the levels and functions for log messages. It is quorate's replacement for go-dqlite's package.
package logging

import (
	"fmt"
	"testing"
)

// Level is the severity of a message.
type Level int

// The levels of messages. Nothing is logged at None.
const (
	None Level = iota
	Debug
	Info
	Warn
	Error
)

// String returns the name of the level.
func (l Level) String() string {
	if l < Debug || l > Error {
		return "UNKNOWN"
	}
	return [...]string{"DEBUG", "INFO", "WARN", "ERROR"}[l-Debug]
}

// Func receives log messages. Several goroutines call it at once.
type Func func(Level, string, ...interface{})

// Test returns a function that writes messages to the log of a test. It must not be called after the test has ended.
func Test(t *testing.T) Func {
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
