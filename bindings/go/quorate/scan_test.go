package quorate_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"math/big"
	"net"
	"net/netip"
	"reflect"
	"testing"
	"time"
	"uuid"

	"github.com/quorate/quorate/bindings/go/internal/testcluster"
)

// Behind a wrapper of the driver, database/sql converts what Next returns.
func TestAValueIsScannedAsItIsConverted(t *testing.T) {
	values := map[string]string{
		"dqlite": "SELECT 0, -1, 300, 3000000000, 1.5, 2.0, 'text', '', '12', 'true', x'0061', x'', NULL, '2024-07-01 12:30:00'",
		"postgres": `SELECT true, 1::int2, 70000, 3000000000, 1.5::float4, 'NaN'::float8, 1.50, 'text', '', '12',
			'\x0061'::bytea, '2024-07-01 12:30'::timestamp, '2024-07-01 12:30+02'::timestamptz, '2024-07-01'::date, '12:30'::time,
			'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'::uuid, '{"a": 1}'::jsonb, 'null'::json, '<a/>'::xml, NULL, NULL::int[],
			array[1, NULL], array['a'], '1 day'::interval`,
	}
	databases := map[string]*sql.DB{"dqlite": open(t, ""), "postgres": openPostgres(t, testcluster.Picodata(t))}
	for name, db := range databases {
		conn, err := db.Conn(context.Background())
		must(t, err)
		defer conn.Close()
		must(t, conn.Raw(func(native any) error {
			run := func() (driver.RowsColumnScanner, int) {
				rows, err := native.(driver.QueryerContext).QueryContext(context.Background(), values[name], nil)
				must(t, err)
				return rows.(driver.RowsColumnScanner), len(rows.Columns())
			}
			rows, count := run()
			old := make([]driver.Value, count)
			must(t, rows.Next(old))
			must(t, rows.Close())
			rows, _ = run()
			defer rows.Close()
			must(t, rows.NextRow())
			for i := range old {
				compare(t, fmt.Sprintf("%s, column %d", name, i), rows, i, old[i])
			}
			return nil
		}))
	}
}

// compare reads a column into variables of many types.
func compare(t *testing.T, name string, rows driver.RowsColumnScanner, column int, old driver.Value) {
	var (
		small  int8
		short  int32
		number int
		long   int64
		whole  uint64
		single float32
		double float64
		yes    bool
		text   string
		bytes  []byte
		moment time.Time
		found  any
		null   sql.NullInt64
		maybe  sql.Null[string]
		late   sql.NullTime
		raw    sql.RawBytes
		again  *string
	)
	for _, variable := range []any{&small, &short, &number, &long, &whole, &single, &double, &yes, &text, &bytes, &moment,
		&found, &null, &maybe, &late, &raw, &again} {
		kind := reflect.TypeOf(variable)
		one, other := reflect.New(kind.Elem()), reflect.New(kind.Elem())
		want := sql.ConvertAssign(driver.ScanContext{}, one.Interface(), old)
		err := rows.ScanColumn(driver.ScanContext{}, column, other.Interface())
		if fmt.Sprint(err) != fmt.Sprint(want) {
			t.Errorf("%s into %v: %v instead of %v", name, kind, err, want)
		}
		if err != nil || kind == reflect.TypeOf(&again) {
			continue
		}
		if got, want := fmt.Sprintf("%#v", other.Elem()), fmt.Sprintf("%#v", one.Elem()); got != want {
			t.Errorf("%s into %v: %s instead of %s", name, kind, got, want)
		}
	}
}

func TestArraysAndJSONAreReadIntoVariablesOfTheirTypes(t *testing.T) {
	db := openPostgres(t, testcluster.Picodata(t))
	var (
		numbers []int64
		texts   []*string
		none    []int64
		object  struct{ A []int }
		values  map[string]any
	)
	row := db.QueryRow(`SELECT array[1, 2], array['a', NULL], NULL::int[], '{"a": [3]}'::jsonb, '{"b": null}'::json`)
	must(t, row.Scan(&numbers, &texts, &none, &object, &values))
	got := fmt.Sprintln(numbers, *texts[0], texts[1:], none == nil, object, values)
	if got != "[1 2] a [<nil>] true {[3]} map[b:<nil>]\n" {
		t.Error(got)
	}
	if err := db.QueryRow("SELECT array['a']").Scan(&numbers); err == nil {
		t.Error("text is no number")
	}
	sent, received := uuid.New(), uuid.UUID{}
	must(t, db.QueryRow("SELECT $1::uuid", sent).Scan(&received))
	if received != sent {
		t.Error(received, sent)
	}
}

func TestServerTypesAreReadIntoTheTypesOfTheirParameters(t *testing.T) {
	db := openPostgres(t, testcluster.Picodata(t))
	type id [16]byte
	_, network, err := net.ParseCIDR("10.0.0.0/8")
	must(t, err)
	pause, address := time.Minute, netip.MustParseAddr("10.0.0.1")
	for _, c := range []struct {
		kind string
		sent any
	}{
		{"interval", pause},
		{"interval", &pause},
		{"int8", pause},
		{"uuid", [16]byte{1, 2}},
		{"uuid", id{1, 2}},
		{"inet", address},
		{"inet", &address},
		{"inet", net.IP{10, 0, 0, 1}},
		{"cidr", netip.MustParsePrefix("10.0.0.0/8")},
		{"macaddr", net.HardwareAddr{8, 0, 0x2b, 1, 2, 3}},
		{"numeric", big.NewInt(5)},
	} {
		received := reflect.New(reflect.TypeOf(c.sent))
		err := db.QueryRow("SELECT $1::"+c.kind, c.sent).Scan(received.Interface())
		if got := received.Elem().Interface(); err != nil || !reflect.DeepEqual(got, c.sent) {
			t.Errorf("%s %v: %v, %v", c.kind, c.sent, got, err)
		}
	}
	var found net.IPNet
	must(t, db.QueryRow("SELECT '10.0.0.0/8'::cidr").Scan(&found))
	if !reflect.DeepEqual(found, *network) {
		t.Error(found)
	}
	var none *[16]byte
	must(t, db.QueryRow("SELECT NULL::uuid").Scan(&none))
	for _, dest := range []any{new([16]byte), new(time.Duration), new([]int)} {
		if err := db.QueryRow("SELECT 'text'").Scan(dest); err == nil {
			t.Errorf("a text was read into a %T", dest)
		}
	}
	// dqlite stores a uuid as a text.
	sent, received := id{1, 2}, id{}
	must(t, open(t, "").QueryRow("SELECT ?", sent).Scan(&received))
	if received != sent {
		t.Error(received)
	}
}
