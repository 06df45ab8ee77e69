/* Plans the work that dqlite submits for a request, runs it, and hands it back. */
#include "node.h"
#include "requests/outbox.h"
#include "requests/requests.h"
#include "storage/storage.h"

#include <string.h>

#include "src/db.h"
#include "src/vfs.h"

/* The most bytes of a statement that runs on the loop, and of its connection's memory. With more, a commit may need a spill. */
#define BRIEF_TEXT 256
#define BRIEF_MEMORY LARGE_WORK
/* A transaction keeps dirty pages in this fraction of the memory that is left, up to so many times KEPT_LOG, which tests lower. */
#define DIRTY_FRACTION 8
#define MOST_DIRTY 16

/* Such a statement takes less time than the way to a thread and back. */
bool quorate_is_brief(const struct client *client, const char *text)
{
	static const char *const verbs[] = { "BEGIN", "COMMIT", "SAVEPOINT ", "RELEASE " };
	for (size_t i = 0; text != NULL && i < sizeof verbs / sizeof *verbs; i++) {
		if (strncmp(verbs[i], text, strlen(verbs[i])) == 0) {
			return strnlen(text, BRIEF_TEXT) < BRIEF_TEXT && quorate_memory_held(client) < BRIEF_MEMORY &&
			       client->parking.first == NULL && !quorate_has_written_virtual_table(client->db) &&
			       !client->transaction.deletes_database && !(client->is_on_disk && quorate_has_auto_vacuum(client->file));
		}
	}
	return false;
}

/* The commit of a statement that has failed is discarded. */
static bool may_seal(const struct client *client)
{
	const struct gateway *gateway = client->gateway;
	return client->statement != NULL && gateway->leader->exec->status == RAFT_OK &&
	       (!quorate_is_query(gateway->req->type) || client->job.result == SQLITE_DONE) && quorate_may_seal(client->file) &&
	       !quorate_is_loading(client->db);
}

static void run(struct client *client)
{
	sqlite3 *db = client->db;
	struct job *job = &client->job;
	PRE(quorate_running == NULL);
	quorate_move(client, RUNNING);
	quorate_watch_progress(client);
	client->transaction.deletes_database = client->transaction.deletes_database && sqlite3_txn_state(db, "main") == SQLITE_TXN_WRITE;
	client->memory.stack = (uintptr_t)__builtin_frame_address(0);
	if (client->has_lock && client->is_on_disk) {
		int64_t dirty = quorate_least(MOST_DIRTY * (int64_t)client->patches->disk.kept_log, quorate_memory_left() / DIRTY_FRACTION);
		quorate_set_spill(db, dirty < PAGED_SIZE ? 1 : (int)(dirty / PAGED_SIZE));
	}
	quorate_running = client;
	job->result = job->run(&client->gateway->work);
	job->write = !client->has_lock ? HAD_NO_LOCK : may_seal(client) ? MAY_SEAL : HAD_LOCK;
	quorate_review_deletion(client);
	quorate_running = NULL;
	quorate_memory_give_back(client);
	if (job->write == HAD_LOCK) {
		quorate_make_entry(client);
	}
	quorate_memory_give_back(client);
	sqlite3_progress_handler(db, 0, NULL, NULL);
}

static void conclude(struct client *client)
{
	if (client->has_lock) {
		quorate_conclude_write(client);
	} else {
		quorate_threads_finish(client);
	}
}

static void hand_back(struct client *client)
{
	struct gateway *gateway = client->gateway;
	struct exec *exec = gateway->leader->exec;
	quorate_move(client, DISPATCHED);
	/* dqlite applies a commit that it proposes itself through this connection. */
	if (client->has_lock) {
		gateway->leader->db->active_leader = gateway->leader;
	}
	if (client->request.error.kind == VERDICT) {
		exec->status = RAFT_ERROR;
		/* With this result, dqlite takes the status as it is. */
		client->job.result = exec->stmt != NULL && quorate_is_query(gateway->req->type) ? SQLITE_DONE : RAFT_OK;
		/* The connection may remember a schema that is lost. */
		if (client->job.write != HAD_NO_LOCK) {
			quorate_withdraw_answers(client);
			conn__on_leadership_lost(CONTAINER_OF(gateway, struct conn, gateway));
		}
	} else {
		/* No answer leaves before all that it could have seen is applied. */
		POST(client->job.is_early || (client->job.awaited <= client->writers->applied && quorate_may_answer(client)));
	}
	quorate_send_unsent(client);
	gateway->work.cb(&gateway->work, client->job.result);
}

