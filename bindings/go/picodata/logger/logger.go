// Package logger defines where a pool's messages are written; see picodata.WithLogger and picodata.WithLogLevel.
package logger

import (
	"fmt"
	"log"
	"sync/atomic"
)

// Logger receives the messages of a pool. Several goroutines call it at once; it must not use the pool.
type Logger interface {
	// Log receives a message; msg is a fmt format string, and fields are its arguments.
	Log(level LogLevel, msg string, fields ...any)
	// SetLevel sets the minimum severity of the messages to log.
	SetLevel(level LogLevel) error
}

// LogLevel is the severity of a message.
type LogLevel int

const (
	// LevelNone disables messages.
	LevelNone LogLevel = iota
	// LevelError is for problems that do not resolve by themselves.
	LevelError
	// LevelWarn is for transient problems.
	LevelWarn
	// LevelInfo is for changes, such as an instance that joins or leaves, or a new leader.
	LevelInfo
	// LevelDebug is for debugging messages.
	LevelDebug
)

// String returns the name of the level, or an error if there is no such level.
func (l LogLevel) String() (string, error) {
	names := [...]string{"NONE", "ERROR", "WARN", "INFO", "DEBUG"}
	if l < 0 || int(l) >= len(names) {
		return "", fmt.Errorf("picodata: there is no log level %d", int(l))
	}
	return names[l], nil
}

// New returns the default logger of a pool. It writes with the standard library's log.Print. At first it writes
// messages of LevelInfo and more severe ones.
func New() Logger { return &standard{level: int32(LevelInfo)} }

type standard struct{ level int32 }

func (s *standard) SetLevel(level LogLevel) error {
	if _, err := level.String(); err != nil {
		return err
	}
	atomic.StoreInt32(&s.level, int32(level))
	return nil
}

func (s *standard) Log(level LogLevel, msg string, fields ...any) {
	name, err := level.String()
	if err != nil || level == LevelNone || level > LogLevel(atomic.LoadInt32(&s.level)) {
		return
	}
	log.Printf("[%s] %s", name, fmt.Sprintf(msg, fields...))
}
