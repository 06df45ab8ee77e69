/* Completes an answer with pages that are in files. A thread reads a few at a time, and has its own references to them, so it holds
 * neither a database nor the connection. */
#include "chores.h"
#include "disk/disk.h"
#include "node.h"
#include "requests/requests.h"

#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

struct fetch {
	struct chore chore;
	struct patches *patches;
	/* Its gateway is NULL once the connection is closed. */
	struct request_call call;
	int type;
	size_t offset;
	bool wants_digests, is_intact;
	/* NULL for a page that the answer has. The thread reads `step` of them behind those that are done. */
	void **places;
	size_t count, done, step;
	struct fetch *next;
	uint64_t digests[PAGES_AT_ONCE];
	char bytes[PAGES_AT_ONCE * SLOT_SIZE];
};

uint64_t quorate_digest(const void *page, size_t size)
{
	return XXH64(page, size, 0) | 1;
}

bool quorate_has_places(void *const *pages, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		if (quorate_is_place(pages[i])) {
			return true;
		}
	}
	return false;
}

static void read_step(struct chore *chore)
{
	struct fetch *fetch = (struct fetch *)chore;
	fetch->is_intact = quorate_read_places(fetch->places + fetch->done, fetch->step, fetch->bytes);
	for (size_t i = 0; fetch->wants_digests && fetch->is_intact && i < fetch->step; i++) {
		fetch->digests[i] =
			fetch->places[fetch->done + i] == NULL ? 0 : ByteFlipLe64(quorate_digest(fetch->bytes + i * SLOT_SIZE, SLOT_SIZE));
	}
}

static void finish(struct fetch *fetch)
{
	struct fetch **place = &fetch->patches->disk.fetches;
	while (*place != fetch) {
		place = &(*place)->next;
	}
	*place = fetch->next;
	for (size_t i = 0; i < fetch->count; i++) {
		if (fetch->places[i] != NULL) {
			quorate_free_place(fetch->places[i]);
		}
	}
	if (fetch->call.gateway != NULL && fetch->is_intact) {
		fetch->call.answer(fetch->call.request, 0, (uint8_t)fetch->type, 0);
	} else if (fetch->call.gateway != NULL) {
		fetch->call.buffer->offset = sizeof(struct message);
		quorate_answer_failure(&fetch->call, IS_DAMAGED, DAMAGE);
	}
	free(fetch->places);
	free(fetch);
}

static void go_on(struct chore *chore)
{
	struct fetch *fetch = (struct fetch *)chore;
	bool is_wanted = fetch->call.gateway != NULL && fetch->is_intact;
	size_t size = fetch->wants_digests ? sizeof *fetch->digests : SLOT_SIZE;
	for (size_t i = 0; is_wanted && i < fetch->step; i++, fetch->done++) {
		if (fetch->places[fetch->done] != NULL) {
			memcpy((char *)fetch->call.buffer->data + fetch->offset + fetch->done * size,
			       (fetch->wants_digests ? (char *)fetch->digests : fetch->bytes) + i * size, size);
		}
	}
	if (!is_wanted || fetch->done == fetch->count) {
		return finish(fetch);
	}
	fetch->step = fetch->count - fetch->done < PAGES_AT_ONCE ? fetch->count - fetch->done : PAGES_AT_ONCE;
	fetch->chore = (struct chore){ .run = read_step, .done = go_on };
	quorate_begin_chore(fetch->patches, &fetch->chore);
}

bool quorate_fetch(const struct request_call *call, int type, size_t offset, void *const *pages, size_t count, bool wants_digests)
{
	struct fetch *fetch = malloc(sizeof *fetch);
	void **places = fetch == NULL ? NULL : calloc(count, sizeof *places);
	if (places == NULL) {
		free(fetch);
		return false;
	}
	for (size_t i = 0; i < count; i++) {
		if (quorate_is_place(pages[i])) {
			quorate_keep_place(places[i] = pages[i]);
		}
	}
	memset(fetch, 0, offsetof(struct fetch, digests));
	fetch->patches = call->gateway->raft->patches;
	fetch->call = *call;
	fetch->type = type;
	fetch->offset = offset;
	fetch->wants_digests = wants_digests;
	fetch->is_intact = true;
	fetch->places = places;
	fetch->count = count;
	fetch->next = fetch->patches->disk.fetches;
	fetch->patches->disk.fetches = fetch;
	go_on(&fetch->chore);
	return true;
}

void quorate_forget_fetches(struct patches *patches, const struct gateway *gateway)
{
	for (struct fetch *fetch = patches->disk.fetches; fetch != NULL; fetch = fetch->next) {
		fetch->call.gateway = fetch->call.gateway == gateway ? NULL : fetch->call.gateway;
	}
}
