/* Keeps the bytes of a commit off the loop. engine/changes/large-commits.change calls this.
 *
 * The thread of the statement makes the entry for a commit that shares none. Before a node applies a large entry, it copies the pages to
 * their places, in slices, and raft asks again until that is done. The WAL then only takes them over. */
#include "chores.h"
#include "node.h"
#include "raft/raft.h"
#include "requests/requests.h"
#include "storage/storage.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "src/command.h"
#include "src/db.h"
#include "src/raft/log.h"
#include "src/raft/replication.h"
#include "src/vfs.h"

/* The connection goes on with the index that it has made, so the entry has the very same frames. */
static int encode_spill(const struct db *db, struct spill *spill, struct raft_buffer *entry)
{
	struct command_frames head = { .filename = db->filename,
				       .is_commit = 1,
				       .frames = { .n_pages = spill->count, .page_size = PAGED_SIZE } };
	uint64_t *numbers = quorate_begin_entry(&head, entry);
	for (uint32_t i = 0; numbers != NULL && i < spill->count; i++) {
		numbers[i] = ByteFlipLe64(spill->frames[i].number);
	}
	return numbers == NULL ? ENOMEM : quorate_spill_read(spill, 0, spill->count, (char *)(numbers + spill->count));
}

/* The loop must not see the connection as polled before the entry is in the log: it would take another leader's entry for this one. */
void quorate_make_entry(struct client *client)
{
	struct vfsTransaction commit = { 0 };
	struct spill *spill = quorate_take_spill(client->file);
	if (spill == NULL &&
	    (quorate_is_loading(client->db) || quorate_take_pages(client->db, &commit) != SQLITE_OK || commit.n_pages == 0)) {
		return;
	}
	client->job.has_entry = true;
	const struct page_writes *given = &client->transaction.pages;
	if (spill != NULL && spill->goes_in_parts) {
		spill->has_id = given->state == ALL_OF_THEM;
		spill->id = given->id;
		client->job.spill = spill;
		return;
	}
	const struct db *db = client->gateway->leader->db;
	uint64_t size = (uint64_t)(spill != NULL ? spill->count : commit.n_pages) * db->config->vfs.page_size;
	int error = spill != NULL ? encode_spill(db, spill, &client->job.entry) : 0;
	if (spill == NULL && quorate_has_addresses(size)) {
		quorate_encode_entry(db, &commit, &client->job.entry);
	}
	quorate_spill_free(spill);
	quorate_free_pages(&commit);
	quorate_add_ids(&client->job.entry, &given->id, given->state == ALL_OF_THEM);
	quorate_memory_give_back(client);
	if (client->job.entry.base == NULL || !quorate_claim_for_commit(client, size)) {
		quorate_fail(client, VERDICT, OVER_LIMIT, "out of memory: " LACKS_MEMORY);
	} else if (error != 0) {
		quorate_fail(client, VERDICT, OVER_LIMIT, UNREADABLE_SPILL);
	}
}

bool quorate_take_entry(sqlite3 *connection, struct raft_buffer *entry)
{
	struct client *client = sqlite3_get_clientdata(connection, CLIENT_DATA);
	if (client == NULL || !client->job.has_entry) {
		return quorate_is_loading(connection) && quorate_take_load(connection, entry);
	}
	/* What SQLite has written takes the place of a load. */
	if (quorate_is_loading(connection)) {
		quorate_drop_load(connection);
	}
	client->job.has_entry = false;
	*entry = client->job.entry;
	quorate_mark_polled(connection);
	return true;
}

/* Returns the pages for the parts of the commit that was taken last, or NULL. */
static struct spill *take_parts(sqlite3 *connection)
{
	struct client *client = sqlite3_get_clientdata(connection, CLIENT_DATA);
	struct spill *spill = client->job.spill;
	client->job.spill = NULL;
	return spill;
}

int quorate_propose_entry(struct exec *request, struct raft_buffer *entry, raft_apply_cb done)
{
	struct spill *spill = take_parts(request->leader->conn);
	if (spill == NULL) {
		return entry->base == NULL ? RAFT_NOMEM : raft_apply(request->leader->raft, &request->apply, entry, 1, done);
	}
	VfsAbort(request->leader->conn);
	return quorate_send_parts(request, spill, done);
}

