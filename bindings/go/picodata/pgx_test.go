package picodata_test

import (
	"encoding/json"
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/quorate/quorate/bindings/go/picodata"
)

// The values that pgx 5.13 returns for the same statements.
func TestValuesHaveTheTypesOfPgx(t *testing.T) {
	pool := single(t)
	local := time.Date(2024, 7, 1, 0, 30, 0, 0, time.FixedZone("", 2*60*60)).In(time.Local)
	for sql, want := range map[string]any{
		"1::int2":                            int16(1),
		"1::int4":                            int32(1),
		"1::int8":                            int64(1),
		"5::oid":                             uint32(5),
		"1.5::float4":                        float32(1.5),
		"1.5::float8":                        1.5,
		"'2024-07-01 00:30+02'::timestamptz": local,
		"'2024-07-01 12:00'::timestamp":      time.Date(2024, 7, 1, 12, 0, 0, 0, time.UTC),
		"'2024-07-01'::date":                 time.Date(2024, 7, 1, 0, 0, 0, 0, time.UTC),
		"'<a/>'::xml":                        []byte("<a/>"),
		"array[1, null]":                     []any{int32(1), nil},
		"array[[1, 2], [3, 4]]":              []any{int32(1), int32(2), int32(3), int32(4)},
		"array['a', 'b']":                    []any{"a", "b"},
		"array[1.5::float4]":                 []any{float32(1.5)},
		`array['\x01'::bytea]`:               []any{[]byte{1}},
		"array['" + idText + "'::uuid]":      []any{someID},
		`array['{"a": [1]}'::jsonb]`:         []any{map[string]any{"a": []any{1.0}}},
		"array['2024-07-01 00:30+02'::timestamptz]": []any{local},
	} {
		if got := one[any](t, pool, "SELECT "+sql); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %T %v", sql, got, got)
		}
	}
}

func into[T any](t *testing.T, pool *picodata.Pool, sql string, want T, args ...any) {
	t.Helper()
	var got T
	if err := pool.QueryRow(soon(t), "SELECT "+sql, args...).Scan(&got); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%s %v: %#v, %v", sql, args, got, err)
	}
}

func TestValuesFitTheTypesThatPgxAccepts(t *testing.T) {
	pool := single(t)
	into(t, pool, "'5'::jsonb", 5)
	into(t, pool, "'5'::jsonb", 5.0)
	into(t, pool, "'true'::jsonb", true)
	into(t, pool, `'"x"'::jsonb`, `"x"`)
	into(t, pool, `'null'::jsonb`, (*house)(nil))
	into(t, pool, "7::int8", []byte("7"))
	into(t, pool, "1e20::float8", "100000000000000000000")
	into(t, pool, "1.1::float4", "1.1")
	into(t, pool, "'12:30'::time", "12:30:00.000000")
	into(t, pool, "array[[1, 2], [3, 4]]", [][]int{{1, 2}, {3, 4}})
	into(t, pool, "array[[1, 2], [3, 4]]", []int{1, 2, 3, 4})
	into(t, pool, "array[1, 2]", [2]int64{1, 2})
	into(t, pool, `array['\x01'::bytea]`, [][]byte{{1}})
	into(t, pool, "array['"+idText+"'::uuid]", [][16]byte{someID})
	into(t, pool, "array[7]", []string{"7"})
	if err := pool.QueryRow(soon(t), "SELECT array[1, 2]").Scan(new([3]int)); err == nil {
		t.Error("two elements fit into three")
	}
	if err := pool.QueryRow(soon(t), "SELECT array[700]").Scan(new([]int8)); err == nil {
		t.Error("700 fits into an int8")
	}
}

func TestADurationIsAnIntervalOrANumber(t *testing.T) {
	pool := single(t)
	for range [2]int{} {
		into(t, pool, "$1::interval::text", "01:30:00", 90*time.Minute)
		into(t, pool, "$1::int8", int64(time.Second), time.Second)
		into(t, pool, "$1::numeric::text", "1000000000", time.Second)
		into(t, pool, "$1::text", "1s", time.Second)
		into(t, pool, "$1::interval[]::text", "{00:00:01}", []time.Duration{time.Second})
		into(t, pool, "$1::bytea[]::text", `{"\\x01"}`, [][]byte{{1}})
		into(t, pool, "$1::uuid[]::text", "{"+idText+"}", [][16]byte{someID})
	}
	batch := &picodata.Batch{}
	batch.Queue("SELECT $1::interval::text", time.Second)
	batch.Queue("SELECT $1::int8", time.Second)
	results := pool.SendBatch(soon(t), batch)
	defer results.Close()
	var text string
	var number int64
	if err := results.QueryRow().Scan(&text); err != nil || text != "00:00:01" {
		t.Error(text, err)
	}
	if err := results.QueryRow().Scan(&number); err != nil || number != 1e9 {
		t.Error(number, err)
	}
	if used := pool.Stat().AcquiredConns(); used > 1 {
		t.Errorf("%d connections are in use", used)
	}
}

// The program scans into the same variables for each row, and keeps copies.
func TestKeptRowsDoNotChange(t *testing.T) {
	const query = `SELECT * FROM (VALUES (1, ARRAY['a','b'], '{"x":1}'::json, 123456789012345678901::numeric),
		(2, ARRAY['c',''], '{"y":2}', 7), (3, ARRAY['d'], '{}', 8)) v ORDER BY 1`
	type item struct {
		ID     int
		Tags   []string
		Doc    map[string]int
		Number json.Number
	}
	want := []item{{1, []string{"a", "b"}, map[string]int{"x": 1}, "123456789012345678901"},
		{2, []string{"c", ""}, map[string]int{"y": 2}, "7"}, {3, []string{"d"}, map[string]int{}, "8"}}
	pool := single(t)
	ask := func() picodata.Rows {
		rows, err := pool.Query(soon(t), query)
		if err != nil {
			t.Fatal(err)
		}
		return rows
	}
	var one item
	var scanned, each []item
	rows := ask()
	for rows.Next() {
		if err := rows.Scan(&one.ID, &one.Tags, &one.Doc, &one.Number); err != nil {
			t.Fatal(err)
		}
		scanned = append(scanned, one)
	}
	_, err := picodata.ForEachRow(ask(), []any{&one.ID, &one.Tags, &one.Doc, &one.Number}, func() error {
		each = append(each, one)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	collected, err := picodata.CollectRows(ask(), picodata.RowToStructByPos[item])
	if err != nil {
		t.Fatal(err)
	}
	for name, got := range map[string][]item{"Scan": scanned, "ForEachRow": each, "CollectRows": collected} {
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %s", name, fmt.Sprint(got))
		}
	}
}
