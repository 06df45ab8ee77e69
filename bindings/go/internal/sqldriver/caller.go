package sqldriver

import (
	"runtime"
	"strings"
)

// isCallOfPool reports whether database/sql takes the connection back after the running call, or after each use of the
// statement that the call prepares. It makes the same calls of a driver for DB.Exec as for Conn.Exec, so only the stack tells
// them apart. The innermost exported method of database/sql decides, because a driver may be wrapped.
func isCallOfPool() bool {
	callers := make([]uintptr, 128)
	frames := runtime.CallersFrames(callers[:runtime.Callers(2, callers)])
	for more := true; more; {
		var frame runtime.Frame
		frame, more = frames.Next()
		const prefix = "database/sql.(*"
		if !strings.HasPrefix(frame.Function, prefix) {
			continue
		}
		receiver, method, _ := strings.Cut(frame.Function[len(prefix):], ").")
		if isExported(receiver) && isExported(method) {
			// Only a statement of a DB is prepared again, by Stmt or by Tx.StmtContext.
			return receiver == "DB" || receiver == "Stmt" || method == "StmtContext"
		}
	}
	return false
}

func isExported(name string) bool { return name != "" && 'A' <= name[0] && name[0] <= 'Z' }

// checkCall fails if query would leave a transaction open on a connection that database/sql then closes. isOfPool is
// asked only about such a query.
func (c *Conn) checkCall(query string, isOfPool func() bool) error {
	if c.keepsTransactions {
		return nil
	}
	if err := c.conn.CheckPoolCall(query); err != nil && isOfPool() {
		return c.fail(err)
	}
	return nil
}

// KeepTransactions is for a driver around this one that keeps a connection with an open transaction in the pool of
// database/sql, as go-dqlite does. DB.Exec may then begin one.
func (c *Conn) KeepTransactions() { c.keepsTransactions = true }
