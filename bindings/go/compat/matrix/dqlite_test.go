// Without the tag, go-sqlite3 would compile SQLite. `make matrix-go` sets it.
//go:build libsqlite3

package matrix

import (
	"database/sql"
	"fmt"
	"strings"
	"testing"

	_ "github.com/mattn/go-sqlite3"
	"github.com/quorate/quorate/bindings/go/internal/testcluster"
)

var declared = strings.Fields("TEXT INTEGER REAL NUMERIC BLOB BOOLEAN DATETIME")

func TestDqlite(t *testing.T) {
	peer, own := open(t, "sqlite3", ":memory:"), open(t, "quorate", testcluster.Single(t, "dqlite").URL)
	both := func(t *testing.T, query string) {
		exec(t, peer, query)
		exec(t, own, query)
	}
	for _, column := range declared {
		both(t, fmt.Sprintf("CREATE TABLE %s (n INTEGER PRIMARY KEY, v %[1]s)", column))
	}
	t.Run("parameters", func(t *testing.T) {
		tally := newTally(t, ofDqliteParameters)
		for _, column := range declared {
			for _, s := range subjects {
				if isChosen(s.name + column) {
					dqliteForms(tally, peer, own, s, column)
				}
			}
		}
	})
	t.Run("scans", func(t *testing.T) {
		tally := newTally(t, ofDqliteScans)
		for _, row := range strings.Fields(`TEXT='12' TEXT='' TEXT=NULL INTEGER=1 INTEGER=5000000000 REAL=0.1 NUMERIC=1.50 BLOB=x'3132' BLOB=x''
BOOLEAN=1 BOOLEAN=NULL DATETIME='2024-07-01T12:00:00+05:00' DATETIME='2024-07-01' DATETIME=1700000000 DATETIME=NULL`) {
			column, literal, _ := strings.Cut(row, "=")
			both(t, fmt.Sprintf("REPLACE INTO %s VALUES (1, %s)", column, literal))
			scanAll(tally, peer, own, row, "SELECT v FROM "+column)
		}
	})
}

// dqliteForms names a cell "value wrapper column position". Each table has the name of its column's type.
func dqliteForms(tally *tally, peer, own *sql.DB, s subject, table string) {
	insert := "REPLACE INTO " + table + " VALUES (1, ?)"
	stored := func(db *sql.DB, err error) answer {
		if err != nil {
			return answer{err: err}
		}
		// Versions of SQLite print a float differently.
		return ask(db, "SELECT CASE typeof(v) WHEN 'real' THEN +v ELSE typeof(v) || ' ' || hex(v) END FROM "+table)
	}
	var plain answer
	for i, wrapper := range wrappers {
		cell, arg := s.name+" "+wrapper+" "+table+" ", s.forms[i]
		write := func(db *sql.DB) answer {
			_, err := db.Exec(insert, arg)
			return stored(db, err)
		}
		theirs, ours := write(peer), write(own)
		tally.judge(cell+"insert", theirs, ours)
		if i == 0 {
			plain = ours
		} else if !strings.HasPrefix(wrapper, "slice") && !ours.equals(plain) && (ours.err != nil || !ours.equals(theirs)) {
			tally.object("unlike plain", cell+"insert", plain, ours)
		}
		if theirs.err != nil || ours.err != nil {
			continue
		}
		for position, condition := range map[string]string{"where": "v = ?", "in": "v IN (?, NULL)", "less": "v < ?", "coalesce": "v = coalesce(?, 0)"} {
			query := "SELECT count(*) FROM " + table + " WHERE " + condition
			tally.judge(cell+position, ask(peer, query, arg), ask(own, query, arg))
		}
		tally.judge(cell+"many", theirs, stored(own, execMany(own, insert, arg)))
	}
}

var ofDqliteParameters = []exception{
	allow("refused", `^string:(nul|invalid) `, "dqlite's protocol carries only UTF-8 without NUL as a string"),
	allow("refused", ` (BOOLEAN|DATETIME) insert`, "a value of another type in such a column crashes other servers"),
	allow("different", `^\S*(?i:time|date)\S* \S+ \S+ (insert|many)`, "a local time is stored in UTC"),
	allow("different", `^(float32|namedFloat|pgtype.Float4) \S+ TEXT (insert|many)`, "versions of SQLite print a float with 15 or 17 digits"),
}

var ofDqliteScans = []exception{
	allow("different", `^BOOLEAN=NULL `, "dqlite's protocol sends a NULL of a BOOLEAN column as false"),
	allow("refused", `^BOOLEAN=NULL `, "that false does not fit the variable"),
}
