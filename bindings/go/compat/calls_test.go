package compat

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"math/rand"
	"net/netip"
	"reflect"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/jackc/pgx/v5/pgxpool"
)

// anyPool is a pool of picodata-go or of its replacement.
type anyPool interface {
	Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error)
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
	QueryRow(ctx context.Context, sql string, args ...any) pgx.Row
	SendBatch(ctx context.Context, batch *pgx.Batch) pgx.BatchResults
	Ping(ctx context.Context) error
	Config() *pgxpool.Config
	Reset()
	Close()
}

// A call does something with a pool, and returns all that a program can see of it.
type call struct {
	name string
	run  func(pool anyPool) string
}

var background = context.Background()

// seenError returns what a program can find out about an error.
func seenError(err error) string {
	if err == nil {
		return "no error"
	}
	var scanned pgx.ScanArgError
	var connect *pgconn.ConnectError
	var sent *pgconn.PgError
	seen := fmt.Sprintf("noRows=%t tooMany=%t scan=%t/%d timeout=%t deadline=%t cancelled=%t connect=%t",
		errors.Is(err, pgx.ErrNoRows), errors.Is(err, pgx.ErrTooManyRows), errors.As(err, &scanned), scanned.ColumnIndex,
		pgconn.Timeout(err), errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled), errors.As(err, &connect))
	if errors.As(err, &sent) {
		fields := *sent
		// Picodata's words depend on the instance that is asked, and the library finds an invalid text itself.
		if strings.Contains(sent.Message, "TupleFound: Duplicate key") || sent.Code == "22P02" && sent.File == "" {
			fields.Message = ""
		}
		return fmt.Sprintf("%s %+v", seen, fields)
	}
	if connect != nil {
		return seen
	}
	// The library asks for some types in another format.
	return seen + " " + strings.ReplaceAll(err.Error(), "in binary format", "in text format")
}

// seenValue returns a value with its type, and without addresses.
func seenValue(v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		value := reflect.ValueOf(v)
		for value.Kind() == reflect.Pointer && !value.IsNil() {
			value = value.Elem()
		}
		text = fmt.Appendf(nil, "%v", value)
	}
	return fmt.Sprintf("%T %s", v, text)
}

func seenRows(rows pgx.Rows, err error) string {
	var seen strings.Builder
	fmt.Fprintln(&seen, "query:", seenError(err))
	for rows.Next() {
		for _, field := range rows.FieldDescriptions() {
			fmt.Fprintln(&seen, field.Name, field.DataTypeOID, field.DataTypeSize, field.TypeModifier, field.TableOID != 0, field.TableAttributeNumber)
		}
		values, err := rows.Values()
		for _, value := range values {
			fmt.Fprintln(&seen, seenValue(value))
		}
		fmt.Fprintln(&seen, len(rows.RawValues()), seenError(err))
	}
	fmt.Fprintln(&seen, rows.CommandTag(), seenError(rows.Err()))
	return seen.String()
}

func seenExec(tag pgconn.CommandTag, err error) string { return tag.String() + " " + seenError(err) }

func pick[T any](random *rand.Rand, from ...T) T { return from[random.Intn(len(from))] }

type label string

type item struct {
	ID   int64
	Name *string
}

var (
	moment = time.Date(2024, 2, 29, 23, 30, 15, 123456789, time.FixedZone("", -3*60*60))
	key    = [16]byte{1, 2, 3, 4, 5, 6, 0x47, 8, 0x89, 10, 11, 12, 13, 14, 15, 16}
	seven  = 7
	square = pgtype.Array[int64]{Elements: []int64{1, 2}, Dims: []pgtype.ArrayDimension{{Length: 2}, {Length: 1, LowerBound: 5}}, Valid: true}
)

// arguments has, for each type that Picodata and PostgreSQL have in common, values of it and values that are not.
var arguments = map[string][]any{
	"int":         {0, -1, int8(3), uint16(9), int64(math.MaxInt32), 2.0, 5.5, "12", &seven, (*int)(nil), pgtype.Int8{Int64: 4, Valid: true}, sql.NullInt64{}, true, moment},
	"text":        {"", "naïve 'text'", label("named"), []byte("bytes"), pgtype.Text{String: "t", Valid: true}, sql.NullString{}, nil, moment, 5, time.March},
	"bool":        {true, false, "true", pgtype.Bool{}, &sql.NullBool{Bool: true, Valid: true}, 1},
	"decimal":     {1, 2.5, "2.0", "1e3", "1234567.891", pgtype.Numeric{Int: big.NewInt(-12345), Exp: -2, Valid: true}, uint64(math.MaxUint64), nil, true},
	"uuid":        {key, pgtype.UUID{Bytes: key, Valid: true}, "01020304-0506-4708-890a-0b0c0d0e0f10", key[:], nil, 5},
	"timestamptz": {moment, moment.UTC(), &moment, pgtype.Timestamptz{Time: moment, Valid: true}, time.Unix(-1, 500), sql.NullTime{}, 5},
	"float8":      {0.0, 1.25, float32(0.1), 3, "2.5", pgtype.Float8{Float64: -1e10, Valid: true}, nil, true},
}

