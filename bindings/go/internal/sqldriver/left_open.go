package sqldriver

import (
	"runtime"
	"strings"
)

// A transaction that a statement has begun is lost if database/sql takes its connection back, and the statements after it would
// each be committed. That is noticed when it happens, and fails the pool's next statement.
//
// database/sql makes the same calls of a driver for DB.Exec as for Conn.Exec and Conn.Close. So the stack is asked about the two cases
// that it can prove: a DB.Exec that no wrapper stands behind is refused before it runs, and to close a Conn is a rollback.

// origin is what the stack proves about a call.
type origin int

const (
	unproved origin = iota
	// byPool is a statement of a DB that database/sql has passed straight to this driver.
	byPool
	// byHolder is a call of a Conn or a Tx.
	byHolder
)

func originOfCall() origin {
	callers := make([]uintptr, 128)
	frames := runtime.CallersFrames(callers[:runtime.Callers(2, callers)])
	isDirect, last := true, ""
	for more := true; more; {
		var frame runtime.Frame
		frame, more = frames.Next()
		name := strings.TrimPrefix(frame.Function, "database/sql.")
		if name == frame.Function {
			last = name
			isDirect = isDirect && strings.Contains(name, "/internal/sqldriver.")
			continue
		}
		// database/sql calls the methods without a context only of a wrapper.
		isDirect = isDirect && strings.HasSuffix(last, "Context")
		switch strings.TrimSuffix(name, "Context") {
		// Only a statement of a DB is prepared again, by Stmt or by Tx.Stmt.
		case "(*DB).Exec", "(*DB).Query", "(*DB).Prepare", "(*Stmt).Exec", "(*Stmt).Query", "(*Tx).Stmt":
			if isDirect {
				return byPool
			}
			return unproved
		case "(*DB).BeginTx", "(*Conn).BeginTx", "(*Conn).Exec", "(*Conn).Query", "(*Conn).Prepare", "(*Conn).Raw", "(*Conn).close",
			"(*Tx).Exec", "(*Tx).Query", "(*Tx).Prepare", "(*Tx).close":
			return byHolder
		}
	}
	return unproved
}

// checkCall runs before each statement. originOf is asked only about one that would leave a transaction open.
func (c *Conn) checkCall(query string, originOf func() origin) error {
	if c.keepsTransactions {
		return nil
	}
	if err := c.conn.TakeLostTransaction(); err != nil {
		return c.fail(err)
	}
	if err := c.conn.CheckPoolCall(query); err != nil {
		origin := originOf()
		if origin == byPool {
			return c.fail(err)
		}
		c.mayBeLeftOpen = origin == unproved
	}
	return nil
}

// checkReturn runs when database/sql takes the connection back.
func (c *Conn) checkReturn() (lost error) {
	if c.mayBeLeftOpen && c.conn.InTransaction() && originOfCall() != byHolder {
		lost = c.conn.LoseTransaction()
	}
	c.mayBeLeftOpen = false
	return lost
}

// KeepTransactions is for a driver around this one that keeps a connection with an open transaction in the pool of
// database/sql, as go-dqlite does. DB.Exec may then begin one.
func (c *Conn) KeepTransactions() { c.keepsTransactions = true }
