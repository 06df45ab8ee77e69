/* Lets a parked statement stay open only beside statements that are proved harmless to it. RESULTS.md has the proofs.
 *
 * SQLite tells the kind of a statement only to the authorizer, and a program that was kept may be outdated. So its text is prepared once
 * more. */
#include "node.h"
#include "requests/requests.h"

#include <limits.h>
#include <string.h>

/* With an argument, these pragmas read, or set what neither a program nor its cursors depend on. */
#define HARMLESS_ARGUMENT                                                                                                                  \
	"analysis_limit busy_timeout cache_size foreign_key_check foreign_key_list hard_heap_limit index_info index_list index_xinfo "     \
	"integrity_check journal_mode journal_size_limit locking_mode max_page_count mmap_size quick_check secure_delete soft_heap_limit " \
	"table_info table_list table_xinfo threads wal_checkpoint"
/* Without one, all other pragmas of surface.h only read. */
#define ACTIVE_PRAGMAS "delete_database incremental_vacuum optimize"
/* These virtual tables read only their arguments. */
#define PURE_MODULES "json_each json_tree jsonb_each jsonb_tree"
/* These read only their shadow tables, and a table of content. */
#define STORED_MODULES "fts3 fts3tokenize fts4 fts5 rtree rtree_i32"
/* No write of rows changes these. */
#define SCHEMA_MODULES                                                                                                                     \
	"pragma_compile_options pragma_foreign_key_list pragma_index_info pragma_index_list pragma_index_xinfo "                           \
	"pragma_pragma_list pragma_table_info pragma_table_list pragma_table_xinfo"

/* What a text does. */
struct survey {
	sqlite3 *db;
	enum effect effect;
	struct trees writes;
	/* The depth of the savepoint to which it rolls back, or 0. */
	unsigned savepoint;
	bool has_action, is_pragma, has_module, lists_schema, is_opaque, is_recursive;
};

/* FNV-1a. */
static uint64_t hash(const char *text)
{
	uint64_t sum = UINT64_C(0xcbf29ce484222325);
	for (; text != NULL && *text != '\0'; text++) {
		sum = (sum ^ (uint8_t)*text) * UINT64_C(0x100000001b3);
	}
	return sum;
}

static bool has(const struct trees *trees, struct tree tree)
{
	for (unsigned i = 0; i < trees->count; i++) {
		if (trees->count > MOST_TREES || (trees->all[i].root == tree.root && trees->all[i].database == tree.database)) {
			return true;
		}
	}
	return false;
}

void quorate_add_tree(struct trees *trees, const void *database, unsigned root)
{
	struct tree tree = { database, root };
	if (!has(trees, tree) && trees->count++ < MOST_TREES) {
		trees->all[trees->count - 1] = tree;
	}
}

void quorate_add_all_trees(struct trees *trees)
{
	trees->count = MOST_TREES + 1;
}

static bool overlap(const struct trees *one, const struct trees *other)
{
	for (unsigned i = 0; i < one->count && other->count > 0; i++) {
		if (one->count > MOST_TREES || has(other, one->all[i])) {
			return true;
		}
	}
	return false;
}

/* No program shows what the statements write that SQLite runs within it, as for `optimize`, or a trigger on a shadow table. */
void quorate_note_write(const void *database, unsigned root)
{
	struct client *client = quorate_running;
	if (client == NULL || !client->is_native) {
		return;
	}
	struct parking *parking = &client->parking;
	quorate_add_tree(&client->transaction.written, database, root);
	client->transaction.savepoints = UINT_MAX;
	for (struct parked *result = parking->first; result != NULL && parking->stepped == NULL; result = result->next) {
		if (result->statement != NULL && !result->sources.is_opaque &&
		    has(&result->sources.trees, (struct tree){ database, root })) {
			quorate_finish_amid(client, result);
		}
	}
}

void quorate_note_read(void)
{
	if (quorate_running != NULL && quorate_running->parking.stepped == NULL) {
		quorate_running->transaction.borrows_snapshot = false;
	}
}

static bool sees_rollback(sqlite3 *db, const struct sources *sources, unsigned savepoint)
{
	bool needs_schema = sources->is_opaque || sources->has_module || sources->lists_schema;
	return (sources->is_uncommitted && (savepoint <= sources->savepoints || sources->is_opaque)) ||
	       (needs_schema && quorate_has_changed_schema(db));
}

