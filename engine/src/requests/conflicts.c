/* Lets a parked statement stay open only beside statements that are proved harmless to it. RESULTS.md has the proofs.
 *
 * SQLite tells the kind of a statement only to the authorizer, and a program that was kept may be outdated. So its text is prepared once
 * more. */
#include "node.h"
#include "requests/requests.h"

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

/* What a text does. */
struct survey {
	enum effect effect;
	struct trees writes;
	bool has_action, is_pragma, begins, is_opaque, is_recursive;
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

static bool overlap(const struct trees *one, const struct trees *other)
{
	for (unsigned i = 0; i < one->count && other->count > 0; i++) {
		if (one->count > MOST_TREES || has(other, one->all[i])) {
			return true;
		}
	}
	return false;
}

void quorate_note_write(const void *database, unsigned root)
{
	if (quorate_running != NULL && quorate_running->is_native) {
		quorate_add_tree(&quorate_running->parking.written, database, root);
	}
}

static enum effect effect_of_pragma(const char *name, const char *value)
{
	if (value == NULL ? !quorate_lists(ACTIVE_PRAGMAS, name) : quorate_lists(HARMLESS_ARGUMENT, name)) {
		return READS;
	}
	return quorate_lists("case_sensitive_like encoding", name) ? CHANGES_ANYTHING : CHANGES_DATABASE;
}

static enum effect effect_of(int action, const char *first, const char *second)
{
	switch (action) {
	case SQLITE_SELECT:
	case SQLITE_READ:
	case SQLITE_RECURSIVE:
		return READS;
	case SQLITE_FUNCTION:
		return quorate_lists("optimize", second) ? WRITES_ROWS : READS;
	case SQLITE_TRANSACTION:
	case SQLITE_SAVEPOINT:
		return strcmp(first, "ROLLBACK") == 0 ? UNDOES : KEEPS_WRITES;
	case SQLITE_INSERT:
	case SQLITE_UPDATE:
	case SQLITE_DELETE:
		return WRITES_ROWS;
	case SQLITE_PRAGMA:
		return effect_of_pragma(first, second);
	default:
		return CHANGES_DATABASE;
	}
}

static void add_effect(struct survey *survey, enum effect effect)
{
	survey->effect = effect > survey->effect ? effect : survey->effect;
}

int quorate_survey(struct survey *survey, int action, const char *first, const char *second)
{
	add_effect(survey, effect_of(action, first, second));
	survey->is_pragma |= action == SQLITE_PRAGMA && !survey->has_action;
	survey->has_action = true;
	survey->begins |= IN(action, SQLITE_TRANSACTION, SQLITE_SAVEPOINT) && strcmp(first, "BEGIN") == 0;
	survey->is_recursive |= action == SQLITE_RECURSIVE;
	survey->is_opaque |= action == SQLITE_FUNCTION && quorate_lists("declared_types rtreecheck", second);
	/* A pragma takes effect when it is prepared. */
	return action == SQLITE_PRAGMA ? SQLITE_DENY : SQLITE_OK;
}

void quorate_note_module(const char *name)
{
	struct survey *survey = quorate_running == NULL ? NULL : quorate_running->parking.survey;
	if (survey == NULL) {
		return;
	}
	survey->is_opaque |= !quorate_lists(PURE_MODULES, name);
	if (sqlite3_strnicmp(name, "pragma_", strlen("pragma_")) == 0) {
		add_effect(survey, effect_of_pragma(name + strlen("pragma_"), NULL));
	}
}

/* Returns NULL if that fails, as it does for a pragma. */
static sqlite3_stmt *prepare_again(struct client *client, sqlite3_stmt *statement, struct survey *survey)
{
	sqlite3_stmt *copy = NULL;
	*survey = (struct survey){ 0 };
	client->parking.survey = survey;
	if (sqlite3_prepare_v2(client->db, sqlite3_sql(statement), -1, &copy, NULL) != SQLITE_OK) {
		quorate_forget_refusal(client);
	}
	client->parking.survey = NULL;
	if (copy != NULL) {
		quorate_list_trees(copy, true, &survey->writes);
	}
	if (!survey->has_action || (copy == NULL && !survey->is_pragma)) {
		add_effect(survey, CHANGES_DATABASE);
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
	const struct trees *written = &client->parking.written;
	quorate_list_trees(query, false, &sources->trees);
	sources->is_opaque = survey.is_opaque;
	sources->is_recursive = survey.is_recursive;
	sources->has_database = survey.is_opaque || sqlite3_stmt_isexplain(query) || quorate_uses_database(query);
	bool has_seen_writes =
		survey.is_opaque ? written->count > 0 || quorate_has_written_virtual_table(db) : overlap(written, &sources->trees);
	sources->is_uncommitted = sources->has_database && sqlite3_txn_state(db, NULL) == SQLITE_TXN_WRITE &&
				  (has_seen_writes || quorate_has_changed_schema(db));
	return copy;
}

/* `writes` is needed only for WRITES_ROWS. */
static bool is_harmless(enum effect effect, const struct trees *writes, const struct sources *sources)
{
	switch (effect) {
	case READS:
		return true;
	case KEEPS_WRITES:
		return !(sources->is_uncommitted && sources->is_opaque);
	case UNDOES:
		return !sources->is_uncommitted;
	case WRITES_ROWS:
		return !sources->is_uncommitted && !sources->is_opaque && !overlap(writes, &sources->trees);
	case CHANGES_DATABASE:
		return !sources->has_database;
	default:
		return false;
	}
}

static struct parked *first_in_way(const struct client *client, enum effect effect, const struct trees *writes)
{
	struct parked *result = client->parking.first;
	while (result != NULL && (result->statement == NULL || is_harmless(effect, writes, &result->sources))) {
		result = result->next;
	}
	return result;
}

static bool finish_for(struct client *client, enum effect effect, const struct trees *writes)
{
	for (struct parked *result; (result = first_in_way(client, effect, writes)) != NULL;) {
		if (!quorate_finish_result(client, result)) {
			return false;
		}
	}
	return true;
}

bool quorate_finish_results(struct client *client, enum effect effect)
{
	return finish_for(client, effect, NULL);
}

bool quorate_defers_pragma(struct client *client, const char *name, const char *value)
{
	enum effect effect = client->parking.first == NULL ? READS : effect_of_pragma(name, value);
	bool defers = first_in_way(client, effect, NULL) != NULL;
	if (defers) {
		client->parking.deferred = effect;
	}
	return defers;
}

bool quorate_has_parked_snapshot(const struct client *client)
{
	return client->parking.first != NULL && sqlite3_get_autocommit(client->db) &&
	       sqlite3_txn_state(client->db, "main") == SQLITE_TXN_READ;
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
	client->parking.restarts = true;
}

bool quorate_renew_snapshot(struct client *client)
{
	struct parking *parking = &client->parking;
	if (parking->first == NULL) {
		return true;
	}
	quorate_clear_interrupt(client->db);
	quorate_free_dropped(client);
	return parking->seen == parking->latest || !quorate_has_parked_snapshot(client) || quorate_finish_results(client, CHANGES_DATABASE);
}

static bool avoid_conflicts(struct client *client, sqlite3_stmt *statement)
{
	if (first_in_way(client, CHANGES_ANYTHING, NULL) == NULL || sqlite3_stmt_isexplain(statement)) {
		return true;
	}
	uint64_t text = hash(sqlite3_sql(statement)), *harmless = &client->parking.harmless[text % REMEMBERED_TEXTS];
	if (*harmless == text) {
		return true;
	}
	struct survey survey;
	sqlite3_finalize(prepare_again(client, statement, &survey));
	/* A deferred transaction would keep the snapshot to its end, and could not write after the commit of another. */
	if (survey.begins && sqlite3_stmt_readonly(statement) && quorate_has_parked_snapshot(client)) {
		add_effect(&survey, CHANGES_DATABASE);
	}
	if (!finish_for(client, survey.effect, &survey.writes)) {
		return false;
	}
	if (!survey.begins) {
		*harmless = text;
	}
	return true;
}

bool quorate_make_way(struct client *client, sqlite3_stmt *statement)
{
	struct parking *parking = &client->parking;
	bool is_outside = sqlite3_get_autocommit(client->db);
	if (is_outside) {
		parking->written.count = 0;
		for (struct parked *result = parking->first; result != NULL; result = result->next) {
			result->sources.is_uncommitted = false;
		}
	}
	if (parking->first != NULL && !(quorate_renew_snapshot(client) && avoid_conflicts(client, statement))) {
		return false;
	}
	if (is_outside && !quorate_has_parked_snapshot(client)) {
		parking->seen = parking->latest;
	}
	return true;
}
