/* Lets a node send every row that SQLite returns. */
#include "patches.h"

WRAPPED(sqlite3_column_decltype);

/* Returns no declared type for a value that does not match it. ../system/columns.rs does the same, and has the reasons. */
const char *__wrap_sqlite3_column_decltype(sqlite3_stmt *statement, int column)
{
	const char *declared = __real_sqlite3_column_decltype(statement, column);
	if (declared == NULL || quorate_running == NULL) {
		return declared;
	}
	bool would_change;
	if (sqlite3_stricmp(declared, "BOOLEAN") == 0) {
		int type = sqlite3_column_type(statement, column);
		if (type != SQLITE_INTEGER && type != SQLITE_NULL) {
			return NULL;
		}
		would_change = type == SQLITE_NULL || (uint64_t)sqlite3_column_int64(statement, column) > 1;
	} else if (sqlite3_stricmp(declared, "DATETIME") == 0 || sqlite3_stricmp(declared, "DATE") == 0 ||
		   sqlite3_stricmp(declared, "TIMESTAMP") == 0) {
		int type = sqlite3_column_type(statement, column);
		if (type == SQLITE_FLOAT || type == SQLITE_BLOB) {
			return NULL;
		}
		would_change = type == SQLITE_TEXT && sqlite3_column_bytes(statement, column) == 0;
	} else {
		return declared;
	}
	return would_change && quorate_running->patches->has_exact_values ? NULL : declared;
}
