/* Lets a node send every row that SQLite returns. */
#include "patches.h"

#include <stdlib.h>
#include <string.h>

#include "src/query.h"

WRAPPED(query__batch);
WRAPPED(sqlite3_column_decltype);

/* Writes one message of rows, which ends when the first page of the buffer is full. Each message begins with the names of
 * the columns, so that page is enlarged if they leave no room for a row.
 *
 * The buffer also gets a second page: dqlite clears the types of a row before it makes room for them. */
int __wrap_query__batch(sqlite3_stmt *statement, struct buffer *buffer)
{
	if (quorate_running == NULL) {
		return __real_query__batch(statement, buffer);
	}
	int columns = sqlite3_column_count(statement);
	size_t head = buffer->offset + sizeof(uint64_t);
	for (int i = 0; i < columns; i++) {
		const char *name = sqlite3_column_name(statement, i);
		if (name == NULL) {
			return SQLITE_NOMEM;
		}
		head += (strlen(name) / 8 + 1) * 8;
	}
	size_t page = head < buffer->page_size ? buffer->page_size : 2 * head;
	size_t size = (size_t)buffer->n_pages * buffer->page_size;
	if (page != buffer->page_size || buffer->n_pages < 2) {
		size_t pages = size / page + 2;
		void *data = page > INT32_MAX / pages ? NULL : realloc(buffer->data, pages * page);
		if (data == NULL) {
			return SQLITE_NOMEM;
		}
		buffer->data = data;
		buffer->page_size = (unsigned)page;
		buffer->n_pages = (unsigned)pages;
	}
	return __real_query__batch(statement, buffer);
}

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
