/* SQLite's incremental access to a value, as SQL functions for Python's `blobopen`.
 *
 * No handle outlives its statement, so the lock, the commit and the snapshot of an open result are that statement's. The first four
 * arguments are the schema, the table, the column and the row id. */
#include "requests/blobs.h"
#include "requests/requests.h"

#include <stdbool.h>
#include <string.h>

#define PLACE_ARGUMENTS 4

/* The handles of a connection form a ring, with one member that has none. They leave it in any order. */
struct kept {
	struct kept *previous, *next;
	sqlite3_blob *blob;
	sqlite3_int64 number;
};

/* Returns NULL after it has set an error. */
static sqlite3_blob *open_blob(sqlite3_context *context, sqlite3_value **arguments, bool writes)
{
	sqlite3 *db = sqlite3_context_db_handle(context);
	const char *schema = (const char *)sqlite3_value_text(arguments[0]), *table = (const char *)sqlite3_value_text(arguments[1]),
		   *column = (const char *)sqlite3_value_text(arguments[2]);
	if (schema == NULL || table == NULL || column == NULL) {
		sqlite3_result_error(context, "a blob needs the names of its schema, table and column", -1);
		return NULL;
	}
	/* SQLite would begin a transaction for the blob, and might read the schema anew beneath the running statement. */
	if (sqlite3_txn_state(db, schema) < (writes ? SQLITE_TXN_WRITE : SQLITE_TXN_READ)) {
		sqlite3_result_error(context, "the statement that opens a blob has to use its table in the same way", -1);
		return NULL;
	}
	sqlite3_blob *blob = NULL;
	int code = sqlite3_blob_open(db, schema, table, column, sqlite3_value_int64(arguments[3]), writes, &blob);
	if (code != SQLITE_OK) {
		sqlite3_result_error(context, sqlite3_errmsg(db), -1);
		sqlite3_result_error_code(context, code);
	}
	return blob;
}

static void release(void *argument)
{
	struct kept *kept = argument;
	kept->previous->next = kept->next;
	kept->next->previous = kept->previous;
	sqlite3_blob_close(kept->blob);
	sqlite3_free(kept);
}

/* Returns NULL after it has set an error. */
static struct kept *keep(sqlite3_context *context, sqlite3_value **arguments)
{
	struct kept *ring = sqlite3_user_data(context), *kept = sqlite3_malloc(sizeof *kept);
	if (kept == NULL) {
		sqlite3_result_error_nomem(context);
		return NULL;
	}
	sqlite3_blob *blob = open_blob(context, arguments, false);
	if (blob == NULL) {
		sqlite3_free(kept);
		return NULL;
	}
	*kept = (struct kept){ ring, ring->next, blob, sqlite3_value_int64(arguments[PLACE_ARGUMENTS]) };
	ring->next->previous = kept;
	ring->next = kept;
	return kept;
}

static void return_bytes(sqlite3_context *context, sqlite3_blob *blob, sqlite3_value **range)
{
	sqlite3_int64 offset = sqlite3_value_int64(range[0]), size = sqlite3_value_int64(range[1]);
	sqlite3_int64 left = offset < 0 ? 0 : sqlite3_blob_bytes(blob) - offset;
	size = size < left ? size : left;
	size = size < 0 ? 0 : size;
	void *bytes = sqlite3_malloc64((sqlite3_uint64)size + 1);
	/* Also a read of nothing tells of a handle that has expired. */
	int code = bytes == NULL ? SQLITE_NOMEM : sqlite3_blob_read(blob, bytes, (int)size, size == 0 ? 0 : (int)offset);
	if (code == SQLITE_OK) {
		sqlite3_result_blob(context, bytes, (int)size, sqlite3_free);
	} else {
		sqlite3_free(bytes);
		sqlite3_result_error_code(context, code);
	}
}

/* quorate_blob_read(place, number, offset, count) returns as many of these bytes as there are. While its place is constant it keeps the
 * handle, which knows the pages of the value. */
static void read_part(sqlite3_context *context, sqlite3_value **arguments)
{
	bool is_kept = true;
	for (int i = 0; i < PLACE_ARGUMENTS; i++) {
		is_kept &= sqlite3_get_auxdata(context, i) != NULL;
	}
	struct kept *kept = is_kept ? sqlite3_get_auxdata(context, 0) : keep(context, arguments);
	if (kept == NULL) {
		return;
	}
	return_bytes(context, kept->blob, &arguments[PLACE_ARGUMENTS + 1]);
	for (int i = 0; i < PLACE_ARGUMENTS && !is_kept; i++) {
		sqlite3_set_auxdata(context, i, kept, i == 0 ? release : NULL);
	}
}

