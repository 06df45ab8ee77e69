/* Shows raft's messages and progress to the filter of engine/messages.rs. */
#include "node.h"

#include <stddef.h>

#include "src/raft/entry.h"

EXPORTED void quorate_engine_set_filter(struct patches *patches, const struct filter_calls *calls, const void *context);

/* The types of engine/messages.rs. */
struct filter_message {
	uint64_t kind, peer;
	const char *address;
	uint64_t term, index, log_term, entries, first_term, rejected;
};

struct filter_state {
	uint64_t id, term, stored, committed;
	const struct raft_server *servers;
	size_t server_count;
};

struct filter_calls {
	bool (*admit)(const void *context, const struct filter_state *state, const struct filter_message *message);
	void (*amend)(const void *context, const struct filter_state *state, struct filter_message *message);
	void (*note_handled)(const void *context, const struct filter_state *state);
	void (*note_applying)(const void *context, const struct filter_state *state);
};

_Static_assert(offsetof(struct raft_server, role) == 8 + sizeof(char *) && sizeof(struct raft_server) <= 24 && RAFT_VOTER == 1,
	       "Server in engine/messages.rs has another layout");
_Static_assert(RAFT_IO_APPEND_ENTRIES == 1 && RAFT_IO_APPEND_ENTRIES_RESULT == 2 && RAFT_IO_REQUEST_VOTE == 3 &&
		       RAFT_IO_REQUEST_VOTE_RESULT == 4 && RAFT_IO_INSTALL_SNAPSHOT == 5,
	       "engine/messages.rs has other numbers");

static struct filter_state state_of(const struct patches *patches)
{
	const struct raft *raft = &patches->node->raft;
	return (struct filter_state){
		raft->id,	    raft->current_term,		 raft->last_stored,
		raft->commit_index, raft->configuration.servers, raft->configuration.n,
	};
}

static struct filter_message summary_of(const struct raft_message *message)
{
	struct filter_message summary = { .kind = message->type, .peer = message->server_id, .address = message->server_address };
	switch (message->type) {
	case RAFT_IO_APPEND_ENTRIES:
		summary.term = message->append_entries.term;
		summary.index = message->append_entries.prev_log_index;
		summary.log_term = message->append_entries.prev_log_term;
		summary.entries = message->append_entries.n_entries;
		summary.first_term = summary.entries == 0 ? 0 : message->append_entries.entries[0].term;
		summary.rejected = summary.index + summary.entries < message->append_entries.leader_commit;
		break;
	case RAFT_IO_APPEND_ENTRIES_RESULT:
		summary.term = message->append_entries_result.term;
		summary.index = message->append_entries_result.last_log_index;
		summary.rejected = message->append_entries_result.rejected;
		break;
	case RAFT_IO_REQUEST_VOTE:
		summary.term = message->request_vote.term;
		summary.index = message->request_vote.last_log_index;
		summary.log_term = message->request_vote.last_log_term;
		break;
	case RAFT_IO_REQUEST_VOTE_RESULT:
		summary.term = message->request_vote_result.term;
		summary.rejected = !message->request_vote_result.vote_granted;
		break;
	case RAFT_IO_INSTALL_SNAPSHOT:
		summary.term = message->install_snapshot.term;
		summary.index = message->install_snapshot.last_index;
		summary.log_term = message->install_snapshot.last_term;
		break;
	case RAFT_IO_TIMEOUT_NOW:
		summary.term = message->timeout_now.term;
		break;
	}
	return summary;
}

static void receive_message(struct raft_io *io, struct raft_message *message)
{
	struct patches *patches = io->raft->patches;
	struct filter_state state = state_of(patches);
	struct filter_message summary = summary_of(message);
	if (patches->filter.calls->admit(patches->filter.context, &state, &summary)) {
		patches->filter.receive(io, message);
		state = state_of(patches);
		patches->filter.calls->note_handled(patches->filter.context, &state);
	} else if (message->type == RAFT_IO_APPEND_ENTRIES) {
		entryBatchesDestroy(message->append_entries.entries, message->append_entries.n_entries);
	} else if (message->type == RAFT_IO_INSTALL_SNAPSHOT) {
		raft_configuration_close(&message->install_snapshot.conf);
		raft_free(message->install_snapshot.data.base);
	}
}

static int start(struct raft_io *io, unsigned milliseconds, raft_io_tick_cb tick, raft_io_recv_cb receive)
{
	struct patches *patches = io->raft->patches;
	patches->filter.receive = receive;
	return patches->filter.start(io, milliseconds, tick, receive_message);
}

static int send_message(struct raft_io *io, struct raft_io_send *request, const struct raft_message *message,
			raft_io_send_cb sent)
{
	struct patches *patches = io->raft->patches;
	struct filter_state state = state_of(patches);
	struct filter_message summary = summary_of(message);
	patches->filter.calls->amend(patches->filter.context, &state, &summary);
	/* It is encoded before the call returns. */
	struct raft_message amended = *message;
	if (message->type == RAFT_IO_APPEND_ENTRIES_RESULT) {
		amended.append_entries_result.last_log_index = summary.index;
		amended.append_entries_result.rejected = summary.rejected;
		amended.append_entries_result.features |= summary.entries != 0 ? ABSTAINS : 0;
	} else if (message->type == RAFT_IO_REQUEST_VOTE_RESULT) {
		amended.request_vote_result.term = summary.term;
	}
	return patches->filter.send(io, request, &amended, sent);
}

static int apply(struct raft_fsm *machine, const struct raft_buffer *entry)
{
	struct patches *patches = CONTAINER_OF(machine, struct dqlite_node, raft_fsm)->raft.patches;
	struct filter_state state = state_of(patches);
	patches->filter.calls->note_applying(patches->filter.context, &state);
	return patches->filter.apply(machine, entry);
}

/* Sets the filter of a node that is not started. Both arguments must be valid for as long as its thread runs. */
void quorate_engine_set_filter(struct patches *patches, const struct filter_calls *calls, const void *context)
{
	dqlite_node *node = patches->node;
	patches->filter = (struct filter){
		.calls = calls,
		.context = context,
		.start = node->raft_io.start,
		.send = node->raft_io.send,
		.apply = node->raft_fsm.apply,
	};
	node->raft_io.start = start;
	node->raft_io.send = send_message;
	node->raft_fsm.apply = apply;
}
