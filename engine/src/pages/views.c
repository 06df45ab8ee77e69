/* Tells a client the state of a database, and keeps that state for as long as the client reads it. See COPY_VIEW in extensions.h.
 *
 * Wanting a state costs nothing. Only when an entry is about to change it does the node hold its pages, as for any other reader. All of
 * this runs on the loop. */
#include "node.h"
#include "pages/pages.h"
#include "readers/readers.h"
#include "requests/requests.h"

#include <stdlib.h>
#include <string.h>

#include "src/db.h"
#include "src/protocol.h"
#include "src/registry.h"

#define SLOTS 3
#define WORD_SLOT 2
#define WORDS_IN_SLOT (SLOT_SIZE / sizeof(struct shared_word))
#define MOST_LISTED 16384
/* Up to so many written pages come with a view. Of more, only those come that many reads pass: the first, and inner ones of b-trees. */
#define FEW_PAGES 8
#define MOST_SENT 16

struct view {
	queue link;
	/* NULL if it has none. */
	struct shared_word *word;
	unsigned word_number;
	struct kept {
		/* An entry, or 0. */
		uint64_t wanted;
		/* NULL until the database changes. */
		struct old_state *state;
		uint64_t held_at;
	} slots[SLOTS];
	char name[];
};

static struct view **place_of(struct gateway *gateway)
{
	return &CONTAINER_OF(gateway, struct conn, gateway)->origin.view;
}

/* This may free the database. */
static void want(struct kept *slot, uint64_t entry)
{
	if (slot->wanted != entry) {
		quorate_release_state(slot->state);
		*slot = (struct kept){ .wanted = entry };
	}
}

void quorate_forget_view(struct patches *patches, struct gateway *gateway)
{
	struct view *view = *place_of(gateway);
	if (view == NULL) {
		return;
	}
	for (unsigned i = 0; i < SLOTS; i++) {
		want(&view->slots[i], 0);
	}
	if (view->word != NULL) {
		view->word->ticket = 0;
		patches->views.slots[view->word_number / WORDS_IN_SLOT].used &= ~(UINT64_C(1) << view->word_number % WORDS_IN_SLOT);
	}
	queue_remove(&view->link);
	free(view);
	*place_of(gateway) = NULL;
}

/* Returns NULL without memory. */
static struct view *view_of(struct gateway *gateway, const char *name)
{
	struct view **place = place_of(gateway);
	if (*place == NULL || strcmp((*place)->name, name) != 0) {
		quorate_forget_view(gateway->raft->patches, gateway);
		if ((*place = calloc(1, sizeof **place + strlen(name) + 1)) != NULL) {
			memcpy((*place)->name, name, strlen(name));
			queue_insert_tail(&gateway->raft->patches->views.all, &(*place)->link);
		}
	}
	return *place;
}

/* Returns NULL unless the database still has the state that it had after `entry`. */
static struct old_state *hold(struct patches *patches, const struct view *view, uint64_t entry)
{
	struct db *db = registry__get(&patches->node->registry, view->name);
	struct page_table *table = db == NULL ? NULL : quorate_table_of_database(db);
	return table != NULL && quorate_table_changed(table) <= entry ? quorate_hold_state(db) : NULL;
}

static void follow_word(struct view *view)
{
	if (view->word != NULL) {
		want(&view->slots[WORD_SLOT], view->word->wanted);
	}
}

static void count_apply(struct patches *patches)
{
	if (patches->arena != NULL) {
		((struct shared_node *)quorate_arena_at(patches->arena, 0))->applies++;
	}
}

void quorate_before_apply(struct patches *patches, uint64_t index, const struct raft_buffer *entry)
{
	count_apply(patches);
	/* The name of a commit follows its first word. */
	const char *name = entry == NULL || quorate_time_in(entry) == NULL ? "" : (const char *)entry->base + sizeof(uint64_t);
	queue *item;
	QUEUE_FOREACH (item, &patches->views.all) {
		struct view *view = QUEUE_DATA(item, struct view, link);
		if (entry != NULL && strcmp(view->name, name) != 0) {
			continue;
		}
		follow_word(view);
		for (struct kept *slot = view->slots; slot < view->slots + SLOTS; slot++) {
			if (entry == NULL) {
				/* No snapshot can be installed beside a reader. */
				want(slot, 0);
			} else if (slot->wanted != 0 && slot->wanted < index && slot->state == NULL) {
				slot->state = hold(patches, view, slot->wanted);
				slot->held_at = quorate_now();
			}
		}
	}
	patches->applying = index;
}

void quorate_after_apply(struct patches *patches, const struct raft_buffer *entry, bool is_applied)
{
	if (entry == NULL) {
		patches->views.known_after = patches->applying;
	} else if (is_applied) {
		quorate_note_ids(patches, entry);
	}
	patches->applying = 0;
	count_apply(patches);
}

int quorate_restore_snapshot(struct raft *raft, struct raft_buffer *content, uint64_t index)
{
	if (raft->patches != NULL) {
		quorate_before_apply(raft->patches, index, NULL);
	}
	int code = raft->fsm->restore(raft->fsm, content);
	if (raft->patches != NULL) {
		quorate_after_apply(raft->patches, NULL, code == 0);
	}
	return code;
}

