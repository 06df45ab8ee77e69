/* Applies the parts of a commit: it collects their pages, and publishes them with the last one. See PARTS.md. */
#include "storage/parts.h"
#include "node.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "src/command.h"
#include "src/raft/log.h"
#include "src/registry.h"

struct unfinished {
	char *database;
	/* Only for the memory of the pages. */
	struct page_table *table;
	/* The number of the next part, and the entry of the last one. */
	uint32_t next;
	raft_index entry;
	struct part_page *pages;
	/* No page before `unsettled` can become a place. */
	size_t count, capacity, unsettled;
};

static void free_pages_from(struct unfinished *unfinished, size_t first)
{
	while (unfinished->count > first) {
		quorate_page_free(unfinished->table, unfinished->pages[--unfinished->count].page);
	}
}

void quorate_drop_parts(struct patches *patches)
{
	struct unfinished *unfinished = patches->parts.unfinished;
	if (unfinished != NULL) {
		free_pages_from(unfinished, 0);
		quorate_table_close(unfinished->table);
		free(unfinished->pages);
		free(unfinished->database);
		free(unfinished);
		patches->parts.unfinished = NULL;
	}
}

/* This and the next report whether they have found the memory. */
static bool begin(struct patches *patches, const char *database)
{
	struct raft *raft = &patches->node->raft;
	/* Transactions that follow each other closely would leave no other moment for it. */
	if (patches->node->running && raft->snapshot.pending.term == 0 && raft->snapshot.put.data == NULL && quorate_follows_data(raft) &&
	    quorate_is_log_long(raft)) {
		quorate_take_snapshot(raft);
	}
	struct unfinished *unfinished = patches->parts.unfinished = calloc(1, sizeof *unfinished);
	if (unfinished != NULL) {
		unfinished->table = quorate_table_open(patches, "");
		unfinished->database = strdup(database);
	}
	return unfinished != NULL && unfinished->database != NULL && (unfinished->table != NULL || patches->arena == NULL);
}

static bool add(struct unfinished *unfinished, const struct frames *frames)
{
	size_t before = unfinished->count, count = before + frames->n_pages;
	if (count > unfinished->capacity) {
		struct part_page *pages = realloc(unfinished->pages, (count + count / 4) * sizeof *pages);
		if (pages == NULL) {
			return false;
		}
		unfinished->pages = pages;
		unfinished->capacity = count + count / 4;
	}
	for (uint32_t i = 0; i < frames->n_pages; i++) {
		void *page =
			quorate_page_copy(unfinished->table, frames->page_size == 0 ? quorate_blank_page : frames->pages[i], PAGED_SIZE);
		if (page == NULL) {
			free_pages_from(unfinished, before);
			return false;
		}
		unfinished->pages[unfinished->count++] = (struct part_page){ page, (uint32_t)frames->page_numbers[i] };
	}
	return true;
}

/* Returns the connection whose statement has made the entry that is applied next, or NULL. */
static sqlite3 *author_of_part(struct patches *patches)
{
	const struct sender *sender = patches->parts.senders;
	bool is_own = sender != NULL && sender->last != NULL && sender->last->is_used &&
		      sender->last->entry.index == patches->node->raft.last_applied + 1;
	return is_own && !sender->spill->is_load ? sender->request->leader->conn : NULL;
}

static int publish(struct patches *patches, struct unfinished *unfinished)
{
	struct db *db;
	if (registry__get_or_create(&patches->node->registry, unfinished->database, &db) != 0) {
		return RAFT_NOMEM;
	}
	int code = quorate_publish_pages(db, author_of_part(patches), unfinished->pages, unfinished->count);
	if (code != SQLITE_OK) {
		return code == SQLITE_BUSY ? RAFT_BUSY : code == SQLITE_CORRUPT ? RAFT_CORRUPT : RAFT_NOMEM;
	}
	/* The close of its only connection frees a database that is empty. */
	if ((db = registry__get(&patches->node->registry, unfinished->database)) != NULL) {
		quorate_publish_entry(db);
	}
	unfinished->count = 0;
	quorate_drop_parts(patches);
	return RAFT_OK;
}

static bool is_sound(const struct command_frames *part)
{
	bool has_zero = false;
	for (uint32_t i = 0; i < part->frames.n_pages; i++) {
		has_zero |= part->frames.page_numbers[i] == 0;
	}
	return !has_zero && IN(part->frames.page_size, 0, PAGED_SIZE) && IN(part->__unused1__, MORE_PARTS, LAST_PART, NO_MORE_PARTS);
}

/* Raft calls this again for a part that has failed. */
static int apply(struct patches *patches, const struct command_frames *part, raft_index index)
{
	struct parts *parts = &patches->parts;
	if (!is_sound(part)) {
		return RAFT_CORRUPT;
	}
	if (parts->unfinished == NULL || parts->unfinished->entry != index) {
		if (part->truncate == 0) {
			quorate_drop_parts(patches);
		}
		if (part->__unused1__ == NO_MORE_PARTS) {
			return RAFT_OK;
		}
		if (part->truncate == 0 && !begin(patches, part->filename)) {
			quorate_drop_parts(patches);
			return RAFT_NOMEM;
		}
		struct unfinished *unfinished = parts->unfinished;
		if (unfinished == NULL || unfinished->next != part->truncate || strcmp(unfinished->database, part->filename) != 0) {
			return RAFT_CORRUPT;
		}
		if (!add(unfinished, &part->frames)) {
			return RAFT_NOMEM;
		}
		unfinished->next++;
		unfinished->entry = index;
	}
	return part->__unused1__ == LAST_PART ? publish(patches, parts->unfinished) : RAFT_OK;
}

bool quorate_apply_part(struct patches *patches, const struct command_frames *command, int *code)
{
	if (patches == NULL || command->is_commit || command->__unused1__ == 0) {
		return false;
	}
	raft_index index = patches->node->raft.last_applied + 1;
	patches->parts.last = index > patches->parts.last ? index : patches->parts.last;
	if ((*code = apply(patches, command, index)) == RAFT_CORRUPT) {
		snprintf(patches->node->raft.errmsg, RAFT_ERRMSG_BUF_SIZE,
			 "entry %" PRIu64 " is part %" PRIu32 " of a commit, and does not fit the parts before it", (uint64_t)index,
			 command->truncate);
	}
	return true;
}

/* The fields behind the name are those of COMMAND__FRAMES. */
bool quorate_is_part(const struct raft_entry *entry)
{
	enum { IS_COMMIT = 12 };
	const char *time = entry->type == RAFT_COMMAND ? quorate_time_in(&entry->buf) : NULL;
	return time != NULL && time + IS_COMMIT < (const char *)entry->buf.base + entry->buf.len && time[IS_COMMIT] == 0;
}

void quorate_settle_parts(struct patches *patches, const struct logged_page *copies, size_t count, struct stored_file *file,
			  const char *start)
{
	struct unfinished *unfinished = patches->parts.unfinished;
	if (unfinished == NULL || strcmp(unfinished->database, copies->database) != 0) {
		return;
	}
	for (size_t i = unfinished->unsettled; i < unfinished->count; i++) {
		struct part_page *one = &unfinished->pages[i];
		bool stays = one->number == 1 || one->page == quorate_blank_page;
		const char *copy = stays ? NULL : quorate_find_copy(one->page, one->number, copies, count);
		if (copy != NULL) {
			quorate_page_free(unfinished->table, one->page);
			one->page = quorate_new_place(file, (uint64_t)(copy - start));
		}
		unfinished->unsettled += i == unfinished->unsettled && (stays || quorate_is_place(one->page));
	}
}
