/* COPY_LOG: the committed entries of the log, each with its time, for `quorate backup --follow`. src/dqlite/copies/feed.rs is the client.
 *
 * The client polls, and gets what raft keeps anyway, so no write ever waits for it. All of this runs on the node's loop. */
#include "node.h"
#include "requests/requests.h"
#include "storage/storage.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <xxhash.h>

#include "src/raft/log.h"

/* The bytes of entries in one answer. */
#define ANSWER_SIZE (1 << 20)
/* The milliseconds after its last request for which a snapshot spares the entries that a client has yet to read. */
#define READER_TIMEOUT 5000
/* The microseconds by which the clock may go back unnoticed. */
#define LARGEST_SLEW 1000

/* Microseconds since 1970. No two calls in a row return the same. */
static uint64_t tick(struct feed *feed)
{
	struct timespec time;
	clock_gettime(CLOCK_REALTIME, &time);
	uint64_t now = (uint64_t)time.tv_sec * 1000000 + (uint64_t)time.tv_nsec / 1000;
	return feed->time = now <= feed->time && feed->time - now < LARGEST_SLEW ? feed->time + 1 : now;
}

void quorate_stamp(struct raft *raft, const struct raft_buffer *entry)
{
	char *place = raft->patches == NULL ? NULL : quorate_time_in(entry);
	if (place != NULL) {
		uint64_t time = ByteFlipLe64(tick(&raft->patches->feed));
		memcpy(place, &time, sizeof time);
	}
}

static bool is_commit(const struct raft_entry *entry)
{
	return entry->type == RAFT_COMMAND && quorate_time_in(&entry->buf) != NULL;
}

/* Returns NULL for an entry that the log lacks, or that is being read from the disk. Only a command has its bytes. */
static const struct raft_entry *entry_at(struct raft *raft, raft_index index)
{
	const struct raft_entry *entry = logGet(raft->log, index);
	return entry != NULL && entry->type == RAFT_COMMAND ? quorate_whole_entry(raft, index, FOR_FEED) : entry;
}

/* Sets the time of the first commit that the log has from `index` on, in the direction of `step`, if there is one. Returns false if that is
 * not known yet. */
static bool find_time(struct raft *raft, raft_index index, int step, uint64_t *time)
{
	for (const struct raft_entry *entry; index > 0 && (entry = entry_at(raft, index)) != NULL; index += (raft_index)step) {
		if (is_commit(entry)) {
			memcpy(time, quorate_time_in(&entry->buf), sizeof *time);
			size_t hashed = entry->buf.len < ANSWER_SIZE ? entry->buf.len : ANSWER_SIZE;
			*time = *time != 0 ? ByteFlipLe64(*time) : XXH64(entry->buf.base, hashed, 0) % LARGEST_HASH + 1;
			return true;
		}
	}
	return logGet(raft->log, index) == NULL;
}

static bool can_answer(struct raft *raft, raft_index after)
{
	uint64_t time;
	return raft->state != RAFT_LEADER || raft->last_applied < raft->patches->lease.inherited || after > raft->last_applied ||
	       (find_time(raft, after, -1, &time) && find_time(raft, after + 1, 1, &time));
}

bool quorate_feed_holds(const struct request_call *call)
{
	struct raft *raft = call->gateway->raft;
	struct cursor cursor = call->request->cursor;
	uint64_t action, after;
	if (!raft->patches->disk.is_used || call->type != REQUEST_COPY || uint64__decode(&cursor, &action) != 0 ||
	    !IN(action, COPY_LOG, COPY_LOG_AND_PIN) || uint64__decode(&cursor, &after) != 0 ||
	    can_answer(raft, after == 0 ? raft->last_applied : after)) {
		return false;
	}
	struct waiting_request *request = malloc(sizeof *request);
	if (request != NULL) {
		*request = (struct waiting_request){ *call, raft->patches->feed.waiting };
		raft->patches->feed.waiting = request;
	}
	return request != NULL;
}

void quorate_feed_forget(struct patches *patches, const struct gateway *gateway)
{
	for (struct waiting_request **place = &patches->feed.waiting, *request; (request = *place) != NULL; place = &request->next) {
		if (request->call.gateway == gateway) {
			*place = request->next;
			return free(request);
		}
	}
}

/* A new client takes the place of the one that has been silent for longest. */
static struct feed_reader *reader_of(struct feed *feed, const struct gateway *gateway)
{
	struct feed_reader *found = feed->readers;
	for (struct feed_reader *one = found; one < feed->readers + MOST_FEED_READERS && found->gateway != gateway; one++) {
		found = one->gateway == gateway || one->until < found->until ? one : found;
	}
	return found;
}

int quorate_put_log(struct gateway *gateway, raft_index after, uint64_t offset, struct buffer *answer, bool *is_complete)
{
	struct raft *raft = gateway->raft;
	struct patches *patches = raft->patches;
	/* lease.c has held the request until a majority has confirmed the leader. */
	if (raft->state != RAFT_LEADER || raft->last_applied == 0 || raft->last_applied < patches->lease.inherited) {
		return SQLITE_IOERR_NOT_LEADER;
	}
	after = after == 0 ? raft->last_applied : after;
	raft_index asked = after;
	bool is_applied = after <= raft->last_applied;
	uint64_t now = tick(&patches->feed), next_time = now + 1, own_time = 0;
	/* They have left the memory while the request waited for the lease. */
	if (!find_time(raft, raft->last_applied + 1, 1, &next_time) || (is_applied && !find_time(raft, after, -1, &own_time))) {
		return CONNECT_AGAIN;
	}
	uint64_t head[] = {
		raft->current_term, raft->last_applied, now, next_time - 1, is_applied ? logTermOf(raft->log, after) : 0, own_time
	};
	int code = quorate_put_words(answer, head, sizeof head / sizeof *head);
	size_t end = answer->offset + ANSWER_SIZE;
	for (const struct raft_entry *entry;
	     code == SQLITE_OK && after < raft->last_applied && answer->offset < end && (entry = entry_at(raft, after + 1)) != NULL;) {
		uint64_t size = is_commit(entry) ? quorate_size_without_ids(&entry->buf) : 0;
		if (offset > size) {
			return SQLITE_RANGE;
		}
		uint64_t part = size - offset < ANSWER_SIZE ? size - offset : ANSWER_SIZE;
		code = quorate_put_words(answer, (uint64_t[]){ entry->term, size, part }, 3);
		code = code != SQLITE_OK || part == 0 ? code : quorate_put(answer, (char *)entry->buf.base + offset, part);
		after += offset + part == size;
		offset = 0;
	}
	*is_complete = after == raft->last_applied;
	*reader_of(&patches->feed, gateway) = (struct feed_reader){ gateway, asked, after, uv_now(&patches->node->loop) + READER_TIMEOUT };
	return code;
}
