// Package picodata is a driver for Picodata with the interface of picodata-go, and therefore of pgx's pool. It does not
// import pgx, and has types of its own under pgx's names. A program that needs pgx's types uses the module replace/picodata-go.
//
//	pool, err := picodata.New(ctx, "postgres://app:secret@10.0.0.1:4327")
//	err = pool.QueryRow(ctx, "SELECT name, stock FROM items WHERE id = $1", 2).Scan(&name, &stock)
//
// One instance in the connection string is enough: the pool discovers the others from the cluster, and spreads calls over all
// instances that are online. If it cannot get a connection to one instance, it uses the next.
//
// # Errors
//
// The error of a call is an *Error, which errors.As finds. Its Outcome says whether the statement may have been applied,
// which is only the case for Unknown (the constants are in package quorate). errors.Is finds context.Canceled and
// context.DeadlineExceeded if the context ended the call, and ErrNoRows if a row was requested and there was none. A value
// that does not fit its destination in Scan is a ScanArgError.
//
// The context applies to every call, and to reading its rows. If it has no deadline, the `timeout` option applies, which is
// 30 seconds unless the connection string sets it. A goroutine that waits for a free connection does not occupy an operating
// system thread.
//
// # Where a row is stored
//
// The rows of a table are distributed over the instances by the hash of their sharding key. Pool.ShardingKey returns
// the bucket of a row, and connections to the instance that stores it; Pool.Acquire returns a connection to any
// instance. Pool.EndpointStats returns statistics of each instance.
//
// # Types
//
// Values are read and sent as in pgx; docs/picodata-go.md lists the differences. Scan accepts pointers to: integers of all
// sizes (out of range is an error), floats, string, []byte, bool, time.Time, time.Duration for an interval, [16]byte for a
// uuid, the types of net and net/netip for addresses, *big.Int and others with UnmarshalText, any, types based on these,
// sql.Scanner, and pointers to pointers, which become nil for NULL. Arrays can be scanned into slices, and JSON into maps,
// structs and slices, by encoding/json. A decimal number is read exactly into a string. Scan overwrites a reused variable
// completely.
//
// Values returns bool, int16, int32 or int64 and float32 or float64 according to the column's width, string (also for
// decimals), []byte, time.Time (in the local time zone for a timestamptz), [16]byte, []any for an array, and decoded JSON.
//
// Parameters can have the same types, and can be a driver.Valuer, a json.RawMessage or a pointer; a nil pointer is NULL.
// Slices are sent as an array if the parameter is one, and otherwise as JSON, like maps and structs. A value with a String
// method, such as a time.Month or a url.URL, is sent as that string if the parameter has a text type, unless it has JSON tags.
//
// # Differences from pgx
//
//   - Rows.RawValues formats the values again, in PostgreSQL's text format, because the library has decoded them.
//     Rows.Conn returns nil if the statement ran on the pool. FieldDescription has only the name: each value has a
//     type of its own.
//   - pgx's first arguments that choose the protocol (QuerySimpleProtocol and others) have no counterpart:
//     statements are prepared, unless the option `statement_cache=0` turns that off.
//   - A CommandTag consists of the statement's first words and the number of rows, which is what the library returns.
//   - The statements of a batch are independent: one that fails does not undo those before it. Picodata has no
//     transactions, so this also happens there with pgx.
//   - A pool has no Begin and no CopyFrom, as in picodata-go: Picodata has neither transactions nor COPY.
//     Pool.Transaction is for PostgreSQL.
//   - Config has none of pgx's hooks, because they receive a pgx connection. WithBeforeConnect supplies the user and the
//     password.
package picodata
