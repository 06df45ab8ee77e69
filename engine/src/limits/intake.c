/* Reads the body of a request, or of a message of raft, only once it has a claim: README.md.
 *
 * One that does not fit stays in its socket, which slows its sender down, while relief.c frees memory. */
#include "node.h"
#include "raft/raft.h"
#include "requests/requests.h"

#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>

#include "src/raft/log.h"

/* Milliseconds: between two tries, and for all of them. */
#define RETRY 10
#define PATIENCE 30000
/* A request waits for other uploads as long as one begins or ends this often. */
#define UPLOAD_PACE 3000
#define WARNING_PAUSE 60000
/* Beside a value of a request, SQLite has its record, its pages and their frames, and then raft its entry and a copy. */
#define COPIES_OF_VALUE 5
/* Beside a message, a follower has the copy that it writes, and the pages. A small entry is copied once more. */
#define COPIES_OF_ENTRY 3
/* What the sockets and the relay hold of a request that waits. */
#define IN_TRANSIT (384 * KIB)
/* Pages are checkpointed while a backlog is applied, so one of a single database needs no more than its largest entry and this. */
#define FOR_BACKLOG (16 * MIB)
/* What a follower cannot free for an entry, beside its data: its threads and buffers, and a fraction of the memory for lists and page
 * tables. */
#define LEAST_USE (16 * MIB)
#define USE_FRACTION 32
/* What an entry needs beside its copies: the rest of `need_of`, and what nobody claims. */
#define BESIDE_ENTRY (2 * LARGE_WORK + 8 * MIB)
/* The milliseconds for which a node reports that it has lacked the memory for an entry. */
#define REFUSAL_TIME 60000

static void retry(uv_timer_t *timer)
{
	struct patches *patches = timer->data;
	struct intake *intake = &patches->limits.intake;
	intake->has_waiters = false;
	for (queue *item = queue_head(&patches->node->conns), *next; patches->node->running && item != &patches->node->conns; item = next) {
		struct conn *connection = QUEUE_DATA(item, struct conn, queue);
		next = queue_next(item);
		if (connection->origin.waits_since != 0 && !connection->closed && connection->origin.read_request(connection) != 0) {
			conn__stop(connection);
		}
	}
	if (patches->node->running) {
		quorate_resume_payloads(&patches->node->raft_io);
	}
	if (!intake->has_waiters) {
		intake->timer = NULL;
		uv_close((uv_handle_t *)timer, (uv_close_cb)free);
	}
}

/* Reports whether it will be tried again. */
static bool postpone(struct patches *patches, uint64_t *since)
{
	struct intake *intake = &patches->limits.intake;
	*since = *since == 0 ? quorate_now() : *since;
	if (quorate_now() - *since > PATIENCE || !patches->node->running) {
		return false;
	}
	if (intake->timer == NULL && (intake->timer = malloc(sizeof *intake->timer)) != NULL) {
		uv_timer_init(&patches->node->loop, intake->timer);
		intake->timer->data = patches;
		uv_timer_start(intake->timer, retry, RETRY, RETRY);
	}
	return intake->has_waiters = intake->timer != NULL;
}

/* The buffers of requests that wait for the write lock must leave its owner the room for its work. */
static bool waits_for_room(struct conn *connection, enum demand demand, int64_t size)
{
	struct patches *patches = connection->gateway.raft->patches;
	struct intake *intake = &patches->limits.intake;
	struct client *client = quorate_client_of(&connection->gateway);
	bool copies = connection->request.type == REQUEST_COPY;
	int64_t for_load = copies && client != NULL ? quorate_load_needs(client) : 0;
	if (size <= CROWD_STEP && for_load == 0) {
		return false;
	}
	bool has_rivals = intake->uploads > 0 && quorate_now() - intake->last_upload < UPLOAD_PACE && (client == NULL || !client->has_lock);
	int64_t wanted = size + (has_rivals || copies ? COPIES_OF_VALUE * size : 0) + for_load;
	/* The oldest has its turn first, and one look at the memory serves all. */
	bool is_behind =
		connection->origin.waits_since > intake->refused_since && intake->refused_at + RETRY / 2 > uv_now(&patches->node->loop);
	if (!(is_behind && has_rivals) && quorate_has_room(for_load > 0 ? LARGE_COMMIT : demand, wanted)) {
		return false;
	}
	bool has_hope = (quorate_relieve(patches, URGENT) || has_rivals) && (uint64_t)size < quorate_memory_size();
	bool waits = has_hope && (connection->origin.claim > 0 || quorate_claim(&connection->origin.claim, LONG_ANSWER, IN_TRANSIT)) &&
		     postpone(patches, &connection->origin.waits_since);
	if (waits && !is_behind) {
		intake->refused_since = connection->origin.waits_since;
		intake->refused_at = uv_now(&patches->node->loop);
	}
	return waits;
}

