/* What a node does for a client that runs SQLite itself: src/vfs/README.md. */
#ifndef QUORATE_PAGES_H
#define QUORATE_PAGES_H

#include "common.h"

#define MOST_WORD_SLOTS 64
/* No writer begins while 768 pages lie ahead, and each commit has one. */
#define MOST_SEALED_IDS 1024

/* The state of views.c and outcomes.c in a node. */
struct views {
	queue all;
	/* For COPY_VIEW, or 0 before the first. */
	uint64_t run;
	/* The slots of the shared file that have words, with a bit for each word that is given out; and where to look first. */
	struct word_slot {
		struct shared_word *words;
		uint64_t used;
	} slots[MOST_WORD_SLOTS];
	unsigned slot_count, next_word;
	/* A ring with the last of so many commits that had an id. It has all that came after the entry `known_after`. */
	struct known_commit *commits;
	uint64_t commit_count, known_after;
};

/* What a transaction has been given by quorate_put_pages. */
struct page_writes {
	enum { NO_PAGES, SOME_PAGES, ALL_OF_THEM, FAILED_PAGES } state;
	/* The last page, and the size in the header if the first was among them. */
	uint32_t last, size;
	uint64_t id;
	/* Whether COPY_VIEW has shown it the commits that lie ahead. */
	bool has_seen_ahead;
};

/* views.c, for the loop. The first returns a code of SQLite, or IS_ANSWERED_LATER. */
int quorate_serve_view(const struct request_call *call, uint64_t action, uint64_t first, uint64_t second, const char *name);
/* Around each entry that is applied, and with NULL around a snapshot. */
void quorate_before_apply(struct patches *patches, uint64_t index, const struct raft_buffer *entry);
void quorate_after_apply(struct patches *patches, const struct raft_buffer *entry, bool is_applied);
void quorate_views_tick(struct patches *patches);
/* Gives up the state that has been kept for longest, if that was so since `before`. Reports whether it has. */
bool quorate_end_oldest_view(struct patches *patches, uint64_t before);
void quorate_forget_view(struct patches *patches, struct gateway *gateway);

/* outcomes.c. Without memory, the first leaves the entry without a base, and returns false. */
bool quorate_add_ids(struct raft_buffer *entry, const uint64_t *ids, size_t count);
size_t quorate_size_without_ids(const struct raft_buffer *entry);
void quorate_note_ids(struct patches *patches, const struct raft_buffer *entry);
/* Returns the first word of COPY_OUTCOME. */
uint64_t quorate_find_outcome(const struct patches *patches, uint64_t id, uint64_t after);

/* page_writes.c. For a connection that has opened with OPENS_PAGES. The first returns false if it cannot be served. */
bool quorate_begin_pages(struct client *client);
bool quorate_allows_for_pages(int action, const char *function);
/* Reports whether the statement of the current request may run on the loop. */
bool quorate_are_pages_brief(const struct client *client);

#endif
