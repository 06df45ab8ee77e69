package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/quorate/quorate/bindings/go/quorate"
)

// keptRow is a row of `reports` or of `logged`, with its statement or message.
type keptRow struct{ verb, text, row string }

var (
	keptLock sync.Mutex
	kept     []keptRow
)

func keep(verb, text, row string) {
	keptLock.Lock()
	defer keptLock.Unlock()
	kept = append(kept, keptRow{verb, text, row})
}

func keepReport(_ context.Context, r *quorate.Report) {
	outcome := -1
	if r.Settled {
		outcome = -2
	} else if own := new(quorate.Error); errors.As(r.Err, &own) {
		outcome = int(own.Outcome)
	}
	keep("reports", r.SQL, fmt.Sprintf("text:%x int64:%d int64:%d int64:%d int64:%d int64:%d int64:%d bool:%s", r.Span().Name,
		r.Sets, len(r.Args), r.RowsReturned, r.RowsChanged, r.Retries, outcome, bit(r.Node != "")))
}

func setHook(connector *quorate.Connector) {
	must(0, connector.SetStatementHook(keepReport))
	must(0, connector.SetLog(func(level int, message string) { keep("logged", message, fmt.Sprint("int64:", level)) }))
}

func take(verb, part string) string {
	keptLock.Lock()
	defer keptLock.Unlock()
	reply, all := "rows", kept
	kept = nil
	for _, one := range all {
		if one.verb == verb && strings.Contains(one.text, part) {
			reply += " " + one.row + " ;"
		} else {
			kept = append(kept, one)
		}
	}
	return reply
}
