/* Refuses the requests that are too large, or whose values dqlite only asserts. */
#include "limits/limits.h"
#include "requests/requests.h"

#include "src/protocol.h"
#include "src/request.h"

/* The words of a refused request that are read at once. */
#define SKIPPED_WORDS 8192
/* More than a host name with a port, or a path. */
#define LONGEST_ADDRESS 4096

/* Reads the rest of the request and drops it, so that the connection stays usable. The handle has the function that answers. */
static void skip(struct transport *transport, int status)
{
	struct conn *connection = CONTAINER_OF(transport, struct conn, transport);
	uint32_t words = connection->request.words < SKIPPED_WORDS ? connection->request.words : SKIPPED_WORDS;
	if (status == 0 && words == 0) {
		struct request_call call = { .request = &connection->handle,
					     .buffer = &connection->write,
					     .answer = connection->handle.cb };
		struct client *client = quorate_client_of(&connection->gateway);
		if (client != NULL) {
			quorate_move(client, DISPATCHED);
			quorate_begin_request(client, 0, 0);
		}
		connection->write.offset = message__sizeof(&connection->response);
		return quorate_answer_failure(&call, OVER_LIMIT, connection->origin.refusal);
	}
	connection->request.words -= words;
	buffer__reset(&connection->read);
	uv_buf_t part = uv_buf_init(buffer__advance(&connection->read, words * 8), words * 8);
	if (status != 0 || part.base == NULL || transport__read(transport, &part, skip) != 0) {
		conn__stop(connection);
	}
}

bool quorate_skip_large_request(struct conn *connection, int (*read_request)(struct conn *))
{
	int64_t size = INT64_C(8) * connection->request.words;
	enum admission admission = size > LARGEST_MESSAGE ? NOT_ADMITTED : quorate_admit_request(connection, size);
	connection->origin.read_request = read_request;
	if (admission == NOT_ADMITTED) {
		connection->origin.refusal = size > LARGEST_MESSAGE
						     ? "a request may have 1 GiB, with its SQL and its parameters; split this one"
					     : size > LARGE_WORK ? "out of memory: " LACKS_MEMORY
								 : "out of memory: " CROWDED;
		skip(&connection->transport, 0);
	}
	return admission != ADMITTED;
}

static const char *fault_of(const struct request_call *call)
{
	struct cursor cursor = call->request->cursor;
	const struct raft_configuration *members = &call->gateway->raft->configuration;
	uint64_t id;
	if (!IN(call->type, DQLITE_REQUEST_ADD, DQLITE_REQUEST_PROMOTE_OR_ASSIGN, DQLITE_REQUEST_REMOVE) ||
	    call->gateway->raft->state != RAFT_LEADER || uint64__decode(&cursor, &id) != 0) {
		return NULL;
	}
	if (id == 0) {
		return "no node has the id 0";
	}
	if (call->type == DQLITE_REQUEST_REMOVE && members->n == 1 && members->servers[0].id == id) {
		return "the only node of a cluster cannot be removed";
	}
	return cursor.cap > LONGEST_ADDRESS ? "the address of the node is too long" : NULL;
}

bool quorate_requests_refuse(const struct request_call *call)
{
	struct origin *origin = &CONTAINER_OF(call->gateway, struct conn, gateway)->origin;
	origin->has_lost_snapshot = origin->has_lost_snapshot && call->type != DQLITE_REQUEST_OPEN;
	if (origin->has_lost_snapshot && (IN(call->type, DQLITE_REQUEST_PREPARE, DQLITE_REQUEST_EXEC, DQLITE_REQUEST_QUERY) ||
					  IN(call->type, DQLITE_REQUEST_EXEC_SQL, DQLITE_REQUEST_QUERY_SQL, REQUEST_RESUME))) {
		quorate_answer_failure(call, CONNECT_AGAIN, LOST_SNAPSHOT);
		return true;
	}
	const char *fault = fault_of(call);
	if (fault != NULL) {
		quorate_answer_failure(call, SQLITE_ERROR, fault);
	}
	return fault != NULL;
}
