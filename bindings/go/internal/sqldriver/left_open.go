package sqldriver

import (
	"runtime"
	"strings"

	"github.com/quorate/quorate/bindings/go/internal/capi"
)

// A transaction that a statement has begun is lost if database/sql takes its connection back, and the statements after it would
// each be committed. That is noticed when it happens, and fails the pool's next statement. So does a setting, which the next
// statement has only if it happens to get the same connection.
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
	// byWrappedPool is a statement of a DB behind a wrapper, or one that the wrapper runs with it.
	byWrappedPool
)

func callers() *runtime.Frames {
	all := make([]uintptr, 128)
	return runtime.CallersFrames(all[:runtime.Callers(2, all)])
}

func originOfCall() origin {
	frames := callers()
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
			return byWrappedPool
		// A wrapper sets up each connection.
		case "(*DB).conn":
			return unproved
		case "(*DB).BeginTx", "(*Conn).BeginTx", "(*Conn).Exec", "(*Conn).Query", "(*Conn).Prepare", "(*Conn).Raw", "(*Conn).close",
			"(*Tx).Exec", "(*Tx).Query", "(*Tx).Prepare", "(*Tx).close":
			return byHolder
		}
	}
	return unproved
}

// migrators are the packages that turn foreign keys off on a DB, around a transaction, only so that DROP TABLE deletes no rows.
var migrators = []string{"ariga.io/atlas/sql/sqlite.", "entgo.io/ent/dialect/sql/schema.", "gorm.io/driver/sqlite."}

// isNeedless reports whether one of the migrators sends its pragma. DROP TABLE deletes no rows anyway, and the pragma that
// turns the keys on again might get another connection.
func isNeedless(query string) bool {
	if !strings.EqualFold(query, "PRAGMA foreign_keys = off") {
		return false
	}
	frames := callers()
	for more := true; more; {
		var frame runtime.Frame
		frame, more = frames.Next()
		for _, name := range migrators {
			if strings.HasPrefix(frame.Function, name) {
				return true
			}
		}
	}
	return false
}

// checkCall runs before each statement, and returns the text to run. originOf is asked only about one that a pool refuses.
func (c *Conn) checkCall(query string, originOf func() origin) (string, error) {
	if c.keepsTransactions {
		return query, nil
	}
	isFirst := !c.isUsed
	c.isUsed, c.refusal = true, nil
	if err := c.conn.TakeLoss(); err != nil {
		return "", c.fail(err)
	}
	err := c.conn.CheckPoolCall(query)
	if err == nil {
		return query, nil
	}
	origin := originOf()
	switch {
	case origin != byHolder && isNeedless(query):
		return "", nil
	case origin == byPool:
		return "", c.fail(err)
	case origin == byWrappedPool && isFirst && !capi.MayBegin(query):
		// It is the program's if the wrapper runs nothing behind it.
		c.refusal = err
	}
	c.mayBeLeftOpen = origin != byHolder
	return query, nil
}

// checkReturn runs when database/sql takes the connection back.
func (c *Conn) checkReturn() (lost error) {
	if c.mayBeLeftOpen && c.conn.InTransaction() && originOfCall() != byHolder {
		lost = c.conn.LoseTransaction()
	} else if c.refusal != nil {
		lost = c.conn.Lose("an earlier statement was of no use: " + c.refusal.Error())
	}
	c.mayBeLeftOpen, c.isRolledBack, c.isUsed, c.refusal = false, false, false, nil
	return lost
}

// KeepTransactions is for a driver around this one that keeps a connection with an open transaction in the pool of
// database/sql, as go-dqlite does. DB.Exec may then begin one, or change a setting of its connection.
func (c *Conn) KeepTransactions() { c.keepsTransactions = true }
