/* Makes one entry of the log of the commits that were made while the last one was replicated, and holds back each answer until all that
 * it may have seen is applied: see WRITERS.md. */
#include "node.h"
#include "requests/requests.h"
#include "requests/writers.h"
#include "storage/storage.h"

#include <stdlib.h>
#include <time.h>

#include "src/db.h"
#include "src/lib/assert.h"
#include "src/protocol.h"

/* The microseconds between two looks of a statement that waits on its thread. */
#define PAUSE 200

/* The failure of a statement of which nothing has reached the log. */
static int as_not_applied(const struct client *client)
{
	return client->writer.has_committed ? RAFT_LEADERSHIPLOST : RAFT_NOTLEADER;
}

void quorate_conclude_write(struct client *client, bool is_taken_here)
{
	struct writer *writer = &client->writer;
	struct writers *writers = writer->writers;
	bool goes_on = sqlite3_txn_state(client->db, NULL) == SQLITE_TXN_WRITE || sqlite3_stmt_busy(client->statement) ||
		       quorate_is_loading(client->db);
	pthread_mutex_lock(&writers->lock);
	bool is_lost = writers->is_lost;
	writer->has_commit = writer->may_share && !is_lost && quorate_seal(writer->file);
	writer->has_seen = true;
	writer->awaited = writers->made += writer->has_commit;
	/* With any other commit, the statement keeps the lock until dqlite has replicated or discarded that. */
	if (!goes_on && !quorate_has_wal_lock(writer->file)) {
		quorate_release_lock(client);
	}
	if (is_lost || writer->awaited == writers->applied) {
		quorate_finish_writer(client, is_lost ? as_not_applied(client) : 0);
	} else {
		writer->place = WRITER_HELD;
		quorate_push(&writers->held, client);
		if (writers->proposed == writers->applied) {
			quorate_threads_call_loop(writers);
		}
	}
	quorate_admit_next(writers, is_taken_here);
	pthread_mutex_unlock(&writers->lock);
}

bool quorate_may_answer(struct client *client)
{
	struct writers *writers = client->writer.writers;
	if (!client->has_lock) {
		return true;
	}
	pthread_mutex_lock(&writers->lock);
	bool is_applied = writers->made == writers->applied;
	pthread_mutex_unlock(&writers->lock);
	return is_applied;
}

bool quorate_await_commits(struct client *client)
{
	while (!quorate_may_answer(client)) {
		if (client->writer.writers->is_lost || quorate_must_stop(client)) {
			return false;
		}
		nanosleep(&(struct timespec){ .tv_nsec = PAUSE * 1000L }, NULL);
	}
	return true;
}

/* Gives up all commits that are not applied, and all that is built on them or waits for them. Those that raft has fail with `status`. */
static void lose(struct writers *writers, int status)
{
	pthread_mutex_lock(&writers->lock);
	while (writers->held.first != NULL) {
		struct client *client = quorate_pop(&writers->held);
		bool is_proposed = client->writer.has_commit && client->writer.awaited <= writers->proposed;
		quorate_finish_writer(client, is_proposed ? status : as_not_applied(client));
	}
	while (writers->waiting.first != NULL) {
		struct client *client = quorate_pop(&writers->waiting);
		quorate_finish_writer(client, as_not_applied(client));
	}
	writers->patches->commit_totals.lost += writers->is_lost ? 0 : writers->made - writers->applied;
	quorate_lose_ahead(writers->pages);
	writers->proposed = writers->applied;
	writers->is_lost = writers->owner != NULL;
	writers->made = writers->is_lost ? writers->made : writers->applied;
	pthread_mutex_unlock(&writers->lock);
}

void quorate_lose_leadership(struct raft *raft)
{
	if (raft->patches != NULL) {
		queue *item;
		QUEUE_FOREACH (item, &raft->patches->writers) {
			lose(QUEUE_DATA(item, struct writers, link), RAFT_LEADERSHIPLOST);
		}
	}
}