/* SQLite waits only before it begins a transaction, so a statement that needs a thread for that has done nothing. */
static void run_on_loop(struct client *client)
{
	run(client);
	if (!client->job.needs_thread) {
		return conclude(client);
	}
	sqlite3_reset(client->statement);
	client->gateway->req->buffer->offset = client->gateway->req->body_offset;
	client->gateway->leader->exec->status = RAFT_OK;
	quorate_threads_run(client);
}

/* Makes the job, and reports whether it is one for the loop. `exec` has no statement while that is prepared. */
static bool plan(struct client *client, struct exec *exec)
{
	struct job *job = &client->job;
	PRE(!job->has_entry && job->unsent == NULL);
	*job = (struct job){ .run = client->gateway->work.work };
	sqlite3_stmt *statement = client->statement = exec->stmt;
	bool begins = !sqlite3_stmt_busy(statement);
	if (begins && !client->has_lock && !sqlite3_stmt_readonly(statement)) {
		/* In a transaction it waits all the same, since a snapshot from before the owner's commit allows no later write. */
		job->need = !quorate_has_nothing_to_do(statement) ? NEEDS_LOCK
			    : sqlite3_get_autocommit(client->db)  ? NEEDS_NO_LOCK
								  : PREFERS_LOCK;
	}
	if (client->has_lock) {
		exec->leader->db->active_leader = NULL;
	}
	if (begins) {
		quorate_memory_expect(client, statement == NULL ? exec->sql : sqlite3_sql(statement));
		client->memory.database_size = (int64_t)VfsDatabaseSize(client->db, 0);
	}
	/* Spooling may take long, and nobody should wait for that. */
	client->request.has_made_way = job->need != NEEDS_NO_LOCK && client->parking.first != NULL && !client->request.has_made_way;
	if (client->request.has_made_way) {
		*job = (struct job){ .run = quorate_run_before_lock };
		return false;
	}
	if (statement == NULL) {
		return false;
	}
	bool is_brief = (quorate_is_brief(client, sqlite3_sql(statement)) || quorate_are_pages_brief(client)) &&
			(job->need == NEEDS_NO_LOCK || quorate_is_lock_free(client->writers));
	job->run = !is_brief && quorate_may_pipeline(client) ? quorate_run_pipeline : quorate_run_step;
	return is_brief;
}

static bool has_read(const struct client *client)
{
	return sqlite3_txn_state(client->db, "main") == SQLITE_TXN_READ && !sqlite3_get_autocommit(client->db) &&
	       !quorate_has_parked_snapshot(client);
}

int quorate_submit(struct gateway *gateway, raft_io_async_work_cb done)
{
	struct client *client = quorate_client_of(gateway);
	if (client == NULL) {
		return gateway->raft->io->async_work(gateway->raft->io, &gateway->work, done);
	}
	PRE(client->shared.state == DISPATCHED);
	if (!quorate_threads_expect(client->patches)) {
		return RAFT_IOERR;
	}
	gateway->work.cb = done;
	bool is_brief = plan(client, gateway->work.data);
	if (client->job.need != NEEDS_NO_LOCK && !quorate_ask_for_lock(client, has_read(client))) {
		return RAFT_OK;
	}
	if (is_brief) {
		run_on_loop(client);
	} else {
		quorate_threads_run(client);
	}
	return RAFT_OK;
}

const struct job_steps quorate_job_steps = { .run = run, .conclude = conclude, .propose = quorate_propose, .hand_back = hand_back };
