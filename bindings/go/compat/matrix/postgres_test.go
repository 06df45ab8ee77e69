package matrix

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/quorate/quorate/bindings/go/internal/testcluster"
	"github.com/quorate/quorate/bindings/go/picodata"
	"github.com/quorate/quorate/bindings/go/quorate"
)

// mood is an enum, and label a domain of text.
var columns = strings.Fields(`text label mood bytea bool int8 float4 float8 numeric jsonb uuid date timestamp
timestamptz interval inet macaddr point int4range tstzrange int8[] text[]`)

type postgres struct {
	peer, own *sql.DB
	pool      *picodata.Pool
}

func TestPostgres(t *testing.T) {
	url := testcluster.Single(t, "picodata").URL + "?sslmode=disable"
	pool, err := picodata.New(context.Background(), url, picodata.WithDisableTopologyManaging())
	must(t, err)
	defer pool.Close()
	p := postgres{open(t, "pgx", url), open(t, "quorate", url+"&topology=off"), pool}
	exec(t, p.peer, "CREATE TYPE mood AS ENUM ('happy'); CREATE DOMAIN label AS text")
	t.Run("parameters", p.parameters)
	t.Run("new table", p.newTable)
	t.Run("documents", p.documents)
	t.Run("durations", p.durations)
	t.Run("scans", p.scans)
	t.Run("columns", p.columnTypes)
}

// parameters names a cell "value wrapper column position".
func (p postgres) parameters(t *testing.T) {
	tally := newTally(t, ofParameters)
	for i, column := range columns {
		table := fmt.Sprint("t", i)
		exec(t, p.peer, fmt.Sprintf("CREATE UNLOGGED TABLE %s (n serial PRIMARY KEY, v %s, list %[2]s[])", table, column))
		for _, s := range subjects {
			if column == "text" || isChosen(s.name+column) {
				p.forms(tally, s, table, column)
			}
		}
	}
}

func (p postgres) forms(tally *tally, s subject, table, column string) {
	var plain, peersPlain answer
	for i, wrapper := range wrappers {
		cell, arg := s.name+" "+wrapper+" "+column+" ", s.forms[i]
		if !*all && i > 0 && (i+len(s.name))%3 != 0 {
			continue
		}
		field, shown := "v", "quote_nullable(v)"
		if strings.HasPrefix(wrapper, "slice") {
			if strings.HasSuffix(column, "[]") {
				continue
			}
			field, shown = "list", "CASE array_ndims(list) WHEN 1 THEN quote_nullable(list[1]) ELSE 'array ' || quote_nullable(list) END"
		}
		insert := fmt.Sprintf("INSERT INTO %s (%s) VALUES ($1)", table, field)
		peer, own := ask(p.peer, insert+" RETURNING "+shown, arg), ask(p.own, insert+" RETURNING "+shown, arg)
		if i == 0 {
			plain, peersPlain = own, peer
		}
		// Where pgx itself changes a value behind a wrapper, its result for the plain value is right too.
		isAsPlain := !own.equals(peer) && own.err == nil && own.equals(peersPlain)
		if isAsPlain {
			peer = peersPlain
		}
		tally.judge(cell+"insert", peer, own)
		// Most pairs of a value and a type make no sense. Only two types get those in each wrapper.
		if i == 0 && own.err != nil && peer.err != nil && column != "text" && column != "interval" {
			return
		}
		// A list in a list is a further dimension.
		if !own.equals(plain) && !strings.HasPrefix(own.text, "array ") && (field == "v" || own.err == nil && plain.err == nil) && !(own.err == nil && own.equals(peer)) {
			tally.object("unlike plain", cell+"insert", plain, own)
		}
		if own.err != nil || !isChosen(cell) || i > 0 && wrapper != "slice" {
			continue
		}
		last := fmt.Sprintf(" FROM (SELECT * FROM %s ORDER BY n DESC LIMIT 1) AS newest", table)
		// Each position must agree with the insert that was judged.
		check := func(position string, found answer) {
			if found.equals(own) {
				tally.judge(cell+position, peer, found)
			} else {
				tally.object("unlike insert", cell+position, own, found)
			}
		}
		stored := func(err error) answer {
			if err != nil {
				return answer{err: err}
			}
			return ask(p.peer, "SELECT "+shown+last)
		}
		if column != "point" && own.equals(peer) && !isAsPlain {
			where := "SELECT count(*)" + last + " WHERE " + field + " = $1"
			tally.judge(cell+"where", ask(p.peer, where, arg), ask(p.own, where, arg))
		}
		ctx := context.Background()
		check("case", ask(p.own, fmt.Sprintf("UPDATE %s SET %s = CASE WHEN n > 0 THEN $1 ELSE %[2]s END WHERE n = (SELECT n%s) RETURNING %s", table, field, last, shown), arg))
		check("many", stored(execMany(p.own, insert, arg)))
		_, err := quorate.CopyFrom(ctx, p.own, quorate.Identifier{table}, []string{field}, quorate.CopyFromRows([][]any{{arg}}))
		check("copy", stored(err))
		_, err = p.pool.Exec(ctx, insert, arg)
		check("picodata", stored(err))
	}
}

