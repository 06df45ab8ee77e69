/* Frees memory for a claim that does not fit: README.md. */
#include "chores.h"
#include "node.h"
#include "readers/readers.h"
#include "requests/requests.h"

#include <stdio.h>
#include <sys/stat.h>

#include "src/raft/log.h"
#include "src/raft/progress.h"
#include "src/raft/uv.h"

/* All times are milliseconds. After a round has freed something, until the kernel's figure shows that. */
#define SETTLING 150
/* Between two passes over the caches, unless more was freed. */
#define SWEEP_PAUSE 1000
/* For how long writers wait for a follower that needs the log, and after how long a silence it is taken to be down. */
#define FOLLOWER_PATIENCE 10000
#define FOLLOWER_SILENCE 1500
/* A reader is idle after so long without a new statement, and a backup without a request. */
#define IDLE_READER 1000
#define IDLE_PIN 10000
/* Once old versions have been in the way for so long, any pause between two statements of their readers counts as idle. */
#define HINDRANCE 2000
/* An upload of which nothing has arrived for so long may have to give way. */
#define STALLED_UPLOAD 2000
/* A client has stalled once it has read nothing of an answer for so long. */
#define STALLED_DOWNLOAD 5000
/* After a snapshot has failed. */
#define SNAPSHOT_PAUSE 10000
#define WARNING_PAUSE 60000
/* A snapshot writes all data, so the log must be worth it: so many bytes, and a fraction of the data. The first two apply while nobody
 * waits. */
#define EARLY_LOG (8 * MIB)
#define EARLY_LOG_FRACTION 4
#define LEAST_LOG MIB
#define LEAST_LOG_FRACTION 64
/* At its start, a node loads no more than this fraction of its memory from the log that its snapshot has. */
#define TRAILING_FRACTION 16

static atomic_bool is_trimming;

static void *trim_heap(void *nothing)
{
	quorate_trim_heap();
	is_trimming = false;
	return nothing;
}

static void free_caches(struct patches *patches)
{
	queue *item;
	QUEUE_FOREACH (item, &patches->node->conns) {
		struct conn *connection = QUEUE_DATA(item, struct conn, queue);
		struct client *client = quorate_client_of(&connection->gateway);
		if (client == NULL || client->shared.state == IDLE) {
			quorate_free_idle_buffers(connection);
		}
		if (client != NULL && client->shared.state == IDLE) {
			quorate_memory_free_cache(client);
		}
	}
}

/* Returns the last entry that all have who can still catch up from the log: the followers that answer, and the archivers. */
static raft_index last_of_all(struct patches *patches)
{
	struct raft *raft = &patches->node->raft;
	raft_index last = UINT64_MAX;
	for (const struct feed_reader *one = patches->feed.readers; one < patches->feed.readers + MOST_FEED_READERS; one++) {
		if (uv_now(&patches->node->loop) < one->until && one->read >= raft->log->offset && one->read < last) {
			last = one->read;
		}
	}
	for (unsigned i = 0; raft->state == RAFT_LEADER && i < raft->configuration.n; i++) {
		const struct raft_progress *follower = &raft->leader_state.progress[i];
		const struct raft_server *server = &raft->configuration.servers[i];
		raft_index has = follower->state == PROGRESS__SNAPSHOT ? follower->snapshot_index : follower->match_index;
		if (server->id != raft->id && has >= raft->log->offset && has < last &&
		    quorate_now() - quorate_quota_heard(patches, server->id) < FOLLOWER_SILENCE) {
			last = has;
		}
	}
	return last;
}

