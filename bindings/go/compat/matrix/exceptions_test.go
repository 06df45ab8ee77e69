package matrix

// Parts of the names of cells.
const (
	times  = `^(time.Time|time.Time:zero|namedTime|sql.NullTime|pgtype.Date|pgtype.Timestamp) `
	octets = `^(\[\]uint8|namedBytes|stringBytes|jsontext.Value|net.IP|net.HardwareAddr)(:\w+)? `
	uuids  = `^(\[16\]uint8|namedID|stringID) `
)

// A reason that begins with "released" is a form in which programs have stored their data without loss.
var ofParameters = []exception{
	allow("different", times+`\S+ (text|label|bytea) |^embeddedTime slice\S* (text|label|bytea) `, "released: a time is ISO 8601 as a text"),
	allow("different", `^stringTagged \S+ (text|label|bytea) `, "released: a struct with JSON tags is JSON as a text"),
	allow("different", uuids+`\S+ (text|label|bytea|jsonb) `, "released: 16 bytes are a UUID"),
	allow("different", `^net.IP(:6)? \S+ (inet|bytea) `, "released: a net.IP is sent as its text, so IPv4 stays IPv4"),
	allow("different", `^netip.Addr:zero \S+ (text|label|bytea) `, `released: no address is an empty text, not "invalid IP"`),
	allow("different", `^(float32|namedFloat) \S+ jsonb `, "released: a float32 has in JSON the digits that it has in a float8"),
	allow("different", `^stringList slice`, "released: a list in a list is a further dimension"),
	allow("different", `^(stringInt|time.Month|slog.Level|fs.FileMode|jsontext.Value) slice\S* bytea `, "released: in a bytea[], a number is its digits, and JSON is compact"),
	allow("different", `^(\*?big\.\w+|\*regexp.Regexp|jsonPointer|namedTime|textArray) \S+ jsonb |^textInt slice\S* jsonb `, "pgx overlooks the method that writes the JSON, and mostly stores {}"),
	allow("different", `(`+octets+`|^(\[\]int|\[\]string|pgtype.\w*Array\S+|pgtype.Range\S+|netip.Addr|time.Duration\S*|float64:inf|stringInt|time.Month|slog.Level|fs.FileMode) )\S+ label `, "a domain of text gets what text gets, where pgx guesses a type from the value"),

	allow("refused", `^(float\S+|namedFloat|pgtype.Float4) \S+ int8 |^(int64|float64:large) \S+ float[48] `, "pgx stores another number"),
	allow("refused", times+`\S+ date `, "pgx drops the time of day"),
	allow("refused", octets+`\S+ uuid `, "pgx fills any bytes up to a UUID"),
	allow("refused", `(`+octets+`|`+uuids+`|^textArray )\S+ (int8|float[48]|numeric|int8\[\]|text\[\]) `, "bytes are neither a number nor a list of numbers"),
	allow("refused", `(`+times+`|^(\*big.Int|json.Number|jsontext.Value|stringID|stringInt|stringTagged|time.Month|slog.Level|fs.FileMode) )\S+ bytea `, "numbers, times and JSON are not bytes"),
	allow("refused", `^(u?int\d*|bool|float\d+|named(Int|Float|Bool|Duration)|(json|text)Int|pointerValuer|pgtype.(Int8|Float4)|sql.NullInt32|\[\]uint8|net.\w+)(:\w+)? \S+ label |^netip.Addr:zero \S+ mood `, "pgx guesses a type from the value, if it does not know that of the column"),
	allow("refused", ` slice\S* (label|mood) `, "an array of a user-defined type may hold JSON, so its elements stay JSON"),

	allow("emptied", `^struct\{\} |^\[\]string `, "the value is empty"),
	allow("unlike plain", `(`+times+`|^embeddedTime )slice\S* (text|label|bytea) `, "released: a time has another text in an array"),
	allow("unlike plain", `^(\*big.Float|textInt) slice\S* jsonb |^(stringInt|time.Month|fs.FileMode|pgtype.(Range|Array)\S+) slice\S* label `, "released: such an element is written without regard to its type"),
	allow("unlike plain", `^pgtype.Date (Null|Valuer) date `, "behind a second Valuer it is a time, and refused unless at midnight"),
	allow("unlike plain", `^pointerValuer pointers? `, "only the pointer is a Valuer, and the struct is refused"),
	allow("unlike insert", `^embeddedTime plain timestamp(tz)? copy`, "the server rounds the nanoseconds in a string, and COPY truncates them"),
}

var ofScans = []exception{
	allow("refused", `::xml (\[\]|netip|pgtype.FlatArray)`, "XML is read only into a struct, a string or bytes"),
	allow("refused", `^NULL::inet (\[\]|pgtype.FlatArray)|^NULL::\S+ (matrix.public|netip\.|net.IPNet|\[16\])`, "the variable does not fit the type, which pgx overlooks for NULL in some runs"),
	allow("different", `::float4\[\] \[\]float64`, "released: a float4 is the same float64 in an array as alone"),
}

var ofColumns = []exception{
	allow("different", `^(mood|mood\[\]|money|timetz) DatabaseTypeName`, "pgx has only a number for the type"),
	allow("different", `^numeric\S* ScanType`, "released: a string, where pgx's float64 loses digits"),
	allow("different", `^(jsonb?|\S+\[\]|oid) ScanType`, "released: bytes, which can be NULL, and an int64 for an oid"),
}
