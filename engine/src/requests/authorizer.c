/* Decides which statements a client may run, by the table in surface.h, and says why it refuses one. */
#include "limits/limits.h"
#include "requests/loadable.h"
#include "requests/requests.h"

#include <stdio.h>
#include <string.h>

enum kind { FUNCTION, PRAGMA, MODULE, OPTION };
enum decision { ALLOWED, NO_OP, NO_SETTER, FIXED, REFUSED };

static const struct rule {
	enum kind kind;
	enum decision decision;
	/* With a blank between two. A rule with a reason has one. */
	const char *names;
	const char *value, *reason;
} rules[] = {
#define RULE(...) { __VA_ARGS__ },
#include "surface.h"
};
static const struct rule *const end_of_rules = rules + sizeof rules / sizeof *rules;

/* The allowed pragmas whose argument changes the result of no later query on the connection. */
#define WITHOUT_STATE                                                                                                                      \
	"analysis_limit application_id auto_vacuum cache_size checkpoint_fullfsync count_changes defer_foreign_keys foreign_key_check "    \
	"foreign_key_list foreign_keys fullfsync ignore_check_constraints incremental_vacuum index_info index_list index_xinfo "           \
	"integrity_check journal_size_limit legacy_alter_table max_page_count mmap_size optimize query_only quick_check "                  \
	"recursive_triggers secure_delete table_info table_list table_xinfo user_version"

static int judge_pragma(struct client *client, const char *name, const char *value, const char *schema)
{
	/* Other databases than the main one are in memory, and the connection's own. */
	bool is_main = schema == NULL || sqlite3_stricmp(schema, "main") == 0;
	/* writes.c passes it on. Outside of a write transaction, dqlite refuses it. */
	if (is_main && value == NULL && sqlite3_stricmp(name, "delete_database") == 0 &&
	    sqlite3_txn_state(client->db, "main") == SQLITE_TXN_WRITE) {
		client->transaction.deletes_database = true;
		return SQLITE_IGNORE;
	}
	const struct rule *rule = rules;
	while (rule < end_of_rules && (rule->kind != PRAGMA || !quorate_lists(rule->names, name))) {
		rule++;
	}
	client->has_own_state |= rule != end_of_rules && rule->decision == ALLOWED && value != NULL && !quorate_lists(WITHOUT_STATE, name);
	/* SQLite ignores a pragma that it does not have, after it has offered it to dqlite. */
	if (rule == end_of_rules || rule->decision == ALLOWED || (value == NULL && rule->decision != NO_OP)) {
		return SQLITE_OK;
	}
	if (!is_main && sqlite3_stricmp(name, "synchronous") == 0) {
		return SQLITE_OK;
	}
	if (rule->decision != FIXED || (is_main && rule->value != NULL && sqlite3_stricmp(value, rule->value) == 0)) {
		return SQLITE_IGNORE;
	}
	quorate_explain(client, SQLITE_AUTH, SQLITE_AUTH, "not authorized: PRAGMA %s %s", rule->names, rule->reason);
	return SQLITE_DENY;
}

static int authorize(void *client, int action, const char *first, const char *second, const char *schema, const char *trigger)
{
	(void)trigger;
	if (((struct client *)client)->has_pages) {
		return quorate_allows_for_pages(action, second) ? SQLITE_OK : SQLITE_DENY;
	}
	if (((struct client *)client)->parking.survey != NULL) {
		return quorate_survey(((struct client *)client)->parking.survey, action, first, second);
	}
	if (action == SQLITE_PRAGMA) {
		return quorate_defers_pragma(client, first, second) ? SQLITE_DENY : judge_pragma(client, first, second, schema);
	}
	if (quorate_refuses_nested_control(client, action, first, second)) {
		return SQLITE_DENY;
	}
	/* Each temporary object is a row in the schema of temp. */
	((struct client *)client)->has_own_state |= action == SQLITE_INSERT && schema != NULL && sqlite3_stricmp(schema, "temp") == 0;
	/* The connection plans by the new statistics from then on, and any other by those that it has read with the schema. */
	((struct client *)client)->has_own_state |= action == SQLITE_ANALYZE || (IN(action, SQLITE_INSERT, SQLITE_UPDATE, SQLITE_DELETE) &&
										 sqlite3_stricmp(first, "sqlite_stat1") == 0);
	/* A name that is not a literal is NULL. */
	if (action != SQLITE_ATTACH ||
	    (first != NULL && (first[0] == '\0' || !strcmp(first, ":memory:") || !strcmp(first, "file::memory:")))) {
		return SQLITE_OK;
	}
	quorate_explain(client, SQLITE_AUTH, SQLITE_AUTH,
			"not authorized: ATTACH and VACUUM INTO cannot open a file or another database of the node; attach ':memory:'");
	return SQLITE_DENY;
}

static void refuse_call(sqlite3_context *context, int count, sqlite3_value **arguments)
{
	(void)count, (void)arguments;
	const struct rule *rule = sqlite3_user_data(context);
	char text[256];
	snprintf(text, sizeof text, "not authorized: %s() %s", rule->names, rule->reason);
	sqlite3_result_error(context, text, -1);
}

int quorate_restrict(struct client *client, sqlite3 *db)
{
	/* Only then does SQLite open the files of temporary.c. */
	int code = sqlite3_exec(db,
				client->replica == NULL ? "PRAGMA cache_spill = OFF; PRAGMA temp_store = FILE"
							: "PRAGMA cache_spill = OFF; PRAGMA temp_store = MEMORY",
				NULL, NULL, NULL);
	/* Only there do frames leave the memory (storage/PARTS.md). */
	if (code == SQLITE_OK && client->is_on_disk) {
		code = sqlite3_exec(db, "PRAGMA cache_spill = ON", NULL, NULL, NULL);
	}
	code = code != SQLITE_OK ? code : sqlite3_set_authorizer(db, authorize, client);
	/* The authorizer does not see the functions of a stored schema, so they are replaced. Each has one argument or two. */
	for (const struct rule *rule = rules; rule < end_of_rules; rule++) {
		for (int count = 1; rule->kind == FUNCTION && rule->decision == REFUSED && count <= 2 && code == SQLITE_OK; count++) {
			code = sqlite3_create_function(db, rule->names, count, SQLITE_UTF8, (void *)rule, refuse_call, NULL, NULL);
		}
	}
	return code;
}
