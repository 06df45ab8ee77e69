package capi

// #include "shim.h"
// #ifdef __linux__
// extern int sqlite3_libversion_number(void) __attribute__((weak));
// static int qg_linked_sqlite(void) { return sqlite3_libversion_number ? sqlite3_libversion_number() : 0; }
// #else
// static int qg_linked_sqlite(void) { return 0; }
// #endif
import "C"

import (
	"fmt"
	"log"
	"sync"
)

var sqliteCompared sync.Once

// warnOfOlderSQLite logs once if the program has a SQLite of its own, such as that of go-sqlite3, with features that the
// SQLite of its node lacks. With go-dqlite, the node would run on the program's.
func warnOfOlderSQLite() {
	sqliteCompared.Do(func() {
		var ofNode C.uint32_t
		if C.quorate_node_sqlite_version(&ofNode, nil) != C.QUORATE_STATUS_OK {
			// There is nothing to compare with.
			return
		}
		text := func(n int) string { return fmt.Sprintf("%d.%d.%d", n/1000000, n/1000%1000, n%1000) }
		// The last part of a version adds no feature.
		if own := int(C.qg_linked_sqlite()); own/1000 > int(ofNode)/1000 {
			log.Printf("quorate: the dqlite node runs on SQLite %s, not on the program's %s: use no SQL that needs the later one",
				text(int(ofNode)), text(own))
		}
	})
}
