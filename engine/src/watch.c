/* Reports the state of a node, and how long its writes take, to src/embedded/node/monitor.
 *
 * The loop reports at each tick, and after a message that has changed its standing. No other thread reads the node, so a scrape cannot
 * delay it, and a report is the proof that the loop runs. engine/changes/watch.change calls this. */
#include "node.h"
#include "readers/readers.h"
#include "requests/requests.h"
#include "storage/storage.h"

#include <stdlib.h>
#include <string.h>

#include "src/raft/log.h"
#include "src/raft/progress.h"

#define MILLISECOND UINT64_C(1000000)
/* Reading the account takes a walk over the log. */
#define ACCOUNT_PAUSE (500 * MILLISECOND)

EXPORTED void quorate_engine_watch(struct patches *patches, const struct watch_calls *calls, const void *context, bool wants_totals);
EXPORTED void quorate_engine_describe(struct patches *patches, describe_node *describe);

/* The types of engine/watch.rs. Only a leader knows `heard` and `lag`. */
struct watched_member {
	uint64_t id;
	const char *address;
	uint64_t role, heard, lag;
};

struct observation {
	uint64_t now, id, term, leader;
	const char *leader_address;
	const struct watched_member *members;
	uint64_t member_count, heartbeat, patience;
	uint64_t elections, committed, applied, log_entries, write_began, write_size;
	struct session_totals sessions;
	struct page_totals pages;
	uint64_t commits, commit_entries, lost_commits;
	uint64_t data_limit;
	uint64_t memory[FIGURES];
	uint64_t is_full;
};

struct watch_calls {
	void (*observe)(const void *context, const struct observation *observation);
	void (*note_commit)(const void *context, uint64_t duration);
	void (*note_flush)(const void *context, uint64_t duration, uint64_t size);
};

_Static_assert(RAFT_STANDBY == 0 && RAFT_VOTER == 1 && sizeof(struct session_totals) == 32, "engine/watch.rs has other types");

static struct watch *watch_of(const struct raft *raft)
{
	return raft == NULL || raft->patches == NULL || raft->patches->watch.calls == NULL ? NULL : &raft->patches->watch;
}

/* The longest silence that raft itself accepts of a leader, and of a majority. */
static uint64_t patience(const struct raft *raft)
{
	return 2 * MILLISECOND * raft->election_timeout;
}

/* A follower keeps its leader when a candidate raises the term. */
static raft_id named_leader(const struct raft *raft)
{
	bool follows = raft->state == RAFT_FOLLOWER && raft->patches->watch.leader_term == raft->current_term;
	return raft->state == RAFT_LEADER ? raft->id : follows ? raft->follower_state.current_leader.id : 0;
}

/* A stand-by never starts an election, so raft would name its last leader for ever. */
static raft_id leader_of(const struct raft *raft)
{
	bool is_silent = raft->state == RAFT_FOLLOWER && quorate_boot_time() > raft->patches->lease.heard + patience(raft);
	return is_silent ? 0 : named_leader(raft);
}

static raft_index committed(const struct watch *watch, const struct raft *raft)
{
	return watch->leader_commit > raft->commit_index ? watch->leader_commit : raft->commit_index;
}

static raft_index configuration_of(const struct raft *raft)
{
	return raft->configuration_uncommitted_index != 0 ? raft->configuration_uncommitted_index : raft->configuration_committed_index;
}

static struct watched_member *find_member(const struct watch *watch, raft_id id)
{
	for (unsigned i = 0; i < watch->member_count; i++) {
		if (watch->members[i].id == id) {
			return &watch->members[i];
		}
	}
	return NULL;
}