/* The files keep what is dropped here. Reports whether anything was freed, or will be. */
static bool shorten_log(struct patches *patches, enum urgency urgency, uint64_t now)
{
	struct relief *relief = &patches->limits.relief;
	struct raft *raft = &patches->node->raft;
	if (raft->snapshot.pending.term != 0 || raft->snapshot.put.data != NULL) {
		relief->held_since = 0;
		return true;
	}
	raft_index snapshot = logSnapshotIndex(raft->log), stored = snapshot < raft->last_stored ? snapshot : raft->last_stored;
	raft_index has = last_of_all(patches);
	bool is_held = has < stored && quorate_log_size(raft, has, stored) >= LEAST_LOG;
	relief->held_since = !is_held || urgency < URGENT ? 0 : relief->held_since == 0 ? now : relief->held_since;
	/* They go on by the term of the entry that they have. The snapshot has that of its last one. */
	raft_index last = has == 0 ? 0 : has - 1;
	bool is_dear = has == snapshot && urgency == URGENT && quorate_log_size(raft, last, has) > LARGE_WORK;
	last = last > stored || is_dear || (relief->held_since != 0 && now - relief->held_since > FOLLOWER_PATIENCE) ? stored : last;
	if (last > raft->log->offset && quorate_log_size(raft, 0, last) >= LEAST_LOG) {
		logSnapshot(raft->log, snapshot, (unsigned)(snapshot - last));
		relief->shortenings++;
		return true;
	}
	struct page_totals pages;
	quorate_count_pages(&patches->node->vfs, &pages);
	int64_t log = quorate_log_size(raft, snapshot, raft->last_applied), data = (int64_t)pages.data_size;
	bool is_worth = urgency == AHEAD_OF_NEED ? log >= EARLY_LOG && log >= data / EARLY_LOG_FRACTION
						 : log >= LEAST_LOG && log >= data / LEAST_LOG_FRACTION;
	bool has_failed = relief->snapshot > snapshot && now - relief->snapshot_began < SNAPSHOT_PAUSE;
	if (is_held || !is_worth || has_failed || !IN(raft->state, RAFT_LEADER, RAFT_FOLLOWER)) {
		return false;
	}
	relief->snapshot = raft->last_applied;
	relief->snapshot_began = now;
	return quorate_take_snapshot(raft) == 0;
}

/* Returns the file of a connection whose client runs nothing, or NULL. */
static sqlite3_file *idle_file(struct conn *connection)
{
	struct client *client = quorate_client_of(&connection->gateway);
	bool is_blocked =
		client != NULL && client->shared.state == ANSWERING && uv_stream_get_write_queue_size(connection->transport.stream) > 0;
	bool is_idle = client != NULL && (client->shared.state == IDLE || is_blocked) && connection->gateway.leader->close_cb == NULL;
	return is_idle && !connection->closed ? client->file : NULL;
}

/* Returns the old version that such a client reads, or NULL. */
static const void *idle_version(struct conn *connection)
{
	sqlite3_file *file = idle_file(connection);
	return file == NULL ? NULL : quorate_old_version(file);
}

static const struct session *session_of(struct conn *connection)
{
	return &connection->gateway.leader->client->shared.session;
}

static void warn(struct patches *patches, uint64_t now, const char *deed)
{
	if (now >= patches->limits.relief.next_warning) {
		patches->limits.relief.next_warning = now + WARNING_PAUSE;
		quorate_tell("the node %s; find such clients with .sessions", deed);
	}
}

static bool may_end(struct conn *connection, uint64_t now, bool also_busy)
{
	const struct session *session = session_of(connection);
	return (also_busy ? session->transaction_at : session->changed_at) + IDLE_READER <= now;
}

/* Closes the databases of the idle readers of the oldest version. */
static void end_oldest_readers(struct patches *patches, uint64_t now)
{
	struct relief *relief = &patches->limits.relief;
	relief->hindered_since = now - relief->hindered_at > SWEEP_PAUSE ? now : relief->hindered_since;
	relief->hindered_at = now;
	bool also_busy = now - relief->hindered_since >= HINDRANCE;
	struct conn *oldest = NULL;
	queue *item;
	QUEUE_FOREACH (item, &patches->node->conns) {
		struct conn *connection = QUEUE_DATA(item, struct conn, queue);
		if (idle_version(connection) != NULL && may_end(connection, now, also_busy) &&
		    (oldest == NULL || session_of(connection)->transaction_at < session_of(oldest)->transaction_at)) {
			oldest = connection;
		}
	}
	if (oldest == NULL) {
		return;
	}
	const void *version = idle_version(oldest);
	QUEUE_FOREACH (item, &patches->node->conns) {
		struct conn *connection = QUEUE_DATA(item, struct conn, queue);
		if (idle_version(connection) == version && may_end(connection, now, also_busy)) {
			connection->origin.has_lost_snapshot = true;
			conn__on_leadership_lost(connection);
		}
	}
	warn(patches, now, "has ended idle read transactions, whose old pages it had no memory for");
}

