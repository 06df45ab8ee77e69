/* How a leader brings a follower up to date, whatever the size of the backlog and the speed of the link or the disk.
 *
 * dqlite sends a whole backlog as one message, and learns nothing until that is stored. Here a follower that says TAKES_PARTS gets
 * one part at a time, and says IS_BUSY for as long as it works. So the leader keeps its majority meanwhile, repeats nothing that is
 * on its way, and soon repeats what was lost. engine/changes/backlog.change calls this. */
#include "node.h"
#include "raft/raft.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "src/raft/configuration.h"
#include "src/raft/convert.h"
#include "src/raft/log.h"
#include "src/raft/progress.h"
#include "src/raft/replication.h"

/* The milliseconds for which a leader tries to apply a committed entry. */
#define STUCK_TIME 5000
/* The same for committing one that is larger than its followers have said since that they can take. */
#define REFUSED_TIME 10000

size_t quorate_part_size = 8 << 20;

/* The leader. */

static raft_time patience(const struct raft *raft)
{
	return raft->election_timeout / 2;
}

bool quorate_awaits_part(const struct raft_progress *follower)
{
	return follower->state == PROGRESS__PIPELINE && follower->match_index < follower->part_end &&
	       follower->next_index > follower->part_end;
}

bool quorate_is_busy(const struct raft_progress *follower)
{
	return (follower->features & IS_BUSY) != 0;
}

unsigned quorate_cut_part(struct raft *raft, unsigned index, const struct raft_append_entries *message, const void *request)
{
	struct raft_progress *follower = &raft->leader_state.progress[index];
	if (quorate_awaits_part(follower) && message->prev_log_index < message->leader_commit) {
		return 0;
	}
	unsigned count = 0;
	size_t bytes = 0;
	while (count < message->n_entries && bytes < quorate_part_size) {
		bytes += message->entries[count++].buf.len;
	}
	if (follower->state == PROGRESS__PROBE && bytes >= quorate_part_size / 32) {
		follower->leaving = request;
	}
	/* A follower tells a part by the commit index beyond its end. */
	bool is_part = (follower->features & TAKES_PARTS) != 0 && message->prev_log_index + count < message->leader_commit;
	follower->part_end = is_part ? message->prev_log_index + count : 0;
	quorate_note_backlog(raft, is_part ? 0 : message->n_entries);
	return is_part ? count : message->n_entries;
}

void quorate_note_sent(struct raft *raft, uint64_t id, const void *request, int status)
{
	unsigned index = configurationIndexOf(&raft->configuration, id);
	if (raft->state != RAFT_LEADER || index == raft->configuration.n) {
		return;
	}
	struct raft_progress *follower = &raft->leader_state.progress[index];
	if (follower->leaving == request) {
		follower->leaving = NULL;
		follower->snapshot_last_send = raft->io->time(raft->io);
		follower->quiet_until =
			status == 0 && follower->state == PROGRESS__PROBE ? follower->snapshot_last_send + patience(raft) : 0;
	}
	if (status != 0 && follower->state == PROGRESS__PROBE) {
		/* The next connection may be to another process. An empty probe asks what that has, and what it takes. */
		follower->next_index = logLastIndex(raft->log) + 1;
		follower->features = 0;
	}
}

/* What the leader remembers of a node does not hold if that has since lost entries, or has stopped. */
bool quorate_asks_promotee(struct raft *raft, unsigned index)
{
	raft->leader_state.progress[index].last_send = raft->io->time(raft->io) - raft->heartbeat_timeout;
	return raft->patches != NULL;
}

/* A voter that ABSTAINS makes the majority larger and is no part of it. If the leader stopped then, the others might elect nobody, and
 * so nobody would send it the rest. */
bool quorate_is_fit_to_vote(const struct raft *raft, uint64_t id, const struct raft_append_entries_result *answer)
{
	return raft->leader_state.promotee_id == id && (answer->features & ABSTAINS) == 0 &&
	       answer->last_log_index >= raft->leader_state.round_index;
}

