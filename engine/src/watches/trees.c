/* The SQL function quorate_trees(name), which lists the b-trees that the rows of a table or a view depend on. */
#include "requests/requests.h"
#include "watches/watches.h"

/* Returns a blob with a little-endian word for each root page, or NULL if any write may change the rows. */
static void list_trees(sqlite3_context *context, int count, sqlite3_value **arguments)
{
	(void)count;
	sqlite3 *db = sqlite3_context_db_handle(context);
	/* Otherwise SQLite might read the schema anew beneath the running statement. */
	if (sqlite3_txn_state(db, "main") == SQLITE_TXN_NONE || quorate_running == NULL) {
		return sqlite3_result_error(context, "the statement that calls quorate_trees() has to read a table", -1);
	}
	char *sql = sqlite3_mprintf("SELECT * FROM \"%w\"", (const char *)sqlite3_value_text(arguments[0]));
	if (sql == NULL) {
		return sqlite3_result_error_nomem(context);
	}
	sqlite3_stmt *query = NULL;
	int code = sqlite3_prepare_v2(db, sql, -1, &query, NULL);
	sqlite3_free(sql);
	if (code != SQLITE_OK) {
		sqlite3_result_error(context, sqlite3_errmsg(db), -1);
		return sqlite3_result_error_code(context, code);
	}
	struct sources sources = { .trees.count = 0 };
	sqlite3_stmt *copy = quorate_copy_query(quorate_running, query, &sources);
	if (copy != NULL && !sources.is_opaque && sources.trees.count <= MOST_TREES) {
		uint64_t roots[MOST_TREES];
		for (unsigned i = 0; i < sources.trees.count; i++) {
			roots[i] = ByteFlipLe64(sources.trees.all[i].root);
		}
		sqlite3_result_blob(context, roots, (int)(sources.trees.count * sizeof *roots), SQLITE_TRANSIENT);
	}
	sqlite3_finalize(copy);
	sqlite3_finalize(query);
}

/* Without it, a watch fails to begin. */
void quorate_trees_begin(sqlite3 *db)
{
	sqlite3_create_function(db, "quorate_trees", 1, SQLITE_UTF8 | SQLITE_DIRECTONLY, NULL, list_trees, NULL, NULL);
}