/* The loop makes the answers of a backup, and cannot wait then. Like light work, it outwaits statements and commits. */
static enum admission admit_backup(struct patches *patches, struct origin *origin)
{
	const struct raft *raft = &patches->node->raft;
	bool fits = quorate_has_room(LIGHT_WORK, LARGE_WORK);
	bool is_at_work =
		patches->threads.unfinished > 0 || patches->limits.intake.uploads > 0 || raft->last_applied < logLastIndex(raft->log);
	if (!fits && (quorate_relieve(patches, WANTED) || is_at_work) && postpone(patches, &origin->waits_since)) {
		return WAITS;
	}
	origin->waits_since = 0;
	return fits || quorate_has_room(LAST_RESORT, LARGE_WORK) ? ADMITTED : NOT_ADMITTED;
}

enum admission quorate_admit_request(struct conn *connection, int64_t size)
{
	struct origin *origin = &connection->origin;
	struct patches *patches = connection->gateway.raft->patches;
	bool is_large = size > LARGE_WORK;
	enum demand demand = is_large ? BULK : OTHER_WORK;
	if (patches != NULL && size <= CROWD_STEP && connection->request.type == REQUEST_COPY &&
	    quorate_has_pin(patches, &connection->gateway)) {
		return admit_backup(patches, origin);
	}
	if (patches != NULL && waits_for_room(connection, demand, size)) {
		return WAITS;
	}
	origin->waits_since = 0;
	if (size <= CROWD_STEP) {
		return ADMITTED;
	}
	/* A buffer grows by doubling. */
	if (!quorate_claim(&origin->claim, demand, is_large ? size : 2 * size) ||
	    !quorate_has_addresses(UINT64_C(2) << (63 - __builtin_clzll((uint64_t)size)))) {
		quorate_end_claim(&origin->claim);
		return NOT_ADMITTED;
	}
	quorate_set_claim(&origin->claim, size);
	if (size > quorate_size_of_buffer(&connection->read)) {
		quorate_crowd_count(&origin->buffers, origin->buffers.held + size);
	}
	if (patches != NULL) {
		origin->is_upload = true;
		origin->arrived_at = quorate_now();
		patches->limits.intake.uploads++;
		patches->limits.intake.last_upload = quorate_now();
	}
	return ADMITTED;
}

/* Returns what a follower needs for the entries that it has yet to store or apply: for the largest, and so much for the others. Those of a
 * leader have the claims of their commits. */
static int64_t need_of_backlog(const struct raft *raft, int64_t for_others)
{
	int64_t sum = 0, largest = 0;
	raft_index index = raft->state == RAFT_FOLLOWER ? logLastIndex(raft->log) : 0;
	for (const struct raft_entry *entry; index > raft->last_applied && (entry = logGet(raft->log, index)) != NULL; index--) {
		int64_t need = quorate_is_cold(entry) ? 0 : (int64_t)entry->buf.len * (index > raft->last_stored ? 2 : 1);
		sum += need;
		largest = need > largest ? need : largest;
	}
	return quorate_least(sum, largest + for_others);
}

