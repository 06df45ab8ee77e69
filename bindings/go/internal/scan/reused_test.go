package scan

import (
	"encoding/json"
	"math/big"
	"reflect"
	"testing"

	"github.com/quorate/quorate/bindings/go/internal/value"
)

type tagged struct {
	Name  *string
	Tags  []string
	Sizes map[string]int
}

// decoded parses JSON itself, into the memory that it has.
type decoded struct{ inner map[string]int }

func (d *decoded) UnmarshalJSON(text []byte) error { return json.Unmarshal(text, &d.inner) }

func arrayOf(kind uint32, text string) value.Value {
	return value.Value{Kind: value.JSON, Type: kind, Bytes: []byte(text)}
}

// A variable that is scanned into for each row has only that row's value, and a copy of it does not change with the
// next row.
func TestAReusedVariableKeepsNothing(t *testing.T) {
	const texts, numbers = 1009, 1007
	for _, c := range []struct {
		dst           any
		first, second value.Value
	}{
		{new(map[string]int), inJSON(`{"x":1}`), inJSON(`{"y":2}`)},
		{new(map[string]map[string]int), inJSON(`{"x":{"a":1}}`), inJSON(`{"x":{"b":2}}`)},
		{new(any), inJSON(`{"x":1}`), inJSON(`{"y":2}`)},
		{new(tagged), inJSON(`{"Name":"a","Tags":["a","b"],"Sizes":{"x":1}}`), inJSON(`{"Name":"b","Tags":["c"]}`)},
		{new(*tagged), inJSON(`{"Name":"a","Tags":["a","b"]}`), inJSON(`{"Sizes":{"y":1}}`)},
		{new([]tagged), inJSON(`[{"Name":"a"},{"Name":"b"}]`), inJSON(`[{"Tags":["c"]}]`)},
		{new([2]tagged), inJSON(`[{"Name":"a"},{"Name":"b"}]`), inJSON(`[{"Tags":["c"]}]`)},
		{new([]*int), inJSON(`[1,2]`), inJSON(`[3,4]`)},
		{new(decoded), inJSON(`{"x":1}`), inJSON(`{"y":2}`)},
		{new(json.RawMessage), inJSON(`[1,2]`), inJSON(`[3]`)},
		{new([]string), arrayOf(texts, `["a","b"]`), arrayOf(texts, `["c",""]`)},
		{new([]int), arrayOf(3807, `[1,2]`), arrayOf(3807, `[3,null]`)},
		{new([]*string), arrayOf(texts, `["a","b"]`), arrayOf(texts, `["c",null]`)},
		{new([]int), arrayOf(numbers, `[1,2,3]`), arrayOf(numbers, `[4]`)},
		{new([][]int), arrayOf(numbers, `[[1,2],[3,4]]`), arrayOf(numbers, `[[5,6]]`)},
		{new([]byte), value.FromText("abc"), value.FromText("de")},
		{new(big.Int), decimal("123456789012345678901234567890"), decimal("7")},
		{new(big.Rat), decimal("1.5"), decimal("7.25")},
		{new(*big.Int), decimal("5"), decimal("7")},
	} {
		fresh := reflect.New(reflect.TypeOf(c.dst).Elem())
		first := reflect.New(reflect.TypeOf(c.dst).Elem())
		for _, scan := range []struct {
			dst any
			v   value.Value
		}{{fresh.Interface(), c.second}, {first.Interface(), c.first}, {c.dst, c.first}} {
			if err := Scan(scan.dst, scan.v); err != nil {
				t.Fatalf("%T: %v", c.dst, err)
			}
		}
		target := reflect.ValueOf(c.dst).Elem()
		kept := reflect.New(target.Type()).Elem()
		kept.Set(target)
		if err := Scan(c.dst, c.second); err != nil {
			t.Fatalf("%T: %v", c.dst, err)
		}
		if !reflect.DeepEqual(target.Interface(), fresh.Elem().Interface()) {
			t.Errorf("%T has %+v of %s behind %s", c.dst, target, c.second.Bytes, c.first.Bytes)
		}
		if !reflect.DeepEqual(kept.Interface(), first.Elem().Interface()) {
			t.Errorf("%T that was kept has become %+v", c.dst, kept)
		}
	}
}

func TestNumbersKeepTheirPrecision(t *testing.T) {
	number := new(big.Float).SetPrec(200)
	for _, text := range []string{"1.5", "0.1234567890123456789012345678901234567890"} {
		if err := Scan(number, decimal(text)); err != nil || number.Prec() != 200 {
			t.Fatal(err, number.Prec())
		}
	}
	if got := number.Text('f', 40); got != "0.1234567890123456789012345678901234567890" {
		t.Error(got)
	}
}
