/* Gives each connection of a client the loadable extensions of SQLite that the node's option `extensions` names.
 *
 * An extension reaches SQLite through a table of functions. In ours, those that would change other nodes of the process, take a hook
 * from this one, or end a transaction are replaced. That keeps a well-meant extension from doing harm; nothing holds back any other. */
#include "requests/loadable.h"
#include "node.h"
#include "readers/readers.h"
#include "requests/requests.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Otherwise the header sends our own calls through the table. */
#define SQLITE_CORE
#include <sqlite3ext.h>

/* The bytes of the reason for a failure. */
#define FAULT_SIZE 512

EXPORTED size_t quorate_engine_try_loadables(const struct loadable *all, size_t count, char fault[FAULT_SIZE]);
EXPORTED bool quorate_engine_set_loadables(struct patches *patches, const struct loadable *all, size_t count);

/* The call of an extension's entry points on a new connection. */
struct setup {
	sqlite3 *db;
	entry_point entry;
	/* Empty until something fails. */
	char fault[FAULT_SIZE];
};

/* What the entry point `owner` has given to sqlite3_auto_extension. It may do so only at its first call, so this is kept. */
struct automatic {
	entry_point owner, entry;
	struct automatic *_Atomic next;
};

static _Thread_local struct setup *current;
/* The calls under way by which an extension prepares SQL. */
static _Thread_local unsigned sql_depth;
static struct automatic *_Atomic automatics;
static const sqlite3_api_routines *_Atomic own_routines;
static sqlite3_api_routines routines;

static void note_fault(const char *what, const char *detail)
{
	if (current->fault[0] == '\0') {
		snprintf(current->fault, sizeof current->fault, "%s%s", what, detail);
	}
}

/* SQLite would call it for each connection of the process: those of raft, of other nodes and of local readers too. */
static int add_automatic(void (*function)(void))
{
	if (current == NULL || function == NULL) {
		return SQLITE_MISUSE;
	}
	entry_point entry = (entry_point)function;
	struct automatic *added = malloc(sizeof *added);
	if (added == NULL) {
		return SQLITE_NOMEM;
	}
	*added = (struct automatic){ .owner = current->entry, .entry = entry };
	struct automatic *_Atomic *place = &automatics;
	for (struct automatic *found = NULL; !atomic_compare_exchange_strong(place, &found, added); found = NULL) {
		if (found->owner == added->owner && found->entry == entry) {
			free(added);
			break;
		}
		place = &found->next;
	}
	return SQLITE_OK;
}

/* SQLite's list has only dqlite's and ours, without which no database is replicated. */
static void keep_automatics(void)
{
}

/* Reports whether the connection is the extension's own. On that of a client, the entry point or the statement fails. */
static bool may_set(sqlite3 *db, const char *hook, bool is_removal)
{
	bool is_new = current != NULL && current->db == db;
	struct client *client = sqlite3_get_clientdata(db, CLIENT_DATA);
	if (is_new && !is_removal) {
		note_fault("the node needs the hook itself that it sets with ", hook);
	} else if (client != NULL && client == quorate_running && client->statement != NULL && !is_removal) {
		char text[128];
		snprintf(text, sizeof text, "not authorized: an extension has called %s, and the node needs that hook itself", hook);
		quorate_fail(client, FAILURE, SQLITE_AUTH, text);
		client->transaction.refuses_commit |= !sqlite3_stmt_readonly(client->statement);
		sqlite3_interrupt(db);
	}
	return !is_new && client == NULL;
}

static void *set_commit_hook(sqlite3 *db, int (*hook)(void *), void *argument)
{
	return may_set(db, "sqlite3_commit_hook", hook == NULL) ? sqlite3_commit_hook(db, hook, argument) : NULL;
}

static void *set_rollback_hook(sqlite3 *db, void (*hook)(void *), void *argument)
{
	return may_set(db, "sqlite3_rollback_hook", hook == NULL) ? sqlite3_rollback_hook(db, hook, argument) : NULL;
}

static int set_authorizer(sqlite3 *db, int (*hook)(void *, int, const char *, const char *, const char *, const char *), void *argument)
{
	return may_set(db, "sqlite3_set_authorizer", hook == NULL) ? sqlite3_set_authorizer(db, hook, argument) : SQLITE_MISUSE;
}

static void set_progress_handler(sqlite3 *db, int instructions, int (*hook)(void *), void *argument)
{
	if (may_set(db, "sqlite3_progress_handler", hook == NULL)) {
		sqlite3_progress_handler(db, instructions, hook, argument);
	}
}

