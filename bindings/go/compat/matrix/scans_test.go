package matrix

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgtype"
)

var destinations = []any{
	new(any), new(string), new(*string), new([]byte), new(bool), new(int), new(int8), new(uint64), new(float32), new(float64),
	new(time.Time), new(time.Duration), new(namedInt), new(namedString), new(namedBytes), new(namedTime), new([16]byte), new(public),
	new(json.RawMessage), new(map[string]any), new([]int), new([]*int), new([][]int), new([]string), new([]float64), new([]time.Time),
	new([]time.Duration), new([]sql.NullString), new(net.IP), new(net.IPNet), new(net.HardwareAddr), new(netip.Addr), new(netip.Prefix),
	new(sql.NullString), new(sql.NullTime), new(sql.Null[int]), new(sql.Null[time.Duration]), new(sql.Null[netip.Addr]), new(sql.Null[[]int]),
	new(pgtype.Text), new(pgtype.Int8), new(pgtype.Numeric), new(pgtype.UUID), new(pgtype.Interval), new(pgtype.Timestamptz),
	new(pgtype.Range[int]), new(pgtype.FlatArray[int]), new(pgtype.Array[int]),
}

// scanAll reads a result into each destination, and names the cells "name destination".
func scanAll(tally *tally, peer, own *sql.DB, name, query string) {
	for i, destination := range destinations {
		kind := reflect.TypeOf(destination).Elem()
		read := func(db *sql.DB) answer {
			target := reflect.New(kind)
			err := db.QueryRow(query).Scan(target.Interface())
			found := target.Elem().Interface()
			// JSON shows what pointers point to.
			if text, failure := json.Marshal(found); failure == nil && string(text) != "{}" {
				return answer{fmt.Sprintf("%T %s", found, text), err}
			}
			if moment, ok := found.(namedTime); ok {
				found = time.Time(moment).Format(time.RFC3339Nano)
			}
			return answer{fmt.Sprintf("%T %#[1]v", found), err}
		}
		if cell := name + " " + strings.ReplaceAll(kind.String(), "interface {}", "any"); i == 0 || isChosen(cell) {
			tally.judge(cell, read(peer), read(own))
		}
	}
}

func (p postgres) scans(t *testing.T) {
	tally := newTally(t, ofScans)
	for _, result := range strings.Fields(`true 1::int2 5000000000 7::oid 0.1::float4 7::float8 'NaN'::float8 1.50 18446744073709551615
'12'::text 'a'::char(3) 'happy'::mood '12'::bytea '<a/>'::xml B'101' '{"A":1}'::jsonb '[1]'::json 'null'::jsonb md5('')::uuid
'2024-07-01'::date 'infinity'::date '12:30'::time '2024-07-01T12:00'::timestamp '2024-07-01T12:00+05'::timestamptz
'P1DT1.5S'::interval '10.0.0.1'::inet '10.0.0.0/8'::cidr '08002b010203'::macaddr point(1,2) int4range(1,5) int4range(1,NULL) int4range(1,1)
'{1,2}'::int[] '{1,NULL}'::int[] '{{1},{2}}'::int[] '{}'::int[] '{a,""}'::text[] '{0.1}'::float4[] '{1.50}'::numeric[] '{happy}'::mood[]
'{2024-07-01}'::date[] '{PT1S}'::interval[] NULL::text NULL::int[] NULL::jsonb NULL::inet NULL::int4range`) {
		scanAll(tally, p.peer, p.own, result, "SELECT "+result)
	}
}
