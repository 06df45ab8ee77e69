/* The names of a node's databases, and a copy of one in parts.
 *
 * dqlite tells no names, and its DUMP is one answer of at most 2 GiB.
 * Here a connection pins the pages of one moment, as raft does for a snapshot, and asks for a few of them at a time.
 * A pin keeps the pages that are replaced meanwhile, and delays nothing. All of this runs on the node's loop. */
#include "node.h"
#include "requests/requests.h"
#include "storage/storage.h"

#include <stdlib.h>
#include <string.h>

#include "src/db.h"
#include "src/vfs.h"

/* The most pages of one answer. */
#define MOST_PAGES 4096

struct pin {
	/* Only compared: raft may have taken over the connection. */
	const struct gateway *gateway;
	/* dqlite frees it only after its last connection is closed. */
	struct db *db;
	/* The later one is the moment of the first request for digests. */
	struct moment pinned, later;
	uint64_t last_use;
	struct pin *next;
};

void quorate_release(struct moment *moment)
{
	if (moment->file != NULL) {
		quorate_release_pages(moment->file, &moment->snapshot);
		moment->file = NULL;
	}
}

int quorate_hold(struct moment *moment, struct db *db)
{
	return quorate_hold_pages(db, &moment->file, &moment->snapshot);
}

static void drop_pin(struct pin **place)
{
	struct pin *pin = *place;
	*place = pin->next;
	quorate_release(&pin->later);
	quorate_release(&pin->pinned);
	free(pin);
}

void quorate_drop_pins(struct patches *patches, const struct gateway *gateway, uint64_t time)
{
	for (struct pin **place = &patches->pins; *place != NULL;) {
		struct pin *pin = *place;
		if (pin->gateway != gateway && pin->last_use >= time) {
			place = &pin->next;
		} else {
			drop_pin(place);
		}
	}
}

void quorate_drop_idle_pins(struct patches *patches, uint64_t idle)
{
	uint64_t time = uv_now(&patches->node->loop);
	quorate_drop_pins(patches, NULL, time < idle ? 0 : time - idle + 1);
}

/* Keeps the pins of `gateway` from their timeout, and returns the place of the first, or NULL. */
static struct pin **use_pins(struct patches *patches, const struct gateway *gateway)
{
	struct pin **first = NULL;
	for (struct pin **place = &patches->pins; *place != NULL; place = &(*place)->next) {
		if ((*place)->gateway == gateway) {
			(*place)->last_use = uv_now(&patches->node->loop);
			first = first == NULL ? place : first;
		}
	}
	return first;
}

bool quorate_has_pin(struct patches *patches, const struct gateway *gateway)
{
	return use_pins(patches, gateway) != NULL;
}

/* dqlite takes a name with one of these endings for a file of another database. */
static bool is_listed(struct db *db)
{
	return !quorate_is_absent(db) && sqlite3_strglob("*-wal", db->filename) != 0 && sqlite3_strglob("*-journal", db->filename) != 0;
}

/* The last entry that is applied, the last one on disk, the term, and the names. */
int quorate_put_state(struct gateway *gateway, bool has_names, struct buffer *answer)
{
	const struct raft *raft = gateway->raft;
	int code = quorate_put_words(answer, (uint64_t[]){ raft->last_applied, raft->last_stored, raft->current_term }, 3);
	if (!has_names) {
		return code;
	}
	queue *item;
	QUEUE_FOREACH (item, &gateway->registry->dbs) {
		struct db *db = QUEUE_DATA(item, struct db, queue);
		if (code == SQLITE_OK && is_listed(db) && quorate_role_sees(gateway, db->filename)) {
			code = quorate_put(answer, db->filename, strlen(db->filename) + 1);
		}
	}
	return code;
}

static int add_pin(struct patches *patches, struct gateway *gateway, struct db *db)
{
	struct pin *pin = calloc(1, sizeof *pin);
	int code = pin == NULL ? SQLITE_NOMEM : quorate_hold(&pin->pinned, db);
	if (code != SQLITE_OK) {
		free(pin);
		return code;
	}
	pin->gateway = gateway;
	pin->db = db;
	pin->last_use = uv_now(&patches->node->loop);
	pin->next = patches->pins;
	patches->pins = pin;
	return SQLITE_OK;
}

static int put_size(struct buffer *answer, const struct pin *pin)
{
	return quorate_put_words(answer, (uint64_t[]){ pin->pinned.snapshot.page_count, pin->pinned.snapshot.page_size }, 2);
}