bool quorate_note_answer(struct raft *raft, unsigned index, const struct raft_append_entries_result *answer)
{
	struct raft_progress *follower = &raft->leader_state.progress[index];
	raft_time time = raft->io->time(raft->io);
	raft_index end = logLastIndex(raft->log);
	if (quorate_is_busy(follower)) {
		follower->snapshot_last_send = time;
		if (answer->last_log_index == 0) {
			follower->quiet_until = follower->quiet_until > time ? time + patience(raft) : 0;
			return false;
		}
	}
	if (follower->state == PROGRESS__SNAPSHOT && (answer->features & TAKES_PARTS) != 0) {
		bool has_arrived = answer->rejected == 0 && answer->last_log_index >= follower->snapshot_index;
		if (!has_arrived && (follower->leaving != NULL || time - follower->snapshot_last_send < patience(raft))) {
			return false;
		}
		/* Unless it has arrived, the follower has restarted, was taking a snapshot of its own, or its answer is lost. */
		follower->state = PROGRESS__PROBE;
		follower->snapshot_index = 0;
		follower->next_index = (answer->last_log_index < end ? answer->last_log_index : end) + 1;
	}
	if (follower->state == PROGRESS__PROBE && answer->rejected != 0 && answer->rejected == follower->next_index - 1) {
		/* The next probe need not wait for a heartbeat. */
		follower->last_send = follower->quiet_until = 0;
	} else if (follower->state == PROGRESS__PROBE && answer->rejected == 0 && answer->last_log_index == end) {
		/* dqlite goes on probing a follower that has nothing new to confirm. */
		follower->state = PROGRESS__PIPELINE;
	}
	return true;
}

/* The follower. */

uint64_t quorate_features(const struct raft *raft)
{
	uint64_t quota = raft->patches == NULL ? 0 : quorate_quota_features(raft->patches);
	uint64_t parts = raft->patches == NULL ? 0 : KNOWS_COMMIT_PARTS | (raft->patches->disk.is_used ? WANTS_COMMIT_PARTS : 0);
	return TAKES_PARTS | TAKES_SIDE_CHANNEL | quota | parts |
	       (raft->snapshot.pending.term != 0 || raft->snapshot.put.data != NULL ? IS_BUSY : 0);
}

bool quorate_trim_part(struct raft *raft, struct raft_append_entries *part)
{
	raft_index end = part->prev_log_index + part->n_entries;
	/* What the log has behind a part may be of an earlier leader. */
	part->leader_commit = part->leader_commit < end ? part->leader_commit : end;
	/* The leader may begin with entries that are only in this node's snapshot. dqlite would refuse them for ever, or abort. */
	raft_index known = logSnapshotIndex(raft->log);
	if (part->prev_log_index < known && (part->prev_log_index == 0 || logTermOf(raft->log, part->prev_log_index) == 0)) {
		if (end < known) {
			return false;
		}
		unsigned skipped = (unsigned)(known - part->prev_log_index);
		part->prev_log_index = known;
		part->prev_log_term = part->entries[skipped - 1].term;
		part->n_entries -= skipped;
		/* Any of the entries frees the data of all. */
		memmove(part->entries, part->entries + skipped, part->n_entries * sizeof *part->entries);
	}
	return true;
}

/* The answer confirms no entry. A leader of any version counts it as a sign of life. */
static void report_busy(struct raft *raft)
{
	struct raft_message message = {
		.type = RAFT_IO_APPEND_ENTRIES_RESULT,
		.server_id = raft->follower_state.current_leader.id,
		.server_address = raft->follower_state.current_leader.address,
		.append_entries_result = { .version = RAFT_APPEND_ENTRIES_RESULT_VERSION,
					   .term = raft->current_term,
					   .features = quorate_features(raft) | IS_BUSY },
	};
	quorate_send(raft, &message);
}

