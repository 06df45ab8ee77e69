package quorate_test

import (
	"context"
	"database/sql"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/bindings/go/internal/testcluster"
	"github.com/quorate/quorate/bindings/go/quorate"
)

// stream is a reader and a writer.
type stream func([]byte) (int, error)

func (s stream) Read(data []byte) (int, error)  { return s(data) }
func (s stream) Write(data []byte) (int, error) { return s(data) }

// What Go adds to COPY and LISTEN. The conformance suite has what all languages share.
func TestCopyAndListen(t *testing.T) {
	db := openPostgres(t, testcluster.Picodata(t))
	ctx := context.Background()
	table := quorate.Identifier{"public", `odd "name"`}
	_, err := db.Exec("CREATE TABLE " + table.Sanitize() + " (d interval, n bigint, a text[], j jsonb, s text)")
	must(t, err)
	count := func() int { return ask[int](t, db, "SELECT count(*) FROM "+table.Sanitize()) }
	row := []any{time.Second, time.Second, []string{"a\tb", `"`}, map[string]int{"k": 1}, sql.NullString{}}

	t.Run("a source that fails, panics or is cancelled applies nothing", func(t *testing.T) {
		own := errors.New("own")
		ended, cancel := context.WithCancel(ctx)
		defer cancel()
		for want, last := range map[error]func() ([]any, error){
			own:              func() ([]any, error) { return nil, own },
			context.Canceled: func() ([]any, error) { cancel(); return row, nil },
			nil:              func() ([]any, error) { panic(own) },
		} {
			func() {
				defer func() {
					if cause := recover(); (cause != nil) != (want == nil) {
						t.Errorf("%v: the panic is %v", want, cause)
					}
				}()
				within, last := ctx, last
				if want == context.Canceled {
					within = ended
				}
				_, err := quorate.CopyFrom(within, db, table, nil, quorate.CopyFromSlice(3000, func(i int) ([]any, error) {
					if i == 2000 {
						return last()
					}
					return row, nil
				}))
				if !errors.Is(err, want) {
					t.Errorf("%v, not %v", err, want)
				}
			}()
			if count() != 0 {
				t.Errorf("%v: rows were applied", want)
			}
		}
	})

	t.Run("a reader without data ends with the context, and a short write is an error", func(t *testing.T) {
		began := time.Now()
		idle := stream(func([]byte) (int, error) {
			if time.Since(began) > time.Minute {
				return 0, errors.New("the COPY has outlived its deadline")
			}
			return 0, nil
		})
		short, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
		defer cancel()
		if _, err := quorate.CopyIn(short, db, idle, "COPY "+table.Sanitize()+" FROM STDIN"); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
		if _, err := quorate.CopyOut(ctx, db, idle, "COPY (SELECT 1) TO STDOUT"); !errors.Is(err, io.ErrShortWrite) {
			t.Error(err)
		}
	})

	t.Run("it runs in the transaction of its connection", func(t *testing.T) {
		conn, err := db.Conn(ctx)
		must(t, err)
		defer conn.Close()
		tx, err := conn.BeginTx(ctx, nil)
		must(t, err)
		_, err = quorate.CopyFrom(ctx, conn, table, nil, quorate.CopyFromRows([][]any{row}))
		must(t, err)
		_, err = tx.Exec("INSERT INTO "+table.Sanitize()+" VALUES ($1, $2, $3, $4, $5)", row...)
		must(t, err)
		var data strings.Builder
		_, err = quorate.CopyOut(ctx, conn, &data, "COPY "+table.Sanitize()+" TO STDOUT")
		must(t, err)
		if lines := strings.Split(data.String(), "\n"); len(lines) != 3 || lines[0] != lines[1] {
			t.Errorf("COPY and INSERT differ: %q", lines)
		}
		must(t, tx.Rollback())
		if count() != 0 {
			t.Error("the rollback has left rows")
		}
	})

	t.Run("a transaction whose context has ended takes no rows", func(t *testing.T) {
		conn, err := db.Conn(ctx)
		must(t, err)
		defer conn.Close()
		load := func() error {
			_, err := quorate.CopyFrom(ctx, conn, table, nil, quorate.CopyFromRows([][]any{row}))
			return err
		}
		before := count()
		ended, cancel := context.WithCancel(ctx)
		_, err = conn.BeginTx(ended, nil)
		must(t, err)
		cancel()
		// database/sql rolls back on a goroutine of its own. Until then, the rows belong to the transaction.
		for err == nil && count() == before {
			err = load()
		}
		if count() != before || !strings.Contains(err.Error(), "its context ended") {
			t.Fatal(count(), err)
		}
		tx, err := conn.BeginTx(ctx, nil)
		must(t, err)
		must(t, load())
		must(t, tx.Rollback())
	})

	t.Run("a wait that has ended keeps the session, and closing ends it", func(t *testing.T) {
		if _, err := db.Exec("LISTEN news"); err == nil || !strings.Contains(err.Error(), "quorate.Listen") {
			t.Errorf("LISTEN on the pool: %v", err)
		}
		db.SetMaxOpenConns(1)
		conn, err := db.Conn(ctx)
		must(t, err)
		must(t, quorate.Listen(ctx, conn, "news"))
		ended, cancel := context.WithCancel(ctx)
		time.AfterFunc(10*time.Millisecond, cancel)
		if _, err := quorate.WaitForNotification(ended, conn); !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
		_, err = conn.ExecContext(ctx, "NOTIFY news")
		must(t, err)
		next, err := quorate.WaitForNotification(ctx, conn)
		must(t, err)
		if pid := ask[uint32](t, conn, "SELECT pg_backend_pid()"); *next != (quorate.Notification{PID: pid, Channel: "news"}) {
			t.Error(*next)
		}
		must(t, conn.Close())
		if ask[int](t, db, "SELECT count(*) FROM pg_listening_channels()") != 0 {
			t.Error("the next user listens")
		}
	})
}