void quorate_before_rollback(sqlite3 *db, bool is_nested)
{
	struct client *client = quorate_running;
	/* Only beside a write does the end of a query commit nothing. */
	if (client == NULL || client->db != db || client->parking.first == NULL || !sqlite3_stmt_busy(client->statement) ||
	    sqlite3_stmt_readonly(client->statement)) {
		return;
	}
	for (struct parked *result = client->parking.first; result != NULL; result = result->next) {
		/* A statement that fails within another one then ends all cursors. */
		bool may_be_ended = is_nested && result->sources.has_database && quorate_has_changed_schema(db);
		if (result->statement != NULL && (may_be_ended || sees_rollback(db, &result->sources, 0))) {
			quorate_finish_amid(client, result);
		}
	}
}

int quorate_count_parked_readers(sqlite3 *db)
{
	const struct client *client = sqlite3_get_clientdata(db, CLIENT_DATA);
	int count = 0;
	for (struct parked *result = client == NULL ? NULL : client->parking.first; result != NULL; result = result->next) {
		count += result->statement != NULL && !result->sources.is_opaque && quorate_uses_database(result->statement);
	}
	return count;
}

static bool uses_attached_database(sqlite3 *db)
{
	for (int i = 2; sqlite3_db_name(db, i) != NULL; i++) {
		if (sqlite3_txn_state(db, sqlite3_db_name(db, i)) != SQLITE_TXN_NONE) {
			return true;
		}
	}
	return false;
}

static enum effect effect_of_pragma(sqlite3 *db, const char *name, const char *value)
{
	if (value == NULL ? !quorate_lists(ACTIVE_PRAGMAS, name) : quorate_lists(HARMLESS_ARGUMENT, name)) {
		return READS;
	}
	if (quorate_lists("encoding", name)) {
		return quorate_has_fixed_encoding(db) ? READS : CHANGES_ANYTHING;
	}
	if (quorate_lists("case_sensitive_like", name)) {
		return CHANGES_ANYTHING;
	}
	/* With a schema that is read anew, a module's own statements would reach another instance of its table. */
	if (quorate_lists("schema_version writable_schema", name)) {
		return DISTURBS_MODULES;
	}
	return quorate_lists("delete_database", name) ? CHANGES_DATABASE : DEFINES;
}

static enum effect effect_of(sqlite3 *db, int action, const char *first, const char *second)
{
	switch (action) {
	case SQLITE_SELECT:
	case SQLITE_READ:
	case SQLITE_RECURSIVE:
		return READS;
	case SQLITE_FUNCTION:
		return quorate_lists("optimize", second) ? DISTURBS_MODULES : READS;
	case SQLITE_TRANSACTION:
	case SQLITE_SAVEPOINT:
		return strcmp(first, "ROLLBACK") == 0 ? UNDOES : KEEPS_WRITES;
	case SQLITE_INSERT:
	case SQLITE_UPDATE:
	case SQLITE_DELETE:
		return WRITES_ROWS;
	case SQLITE_PRAGMA:
		return effect_of_pragma(db, first, second);
	case SQLITE_ATTACH:
		/* Beside two running statements, reading the new schema leaves that database in use until the transaction ends. */
		return sqlite3_get_autocommit(db) ? DEFINES : CHANGES_DATABASE;
	case SQLITE_DETACH:
		return uses_attached_database(db) ? CHANGES_DATABASE : DEFINES;
	case SQLITE_ALTER_TABLE:
	case SQLITE_DROP_INDEX:
	case SQLITE_DROP_TABLE:
	case SQLITE_DROP_TEMP_INDEX:
	case SQLITE_DROP_TEMP_TABLE:
	case SQLITE_DROP_VTABLE:
		return DISTURBS_MODULES;
	default:
		return DEFINES;
	}
}

static void add_effect(struct survey *survey, enum effect effect)
{
	survey->effect = effect > survey->effect ? effect : survey->effect;
}

int quorate_survey(struct survey *survey, int action, const char *first, const char *second)
{
	add_effect(survey, effect_of(survey->db, action, first, second));
	survey->is_pragma |= action == SQLITE_PRAGMA && !survey->has_action;
	survey->has_action = true;
	if (action == SQLITE_SAVEPOINT) {
		survey->savepoint = quorate_savepoint_depth(survey->db, second);
	}
	survey->is_recursive |= action == SQLITE_RECURSIVE;
	survey->is_opaque |= action == SQLITE_FUNCTION && quorate_lists("declared_types rtreecheck", second);
	/* An extension may have replaced any function by one that runs queries. */
	survey->is_opaque |= action == SQLITE_FUNCTION && quorate_running->patches->loadables.count > 0;
	/* A pragma takes effect when it is prepared. */
	return action == SQLITE_PRAGMA ? SQLITE_DENY : SQLITE_OK;
}

