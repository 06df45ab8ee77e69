package compat

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
)

// seenFormats returns the format and the bytes of the first value, and what the usual targets receive.
func seenFormats(query func() (pgx.Rows, error)) string {
	var seen strings.Builder
	for _, target := range []any{nil, new(any), new(string), new([]string), new([]any)} {
		rows, _ := query()
		if rows.Next() {
			if target == nil {
				values, err := rows.Values()
				fmt.Fprintf(&seen, "%d %q %s %v\n", rows.FieldDescriptions()[0].Format, rows.RawValues(), seenValue(values), err)
			} else if err := rows.Scan(target); err == nil {
				fmt.Fprintln(&seen, seenValue(target))
			}
		}
		rows.Close()
		fmt.Fprintln(&seen, rows.Err() != nil)
	}
	return seen.String()
}

func TestEachTypeArrivesInTheFormatThatPgxAsksFor(t *testing.T) {
	url := alone(t)
	calls := []call{execCall(`CREATE TYPE mood AS ENUM ('sad', 'ok'); CREATE DOMAIN small AS int; CREATE DOMAIN moods AS mood[];
		CREATE DOMAIN word AS text; CREATE TYPE pair AS (a int, b mood)`)}
	for _, value := range []string{
		"'ok'::mood", "'{sad,ok}'::mood[]", "'{ok}'::moods", "1::small", "'{1,2}'::small[]", "'{a}'::word[]", "(1, 'ok')::pair",
		"ARRAY[(1, 'ok')::pair]", "ROW(1, 'a'::text)", "ARRAY[ROW(1)]", "'{a}'::information_schema.sql_identifier[]", "'1 2'::int2vector",
		"'1 2'::oidvector", `'{"a": 1}'::jsonb`, `ARRAY['[1]'::jsonb]`, "'1 day'::interval", "'10.0.0.1'::inet", "int4range(1, 5)",
		"point(1, 2)", "'{a}'::name[]", "'{1}'::xid[]", `'a'::"char"`, "B'101'", "1::money", "'1/2'::pg_lsn", "pg_sleep(0)", "'{1.5}'::numeric[]",
	} {
		text := "SELECT " + value
		calls = append(calls, call{text, func(pool anyPool) string {
			return seenFormats(func() (pgx.Rows, error) { return pool.Query(background, text) })
		}}, call{text + " in a batch", func(pool anyPool) string {
			var batch pgx.Batch
			for range 5 {
				batch.Queue(text + " AS batched")
			}
			results := pool.SendBatch(background, &batch)
			defer results.Close()
			return seenFormats(results.Query)
		}})
	}
	runBoth(t, url, append(calls, execCall("DROP TYPE mood, pair CASCADE; DROP DOMAIN small, word")))
}
