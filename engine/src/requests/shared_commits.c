/* Makes one entry of the log of the commits that were made while the last one was replicated, and holds back each answer until all that
 * it may have seen is applied: see WRITERS.md. */
#include "node.h"
#include "requests/requests.h"
#include "requests/writers.h"
#include "storage/storage.h"

#include <stdlib.h>

#include "src/db.h"

static void fail(struct client *client, int status, bool is_proposed)
{
	quorate_fail_lost_commit(client, status, is_proposed);
	quorate_threads_finish(client);
}

void quorate_conclude_write(struct client *client)
{
	struct job *job = &client->job;
	struct writers *writers = client->writers;
	bool goes_on = sqlite3_txn_state(client->db, NULL) == SQLITE_TXN_WRITE || sqlite3_stmt_busy(client->statement) ||
		       quorate_is_loading(client->db);
	/* A program may act on an error, such as that of a constraint, without a commit. */
	job->is_early = quorate_may_answer_early(client) && client->gateway->leader->exec->status == RAFT_OK &&
			IN(job->result, SQLITE_OK, SQLITE_DONE) && client->request.error.kind <= EXPLANATION;
	quorate_enter(writers);
	PRE(writers->owner == client->gateway->leader);
	int loss = writers->loss;
	if (job->write == MAY_SEAL) {
		/* No other writer builds on a statement that has failed. */
		PRE(writers->owner->exec->status == RAFT_OK);
		job->write = loss == 0 && quorate_seal(client->file) ? HAS_SEALED : HAD_LOCK;
	}
	if (job->write == HAS_SEALED) {
		quorate_seal_written(client);
	}
	if (job->write == HAS_SEALED && client->transaction.pages.state == ALL_OF_THEM) {
		PRE(writers->id_count < MOST_SEALED_IDS);
		writers->ids[writers->id_count++] = client->transaction.pages.id;
	}
	job->awaited = writers->made += job->write == HAS_SEALED;
	/* With any other commit, the statement keeps the lock until dqlite has replicated or discarded that. */
	if (!goes_on && !quorate_has_wal_lock(client->file)) {
		quorate_release_lock(client);
	}
	if (loss != 0) {
		fail(client, loss, false);
	} else if (job->awaited == writers->applied || job->is_early) {
		quorate_threads_finish(client);
	} else {
		quorate_move(client, AWAITS_COMMIT);
		quorate_push(&writers->held, client);
		if (writers->proposed == writers->applied) {
			quorate_threads_call_loop(client);
		}
	}
	quorate_admit_next(writers);
	quorate_leave(writers);
}

/* Gives up all commits that are not applied, and all that is built on them or waits for them. */
static void lose(struct writers *writers, int status)
{
	PRE(status != RAFT_OK);
	quorate_enter(writers);
	while (writers->held.first != NULL) {
		struct client *client = quorate_pop(&writers->held);
		fail(client, status, client->job.write == HAS_SEALED && client->job.awaited <= writers->proposed);
	}
	while (writers->waiting.first != NULL) {
		fail(quorate_pop(&writers->waiting), status, false);
	}
	writers->patches->commit_totals.lost += writers->loss != 0 ? 0 : writers->made - writers->applied;
	quorate_lose_ahead(writers->pages);
	writers->id_count = 0;
	writers->proposed = writers->applied;
	if (writers->owner != NULL) {
		writers->loss = status;
	} else {
		writers->made = writers->applied;
	}
	quorate_leave(writers);
}

void quorate_lose_leadership(struct raft *raft)
{
	if (raft->patches != NULL) {
		queue *item;
		QUEUE_FOREACH (item, &raft->patches->writers) {
			lose(QUEUE_DATA(item, struct writers, link), RAFT_LEADERSHIPLOST);
		}
		raft->patches->waiters.is_due = !queue_empty(&raft->patches->writers);
		quorate_wake_waiters(raft->patches);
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
	struct client *owner = NULL;
	quorate_enter(writers);
	uint64_t count = writers->proposed - writers->applied;
	writers->applied = writers->proposed;
	while (writers->held.first != NULL && writers->held.first->job.awaited <= writers->applied) {
		struct client *client = quorate_pop(&writers->held);
		if (client->job.write == HAS_SEALED) {
			client->request.earlier = SOME_COMMITTED;
			client->request.shared = count > 1 ? entry->index << 16 | count : client->request.shared;
			if (client->has_pages) {
				client->request.shared = entry->index << 16 | (writers->applied - client->job.awaited);
			}
			if (client->job.awaited == writers->applied) {
				quorate_note_own_commit(client);
			}
		}
		quorate_move(client, FINISHED);
		if (client->has_lock) {
			owner = client;
		} else {
			quorate_push(&answered, client);
		}
	}
	quorate_admit_next(writers);
	quorate_leave(writers);
	patches->commit_totals.commits += count;
	patches->commit_totals.entries++;
	quorate_propose(writers);
	quorate_wake_waiters(patches);
	/* The whole queue waits for the next request of the owner. The last of these may free `writers`. */
	if (owner != NULL) {
		quorate_threads_hand_back(owner);
	}
	while (answered.first != NULL) {
		quorate_threads_hand_back(quorate_pop(&answered));
	}
}

void quorate_propose(struct writers *writers)
{
	struct raft *raft = &writers->patches->node->raft;
	struct vfsTransaction commit = { 0 };
	uint64_t ids[MOST_SEALED_IDS];
	unsigned id_count = 0;
	quorate_enter(writers);
	bool has_work = writers->made > writers->applied && writers->proposed == writers->applied && writers->loss == 0;
	/* Raft would refuse the entry, so none of these commits can reach the log. */
	bool is_refused = raft->state != RAFT_LEADER || raft->transfer != NULL;
	bool is_gathered = has_work && !is_refused && quorate_gather(writers->pages, &commit);
	if (is_gathered) {
		writers->proposed = writers->made;
		writers->proposed_at = quorate_now();
		quorate_propose_written(writers);
		for (; id_count < writers->id_count; id_count++) {
			ids[id_count] = writers->ids[id_count];
		}
		writers->id_count = 0;
	}
	quorate_leave(writers);
	struct raft_buffer entry = { 0 };
	if (is_gathered) {
		quorate_encode_entry(writers->db, &commit, &entry);
		quorate_add_ids(&entry, ids, id_count);
	}
	free(commit.page_numbers);
	free(commit.pages);
	int code = is_refused ? RAFT_NOTLEADER : entry.base == NULL ? RAFT_NOMEM : raft_apply(raft, &writers->entry, &entry, 1, on_applied);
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
	PRE(writers->entry.index == writers->patches->node->raft.last_applied + 1);
	/* Nobody but the loop can take a lock that is free. */
	bool is_idle = quorate_lock_age(writers, NULL) == SESSION_HAS_NONE;
	*code = quorate_apply_ahead(db->vfs, writers->pages, is_idle) ? RAFT_OK : RAFT_NOMEM;
	if (*code == RAFT_OK) {
		quorate_publish_shared(writers);
	}
	return true;
}

void quorate_note_own_entry(struct leader *leader)
{
	struct client *client = leader->client;
	if (client != NULL) {
		client->request.earlier = SOME_COMMITTED;
		client->request.shared = client->has_pages ? leader->exec->apply.index << 16 : client->request.shared;
		quorate_note_own_commit(client);
		/* It may have deleted its database. */
		client->patches->quota.counted_term = 0;
		client->patches->commit_totals.commits++;
		client->patches->commit_totals.entries++;
		quorate_wake_waiters(client->patches);
	}
}