// argumentsOfPostgres has the same for the types that only PostgreSQL has.
var argumentsOfPostgres = map[string][]any{
	"int2":      {1, 70000, int64(-32768)},
	"int4":      {int64(1) << 40},
	"float4":    {0.1, float32(math.Inf(1)), 7},
	"bytea":     {[]byte{}, []byte{0, 255}, []byte(nil), "text", json.RawMessage(`{}`)},
	"date":      {moment, pgtype.Date{InfinityModifier: pgtype.Infinity, Valid: true}, time.Date(-44, 3, 15, 0, 0, 0, 0, time.UTC), "2024-01-31"},
	"timestamp": {moment, pgtype.Timestamp{InfinityModifier: pgtype.NegativeInfinity, Valid: true}},
	"time":      {moment, pgtype.Time{Microseconds: 1500, Valid: true}},
	"interval":  {90 * time.Minute, pgtype.Interval{Months: 14, Days: -3, Microseconds: 5, Valid: true}, "1 day"},
	"json":      {`{"a": 1}`, map[string]any{"a": []int{1}}, json.RawMessage(`[true]`), item{ID: 1}, 5, nil},
	"jsonb":     {`{"b":  null}`, []string{"x"}, []byte(`"s"`)},
	"inet":      {netip.MustParseAddr("10.0.0.1"), netip.MustParsePrefix("2001:db8::/32")},
	"int8[]":    {square, []int{1, 2}, []*int{nil, &seven}, []int64{}, []int64(nil), pgtype.FlatArray[int64]{9}, "{3}"},
	"text[]":    {[]string{"a,b", `"`, "", "NULL"}, []label{"x"}},
	"uuid[]":    {[][16]byte{key}},
	"int4range": {pgtype.Range[pgtype.Int4]{Lower: pgtype.Int4{Int32: 1, Valid: true}, LowerType: pgtype.Inclusive, UpperType: pgtype.Unbounded, Valid: true}},
	"point":     {pgtype.Point{P: pgtype.Vec2{X: 1.5, Y: -2}, Valid: true}},
}

// targets are variables to scan into.
var targets = []any{
	new(any), new(any), new(string), new(*string), new(label), new(int), new(int8), new(*int64), new(float64), new(bool), new(time.Time),
	new(time.Duration), new([16]byte), new([]int64), new([]*string), new(map[string]any), new(netip.Prefix), new(sql.NullString),
	new(sql.NullInt64), new(sql.NullTime), new(pgtype.Text), new(pgtype.Int8), new(pgtype.Float8), new(pgtype.Numeric), new(pgtype.UUID),
	new(pgtype.Timestamptz), new(pgtype.Interval), new(pgtype.Array[int64]), new(pgtype.Range[pgtype.Int4]),
}

// targetsOfTexts are the variables for the types that the library receives as text, and pgx in binary. Only with the text can
// pgx scan them into a string.
var targetsOfTexts = map[string][]any{
	"interval":  {new(any), new(time.Duration), new(pgtype.Interval), new(int)},
	"inet":      {new(any), new(netip.Prefix), new(netip.Addr), new(int)},
	"int4range": {new(any), new(pgtype.Range[pgtype.Int4]), new(int)},
	"point":     {new(any), new(pgtype.Point), new(int)},
}

func isNull(arg any) bool {
	_, isValuer := arg.(driver.Valuer)
	value := reflect.ValueOf(arg)
	return arg == nil || value.IsZero() && (isValuer || value.Kind() == reflect.Pointer || value.Kind() == reflect.Slice)
}

// valueCall sends an argument and reads it back.
func valueCall(random *rand.Rand, kind string, arg any) call {
	text := "SELECT $1::" + kind + " AS v"
	if random.Intn(3) == 0 {
		return call{fmt.Sprintf("%s with %s", text, seenValue(arg)), func(pool anyPool) string { return seenRows(pool.Query(background, text, arg)) }}
	}
	target := reflect.TypeOf(pick(random, targets...)).Elem()
	if own, ok := targetsOfTexts[kind]; ok {
		target = reflect.TypeOf(pick(random, own...)).Elem()
	} else if isNull(arg) {
		// Whether pgx scans NULL into a variable for another type depends on the order of a map.
		target = reflect.TypeOf(pick[any](random, new(any), new(*string), new(sql.NullString))).Elem()
	}
	return call{fmt.Sprintf("%s with %s into %s", text, seenValue(arg), target), func(pool anyPool) string {
		place := reflect.New(target).Interface()
		if err := pool.QueryRow(background, text, arg).Scan(place); err != nil {
			return seenError(err)
		}
		return seenValue(place)
	}}
}