/* A client's database has no file. With its name, a second connection would create one, and write there. */
static const char *file_of(sqlite3 *db, const char *schema)
{
	/* sqlite3_uri_parameter looks before and behind a name. */
	static const char none[8];
	bool is_served = (current != NULL && current->db == db) || sqlite3_get_clientdata(db, CLIENT_DATA) != NULL;
	const char *name = sqlite3_db_filename(db, schema);
	return is_served && name != NULL ? none + 4 : name;
}

/* Defines counted_NAME, which calls sqlite3_NAME. */
#define COUNTED(name, parameters, arguments)                                                                                               \
	static int counted_##name parameters                                                                                               \
	{                                                                                                                                  \
		sql_depth++;                                                                                                               \
		int code = sqlite3_##name arguments;                                                                                       \
		sql_depth--;                                                                                                               \
		return code;                                                                                                               \
	}
#define COUNTED_PREPARE(name, text)                                                                                                        \
	COUNTED(name, (sqlite3 * db, const text *sql, int size, sqlite3_stmt **made, const text **tail), (db, sql, size, made, tail))
#define COUNTED_PREPARE_V3(name, text)                                                                                                     \
	COUNTED(name, (sqlite3 * db, const text *sql, int size, unsigned flags, sqlite3_stmt **made, const text **tail),                   \
		(db, sql, size, flags, made, tail))

COUNTED(exec, (sqlite3 * db, const char *sql, sqlite3_callback row, void *argument, char **message), (db, sql, row, argument, message))
COUNTED(get_table, (sqlite3 * db, const char *sql, char ***cells, int *rows, int *columns, char **message),
	(db, sql, cells, rows, columns, message))
COUNTED_PREPARE(prepare, char)
COUNTED_PREPARE(prepare_v2, char)
COUNTED_PREPARE(prepare16, void)
COUNTED_PREPARE(prepare16_v2, void)
COUNTED_PREPARE_V3(prepare_v3, char)
COUNTED_PREPARE_V3(prepare16_v3, void)

/* The authorizer has judged a statement when it was prepared. By now, a SAVEPOINT or a RELEASE may begin or end the transaction. */
static int judged_step(sqlite3_stmt *statement)
{
	int code = SQLITE_OK;
	if (statement != NULL && sqlite3_column_count(statement) == 0 && sqlite3_stmt_readonly(statement)) {
		sqlite3_stmt *again = NULL;
		code = counted_prepare_v2(sqlite3_db_handle(statement), sqlite3_sql(statement), -1, &again, NULL);
		sqlite3_finalize(again);
	}
	return code == SQLITE_OK ? sqlite3_step(statement) : code;
}

static int note_routines(sqlite3 *db, char **message, const sqlite3_api_routines *given)
{
	(void)db, (void)message;
	own_routines = given;
	return SQLITE_OK;
}

static void fill_routines(void)
{
	routines = *own_routines;
	routines.auto_extension = add_automatic;
	routines.reset_auto_extension = keep_automatics;
	routines.commit_hook = set_commit_hook;
	routines.rollback_hook = set_rollback_hook;
	routines.set_authorizer = set_authorizer;
	routines.progress_handler = set_progress_handler;
	routines.db_filename = file_of;
	routines.step = judged_step;
	routines.exec = counted_exec;
	routines.get_table = counted_get_table;
	routines.prepare = counted_prepare;
	routines.prepare_v2 = counted_prepare_v2;
	routines.prepare_v3 = counted_prepare_v3;
	routines.prepare16 = counted_prepare16;
	routines.prepare16_v2 = counted_prepare16_v2;
	routines.prepare16_v3 = counted_prepare16_v3;
}

/* An entry point runs on the loop, without the lease and the write lock. `SELECT fts5(?)` is how it adds a tokenizer. */
static int authorize_setup(void *argument, int action, const char *first, const char *second, const char *schema, const char *trigger)
{
	(void)argument, (void)first, (void)second, (void)schema, (void)trigger;
	if (IN(action, SQLITE_SELECT, SQLITE_FUNCTION, SQLITE_RECURSIVE)) {
		return SQLITE_OK;
	}
	note_fault("its entry point runs other SQL than a SELECT without tables", "");
	return SQLITE_DENY;
}

static void call(entry_point entry)
{
	char *message = NULL;
	int code = entry(current->db, &message, &routines);
	if (code != SQLITE_OK && code != SQLITE_OK_LOAD_PERMANENTLY) {
		note_fault("its entry point has failed: ", message != NULL ? message : sqlite3_errstr(code));
	}
	sqlite3_free(message);
}