void quorate_views_tick(struct patches *patches)
{
	queue *item;
	QUEUE_FOREACH (item, &patches->views.all) {
		follow_word(QUEUE_DATA(item, struct view, link));
	}
}

bool quorate_end_oldest_view(struct patches *patches, uint64_t before)
{
	quorate_views_tick(patches);
	struct kept *oldest = NULL;
	queue *item;
	QUEUE_FOREACH (item, &patches->views.all) {
		struct view *view = QUEUE_DATA(item, struct view, link);
		for (struct kept *slot = view->slots; slot < view->slots + SLOTS; slot++) {
			oldest = slot->state != NULL && slot->held_at < (oldest == NULL ? before : oldest->held_at) ? slot : oldest;
		}
	}
	if (oldest != NULL) {
		want(oldest, 0);
	}
	return oldest != NULL;
}

static int put_page(void *answer, uint32_t number, const void *page)
{
	int code = quorate_put_word(answer, number);
	return code != SQLITE_OK ? code : quorate_put(answer, page, PAGED_SIZE);
}

/* Sets the client of a connection whose node leads, and has applied all entries of earlier leaders. */
static int find_client(struct gateway *gateway, struct client **client)
{
	const struct raft *raft = gateway->raft;
	*client = quorate_client_of(gateway);
	if (*client == NULL || gateway->leader->close_cb != NULL || raft->state != RAFT_LEADER ||
	    raft->last_applied < raft->patches->lease.inherited || ((*client)->has_lock && (*client)->writers->loss != 0)) {
		return SQLITE_IOERR_NOT_LEADER;
	}
	return (*client)->has_pages ? SQLITE_OK : SQLITE_MISUSE;
}

/* Appends the second list of COPY_VIEW. The first byte of a b-tree's page is its kind (sqlite.org/fileformat2.html). */
static int put_written(struct buffer *answer, const struct page_table *table, const uint32_t *numbers, size_t count)
{
	int code = SQLITE_OK;
	for (size_t i = 0, sent = 0; code == SQLITE_OK && i < count && i < MOST_SENT * MOST_SENT && sent < MOST_SENT; i++) {
		const uint8_t *page = quorate_table_page(table, numbers[i]);
		if (page != NULL && (count <= FEW_PAGES || numbers[i] == 1 || IN(page[0], 2, 5))) {
			code = put_page(answer, numbers[i], page);
			sent++;
		}
	}
	return code;
}

static int put_view(struct client *client, uint64_t after, uint64_t flags, struct buffer *answer)
{
	enum { ENTRY = 2, PAGES, PAGES_AHEAD, WRITTEN, SENT, AHEAD, RUN, WORDS };
	const struct raft *raft = client->gateway->raft;
	struct view *view = view_of(client->gateway, client->gateway->leader->db->filename);
	if (view == NULL) {
		return SQLITE_NOMEM;
	}
	const struct page_table *table = quorate_table_of(client->file);
	uint32_t numbers[MOST_LISTED], pages = quorate_count_existing_pages(client->file);
	size_t count = after == 0 ? SIZE_MAX : quorate_table_written(table, after, numbers, MOST_LISTED), start = answer->offset;
	uint64_t words[WORDS] = { raft->current_term, quorate_table_changed(table), raft->last_applied, pages };
	words[WRITTEN] = count == SIZE_MAX ? ALL_PAGES : count;
	count = count == SIZE_MAX ? 0 : count;
	int code = quorate_put(answer, NULL, sizeof words);
	for (size_t i = 0; code == SQLITE_OK && i < count; i += 2) {
		code = quorate_put_word(answer, numbers[i] | (i + 1 < count ? (uint64_t)numbers[i + 1] << 32 : 0));
	}
	size_t sent = answer->offset;
	code = code != SQLITE_OK || (flags & VIEW_WANTS_PAGES) == 0 ? code : put_written(answer, table, numbers, count);
	size_t ahead = answer->offset;
	code = code != SQLITE_OK || !client->has_lock ? code : quorate_list_ahead(client->file, put_page, answer, &pages);
	if (code != SQLITE_OK) {
		return code;
	}
	uint64_t *run = &client->patches->views.run;
	while (*run == 0) {
		sqlite3_randomness(sizeof *run, run);
	}
	words[RUN] = *run;
	words[PAGES_AHEAD] = pages;
	words[SENT] = (ahead - sent) / (sizeof *words + PAGED_SIZE);
	words[AHEAD] = (answer->offset - ahead) / (sizeof *words + PAGED_SIZE);
	for (size_t i = 0; i < WORDS; i++) {
		memcpy((char *)answer->data + start + i * sizeof *words, &(uint64_t){ ByteFlipLe64(words[i]) }, sizeof *words);
	}
	client->transaction.pages.has_seen_ahead = client->has_lock;
	for (unsigned i = 0; i < WORD_SLOT; i++) {
		want(&view->slots[i], (flags >> i & 1) != 0 ? words[ENTRY] : view->slots[i].wanted);
	}
	if ((flags & VIEW_HAS_REPLICA) != 0 && client->patches->lease.awaited < words[1]) {
		client->patches->lease.awaited = words[1];
		quorate_announce_applied(client->patches);
	}
	return SQLITE_OK;
}

