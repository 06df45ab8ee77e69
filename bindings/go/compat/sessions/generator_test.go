//go:build libsqlite3

package sessions

import (
	"fmt"
	"math"
	"math/rand"
	"slices"
	"strings"
	"time"
)

// No program changes large, because SQLite does not define what open rows see of a write. It has 1.5 MB.
const fixture = `
CREATE TABLE large (id INTEGER PRIMARY KEY, filler TEXT);
WITH RECURSIVE c (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c LIMIT 1500) INSERT INTO large SELECT n, hex(zeroblob(500)) FROM c;
CREATE TABLE parent (id INTEGER PRIMARY KEY, n INT NOT NULL CHECK (n <> 3));
CREATE TABLE child (parent REFERENCES parent);
CREATE TABLE odd (id INTEGER PRIMARY KEY, flag BOOLEAN, at TIMESTAMP, price DECIMAL(10, 2), name varchar(9), data BLOB, other)`

const endless = "WITH RECURSIVE c (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c) "

const stepsOfProgram = 80

// step is a call. Its answer is a text, which is compared.
type step struct {
	path, detail string
	run          func(*player) string
}

// generator knows what a program has open. It avoids what differs by design: see the comments of its methods.
type generator struct {
	*rand.Rand
	steps []step
	// cursors are the numbers of the open rows.
	cursors       []int
	inTransaction bool
}

func pick[T any](g *generator, choices ...T) T { return choices[g.Intn(len(choices))] }

func generate(seed int64) []step {
	g := &generator{Rand: rand.New(rand.NewSource(seed))}
	for len(g.steps) < stepsOfProgram {
		pick(g, g.write, g.write, g.write, g.oddValues, g.setting, g.query, g.open, g.open, g.read, g.read, g.close, g.close,
			g.transaction, g.transaction, g.interrupt, g.state, g.besideEndless)()
	}
	if g.inTransaction {
		g.transaction()
	}
	g.state()
	return g.steps
}

func (g *generator) add(path, detail string, run func(*player) string) {
	if g.inTransaction {
		path += " in a transaction"
	}
	g.steps = append(g.steps, step{path, detail, run})
}

func (g *generator) exec(path, query string, args ...any) {
	g.add(path, fmt.Sprintf("%s %.40q", query, args), func(p *player) string { return p.exec(query, args...) })
}

func (g *generator) all(path, query string, args ...any) {
	g.add(path, fmt.Sprintf("%s %.40q", query, args), func(p *player) string { return p.all(query, args...) })
}

func (g *generator) state() { g.add("state", "", (*player).state) }

// write rolls back after OR ROLLBACK: this driver refuses the statements that SQLite would commit one by one.
func (g *generator) write() {
	path := "write"
	if len(g.cursors) > 0 {
		path += " beside open rows"
	}
	id, n := g.Intn(8), g.Intn(5)
	switch g.Intn(7) {
	case 0, 1:
		conflict := pick(g, "", "", "OR FAIL ", "OR IGNORE ", "OR REPLACE ", "OR ROLLBACK ")
		g.exec(path, "INSERT "+conflict+"INTO parent VALUES (?, 1), (?, ?)", g.Intn(20), id, n)
		if conflict == "OR ROLLBACK " && g.inTransaction {
			g.end("abandon")
		}
	case 2:
		g.exec(path, "INSERT INTO child VALUES (?)", id)
	case 3:
		g.exec(path, "UPDATE "+pick(g, "", "OR FAIL ")+"parent SET n = nullif(n + 1, 5) WHERE id >= ?", id)
	case 4:
		g.exec(path, "DELETE FROM parent WHERE id = ?", id)
	case 5:
		g.all(path, "INSERT INTO parent VALUES (?, ?) RETURNING *", id, n)
	default:
		g.exec("temporary table", "INSERT INTO own VALUES (?)", id)
	}
}

// oddValues leaves out where go-sqlite3 changes a value that this driver keeps: a negative BOOLEAN, and a TIMESTAMP that is no time.
// It also leaves out a local time, which this driver stores in UTC.
func (g *generator) oddValues() {
	anything := func() any {
		return pick[any](g, nil, true, 7, int64(math.MinInt64), 2.0, 2.5, math.NaN(), "", "12", "a\x00b", "\x00", "é€", []byte{},
			[]byte{0, 255}, strings.Repeat("x", 5000))
	}
	flag := pick[any](g, nil, true, false, 7, 0.5, "yes", []byte{1})
	at := pick[any](g, nil, 1709287200, 1709287200.25, "2024-03-01", time.Unix(1709287200, 5e8).UTC(), []byte{1})
	g.all("odd values", "REPLACE INTO odd VALUES (?, ?, ?, ?, ?, ?, ?) RETURNING *", g.Intn(3), flag, at, anything(), anything(),
		anything(), anything())
}

