package sqldriver

import (
	"context"
	"database/sql/driver"
	"time"

	"github.com/quorate/quorate/bindings/go/internal/capi"
)

// Begin begins a transaction.
//
// Deprecated: use BeginTx.
func (c *Conn) Begin() (driver.Tx, error) {
	return c.BeginTx(context.Background(), driver.TxOptions{})
}

// The numbers of the database/sql isolation levels that need special treatment here.
const (
	levelDefault      = 0
	levelSerializable = 6
)

// isolationLevels maps the levels of database/sql to those of PostgreSQL ("SET TRANSACTION" in its manual): to the
// weakest that guarantees as much.
var isolationLevels = map[driver.IsolationLevel]string{
	1:                 "READ UNCOMMITTED",
	2:                 "READ COMMITTED",
	3:                 "REPEATABLE READ", // write committed
	4:                 "REPEATABLE READ",
	5:                 "REPEATABLE READ", // snapshot
	levelSerializable: "SERIALIZABLE",
}

// BeginTx begins a transaction.
//
// A dqlite transaction is serializable, even if a weaker level is requested. It takes the write lock at once, or
// waits for it, so that a transaction that has read is always able to write. A read-only transaction takes no write
// lock, and cannot write. The option `transaction_mode` of the connection string changes this.
//
// A PostgreSQL transaction has the server's default level unless another one is requested. Picodata has no
// transactions.
func (c *Conn) BeginTx(ctx context.Context, opts driver.TxOptions) (driver.Tx, error) {
	level, offered := isolationLevels[opts.Isolation]
	if opts.Isolation != levelDefault && !offered {
		return nil, c.fail(capi.Errorf(capi.KindUnsupported, "isolation level %d is not supported", int(opts.Isolation)))
	}
	mode, settings := capi.Configured, ""
	switch {
	case c.dqlite && opts.ReadOnly:
		mode = capi.Deferred
	case c.dqlite:
	case offered && opts.ReadOnly:
		settings = "SET TRANSACTION ISOLATION LEVEL " + level + " READ ONLY"
	case offered:
		settings = "SET TRANSACTION ISOLATION LEVEL " + level
	}
	tx, err := c.conn.Begin(ctx, mode)
	if err != nil {
		return nil, c.fail(err)
	}
	c.mayBeLeftOpen, c.isRolledBack = false, false
	begun := &Tx{ctx: ctx, tx: tx, conn: c}
	if settings != "" {
		_, err = c.conn.Exec(ctx, settings, nil)
	} else if opts.ReadOnly {
		err = c.conn.RefuseWrites(ctx)
	}
	if err != nil {
		_ = begun.Rollback()
		return nil, c.fail(err)
	}
	return begun, nil
}

// rollbackTimeout is the timeout of a rollback if the context of its transaction has ended. After a timeout the session is
// closed, which undoes the same changes.
const rollbackTimeout = 50 * time.Millisecond

// Tx is a transaction.
type Tx struct {
	// ctx is the context of BeginTx. It also bounds the end of the transaction.
	ctx  context.Context
	tx   *capi.Tx
	conn *Conn
}

var _ driver.Tx = (*Tx)(nil)

// Commit commits the transaction.
func (t *Tx) Commit() error {
	err := t.tx.Commit(t.ctx)
	if t.tx.IsOpen() {
		// The context had ended before the commit.
		_ = t.Rollback()
	}
	return t.conn.fail(err)
}

// Rollback rolls back the transaction.
func (t *Tx) Rollback() error {
	ctx := t.ctx
	if ctx.Err() != nil {
		short, cancel := context.WithTimeout(capi.WithoutEnd(ctx), rollbackTimeout)
		defer cancel()
		ctx, t.conn.isRolledBack = short, true
	}
	return t.conn.fail(t.tx.Rollback(ctx))
}

// CheckTransaction fails if database/sql may have rolled back without the program's knowledge. A call that takes the
// *sql.Conn in place of its *sql.Tx would then commit by itself.
func (c *Conn) CheckTransaction() error {
	if !c.isRolledBack || c.conn.InTransaction() {
		return nil
	}
	return capi.Errorf(capi.KindMisuse, "the transaction of this connection was rolled back when its context ended: call "+
		"BeginTx again, or take another connection")
}
