/* Keeps the promotion of a silent node from holding up other changes of the members.
 *
 * Raft makes one change at a time, and waits 50 s for a node to catch up before it becomes a voter. That node may be gone, but it may
 * also start a little later, or be an old one that says nothing while it installs a snapshot. So its promotion is not given up but
 * suspended: the node still gets the log, and its next answer resumes the promotion. Until the node has caught up, nothing is in the
 * log, so a suspended promotion is no different from one that is asked for later. */
#include "node.h"

#include <stdlib.h>

#include "src/raft/configuration.h"
#include "src/raft/membership.h"
#include "src/raft/replication.h"

/* The heartbeats for which a node may be silent before its promotion is suspended. */
#define PATIENCE 2

/* What raft has of a promotion, and the term and the node's role when it was suspended. */
struct promotion {
	struct promotion *next;
	struct raft_change *request;
	raft_id id;
	unsigned short round_number;
	raft_index round_index;
	raft_time round_start;
	raft_term term;
	int role;
};

/* Leaves raft free for another change. Without memory, the next tick tries again. */
static void suspend(struct promotions *promotions, struct raft *raft)
{
	struct promotion *promotion = malloc(sizeof *promotion);
	if (promotion == NULL) {
		return;
	}
	*promotion = (struct promotion){
		.next = promotions->suspended,
		.request = raft->leader_state.change,
		.id = raft->leader_state.promotee_id,
		.round_number = raft->leader_state.round_number,
		.round_index = raft->leader_state.round_index,
		.round_start = raft->leader_state.round_start,
		.term = raft->current_term,
		.role = configurationGet(&raft->configuration, raft->leader_state.promotee_id)->role,
	};
	promotions->suspended = promotion;
	raft->leader_state.change = NULL;
	raft->leader_state.promotee_id = 0;
	raft->leader_state.round_number = 0;
	raft->leader_state.round_index = 0;
	raft->leader_state.round_start = 0;
}

static void resume(struct promotion *promotion, struct raft *raft)
{
	raft->leader_state.change = promotion->request;
	raft->leader_state.promotee_id = promotion->id;
	raft->leader_state.round_number = promotion->round_number;
	raft->leader_state.round_index = promotion->round_index;
	raft->leader_state.round_start = promotion->round_start;
	free(promotion);
}

/* Reports whether a suspended promotion is over, with the result `code`. */
static bool has_ended(const struct promotion *promotion, struct raft *raft, int *code)
{
	const struct raft_server *node = configurationGet(&raft->configuration, promotion->id);
	if (raft->state != RAFT_LEADER || raft->current_term != promotion->term) {
		*code = RAFT_LEADERSHIPLOST;
	} else if (node != NULL && node->role == RAFT_VOTER) {
		/* Another request has promoted the node. */
		*code = 0;
		return raft->configuration_uncommitted_index == 0;
	} else if (node == NULL || node->role != promotion->role) {
		*code = RAFT_CANCELED;
	} else {
		*code = RAFT_NOCONNECTION;
		return raft->io->time(raft->io) - promotion->round_start > raft->max_catch_up_round_duration;
	}
	return true;
}

void quorate_promotions_settle(struct patches *patches)
{
	struct promotion **place = &patches->promotions.suspended;
	while (*place != NULL) {
		struct promotion *promotion = *place;
		int code;
		if (!has_ended(promotion, &patches->node->raft, &code)) {
			place = &promotion->next;
			continue;
		}
		struct raft_change *request = promotion->request;
		*place = promotion->next;
		free(promotion);
		request->cb(request, code);
		/* The callback may have changed the list. */
		place = &patches->promotions.suspended;
	}
}

void quorate_promotions_hear(struct patches *patches, raft_id id)
{
	struct raft *raft = &patches->node->raft;
	quorate_promotions_settle(patches);
	struct promotion **place = &patches->promotions.suspended;
	while (*place != NULL && (*place)->id != id) {
		place = &(*place)->next;
	}
	/* If another change is under way, a later answer resumes this one. */
	if (*place != NULL && membershipCanChangeConfiguration(raft) == 0 && raft->leader_state.change == NULL) {
		struct promotion *promotion = *place;
		*place = promotion->next;
		resume(promotion, raft);
	}
	if (raft->state == RAFT_LEADER && raft->leader_state.promotee_id == id) {
		patches->promotions.silent_ticks = 0;
	}
}

void quorate_promotions_tick(struct patches *patches)
{
	struct promotions *promotions = &patches->promotions;
	struct raft *raft = &patches->node->raft;
	quorate_promotions_settle(patches);
	/* Raft sends nothing to a spare that it is not promoting. A message that fails is repeated at the next tick. */
	for (struct promotion *promotion = promotions->suspended; promotion != NULL; promotion = promotion->next) {
		replicationProgress(raft, configurationIndexOf(&raft->configuration, promotion->id));
	}
	if (raft->state != RAFT_LEADER || raft->leader_state.promotee_id == 0) {
		promotions->silent_ticks = 0;
	} else if (++promotions->silent_ticks > PATIENCE) {
		promotions->silent_ticks = 0;
		suspend(promotions, raft);
	}
}
