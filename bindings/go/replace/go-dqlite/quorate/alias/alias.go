// Package alias is imported by the modules that give this one another path. go-dqlite has no such package, so a program that
// lacks the replace line for this module does not build, and does not run on go-dqlite unnoticed.
package alias
