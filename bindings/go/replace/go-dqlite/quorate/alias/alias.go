// Package alias is imported by the modules that re-export this one under another import path. go-dqlite has no such package,
// so a program that lacks the replace directive for this module fails to build instead of silently using go-dqlite.
package alias