/* Returns what a node needs for the payload of a message, until that is applied. */
static int64_t need_of(struct raft_io *io, const struct raft_message *message, int64_t size)
{
	if (message->type != RAFT_IO_INSTALL_SNAPSHOT) {
		return COPIES_OF_ENTRY * size + quorate_least(size, 2 * LARGE_WORK);
	}
	/* Its pages take the place of the old ones, and it is given back while they are copied. */
	struct page_totals pages;
	quorate_count_pages(&io->raft->patches->node->vfs, &pages);
	int64_t growth = size - quorate_least(size, (int64_t)pages.data_size);
	return (quorate_will_spool(io, (size_t)size) ? growth : size) + LARGE_WORK;
}

enum admission quorate_admit_payload(struct raft_io *io, const struct raft_message *message, size_t size, int socket,
				     struct arrival *arrival)
{
	struct patches *patches = io->raft == NULL ? NULL : io->raft->patches;
	if (patches == NULL) {
		return ADMITTED;
	}
	if (patches->disk.is_used && message->type == RAFT_IO_INSTALL_SNAPSHOT) {
		quorate_note_arriving(io, message);
		return quorate_admit_snapshot(patches, size, arrival);
	}
	int64_t need = need_of(io, message, (int64_t)size);
	bool fits = quorate_claim(&arrival->claim, LIGHT_WORK, need);
	if (!fits && poll(&(struct pollfd){ .fd = socket, .events = POLLRDHUP }, 1, 0) > 0) {
		return NOT_ADMITTED;
	}
	const struct raft *raft = io->raft;
	bool is_at_work = raft->last_stored < logLastIndex(raft->log) || raft->last_applied < raft->commit_index;
	if (!fits && (quorate_relieve(patches, URGENT) || is_at_work) && postpone(patches, &arrival->waits_since)) {
		quorate_note_arriving(io, message);
		return WAITS;
	}
	if (!fits) {
		/* A node that has just started applies its log only once it has read a message. */
		quorate_set_claim(&patches->limits.intake.backlog, need_of_backlog(raft, FOR_BACKLOG));
		fits = quorate_claim(&arrival->claim, LAST_RESORT, need);
	}
	if (!fits) {
		/* The leader sends it again. */
		quorate_drop_idle_pins(patches, 0);
		if (message->type == RAFT_IO_APPEND_ENTRIES) {
			patches->limits.intake.refused_size = (int64_t)size;
			patches->limits.intake.refused_until = quorate_now() + REFUSAL_TIME;
		}
	}
	if (fits && (int64_t)size >= patches->limits.intake.refused_size) {
		patches->limits.intake.refused_until = 0;
	}
	arrival->waits_since = 0;
	if (!fits && quorate_now() >= patches->limits.intake.next_warning) {
		patches->limits.intake.next_warning = quorate_now() + WARNING_PAUSE;
		quorate_tell("the node falls behind: it lacks %" PRId64
			     " MiB of memory for what its leader sends; give it as much as the others have, and their --storage",
			     need / MIB + 1);
	}
	return fits ? ADMITTED : NOT_ADMITTED;
}

/* All else that the node holds can be freed, so no commit is refused for a moment's use. What other programs hold shows by a refusal. */
int64_t quorate_largest_intake(struct patches *patches)
{
	const struct intake *intake = &patches->limits.intake;
	struct page_totals pages;
	quorate_count_pages(&patches->node->vfs, &pages);
	int64_t size = quorate_least(quorate_known_memory_size(), (int64_t)quorate_address_size());
	int64_t room = size - size / USE_FRACTION - LEAST_USE - (patches->disk.is_used ? 0 : (int64_t)pages.data_size),
		left = quorate_memory_left();
	/* With swap, more may be left than the memory has. */
	int64_t largest = ((room > left ? room : left) - BESIDE_ENTRY) / COPIES_OF_ENTRY;
	return quorate_now() < intake->refused_until ? quorate_least(largest, intake->refused_size - 1) : largest;
}

void quorate_claim_backlog(struct patches *patches)
{
	quorate_set_claim(&patches->limits.intake.backlog, need_of_backlog(&patches->node->raft, UNLIMITED));
}
