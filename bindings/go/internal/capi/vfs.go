package capi

// #include "shim.h"
// #ifdef __linux__
// extern void sqlite3_vfs_find(void) __attribute__((weak)), sqlite3_vfs_register(void) __attribute__((weak)),
// 	sqlite3_uri_key(void) __attribute__((weak)), sqlite3_uri_parameter(void) __attribute__((weak)),
// 	sqlite3_filename_journal(void) __attribute__((weak)), sqlite3_filename_wal(void) __attribute__((weak)),
// 	sqlite3_db_filename(void) __attribute__((weak)), sqlite3_malloc(void) __attribute__((weak));
// static bool qg_has_sqlite(void) { return sqlite3_uri_key != NULL; }
// static quorate_status qg_register_vfs(bool as_default, quorate_error **error) {
// 	return quorate_vfs_register(QUORATE_SQLITE, as_default, error);
// }
// #else
// static bool qg_has_sqlite(void) { return false; }
// static quorate_status qg_register_vfs(bool as_default, quorate_error **error) { return QUORATE_STATUS_UNSUPPORTED; }
// #endif
import "C"

// RegisterVFS registers the VFS with the SQLite that another package has linked into the program.
func RegisterVFS(asDefault bool) error {
	if !C.qg_has_sqlite() {
		return Errorf(KindUnsupported, "the VFS needs Linux, and a SQLite in C: import github.com/mattn/go-sqlite3")
	}
	return call(unbounded, nil, func(native **C.quorate_error) C.quorate_status {
		return C.qg_register_vfs(C.bool(asDefault), native)
	})
}
