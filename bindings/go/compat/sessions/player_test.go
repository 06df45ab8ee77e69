//go:build libsqlite3

package sessions

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"
	"testing"
	"time"

	"github.com/mattn/go-sqlite3"
	"github.com/quorate/quorate/bindings/go/quorate"
)

var background = context.Background()

// player runs steps on one connection.
type player struct {
	conn *sql.Conn
	tx   *sql.Tx
	// on is tx if there is one, and otherwise conn.
	on interface {
		ExecContext(context.Context, string, ...any) (sql.Result, error)
		QueryContext(context.Context, string, ...any) (*sql.Rows, error)
	}
	cursors map[int]cursor
	// reached counts paths. It is nil for go-sqlite3.
	reached map[string]int
}

type cursor struct {
	rows   *sql.Rows
	cancel context.CancelFunc
}

func newPlayer(t *testing.T, db *sql.DB, reached map[string]int) *player {
	conn, err := db.Conn(background)
	must(t, err)
	for _, query := range []string{
		"PRAGMA foreign_keys = 1", "PRAGMA cache_size = 77", "CREATE TEMP TABLE own (n INTEGER)",
		"BEGIN; DELETE FROM child; DELETE FROM parent; DELETE FROM odd; COMMIT",
	} {
		_, err = conn.ExecContext(background, query)
		must(t, err)
	}
	return &player{conn: conn, on: conn, cursors: map[int]cursor{}, reached: reached}
}

func play(t *testing.T, db *sql.DB, program []step, reached map[string]int) (answers []string) {
	p := newPlayer(t, db, reached)
	defer p.close()
	for _, s := range program {
		p.count(s.path)
		answers = append(answers, s.run(p))
	}
	return answers
}

func (p *player) close() {
	for number := range p.cursors {
		p.closeRows(number, false)
	}
	// It fails only if database/sql has closed the connection, which the steps have shown.
	_ = p.conn.Close()
}

func (p *player) count(path string) {
	if p.reached != nil {
		p.reached[path]++
	}
}

// verdict returns SQLite's code of an error, or its text if it has none.
func (p *player) verdict(err error) string {
	var coded sqlite3.Error
	switch {
	case err == nil:
		return "ok"
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return "the context has ended"
	case errors.As(err, &coded):
		text := fmt.Sprint("error ", int(coded.ExtendedCode))
		p.count(text)
		return text
	}
	return err.Error()
}

func (p *player) exec(query string, args ...any) string {
	result, err := p.on.ExecContext(background, query, args...)
	if err != nil || strings.HasPrefix(query, "PRAGMA") {
		return p.verdict(err)
	}
	changed, err := result.RowsAffected()
	if err != nil || changed == 0 || !strings.HasPrefix(query, "INSERT") {
		return fmt.Sprint(changed, err)
	}
	id, err := result.LastInsertId()
	return fmt.Sprint(changed, id, err)
}

// columnTypes describes the columns. go-sqlite3 has a pointer for an unknown type, RawBytes for a blob, and no name for the type
// of an expression. Its ScanType ignores the values, so it is no judge of that where they are odd.
func columnTypes(rows *sql.Rows, areOdd bool) string {
	columns, err := rows.ColumnTypes()
	text := fmt.Sprint(err)
	for _, column := range columns {
		name, scanType := column.DatabaseTypeName(), strings.Replace(column.ScanType().String(), "sql.RawBytes", "[]uint8", 1)
		if areOdd && column.Name() != "other" {
			scanType = ""
		}
		if strings.HasSuffix(scanType, "interface {}") {
			name, scanType = "", "any"
		}
		text += fmt.Sprintf(" %s:%s:%s", column.Name(), name, scanType)
	}
	return text
}

// next reads up to count rows.
func (p *player) next(rows *sql.Rows, count int) (string, error) {
	var text strings.Builder
	for ; count > 0 && rows.Next(); count-- {
		names, err := rows.Columns()
		if err != nil {
			return "", err
		}
		values := make([]any, len(names))
		for i := range values {
			values[i] = &values[i]
		}
		if err := rows.Scan(values...); err != nil {
			return "", err
		}
		for _, value := range values {
			if at, ok := value.(time.Time); ok {
				value = at.Format(time.RFC3339Nano) + " as a time"
			} else if long, ok := value.(string); ok && len(long) > 50 {
				value = crc32.ChecksumIEEE([]byte(long))
			}
			fmt.Fprintf(&text, " %T(%#[1]v)", value)
		}
		text.WriteString(";")
	}
	return text.String(), rows.Err()
}

