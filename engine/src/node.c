/* The functions that src/embedded/node/engine/patches.rs calls, and the setup of each client's connection. */
#include "node.h"
#include "chores.h"
#include "raft/raft.h"
#include "readers/readers.h"
#include "requests/requests.h"
#include "requests/threads.h"
#include "storage/storage.h"

#include <stdio.h>
#include <stdlib.h>

EXPORTED struct patches *quorate_engine_attach(dqlite_node *node, const char *version, bool has_exact_values);
EXPORTED void quorate_engine_detach(struct patches *patches);
EXPORTED uint64_t quorate_engine_last_heard(struct patches *patches);
EXPORTED void quorate_engine_advance_unless_heard(struct patches *patches, uint64_t heard, uint64_t milliseconds);
EXPORTED void quorate_engine_on_failure(struct patches *patches, void (*tell)(const void *, const char *), const void *context);
EXPORTED int quorate_engine_pages(struct patches *patches);
WRAPPED(uv_loop_close);
WRAPPED(uv_loop_init);

/* thread-pool.change */
void quorate_count_loop(int is_open);

/* libuv leaves the user's field of a loop as it finds it, and dqlite does not clear a new node. */
int __wrap_uv_loop_init(uv_loop_t *loop)
{
	loop->data = NULL;
	int code = __real_uv_loop_init(loop);
	if (code == 0) {
		quorate_count_loop(true);
	}
	return code;
}

/* A node that has run is not destroyed, so its loop is closed when it is detached. dqlite may do so a second time. A loop with
 * requests stays counted, since the pool may be working on them. */
int __wrap_uv_loop_close(uv_loop_t *loop)
{
	static char closed;
	if (loop->data == &closed) {
		return 0;
	}
	bool is_idle = loop->active_reqs.count == 0;
	int code = __real_uv_loop_close(loop);
	loop->data = &closed;
	if (is_idle) {
		quorate_count_loop(false);
	}
	return code;
}

#ifndef __GLIBC__
WRAPPED(pthread_create);

/* dqlite starts its loop with the default stack, which is 8 MiB with glibc, and 128 KiB with musl. */
int __wrap_pthread_create(pthread_t *restrict thread, const pthread_attr_t *restrict given, void *(*run)(void *), void *restrict argument)
{
	pthread_attr_t own;
	pthread_attr_init(&own);
	pthread_attr_setstacksize(&own, 8 << 20);
	int code = __real_pthread_create(thread, given != NULL ? given : &own, run, argument);
	pthread_attr_destroy(&own);
	return code;
}
#endif

static raft_time time_with_lead(struct raft_io *io)
{
	struct patches *patches = io->raft->patches;
	return patches->time(io) + atomic_load_explicit(&patches->lead, memory_order_relaxed);
}

/* Patches a node that is not started. Returns NULL if there is no memory. */
struct patches *quorate_engine_attach(dqlite_node *node, const char *version, bool has_exact_values)
{
	struct patches *patches = calloc(1, sizeof *patches);
	if (patches == NULL) {
		return NULL;
	}
	OWNS(patches);
	quorate_load_unwinder();
	patches->node = node;
	snprintf(patches->version, sizeof patches->version, "%s", version);
	patches->has_exact_values = has_exact_values;
	patches->arena = quorate_arena_open(patches);
	queue_init(&patches->writers);
	queue_init(&patches->waiters.all);
	queue_init(&patches->views.all);
	quorate_copies_begin(patches);
	patches->time = node->raft_io.time;
	node->raft_io.time = time_with_lead;
	node->config.heartbeat_timeout = ENDS_STATEMENTS;
	node->loop.data = node->raft.patches = node->config.vfs.patches = patches;
	quorate_threads_begin(patches, &quorate_job_steps);
	quorate_events_begin(patches);
	quorate_quota_begin(patches);
	return patches;
}

/* Frees the patches of a node that has stopped, or has never run. */
void quorate_engine_detach(struct patches *patches)
{
	OWNS(&patches->node->loop);
	quorate_threads_end(patches);
	quorate_lease_end(patches);
	quorate_watch_end(patches);
	quorate_quota_end(patches);
	quorate_end_claim(&patches->limits.intake.backlog);
	patches->node->raft_io.time = patches->time;
	patches->node->loop.data = patches->node->raft.patches = patches->node->config.vfs.patches = NULL;
	quorate_copies_end(patches);
	quorate_commits_end(patches);
	quorate_drop_parts(patches);
	free(patches->parts.refusers);
	free(patches->views.commits);
	quorate_disk_end(patches);
	if (patches->arena != NULL) {
		quorate_arena_close(patches->arena);
	}
	quorate_free_databases(&patches->node->vfs);
	__wrap_uv_loop_close(&patches->node->loop);
	free(patches->loadables.all);
	free(patches);
	quorate_trim_heap();
}

/* Returns the descriptor of the file in shared.h, which stays the node's, or -1. May be called from any thread. */
int quorate_engine_pages(struct patches *patches)
{
	OWNS(patches);
	return patches->arena == NULL ? -1 : quorate_arena_file(patches->arena);
}

/* Returns a number that changes whenever a leader is heard. May be called from any thread. */
uint64_t quorate_engine_last_heard(struct patches *patches)
{
	return patches->lease.heard;
}

