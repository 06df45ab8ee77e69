/* Tells readers where the pages of each database are (shared.h). engine/changes/shared-pages.change calls this from dqlite's file
 * system, on the loop.
 *
 * The node never waits for a reader. One that meets a page which is newer than its snapshot has to ask the node. */
#include "node.h"
#include "readers/readers.h"

#include <stdlib.h>
#include <string.h>

struct page_table {
	struct arena *arena;
	/* NULL while readers cannot find the database. */
	struct shared_database *database;
	const char *name;
	bool is_on_disk;
	/* No later page has a slot. */
	uint32_t last_page;
	/* What readers get for quorate_blank_page, or 0. */
	uint32_t blank;
	_Atomic uint64_t version;
	struct patches *patches;
	/* No later entry has changed the database. */
	_Atomic uint64_t changed;
	/* The last commit of each leaf. */
	uint32_t *newest;
	size_t leaf_count;
};

_Alignas(uint64_t) char quorate_blank_page[PAGED_SIZE];

struct page_table *quorate_table_open(struct patches *patches, const char *name)
{
	struct page_table *table = patches == NULL || patches->arena == NULL ? NULL : malloc(sizeof *table);
	if (table != NULL) {
		*table = (struct page_table){ .arena = quorate_arena_use(patches->arena),
					      .name = name,
					      .is_on_disk = patches->disk.is_used,
					      .patches = patches,
					      .changed = patches->node->raft.last_applied };
	}
	return table;
}

void *quorate_page_new(struct page_table *table, size_t size)
{
	void *page = table == NULL || size != SLOT_SIZE ? NULL : quorate_arena_take(table->arena);
	return page != NULL ? page : sqlite3_malloc64(size);
}

void *quorate_page_copy(struct page_table *table, void *page, size_t size)
{
	if (quorate_is_place(page)) {
		quorate_keep_place(page);
		return page;
	}
	/* In memory, a snapshot that is installed is written into the old pages. */
	if (page == quorate_blank_page && quorate_table_is_on_disk(table)) {
		return page;
	}
	void *copy = quorate_page_new(table, size);
	return copy == NULL ? NULL : memcpy(copy, page, size);
}

bool quorate_table_is_on_disk(const struct page_table *table)
{
	return table != NULL && table->is_on_disk;
}

void quorate_page_free(struct page_table *table, void *page)
{
	if (quorate_is_place(page)) {
		return quorate_free_place(page);
	}
	uint32_t slot = table == NULL ? 0 : quorate_arena_slot_of(table->arena, page);
	if (slot != 0) {
		quorate_arena_give_back(table->arena, slot);
	} else if (page != quorate_blank_page) {
		sqlite3_free(page);
	}
}

static struct shared_node *node_of(struct page_table *table)
{
	return quorate_arena_at(table->arena, 0);
}

uint64_t quorate_table_version(const struct page_table *table)
{
	return table == NULL ? 0 : table->version;
}

void quorate_table_lock(struct page_table *table)
{
	if (table != NULL) {
		table->version = 0;
		node_of(table)->sequence++;
		atomic_thread_fence(memory_order_release);
	}
}

void quorate_table_unlock(struct page_table *table)
{
	if (table != NULL) {
		node_of(table)->sequence++;
		table->version = table->database == NULL ? 0 : table->database->token + table->database->commit;
	}
}

/* Returns the slot that `place` names, which is a new one with zeros if it named none. Returns NULL if there is no memory. */
static void *follow(struct page_table *table, uint32_t *place)
{
	if (*place != 0) {
		return quorate_arena_at(table->arena, *place);
	}
	void *slot = quorate_arena_take(table->arena);
	*place = quorate_arena_slot_of(table->arena, slot);
	return slot == NULL ? NULL : memset(slot, 0, SLOT_SIZE);
}

/* The table is locked. */
static void withdraw(struct page_table *table)
{
	struct shared_database *database = table->database;
	if (database == NULL) {
		return;
	}
	uint32_t own = quorate_arena_slot_of(table->arena, database), *place = (uint32_t *)&node_of(table)->first_database;
	while (*place != own) {
		place = &((struct shared_database *)quorate_arena_at(table->arena, *place))->next;
	}
	*place = database->next;
	database->token = 0;
	for (size_t i = 0; i < MOST_BRANCHES; i++) {
		uint32_t *leaves = database->branches[i] == 0 ? NULL : quorate_arena_at(table->arena, database->branches[i]);
		for (size_t j = 0; leaves != NULL && j < BRANCH_SIZE; j++) {
			if (leaves[j] != 0) {
				quorate_arena_give_back(table->arena, leaves[j]);
			}
		}
		quorate_page_free(table, leaves);
	}
	quorate_arena_give_back(table->arena, own);
	if (table->blank != 0) {
		quorate_arena_give_back(table->arena, table->blank);
		table->blank = 0;
	}
	free(table->newest);
	table->newest = NULL;
	table->leaf_count = 0;
	table->database = NULL;
}

static uint64_t current_entry(const struct page_table *table)
{
	return table->patches->applying != 0 ? table->patches->applying : table->patches->node->raft.last_applied;
}

/* With UINT32_MAX, the commit withdraws the database. */
static uint32_t next_commit(const struct page_table *table)
{
	uint64_t by_entry = current_entry(table) - table->database->first_entry + 1, next = table->database->commit + 1;
	return (uint32_t)(by_entry > UINT32_MAX ? UINT32_MAX : by_entry > next ? by_entry : next);
}

