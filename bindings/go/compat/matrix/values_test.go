package matrix

import (
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"math/big"
	"net"
	"net/mail"
	"net/netip"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgtype"
)

// Types of each shape, with each method that a driver might call.
type (
	namedInt      int
	namedFloat    float32
	namedBool     bool
	namedString   string
	namedBytes    []byte
	namedID       [16]byte
	namedTime     time.Time
	namedDuration time.Duration
	namedList     []string
	public        struct{ A int }
	private       struct{ a int }

	stringInt     int
	stringString  string
	stringBytes   []byte
	stringArray   [4]byte
	stringID      [16]byte
	stringList    []string
	stringMap     map[string]int
	stringPublic  struct{ A int }
	stringPrivate struct{ a int }
	stringPointer struct{ a int }
	stringTagged  struct {
		A int `json:"a"`
	}

	jsonInt     int
	jsonString  string
	jsonStruct  struct{ a int }
	jsonPointer struct{ a int }
	textInt     int
	textStruct  struct{ a int }
	textArray   [4]byte
	everything  struct{ a int }

	publicError   struct{ Code int }
	embeddedTime  struct{ time.Time }
	valuer        struct{ given any }
	pointerValuer struct{ a int64 }
)

func (stringInt) String() string                    { return "happy" }
func (stringString) String() string                 { return "hidden" }
func (stringBytes) String() string                  { return "bytes" }
func (stringArray) String() string                  { return "array" }
func (stringID) String() string                     { return "id" }
func (l stringList) String() string                 { return strings.Join(l, "+") }
func (stringMap) String() string                    { return "map" }
func (stringPublic) String() string                 { return "happy" }
func (s stringPrivate) String() string              { return fmt.Sprint(s.a) }
func (s *stringPointer) String() string             { return fmt.Sprint(s.a) }
func (stringTagged) String() string                 { return "tagged" }
func (jsonInt) MarshalJSON() ([]byte, error)        { return []byte(`"one"`), nil }
func (jsonString) MarshalJSON() ([]byte, error)     { return []byte(`"NAME"`), nil }
func (s jsonStruct) MarshalJSON() ([]byte, error)   { return json.Marshal(public{s.a}) }
func (s *jsonPointer) MarshalJSON() ([]byte, error) { return json.Marshal(public{s.a}) }
func (textInt) MarshalText() ([]byte, error)        { return []byte("one"), nil }
func (s textStruct) MarshalText() ([]byte, error)   { return fmt.Append(nil, "v", s.a), nil }
func (textArray) MarshalText() ([]byte, error)      { return []byte("array"), nil }
func (e everything) String() string                 { return fmt.Sprint("v", e.a) }
func (e everything) MarshalText() ([]byte, error)   { return []byte(e.String()), nil }
func (e everything) MarshalJSON() ([]byte, error)   { return json.Marshal(e.String()) }
func (publicError) Error() string                   { return "failed" }
func (v valuer) Value() (driver.Value, error)       { return v.given, nil }
func (v *pointerValuer) Value() (driver.Value, error) {
	if v == nil {
		return nil, nil
	}
	return v.a, nil
}

// wrappers are the names of a subject's forms. The last three are for arrays.
var wrappers = [...]string{"plain", "pointer", "pointers", "Null", "Valuer", "slice", "slice-pointer", "slice-any"}

type subject struct {
	name  string
	forms [len(wrappers)]any
}

// of returns a value in each wrapper. A remark tells it from others of its type.
func of[T any](v T, remark ...string) subject {
	name := strings.NewReplacer("matrix.", "", "interface {}", "any", " ", "").Replace(fmt.Sprintf("%T", v))
	p := &v
	return subject{
		strings.Join(append([]string{name}, remark...), ":"),
		[...]any{v, p, &p, sql.Null[T]{V: v, Valid: true}, valuer{v}, []T{v}, []*T{p}, []any{v}},
	}
}

// ofArray is of for a type at which pgx panics behind two pointers.
func ofArray[T any](v T, remark ...string) subject {
	s := of(v, remark...)
	s.forms[2] = s.forms[1]
	return s
}

var (
	moment = time.Date(2024, 7, 1, 0, 30, 0, 123456789, time.FixedZone("", 5*60*60))
	id     = [16]byte([]byte("0123456789abcdef"))
	huge   = new(big.Int).Lsh(big.NewInt(1), 70)
)