static int put_pages(const struct request_call *call, uint64_t entry, uint64_t first, size_t count)
{
	struct view *view = *place_of(call->gateway);
	if (view == NULL || entry == 0) {
		return SQLITE_BUSY_SNAPSHOT;
	}
	struct old_state *state = NULL, *own = NULL;
	for (const struct kept *slot = view->slots; slot < view->slots + SLOTS; slot++) {
		state = slot->wanted == entry && slot->state != NULL ? slot->state : state;
	}
	if (state == NULL && (state = own = hold(call->gateway->raft->patches, view, entry)) == NULL) {
		return SQLITE_BUSY_SNAPSHOT;
	}
	void *pages[MOST_VIEW_PAGES];
	size_t start = call->buffer->offset;
	int code = count > 0 && count <= MOST_VIEW_PAGES && quorate_list_state(state, first, count, pages) ? SQLITE_OK : SQLITE_RANGE;
	for (size_t i = 0; code == SQLITE_OK && i < count; i++) {
		code = quorate_put(call->buffer, quorate_is_place(pages[i]) ? NULL : pages[i], PAGED_SIZE);
	}
	if (code == SQLITE_OK && quorate_has_places(pages, count)) {
		code = quorate_fetch(call, REQUEST_COPY, start, pages, count, false) ? IS_ANSWERED_LATER : SQLITE_NOMEM;
	}
	quorate_release_state(own);
	return code;
}

/* A client may write to its word for a moment after its connection has ended, so words are given out in turn. */
static bool give_word(struct patches *patches, struct view *view)
{
	struct views *views = &patches->views;
	unsigned all = views->slot_count * WORDS_IN_SLOT, number = all;
	for (unsigned i = 0; i < all && number == all; i++) {
		unsigned next = (views->next_word + i) % all;
		number = (views->slots[next / WORDS_IN_SLOT].used >> next % WORDS_IN_SLOT & 1) == 0 ? next : all;
	}
	if (number == all) {
		void *words = patches->arena == NULL || views->slot_count == MOST_WORD_SLOTS ? NULL : quorate_arena_take(patches->arena);
		if (words == NULL) {
			return false;
		}
		views->slots[views->slot_count++].words = memset(words, 0, SLOT_SIZE);
	}
	views->next_word = number + 1;
	views->slots[number / WORDS_IN_SLOT].used |= UINT64_C(1) << number % WORDS_IN_SLOT;
	view->word_number = number;
	view->word = &views->slots[number / WORDS_IN_SLOT].words[number % WORDS_IN_SLOT];
	uint64_t ticket;
	sqlite3_randomness(sizeof ticket, &ticket);
	view->word->wanted = 0;
	view->word->ticket = ticket | 1;
	return true;
}

static int put_word(struct gateway *gateway, const char *name, struct buffer *answer)
{
	struct patches *patches = gateway->raft->patches;
	struct view *view = view_of(gateway, name);
	if (view == NULL || (view->word == NULL && !give_word(patches, view))) {
		return SQLITE_NOMEM;
	}
	uint64_t slot = quorate_arena_slot_of(patches->arena, view->word);
	return quorate_put_words(
		answer, (uint64_t[]){ slot * SLOT_SIZE + view->word_number % WORDS_IN_SLOT * sizeof *view->word, view->word->ticket }, 2);
}

static int put_outcome(struct client *client, uint64_t id, uint64_t after, struct buffer *answer)
{
	const struct raft *raft = client->gateway->raft;
	uint64_t outcome = quorate_may_answer(client) ? quorate_find_outcome(client->patches, id, after) : OUTCOME_PENDING;
	uint64_t changed = quorate_table_changed(quorate_table_of(client->file));
	return quorate_put_words(answer, (uint64_t[]){ outcome, raft->current_term, changed, raft->last_applied }, 4);
}

int quorate_serve_view(const struct request_call *call, uint64_t action, uint64_t first, uint64_t second, const char *name)
{
	struct view *view = *place_of(call->gateway);
	struct client *client = NULL;
	int code;
	switch (action) {
	case COPY_END_VIEW:
		for (unsigned i = 0; view != NULL && i < WORD_SLOT; i++) {
			want(&view->slots[i], (first >> i & 1) != 0 ? 0 : view->slots[i].wanted);
		}
		return quorate_put_word(call->buffer, 0);
	case COPY_VIEW_PAGES:
		return put_pages(call, first, second >> 16, second & UINT16_MAX);
	case COPY_VIEW_WORD:
		return put_word(call->gateway, name, call->buffer);
	case COPY_OUTCOME:
		return (code = find_client(call->gateway, &client)) != SQLITE_OK ? code : put_outcome(client, first, second, call->buffer);
	default:
		return (code = find_client(call->gateway, &client)) != SQLITE_OK ? code : put_view(client, first, second, call->buffer);
	}
}
