/* What the other files do when raft has a message or a tick, or applies an entry. */
#include "chores.h"
#include "node.h"
#include "readers/readers.h"
#include "requests/requests.h"

/* The milliseconds after which a pin that is not used is dropped. Its client may hang for ever. */
#define PIN_TIMEOUT 120000

static void release(struct raft *raft, bool repeats)
{
	struct request_call call;
	for (uint64_t waited; quorate_lease_release(raft, repeats, &call, &waited);) {
		if (quorate_handle_request(&call, waited) != 0) {
			conn__stop(CONTAINER_OF(call.gateway, struct conn, gateway));
		}
	}
}

bool quorate_before_message(struct raft *raft, const struct raft_message *message)
{
	if (raft->patches == NULL) {
		return true;
	}
	quorate_take_advance(raft->patches);
	if (message->type == RAFT_IO_APPEND_ENTRIES_RESULT) {
		quorate_promotions_hear(raft->patches, message->server_id);
		quorate_quota_hear(raft->patches, message->server_id, message->append_entries_result.features);
		quorate_takers_hear(raft->patches, message->server_id, message->append_entries_result.features);
	}
	/* An earlier error is not the cause if raft gives up now. */
	raft->errmsg[0] = '\0';
	quorate_watch_message(raft->patches, message);
	return quorate_lease_hear(raft, message);
}

void quorate_after_message(struct raft *raft)
{
	if (raft->patches != NULL) {
		quorate_announce_applied(raft->patches);
		quorate_claim_backlog(raft->patches);
		release(raft, false);
		quorate_watch_changes(raft->patches);
	}
}

void quorate_after_tick(struct raft *raft)
{
	quorate_replication_tick(raft);
	if (raft->patches != NULL) {
		quorate_lease_publish(raft->patches);
		quorate_promotions_tick(raft->patches);
		release(raft, true);
		quorate_free_versions(&raft->patches->node->vfs);
		quorate_tidy_up(raft->patches);
		/* A simulated node has neither databases nor connections. */
		if (raft->patches->node->initialized) {
			quorate_views_tick(raft->patches);
			quorate_disk_tick(raft->patches);
			quorate_log_size_tick(raft->patches);
			quorate_sender_tick(raft->patches);
			quorate_takers_tick(raft->patches);
			quorate_quota_tick(raft->patches, quorate_largest_intake(raft->patches));
			quorate_claim_backlog(raft->patches);
			quorate_relief_tick(raft->patches);
			quorate_watch_silence(raft->patches);
			/* For an entry of an earlier leader, which has no callback. */
			quorate_wake_waiters(raft->patches);
		}
		quorate_watch_tick(raft);
	}
}

/* Statements see an entry before raft counts it as applied. */
static int apply_and_publish(struct raft_fsm *fsm, const struct raft_buffer *entry)
{
	struct patches *patches = CONTAINER_OF(fsm, struct dqlite_node, raft_fsm)->raft.patches;
	raft_index index = patches->lease.visible = patches->node->raft.last_applied + 1;
	quorate_before_apply(patches, index, entry);
	quorate_drop_idle_pins(patches, PIN_TIMEOUT);
	int code = patches->lease.apply(fsm, entry);
	if (code == 0 && patches->arena != NULL) {
		((struct shared_node *)quorate_arena_at(patches->arena, 0))->applied = index;
	}
	quorate_after_apply(patches, entry, code == 0);
	return code;
}

void quorate_events_begin(struct patches *patches)
{
	quorate_lease_begin(patches);
	patches->lease.apply = patches->node->raft_fsm.apply;
	patches->node->raft_fsm.apply = apply_and_publish;
}
