/* Keeps the connections of clients from taking the last descriptors.
 *
 * Those are for the log, for calls to other nodes, for the monitor, and for a few guests: connections that open no database, as those of
 * other nodes and of an operator. The kernel gives out the lowest number that is free, so a number tells that all below it are taken.
 * A connection for which account.c has no memory is a guest too. */
#include "limits/limits.h"
#include "node.h"
#include "requests/requests.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/socket.h>

#include "src/protocol.h"

/* The descriptors of all guests are this fraction of the reserve. One that is relayed takes three. */
#define FOR_GUESTS 3
#define RELAYED_DESCRIPTORS 3
/* Milliseconds. */
#define WARNING_PAUSE 60000
#define TOO_MANY                                                                                                                           \
	"too many connections: the node is close to its limit of %" PRIu64 " open files; find their client with .sessions, or "            \
	"raise that limit (ulimit -n, LimitNOFILE)"

/* Not before it is needed, since a program that runs the node in its own process may rely on select(2). */
uint64_t quorate_most_descriptors(uint64_t needed)
{
	struct rlimit limit;
	if (getrlimit(RLIMIT_NOFILE, &limit) != 0) {
		return UINT64_MAX;
	}
	if (limit.rlim_cur <= needed && limit.rlim_cur < limit.rlim_max &&
	    setrlimit(RLIMIT_NOFILE, &(struct rlimit){ limit.rlim_max, limit.rlim_max }) == 0) {
		quorate_tell("the node has raised its process's limit of open files from %" PRIu64 " to %" PRIu64, (uint64_t)limit.rlim_cur,
			     (uint64_t)limit.rlim_max);
		return limit.rlim_max;
	}
	return limit.rlim_cur;
}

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

static uint64_t reserve_of(uint64_t limit)
{
	return limit / RESERVED_FRACTION < RESERVED_DESCRIPTORS ? limit / RESERVED_FRACTION : RESERVED_DESCRIPTORS;
}

bool quorate_is_reserved(int descriptor)
{
	struct rlimit limit;
	return getrlimit(RLIMIT_NOFILE, &limit) == 0 && (uint64_t)descriptor + reserve_of(limit.rlim_cur) >= limit.rlim_cur;
}

void quorate_review_descriptors(struct conn *connection)
{
	struct patches *patches = connection->gateway.raft->patches;
	int own = quorate_socket_of(&connection->gateway), outer = quorate_outer_socket(connection);
	uint64_t number = (uint64_t)(own > outer ? own : outer), limit = quorate_most_descriptors(number + RESERVED_DESCRIPTORS);
	uint64_t reserve = reserve_of(limit);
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