static bool has_leaf(struct page_table *table, size_t leaf)
{
	if (leaf < table->leaf_count) {
		return true;
	}
	size_t count = leaf + leaf / 4 + 1;
	uint32_t *newest = realloc(table->newest, count * sizeof *newest);
	if (newest != NULL) {
		memset(newest + table->leaf_count, 0, (count - table->leaf_count) * sizeof *newest);
		table->newest = newest;
		table->leaf_count = count;
	}
	return newest != NULL;
}

/* Without memory for the entry, this withdraws the database and returns NULL. */
static struct shared_page *entry_of(struct page_table *table, uint32_t number)
{
	if (table == NULL || table->database == NULL) {
		return NULL;
	}
	size_t index = number - 1, leaf = index / LEAF_SIZE, branch = leaf / BRANCH_SIZE;
	uint32_t *leaves = branch < MOST_BRANCHES ? follow(table, &table->database->branches[branch]) : NULL;
	struct shared_page *pages = leaves == NULL ? NULL : follow(table, &leaves[leaf % BRANCH_SIZE]);
	if (pages == NULL || !has_leaf(table, leaf)) {
		withdraw(table);
		return NULL;
	}
	table->last_page = number > table->last_page ? number : table->last_page;
	return &pages[index % LEAF_SIZE];
}

void quorate_table_write(struct page_table *table, uint32_t number, const void *page)
{
	struct shared_page *entry = entry_of(table, number);
	if (entry != NULL) {
		page = page == quorate_blank_page ? follow(table, &table->blank) : page;
		*entry = quorate_is_place(page) ? quorate_share_place(page)
						: (struct shared_page){ .slot = quorate_arena_slot_of(table->arena, page) };
		entry->commit = table->newest[(number - 1) / LEAF_SIZE] = next_commit(table);
	}
}

void quorate_table_move(struct page_table *table, uint32_t number, const void *place)
{
	struct shared_page *entry = entry_of(table, number);
	if (entry != NULL) {
		uint32_t commit = entry->commit;
		*entry = quorate_share_place(place);
		entry->commit = commit;
	}
}

void quorate_table_commit(struct page_table *table, uint32_t page_count)
{
	for (; table != NULL && table->database != NULL && table->last_page > page_count; table->last_page--) {
		quorate_table_write(table, table->last_page, NULL);
	}
	if (table != NULL) {
		table->changed = current_entry(table);
	}
	if (table != NULL && table->database != NULL) {
		table->database->page_count = page_count;
		table->database->changed = table->changed;
		/* It is published again after the next checkpoint. */
		if ((table->database->commit = next_commit(table)) == UINT32_MAX) {
			withdraw(table);
		}
	}
}

void quorate_table_publish(struct page_table *table, void *const *pages, uint32_t count)
{
	uint32_t slot = 0;
	if (table != NULL) {
		table->changed = current_entry(table);
	}
	if (table == NULL || table->database != NULL || strlen(table->name) >= sizeof table->database->name ||
	    (table->database = follow(table, &slot)) == NULL) {
		return;
	}
	uint64_t token;
	sqlite3_randomness(sizeof token, &token);
	table->database->token = token | 1;
	table->database->first_entry = table->changed;
	memcpy(table->database->name, table->name, strlen(table->name) + 1);
	table->database->next = node_of(table)->first_database;
	node_of(table)->first_database = slot;
	table->last_page = 0;
	for (uint32_t i = 0; i < count && table->database != NULL; i++) {
		quorate_table_write(table, i + 1, pages[i]);
	}
	quorate_table_commit(table, count);
}

uint64_t quorate_table_changed(const struct page_table *table)
{
	return table->changed;
}

static const struct shared_page *leaf_at(const struct page_table *table, size_t leaf)
{
	const uint32_t *leaves = quorate_arena_at(table->arena, table->database->branches[leaf / BRANCH_SIZE]);
	return quorate_arena_at(table->arena, leaves[leaf % BRANCH_SIZE]);
}

size_t quorate_table_written(const struct page_table *table, uint64_t entry, uint32_t *numbers, size_t most)
{
	if (table->changed <= entry) {
		return 0;
	}
	/* A page that was cut off before the table was made has no commit. */
	if (table->database == NULL || entry < table->database->first_entry) {
		return SIZE_MAX;
	}
	uint32_t known = quorate_commit_at(table->database, entry);
	size_t count = 0;
	for (size_t leaf = 0; leaf < table->leaf_count; leaf++) {
		const struct shared_page *pages = table->newest[leaf] > known ? leaf_at(table, leaf) : NULL;
		for (size_t i = 0; pages != NULL && i < LEAF_SIZE; i++) {
			if (pages[i].commit > known && count == most) {
				return SIZE_MAX;
			}
			if (pages[i].commit > known) {
				numbers[count++] = (uint32_t)(leaf * LEAF_SIZE + i + 1);
			}
		}
	}
	return count;
}

const uint8_t *quorate_table_page(const struct page_table *table, uint32_t number)
{
	const struct shared_page *page = &leaf_at(table, (number - 1) / LEAF_SIZE)[(number - 1) % LEAF_SIZE];
	return page->slot == 0 || page->position != 0 ? NULL : quorate_arena_at(table->arena, page->slot);
}

void quorate_table_withdraw(struct page_table *table)
{
	/* After the end of the node, the file has only zeros. */
	if (table != NULL && quorate_arena_file(table->arena) >= 0) {
		quorate_table_lock(table);
		withdraw(table);
		quorate_table_unlock(table);
	}
}

void quorate_table_close(struct page_table *table)
{
	if (table != NULL) {
		quorate_arena_release(table->arena);
		free(table->newest);
		free(table);
	}
}