// all runs a query to its end. go-sqlite3 reports most errors only from Next.
func (p *player) all(query string, args ...any) string {
	rows, err := p.on.QueryContext(background, query, args...)
	if err != nil {
		return p.verdict(err)
	}
	defer rows.Close()
	types := columnTypes(rows, strings.Contains(query, " odd") && !strings.HasSuffix(query, "WHERE 0"))
	text, err := p.next(rows, 1<<30)
	if err != nil {
		return p.verdict(err)
	}
	return text + " " + types
}

func (p *player) state() string {
	return p.all(`SELECT (SELECT group_concat(id || '=' || n) FROM parent) AS parent, (SELECT group_concat(quote(parent)) FROM child) AS child,
		(SELECT group_concat(quote(n)) FROM own) AS own, *
		FROM pragma_foreign_keys, pragma_cache_size, pragma_recursive_triggers, pragma_ignore_check_constraints`)
}

// open also reads a row, because go-sqlite3 runs nothing before that.
func (p *player) open(number int, query string, args ...any) string {
	ctx, cancel := context.WithCancel(background)
	rows, err := p.on.QueryContext(ctx, query, args...)
	p.cursors[number] = cursor{rows, cancel}
	if err != nil {
		return p.verdict(err)
	}
	if number%4 != 0 {
		// ColumnTypes reads ahead, which leaves less of a result on the node.
		return p.read(number, 1)
	}
	return columnTypes(rows, false) + p.read(number, 1)
}

func (p *player) read(number, count int) string {
	rows := p.cursors[number].rows
	if rows == nil {
		return "not open"
	}
	text, err := p.next(rows, count)
	return p.verdict(err) + text
}

func (p *player) closeRows(number int, cancels bool) string {
	c := p.cursors[number]
	delete(p.cursors, number)
	defer c.cancel()
	if c.rows == nil {
		return "not open"
	}
	if !cancels {
		return p.verdict(c.rows.Close())
	}
	c.cancel()
	// database/sql closes them too, and only the first to do so gets the error of the context.
	if err := c.rows.Close(); !errors.Is(err, context.Canceled) {
		return p.verdict(err)
	}
	return "ok"
}

func (p *player) begin(isTx bool) string {
	if !isTx {
		_, err := p.conn.ExecContext(background, "BEGIN")
		return p.verdict(err)
	}
	tx, err := p.conn.BeginTx(background, nil)
	if err == nil {
		p.tx, p.on = tx, tx
	}
	return p.verdict(err)
}

// end takes "commit", "rollback", or "abandon" for a transaction that SQLite may have ended. go-sqlite3 then fails to roll back.
func (p *player) end(how string) string {
	var err error
	switch {
	case p.tx == nil:
		_, err = p.conn.ExecContext(background, strings.Replace(how, "abandon", "rollback", 1))
	case how == "commit":
		err = p.tx.Commit()
	default:
		err = p.tx.Rollback()
	}
	p.tx, p.on = nil, p.conn
	if how == "abandon" && err != nil && strings.Contains(err.Error(), "no transaction is active") {
		return "ok"
	}
	return p.verdict(err)
}

// interrupt ends the context of a statement that has no end. go-sqlite3 would miss that before the statement runs, so there the
// statement itself does it.
func (p *player) interrupt(query string, cancels bool, wait time.Duration) string {
	ctx, cancel := context.WithCancel(background)
	defer cancel()
	switch {
	case p.reached == nil:
		halt = cancel
	case cancels:
		time.AfterFunc(wait, cancel)
	default:
		var stop context.CancelFunc
		ctx, stop = context.WithTimeout(ctx, wait)
		defer stop()
	}
	if p.reached != nil {
		query = strings.Replace(query, "halt()", "1", 1)
	}
	var err error
	if strings.Contains(query, "INSERT") {
		_, err = p.on.ExecContext(ctx, query)
	} else if rows, failure := p.on.QueryContext(ctx, query); failure != nil {
		err = failure
	} else {
		_, err = p.next(rows, 1)
		err = errors.Join(err, rows.Close())
	}
	if own := new(quorate.Error); errors.As(err, &own) {
		p.count(fmt.Sprint("interrupted with the outcome ", own.Outcome))
	}
	return p.verdict(err)
}
