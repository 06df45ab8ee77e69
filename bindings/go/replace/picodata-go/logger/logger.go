// Package logger has the logger of all pools. It is a part of quorate's replacement for picodata-go.
package logger

import (
	"sync/atomic"

	"github.com/quorate/quorate/bindings/go/picodata/logger"
)

// Logger receives messages. Several goroutines call it at once; it must not use a pool.
type Logger = logger.Logger

// LogLevel is the severity of a message.
type LogLevel = logger.LogLevel

// The levels, from the one that lets no message pass to the one that lets all pass.
const (
	LevelNone  = logger.LevelNone
	LevelError = logger.LevelError
	LevelWarn  = logger.LevelWarn
	LevelInfo  = logger.LevelInfo
	LevelDebug = logger.LevelDebug
)

// current is read by the threads of the pools while the program may replace it.
var current atomic.Pointer[Logger]

func init() { SetDefaultLogger(logger.New()) }

// SetDefaultLogger replaces the logger of all pools. The first one writes with log.Print, from LevelInfo on.
func SetDefaultLogger(logger Logger) { current.Store(&logger) }

// SetLevel tells the logger which messages are wanted.
func SetLevel(level LogLevel) error { return (*current.Load()).SetLevel(level) }

// Log passes a message to the logger; fields are the arguments of msg, a format of package fmt.
func Log(level LogLevel, msg string, fields ...any) { (*current.Load()).Log(level, msg, fields...) }