void quorate_note_module(const char *name)
{
	struct survey *survey = quorate_running == NULL ? NULL : quorate_running->parking.survey;
	if (survey == NULL) {
		return;
	}
	if (name == NULL || quorate_lists(STORED_MODULES, name)) {
		survey->has_module = true;
		return;
	}
	if (quorate_lists(SCHEMA_MODULES, name)) {
		survey->lists_schema = true;
		return;
	}
	survey->is_opaque |= !quorate_lists(PURE_MODULES, name);
	if (sqlite3_strnicmp(name, "pragma_", strlen("pragma_")) == 0) {
		add_effect(survey, effect_of_pragma(survey->db, name + strlen("pragma_"), NULL));
	}
}

/* Returns NULL if that fails, as it does for a pragma. */
static sqlite3_stmt *prepare_again(struct client *client, sqlite3_stmt *statement, struct survey *survey)
{
	sqlite3_stmt *copy = NULL;
	*survey = (struct survey){ .db = client->db };
	client->parking.survey = survey;
	if (sqlite3_prepare_v2(client->db, sqlite3_sql(statement), -1, &copy, NULL) != SQLITE_OK) {
		quorate_forget_error(client, EXPLANATION);
	}
	client->parking.survey = NULL;
	if (copy != NULL) {
		quorate_list_trees(copy, true, &survey->writes);
	}
	if (copy == NULL && !survey->is_pragma) {
		add_effect(survey, CHANGES_DATABASE);
	} else if (!survey->has_action) {
		add_effect(survey, DEFINES);
	}
	/* The authorizer does not learn of it. */
	if (sqlite3_strnicmp(quorate_skip_blanks(sqlite3_sql(statement)), "VACUUM", strlen("VACUUM")) == 0) {
		add_effect(survey, CHANGES_ANYTHING);
	}
	return copy;
}

sqlite3_stmt *quorate_copy_query(struct client *client, sqlite3_stmt *query, struct sources *sources)
{
	struct survey survey;
	sqlite3_stmt *copy = prepare_again(client, query, &survey);
	sqlite3 *db = client->db;
	const struct trees *written = &client->transaction.written;
	quorate_list_trees(query, false, &sources->trees);
	/* A module may have writes in its memory, which it stores at any later statement. */
	struct trees pending = { .count = 0 };
	quorate_list_pending_trees(db, &pending);
	survey.is_opaque |= survey.has_module && (sources->trees.count > MOST_TREES || overlap(&pending, &sources->trees));
	/* The program of EXPLAIN points into the schema. */
	sources->is_opaque = survey.is_opaque || sqlite3_stmt_isexplain(query);
	sources->encoding = quorate_encoding(db);
	sources->has_module = survey.has_module;
	sources->lists_schema = survey.lists_schema;
	sources->savepoints = client->transaction.savepoints;
	sources->is_recursive = survey.is_recursive;
	sources->has_database = sources->is_opaque || survey.lists_schema || quorate_uses_database(query);
	bool has_seen_writes =
		survey.is_opaque ? written->count > 0 || quorate_has_written_virtual_table(db) : overlap(written, &sources->trees);
	sources->is_uncommitted = sources->has_database && sqlite3_txn_state(db, NULL) == SQLITE_TXN_WRITE &&
				  (has_seen_writes || quorate_has_changed_schema(db));
	return copy;
}

static bool is_harmless(const struct survey *survey, const struct sources *sources)
{
	bool spares_rows = !sources->is_opaque && !overlap(&survey->writes, &sources->trees);
	switch (survey->effect) {
	case READS:
		return true;
	case KEEPS_WRITES:
		return !(sources->is_uncommitted && sources->is_opaque);
	case UNDOES:
		return !sees_rollback(survey->db, sources, survey->savepoint);
	case WRITES_ROWS:
		return spares_rows;
	case DEFINES:
		return spares_rows && !sources->lists_schema;
	case DISTURBS_MODULES:
		return spares_rows && !sources->lists_schema && !sources->has_module &&
		       !(sources->has_database && survey->writes.count > MOST_TREES);
	case CHANGES_DATABASE:
		return !sources->has_database;
	default:
		return false;
	}
}