/* A member's silence counts from when this leader began to send to it. Returns false if there is no memory. */
static bool list_members(struct watch *watch, const struct raft *raft, uint64_t now)
{
	struct watched_member *members = calloc(raft->configuration.n + 1, sizeof *members);
	if (members == NULL) {
		return false;
	}
	const struct raft_progress *progress = raft->state == RAFT_LEADER ? raft->leader_state.progress : NULL;
	bool has_led = progress != NULL && watch->state == RAFT_LEADER && watch->term == raft->current_term;
	for (unsigned i = 0; i < raft->configuration.n; i++) {
		const struct raft_server *server = &raft->configuration.servers[i];
		const struct watched_member *known = has_led && server->id != raft->id ? find_member(watch, server->id) : NULL;
		raft_index stored = progress == NULL ? raft->commit_index : progress[i].match_index;
		members[i] = (struct watched_member){
			.id = server->id,
			.address = server->address,
			.role = (uint64_t)server->role,
			.heard = known != NULL && known->role != RAFT_SPARE ? known->heard : now,
			.lag = stored < raft->commit_index ? raft->commit_index - stored : 0,
		};
	}
	free(watch->members);
	watch->members = members;
	watch->member_count = raft->configuration.n;
	return true;
}

static void read_account(struct watch *watch, const struct raft *raft)
{
	uint64_t pages = watch->pages.data_size, all = quorate_arena_size(raft->patches->arena), least = pages + watch->pages.wal_size;
	if (raft->patches->disk.is_used) {
		least = watch->pages.wal_size;
		pages = all > least ? all - least : 0;
	}
	quorate_read_account(watch->memory);
	watch->memory[OF_READS] = quorate_pages_read();
	watch->memory[OF_SQL] = watch->memory[OF_BUFFERS] = 0;
	queue *item;
	QUEUE_FOREACH (item, &raft->patches->node->conns) {
		const struct conn *connection = QUEUE_DATA(item, struct conn, queue);
		const struct client *client = quorate_client_of(&connection->gateway);
		watch->memory[OF_SQL] += client == NULL ? 0 : (uint64_t)quorate_memory_held(client);
		watch->memory[OF_BUFFERS] += (uint64_t)connection->origin.buffers.held;
	}
	watch->memory[OF_PAGES] = pages;
	watch->memory[OF_OLD_PAGES] = (all > least ? all : least) - pages;
	watch->memory[OF_LOG] = (uint64_t)quorate_log_size(raft, 0, logLastIndex(raft->log));
}

static void report(struct watch *watch, struct raft *raft, bool with_totals)
{
	uint64_t now = uv_hrtime();
	if (!list_members(watch, raft, now)) {
		return;
	}
	watch->state = raft->state;
	watch->term = raft->current_term;
	watch->leader = leader_of(raft);
	watch->configuration = configuration_of(raft);
	watch->lags = raft->state == RAFT_FOLLOWER && raft->last_applied < committed(watch, raft);
	struct observation observation = {
		.now = now,
		.id = raft->id,
		.term = raft->current_term,
		.leader = watch->leader,
		.leader_address = raft->state == RAFT_FOLLOWER ? raft->follower_state.current_leader.address : raft->address,
		.members = watch->members,
		.member_count = watch->member_count,
		.heartbeat = MILLISECOND * raft->heartbeat_timeout,
		.patience = patience(raft),
		.elections = watch->elections,
		.committed = committed(watch, raft),
		.applied = raft->last_applied,
		.log_entries = logNumEntries(raft->log),
		.write_began = watch->write_began,
		.write_size = watch->write_size,
		.commits = raft->patches->commit_totals.commits,
		.commit_entries = raft->patches->commit_totals.entries,
		.lost_commits = raft->patches->commit_totals.lost,
		.data_limit = raft->patches->quota.limit,
		.is_full = raft->patches->quota.is_full,
	};
	if (with_totals) {
		count_sessions(raft->patches->node, &watch->sessions);
		quorate_count_pages(&raft->patches->node->vfs, &watch->pages);
	}
	if (with_totals && now >= watch->next_account) {
		watch->next_account = now + ACCOUNT_PAUSE;
		read_account(watch, raft);
	}
	memcpy(observation.memory, watch->memory, sizeof watch->memory);
	observation.sessions = watch->sessions;
	observation.pages = watch->pages;
	watch->calls->observe(watch->context, &observation);
}

void quorate_watch_tick(struct raft *raft)
{
	struct watch *watch = watch_of(raft);
	if (watch != NULL) {
		report(watch, raft, watch->wants_totals);
	}
}

