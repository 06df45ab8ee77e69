/* Decides whether commits go in parts, and keeps those from a member that could not apply them: storage/PARTS.md. */
#include "node.h"

#include <stdlib.h>

#include "src/raft/configuration.h"
#include "src/raft/log.h"
#include "src/raft/progress.h"

static bool knows_parts(const struct raft *raft, unsigned index)
{
	return raft->patches == NULL || (raft->leader_state.progress[index].features & KNOWS_COMMIT_PARTS) != 0;
}

static unsigned place_of_refuser(const struct parts *parts, uint64_t id)
{
	unsigned place = 0;
	while (place < parts->refuser_count && parts->refusers[place] != id) {
		place++;
	}
	return place;
}

/* A member that is down stays what it was, since a quorum may need it when it is back. Without memory, its next answer tries again. */
void quorate_takers_hear(struct patches *patches, uint64_t id, uint64_t features)
{
	struct parts *parts = &patches->parts;
	unsigned place = place_of_refuser(parts, id);
	bool refuses = (features & WANTS_COMMIT_PARTS) == 0, is_listed = place < parts->refuser_count;
	uint64_t *more = refuses && !is_listed ? realloc(parts->refusers, (place + 1) * sizeof *more) : NULL;
	if (more != NULL) {
		parts->refusers = more;
		more[parts->refuser_count++] = id;
	} else if (!refuses && is_listed) {
		parts->refusers[place] = parts->refusers[--parts->refuser_count];
	}
}

void quorate_count_takers(struct patches *patches)
{
	const struct raft *raft = &patches->node->raft;
	unsigned takers = 0;
	bool has_other = !patches->disk.is_used;
	for (unsigned i = 0; raft->state == RAFT_LEADER && i < raft->configuration.n; i++) {
		const struct raft_server *server = &raft->configuration.servers[i];
		const struct raft_progress *follower = &raft->leader_state.progress[i];
		if (server->id == raft->id || (follower->features & WANTS_COMMIT_PARTS) != 0) {
			takers += server->role == RAFT_VOTER;
		} else if (server->role != RAFT_SPARE) {
			has_other |= place_of_refuser(&patches->parts, server->id) < patches->parts.refuser_count;
		}
	}
	patches->parts.are_wanted = !has_other && takers > configurationVoterCount(&raft->configuration) / 2;
}

enum withholding quorate_withholds_parts(struct raft *raft, unsigned index)
{
	if (knows_parts(raft, index)) {
		return SENDS_ENTRIES;
	}
	struct parts *parts = &raft->patches->parts;
	/* Another leader may have cut the log. */
	parts->last = parts->last < logLastIndex(raft->log) ? parts->last : logLastIndex(raft->log);
	if (raft->leader_state.progress[index].next_index > parts->last) {
		return SENDS_ENTRIES;
	}
	if (logSnapshotIndex(raft->log) >= parts->last) {
		return SENDS_SNAPSHOT;
	}
	parts->wants_snapshot |= raft->leader_state.progress[index].recent_recv;
	return SENDS_NOTHING;
}

/* A node knows of no part that it has neither proposed nor applied since its start. */
void quorate_screen_entries(struct raft *raft, unsigned index, struct raft_append_entries *message)
{
	for (unsigned count = knows_parts(raft, index) ? 0 : message->n_entries; count > 0; count--) {
		if (quorate_is_part(&message->entries[count - 1])) {
			struct parts *parts = &raft->patches->parts;
			parts->last = parts->last > message->prev_log_index + count ? parts->last : message->prev_log_index + count;
			message->n_entries = 0;
			message->prev_log_index = logLastIndex(raft->log);
			message->prev_log_term = logLastTerm(raft->log);
			return;
		}
	}
}

void quorate_takers_tick(struct patches *patches)
{
	struct raft *raft = &patches->node->raft;
	struct parts *parts = &patches->parts;
	quorate_count_takers(patches);
	if (parts->wants_snapshot && raft->state == RAFT_LEADER && raft->last_applied >= parts->last &&
	    logSnapshotIndex(raft->log) < parts->last && raft->snapshot.pending.term == 0 && raft->snapshot.put.data == NULL) {
		quorate_take_snapshot(raft);
	}
	parts->wants_snapshot = false;
}
