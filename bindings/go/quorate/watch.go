package quorate

import (
	"context"
	"database/sql"

	"github.com/quorate/quorate/bindings/go/internal/sqldriver"
)

// Watcher waits for changes of some tables of a dqlite database, whoever makes them. It is safe for concurrent use; if
// several goroutines wait, a change wakes one of them.
type Watcher struct{ native sqldriver.Watching }

// Watch begins to watch tables or views, whose names are not quoted. Without any, it watches the whole database. db may
// be of this driver, or of that for go-dqlite, as from App.Open. ctx is only for this call, which borrows a connection
// of db; the waits need none.
//
// Begin the watch, then read, then wait: no change gets in between. An unknown table is SQLite's error. PostgreSQL and
// Picodata give KindUnsupported.
func Watch(ctx context.Context, db *sql.DB, tables ...string) (*Watcher, error) {
	conn, err := db.Conn(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	var native sqldriver.Watching
	type watcher interface {
		Watch(context.Context, []string) (sqldriver.Watching, error)
	}
	err = withConnAs(conn, "Watch", func(own watcher) (err error) {
		native, err = own.Watch(ctx, tables)
		return err
	})
	if err != nil {
		return nil, err
	}
	return &Watcher{native}, nil
}

// Wait returns nil as soon as the tables may have changed since the watch began or Wait last returned nil. The next read
// of the database sees the change. Any doubt counts as one: a failover, a restore, a changed schema, or a leader
// that does not answer.
//
// When ctx ends, errors.Is finds its error in the result; the timeout option does not apply. At the deadline the leader
// has 100 ms to confirm that nothing has changed. KindClosed means that the watcher or its database is closed, or that
// go-dqlite's Driver.SetContextTimeout has replaced its pool. No change is lost by an error.
func (w *Watcher) Wait(ctx context.Context) error { return w.native.Wait(ctx) }

// Changed reports whether the tables may have changed, as Wait does, but only asks the leader, for at most 100 ms. Use it to
// check a cache: Wait with a ctx that has ended asks nobody.
func (w *Watcher) Changed(ctx context.Context) (bool, error) { return w.native.Changed(ctx) }

// Close ends the watch and its waits. It may be called more than once, and always returns nil.
func (w *Watcher) Close() error {
	w.native.Close()
	return nil
}
