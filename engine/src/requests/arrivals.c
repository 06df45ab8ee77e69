/* Takes a request from the loop through the lease and the admission, to dqlite or to the file that answers it. */
#include "limits/limits.h"
#include "node.h"
#include "raft/raft.h"
#include "requests/requests.h"
#include "storage/storage.h"
#include "watches/watches.h"

#include <stdlib.h>
#include <sys/socket.h>

#include "src/protocol.h"

static bool is_new(const struct gateway *gateway)
{
	return gateway->raft->patches != NULL && gateway->req == NULL && gateway->close_cb == NULL;
}

/* Reports whether it has dealt with the request, and otherwise may have made it another one. */
static bool intercept(struct request_call *call, uint64_t waited)
{
	struct client *client = quorate_client_of(call->gateway);
	if (client != NULL) {
		quorate_move(client, DISPATCHED);
		if (call->type == DQLITE_REQUEST_INTERRUPT) {
			client->shared.is_asked_to_stop = false;
		}
		if (!quorate_admit(client, &CONTAINER_OF(call->gateway, struct conn, gateway)->request, waited)) {
			POST(client->request.error.kind > EXPLANATION);
			quorate_answer_failure(call, client->request.error.code, client->request.error.message);
			return true;
		}
	}
	return quorate_roles_refuse(call) || quorate_descriptors_refuse(call) || quorate_waiters_handle(call) ||
	       quorate_copies_handle(call) || quorate_databases_refuse(call) || quorate_requests_refuse(call) ||
	       quorate_dumps_handle(call) || (client == NULL ? quorate_parked_handle_closed(call) : quorate_parked_handle(client, call));
}

int quorate_handle_request(const struct request_call *call, uint64_t waited)
{
	struct request_call passed = *call;
	if (is_new(call->gateway) && intercept(&passed, waited)) {
		return 0;
	}
	return gateway__handle(call->gateway, call->request, passed.type, passed.schema, call->buffer, call->answer);
}

int quorate_receive_request(struct gateway *gateway, struct handle *request, int type, int schema, struct buffer *buffer, handle_cb answer)
{
	struct request_call call = { gateway, request, type, schema, buffer, answer };
	quorate_end_claim(&CONTAINER_OF(gateway, struct conn, gateway)->origin.claim);
	enum hold hold = !is_new(gateway) ? RUN : quorate_feed_holds(&call) ? HELD : quorate_lease_hold(gateway->raft->patches, &call);
	if (hold == HELD && quorate_client_of(gateway) != NULL && quorate_client_of(gateway)->shared.state != AWAITS_LEASE) {
		quorate_move(quorate_client_of(gateway), AWAITS_LEASE);
	}
	return hold == RUN ? quorate_handle_request(&call, 0) : hold == NO_MEMORY ? DQLITE_NOMEM : 0;
}

void quorate_resume_feed(struct patches *patches)
{
	struct waiting_request *next = patches->feed.waiting;
	patches->feed.waiting = NULL;
	for (struct waiting_request *request; (request = next) != NULL; free(request)) {
		const struct request_call *call = &request->call;
		next = request->next;
		if (quorate_receive_request(call->gateway, call->request, call->type, call->schema, call->buffer, call->answer) != 0) {
			conn__stop(CONTAINER_OF(call->gateway, struct conn, gateway));
		}
	}
}

/* Makes a write of rows fail that waits for a client which does not read. The close waits for that write. */
void quorate_before_close(struct gateway *gateway)
{
	struct patches *patches = gateway->raft->patches;
	if (patches != NULL) {
		quorate_lease_forget(patches, gateway);
		quorate_copies_forget(patches, gateway);
		quorate_forget_waiter(gateway);
	}
	if (patches != NULL && gateway->req != NULL) {
		shutdown(quorate_socket_of(gateway), SHUT_RDWR);
	}
}
