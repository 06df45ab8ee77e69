/* A request of our own, COPY: the names of a node's databases, and a copy of one in parts. src/dqlite/copies/engine.rs is its client.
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
#include "src/protocol.h"
#include "src/vfs.h"

/* The most pages of one answer. */
#define MOST_PAGES 4096
/* The milliseconds after which a pin that is not used is dropped. Its client may hang for ever. */
#define PIN_TIMEOUT 120000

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

/* Drops the pins of `gateway`, and those whose last use was before `time`. */
static void drop_pins(struct patches *patches, const struct gateway *gateway, uint64_t time)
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
	drop_pins(patches, NULL, time < idle ? 0 : time - idle + 1);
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

/* This and the following functions return a code of SQLite. */
int quorate_put(struct buffer *answer, const void *bytes, size_t size)
{
	size_t padded = (size + 7) / 8 * 8;
	char *place = buffer__advance(answer, padded);
	if (place == NULL) {
		return SQLITE_NOMEM;
	}
	size_t copied = bytes == NULL ? 0 : size;
	memcpy(place, bytes == NULL ? "" : bytes, copied);
	memset(place + copied, 0, padded - copied);
	return SQLITE_OK;
}

int quorate_put_word(struct buffer *answer, uint64_t word)
{
	word = ByteFlipLe64(word);
	return quorate_put(answer, &word, sizeof word);
}

static int put_words(struct buffer *answer, uint64_t first, uint64_t second)
{
	int code = quorate_put_word(answer, first);
	return code != SQLITE_OK ? code : quorate_put_word(answer, second);
}

/* The last entry that is applied, the last one on disk, the term, and the names. */
static int put_state(struct gateway *gateway, bool has_names, struct buffer *answer)
{
	int code = put_words(answer, gateway->raft->last_applied, gateway->raft->last_stored);
	code = code != SQLITE_OK ? code : quorate_put_word(answer, gateway->raft->current_term);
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
	return put_words(answer, pin->pinned.snapshot.page_count, pin->pinned.snapshot.page_size);
}

/* The number of pages, and their size. A database that the node does not have has none. */
static int pin_database(struct patches *patches, struct gateway *gateway, const char *name, struct buffer *answer)
{
	drop_pins(patches, gateway, 0);
	struct db *db = registry__get(gateway->registry, name);
	if (db == NULL || quorate_is_absent(db)) {
		return put_words(answer, 0, 0);
	}
	int code = add_pin(patches, gateway, db);
	return code != SQLITE_OK ? code : put_size(answer, patches->pins);
}

static int pin_all(struct patches *patches, struct gateway *gateway, struct buffer *answer)
{
	drop_pins(patches, gateway, 0);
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
				drop_pins(patches, gateway, 0);
				return code;
			}
			count++;
		}
	}
	return quorate_put_word(answer, count);
}

static int visit_first_pin(struct patches *patches, struct gateway *gateway, uint64_t action, struct buffer *answer)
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

static int put_pages(struct patches *patches, const struct request_call *call, uint64_t action, uint64_t first, uint64_t count)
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

static int without_database(const struct gateway *gateway)
{
	return gateway->raft->state == RAFT_LEADER ? CONNECT_AGAIN : SQLITE_IOERR_NOT_LEADER;
}

static int load_pages(struct gateway *gateway, uint64_t count, struct cursor *request)
{
	if (gateway->leader == NULL) {
		return without_database(gateway);
	}
	/* The pages are checked against those that are applied. */
	if (quorate_client_of(gateway)->answers_early || quorate_client_of(gateway)->has_pages) {
		return SQLITE_MISUSE;
	}
	struct moment moment = { 0 };
	int code = quorate_hold(&moment, gateway->leader->db);
	uint64_t before = moment.snapshot.page_count;
	quorate_release(&moment);
	return code != SQLITE_OK ? code : quorate_load(gateway, before, count, request);
}

