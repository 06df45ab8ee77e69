// Package cowsql is like package alias, for the replacement of go-cowsql. Importing it also changes "dqlite" to "cowsql", for
// the whole program, in the strings that applications compare, such as error messages.
package cowsql

import "github.com/canonical/go-dqlite/v3/internal/adapt"

func init() { adapt.Name = "cowsql" }
