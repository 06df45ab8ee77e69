/* Sends a follower the entries whose bytes are in a segment, and lets no message keep more entries in memory than it has. */
#include "disk/disk.h"
#include "node.h"
#include "raft/raft.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "src/raft/log.h"
#include "src/raft/progress.h"
#include "src/raft/replication.h"

/* Returns a block with the entries of a message and their bytes, or NULL for now. */
static struct raft_entry *copy_entries(struct raft *raft, const struct raft_append_entries *message)
{
	size_t size = message->n_entries * sizeof *message->entries;
	for (unsigned i = 0; i < message->n_entries; i++) {
		size += message->entries[i].buf.len;
	}
	if (size > 2 * KEPT_LOG && message->n_entries > 1 && !quorate_has_room(LIGHT_WORK, (int64_t)size)) {
		snprintf(raft->io->errmsg, sizeof raft->io->errmsg,
			 "there is no memory for one message of %zu MiB; start the other voters, or give this node more memory",
			 size >> 20);
		quorate_warn(raft->io, "bring a follower up to date", 0);
		return NULL;
	}
	for (unsigned i = 0; i < message->n_entries; i++) {
		if (quorate_whole_entry(raft, message->prev_log_index + 1 + i, FOR_FOLLOWERS) == NULL) {
			return NULL;
		}
	}
	struct raft_entry *copies = quorate_has_room(LIGHT_WORK, (int64_t)size) ? raft_malloc(size) : NULL;
	for (size_t i = 0, used = message->n_entries * sizeof *copies; copies != NULL && i < message->n_entries;
	     used += copies[i++].buf.len) {
		copies[i] = *quorate_whole_entry(raft, message->prev_log_index + 1 + i, FOR_FOLLOWERS);
		copies[i].buf.base = memcpy((char *)copies + used, copies[i].buf.base, copies[i].buf.len);
	}
	return copies;
}

void *quorate_complete_part(struct raft *raft, unsigned index, struct raft_append_entries *message, struct raft_entry **held,
			    unsigned *count)
{
	if (!quorate_is_on_disk(raft->patches) || *count == 0) {
		return NULL;
	}
	struct raft_progress *follower = &raft->leader_state.progress[index];
	bool may_be_empty = (follower->features & TAKES_PARTS) != 0 && message->prev_log_index < message->leader_commit;
	if (may_be_empty && message->n_entries > 0 && follower->state == PROGRESS__PIPELINE &&
	    follower->match_index < message->prev_log_index &&
	    quorate_has_unsent(raft->io, raft->configuration.servers[index].id, KEPT_LOG, false)) {
		follower->part_end = message->prev_log_index;
		message->n_entries = 0;
	}
	bool is_cold = false;
	for (unsigned i = 0; i < message->n_entries; i++) {
		is_cold |= quorate_is_cold(&message->entries[i]);
	}
	/* Once the leader has applied what is committed, the rest is a part or is small. */
	const struct raft_entry *next = raft->last_applied < raft->commit_index ? logGet(raft->log, raft->last_applied + 1) : NULL;
	bool is_early = follower->part_end == 0 && next != NULL && quorate_is_cold(next);
	struct raft_entry *copies = is_cold && !is_early ? copy_entries(raft, message) : NULL;
	follower->awaits_segment = is_cold && copies == NULL;
	if (follower->awaits_segment) {
		message->n_entries = 0;
		follower->leaving = follower->state == PROGRESS__PROBE ? NULL : follower->leaving;
	}
	if (follower->awaits_segment && !may_be_empty) {
		/* dqlite's own heartbeat for a follower that it cannot serve. */
		message->prev_log_index = logLastIndex(raft->log);
		message->prev_log_term = logLastTerm(raft->log);
	}
	unsigned kept = is_cold ? 0 : message->n_entries;
	quorate_release_tail(raft->log, logLastIndex(raft->log) - *count + 1, *held, kept, *count);
	if ((*count = kept) == 0) {
		raft_free(*held);
		*held = NULL;
	}
	message->entries = is_cold ? copies : *held;
	return copies;
}

void quorate_resume_backlogs(struct raft *raft)
{
	for (unsigned i = 0; raft->state == RAFT_LEADER && i < raft->configuration.n; i++) {
		struct raft_progress *follower = &raft->leader_state.progress[i];
		if (follower->awaits_segment) {
			follower->awaits_segment = false;
			/* That makes a heartbeat due. If it fails, the next tick sends one. */
			follower->last_send = raft->io->time(raft->io) - raft->heartbeat_timeout;
			follower->quiet_until = 0;
			replicationProgress(raft, i);
		}
	}
}
