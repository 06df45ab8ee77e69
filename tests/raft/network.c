/* Messages between machines. A link keeps their order, as a connection does. */
#include "world.h"

bool is_stormy;

bool reaches(const struct machine *one, const struct machine *other)
{
	return runs(other) && !one->to[other->id - 1].is_cut && !other->to[one->id - 1].is_cut;
}

static void deliver(struct process *process, void *argument)
{
	struct raft_message *message = argument;
	const char *from = message->server_address, *to = process->machine->address;
	const struct raft_append_entries *entries = &message->append_entries;
	const struct raft_append_entries_result *result = &message->append_entries_result;
	const struct raft_request_vote_result *vote = &message->request_vote_result;
	if (message->type == RAFT_IO_APPEND_ENTRIES) {
		note("%s>%s term %" PRIu64 ": %u entries after %" PRIu64 ", commit %" PRIu64, from, to, entries->term, entries->n_entries,
		     entries->prev_log_index, entries->leader_commit);
	} else if (message->type == RAFT_IO_APPEND_ENTRIES_RESULT) {
		note("%s>%s term %" PRIu64 ": has %" PRIu64 ", rejects %" PRIu64, from, to, result->term, result->last_log_index, result->rejected);
	} else if (message->type == RAFT_IO_REQUEST_VOTE) {
		note("%s>%s term %" PRIu64 ": asks for a %svote", from, to, message->request_vote.term, message->request_vote.pre_vote ? "pre-" : "");
	} else if (message->type == RAFT_IO_REQUEST_VOTE_RESULT) {
		note("%s>%s term %" PRIu64 ": %s the %svote", from, to, vote->term, vote->vote_granted ? "grants" : "refuses", vote->pre_vote ? "pre-" : "");
	} else {
		note("%s>%s %s", from, to, message->type == RAFT_IO_INSTALL_SNAPSHOT ? "snapshot" : "transfer");
	}
	bool is_deposed = message->type == RAFT_IO_APPEND_ENTRIES && entries->term < process->node.raft.current_term;
	uint64_t heard = process->patches.lease.heard;
	process->receive(&process->node.raft_io, message);
	counts->deposed_heartbeats += is_deposed;
	/* A node that has just started would then vote within a lease that it has confirmed. */
	if (is_deposed && process->patches.lease.heard != heard) {
		violated("a deposed leader counts as heard");
	}
	free(message);
}

static void report_sent(struct process *process, void *request)
{
	(void)process;
	((struct raft_io_send *)request)->cb(request, 0);
}

static void report_unsent(struct process *process, void *request)
{
	(void)process;
	((struct raft_io_send *)request)->cb(request, RAFT_NOCONNECTION);
}

/* Gives a message its own data, as its receiver would have it. Returns the size of that. */
static size_t detach(struct raft_message *message)
{
	if (message->type == RAFT_IO_INSTALL_SNAPSHOT) {
		struct raft_install_snapshot original = message->install_snapshot;
		configurationCopy(&original.conf, &message->install_snapshot.conf);
		message->install_snapshot.data.base = copy_of(original.data.base, original.data.len);
		return original.data.len;
	}
	if (message->type != RAFT_IO_APPEND_ENTRIES) {
		return 0;
	}
	struct raft_append_entries *body = &message->append_entries;
	unsigned count = body->n_entries;
	if (count == 0) {
		body->entries = NULL;
		return 0;
	}
	size_t size = 0, offset = 0;
	for (unsigned i = 0; i < count; i++) {
		size += body->entries[i].buf.len;
	}
	char *batch = malloc(size);
	body->entries = copy_of(body->entries, count * sizeof *body->entries);
	for (unsigned i = 0; i < count; i++) {
		struct raft_entry *entry = &body->entries[i];
		entry->buf.base = memcpy(batch + offset, entry->buf.base, entry->buf.len);
		entry->batch = batch;
		offset += entry->buf.len;
	}
	return size;
}

int send_to_peer(struct raft_io *io, struct raft_io_send *request, const struct raft_message *message, raft_io_send_cb sent)
{
	struct process *process = process_of(io);
	if (message->server_id < 1 || message->server_id > machine_count) {
		violated("a message is for no node");
	}
	struct machine *target = &machines[message->server_id - 1];
	struct channel *link = &process->machine->to[target->id - 1];
	uint64_t time = time_of(process);
	request->cb = sent;
	if (link->is_cut && one_in(10)) {
		return RAFT_NOCONNECTION;
	}
	bool is_question = message->type == RAFT_IO_APPEND_ENTRIES && message->append_entries.prev_log_index >= NO_ENTRY;
	if (link->is_cut || (link->is_congested && !is_question) || !runs(target) || (is_stormy && one_in(100))) {
		/* The kernel may take a message that never arrives. */
		schedule(process, time + between(0, 1000), one_in(2) ? report_sent : report_unsent, request);
		return 0;
	}
	struct raft_message *copy = copy_of(message, sizeof *message);
	copy->server_id = process->machine->id;
	copy->server_address = process->machine->address;
	link->free_at = (link->free_at > time ? link->free_at : time) + detach(copy) * link->time_per_kilobyte / 1000;
	schedule(process, link->free_at, report_sent, request);
	uint64_t arrival = link->free_at + between(1, link->latency);
	link->last_arrival = arrival > link->last_arrival ? arrival : link->last_arrival;
	/* The message of a connection that has been replaced is overtaken. */
	schedule(target->process, link->last_arrival + (is_stormy && one_in(100) ? between(0, 5000) : 0), deliver, copy);
	return 0;
}