static int run(struct patches *patches, const struct request_call *call)
{
	struct gateway *gateway = call->gateway;
	struct cursor *request = &call->request->cursor;
	struct buffer *answer = call->buffer;
	uint64_t action, first, count;
	/* A name follows the three numbers. */
	if (uint64__decode(request, &action) != 0 || uint64__decode(request, &first) != 0 || uint64__decode(request, &count) != 0 ||
	    request->cap == 0 || request->p[request->cap - 1] != '\0') {
		return SQLITE_MISUSE;
	}
	switch (action) {
	case COPY_STATE:
		return put_state(gateway, count != WITHOUT_NAMES, answer);
	case COPY_PIN:
		return pin_database(patches, gateway, request->p, answer);
	case COPY_PAGES:
	case COPY_DIGESTS:
		return put_pages(patches, call, action, first, count);
	case COPY_LOG:
	case COPY_LOG_AND_PIN: {
		bool is_complete = false;
		int code = quorate_put_log(gateway, first, count, answer, &is_complete);
		if (code != SQLITE_OK) {
			return code;
		}
		return is_complete && action == COPY_LOG_AND_PIN ? pin_all(patches, gateway, answer) : quorate_put_word(answer, 0);
	}
	case COPY_FIRST_PIN:
	case COPY_UNPIN:
		return visit_first_pin(patches, gateway, action, answer);
	case COPY_LOAD: {
		int code = count == 0 && first != THE_STAGED ? SQLITE_OK : load_pages(gateway, count, request);
		return code != SQLITE_OK ? code : quorate_put_word(answer, count);
	}
	case COPY_STAGE:
		return gateway->leader == NULL ? without_database(gateway) : quorate_stage_pages(call, first, count);
	case COPY_COUNTERS:
		/* As dqlite answers after the loss of the leadership has closed the database. */
		if (gateway->leader == NULL) {
			return SQLITE_NOTFOUND;
		}
		sqlite3_set_last_insert_rowid(gateway->leader->conn, (int64_t)first);
		quorate_set_changes(gateway->leader->conn, (int64_t)count);
		return quorate_put_word(answer, 0);
	case COPY_VIEW:
	case COPY_END_VIEW:
	case COPY_VIEW_PAGES:
	case COPY_VIEW_WORD:
	case COPY_OUTCOME:
		return quorate_serve_view(call, action, first, count, request->p);
	case COPY_LIMITS:
		return quorate_put_limits(patches, answer);
	case COPY_FACTS:
		return quorate_put_facts(patches, answer);
	case COPY_SESSIONS:
		return quorate_list_sessions(patches->node, count == WITH_CERTIFICATES, answer);
	case COPY_END_SESSION:
		return quorate_end_session(gateway, first, answer);
	case COPY_STOP_SESSION:
		return quorate_stop_session(patches->node, first, answer);
	default:
		return SQLITE_MISUSE;
	}
}

static const char *message_of(const struct gateway *gateway, int code)
{
	switch (code) {
	case SQLITE_IOERR_NOT_LEADER:
		return "not leader";
	case CONNECT_AGAIN:
		return "no database opened";
	case OVER_LIMIT:
		return quorate_client_of(gateway)->request.error.message;
	case SQLITE_ABORT:
		return "the node has dropped the copy";
	default:
		return sqlite3_errstr(code);
	}
}

void quorate_answer_copy(const struct request_call *call, int code)
{
	if (code == SQLITE_OK) {
		return call->answer(call->request, code, REQUEST_COPY, 0);
	}
	call->buffer->offset = sizeof(struct message);
	quorate_answer_failure(call, code, message_of(call->gateway, code));
}

bool quorate_copies_handle(const struct request_call *call)
{
	if (call->type != REQUEST_COPY) {
		return false;
	}
	call->request->schema = 0;
	int code = run(call->gateway->raft->patches, call);
	if (code != IS_ANSWERED_LATER) {
		quorate_answer_copy(call, code);
	}
	return true;
}

void quorate_copies_forget(struct patches *patches, struct gateway *gateway)
{
	drop_pins(patches, gateway, 0);
	quorate_forget_view(patches, gateway);
	quorate_dumps_drop(patches, gateway);
	quorate_forget_fetches(patches, gateway);
	quorate_forget_uploads(patches, gateway);
	quorate_feed_forget(patches, gateway);
}

static struct patches *patches_of_fsm(struct raft_fsm *fsm)
{
	return CONTAINER_OF(fsm, struct dqlite_node, raft_fsm)->raft.patches;
}

static int apply(struct raft_fsm *fsm, const struct raft_buffer *entry)
{
	struct patches *patches = patches_of_fsm(fsm);
	quorate_drop_idle_pins(patches, PIN_TIMEOUT);
	return patches->copies_apply(fsm, entry);
}

/* A follower could not install the leader's snapshot over a pinned database. */
static int restore(struct raft_fsm *fsm, struct raft_buffer *snapshot)
{
	struct patches *patches = patches_of_fsm(fsm);
	drop_pins(patches, NULL, UINT64_MAX);
	quorate_dumps_drop(patches, NULL);
	quorate_drop_parts(patches);
	return patches->copies_restore(fsm, snapshot);
}

void quorate_copies_begin(struct patches *patches)
{
	struct raft_fsm *fsm = &patches->node->raft_fsm;
	patches->copies_apply = fsm->apply;
	patches->copies_restore = fsm->restore;
	fsm->apply = apply;
	fsm->restore = restore;
}

void quorate_copies_end(struct patches *patches)
{
	drop_pins(patches, NULL, UINT64_MAX);
	patches->node->raft_fsm.apply = patches->copies_apply;
	patches->node->raft_fsm.restore = patches->copies_restore;
}