void quorate_end_readers_of_files(struct patches *patches, uint64_t before, bool also_busy)
{
	uint64_t now = quorate_now();
	queue *item;
	QUEUE_FOREACH (item, &patches->node->conns) {
		struct conn *connection = QUEUE_DATA(item, struct conn, queue);
		sqlite3_file *file = idle_file(connection);
		if (file == NULL || connection->gateway.leader->client->has_lock || !quorate_keeps_files(file)) {
			continue;
		}
		if (session_of(connection)->transaction_at < before && may_end(connection, now, also_busy)) {
			connection->origin.has_lost_snapshot = true;
			conn__on_leadership_lost(connection);
			warn(patches, now, "has ended idle read transactions, whose old files it had no disk space for");
		}
	}
	while (quorate_end_oldest_view(patches, before < now - IDLE_READER ? before : now - IDLE_READER)) {
	}
	quorate_drop_idle_pins(patches, IDLE_PIN);
}

/* This and the next report whether they have found memory that is freed now, or will be by itself. */
static bool end_old_versions(struct patches *patches, uint64_t now)
{
	bool has_one = quorate_has_old_versions(&patches->node->vfs);
	if (has_one) {
		end_oldest_readers(patches, now);
		quorate_end_oldest_view(patches, now - IDLE_READER);
		quorate_drop_idle_pins(patches, IDLE_PIN);
	}
	return has_one;
}

/* A message that waits for a follower to read keeps its entries, also after the log has dropped them. */
static bool end_stalled_links(struct patches *patches, uint64_t now)
{
	struct raft *raft = &patches->node->raft;
	bool has_one = false;
	for (unsigned i = 0; i < raft->configuration.n; i++) {
		raft_id id = raft->configuration.servers[i].id;
		has_one |= quorate_has_unsent(raft->io, id, LEAST_LOG, now - quorate_quota_heard(patches, id) >= FOLLOWER_SILENCE);
	}
	return has_one;
}

/* What has arrived of a request needs no claim. */
static void review_uploads(struct patches *patches)
{
	for (queue *item = queue_head(&patches->node->conns); patches->limits.intake.uploads > 0 && item != &patches->node->conns;
	     item = queue_next(item)) {
		struct conn *connection = QUEUE_DATA(item, struct conn, queue);
		if (connection->origin.is_upload && (int64_t)connection->transport.read.len < connection->origin.claim) {
			quorate_set_claim(&connection->origin.claim, (int64_t)connection->transport.read.len);
			connection->origin.arrived_at = quorate_now();
		}
	}
}

/* Reports whether it has closed a connection. */
static bool end_stalled_uploads(struct patches *patches)
{
	bool has_ended = false;
	review_uploads(patches);
	queue *item;
	QUEUE_FOREACH (item, &patches->node->conns) {
		struct conn *connection = QUEUE_DATA(item, struct conn, queue);
		struct origin *origin = &connection->origin;
		if (origin->is_upload && origin->claim > LARGE_WORK && !connection->closed &&
		    quorate_now() - origin->arrived_at > STALLED_UPLOAD) {
			conn__stop(connection);
			has_ended = true;
		}
	}
	return has_ended;
}

static bool is_stalled(struct conn *connection, uint64_t now)
{
	struct origin *origin = &connection->origin;
	size_t unsent = connection->closed ? 0 : uv_stream_get_write_queue_size(connection->transport.stream);
	return unsent > 0 && origin->unsent == unsent && now - origin->unsent_since > STALLED_DOWNLOAD;
}

static void review_downloads(struct patches *patches, uint64_t now)
{
	queue *item;
	QUEUE_FOREACH (item, &patches->node->conns) {
		struct conn *connection = QUEUE_DATA(item, struct conn, queue);
		size_t unsent = connection->closed ? 0 : uv_stream_get_write_queue_size(connection->transport.stream);
		if (unsent != connection->origin.unsent) {
			connection->origin.unsent = unsent;
			connection->origin.unsent_since = now;
		}
	}
}

/* Closes those that have stalled for longest, until that frees LARGE_WORK. */
static bool end_stalled_downloads(struct patches *patches, uint64_t now)
{
	int64_t freed = 0;
	while (freed < LARGE_WORK) {
		struct conn *oldest = NULL;
		queue *item;
		QUEUE_FOREACH (item, &patches->node->conns) {
			struct conn *one = QUEUE_DATA(item, struct conn, queue);
			if (is_stalled(one, now) && (oldest == NULL || one->origin.unsent_since < oldest->origin.unsent_since)) {
				oldest = one;
			}
		}
		if (oldest == NULL) {
			break;
		}
		const struct client *client = quorate_client_of(&oldest->gateway);
		freed += PER_CONNECTION + quorate_size_of_buffer(&oldest->write) + (client == NULL ? 0 : quorate_memory_held(client));
		warn(patches, now, "has closed connections that did not read their results, for which it had no memory");
		conn__stop(oldest);
	}
	return freed > 0;
}