/* Returns the index of the extension that fails, or `count`. */
static size_t set_up(struct setup *setup, const struct loadable *all, size_t count)
{
	current = setup;
	sqlite3_set_authorizer(setup->db, authorize_setup, NULL);
	size_t index = 0;
	for (; index < count; index++) {
		setup->entry = all[index].entry;
		call(setup->entry);
		for (struct automatic *one = automatics; one != NULL && setup->fault[0] == '\0'; one = one->next) {
			if (one->owner == setup->entry && one->entry != setup->entry) {
				call(one->entry);
			}
		}
		if (sqlite3_next_stmt(setup->db, NULL) != NULL) {
			note_fault("its entry point leaves a prepared statement, with which no connection could be closed", "");
		}
		if (setup->fault[0] != '\0') {
			break;
		}
	}
	sqlite3_set_authorizer(setup->db, NULL, NULL);
	current = NULL;
	return index;
}

/* Gives the extensions to a connection without a database. Returns the index of the one that fails, with the reason, or `count`. */
size_t quorate_engine_try_loadables(const struct loadable *all, size_t count, char fault[FAULT_SIZE])
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	struct setup setup = { .db = NULL };
	size_t index = 0;
	/* SQLite shows its table only to an extension. */
	int code = sqlite3_auto_extension((void (*)(void))note_routines);
	if (code == SQLITE_OK && (code = sqlite3_open(":memory:", &setup.db)) == SQLITE_OK) {
		pthread_once(&once, fill_routines);
		index = set_up(&setup, all, count);
	}
	snprintf(fault, FAULT_SIZE, "%s", code == SQLITE_OK ? setup.fault : sqlite3_errstr(code));
	sqlite3_close_v2(setup.db);
	return index;
}

/* For a node that is not started, and at least one extension, all of which have passed the above. Returns false without memory. */
bool quorate_engine_set_loadables(struct patches *patches, const struct loadable *all, size_t count)
{
	OWNS(patches);
	struct loadable *copy = malloc(count * sizeof *all);
	if (copy == NULL) {
		return false;
	}
	patches->loadables = (struct loadables){ memcpy(copy, all, count * sizeof *all), count };
	if (patches->arena != NULL) {
		quorate_arena_refuse_readers(patches->arena);
	}
	return true;
}

/* quorate_extension(digest or name) returns the entry point of that extension, or NULL. It is for Python's `load_extension`. */
static void find(sqlite3_context *context, int count, sqlite3_value **arguments)
{
	(void)count;
	const struct loadables *list = sqlite3_user_data(context);
	const char *wanted = (const char *)sqlite3_value_text(arguments[0]);
	for (size_t i = 0; wanted != NULL && i < list->count; i++) {
		if (strcmp(wanted, list->all[i].digest) == 0 || strcmp(wanted, list->all[i].name) == 0) {
			sqlite3_result_text(context, list->all[i].symbol, -1, SQLITE_STATIC);
			return;
		}
	}
}

bool quorate_loadables_begin(struct patches *patches, struct client *client, sqlite3 *db)
{
	struct loadables *list = &patches->loadables;
	if (list->count == 0) {
		return true;
	}
	/* The replica that the client would read may be that of a follower without extensions. */
	client->has_own_state = true;
	struct setup setup = { .db = db };
	size_t index = set_up(&setup, list->all, list->count);
	if (index < list->count) {
		char what[320];
		snprintf(what, sizeof what, "give a connection the extension %s", list->all[index].name);
		quorate_warn_of(&patches->node->raft_io, what, setup.fault);
		return false;
	}
	return sqlite3_create_function(db, "quorate_extension", 1, SQLITE_UTF8 | SQLITE_DIRECTONLY, list, find, NULL, NULL) == SQLITE_OK;
}

/* The driver would not know of that transaction, and dqlite aborts at a second commit in one request. */
bool quorate_refuses_nested_control(struct client *client, int action, const char *verb, const char *savepoint)
{
	if (!IN(action, SQLITE_TRANSACTION, SQLITE_SAVEPOINT) || sql_depth == 0) {
		return false;
	}
	if (action == SQLITE_SAVEPOINT && !sqlite3_get_autocommit(client->db) &&
	    (strcmp(verb, "RELEASE") != 0 || !quorate_would_release_commit(client->db, savepoint))) {
		return false;
	}
	quorate_explain(client, SQLITE_ERROR, SQLITE_ERROR,
			"not authorized: an extension cannot begin or end a transaction; run BEGIN IMMEDIATE, and have it use that one");
	return true;
}
