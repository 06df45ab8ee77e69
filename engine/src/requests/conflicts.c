/* Decides which parked results are spooled before a statement, so that neither notices the other: see PROTOCOL.md.
 *
 * SQLite tells what a statement reads and writes only to the authorizer, so its text is prepared once more. */
#include "node.h"
#include "requests/requests.h"

#include <string.h>

/* What a text does. */
struct survey {
	struct tables reads, writes;
	bool has_action;
	/* BEGIN or SAVEPOINT, and ROLLBACK or ROLLBACK TO. */
	bool begins, undoes;
	/* It changes the schema or a setting, which ends a statement that has yet to open a table. */
	bool is_other;
};

/* FNV-1a. SQLite reports some names as the text spells them. */
static uint64_t hash(const char *text, bool ignores_case)
{
	uint64_t sum = UINT64_C(0xcbf29ce484222325);
	for (; text != NULL && *text != '\0'; text++) {
		sum = (sum ^ (uint8_t)(ignores_case ? *text | 0x20 : *text)) * UINT64_C(0x100000001b3);
	}
	return sum;
}

static bool has(const struct tables *tables, uint64_t name)
{
	for (unsigned i = 0; i < tables->count; i++) {
		if (tables->count > MOST_TABLES || tables->names[i] == name) {
			return true;
		}
	}
	return false;
}

static void add(struct tables *tables, const char *table)
{
	uint64_t name = hash(table, true);
	if (!has(tables, name) && tables->count++ < MOST_TABLES) {
		tables->names[tables->count - 1] = name;
	}
}

static bool overlap(const struct tables *one, const struct tables *other)
{
	for (unsigned i = 0; i < one->count && other->count > 0; i++) {
		if (one->count > MOST_TABLES || has(other, one->names[i])) {
			return true;
		}
	}
	return false;
}

int quorate_survey(struct survey *survey, int action, const char *first)
{
	survey->has_action = true;
	if (action == SQLITE_READ) {
		add(&survey->reads, first);
	} else if (IN(action, SQLITE_INSERT, SQLITE_UPDATE, SQLITE_DELETE)) {
		add(&survey->writes, first);
	} else if (IN(action, SQLITE_TRANSACTION, SQLITE_SAVEPOINT)) {
		survey->begins = strcmp(first, "BEGIN") == 0;
		survey->undoes = strcmp(first, "ROLLBACK") == 0;
	} else if (!IN(action, SQLITE_SELECT, SQLITE_FUNCTION, SQLITE_RECURSIVE)) {
		survey->is_other = true;
	}
	/* A pragma takes effect when it is prepared. */
	return action == SQLITE_PRAGMA ? SQLITE_DENY : SQLITE_OK;
}

void quorate_note_table(const char *name, bool may_read_others)
{
	struct survey *survey = quorate_running == NULL ? NULL : quorate_running->parking.survey;
	if (survey != NULL && may_read_others) {
		survey->reads.count = MOST_TABLES + 1;
	} else if (survey != NULL) {
		add(&survey->reads, name);
	}
}

/* Returns NULL if that fails. */
static sqlite3_stmt *prepare_again(struct client *client, sqlite3_stmt *statement, struct survey *survey)
{
	sqlite3_stmt *copy = NULL;
	*survey = (struct survey){ 0 };
	client->parking.survey = survey;
	if (sqlite3_prepare_v2(client->db, sqlite3_sql(statement), -1, &copy, NULL) != SQLITE_OK) {
		survey->has_action = survey->is_other = true;
		quorate_forget_refusal(client);
	}
	client->parking.survey = NULL;
	return copy;
}

sqlite3_stmt *quorate_copy_query(struct client *client, sqlite3_stmt *query, struct tables *reads)
{
	struct survey survey;
	sqlite3_stmt *copy = prepare_again(client, query, &survey);
	*reads = survey.reads;
	return copy;
}

static bool reads_tables(const struct parked *result)
{
	return result->statement != NULL && result->reads.count > 0;
}

/* Spools the results that a statement with this survey would disturb. */
static bool spool_for(struct client *client, const struct survey *survey)
{
	for (struct parked *result = client->parking.first; result != NULL; result = result->next) {
		/* VACUUM has no action, and runs beside no other statement. */
		bool is_disturbed =
			!survey->has_action || (reads_tables(result) && (survey->is_other || overlap(&survey->writes, &result->reads) ||
									 (survey->undoes && result->may_see_writes)));
		if (is_disturbed && result->statement != NULL && !quorate_spool(client, result)) {
			return false;
		}
	}
	return true;
}

bool quorate_give_up_snapshot(struct client *client)
{
	if (!spool_for(client, &(struct survey){ .has_action = true, .is_other = true })) {
		return false;
	}
	/* No later statement may be stale for the sake of one that has too many rows. */
	for (struct parked *result = client->parking.first; result != NULL; result = result->next) {
		if (reads_tables(result)) {
			quorate_cut_short(client, result);
		}
	}
	return true;
}

bool quorate_spool_all(struct client *client)
{
	return spool_for(client, &(struct survey){ 0 });
}

bool quorate_has_parked_snapshot(const struct client *client)
{
	return client->parking.first != NULL && sqlite3_get_autocommit(client->db) &&
	       sqlite3_txn_state(client->db, "main") == SQLITE_TXN_READ;
}

bool quorate_may_have_missed_commit(const struct client *client)
{
	return quorate_has_parked_snapshot(client) && client->parking.visible != client->patches->lease.visible;
}

void quorate_note_own_commit(struct client *client)
{
	client->parking.seen = client->parking.latest = client->patches->lease.visible;
}

static bool avoid_conflicts(struct client *client, sqlite3_stmt *statement)
{
	bool only_reads = sqlite3_stmt_readonly(statement);
	if (only_reads && sqlite3_column_count(statement) > 0) {
		return true;
	}
	uint64_t text = hash(sqlite3_sql(statement), false), *harmless = &client->parking.harmless[text % REMEMBERED_WRITES];
	if (*harmless == text) {
		return true;
	}
	for (struct parked *result = client->parking.first; result != NULL; result = result->next) {
		result->may_see_writes &= !sqlite3_get_autocommit(client->db);
	}
	struct survey survey;
	sqlite3_finalize(prepare_again(client, statement, &survey));
	/* INSERT OR ROLLBACK. */
	survey.undoes |= sqlite3_strlike("%rollback%", sqlite3_sql(statement), 0) == 0;
	/* A deferred transaction would keep the snapshot to its end, and could not write after the commit of another. */
	survey.is_other |= survey.begins && only_reads && quorate_has_parked_snapshot(client);
	if (!spool_for(client, &survey)) {
		return false;
	}
	if (survey.writes.count > 0 && !survey.is_other) {
		*harmless = text;
	}
	return true;
}

bool quorate_make_way(struct client *client, sqlite3_stmt *statement)
{
	struct parking *parking = &client->parking;
	if (parking->first != NULL) {
		quorate_free_dropped(client);
		bool is_outdated = parking->seen != parking->latest && quorate_has_parked_snapshot(client);
		if ((is_outdated && !quorate_give_up_snapshot(client)) || !avoid_conflicts(client, statement)) {
			return false;
		}
	}
	if (sqlite3_get_autocommit(client->db) && !quorate_has_parked_snapshot(client)) {
		parking->seen = parking->latest;
	}
	return true;
}

void quorate_restart_without_snapshot(struct client *client)
{
	client->parking.seen = UINT64_MAX;
	client->parking.restarts = true;
}
