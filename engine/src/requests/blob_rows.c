/* Tells Python's `blobopen` whether a row id still names the row that it has opened.
 *
 * SQLite's own handle cannot do that for released programs: it expires at any UPDATE of its row, stays expired after a rollback, and is
 * in the way of DROP TABLE. So the connection follows each such row through the preupdate hook, and through its savepoints. */
/* For the declarations in sqlite3.h. compile.sh sets the option for SQLite itself. */
#define SQLITE_ENABLE_PREUPDATE_HOOK
#include "requests/blobs.h"
#include "requests/requests.h"

#include <limits.h>
#include <string.h>

#define ROWS_DATA "quorate-blob-rows"
/* SQLite's numbers, which its header lacks. */
enum { SAVEPOINT_BEGIN, SAVEPOINT_RELEASE, SAVEPOINT_ROLLBACK };
/* What `_blob_row.py` gets. A row is UNSURE after a rollback that may have undone its INSERT. */
enum state { SAME, UNSURE, GONE };

/* Something that the open transaction has done, or none. */
struct event {
	bool is_undoable;
	/* The index of the first open savepoint that is later, or INT_MAX. */
	int later;
};

struct blob_row {
	struct blob_row *next;
	sqlite3_int64 number, id;
	bool is_gone, is_unsure;
	struct event arrival, departure;
	const char *table;
	/* The table follows it. */
	char schema[];
};

/* Returns whether this undoes the event. */
static bool follow(struct event *event, int operation, int index)
{
	if (operation == SAVEPOINT_BEGIN) {
		event->later = index < event->later ? index : event->later;
	} else if (operation == SAVEPOINT_RELEASE) {
		event->later = index <= event->later ? INT_MAX : event->later;
	} else if (event->is_undoable && index < event->later) {
		event->is_undoable = false;
		return true;
	}
	return false;
}

static struct blob_row *first_row(sqlite3 *db)
{
	struct blob_row **rows = sqlite3_get_clientdata(db, ROWS_DATA);
	return rows == NULL ? NULL : *rows;
}

void quorate_blob_rows_savepoint(sqlite3 *db, int operation, int index)
{
	for (struct blob_row *row = first_row(db); row != NULL; row = row->next) {
		row->is_gone &= !follow(&row->departure, operation, index);
		row->is_unsure |= follow(&row->arrival, operation, index);
	}
}

void quorate_blob_rows_roll_back(sqlite3 *db)
{
	quorate_blob_rows_savepoint(db, SAVEPOINT_ROLLBACK, -1);
}

void quorate_blob_rows_commit(sqlite3 *db)
{
	for (struct blob_row *row = first_row(db); row != NULL; row = row->next) {
		row->arrival.is_undoable = row->departure.is_undoable = false;
	}
}

/* A row that arrives at the id also shows that the first is gone, however that has happened. */
static void on_change(void *rows, sqlite3 *db, int operation, const char *schema, const char *table, sqlite3_int64 from, sqlite3_int64 to)
{
	if ((operation == SQLITE_UPDATE && from == to) || sqlite3_preupdate_blobwrite(db) >= 0) {
		return;
	}
	for (struct blob_row *row = *(struct blob_row **)rows; row != NULL; row = row->next) {
		bool is_hit = (operation != SQLITE_INSERT && row->id == from) || (operation != SQLITE_DELETE && row->id == to);
		if (is_hit && !row->is_gone && sqlite3_stricmp(row->table, table) == 0 && sqlite3_stricmp(row->schema, schema) == 0) {
			row->is_gone = true;
			row->departure = (struct event){ true, INT_MAX };
		}
	}
}

static struct blob_row **place_of(struct blob_row **rows, sqlite3_int64 number)
{
	while (*rows != NULL && (*rows)->number != number) {
		rows = &(*rows)->next;
	}
	return rows;
}

static void drop(struct blob_row **place)
{
	struct blob_row *row = *place;
	if (row != NULL) {
		*place = row->next;
		sqlite3_free(row);
	}
}

static bool may_have_written(sqlite3 *db, const char *schema, sqlite3_int64 root)
{
	if (sqlite3_txn_state(db, schema) != SQLITE_TXN_WRITE) {
		return false;
	}
	const struct client *client = sqlite3_get_clientdata(db, CLIENT_DATA);
	const struct trees *written = &client->transaction.written;
	bool has_root = !client->is_native || written->count > MOST_TREES;
	for (unsigned i = 0; !has_root && i < written->count; i++) {
		has_root = written->all[i].root == root;
	}
	return has_root;
}

