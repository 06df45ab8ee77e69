/* Begins a request, and decides whether it may run. The loop and the thread of a pipeline both ask here. */
#include "limits/limits.h"
#include "raft/raft.h"
#include "requests/requests.h"

#include <stdlib.h>

#include "src/protocol.h"

/* The milliseconds from the arrival of a request to the first look at its socket. */
#define FIRST_LOOK 50

static uint64_t wait_limit_of(uint16_t extra)
{
	if ((extra & LIMITS_WAIT) != 0) {
		return (uint64_t)(extra & WAIT_MASK) * ((extra & WAIT_IS_COARSE) != 0 ? COARSE_WAIT : 1);
	}
	uint64_t unit = (extra & FOLLOWER_WAIT_IS_COARSE) != 0 ? FOLLOWER_COARSE_WAIT : 1;
	return (extra & FOLLOWS) != 0 ? (extra & FOLLOWER_WAIT_MASK) * unit : NO_LIMIT;
}

void quorate_begin_request(struct client *client, uint16_t extra, uint64_t waited)
{
	PRE(IN(client->shared.state, DISPATCHED, RUNNING) && quorate_owns(client));
	extra = client->is_native ? extra : 0;
	bool limits_wait = (extra & (LIMITS_WAIT | FOLLOWS)) != 0;
	free(client->request.error.long_message);
	client->request = (struct request){
		.wait_limit = wait_limit_of(extra),
		.needs_transaction = limits_wait ? (extra & WAIT_NEEDS_TRANSACTION) != 0 : extra == NEEDS_TRANSACTION,
		.follows = (extra & (LIMITS_WAIT | FOLLOWS)) == FOLLOWS || IN(extra, BEGINS_WHOLE, COMMITS_BATCH),
		.is_undone = (extra & (LIMITS_WAIT | FOLLOWS | FOLLOWER_IS_UNDONE)) == (FOLLOWS | FOLLOWER_IS_UNDONE),
		.commits_batch = extra == COMMITS_BATCH,
		.next_look = quorate_now() + (waited < FIRST_LOOK ? FIRST_LOOK - waited : 0),
	};
	if (sqlite3_get_autocommit(client->db)) {
		client->transaction = (struct transaction){ .is_whole = extra == BEGINS_WHOLE };
	}
}

/* Only the loop can end a stop, renew the lease, tell the age of a snapshot, or refuse a role. */
static bool needs_loop(const struct client *client, int type)
{
	return client->shared.is_asked_to_stop || (quorate_may_begin_reading(client->db) && !quorate_lease_is_fresh(client)) ||
	       quorate_may_have_missed_commit(client) || !quorate_role_sends(client->gateway, type);
}

bool quorate_admit(struct client *client, const struct message *header, uint64_t waited)
{
	quorate_begin_request(client, header->extra, waited);
	if (!quorate_is_on_loop(client) && needs_loop(client, header->type)) {
		return false;
	}
	/* Such a request waits for neither the lock nor a thread. Nor is it prepared, which is when many pragmas take effect. */
	if (IN(header->type, DQLITE_REQUEST_EXEC, DQLITE_REQUEST_QUERY, DQLITE_REQUEST_EXEC_SQL, DQLITE_REQUEST_QUERY_SQL) &&
	    (quorate_stops_if_asked(client) || (!client->request.commits_batch && quorate_skips(client)))) {
		return false;
	}
	/* These are no part of a turn, and a refusal would be an answer to the last two. */
	return IN(header->type, REQUEST_COPY, REQUEST_PARK, REQUEST_DROP_ROWS) || quorate_turn_admits(client, header->extra);
}