/* Asks the loop to advance raft's clock, unless `heard` is no longer the last. May be called from any one thread. */
void quorate_engine_advance_unless_heard(struct patches *patches, uint64_t heard, uint64_t milliseconds)
{
	patches->advance.heard = heard;
	patches->advance.milliseconds = milliseconds;
}

/* For a node that is not started. `tell` is called on its loop, and `context` must be valid for as long as that runs. */
void quorate_engine_on_failure(struct patches *patches, void (*tell)(const void *, const char *), const void *context)
{
	patches->on_failure = tell;
	patches->failure_context = context;
}

/* Raft ends after an error from which it cannot go on. The node would stay, and never again take part in its cluster. */
void quorate_before_end(struct raft *raft)
{
	struct patches *patches = raft->patches;
	if (patches != NULL && patches->node->running && patches->on_failure != NULL) {
		patches->on_failure(patches->failure_context, raft->errmsg[0] != '\0' ? raft->errmsg : raft->io->errmsg);
	}
}

void quorate_after_end(struct raft *raft)
{
	struct patches *patches = raft->patches;
	if (patches != NULL && patches->node->running) {
		quorate_lease_publish(patches);
	}
	if (patches != NULL) {
		quorate_promotions_settle(patches);
	}
}

static void dqlite_version(sqlite3_context *context, int count, sqlite3_value **arguments)
{
	(void)count, (void)arguments;
	sqlite3_result_text(context, sqlite3_user_data(context), -1, SQLITE_TRANSIENT);
}

/* For a client that has undone some INSERTs, since a rollback leaves last_insert_rowid() as it is. A second argument is
 * total_changes(). */
static void set_row_id(sqlite3_context *context, int count, sqlite3_value **arguments)
{
	sqlite3 *db = sqlite3_context_db_handle(context);
	sqlite3_set_last_insert_rowid(db, sqlite3_value_int64(arguments[0]));
	if (count > 1) {
		quorate_set_total_changes(db, sqlite3_value_int64(arguments[1]));
	}
}

/* With a true argument, DROP TABLE ignores foreign keys from now on (plain-drops.change). Unlike the pragma, it works in a transaction. */
static void keep_referring_rows(sqlite3_context *context, int count, sqlite3_value **arguments)
{
	(void)count;
	sqlite3 *db = sqlite3_context_db_handle(context);
	if (sqlite3_set_clientdata(db, "quorate_keeps_referring_rows", sqlite3_value_int(arguments[0]) ? db : NULL, NULL) != SQLITE_OK) {
		sqlite3_result_error_nomem(context);
	}
}

bool quorate_has_clients(const struct raft *raft)
{
	return raft->patches != NULL && raft->patches->client_count > 0;
}

static void free_client(void *argument)
{
	struct client *client = argument;
	PRE(!quorate_has_job(client));
	if (client->patches != NULL) {
		client->patches->client_count--;
	}
	quorate_parking_end(client);
	quorate_repeats_end(&client->repeats);
	quorate_memory_end(client);
	free(client->request.error.long_message);
	free(client);
}

/* Opens the database of a client. */
int quorate_open_client(struct leader *leader, struct db *db, struct raft *raft)
{
	struct patches *patches = raft->patches;
	db = patches == NULL ? db : quorate_database_of_file(&patches->node->registry, db);
	int code = leader__init(leader, db, raft);
	if (code != 0 || patches == NULL) {
		return code;
	}
	struct client *client = calloc(1, sizeof *client);
	if (client != NULL) {
		client->is_on_disk = patches->disk.is_used;
	}
	/* SQLite frees the client also if this fails. */
	if (client == NULL || sqlite3_set_clientdata(leader->conn, CLIENT_DATA, client, free_client) != SQLITE_OK ||
	    !quorate_memory_begin(client) || !quorate_loadables_begin(patches, client, leader->conn) ||
	    quorate_restrict(client, leader->conn) != SQLITE_OK || !quorate_join_writers(client, leader)) {
		db->leaders--;
		sqlite3_close_v2(leader->conn);
		return DQLITE_NOMEM;
	}
	leader->client = client;
	client->loop = pthread_self();
	client->db = leader->conn;
	client->patches = patches;
	patches->client_count++;
	quorate_trees_begin(leader->conn);
	for (int count = 1; count <= 2; count++) {
		sqlite3_create_function(leader->conn, "quorate_set_rowid", count, SQLITE_UTF8 | SQLITE_DIRECTONLY, NULL, set_row_id, NULL,
					NULL);
	}
	sqlite3_create_function(leader->conn, "quorate_keep_referring_rows", 1, SQLITE_UTF8 | SQLITE_DIRECTONLY, NULL, keep_referring_rows,
				NULL, NULL);
	/* A schema that used the function could not be read by other nodes. */
	sqlite3_create_function(leader->conn, "dqlite_version", 0, SQLITE_UTF8 | SQLITE_DIRECTONLY, patches->version, dqlite_version, NULL,
				NULL);
	sqlite3_commit_hook(leader->conn, quorate_on_commit, leader->conn);
	sqlite3_rollback_hook(leader->conn, quorate_on_rollback, leader->conn);
	sqlite3_busy_handler(leader->conn, quorate_wait_for_recovery, NULL);
	return 0;
}