/* Without the place, it reads through the handle that a parked query has kept under this number, or returns NULL. */
static void read_blob(sqlite3_context *context, int count, sqlite3_value **arguments)
{
	if (count == PLACE_ARGUMENTS + 3) {
		return read_part(context, arguments);
	}
	if (count != 3) {
		return sqlite3_result_error(context, "wrong number of arguments to function quorate_blob_read()", -1);
	}
	const struct kept *ring = sqlite3_user_data(context);
	for (const struct kept *kept = ring->next; kept != ring; kept = kept->next) {
		if (kept->number == sqlite3_value_int64(arguments[0])) {
			return return_bytes(context, kept->blob, &arguments[1]);
		}
	}
}

/* A query may be parked, or run again. */
static bool is_in_write(sqlite3 *db)
{
	sqlite3_stmt *statement = sqlite3_next_stmt(db, NULL);
	while (statement != NULL && (!sqlite3_stmt_busy(statement) || sqlite3_stmt_readonly(statement))) {
		statement = sqlite3_next_stmt(db, statement);
	}
	return statement != NULL;
}

static bool is_within(sqlite3_blob *blob, sqlite3_value *offset, sqlite3_value *bytes)
{
	return sqlite3_value_type(bytes) == SQLITE_BLOB && (sqlite3_value_blob(bytes) != NULL || sqlite3_value_bytes(bytes) == 0) &&
	       sqlite3_value_int64(offset) >= 0 && sqlite3_value_int64(offset) <= sqlite3_blob_bytes(blob) - sqlite3_value_bytes(bytes);
}

static int compare(sqlite3_blob *blob, sqlite3_value *offset, sqlite3_value *expected)
{
	int size = sqlite3_value_bytes(expected);
	if (size == 0) {
		return SQLITE_OK;
	}
	void *bytes = sqlite3_malloc(size);
	int code = bytes == NULL ? SQLITE_NOMEM : sqlite3_blob_read(blob, bytes, size, sqlite3_value_int(offset));
	code = code == SQLITE_OK && memcmp(bytes, sqlite3_value_blob(expected), (size_t)size) != 0 ? SQLITE_ABORT : code;
	sqlite3_free(bytes);
	return code;
}

/* quorate_blob_write(place, length, offset, expected, offset, bytes) returns NULL. It fails with SQLITE_ABORT unless the value has that
 * length and the expected bytes. */
static void write_part(sqlite3_context *context, int count, sqlite3_value **arguments)
{
	(void)count;
	if (!is_in_write(sqlite3_context_db_handle(context))) {
		return sqlite3_result_error(context, "only a statement that writes can write to a blob", -1);
	}
	sqlite3_blob *blob = open_blob(context, arguments, true);
	if (blob == NULL) {
		return;
	}
	sqlite3_value *offset = arguments[7], *bytes = arguments[8];
	bool fits = sqlite3_blob_bytes(blob) == sqlite3_value_int64(arguments[4]) && is_within(blob, arguments[5], arguments[6]) &&
		    is_within(blob, offset, bytes);
	int code = fits ? compare(blob, arguments[5], arguments[6]) : SQLITE_ABORT;
	if (code == SQLITE_OK && sqlite3_value_bytes(bytes) > 0) {
		code = sqlite3_blob_write(blob, sqlite3_value_blob(bytes), sqlite3_value_bytes(bytes), sqlite3_value_int(offset));
	}
	int closed = sqlite3_blob_close(blob);
	if (code != SQLITE_OK || closed != SQLITE_OK) {
		sqlite3_result_error_code(context, code != SQLITE_OK ? code : closed);
	}
}

/* quorate_set_changes(count) takes back what the statement of such a write has done to changes(). */
static void set_changes(sqlite3_context *context, int count, sqlite3_value **arguments)
{
	(void)count;
	quorate_set_changes(sqlite3_context_db_handle(context), sqlite3_value_int64(arguments[0]));
}

/* Without them, a client uses plain SQL. */
void quorate_blobs_begin(sqlite3 *db)
{
	struct kept *ring = sqlite3_malloc(sizeof *ring);
	if (ring == NULL) {
		return;
	}
	*ring = (struct kept){ .previous = ring, .next = ring };
	sqlite3_create_function_v2(db, "quorate_blob_read", -1, SQLITE_UTF8 | SQLITE_DIRECTONLY, ring, read_blob, NULL, NULL, release);
	sqlite3_create_function(db, "quorate_set_changes", 1, SQLITE_UTF8 | SQLITE_DIRECTONLY, NULL, set_changes, NULL, NULL);
	sqlite3_create_function(db, "quorate_blob_write", 9, SQLITE_UTF8 | SQLITE_DIRECTONLY, NULL, write_part, NULL, NULL);
}
