/* The extension of test_extensions.py. ENTRY is the name of its entry point, and ALSO is a statement which that runs at its end. */
#include <sqlite3ext.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

SQLITE_EXTENSION_INIT1

#ifndef ENTRY
#define ENTRY sqlite3_extension_init
#endif
#ifndef ALSO
#define ALSO (void)0
#endif

static void twice(sqlite3_context *context, int count, sqlite3_value **arguments)
{
	sqlite3_result_int64(context, 2 * sqlite3_value_int64(arguments[0]));
}

static void own_upper(sqlite3_context *context, int count, sqlite3_value **arguments)
{
	sqlite3_result_text(context, sqlite3_mprintf("<%s>", sqlite3_value_text(arguments[0])), -1, sqlite3_free);
}

/* Returns whether it got so many blocks of 100 MiB, which it does not touch. */
static void hoard(sqlite3_context *context, int count, sqlite3_value **arguments)
{
	void *blocks[64];
	int wanted = sqlite3_value_int(arguments[0]), got = 0;
	while (got < wanted && got < 64 && (blocks[got] = sqlite3_malloc(100 << 20)) != NULL) {
		got++;
	}
	sqlite3_result_int(context, got == wanted);
	while (got > 0) {
		sqlite3_free(blocks[--got]);
	}
}

static void run(sqlite3_context *context, int count, sqlite3_value **arguments)
{
	sqlite3 *db = sqlite3_context_db_handle(context);
	if (sqlite3_exec(db, (const char *)sqlite3_value_text(arguments[0]), NULL, NULL, NULL) != SQLITE_OK) {
		sqlite3_result_error(context, sqlite3_errmsg(db), -1);
	}
}

/* Prepares a statement, or runs and drops that one for NULL. */
static void keep(sqlite3_context *context, int count, sqlite3_value **arguments)
{
	static sqlite3_stmt *kept;
	const char *sql = (const char *)sqlite3_value_text(arguments[0]);
	if (sql != NULL) {
		sqlite3_result_int(context, sqlite3_prepare_v2(sqlite3_context_db_handle(context), sql, -1, &kept, NULL));
	} else {
		sqlite3_result_int(context, sqlite3_step(kept));
		sqlite3_finalize(kept);
	}
}

static void file_name(sqlite3_context *context, int count, sqlite3_value **arguments)
{
	sqlite3_result_text(context, sqlite3_db_filename(sqlite3_context_db_handle(context), "main"), -1, SQLITE_TRANSIENT);
}

static int on_commit(void *argument)
{
	return 0;
}

static void take_hook(sqlite3_context *context, int count, sqlite3_value **arguments)
{
	sqlite3_commit_hook(sqlite3_context_db_handle(context), on_commit, NULL);
}

static int by_length(void *argument, int first_size, const void *first, int second_size, const void *second)
{
	return first_size != second_size ? first_size - second_size : memcmp(first, second, first_size);
}

/* The virtual table `digits` has the rows 0 to 9. */
struct digit {
	sqlite3_vtab_cursor cursor;
	int value;
};

static int connect_table(sqlite3 *db, void *argument, int count, const char *const *words, sqlite3_vtab **table, char **message)
{
	*table = calloc(1, sizeof **table);
	return sqlite3_declare_vtab(db, "CREATE TABLE digits (digit)");
}

static int free_table(sqlite3_vtab *table)
{
	free(table);
	return SQLITE_OK;
}

static int plan(sqlite3_vtab *table, sqlite3_index_info *query)
{
	return SQLITE_OK;
}

static int open_cursor(sqlite3_vtab *table, sqlite3_vtab_cursor **cursor)
{
	*cursor = calloc(1, sizeof(struct digit));
	return SQLITE_OK;
}

static int free_cursor(sqlite3_vtab_cursor *cursor)
{
	free(cursor);
	return SQLITE_OK;
}

static int rewind_cursor(sqlite3_vtab_cursor *cursor, int number, const char *text, int count, sqlite3_value **arguments)
{
	((struct digit *)cursor)->value = 0;
	return SQLITE_OK;
}

static int advance(sqlite3_vtab_cursor *cursor)
{
	((struct digit *)cursor)->value++;
	return SQLITE_OK;
}

static int is_past(sqlite3_vtab_cursor *cursor)
{
	return ((struct digit *)cursor)->value > 9;
}

static int read_digit(sqlite3_vtab_cursor *cursor, sqlite3_context *context, int column)
{
	sqlite3_result_int(context, ((struct digit *)cursor)->value);
	return SQLITE_OK;
}

static const sqlite3_module digits = {
	.xCreate = connect_table,
	.xConnect = connect_table,
	.xBestIndex = plan,
	.xDisconnect = free_table,
	.xDestroy = free_table,
	.xOpen = open_cursor,
	.xClose = free_cursor,
	.xFilter = rewind_cursor,
	.xNext = advance,
	.xEof = is_past,
	.xColumn = read_digit,
};

static int add_later(sqlite3 *db, char **message, const sqlite3_api_routines *routines)
{
	return sqlite3_create_function(db, "later", 1, SQLITE_UTF8, NULL, twice, NULL, NULL);
}

int ENTRY(sqlite3 *db, char **message, const sqlite3_api_routines *routines)
{
	static int calls;
	SQLITE_EXTENSION_INIT2(routines);
	calls++;
	sqlite3_create_function(db, "twice", 1, SQLITE_UTF8 | SQLITE_DETERMINISTIC, NULL, twice, NULL, NULL);
	sqlite3_create_function(db, "upper", 1, SQLITE_UTF8 | SQLITE_DETERMINISTIC, NULL, own_upper, NULL, NULL);
	sqlite3_create_function(db, "hoard", 1, SQLITE_UTF8, NULL, hoard, NULL, NULL);
	sqlite3_create_function(db, "run", 1, SQLITE_UTF8, NULL, run, NULL, NULL);
	sqlite3_create_function(db, "take_hook", 0, SQLITE_UTF8, NULL, take_hook, NULL, NULL);
	sqlite3_create_function(db, "file_name", 0, SQLITE_UTF8, NULL, file_name, NULL, NULL);
	sqlite3_create_function(db, "keep", 1, SQLITE_UTF8, NULL, keep, NULL, NULL);
	sqlite3_create_collation(db, "by_length", SQLITE_UTF8, NULL, by_length);
	sqlite3_create_module(db, "digits", &digits, NULL);
	ALSO;
	return SQLITE_OK;
}
