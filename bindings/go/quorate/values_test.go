package quorate_test

import (
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"fmt"
	"math"
	"net"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/bindings/go/internal/testcluster"
)

func TestADatabaseWithoutANameHasADriver(t *testing.T) {
	db, err := sql.Open("quorate", "")
	must(t, err)
	defer db.Close()
	if db.Driver() == nil {
		t.Error("no driver")
	}
	if err := db.Ping(); err == nil || !strings.Contains(err.Error(), "connection string") {
		t.Error(err)
	}
}

// cents is a program's own type that is sent as a decimal number.
type cents int64

func (c cents) Value() (driver.Value, error) { return fmt.Sprintf("%d.%02d", c/100, c%100), nil }

// texts is a program's own type that scans PostgreSQL arrays, as pq.Array does.
type texts []string

func (a *texts) Scan(source interface{}) error {
	text, ok := source.(string)
	if !ok || !strings.HasPrefix(text, "{") {
		return fmt.Errorf("%T %v is no array", source, source)
	}
	*a = strings.Split(strings.Trim(text, "{}"), ",")
	return nil
}

// The values that lib/pq and pgx accept and return through database/sql.
func TestValuesOfPostgreSQL(t *testing.T) {
	db := openPostgres(t, testcluster.Picodata(t))
	_, err := db.Exec("CREATE TYPE mood AS ENUM ('sad', 'ok'); CREATE DOMAIN span AS interval")
	must(t, err)
	type document struct{ A int }
	zone := time.FixedZone("", 2*60*60)
	for _, c := range []struct {
		sql  string
		arg  interface{}
		want string
	}{
		{"$1::interval::text", 90 * time.Minute, "01:30:00"},
		{"$1::int8::text", time.Second, "1000000000"},
		{"$1::text[]::text", []string{"a", ""}, `{a,""}`},
		{"$1::text[]::text", "{a,NULL}", "{a,NULL}"},
		{"$1::int[]::text", []int64{1, 2}, "{1,2}"},
		{"$1::numeric[]::text", []cents{150}, "{1.50}"},
		{"$1::text[]::text", []sql.NullString{{String: "a", Valid: true}, {}}, "{a,NULL}"},
		{"$1::int8[]::text", []sql.NullInt64{{Int64: 1, Valid: true}, {}}, "{1,NULL}"},
		{"$1::mood[]::text", []sql.NullString{{String: "ok", Valid: true}, {}}, "{ok,NULL}"},
		{"$1::mood[]::text", []string{"ok"}, "{ok}"},
		{"array_to_json($1::jsonb[])::text", []string{`{"n":1}`, "1", "word"}, `[{"n": 1},1,"word"]`},
		{"array_to_json($1::jsonb[])::text", []any{"1", json.RawMessage(`"1"`), nil}, `[1,"1",null]`},
		{"array_to_json($1::jsonb[])::text", []any{"1", cents(150)}, `[1,1.50]`},
		{"$1::json::text", []any{"1", json.RawMessage(`"1"`)}, `["1","1"]`},
		{"$1::span::text", -90 * time.Minute, "-01:30:00"},
		{"$1::float8[]::text", []float64{1, math.NaN()}, "{1,NaN}"},
		{"$1::macaddr::text", net.HardwareAddr{8, 0, 0x2b, 1, 2, 3}, "08:00:2b:01:02:03"},
		{"$1::jsonb::text", document{3}, `{"A": 3}`},
		{"$1::jsonb::text", map[string]int{"a": 1}, `{"a": 1}`},
		{"$1::jsonb::text", []byte(`{"a": 1}`), `{"a": 1}`},
		{"$1::numeric::text", uint64(1) << 63, "9223372036854775808"},
		{"array['a', NULL]::text[]", nil, "{a,NULL}"},
		{"array[1.5, NULL]::numeric[]", nil, "{1.5,NULL}"},
		{"array['2024-07-01 12:00'::timestamp]", nil, `{"2024-07-01 12:00:00"}`},
		{"array[[1, 2], [3, 4]]", nil, "{{1,2},{3,4}}"},
		{"'12:30'::time", nil, "12:30:00"},
		{"$1::date::text", time.Date(2024, 7, 1, 23, 30, 0, 0, zone), "2024-07-01"},
		{"$1::bytea::text", "ab", `\x6162`},
		{"$1::bool::text", "yes", "true"},
		{"$1::time::text", "24:00:00", "24:00:00"},
		{"$1::xml::text", []byte("<a/>"), "<a/>"},
		{"pg_typeof(1)", nil, "integer"},
		{"'1 day'::interval", nil, "1 day"},
		{"'10.0.0.1'::inet", nil, "10.0.0.1"},
		{"'3.5'::money", nil, "$3.50"},
		{"int4range(1, 5)", nil, "[1,5)"},
	} {
		var args []interface{}
		if c.arg != nil {
			args = append(args, c.arg)
		}
		var got string
		if err := db.QueryRow("SELECT "+c.sql, args...).Scan(&got); err != nil || got != c.want {
			t.Errorf("%s with %T: %q, %v", c.sql, c.arg, got, err)
		}
	}
	var list texts
	must(t, db.QueryRow("SELECT array['a', 'b']").Scan(&list))
	if fmt.Sprint(list) != "[a b]" {
		t.Error(list)
	}
	for sql, want := range map[string]time.Time{
		"'2024-07-01 00:30+02'::timestamptz": time.Date(2024, 7, 1, 0, 30, 0, 0, zone).In(time.Local),
		"'2024-07-01 12:00'::timestamp":      time.Date(2024, 7, 1, 12, 0, 0, 0, time.UTC),
		"'2024-07-01'::date":                 time.Date(2024, 7, 1, 0, 0, 0, 0, time.UTC),
	} {
		if got := ask[time.Time](t, db, "SELECT "+sql); got != want {
			t.Errorf("%s: %v", sql, got)
		}
	}
}

