/* Decides whether a commit may have its size, and encodes its entry. */
#include "node.h"
#include "requests/requests.h"

#include <string.h>

#include "src/command.h"
#include "src/db.h"

bool quorate_may_commit(unsigned count, unsigned page_size)
{
	bool fits = count * (page_size + (uint64_t)sizeof(uint64_t)) <= LARGEST_ENTRY;
	if (!fits && quorate_running != NULL) {
		quorate_explain(quorate_running, OVER_LIMIT, OVER_LIMIT, "a transaction may change 2 GiB of pages; split this one");
	}
	return fits;
}

/* A small commit claims its entry, raft's copy of that, and its pages. A large one claims the last two when its frames are freed. */
static bool claim_entry(struct client *client, uint32_t pages, int64_t size)
{
	int64_t *claim = &client->memory.for_commit, page_size = client->gateway->config->vfs.page_size;
	bool adds_data = pages * page_size > client->memory.database_size && !client->transaction.deletes;
	return size > LARGE_WORK ? quorate_await_claim(client, claim, LARGE_COMMIT, size)
				 : quorate_await_claim(client, claim, adds_data ? MORE_DATA : LIGHT_WORK, 3 * (size + page_size));
}

bool quorate_may_end_commit(uint32_t pages, int64_t changed_bytes)
{
	struct client *client = quorate_running;
	if (client != NULL && !quorate_quorum_takes(client, changed_bytes)) {
		return false;
	}
	if (client != NULL && !claim_entry(client, pages, changed_bytes)) {
		quorate_explain(client, OVER_LIMIT, OVER_LIMIT, "out of memory: %s", changed_bytes > LARGE_WORK ? LACKS_MEMORY : CROWDED);
		return false;
	}
	return client == NULL || quorate_quota_admits(client, pages, false);
}

struct patches *quorate_spilling_node(void)
{
	struct client *client = quorate_running;
	return client != NULL && client->is_on_disk && client->gateway->config->vfs.page_size == PAGED_SIZE ? client->patches : NULL;
}

/* A transaction that has grown by a whole quota would only fill the disk until its commit is refused. */
bool quorate_may_spill_page(uint32_t number)
{
	struct client *client = quorate_running;
	struct quota *quota = &client->patches->quota;
	pthread_mutex_lock(&quota->lock);
	bool is_within = (uint64_t)number * PAGED_SIZE <= (uint64_t)client->memory.database_size + quota->limit;
	pthread_mutex_unlock(&quota->lock);
	return is_within || quorate_quota_admits(client, number, false);
}

int quorate_end_spill(struct spill *spill, uint32_t pages)
{
	/* A rollback to a savepoint may have left few frames, and even the one page that stands for a deleted database. */
	spill->goes_in_parts = spill->count > MOST_UNSPILLED && spill->patches->parts.are_wanted;
	bool may_end = spill->goes_in_parts ? quorate_quota_admits(quorate_running, pages, false)
					    : quorate_may_commit(spill->count, PAGED_SIZE) &&
						      quorate_may_end_commit(pages, (int64_t)spill->count * PAGED_SIZE);
	spill->database_size = may_end ? pages : 0;
	return may_end ? SQLITE_OK : OVER_LIMIT;
}

void quorate_free_pages(struct vfsTransaction *commit)
{
	for (uint32_t i = 0; i < commit->n_pages; i++) {
		sqlite3_free(commit->pages[i]);
	}
	sqlite3_free(commit->pages);
	sqlite3_free(commit->page_numbers);
}

void quorate_encode_entry(const struct db *db, const struct vfsTransaction *commit, struct raft_buffer *entry)
{
	struct command_frames command = { .filename = db->filename, .is_commit = 1 };
	command.frames.n_pages = commit->n_pages;
	command.frames.page_size = (uint16_t)db->config->vfs.page_size;
	command.frames.page_numbers = commit->page_numbers;
	command.frames.pages = commit->pages;
	if (command__encode(COMMAND_FRAMES, &command, entry) != 0) {
		entry->base = NULL;
	}
}

/* An entry without pages ends with a word that begins with their count (frames__encode in dqlite's command.c). */
uint64_t *quorate_begin_entry(const struct command_frames *head, struct raft_buffer *entry)
{
	struct command_frames empty = *head;
	struct raft_buffer start = { 0 };
	empty.frames.n_pages = 0;
	size_t size = head->frames.n_pages * (sizeof(uint64_t) + head->frames.page_size);
	bool fits = quorate_has_addresses(size) && command__encode(COMMAND_FRAMES, &empty, &start) == 0;
	*entry = (struct raft_buffer){ fits ? raft_realloc(start.base, start.len + size) : NULL, start.len + size };
	if (entry->base == NULL) {
		raft_free(start.base);
		return NULL;
	}
	uint64_t *numbers = (void *)((char *)entry->base + start.len);
	uint32__encode(&head->frames.n_pages, &(char *){ (char *)(numbers - 1) });
	return numbers;
}

/* Raft copies an entry to write it, and gives up if it cannot. It still has that copy while the pages are applied. */
bool quorate_claim_for_commit(struct client *client, uint64_t size)
{
	int64_t *claim = &client->memory.for_commit;
	if (size <= LARGE_WORK) {
		return *claim > 0 || quorate_claim(claim, LIGHT_WORK, 2 * (int64_t)size);
	}
	if (!quorate_is_on_loop(client) && !quorate_claim(claim, LARGE_COMMIT, 2 * (int64_t)size)) {
		quorate_memory_free_cache(client);
	}
	/* The copy is padded, and the loop allocates other blocks before it. */
	bool fits = quorate_await_claim(client, claim, LARGE_COMMIT, 2 * (int64_t)size) &&
		    quorate_has_addresses(size + size / 256 + LARGE_WORK);
	quorate_set_claim(claim, fits ? *claim : 0);
	return fits;
}

char *quorate_time_in(const struct raft_buffer *entry)
{
	char *bytes = entry->base;
	if (entry->len < 24 || bytes[0] != 1 || bytes[1] != COMMAND_FRAMES) {
		return NULL;
	}
	size_t offset = 8 + (strnlen(bytes + 8, entry->len - 8) / 8 + 1) * 8;
	return offset + 8 <= entry->len ? bytes + offset : NULL;
}