// tableStatement returns a statement for the table `moved`. Some fail when they are prepared, and some when they run.
func tableStatement(random *rand.Rand) (string, []any) {
	id, name := random.Intn(12), pick[any](random, "brick", "", nil)
	switch random.Intn(12) {
	case 0, 1, 2:
		return "INSERT INTO moved VALUES ($1, $2)", []any{id, name}
	case 3:
		return "INSERT INTO moved VALUES (@id, @name)", []any{pgx.NamedArgs{"id": id, "name": name}}
	case 4:
		return "UPDATE moved SET name = $1 WHERE id >= $2", []any{name, id}
	case 5:
		return fmt.Sprintf("DELETE FROM moved WHERE id = %d", id), nil
	case 6:
		return pick(random, "SELECT nothing FROM moved WHERE id = $1", "SELECT id FROM nowhere WHERE id = $1"), []any{id}
	case 7:
		return "SELECT id, name FROM moved ORDER BY id", nil
	case 8:
		return "SELECT id, name FROM moved WHERE id < $1 ORDER BY id", []any{id}
	}
	return "SELECT id, name FROM moved WHERE id = $1", []any{id}
}

func tableCall(random *rand.Rand) call {
	text, args := tableStatement(random)
	name := fmt.Sprint(text, args)
	way := random.Intn(6)
	if way < 2 && random.Intn(3) == 0 {
		args = append([]any{pick(random, pgx.QueryExecModeCacheDescribe, pgx.QueryExecModeDescribeExec)}, args...)
	}
	switch way {
	case 0:
		return call{"Exec " + name, func(pool anyPool) string { return seenExec(pool.Exec(background, text, args...)) }}
	case 1:
		return call{"Query " + name, func(pool anyPool) string { return seenRows(pool.Query(background, text, args...)) }}
	case 2:
		return call{"QueryRow " + name, func(pool anyPool) string {
			var found item
			err := pool.QueryRow(background, text, args...).Scan(&found.ID, &found.Name)
			return seenValue(found) + seenError(err)
		}}
	case 3:
		return call{"CollectRows " + name, func(pool anyPool) string {
			rows, _ := pool.Query(background, text, args...)
			found, err := pgx.CollectRows(rows, pgx.RowToStructByName[item])
			return seenValue(found) + seenError(err)
		}}
	case 4:
		return call{"CollectExactlyOneRow " + name, func(pool anyPool) string {
			rows, _ := pool.Query(background, text, args...)
			found, err := pgx.CollectExactlyOneRow(rows, pgx.RowToMap)
			return seenValue(found) + seenError(err)
		}}
	}
	return call{"Scan into too few " + name, func(pool anyPool) string {
		return seenError(pool.QueryRow(background, text, args...).Scan(new(int)))
	}}
}

// batchCall sends a batch, reads some of its results, leaves others to functions, and reads the table afterwards.
func batchCall(random *rand.Rand) call {
	var queries []pgx.QueuedQuery
	name := "batch"
	for range random.Intn(5) {
		text, args := tableStatement(random)
		queries = append(queries, pgx.QueuedQuery{SQL: text, Arguments: args})
		name += fmt.Sprint("; ", text, args)
	}
	read, ways := random.Intn(len(queries)+1), random.Uint32()
	return call{name, func(pool anyPool) string {
		var seen []string
		var batch pgx.Batch
		for i, query := range queries {
			if queued := batch.Queue(query.SQL, query.Arguments...); ways>>i&1 == 0 {
				queued.Query(func(rows pgx.Rows) error {
					seen = append(seen, seenRows(rows, nil))
					return nil
				})
			}
		}
		results := pool.SendBatch(background, &batch)
		for i := range read {
			if ways>>i&1 == 0 {
				rows, _ := results.Query()
				seen = append(seen, seenRows(rows, nil))
			} else {
				seen = append(seen, seenExec(results.Exec()))
			}
		}
		seen = append(seen, seenError(results.Close()), seenError(results.Close()))
		return strings.Join(seen, "\n") + seenRows(pool.Query(background, "SELECT id, name FROM moved ORDER BY id"))
	}}
}
