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

// The log levels, from logging nothing to logging everything.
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

// SetDefaultLogger replaces the logger of all pools. The initial logger writes messages of LevelInfo and more severe
// ones with log.Print.
func SetDefaultLogger(logger Logger) { current.Store(&logger) }

// SetLevel sets the level of the logger.
func SetLevel(level LogLevel) error { return (*current.Load()).SetLevel(level) }

// Log passes a message to the logger; msg is a fmt format string, and fields are its arguments.
func Log(level LogLevel, msg string, fields ...any) { (*current.Load()).Log(level, msg, fields...) }