void quorate_note_arriving(struct raft_io *io, const struct raft_message *message)
{
	struct raft *raft = io->raft;
	raft_term term = message->type == RAFT_IO_APPEND_ENTRIES ? message->append_entries.term : message->install_snapshot.term;
	if (raft == NULL || raft->state != RAFT_FOLLOWER || term != raft->current_term ||
	    message->server_id != raft->follower_state.current_leader.id) {
		return;
	}
	quorate_note_heard(raft);
	raft_time time = raft->election_timer_start = raft->io->time(raft->io);
	if (raft->patches != NULL && time - raft->patches->said_busy > raft->heartbeat_timeout) {
		raft->patches->said_busy = time;
		report_busy(raft);
	}
}

/* Reports whether an entry has been in the way for so many milliseconds. Ticks are counted, since time passes for a process that is
 * paused too. */
static bool has_lasted(const struct raft *raft, struct obstacle *obstacle, raft_index entry, bool is_in_way, raft_time time)
{
	obstacle->ticks = is_in_way && obstacle->entry == entry ? obstacle->ticks + 1 : 0;
	obstacle->entry = entry;
	return obstacle->ticks * raft->heartbeat_timeout >= time;
}

/* A last defence: its heartbeats would keep the others from electing a leader that works. It also ends all transactions. */
static void step_down_if_stuck(struct raft *raft, struct patches *patches)
{
	const struct raft_entry *next = logGet(raft->log, raft->last_applied + 1);
	bool is_loading = next != NULL && quorate_is_cold(next) && patches->disk.loading[FOR_PAGES] != NULL;
	bool is_stuck = raft->state == RAFT_LEADER && raft->last_applied < raft->commit_index && !patches->is_staging && !is_loading;
	if (has_lasted(raft, &patches->stuck, raft->last_applied + 1, is_stuck, STUCK_TIME)) {
		snprintf(raft->io->errmsg, sizeof raft->io->errmsg,
			 "the database of entry %" PRIu64 " stays locked, so it steps down as the leader; restart it if this repeats",
			 (uint64_t)patches->stuck.entry);
		quorate_warn(raft->io, "apply its log", 0);
		convertToFollower(raft);
	}
}

/* Other programs may have taken the memory that the followers had reported. They then elect one of them, which drops the entry. */
static void step_down_if_refused(struct raft *raft, struct patches *patches)
{
	const struct raft_entry *next = raft->state == RAFT_LEADER ? logGet(raft->log, raft->commit_index + 1) : NULL;
	bool is_refused = next != NULL && (int64_t)next->buf.len > patches->quota.largest_entry;
	if (has_lasted(raft, &patches->refused, raft->commit_index + 1, is_refused, REFUSED_TIME) &&
	    configurationVoterCount(&raft->configuration) > 2) {
		snprintf(raft->io->errmsg, sizeof raft->io->errmsg,
			 "the other voters lack the memory for entry %" PRIu64 ", so it steps down as the leader; give them more",
			 (uint64_t)patches->refused.entry);
		quorate_warn(raft->io, "commit its log", 0);
		convertToFollower(raft);
		/* With the longest log, it would win again. */
		patches->elections.not_before = raft->io->time(raft->io) + 4 * raft->election_timeout;
	}
}

void quorate_replication_tick(struct raft *raft)
{
	if (raft->state == RAFT_FOLLOWER && raft->follower_state.current_leader.address != NULL &&
	    (raft->follower_state.append_in_flight_count > 0 || replicationInstallSnapshotBusy(raft))) {
		report_busy(raft);
	}
	/* A leader that has failed to apply an entry would try again only with the next one, for which its writers wait. */
	if (raft->state == RAFT_LEADER && replicationApply(raft) != 0 && raft->last_applied < raft->commit_index) {
		convertToUnavailable(raft);
	}
	if (raft->patches != NULL) {
		step_down_if_stuck(raft, raft->patches);
		step_down_if_refused(raft, raft->patches);
	}
}
