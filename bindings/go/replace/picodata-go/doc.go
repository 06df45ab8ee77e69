// Package picodata is quorate's replacement for picodata-go 1.1. It is a part of the project quorate, and is neither
// written nor endorsed by the authors of picodata-go. It uses their module path so that you can migrate with a `replace`
// directive in your go.mod.
//
// The types, the errors and the conversion of values are those of pgx, in the version that the program uses. Connections,
// the topology and the protocol are those of the library quorate.
//
//	pool, err := picodata.New(ctx, "postgres://app:secret@10.0.0.1:4327")
//	rows, _ := pool.Query(ctx, "SELECT name FROM items WHERE stock > $1", 10)
//	names, err := pgx.CollectRows(rows, pgx.RowTo[string])
//
// docs/picodata-go.md of quorate lists the differences from the original.
package picodata
