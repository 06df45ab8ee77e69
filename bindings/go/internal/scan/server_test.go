package scan

import (
	"database/sql"
	"math"
	"net"
	"net/netip"
	"reflect"
	"testing"
	"time"

	"github.com/quorate/quorate/bindings/go/internal/value"
)

func TestAnIntervalIsADuration(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"00:00:00":                      0,
		"00:00:01.5":                    1500 * time.Millisecond,
		"-01:02:03":                     -(time.Hour + 2*time.Minute + 3*time.Second),
		"1 day":                         24 * time.Hour,
		"2 days -00:00:01":              48*time.Hour - time.Second,
		"1 year 2 mons 3 days 04:00:00": (12+2)*30*24*time.Hour + 76*time.Hour,
		"-1 mons +1 day":                -29 * 24 * time.Hour,
		"100:00:00.000001":              100*time.Hour + time.Microsecond,
	} {
		var got time.Duration
		err := Scan(&got, value.Value{Kind: value.Text, Type: value.TypeInterval, Bytes: []byte(text)})
		if err != nil || got != want {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "P1D", "@ 1 day", "1 day ago", "1:2", "1 fortnight"} {
		if err := Scan(new(time.Duration), value.Value{Kind: value.Text, Type: value.TypeInterval, Bytes: []byte(text)}); err == nil {
			t.Errorf("%q is read", text)
		}
	}
}

// grade is an enumeration that has names in JSON alone.
type grade int

func (grade) MarshalJSON() ([]byte, error) { return []byte(`"first"`), nil }

func TestSomeValuesDependOnTheirParameter(t *testing.T) {
	const enums = 16384 // the first number of a type that a program defines
	for _, c := range []struct {
		kind uint32
		arg  any
		want value.Value
	}{
		{value.TypeInterval, 90 * time.Minute, value.FromText("01:30:00.000000")},
		{value.TypeInterval, -1500 * time.Millisecond, value.FromText("-00:00:01.500000")},
		{0, time.Second, value.FromText("00:00:01.000000")},
		{value.TypeInt8, time.Second, value.FromInt(1e9)},
		{value.TypeNumeric, time.Second, value.FromInt(1e9)},
		{value.TypeText, time.Second, value.FromText("1s")},
		{value.TypeJSONB, time.Second, inJSON("1000000000")},
		{1187, []time.Duration{time.Second}, inJSON(`["00:00:01.000000"]`)},
		{1016, []time.Duration{time.Second}, inJSON(`["1000000000"]`)},
		{value.TypeJSON, []time.Duration{time.Second}, inJSON(`[1000000000]`)},
		{1185, []time.Time{noon}, inJSON(`["2026-11-25 12:00:00.123456+03"]`)},
		{1185, []*time.Time{nil}, inJSON(`[null]`)},
		{value.TypeJSON, []time.Time{noon}, inJSON(`["2026-11-25T12:00:00.123456+03:00"]`)},
		{1001, [][]byte{{1, 255}, nil}, inJSON(`["\\x01ff",null]`)},
		{value.TypeJSON, [][]byte{{1, 255}, nil}, inJSON(`["Af8=",null]`)},
		{2951, [][16]byte{someID}, inJSON(`["` + someIDText + `"]`)},
		{1231, []cents{150}, inJSON(`["1.5"]`)},
		{1231, [][]cents{{150}, {5}}, inJSON(`[["1.5"],["0.05"]]`)},
		{value.TypeJSON, []cents{150}, inJSON(`[150]`)},
		{1009, []sql.NullString{{String: "a", Valid: true}, {}}, inJSON(`["a",null]`)},
		{enums, []sql.NullString{{String: "a", Valid: true}, {}}, inJSON(`["a",null]`)},
		{3807, []sql.NullString{{String: `{"a":1}`, Valid: true}}, inJSON(`[{"a":1}]`)},
		{1231, []any{[]any{cents(150), 2}, []any{nil, "3"}}, inJSON(`[["1.5","2"],[null,"3"]]`)},
		{1022, []float64{1, math.NaN(), math.Inf(-1)}, inJSON(`["1","NaN","-Infinity"]`)},
		{1009, [][]byte{[]byte("ab")}, inJSON(`["ab"]`)},
		{1009, []string{`\ufffd`}, inJSON(`["\\ufffd"]`)},
		{1040, []net.HardwareAddr{{8, 0, 0x2b, 1, 2, 3}, nil}, inJSON(`["08:00:2b:01:02:03",null]`)},
		{value.TypeMacaddr, net.HardwareAddr{8, 0, 0x2b, 1, 2, 3}, value.FromText("08:00:2b:01:02:03")},
		{value.TypeBytea, net.HardwareAddr{8, 0, 0x2b, 1, 2, 3}, value.FromBytes([]byte{8, 0, 0x2b, 1, 2, 3})},
		{value.TypeText, time.July, value.FromText("July")},
		{value.TypeInt4, time.July, value.FromInt(7)},
		{enums, time.July, value.FromInt(7)},
		{1009, []time.Month{time.July}, inJSON(`["July"]`)},
		{1007, []time.Month{time.July}, inJSON(`["7"]`)},
		{1009, []*grade{pointer(grade(1)), nil}, inJSON(`["first",null]`)},
		{enums, []grade{1}, inJSON(`["first"]`)},
		{1007, []grade{1}, inJSON(`["1"]`)},
		{value.TypeJSON, []grade{1}, inJSON(`["first"]`)},
		{0, netip.MustParseAddr("10.1.2.3"), value.FromText("10.1.2.3")},
		{value.TypeJSON, netip.MustParseAddr("10.1.2.3"), inJSON(`"10.1.2.3"`)},
		{value.TypeInet, netip.Addr{}, null},
		{value.TypeText, netip.Addr{}, value.Value{Kind: value.Text, Bytes: []byte{}}},
		{value.TypeInet, net.IP{10, 0, 0, 1}, value.FromText("10.0.0.1")},
		{value.TypeCIDR, net.IPNet{IP: net.IP{10, 0, 0, 0}, Mask: net.CIDRMask(8, 32)}, value.FromText("10.0.0.0/8")},
		{value.TypeJSON, net.IPNet{}, inJSON(`{"IP":"","Mask":null}`)},
	} {
		open, err := FromGo(c.arg)
		if err != nil || open.ForType == nil {
			t.Fatalf("%T: %v", c.arg, err)
		}
		got, err := open.ForType(c.kind)
		if err != nil || !reflect.DeepEqual(got, c.want) {
			t.Errorf("%v for %d: %+v (%s), %v", c.arg, c.kind, got, got.Bytes, err)
		}
	}
}

