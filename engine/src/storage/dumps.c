/* Answers DUMP in slices. dqlite copies the whole database at once, on its loop. */
#include "chores.h"
#include "node.h"
#include "requests/requests.h"
#include "storage/storage.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "src/protocol.h"
#include "src/request.h"

#define NO_ROOM "out of memory: the node has no room for a whole copy; use `quorate backup`"

struct dump {
	struct patches *patches;
	/* Its gateway is NULL once the connection is closed. */
	struct request_call call;
	struct moment moment;
	/* The offset of the first page in the answer; where the next one belongs, and its index. */
	size_t start;
	char *place;
	size_t copied;
	int64_t claim;
	struct dump *next;
};

static bool copy_pages(void *context, uint64_t until)
{
	struct dump *dump = context;
	const struct vfsSnapshot *pages = &dump->moment.snapshot;
	bool is_dropped = dump->moment.file == NULL;
	for (; !is_dropped && dump->copied < pages->page_count; dump->copied++) {
		if (uv_hrtime() >= until) {
			return true;
		}
		const void *page = quorate_page_of(&dump->moment, dump->copied);
		page == NULL || quorate_is_place(page) ? memset(dump->place, 0, pages->page_size)
						       : memcpy(dump->place, page, pages->page_size);
		dump->place += pages->page_size;
	}
	struct dump **place = &dump->patches->dumps;
	while (*place != dump) {
		place = &(*place)->next;
	}
	*place = dump->next;
	quorate_end_claim(&dump->claim);
	bool has_places = !is_dropped && quorate_has_places(pages->pages, pages->page_count);
	bool is_fetched =
		has_places && quorate_fetch(&dump->call, DQLITE_RESPONSE_FILES, dump->start, pages->pages, pages->page_count, false);
	quorate_release(&dump->moment);
	if (dump->call.gateway != NULL && (is_dropped || has_places != is_fetched)) {
		dump->call.buffer->offset = sizeof(struct message);
		quorate_answer_failure(&dump->call, is_dropped ? SQLITE_ABORT : OVER_LIMIT,
				       is_dropped ? "the node has installed a snapshot during the dump; try again" : NO_ROOM);
	} else if (dump->call.gateway != NULL && !is_fetched) {
		dump->call.answer(dump->call.request, 0, DQLITE_RESPONSE_FILES, 0);
	}
	free(dump);
	return false;
}

/* Lays out the answer: the database, without its pages, and an empty WAL. */
static bool lay_out(struct dump *dump, const char *name)
{
	char wal_buffer[1024];
	const char *wal = wal_buffer;
	snprintf(wal_buffer, sizeof wal_buffer, "%.1019s-wal", name);
	uint64_t files = 2, size = (uint64_t)dump->moment.snapshot.page_count * dump->moment.snapshot.page_size, none = 0;
	uint64_t total = 3 * sizeof size + text__sizeof(&name) + size + text__sizeof(&wal);
	char *place = total > SIZE_MAX ? NULL : buffer__advance(dump->call.buffer, (size_t)total);
	if (place == NULL) {
		return false;
	}
	uint64__encode(&files, &place);
	text__encode(&name, &place);
	uint64__encode(&size, &place);
	dump->place = place;
	dump->start = (size_t)(place - (char *)dump->call.buffer->data);
	place += size;
	text__encode(&wal, &place);
	uint64__encode(&none, &place);
	return true;
}

/* dqlite gets each other dump that fails, and so gives the errors. It cannot read pages on disk. */
static bool refuse(const struct request_call *call, bool lacks_room)
{
	lacks_room |= quorate_is_on_disk(call->gateway->raft->patches);
	if (lacks_room) {
		quorate_answer_failure(call, OVER_LIMIT, NO_ROOM);
	}
	return lacks_room;
}

bool quorate_dumps_handle(const struct request_call *call)
{
	struct cursor cursor = call->request->cursor;
	struct request_dump request;
	bool is_dump = call->type == DQLITE_REQUEST_DUMP && call->schema == 0 && request_dump__decode(&cursor, &request) == 0;
	struct db *db = is_dump ? registry__get(call->gateway->registry, request.filename) : NULL;
	struct dump *dump = db == NULL ? NULL : malloc(sizeof *dump);
	if (dump == NULL) {
		return db != NULL && refuse(call, false);
	}
	struct patches *patches = call->gateway->raft->patches;
	size_t start = call->buffer->offset;
	*dump = (struct dump){ .patches = patches, .call = *call, .next = patches->dumps };
	bool is_held = quorate_hold(&dump->moment, db) == SQLITE_OK;
	int64_t size = (int64_t)dump->moment.snapshot.page_count * (int64_t)dump->moment.snapshot.page_size;
	bool lacks_room = is_held && !quorate_claim(&dump->claim, size > LARGE_WORK ? BULK : LONG_ANSWER, size);
	if (!is_held || lacks_room || !lay_out(dump, request.filename) || !quorate_begin_slices(patches, copy_pages, dump)) {
		call->buffer->offset = start;
		quorate_release(&dump->moment);
		quorate_end_claim(&dump->claim);
		free(dump);
		return refuse(call, lacks_room);
	}
	patches->dumps = dump;
	return true;
}

void quorate_dumps_drop(struct patches *patches, struct gateway *gateway)
{
	for (struct dump *dump = patches->dumps; dump != NULL; dump = dump->next) {
		if (gateway == NULL || dump->call.gateway == gateway) {
			quorate_release(&dump->moment);
		}
		if (dump->call.gateway == gateway) {
			dump->call.gateway = NULL;
		}
	}
}