static void on_applied(struct raft_apply *entry, int status)
{
	struct writers *writers = CONTAINER_OF(entry, struct writers, entry);
	struct patches *patches = writers->patches;
	if (status != RAFT_OK) {
		return lose(writers, status);
	}
	writers->db->read_index = entry->index;
	quorate_watch_commit(&patches->node->raft, entry);
	struct clients answered = { 0 };
	pthread_mutex_lock(&writers->lock);
	uint64_t count = writers->proposed - writers->applied;
	writers->applied = writers->proposed;
	while (writers->held.first != NULL && writers->held.first->writer.awaited <= writers->applied) {
		struct client *client = quorate_pop(&writers->held);
		client->writer.place = WRITER_ELSEWHERE;
		client->writer.has_committed |= client->writer.has_commit;
		if (client->writer.has_commit && client->writer.awaited == writers->applied) {
			quorate_note_own_commit(client);
		}
		if (client->writer.has_commit && count > 1) {
			client->writer.shared = entry->index << 16 | count;
		}
		quorate_push(&answered, client);
	}
	quorate_admit_next(writers, false);
	pthread_mutex_unlock(&writers->lock);
	patches->commit_totals.commits += count;
	patches->commit_totals.entries++;
	quorate_propose(writers);
	/* The last of these may free `writers`. */
	while (answered.first != NULL) {
		quorate_threads_resume(quorate_pop(&answered));
	}
}

void quorate_propose(struct writers *writers)
{
	struct raft *raft = &writers->patches->node->raft;
	struct vfsTransaction commit = { 0 };
	pthread_mutex_lock(&writers->lock);
	bool has_work = writers->made > writers->applied && writers->proposed == writers->applied && !writers->is_lost;
	/* Raft would refuse the entry, so none of these commits can reach the log. */
	bool is_refused = raft->state != RAFT_LEADER || raft->transfer != NULL;
	bool is_gathered = has_work && !is_refused && quorate_gather(writers->pages, &commit);
	if (is_gathered) {
		writers->proposed = writers->made;
		writers->proposed_at = quorate_now();
	}
	pthread_mutex_unlock(&writers->lock);
	struct raft_buffer entry = { 0 };
	if (is_gathered) {
		quorate_encode_entry(writers->db, &commit, &entry);
	}
	free(commit.page_numbers);
	free(commit.pages);
	int code = entry.base == NULL ? RAFT_NOMEM : raft_apply(raft, &writers->entry, &entry, 1, on_applied);
	if (has_work && code != RAFT_OK) {
		raft_free(entry.base);
		lose(writers, code);
	}
}

bool quorate_apply_shared(struct db *db, int *code)
{
	struct writers *writers = db->writers;
	/* Only the loop changes these. */
	if (writers == NULL || writers->proposed == writers->applied) {
		return false;
	}
	/* A writer begins only after all entries of earlier leaders are applied, and no other entry is proposed beside this one. */
	dqlite_assert(writers->entry.index == writers->patches->node->raft.last_applied + 1);
	/* Nobody but the loop can take a lock that is free. */
	bool is_idle = quorate_lock_age(writers, NULL) == SESSION_HAS_NONE;
	*code = quorate_apply_ahead(db->vfs, writers->pages, is_idle) ? RAFT_OK : RAFT_NOMEM;
	return true;
}

void quorate_note_own_entry(struct leader *leader)
{
	struct client *client = sqlite3_get_clientdata(leader->conn, CLIENT_DATA);
	if (client != NULL) {
		client->writer.has_committed = true;
		quorate_note_own_commit(client);
		client->patches->commit_totals.commits++;
		client->patches->commit_totals.entries++;
	}
}

/* In place of the work of a statement. With this result, dqlite takes the status of the request as it is. */
static int leave_status(struct raft_io_async_work *work)
{
	const struct exec *exec = work->data;
	const struct gateway *gateway = exec->data;
	return exec->stmt != NULL && IN(gateway->req->type, DQLITE_REQUEST_QUERY, DQLITE_REQUEST_QUERY_SQL) ? SQLITE_DONE : RAFT_OK;
}

void quorate_resume_writer(struct client *client)
{
	struct gateway *gateway = client->gateway;
	int failure = client->writer.failure;
	/* dqlite applies a commit that it proposes itself through this connection. */
	if (client->has_lock) {
		gateway->leader->db->active_leader = gateway->leader;
	}
	if (failure == 0) {
		return;
	}
	client->writer.failure = 0;
	gateway->leader->exec->status = failure;
	gateway->work.work = leave_status;
	client->run(client->work);
	/* The connection may remember a schema that is lost. */
	if (client->writer.has_seen) {
		quorate_withdraw_answers(client, failure == RAFT_NOTLEADER);
		conn__on_leadership_lost(CONTAINER_OF(gateway, struct conn, gateway));
	}
}
