/* Keeps a node from taking messages that are meant for another, as they arrive when an address is reused while DNS is stale.
 *
 * No message of raft names its receiver. So a caller says whom it means in its greeting, and gets a verdict (extensions.h). It sends
 * its messages without waiting for that, since other versions give none. links.c is the caller's side. */
#include "node.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "src/lib/serialize.h"
#include "src/protocol.h"
#include "src/raft/configuration.h"
#include "src/raft/uv.h"

/* The bytes of a refused caller that are read at once. */
#define SKIPPED_BYTES 4096

struct greeting {
	uint64_t mark, start, term, id;
	const char *address;
};

size_t quorate_greeting(struct uv_loop_s *loop, uint64_t id, const char *address, char *cursor)
{
	const struct patches *patches = loop->data;
	if (patches == NULL) {
		return 0;
	}
	if (cursor != NULL) {
		uint64__encode(&(uint64_t){ NAMES_PEER }, &cursor);
		uint64__encode(&patches->lease.started, &cursor);
		uint64__encode(&patches->node->raft.current_term, &cursor);
		uint64__encode(&id, &cursor);
		text__encode(&address, &cursor);
	}
	return 4 * sizeof id + text__sizeof(&address);
}

static bool lists(const struct raft *raft, raft_id id, const char *address)
{
	const struct raft_server *member = configurationGet(&raft->configuration, id);
	return member != NULL && strcmp(member->address, address) == 0;
}

static uint64_t judge(const struct raft *raft, raft_id caller, const char *caller_address, const struct greeting *meant)
{
	bool has_address = strcmp(meant->address, raft->address) == 0 || lists(raft, raft->id, meant->address);
	if (meant->id != raft->id) {
		return has_address && caller != raft->id ? PEER_IS_SUCCESSOR : PEER_IS_ANOTHER;
	}
	if (has_address || raft->configuration.n == 0) {
		return PEER_IS_MEANT;
	}
	/* The first nodes of all clusters have one id. But a node may also have been added again, at the address of a proxy. */
	raft_term distance = meant->term > raft->current_term ? meant->term - raft->current_term : raft->current_term - meant->term;
	bool is_one_cluster = distance < OTHER_HISTORY && (meant->term >= OTHER_HISTORY || lists(raft, caller, caller_address));
	return is_one_cluster ? PEER_IS_MEANT : PEER_IS_FOREIGN;
}

/* Closing a socket with unread bytes resets it, and the verdict could be lost. So the caller closes first. */
static void skip(struct transport *transport, int status)
{
	struct conn *connection = CONTAINER_OF(transport, struct conn, transport);
	buffer__reset(&connection->read);
	uv_buf_t part = uv_buf_init(buffer__advance(&connection->read, SKIPPED_BYTES), SKIPPED_BYTES);
	if (status != 0 || part.base == NULL || transport__read(transport, &part, skip) != 0) {
		conn__stop(connection);
	}
}

bool quorate_refuse_caller(struct conn *connection, uint64_t id, const char *address)
{
	struct raft *raft = connection->gateway.raft;
	struct cursor *rest = &connection->handle.cursor;
	struct greeting meant;
	if (raft->patches == NULL) {
		return false;
	}
	if (!quorate_role_sends(&connection->gateway, DQLITE_REQUEST_CONNECT)) {
		char message[REFUSAL_SIZE];
		quorate_refuse_role(&connection->gateway, "connect as a node", message);
		conn__stop(connection);
		return true;
	}
	raft->patches->peers.caller = (struct caller){ 0 };
	if (uint64__decode(rest, &meant.mark) != 0 || meant.mark != NAMES_PEER || uint64__decode(rest, &meant.start) != 0 ||
	    uint64__decode(rest, &meant.term) != 0 || uint64__decode(rest, &meant.id) != 0 || text__decode(rest, &meant.address) != 0) {
		return false;
	}
	uint64_t verdict = judge(raft, id, address, &meant);
	char answer[VERDICT_SIZE] = { 0 }, *cursor = answer;
	uint64__encode(&meant.mark, &cursor);
	uint64__encode(&verdict, &cursor);
	uint64__encode(&raft->patches->lease.started, &cursor);
	uint64__encode(&raft->id, &cursor);
	snprintf(cursor, sizeof answer - (size_t)(cursor - answer), "%s", raft->address);
	/* A new socket has room for it. */
	if (uv_try_write(connection->transport.stream, &(uv_buf_t){ answer, sizeof answer }, 1) != (int)sizeof answer) {
		conn__stop(connection);
		return true;
	}
	if (verdict != PEER_IS_MEANT && verdict != PEER_IS_SUCCESSOR) {
		skip(&connection->transport, 0);
		return true;
	}
	raft->patches->peers.caller = (struct caller){ meant.start, verdict == PEER_IS_SUCCESSOR };
	return false;
}