bool quorate_relieve(struct patches *patches, enum urgency urgency)
{
	struct relief *relief = &patches->limits.relief;
	uint64_t now = quorate_now();
	if (now >= relief->last_round + RELIEF_ROUND || urgency > relief->urgency) {
		relief->last_round = now;
		relief->urgency = urgency;
		bool sweeps = now >= relief->last_sweep + SWEEP_PAUSE, has_freed = false;
		if (sweeps && urgency > AHEAD_OF_NEED) {
			relief->last_sweep = now;
			free_caches(patches);
		}
		bool has_pages = quorate_free_old_pages(&patches->node->vfs) >= LEAST_LOG;
		has_pages |= patches->disk.is_used && quorate_store_old_pages(patches, true);
		has_freed = (patches->disk.is_used ? quorate_settle_log(patches, true) : shorten_log(patches, urgency, now)) || has_pages;
		/* The work of others is ended only after all else has shown its effect. A reader that is not idle may end by itself. */
		if (!has_freed && !sweeps && now >= relief->busy_until && urgency == URGENT) {
			has_freed = end_stalled_links(patches, now) || end_stalled_uploads(patches) ||
				    end_stalled_downloads(patches, now) || end_old_versions(patches, now);
		}
		if (has_freed || relief->last_sweep == now) {
			relief->busy_until = now + SETTLING;
			quorate_arena_trim(patches->arena);
			/* Under a ulimit, the stack of that thread would take more than it frees. */
			if (quorate_address_size() == UNLIMITED && !atomic_exchange(&is_trimming, true) &&
			    !quorate_start_thread(NULL, trim_heap, NULL)) {
				is_trimming = false;
			}
		}
		relief->has_hope = now < relief->busy_until || is_trimming || relief->held_since != 0;
	}
	return relief->has_hope;
}

void quorate_relief_tick(struct patches *patches)
{
	review_uploads(patches);
	review_downloads(patches, quorate_now());
	if (quorate_has_crowd()) {
		const struct raft *raft = &patches->node->raft;
		struct page_totals pages;
		quorate_count_pages(&patches->node->vfs, &pages);
		int64_t all = (int64_t)quorate_arena_size(patches->arena);
		quorate_count_passing(all - quorate_least(all, patches->disk.is_used ? 0 : (int64_t)pages.data_size) +
				      quorate_log_size(raft, 0, raft->last_applied));
	}
	if (quorate_is_short_of_memory() && quorate_now() >= patches->limits.relief.busy_until) {
		quorate_relieve(patches, AHEAD_OF_NEED);
	}
}

void quorate_answer_waiters(struct patches *patches)
{
	struct relief *relief = &patches->limits.relief;
	uint64_t asked = relief->asked;
	if (asked != relief->answered) {
		relief->answer = patches->node->running && quorate_relieve(patches, relief->urgent_waiters > 0 ? URGENT : WANTED);
		relief->has_busy_others = patches->threads.unfinished > (unsigned)relief->waiters || patches->limits.intake.uploads > 0;
		relief->answered = asked;
	}
}

size_t quorate_first_segment(struct raft_io *io, const struct uvSegmentInfo *segments, size_t first, size_t last, uint64_t snapshot)
{
	const struct uv *files = io->impl;
	const struct patches *patches = io->raft == NULL ? NULL : io->raft->patches;
	int64_t room = patches == NULL ? UNLIMITED : (int64_t)quorate_memory_size() / TRAILING_FRACTION;
	/* On disk, they would only cost time. */
	room = quorate_is_on_disk(patches) ? quorate_least(room, MOST_TRAILING) : room;
	for (; room < UNLIMITED && last > first; last--) {
		char path[sizeof files->dir + sizeof segments->filename + 1];
		struct stat status;
		snprintf(path, sizeof path, "%s/%s", files->dir, segments[last - 1].filename);
		if (segments[last - 1].end_index <= snapshot && stat(path, &status) == 0 && (room -= status.st_size) < 0) {
			return last;
		}
	}
	return first;
}