func (g *generator) setting() {
	name := pick(g, "foreign_keys", "foreign_keys", "recursive_triggers", "ignore_check_constraints")
	g.exec("pragma", pick(g, fmt.Sprintf("PRAGMA %s = %d", name, g.Intn(2)), fmt.Sprint("PRAGMA cache_size = ", 100+g.Intn(100))))
}

func (g *generator) query() {
	g.all("query", pick(g, "SELECT * FROM odd", "SELECT * FROM odd WHERE 0", "SELECT count(*), max(n) FROM parent",
		"SELECT * FROM missing", "SELECT abs(-9223372036854775807 - 1)", "SELECT * FROM own"))
}

func (g *generator) open() {
	if len(g.cursors) == 3 {
		return
	}
	cursor, limit := len(g.steps), pick(g, 1, 16, 17, 100, 1500, 1500)
	g.add("open rows", fmt.Sprint(cursor, " with ", limit), func(p *player) string {
		return p.open(cursor, "SELECT * FROM large LIMIT ?", limit)
	})
	g.cursors = append(g.cursors, cursor)
}

// besideEndless runs statements beside rows that the node has to park. They are more than the sockets hold after a few turns.
func (g *generator) besideEndless() {
	cursor := len(g.steps)
	query := endless + pick(g, "SELECT n, ? FROM c", "SELECT n, ? FROM c CROSS JOIN large WHERE id = 1")
	g.add("open endless rows", query, func(p *player) string { return p.open(cursor, query, strings.Repeat("e", 30000)) })
	g.cursors = append(g.cursors, cursor)
	for turns := g.Intn(3); turns >= 0; turns-- {
		pick(g, g.write, g.query, g.oddValues)()
		if !slices.Contains(g.cursors, cursor) {
			return
		}
		count := pick(g, 1, 200)
		g.add("read parked rows", fmt.Sprint(count), func(p *player) string { return p.read(cursor, count) })
	}
	g.cursors = g.cursors[:len(g.cursors)-1]
	g.add("close parked rows", fmt.Sprint(cursor), func(p *player) string { return p.closeRows(cursor, false) })
}

func (g *generator) read() {
	if len(g.cursors) > 0 {
		cursor, count := pick(g, g.cursors...), pick(g, 1, 15, 70, 2000)
		g.add("read rows", fmt.Sprint(count, " of ", cursor), func(p *player) string { return p.read(cursor, count) })
	}
}

func (g *generator) close() {
	if len(g.cursors) == 0 {
		return
	}
	i, path := g.Intn(len(g.cursors)), pick(g, "close early", "cancel rows")
	cursor := g.cursors[i]
	g.cursors = slices.Delete(g.cursors, i, i+1)
	g.add(path, fmt.Sprint(cursor), func(p *player) string { return p.closeRows(cursor, path == "cancel rows") })
}

func (g *generator) closeAll() {
	for len(g.cursors) > 0 {
		g.close()
	}
}

func (g *generator) transaction() {
	if g.inTransaction {
		g.end(pick(g, "commit", "rollback"))
		return
	}
	isTx := g.Intn(3) > 0
	g.add("begin", fmt.Sprint("with a Tx: ", isTx), func(p *player) string { return p.begin(isTx) })
	g.inTransaction = true
}

// end closes the rows first. database/sql would close those of a Tx, on another goroutine.
func (g *generator) end(how string) {
	g.closeAll()
	g.add(how, "", func(p *player) string { return p.end(how) })
	g.inTransaction = false
}

// interrupt closes the rows first, which sqlite3_interrupt would end too. A write ends its transaction only if it has begun to
// run, so the program rolls back.
func (g *generator) interrupt() {
	g.closeAll()
	how, wait := pick(g, "cancel", "time out"), time.Duration(g.Intn(20000))*time.Microsecond
	what, query := "a query", endless+"SELECT count(*) FROM c WHERE halt()"
	if g.Intn(3) == 0 {
		what, query = "a write", endless+"INSERT INTO "+pick(g, "own", "child")+" SELECT NULL FROM c WHERE halt() AND n < 3"
	}
	g.add(how+" "+what, fmt.Sprint(query, " after ", wait), func(p *player) string {
		return p.interrupt(query, how == "cancel", wait)
	})
	if what == "a write" && g.inTransaction {
		g.end("abandon")
	}
	g.state()
}