func TestListsThatAParameterCannotHoldAreRefused(t *testing.T) {
	loop := []any{math.NaN(), nil}
	loop[1] = loop
	for _, c := range []struct {
		kind uint32
		arg  any
	}{
		{value.TypeJSON, []float64{math.NaN()}},
		{3807, []float64{math.NaN()}},
		{1009, []string{"\xff"}},
		{1009, [][]byte{{0xff}}},
		{1009, []broken{{}}},
		{1022, loop},
		{value.TypeInet, net.IPNet{}},
	} {
		open, err := FromGo(c.arg)
		if err != nil || open.ForType == nil {
			t.Fatalf("%T: %v", c.arg, err)
		}
		if got, err := open.ForType(c.kind); err == nil {
			t.Errorf("%T for %d: %s", c.arg, c.kind, got.Bytes)
		}
	}
}

func TestAddressesAreThoseOfNetip(t *testing.T) {
	inet := func(text string) value.Value {
		return value.Value{Kind: value.Text, Type: value.TypeInet, Bytes: []byte(text)}
	}
	_, network, _ := net.ParseCIDR("10.0.0.0/8")
	for _, c := range []struct {
		text string
		want any
	}{
		{"10.0.0.1", netip.MustParsePrefix("10.0.0.1/32")},
		{"10.0.0.0/8", netip.MustParsePrefix("10.0.0.0/8")},
		{"::1", netip.MustParseAddr("::1")},
		{"10.0.0.1", net.IP{10, 0, 0, 1}},
		{"10.0.0.0/8", *network},
		{"10.0.0.1", "10.0.0.1"},
	} {
		if got, err := scanned(c.want, inet(c.text)); err != nil || !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s into %T: %v, %v", c.text, c.want, got, err)
		}
	}
	for _, bytes := range [][]byte{{10, 0, 0, 1}, []byte("10.0.0.1")} {
		if got, err := scanned(net.IP{}, value.FromBytes(bytes)); err != nil || !net.IPv4(10, 0, 0, 1).Equal(got.(net.IP)) {
			t.Errorf("%q: %v, %v", bytes, got, err)
		}
	}
	if natural, _ := Natural(inet("10.0.0.1")); natural != netip.MustParsePrefix("10.0.0.1/32") {
		t.Errorf("%T %v", natural, natural)
	}
	if err := Scan(new(netip.Addr), inet("10.0.0.0/8")); err == nil {
		t.Error("a network was read as an address")
	}
}

func TestArraysInTheServersText(t *testing.T) {
	for _, c := range []struct {
		kind       uint32
		json, want string
	}{
		{1007, `[]`, `{}`},
		{1007, `[1,null]`, `{1,NULL}`},
		{1007, `[[1,2],[3,4]]`, `{{1,2},{3,4}}`},
		{1009, `["a","","null","a b","{,}","\"\\"]`, `{a,"","null","a b","{,}","\"\\"}`},
		{1000, `[true,false]`, `{t,f}`},
		{1001, `["\\x01ff"]`, `{"\\x01ff"}`},
		{1022, `[1.5,100.0,"NaN"]`, `{1.5,100,NaN}`},
		{1231, `[1.50]`, `{1.50}`},
		{1185, `["2024-07-01T00:30:00+00:00"]`, `{"2024-07-01 00:30:00+00"}`},
		{1115, `["2024-07-01T00:30:00"]`, `{"2024-07-01 00:30:00"}`},
		{1182, `["2024-07-01"]`, `{2024-07-01}`},
		{199, `[{"a":[1]},null]`, `{"{\"a\":[1]}",NULL}`},
		{99999, `["red"]`, `{red}`},
	} {
		if got, err := ArrayText(arrayOf(c.kind, c.json)); err != nil || string(got) != c.want {
			t.Errorf("%s: %s, %v; want %s", c.json, got, err, c.want)
		}
	}
}

func TestAnIntervalThatIsTooLongIsRefused(t *testing.T) {
	for _, text := range []string{"300 years", "-600 years", "296 years 9000:00:00"} {
		if length, ok := parseInterval(text); ok {
			t.Errorf("%s became %v", text, length)
		}
	}
}