static struct parked *first_in_way(const struct client *client, const struct survey *survey)
{
	struct parked *result = client->parking.first;
	while (result != NULL && (result->statement == NULL || is_harmless(survey, &result->sources))) {
		result = result->next;
	}
	return result;
}

static bool has_any_in_way(const struct client *client, enum effect effect)
{
	return first_in_way(client, &(struct survey){ .db = client->db, .effect = effect }) != NULL;
}

static bool finish_for(struct client *client, const struct survey *survey)
{
	for (struct parked *result; (result = first_in_way(client, survey)) != NULL;) {
		if (!quorate_finish_result(client, result)) {
			return false;
		}
	}
	return true;
}

bool quorate_finish_results(struct client *client, enum effect effect)
{
	return finish_for(client, &(struct survey){ .db = client->db, .effect = effect });
}

bool quorate_defers_pragma(struct client *client, const char *name, const char *value)
{
	enum effect effect = client->parking.first == NULL ? READS : effect_of_pragma(client->db, name, value);
	bool defers = has_any_in_way(client, effect);
	if (defers) {
		client->parking.deferred = effect;
	}
	return defers;
}

bool quorate_may_have_missed_commit(const struct client *client)
{
	const struct parking *parking = &client->parking;
	return quorate_has_parked_snapshot(client) &&
	       (parking->seen != parking->latest || parking->visible != client->patches->lease.visible);
}

void quorate_note_own_commit(struct client *client)
{
	client->parking.seen = client->parking.latest = client->patches->lease.visible;
}

void quorate_restart_without_snapshot(struct client *client)
{
	client->parking.seen = UINT64_MAX;
	client->request.restarts = true;
}

static bool may_use_snapshot(const char *sql)
{
	sql = quorate_skip_blanks(sql);
	return *sql != '\0' && !quorate_begins_with(sql, "COMMIT END RELEASE ROLLBACK SAVEPOINT");
}

bool quorate_renew_snapshot(struct client *client, const char *sql)
{
	struct parking *parking = &client->parking;
	if (parking->first == NULL) {
		return true;
	}
	quorate_clear_interrupt(client->db);
	quorate_free_dropped(client);
	return parking->seen == parking->latest || !quorate_has_parked_snapshot(client) || !may_use_snapshot(sql) ||
	       quorate_finish_results(client, CHANGES_DATABASE);
}

static bool avoid_conflicts(struct client *client, sqlite3_stmt *statement)
{
	if (!has_any_in_way(client, CHANGES_ANYTHING) || sqlite3_stmt_isexplain(statement)) {
		return true;
	}
	uint64_t text = hash(sqlite3_sql(statement)), *harmless = &client->parking.harmless[text % REMEMBERED_TEXTS];
	if (*harmless == text) {
		return true;
	}
	struct survey survey;
	sqlite3_finalize(prepare_again(client, statement, &survey));
	if (!finish_for(client, &survey)) {
		return false;
	}
	if (survey.effect >= DEFINES || survey.effect == UNDOES) {
		memset(client->parking.harmless, 0, sizeof client->parking.harmless);
	} else {
		*harmless = text;
	}
	return true;
}

/* Notes which writes and savepoints the earlier statements have left. */
static void follow_transaction(struct client *client)
{
	struct parking *parking = &client->parking;
	bool is_outside = sqlite3_get_autocommit(client->db);
	unsigned depth = quorate_savepoint_depth(client->db, NULL);
	client->transaction.written.count = is_outside ? 0 : client->transaction.written.count;
	client->transaction.savepoints = depth < client->transaction.savepoints ? depth : client->transaction.savepoints;
	for (struct parked *result = parking->first; result != NULL; result = result->next) {
		struct sources *sources = &result->sources;
		sources->is_uncommitted &= !is_outside;
		sources->savepoints = depth < sources->savepoints ? depth : sources->savepoints;
	}
}

bool quorate_make_way(struct client *client, sqlite3_stmt *statement)
{
	struct parking *parking = &client->parking;
	follow_transaction(client);
	if (parking->first != NULL && !(quorate_renew_snapshot(client, sqlite3_sql(statement)) && avoid_conflicts(client, statement))) {
		return false;
	}
	if (sqlite3_get_autocommit(client->db) || client->transaction.borrows_snapshot) {
		client->transaction.borrows_snapshot = quorate_has_parked_snapshot(client);
		parking->seen = client->transaction.borrows_snapshot ? parking->seen : parking->latest;
	}
	return true;
}
