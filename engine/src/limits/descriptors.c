/* Takes in the connections of clients, and keeps them from taking the last descriptors.
 *
 * Those are for the log, for calls to other nodes, for the monitor, and for a few guests: connections that open no database, as those of
 * other nodes and of an operator. The kernel gives out the lowest number that is free, so a number tells that all below it are taken.
 * A connection for which account.c has no memory is a guest too. */
#include "limits/limits.h"
#include "node.h"
#include "requests/requests.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "src/protocol.h"

/* The descriptors of all guests are this fraction of the reserve. One that is relayed takes three. */
#define FOR_GUESTS 3
#define RELAYED_DESCRIPTORS 3
/* Milliseconds. */
#define WARNING_PAUSE 60000
#define TOO_MANY                                                                                                                           \
	"too many connections: the node is close to its limit of %" PRIu64 " open files; find their client with .sessions, or "            \
	"raise that limit (ulimit -n, LimitNOFILE)"

/* The oldest goes. One with a request in progress may be changing the cluster. */
static void dismiss_guest(struct patches *patches)
{
	queue *item;
	QUEUE_FOREACH (item, &patches->node->conns) {
		struct conn *guest = QUEUE_DATA(item, struct conn, queue);
		if (guest->origin.is_guest && (guest->closed || guest->gateway.req == NULL)) {
			guest->origin.is_guest = false;
			patches->limits.guests--;
			return conn__stop(guest);
		}
	}
}

static void warn(struct patches *patches, bool lacks_memory, char message[REFUSAL_SIZE])
{
	if (lacks_memory) {
		snprintf(message, REFUSAL_SIZE, "too many connections: " CROWDED);
	} else {
		snprintf(message, REFUSAL_SIZE, TOO_MANY, quorate_most_descriptors(0));
	}
	if (quorate_now() >= patches->limits.next_crowd_warning) {
		patches->limits.next_crowd_warning = quorate_now() + WARNING_PAUSE;
		quorate_tell("%s", message);
	}
}

/* For a connection whose origin may just have become known. */
static void review_descriptors(struct conn *connection)
{
	struct patches *patches = connection->gateway.raft->patches;
	int own = quorate_socket_of(&connection->gateway), outer = quorate_outer_socket(connection);
	uint64_t number = (uint64_t)(own > outer ? own : outer), limit = quorate_most_descriptors(number + RESERVED_DESCRIPTORS);
	uint64_t reserve = quorate_reserve_of(limit);
	/* The programs of the node's own directory are turned away only for lack of memory, when they open a database. */
	bool has_descriptor = number + reserve < limit;
	if (outer < 0 || connection->origin.is_guest || (has_descriptor && !quorate_crowd_is_full())) {
		return;
	}
	connection->origin.lacks_memory = has_descriptor;
	if (patches->limits.guests >= reserve / FOR_GUESTS / (outer == own ? 1 : RELAYED_DESCRIPTORS)) {
		dismiss_guest(patches);
	}
	connection->origin.is_guest = true;
	patches->limits.guests++;
	char message[REFUSAL_SIZE];
	warn(patches, has_descriptor, message);
}

bool quorate_descriptors_refuse(const struct request_call *call)
{
	const struct origin *origin = &CONTAINER_OF(call->gateway, struct conn, gateway)->origin;
	if (call->type == DQLITE_REQUEST_OPEN) {
		quorate_crowd_limit_socket(CONTAINER_OF(call->gateway, struct conn, gateway));
	}
	if (call->type != DQLITE_REQUEST_OPEN || !(origin->is_guest || quorate_crowd_is_full())) {
		return false;
	}
	char message[REFUSAL_SIZE];
	bool lacks_memory = !origin->is_guest || origin->lacks_memory;
	/* The client tries again. */
	if (lacks_memory) {
		quorate_relieve(call->gateway->raft->patches, URGENT);
	}
	warn(call->gateway->raft->patches, lacks_memory, message);
	quorate_answer_failure(call, CONNECT_AGAIN, message);
	return true;
}

void quorate_welcome(struct conn *connection)
{
	if (connection->gateway.raft->patches != NULL) {
		quorate_crowd_join(connection);
		quorate_start_pool(connection->gateway.raft->patches);
		review_descriptors(connection);
	}
}

static void on_introduced(struct transport *transport, int status)
{
	struct conn *connection = CONTAINER_OF(transport, struct conn, transport);
	if (status != 0 || connection->origin.read_version(connection) != 0) {
		conn__stop(connection);
	}
}

bool quorate_read_introduction(struct conn *connection, int (*read_version)(struct conn *))
{
	struct origin *origin = &connection->origin;
	if (connection->gateway.raft->patches == NULL || connection->transport.stream->type == UV_TCP || origin->certificate != NULL) {
		return false;
	}
	/* A relay names its socket before it writes. */
	review_descriptors(connection);
	size_t size = (uint16_t)connection->protocol;
	unsigned role = (uint16_t)(connection->protocol >> 16);
	if (connection->protocol >> 32 != INTRODUCES || size == 0 || role > ROLE_BACKUP) {
		return false;
	}
	origin->role = role;
	origin->read_version = read_version;
	/* The last two zeros end a text and the list. */
	origin->certificate = calloc(1, size + 2);
	if (origin->certificate == NULL ||
	    transport__read(&connection->transport, &(uv_buf_t){ origin->certificate, size }, on_introduced) != 0) {
		conn__stop(connection);
	}
	return true;
}

void quorate_forget_origin(struct conn *connection)
{
	if (connection->origin.is_guest) {
		connection->gateway.raft->patches->limits.guests--;
	}
	quorate_crowd_leave(connection);
	free(connection->origin.certificate);
}
