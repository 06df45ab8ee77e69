// Package cowsql is like package alias, for the replacement of go-cowsql. It also puts that name into the texts that programs
// compare, for the whole program.
package cowsql

import "github.com/canonical/go-dqlite/v3/internal/adapt"

func init() { adapt.Name = "cowsql" }