/* quorate_blob_follow(number, schema, table, row id, root page) begins to follow a row. It returns whether that can become UNSURE. */
static void follow_row(sqlite3_context *context, int count, sqlite3_value **arguments)
{
	(void)count;
	sqlite3 *db = sqlite3_context_db_handle(context);
	const char *schema = (const char *)sqlite3_value_text(arguments[1]), *table = (const char *)sqlite3_value_text(arguments[2]);
	if (schema == NULL || table == NULL) {
		return sqlite3_result_error(context, "a blob needs the names of its schema and table", -1);
	}
	size_t schema_size = strlen(schema) + 1, table_size = strlen(table) + 1;
	struct blob_row **rows = sqlite3_user_data(context), *row = sqlite3_malloc64(sizeof *row + schema_size + table_size);
	if (row == NULL) {
		return sqlite3_result_error_nomem(context);
	}
	if (sqlite3_preupdate_hook(db, on_change, rows) == NULL) {
		/* A DELETE that was prepared without the hook may empty its table unseen. */
		for (sqlite3_stmt *statement = NULL; (statement = sqlite3_next_stmt(db, statement)) != NULL;) {
			if (!sqlite3_stmt_busy(statement) && !sqlite3_stmt_readonly(statement)) {
				quorate_expire(statement);
			}
		}
	}
	drop(place_of(rows, sqlite3_value_int64(arguments[0])));
	*row = (struct blob_row){ .next = *rows,
				  .number = sqlite3_value_int64(arguments[0]),
				  .id = sqlite3_value_int64(arguments[3]),
				  .arrival = { may_have_written(db, schema, sqlite3_value_int64(arguments[4])), INT_MAX } };
	memcpy(row->schema, schema, schema_size);
	row->table = memcpy(row->schema + schema_size, table, table_size);
	*rows = row;
	sqlite3_result_int(context, row->arrival.is_undoable);
}

/* quorate_blob_state(number) returns an `enum state`, or NULL if the connection follows no such row. */
static void tell_state(sqlite3_context *context, int count, sqlite3_value **arguments)
{
	(void)count;
	const struct blob_row *row = *place_of(sqlite3_user_data(context), sqlite3_value_int64(arguments[0]));
	if (row != NULL) {
		sqlite3_result_int(context, row->is_gone ? GONE : row->is_unsure ? UNSURE : SAME);
	}
}

/* quorate_blob_keep(text) forgets each row whose number is not in the text, in parentheses. It returns NULL. */
static void keep_rows(sqlite3_context *context, int count, sqlite3_value **arguments)
{
	(void)count;
	const char *kept = (const char *)sqlite3_value_text(arguments[0]);
	if (kept == NULL) {
		return sqlite3_result_error(context, "the rows to keep must be a text", -1);
	}
	struct blob_row **rows = sqlite3_user_data(context);
	for (struct blob_row **place = rows; *place != NULL;) {
		char name[sizeof "(-9223372036854775808)"];
		if (strstr(kept, sqlite3_snprintf(sizeof name, name, "(%lld)", (*place)->number)) == NULL) {
			drop(place);
		} else {
			place = &(*place)->next;
		}
	}
	if (*rows == NULL) {
		sqlite3_preupdate_hook(sqlite3_context_db_handle(context), NULL, NULL);
	}
}

static void free_rows(void *argument)
{
	struct blob_row **rows = argument;
	while (*rows != NULL) {
		drop(rows);
	}
	sqlite3_free(rows);
}

void quorate_blob_rows_begin(sqlite3 *db)
{
	struct blob_row **rows = sqlite3_malloc(sizeof(struct blob_row *));
	if (rows == NULL) {
		return;
	}
	*rows = NULL;
	/* SQLite frees them also if this fails. */
	if (sqlite3_set_clientdata(db, ROWS_DATA, rows, free_rows) == SQLITE_OK) {
		sqlite3_create_function(db, "quorate_blob_state", 1, SQLITE_UTF8 | SQLITE_DIRECTONLY, rows, tell_state, NULL, NULL);
		sqlite3_create_function(db, "quorate_blob_keep", 1, SQLITE_UTF8 | SQLITE_DIRECTONLY, rows, keep_rows, NULL, NULL);
		sqlite3_create_function(db, "quorate_blob_follow", 5, SQLITE_UTF8 | SQLITE_DIRECTONLY, rows, follow_row, NULL, NULL);
	}
}
