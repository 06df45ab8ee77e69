//go:build libsqlite3

package matrix

// Without the tag, it would compile SQLite.
import _ "github.com/mattn/go-sqlite3"