/* The number of pages, and their size. A database that the node does not have has none. */
int quorate_pin_database(struct patches *patches, struct gateway *gateway, const char *name, struct buffer *answer)
{
	quorate_drop_pins(patches, gateway, 0);
	struct db *db = registry__get(gateway->registry, name);
	if (db == NULL || quorate_is_absent(db)) {
		return quorate_put_words(answer, (uint64_t[]){ 0, 0 }, 2);
	}
	int code = add_pin(patches, gateway, db);
	return code != SQLITE_OK ? code : put_size(answer, patches->pins);
}

int quorate_pin_all(struct patches *patches, struct gateway *gateway, struct buffer *answer)
{
	quorate_drop_pins(patches, gateway, 0);
	if (patches->parts.unfinished != NULL) {
		return quorate_put_word(answer, NOT_PINNED);
	}
	uint64_t count = 0;
	queue *item;
	QUEUE_FOREACH (item, &gateway->registry->dbs) {
		struct db *db = QUEUE_DATA(item, struct db, queue);
		if (is_listed(db)) {
			int code = add_pin(patches, gateway, db);
			if (code != SQLITE_OK) {
				quorate_drop_pins(patches, gateway, 0);
				return code;
			}
			count++;
		}
	}
	return quorate_put_word(answer, count);
}

int quorate_visit_first_pin(struct patches *patches, struct gateway *gateway, uint64_t action, struct buffer *answer)
{
	struct pin **first = use_pins(patches, gateway);
	if (first == NULL) {
		return SQLITE_ABORT;
	}
	if (action == COPY_UNPIN) {
		drop_pin(first);
		return quorate_put_word(answer, 0);
	}
	const char *name = (*first)->db->filename;
	int code = put_size(answer, *first);
	return code != SQLITE_OK ? code : quorate_put(answer, name, strlen(name) + 1);
}

const void *quorate_page_of(const struct moment *moment, uint64_t index)
{
	const struct vfsSnapshot *snapshot = &moment->snapshot;
	return index >= snapshot->page_count || index * snapshot->page_size == LOCK_BYTE ? NULL : snapshot->pages[index];
}

/* Returns an odd number, or DIGEST_WRITTEN for a page that was written between the two moments. Each write of a page gives it a new
 * address, and a pinned one is not used again. A page that has moved to a file looks written too. */
static uint64_t digest_of(const struct pin *pin, uint64_t index)
{
	const void *page = quorate_page_of(&pin->pinned, index);
	if (page != quorate_page_of(&pin->later, index)) {
		return DIGEST_WRITTEN;
	}
	return page == NULL || quorate_is_place(page) ? 1 : quorate_digest(page, pin->pinned.snapshot.page_size);
}

int quorate_put_pinned(struct patches *patches, const struct request_call *call, uint64_t action, uint64_t first, uint64_t count)
{
	struct buffer *answer = call->buffer;
	struct pin **place = use_pins(patches, call->gateway);
	if (place == NULL) {
		return SQLITE_ABORT;
	}
	struct pin *pin = *place;
	const struct vfsSnapshot *snapshot = &pin->pinned.snapshot;
	if (count == 0 || count > MOST_PAGES || first > snapshot->page_count || count > snapshot->page_count - first) {
		return SQLITE_RANGE;
	}
	/* intake.c has found room for the usual sizes. */
	int64_t size = action == COPY_DIGESTS ? 0 : (int64_t)(count * snapshot->page_size);
	bool fits = size <= LARGE_WORK || quorate_has_room(LAST_RESORT, size);
	int code = fits ? SQLITE_OK : SQLITE_NOMEM;
	if (fits && action == COPY_DIGESTS && pin->later.file == NULL) {
		code = quorate_hold(&pin->later, pin->db);
	}
	size_t start = answer->offset;
	void *places[MOST_PAGES];
	for (uint64_t i = 0; code == SQLITE_OK && i < count; i++) {
		const void *page = quorate_page_of(&pin->pinned, first + i);
		uint64_t digest = action == COPY_DIGESTS ? digest_of(pin, first + i) : 1;
		places[i] = quorate_is_place(page) && digest != DIGEST_WRITTEN ? (void *)page : NULL;
		code = action == COPY_DIGESTS ? quorate_put_word(answer, digest)
					      : quorate_put(answer, places[i] == NULL ? page : NULL, snapshot->page_size);
	}
	if (code != SQLITE_OK || !quorate_has_places(places, count)) {
		return code;
	}
	return quorate_fetch(call, REQUEST_COPY, start, places, count, action == COPY_DIGESTS) ? IS_ANSWERED_LATER : SQLITE_NOMEM;
}