struct caller quorate_accepted_caller(struct raft_io *io)
{
	return quorate_verifies_peers(io) ? io->raft->patches->peers.caller : (struct caller){ 0 };
}

void quorate_note_caller(struct raft_io *io, const struct raft_message *message, struct caller caller)
{
	if (quorate_verifies_peers(io)) {
		io->raft->patches->peers.caller = caller;
		/* A peer that nothing reaches still asks for votes. */
		bool is_answer = IN(message->type, RAFT_IO_APPEND_ENTRIES_RESULT, RAFT_IO_REQUEST_VOTE_RESULT);
		quorate_tell_links(io, message->server_id, is_answer, caller.start);
	}
}

/* Reports whether no correct member would send this to the node. dqlite asserts that. */
static bool is_impossible(const struct raft *raft, const struct raft_message *message)
{
	if (message->server_id == 0 || message->server_id == raft->id) {
		return true;
	}
	switch (message->type) {
	case RAFT_IO_APPEND_ENTRIES:
		return raft->state == RAFT_LEADER && message->append_entries.term == raft->current_term;
	case RAFT_IO_INSTALL_SNAPSHOT:
		return raft->state == RAFT_LEADER && message->install_snapshot.term == raft->current_term;
	case RAFT_IO_REQUEST_VOTE_RESULT:
		return message->request_vote_result.vote_granted && message->request_vote_result.term > raft->current_term + 1;
	default:
		return false;
	}
}

bool quorate_is_stray(struct raft *raft, const struct raft_message *message)
{
	if (raft->patches == NULL) {
		return false;
	}
	struct peers *peers = &raft->patches->peers;
	/* The filter has seen the message, and stops a node that has founded a second cluster in the place of a member. A node without a
	 * log tells a candidate that the log of its predecessor is lost (HAS_NO_LOG). */
	if (peers->caller.means_predecessor && (message->type != RAFT_IO_REQUEST_VOTE || raft->configuration.n > 0)) {
		return true;
	}
	if (!is_impossible(raft, message)) {
		return false;
	}
	if (!peers->has_told_of_stray || peers->stray != message->server_id) {
		peers->has_told_of_stray = true;
		peers->stray = message->server_id;
		quorate_tell("the node at %s ignores messages of node %" PRIu64 " at %s that are meant for another node: check where the "
			     "addresses of that node's cluster lead, and restart it",
			     raft->address, (uint64_t)message->server_id, message->server_address);
	}
	return true;
}

void quorate_tick_if_due(struct raft *raft)
{
	struct patches *patches = raft->patches;
	if (patches == NULL) {
		return;
	}
	quorate_take_advance(patches);
	if (patches->peers.lead == patches->lead) {
		return;
	}
	patches->peers.lead = patches->lead;
	/* A leader counts its followers at a tick, and they need the time between two to answer. */
	uv_timer_t *tick = &((struct uv *)raft->io->impl)->timer;
	if (raft->state != RAFT_LEADER && uv_is_active((uv_handle_t *)tick)) {
		uint64_t interval = uv_timer_get_repeat(tick);
		uv_timer_set_repeat(tick, 1);
		uv_timer_again(tick);
		uv_timer_set_repeat(tick, interval);
	}
}