// Programs decode columns whose type is JSON.
func TestAnArrayIsNotJSON(t *testing.T) {
	db := openPostgres(t, testcluster.Picodata(t))
	for _, query := range []string{"SELECT array[1, NULL], '[1]'::jsonb, 'a'::text", "SELECT NULL::int[], NULL::jsonb, NULL::text"} {
		rows, err := db.Query(query)
		must(t, err)
		columns, err := rows.ColumnTypes()
		must(t, err)
		must(t, rows.Close())
		names := []string{columns[0].DatabaseTypeName(), columns[1].DatabaseTypeName(), columns[2].DatabaseTypeName()}
		if fmt.Sprint(names) != "[_INT4 JSONB TEXT]" {
			t.Error(names)
		}
	}
}

// Programs ask in this way whether a row exists.
func TestRowsWithoutColumnsAreCounted(t *testing.T) {
	db := openPostgres(t, testcluster.Picodata(t))
	if err := db.QueryRow("SELECT FROM generate_series(1, 3) n WHERE n = 2").Scan(); err != nil {
		t.Error(err)
	}
	if err := db.QueryRow("SELECT FROM generate_series(1, 3) n WHERE n = 4").Scan(); err != sql.ErrNoRows {
		t.Error(err)
	}
	for _, want := range []int{0, 1, 16, 17, 10_000} {
		rows, err := db.Query("SELECT FROM generate_series(1, $1::int)", want)
		must(t, err)
		count := 0
		for rows.Next() {
			must(t, rows.Scan())
			count++
		}
		must(t, rows.Err())
		must(t, rows.Close())
		if count != want {
			t.Errorf("%d rows, not %d", count, want)
		}
	}
	// The server finds this error after it has sent rows.
	rows, err := db.Query("SELECT FROM generate_series(1, 100000) n WHERE 1 / (100000 - n) >= 0")
	must(t, err)
	for rows.Next() {
	}
	if err := rows.Err(); err == nil || !strings.Contains(err.Error(), "division by zero") {
		t.Error(err)
	}
	must(t, rows.Close())
}

// Migration files end with such texts.
func TestATextWithoutAStatementDoesNothing(t *testing.T) {
	for _, db := range []*sql.DB{open(t, ""), openPostgres(t, testcluster.Picodata(t))} {
		for _, text := range []string{"", " \n", ";", "-- the end\n", "/* the end */;"} {
			if _, err := db.Exec(text); err != nil {
				t.Errorf("%q: %v", text, err)
			}
		}
	}
}

func TestANamedValueHasTheFormOfItsType(t *testing.T) {
	db := openPostgres(t, testcluster.Picodata(t), "placeholders=named")
	var text, path string
	link := &url.URL{Path: "/fruit"}
	query := "SELECT CAST(:b AS text) || ':c' || :b, CAST(:a AS jsonb)->>'Path'"
	must(t, db.QueryRow(query, sql.Named("a", link), sql.Named("b", link)).Scan(&text, &path))
	if text != "/fruit:c/fruit" || path != "/fruit" {
		t.Error(text, path)
	}
}

type documents []struct {
	A int `json:"a"`
}

func (d documents) String() string { return fmt.Sprint(len(d), " documents") }

func TestAListOfDocumentsIsJSONDespiteItsString(t *testing.T) {
	var text string
	must(t, openPostgres(t, testcluster.Picodata(t)).QueryRow("SELECT $1::text", documents{{1}}).Scan(&text))
	if text != `[{"a":1}]` {
		t.Error(text)
	}
}
