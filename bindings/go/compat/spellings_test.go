package compat

import (
	"fmt"
	"maps"
	"math/big"
	"math/rand"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/quorate/quorate/bindings/go/internal/testcluster"
)

// spellings returns, for each type of Picodata, the functions that make an argument in one of its forms.
func spellings(random *rand.Rand) map[string][]func() any {
	moment := func() time.Time {
		zone := time.FixedZone("", 60*[]int{0, 180, -480, 345}[random.Intn(4)])
		return time.Unix(8e8+random.Int63n(1e9), random.Int63n(1e9)).In(zone)
	}
	formatted := func(layout string) func() any { return func() any { return moment().Format(layout) } }
	decimal := func() pgtype.Numeric {
		return pgtype.Numeric{Int: big.NewInt(10 * (random.Int63n(2e9) - 1e9)), Exp: int32(random.Intn(7) - 4), Valid: true}
	}
	decimalText := func() string { return fmt.Sprintf("%d.%d0", random.Intn(1e9), random.Intn(100)) }
	id := func() (id [16]byte) {
		random.Read(id[:])
		id[8] = id[8]&0x3f | 0x80
		return id
	}
	words := func() []string {
		all := []string{"", "NULL", "null", " ", "a b", " a", "a\v", `"`, `\`, "{", "}", ",", "é", "'", "\n", "--"}
		random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		return all[:8]
	}
	return map[string][]func() any{
		"int": {
			func() any { return random.Int63() >> random.Intn(40) },
			func() any { return fmt.Sprint(-random.Int63()) },
			func() any { return float64(random.Int31()) },
			func() any { return pgtype.Int4{Int32: random.Int31(), Valid: true} },
		},
		"double": {
			func() any { return float64(random.Int31()) + 0.25 },
			func() any { return float32(random.Intn(1e5)) + 0.1 },
			func() any { return fmt.Sprintf("%d.5", random.Int31()) },
		},
		"decimal": {
			func() any { return decimal() },
			func() any { return decimalText() },
			func() any { return random.Int63n(1e9) * 100 },
			func() any { return float64(random.Int31()) / 4 },
		},
		"text": {
			func() any { return strings.Join(words(), "") },
			func() any { return []byte(strings.Join(words(), "")) },
			formatted(time.RFC3339Nano),
		},
		"uuid": {
			func() any { return id() },
			func() any { return pgtype.UUID{Bytes: id(), Valid: true}.String() },
			func() any { return fmt.Sprintf("%X", id()) },
		},
		"datetime": {
			func() any { return moment() },
			func() any { return pgtype.Timestamptz{Time: moment(), Valid: true} },
			func() any { return new(moment().Format(time.RFC3339Nano)) },
			func() any { return pgtype.Text{String: moment().Format(time.RFC3339Nano), Valid: true} },
			formatted(time.RFC3339Nano), formatted(time.RFC3339), formatted(time.RFC1123Z), formatted(time.DateOnly),
			formatted("2006-01-02 15:04:05.999999999Z07:00"), formatted("2006-01-02 15:04:05.000-07"), formatted("20060102T150405Z0700"),
		},
		"text[]": {
			func() any { return words() },
			func() any { return []*string{nil, &words()[0], new("NULL")} },
			func() any { return pgtype.FlatArray[string](words()) },
			func() any { return []any{words()[0], nil, ""} },
			func() any { return []string{} },
			func() any { return `{a,"b c", NULL}` },
		},
		"int[]":     {func() any { return []int64{random.Int63(), -1} }, func() any { return []*int{nil, new(7)} }},
		"double[]":  {func() any { return []float64{random.Float64(), 2} }, func() any { return []float32{random.Float32()} }},
		"decimal[]": {func() any { return []pgtype.Numeric{decimal(), {}} }, func() any { return []string{decimalText()} }},
		"bool[]":    {func() any { return []bool{true, random.Intn(2) == 0} }},
		"uuid[]":    {func() any { return [][16]byte{id(), id()} }},
		"datetime[]": {
			func() any { return []time.Time{moment(), moment()} },
			func() any { return []string{moment().Format(time.RFC3339Nano)} },
		},
	}
}

// The replacement must store each argument as picodata-go does, in the same bucket, and find and read what that has stored.
// The cluster needs several replicasets. tests/picodata/spellings.py does the same for Python.
func TestRealPicodataGetsTheSameValues(t *testing.T) {
	url := os.Getenv("QUORATE_TEST_PICODATA")
	if url == "" {
		testcluster.Skip(t, "QUORATE_TEST_PICODATA names no cluster")
	}
	var pools [2]anyPool
	for i, open := range drivers {
		pool, err := open(strings.Replace(url, "picodata://", "postgres://", 1))
		must(t, err)
		defer pool.Close()
		pools[i] = pool
	}
	theirs, ours := pools[0], pools[1]
	run := func(text string) {
		_, err := theirs.Exec(background, text)
		must(t, err)
	}
	checks, refused, random := 0, 0, rand.New(rand.NewSource(*seed))
	all := spellings(random)
	for _, kind := range slices.Sorted(maps.Keys(all)) {
		table := "spelled_" + strings.Replace(kind, "[]", "s", 1)
		// As a text, a value shows its scale, its nanoseconds and its offset.
		columns, shown := "n INT, v "+kind+" PRIMARY KEY", "v::text"
		isArray := strings.HasSuffix(kind, "[]")
		if isArray {
			columns, shown = "n INT PRIMARY KEY, v "+kind, "v, v[1]::text"
		}
		run("DROP TABLE IF EXISTS " + table)
		run(fmt.Sprintf("CREATE TABLE %s (%s)", table, columns))
		write := fmt.Sprintf("INSERT INTO %s VALUES ($1, $2) ON CONFLICT DO REPLACE", table)
		content := func() string {
			return seenRows(theirs.Query(background, fmt.Sprintf("SELECT n, %s, bucket_id FROM %s", shown, table)))
		}
		for _, spell := range all[kind] {
			for range 6 {
				value := spell()
				same := func(what, wanted, found string) {
					if checks++; found != wanted {
						t.Errorf("%s: %s %#v\noriginal:\n%s\nreplacement:\n%s", kind, what, value, wanted, found)
					}
				}
				run("DELETE FROM " + table)
				if _, err := theirs.Exec(background, write, 1, value); err != nil {
					refused++
					continue
				}
				stored := content()
				read, args := "SELECT n, v FROM "+table, []any{}
				if !isArray {
					read, args = read+" WHERE v = $1", []any{value}
				}
				same("finding", seenRows(theirs.Query(background, read, args...)), seenRows(ours.Query(background, read, args...)))
				if _, err := ours.Exec(background, write, 1, value); err != nil {
					same("replacing", "", err.Error())
				}
				same("replacing", stored, content())
				run("DELETE FROM " + table)
				batch := &pgx.Batch{}
				batch.Queue(write, 1, value)
				if err := ours.SendBatch(background, batch).Close(); err != nil {
					same("writing", "", err.Error())
				}
				same("writing", stored, content())
			}
		}
		run("DROP TABLE " + table)
	}
	t.Logf("%d checks; picodata-go has refused %d arguments", checks, refused)
}