/* SQLite commits some statements that fail or are reset: one with OR FAIL, and one whose rows nobody has asked for. */
void quorate_discard_commit(sqlite3 *connection)
{
	struct vfsTransaction commit = { 0 };
	struct raft_buffer entry;
	if (quorate_take_entry(connection, &entry)) {
		raft_free(entry.base);
		quorate_spill_free(take_parts(connection));
		VfsAbort(connection);
	} else if (VfsPoll(connection, &commit) == SQLITE_OK && commit.n_pages > 0) {
		quorate_free_pages(&commit);
		VfsAbort(connection);
	}
}

/* The pages of the entry that raft applies next. */
struct staging {
	raft_index index;
	const void *entry;
	/* In the entry, they lie side by side. */
	const char *source;
	unsigned page_size;
	uint32_t count, copied;
	bool has_failed;
	struct page_table *table;
	void **pages;
	uint32_t (*sums)[2];
};

void quorate_commits_end(struct patches *patches)
{
	struct staging *staging = patches->staging;
	if (staging != NULL) {
		for (uint32_t i = 0; i < staging->copied; i++) {
			quorate_page_free(staging->table, staging->pages[i]);
		}
		quorate_table_close(staging->table);
		free(staging->pages);
		free(staging->sums);
		free(staging);
		patches->staging = NULL;
	}
}

/* Returns the staging unless its entry has been applied, or has given way to a snapshot. */
static struct staging *current_staging(struct patches *patches)
{
	const struct raft *raft = &patches->node->raft;
	struct staging *staging = patches->staging;
	bool is_next = staging != NULL && patches->node->running && staging->index == raft->last_applied + 1;
	const struct raft_entry *entry = is_next ? logGet(raft->log, staging->index) : NULL;
	if (entry == NULL || entry->buf.base != staging->entry || (staging->copied > 0 && staging->pages[0] == NULL)) {
		quorate_commits_end(patches);
	}
	return patches->staging;
}

static bool is_pending(const struct staging *staging)
{
	return staging != NULL && !staging->has_failed && staging->copied < staging->count;
}

static bool copy_pages(void *context, uint64_t until)
{
	struct patches *patches = context;
	struct raft *raft = &patches->node->raft;
	struct staging *staging = current_staging(patches);
	while (is_pending(staging) && uv_hrtime() < until) {
		void *page = quorate_page_new(staging->table, staging->page_size);
		if (!(staging->has_failed = page == NULL)) {
			memcpy(page, staging->source + (size_t)staging->copied * staging->page_size, staging->page_size);
			quorate_sum_page(page, staging->page_size, staging->sums[staging->copied]);
			staging->pages[staging->copied++] = page;
		}
	}
	if (staging != NULL && !is_pending(staging) && IN(raft->state, RAFT_LEADER, RAFT_FOLLOWER)) {
		/* If this fails, so does the next try, whose caller deals with it: a leader's tick, or a follower's next message. */
		replicationApply(raft);
		quorate_announce_applied(patches);
	}
	return patches->is_staging = is_pending(current_staging(patches));
}

bool quorate_stage(struct db *db, struct vfsTransaction *commit, unsigned page_size)
{
	struct patches *patches = db->config->vfs.patches;
	struct staging *staging = patches == NULL ? NULL : current_staging(patches);
	if (staging != NULL && staging->copied == staging->count) {
		commit->pages = staging->pages;
		commit->sums = staging->sums;
	}
	if (staging != NULL) {
		return !is_pending(staging);
	}
	if (patches == NULL || page_size != db->config->vfs.page_size || (uint64_t)commit->n_pages * page_size <= LARGE_WORK ||
	    (staging = patches->staging = calloc(1, sizeof *staging)) == NULL) {
		return true;
	}
	staging->index = patches->node->raft.last_applied + 1;
	staging->entry = logGet(patches->node->raft.log, staging->index)->buf.base;
	staging->source = commit->pages[0];
	staging->page_size = page_size;
	staging->count = commit->n_pages;
	staging->table = quorate_table_open(patches, "");
	staging->pages = malloc(staging->count * sizeof *staging->pages);
	staging->sums = malloc(staging->count * sizeof *staging->sums);
	patches->is_staging = patches->is_staging || quorate_begin_slices(patches, copy_pages, patches);
	staging->has_failed = staging->table == NULL && patches->arena != NULL;
	staging->has_failed |= staging->pages == NULL || staging->sums == NULL || !patches->is_staging;
	return staging->has_failed;
}