void quorate_watch_message(struct patches *patches, const struct raft_message *message)
{
	struct watch *watch = &patches->watch;
	const struct raft *raft = &patches->node->raft;
	if (watch->calls == NULL) {
		return;
	}
	struct watched_member *sender = raft->state == RAFT_LEADER ? find_member(watch, message->server_id) : NULL;
	if (sender != NULL && message->type == RAFT_IO_APPEND_ENTRIES_RESULT) {
		sender->heard = uv_hrtime();
	} else if (message->type == RAFT_IO_APPEND_ENTRIES && message->append_entries.term >= raft->current_term) {
		watch->leader_term = message->append_entries.term;
		watch->leader_commit = message->append_entries.leader_commit;
	}
}

void quorate_watch_changes(struct patches *patches)
{
	struct watch *watch = &patches->watch;
	struct raft *raft = &patches->node->raft;
	if (watch->calls != NULL &&
	    (watch->state != raft->state || watch->term != raft->current_term || watch->leader != named_leader(raft) ||
	     watch->configuration != configuration_of(raft) || (watch->lags && raft->last_applied >= committed(watch, raft)))) {
		report(watch, raft, false);
	}
}

/* Raft does not use the reserved fields of a request. */
void quorate_watch_proposal(struct raft *raft, struct raft_apply *request)
{
	if (watch_of(raft) != NULL) {
		request->reserved[0] = uv_hrtime();
	}
}

void quorate_watch_commit(struct raft *raft, const struct raft_apply *request)
{
	struct watch *watch = watch_of(raft);
	if (watch != NULL) {
		watch->calls->note_commit(watch->context, uv_hrtime() - request->reserved[0]);
	}
}

/* The log has one write at a time, which returns when the bytes are on the disk. */
void quorate_watch_write(struct raft_io *io, size_t size)
{
	struct watch *watch = watch_of(io->raft);
	if (watch == NULL) {
		return;
	}
	uint64_t now = uv_hrtime();
	if (size == 0 && watch->write_size != 0) {
		watch->calls->note_flush(watch->context, now - watch->write_began, watch->write_size);
	}
	watch->write_began = now;
	watch->write_size = size;
}

static int set_term(struct raft_io *io, raft_term term)
{
	struct watch *watch = &io->raft->patches->watch;
	uint64_t began = uv_hrtime();
	int code = watch->set_term(io, term);
	watch->calls->note_flush(watch->context, uv_hrtime() - began, 0);
	return code;
}

/* An election begins with the candidate's vote for itself. */
static int set_vote(struct raft_io *io, raft_id id)
{
	struct watch *watch = &io->raft->patches->watch;
	uint64_t began = uv_hrtime();
	int code = watch->set_vote(io, id);
	watch->calls->note_flush(watch->context, uv_hrtime() - began, 0);
	watch->elections += code == 0 && id == io->raft->id;
	return code;
}

/* For a node that is not started. The calls are made on its loop, and `context` must be valid for as long as that runs. The totals take
 * a walk over all connections and databases at each tick. */
void quorate_engine_watch(struct patches *patches, const struct watch_calls *calls, const void *context, bool wants_totals)
{
	OWNS(patches);
	struct raft_io *io = &patches->node->raft_io;
	patches->watch = (struct watch){
		.calls = calls,
		.context = context,
		.wants_totals = wants_totals,
		.set_term = io->set_term,
		.set_vote = io->set_vote,
	};
	io->set_term = set_term;
	io->set_vote = set_vote;
}

/* For a node that is watched, and not started. */
void quorate_engine_describe(struct patches *patches, describe_node *describe)
{
	OWNS(patches);
	patches->watch.describe = describe;
}

int quorate_put_facts(struct patches *patches, struct buffer *answer)
{
	const struct watch *watch = &patches->watch;
	return watch->describe == NULL ? SQLITE_MISUSE : watch->describe(watch->context, quorate_put, answer);
}

void quorate_watch_end(struct patches *patches)
{
	if (patches->watch.calls != NULL) {
		patches->node->raft_io.set_term = patches->watch.set_term;
		patches->node->raft_io.set_vote = patches->watch.set_vote;
		free(patches->watch.members);
	}
}
