package quorate

import "github.com/quorate/quorate/bindings/go/internal/capi"

// RegisterVFS lets go-sqlite3 open a replicated database by a name such as file:shop.db?vfs=quorate. You can call it more
// than once. It fails with KindUnsupported if the program links no SQLite, and on other systems than Linux.
func RegisterVFS() error { return capi.RegisterVFS(false) }

// RegisterDefaultVFS is like RegisterVFS, and each path that go-sqlite3 opens from now on is a database of a node.
func RegisterDefaultVFS() error { return capi.RegisterVFS(true) }
