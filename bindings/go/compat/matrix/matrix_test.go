// Package matrix runs values × wrappers × column types × positions through database/sql, beside the same code on pgx and
// go-sqlite3. The server turns each result into a text.
//
// By default it runs a part of the cells; `make matrix-go` runs all. go-sqlite3 needs the build tag libsqlite3.
package matrix

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"hash/crc32"
	"io"
	"regexp"
	"testing"

	"github.com/quorate/quorate/bindings/go/quorate"
)

var (
	all   = flag.Bool("all", false, "run every cell")
	cells = flag.Bool("cells", false, "print every cell that is not equal")
)

// isChosen reports whether a cell belongs to this run.
func isChosen(cell string) bool { return *all || crc32.ChecksumIEEE([]byte(cell))%16 == 0 }

// answer is a text or a refusal.
type answer struct {
	text string
	err  error
}

func (a answer) equals(b answer) bool {
	return (a.err == nil) == (b.err == nil) && (a.err != nil || a.text == b.text)
}

func (a answer) String() string {
	if a.err != nil {
		return fmt.Sprintf("error %q", a.err)
	}
	return fmt.Sprintf("%+q", a.text)
}

func ask(db *sql.DB, query string, args ...any) (a answer) {
	a.err = db.QueryRow(query, args...).Scan(&a.text)
	return a
}

func execMany(db *sql.DB, query string, arg any) error {
	var end error
	_, err := quorate.ExecMany(context.Background(), db, query, func() ([]any, error) {
		err := end
		end = io.EOF
		return []any{arg}, err
	})
	return err
}

// exception allows a verdict for the cells whose names match.
type exception struct {
	verdict string
	cells   *regexp.Regexp
	reason  string
}

func allow(verdict, cells, reason string) exception {
	return exception{verdict, regexp.MustCompile(cells), reason}
}

// tally counts verdicts. A cell is equal if both drivers give the same or refuse, refused if only quorate refuses, and
// accepted if only the peer does.
type tally struct {
	t          *testing.T
	exceptions []exception
	counts     map[string]int
}

func newTally(t *testing.T, exceptions []exception) *tally {
	n := map[string]int{}
	t.Cleanup(func() {
		fmt.Printf("%s: %d equal (%d of them refused by both), %d refused, %d accepted, %d different\n",
			t.Name(), n["equal"]+n["neither"], n["neither"], n["refused"], n["accepted"], n["different"])
		for _, e := range exceptions {
			if n[e.reason] > 0 {
				fmt.Printf("%7d %s: %s\n", n[e.reason], e.verdict, e.reason)
			}
		}
	})
	return &tally{t, exceptions, n}
}

func (t *tally) judge(cell string, peer, own answer) {
	switch {
	case own.err != nil && peer.err != nil:
		t.counts["neither"]++
	case own.equals(peer):
		t.counts["equal"]++
	case own.err != nil:
		t.object("refused", cell, peer, own)
	case peer.err == nil:
		t.object("different", cell, peer, own)
	default:
		t.counts["accepted"]++
		if *cells {
			fmt.Printf("accepted | %s | error | %v\n", cell, own)
		}
		// No judge says what is right here, but this is what remains of a value whose content was dropped.
		if own.text == "'{}'" || own.text == "'[{}]'" {
			t.object("emptied", cell, peer, own)
		}
	}
}

// object fails the test, unless the verdict has a reason.
func (t *tally) object(verdict, cell string, wanted, own answer) {
	t.counts[verdict]++
	line := fmt.Sprintf("%s | %s | %v | %v", verdict, cell, wanted, own)
	for _, e := range t.exceptions {
		if e.verdict == verdict && e.cells.MatchString(cell) {
			t.counts[e.reason]++
			if *cells {
				fmt.Println(line)
			}
			return
		}
	}
	t.t.Error(line)
}

func open(t *testing.T, driver, source string) *sql.DB {
	db, err := sql.Open(driver, source)
	must(t, err)
	t.Cleanup(func() { db.Close() })
	return db
}

func exec(t *testing.T, db *sql.DB, query string, args ...any) {
	t.Helper()
	_, err := db.Exec(query, args...)
	must(t, err)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
