/* Lets a node send every row that SQLite returns, or say why it cannot. */
#include "node.h"
#include "requests/requests.h"

#include <string.h>

#include "src/protocol.h"
#include "src/query.h"

WRAPPED(sqlite3_column_decltype);
WRAPPED(strcasecmp);

/* dqlite compares declared types with this. In the Turkish locale of a program, DATETIME is not "datetime". */
int __wrap_strcasecmp(const char *one, const char *other)
{
	return sqlite3_stricmp(one, other);
}

/* Returns no declared type for a value that does not match it, which is then sent as what it is. dqlite asserts that a column declared
 * BOOLEAN has an integer, and one declared as a time an integer or a text (`value_type` in src/query.c). */
const char *__wrap_sqlite3_column_decltype(sqlite3_stmt *statement, int column)
{
	const char *declared = __real_sqlite3_column_decltype(statement, column);
	if (declared == NULL || quorate_running == NULL || quorate_running->patches == NULL) {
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

/* dqlite expects that SQLite has the memory to expand or convert each value, and that each row fits a message. */
int quorate_encode_value(struct tuple_encoder *encoder, struct value *value)
{
	struct client *client = quorate_running;
	if (client == NULL || !IN(value->type, SQLITE_TEXT, SQLITE_BLOB, DQLITE_ISO8601)) {
		return tuple_encoder__next(encoder, value);
	}
	bool is_blob = value->type == SQLITE_BLOB;
	bool is_empty = is_blob ? value->blob.base == NULL : value->text == NULL || value->text[0] == '\0';
	if (is_empty) {
		client->request.has_lost_row |= sqlite3_errcode(client->db) == SQLITE_NOMEM;
	} else {
		quorate_row_fits(client, encoder->buffer, is_blob ? value->blob.len : strlen(value->text));
	}
	client->request.has_lost_row = client->request.has_lost_row || tuple_encoder__next(encoder, value) != 0;
	return client->request.has_lost_row ? SQLITE_NOMEM : 0;
}

int quorate_encode_rows(sqlite3_stmt *statement, struct buffer *buffer)
{
	struct client *client = quorate_running;
	if (client == NULL) {
		return query__batch(statement, buffer);
	}
	int code = client->is_native ? quorate_encode_native_rows(client, statement, buffer) : query__batch(statement, buffer);
	if (code == SQLITE_ROW && !client->request.has_lost_row && !quorate_may_send_rows(client, (int64_t)buffer->offset)) {
		client->request.has_lost_row = true;
		quorate_fail(client, FAILURE, OVER_LIMIT, "out of memory: " CROWDED);
	}
	if (!client->request.has_lost_row) {
		return code;
	}
	client->request.has_lost_row = false;
	quorate_fail_for_memory(client);
	quorate_undo_write(statement);
	return SQLITE_NOMEM;
}
