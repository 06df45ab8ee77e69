// Package compat compares this module with pgx, whose values and errors package picodata returns, and with the files
// of go-dqlite. It also tests the module replace/picodata-go, beside the original. It is a module of its own, so that no
// other module needs these dependencies.
package compat