var subjects = []subject{
	of(true), of(7), of(int8(-7)), of(uint16(7)), of('a'), of(int64(1<<53 + 1)), of(uint64(7)), of(uint64(math.MaxUint64), "max"),
	of(2.5), of(7.0, "whole"), of(1e300, "large"), of(math.NaN(), "nan"), of(math.Inf(-1), "inf"), of(float32(0.1)), of(1i),
	of("happy"), of("", "empty"), of("007", "digits"), of(`{"a": "<"}`, "json"), of("a\x00b", "nul"), of("\xff", "invalid"),
	of([]byte("12")), of([]byte{}, "empty"), of([]byte(nil), "nil"), of([]byte{0, 255}, "binary"), of([4]byte{1}), of(id),
	of(moment), of(time.Time{}, "zero"), of(90 * time.Second), of(-90*time.Minute, "negative"), of(time.July), of(time.UTC),

	of(namedInt(7)), of(namedFloat(0.1)), of(namedBool(true)), of(namedString("happy")), of(namedBytes("12")), of(namedID(id)),
	of(namedTime(moment)), of(namedDuration(time.Second)), of(namedList{"a"}), of(public{7}), of(private{7}), of(struct{}{}),
	of(stringInt(1)), of(stringString("happy")), of(stringBytes("12")), of(stringArray{1}), of(stringID(id)), of(stringList{"a", "b"}),
	of(stringMap{"a": 1}), of(stringPublic{7}), of(stringPrivate{7}), of(stringPointer{7}), of(stringTagged{7}),
	of(jsonInt(1)), of(jsonString("name")), of(jsonStruct{7}), of(jsonPointer{7}), of(textInt(1)), of(textStruct{7}), of(textArray{1}),
	of(everything{7}), of(embeddedTime{moment}), of(pointerValuer{7}),
	of(errors.New("failed")), of(fmt.Errorf("at last: %w", fs.ErrExist)), of(publicError{7}),

	of((*int)(nil), "nil"), of((*public)(nil), "nil"), of((*pointerValuer)(nil), "nil"),
	of([]int(nil), "nil"), of(map[string]int(nil), "nil"), of(stringList(nil), "nil"), of(json.RawMessage(nil), "nil"), of(net.IP(nil), "nil"),
	of([]int{1, 2}), of([]string{}), of(map[string]int{"a": 1}), of(map[string]string{"a": "b"}), of([]error{fs.ErrExist}),
	of(json.RawMessage(`{"a": 1}`)), of(json.Number("1.50")),

	of(huge), of(*huge), of(big.NewFloat(2.5)), of(big.NewRat(1, 4)),
	of(net.ParseIP("10.0.0.1")), of(net.ParseIP("2001:db8::1"), "6"), of(net.HardwareAddr{8, 0, 43, 1, 2, 3}),
	of(net.IPNet{IP: net.IP{10, 0, 0, 0}, Mask: net.CIDRMask(8, 32)}), of(&net.TCPAddr{IP: net.IP{10, 0, 0, 1}, Port: 80}),
	of(netip.MustParseAddr("10.0.0.1")), of(netip.Addr{}, "zero"), of(netip.MustParsePrefix("10.0.0.0/8")),
	of(netip.MustParseAddrPort("10.0.0.1:80")), of(url.URL{Path: "/fruit"}), of(&mail.Address{Address: "a@example.org"}),
	of(regexp.MustCompile("a+")), of(slog.LevelWarn), of(fs.FileMode(0o644)),

	of(sql.NullString{}), of(sql.NullInt32{Int32: 7, Valid: true}), of(sql.NullTime{Time: moment, Valid: true}), of(sql.Null[int]{}),
	of(pgtype.Text{String: "happy", Valid: true}), of(pgtype.Int8{Int64: 7, Valid: true}), of(pgtype.Bool{}),
	of(pgtype.Float4{Float32: 0.1, Valid: true}), of(pgtype.Numeric{Int: big.NewInt(150), Exp: -2, Valid: true}),
	of(pgtype.UUID{Bytes: id, Valid: true}), of(pgtype.Date{Time: moment, Valid: true}), of(pgtype.Timestamp{Time: moment, Valid: true}),
	of(pgtype.Timestamptz{InfinityModifier: pgtype.Infinity, Valid: true}), of(pgtype.Time{Microseconds: 1e9, Valid: true}),
	of(pgtype.Interval{Months: 1, Days: -2, Microseconds: 3, Valid: true}), of(pgtype.Point{P: pgtype.Vec2{X: 1, Y: 2}, Valid: true}),
	of(pgtype.Range[int]{Lower: 1, Upper: 5, LowerType: pgtype.Exclusive, UpperType: pgtype.Inclusive, Valid: true}),
	of(pgtype.Range[time.Time]{Lower: moment, LowerType: pgtype.Inclusive, UpperType: pgtype.Unbounded, Valid: true}),
	of(pgtype.Range[int]{LowerType: pgtype.Empty, UpperType: pgtype.Empty, Valid: true}, "empty"), of(pgtype.Range[int]{}, "null"),
	ofArray(pgtype.FlatArray[int]{1, 2}), ofArray(pgtype.Array[int]{}, "null"),
	ofArray(pgtype.Array[int]{Elements: []int{1, 2}, Dims: []pgtype.ArrayDimension{{Length: 2, LowerBound: 0}, {Length: 1, LowerBound: 1}}, Valid: true}),
}
