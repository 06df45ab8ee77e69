package capi

// #include "shim.h"
import "C"

import (
	"runtime"
	"strings"
	"sync"
)

// SQL describes what a text does.
type SQL struct {
	// Command is PostgreSQL's name for what the first statement does, such as INSERT or CREATE TABLE. It is empty if
	// there is no statement.
	Command string
	// IsOne reports whether the text is exactly one statement.
	IsOne bool
}

// The number of texts that are cached, and the maximum length of one: enough for the texts that a program itself
// contains.
const (
	maxTexts = 1024
	maxText  = 4096
)

// read caches the texts that were parsed: a program runs the same ones again and again.
var read = struct {
	sync.RWMutex
	texts map[string]SQL
}{texts: map[string]SQL{}}

// ReadSQL parses a text by PostgreSQL's rules.
func ReadSQL(text string) SQL {
	read.RLock()
	known, ok := read.texts[text]
	read.RUnlock()
	if ok {
		return known
	}
	found := readSQL(text, C.QUORATE_DIALECT_POSTGRES)
	if len(text) <= maxText {
		read.Lock()
		if len(read.texts) == maxTexts {
			read.texts = map[string]SQL{}
		}
		read.texts[text] = found
		read.Unlock()
	}
	return found
}

// ReadSQLite parses a text by SQLite's rules.
func ReadSQLite(text string) SQL { return readSQL(text, C.QUORATE_DIALECT_SQLITE) }

func readSQL(text string, dialect C.int32_t) SQL {
	var native C.quorate_sql
	// This fails if the text is not UTF-8. Such a text is rejected when it is sent.
	C.quorate_sql_read(stringData(text), C.size_t(len(text)), dialect, &native, nil)
	runtime.KeepAlive(text)
	return SQL{Command: C.GoString(&native.command[0]), IsOne: native.statements == 1}
}

// parameterIndexes returns the index of each `:name` in a text for PostgreSQL, or nil if its parameters have another style.
func parameterIndexes(text string) map[string]int {
	spans := make([]C.quorate_span, strings.Count(text, ":")+1)
	var count C.size_t
	status := C.quorate_sql_parameters(stringData(text), C.size_t(len(text)), C.QUORATE_DIALECT_POSTGRES, &spans[0],
		C.size_t(len(spans)), &count, nil)
	runtime.KeepAlive(text)
	if status != C.QUORATE_STATUS_OK || int(count) > len(spans) {
		return nil
	}
	indexes := map[string]int{}
	for _, span := range spans[:count] {
		name := text[span.start+1 : span.start+span.length]
		if _, isKnown := indexes[name]; !isKnown {
			indexes[name] = len(indexes)
		}
	}
	return indexes
}