// newTable has a statement whose types cannot be known before the batch runs.
func (p postgres) newTable(t *testing.T) {
	batch := &picodata.Batch{}
	batch.Queue("CREATE TABLE fresh (one jsonb, many jsonb, name text)")
	batch.Queue("INSERT INTO fresh VALUES ($1, $2, $3)", stringPublic{7}, []stringPublic{{7}}, stringPrivate{7})
	must(t, p.pool.SendBatch(context.Background(), batch).Close())
	if found := ask(p.peer, "SELECT concat(one, many, name) FROM fresh"); found.text != `{"A": 7}[{"A": 7}]7` {
		t.Error(found)
	}
}

// durations has what pgx refuses, and the server would take for seconds.
func (p postgres) durations(t *testing.T) {
	second := sql.Null[time.Duration]{V: time.Second, Valid: true}
	var found sql.Null[time.Duration]
	if err := p.own.QueryRow("SELECT $1::interval", second).Scan(&found); err != nil || found != second {
		t.Error(found, err)
	}
	for cast, arg := range map[string]any{"interval": namedDuration(time.Second), "interval[]": []namedDuration{namedDuration(time.Second)}} {
		if found := ask(p.own, "SELECT $1::"+cast, arg); found.err == nil {
			t.Error(found)
		}
	}
}

// documents has a domain of JSON, to which pgx would send the result of String, and XML.
func (p postgres) documents(t *testing.T) {
	exec(t, p.peer, "CREATE DOMAIN document AS jsonb; CREATE DOMAIN letter AS document")
	found := ask(p.own, "SELECT concat($1::letter, ($2::letter[])[1])", stringPublic{7}, []stringPublic{{8}})
	if found.text != `{"A": 7}{"A": 8}` {
		t.Error(found)
	}
	type note struct {
		A int `xml:"a,attr"`
	}
	const query = "SELECT $1::xml::text"
	if peer, own := ask(p.peer, query, note{7}), ask(p.own, query, note{7}); !own.equals(peer) {
		t.Error(peer, own)
	}
}

// columnTypes names a cell "type method".
func (p postgres) columnTypes(t *testing.T) {
	tally := newTally(t, ofColumns)
	others := strings.Fields(`int2 int4 varchar time oid name "char" char(3) varchar(9) varchar(9)[] bit(3) varbit varbit(5) numeric(10,2) numeric(5) json xml
cidr money timetz time(0) timestamp(3) interval(2) uuid[] mood[]`)
	for _, column := range append(others, columns...) {
		describe := func(db *sql.DB) map[string]string {
			rows, err := db.Query("SELECT 1, NULL::" + column)
			must(t, err)
			defer rows.Close()
			types, err := rows.ColumnTypes()
			must(t, err)
			c := types[1]
			return map[string]string{
				"DatabaseTypeName": c.DatabaseTypeName(), "ScanType": c.ScanType().String(), "Length": fmt.Sprint(c.Length()),
				"DecimalSize": fmt.Sprint(c.DecimalSize()), "Nullable": fmt.Sprint(c.Nullable()),
			}
		}
		own := describe(p.own)
		for method, peer := range describe(p.peer) {
			tally.judge(column+" "+method, answer{text: peer}, answer{text: own[method]})
		}
	}
}
