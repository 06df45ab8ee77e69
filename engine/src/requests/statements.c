/* Ends the statement of a client that has gone.
 *
 * dqlite does not read from a connection while it works for it, so it notices no hang-up. SQLite's progress handler looks
 * at the socket instead. SQLite rolls back the transaction of a write that is stopped. */
#include "node.h"
#include "raft/raft.h"
#include "readers/readers.h"
#include "requests/requests.h"
#include "storage/storage.h"

#include <poll.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <time.h>

#include "src/protocol.h"
#include "src/response.h"

/* The instructions of SQLite between two calls of the progress handler. */
#define INSTRUCTIONS 200
/* The milliseconds from the arrival of a request to the first look at its socket, and between two looks. */
#define FIRST_LOOK 50
#define LOOK_INTERVAL 20

EXPORTED bool quorate_engine_must_stop(void);
WRAPPED(sqlite3_progress_handler);

_Thread_local struct client *quorate_running;

uint64_t quorate_now(void)
{
	struct timespec time;
	clock_gettime(CLOCK_MONOTONIC_COARSE, &time);
	return (uint64_t)time.tv_sec * 1000 + (uint64_t)time.tv_nsec / 1000000;
}

int quorate_socket_of(struct gateway *gateway)
{
	uv_os_fd_t socket = -1;
	uv_fileno((uv_handle_t *)CONTAINER_OF(gateway, struct conn, gateway)->transport.stream, &socket);
	return socket;
}

/* dqlite would otherwise run the requests that were sent behind this one, outside of the transaction that they were meant for. */
void quorate_hang_up(struct client *client)
{
	shutdown(quorate_socket_of(client->gateway), SHUT_RDWR);
	client->is_gone = true;
}

bool quorate_must_abort(struct client *client)
{
	if (client->replica != NULL) {
		return quorate_reader_must_stop(client);
	}
	uint64_t time = quorate_now();
	struct gateway *gateway = client->gateway;
	if (client->pipeline != NULL) {
		quorate_run_tick(client->pipeline, time);
	}
	if (!client->is_gone && time >= client->next_look) {
		client->next_look = time + LOOK_INTERVAL;
		struct pollfd socket = { .fd = quorate_socket_of(gateway), .events = POLLRDHUP };
		if (poll(&socket, 1, 0) > 0) {
			quorate_hang_up(client);
		}
	}
	/* The node's loop sets these when it closes the connection, or loses the leadership. */
	return client->is_gone || quorate_turn_is_over(client, time) ||
	       __atomic_load_n(&gateway->req->cancellation_requested, __ATOMIC_RELAXED) ||
	       __atomic_load_n(&gateway->leader->close_cb, __ATOMIC_RELAXED) != NULL;
}

bool quorate_must_stop(struct client *client)
{
	return quorate_must_abort(client) || quorate_stops_amid(client, quorate_now());
}

/* For an SQL function that may take long, on the thread of its statement. */
bool quorate_engine_must_stop(void)
{
	return quorate_running != NULL && quorate_must_stop(quorate_running);
}

bool quorate_interrupt(void)
{
	bool stops = quorate_engine_must_stop();
	if (stops) {
		sqlite3_interrupt(quorate_running->db);
	}
	return stops;
}

static int on_progress(void *argument)
{
	struct client *client = argument;
	/* SQLite also calls this after a statement has committed, and would report it as interrupted. */
	return (client->statement == NULL || sqlite3_stmt_busy(client->statement)) && quorate_must_stop(client);
}

void quorate_watch_progress(struct client *client)
{
	/* A statement may have waited for a thread, for the lock, or for others of its text. */
	__real_sqlite3_progress_handler(client->db, quorate_must_abort(client) ? 1 : INSTRUCTIONS, on_progress, client);
}

void quorate_run_statement(struct client *client)
{
	sqlite3 *db = client->db;
	quorate_watch_progress(client);
	client->deletes_database = client->deletes_database && sqlite3_txn_state(db, "main") == SQLITE_TXN_WRITE;
	client->memory.stack = (uintptr_t)__builtin_frame_address(0);
	quorate_running = client;
	client->run(client->work);
	quorate_mailbox_dismiss(client->callbacks.mailbox);
	quorate_review_deletion(client);
	if (client->callbacks.next.name != NULL) {
		quorate_callbacks_define(client, db);
	}
	quorate_running = NULL;
	quorate_memory_give_back(client);
	if (client->has_lock && !client->writer.may_share) {
		quorate_make_entry(client);
	}
	quorate_memory_give_back(client);
	__real_sqlite3_progress_handler(db, 0, NULL, NULL);
}

void quorate_answer_failure(const struct request_call *call, int code, const char *message)
{
	struct response_failure failure = { .code = (uint64_t)code, .message = message };
	/* The buffer always has room for this. */
	char *place = buffer__advance(call->buffer, response_failure__sizeof(&failure));
	response_failure__encode(&failure, &place);
	call->request->schema = 0;
	call->answer(call->request, code, DQLITE_RESPONSE_FAILURE, 0);
}

void quorate_begin_request(struct client *client, uint16_t extra, uint64_t waited)
{
	client->stop.has_struck = client->parking.has_made_way = client->parking.restarts = false;
	client->stop.ticks = 0;
	free(client->report.message);
	bool needs_transaction = (extra & LIMITS_WAIT) != 0 ? (extra & WAIT_NEEDS_TRANSACTION) != 0 : extra == NEEDS_TRANSACTION;
	client->report = (struct report){ .needs_transaction = client->is_native && needs_transaction };
	quorate_limit_wait(client, extra);
	client->refusal[0] = '\0';
	client->denial = 0;
	client->has_lost_row = client->has_sent_rows = client->was_refused_lock = false;
	client->next_look = quorate_now() + (waited < FIRST_LOOK ? FIRST_LOOK - waited : 0);
}

int quorate_handle_request(const struct request_call *call, uint64_t waited)
{
	struct gateway *gateway = call->gateway;
	struct client *client = gateway->req == NULL ? quorate_client_of(gateway) : NULL;
	uint16_t extra = client == NULL ? 0 : CONTAINER_OF(gateway, struct conn, gateway)->request.extra;
	if (client != NULL) {
		quorate_begin_request(client, extra, waited);
	}
	bool is_new = gateway->req == NULL && gateway->close_cb == NULL && gateway->raft->patches != NULL;
	if (is_new && (quorate_copies_handle(call) || quorate_databases_refuse(call) || quorate_requests_refuse(call) ||
		       quorate_dumps_handle(call))) {
		return 0;
	}
	if (is_new && client == NULL && quorate_parked_handle_closed(call)) {
		return 0;
	}
	struct request_call passed = *call;
	if (client != NULL) {
		client->gateway = gateway;
		client->writer.has_run = client->writer.has_committed = false;
		if (is_new && quorate_parked_handle(client, &passed)) {
			return 0;
		}
		client->stop.is_asked = client->stop.is_asked && call->type != DQLITE_REQUEST_INTERRUPT;
		if (quorate_stops_on_arrival(client, call)) {
			return 0;
		}
		if (!quorate_turn_admits(client, extra)) {
			quorate_answer_failure(call, SQLITE_BUSY, "the turn is over");
			return 0;
		}
	}
	return gateway__handle(gateway, call->request, passed.type, passed.schema, call->buffer, call->answer);
}

int quorate_receive_request(struct gateway *gateway, struct handle *request, int type, int schema, struct buffer *buffer, handle_cb answer)
{
	struct request_call call = { gateway, request, type, schema, buffer, answer };
	struct patches *patches = gateway->raft->patches;
	bool is_new = patches != NULL && gateway->req == NULL && gateway->close_cb == NULL;
	enum hold hold = is_new ? quorate_lease_hold(patches, &call) : RUN;
	return hold == RUN ? quorate_handle_request(&call, 0) : hold == NO_MEMORY ? DQLITE_NOMEM : 0;
}

/* dqlite calls this from its loop to stop a statement. It would wait there for the mutex that the statement holds, and so
 * for its end. must_stop sees the reason for the call. */
void __wrap_sqlite3_progress_handler(sqlite3 *db, int instructions, int (*handler)(void *), void *argument)
{
	/* Nothing tells the node of a connection without that mutex, but a process patches all its nodes or none. */
	sqlite3_mutex *mutex = atomic_load_explicit(&quorate_is_used, memory_order_relaxed) ? sqlite3_db_mutex(db) : NULL;
	if (sqlite3_mutex_try(mutex) == SQLITE_OK) {
		__real_sqlite3_progress_handler(db, instructions, handler, argument);
		sqlite3_mutex_leave(mutex);
	}
}

/* Makes a write of rows fail that waits for a client which does not read. The close waits for that write. */
void quorate_before_close(struct gateway *gateway)
{
	struct patches *patches = gateway->raft->patches;
	if (patches != NULL) {
		quorate_lease_forget(patches, gateway);
		quorate_copies_forget(patches, gateway);
	}
	if (patches != NULL && gateway->req != NULL) {
		shutdown(quorate_socket_of(gateway), SHUT_RDWR);
	}
}

/* dqlite has one function for the end of all writes to clients. */
static _Atomic(transport_write_cb) after_write;

void quorate_read_next(struct conn *connection)
{
	atomic_load_explicit(&after_write, memory_order_relaxed)(&connection->transport, 0);
}

/* Ends a query whose rows could not be sent. dqlite cancels it and waits for its end, but only a write that succeeds
 * would let it go on. Its transaction would keep the lock for ever. */
static void end_unsent_query(struct transport *transport, int status)
{
	struct gateway *gateway = &CONTAINER_OF(transport, struct conn, transport)->gateway;
	atomic_load_explicit(&after_write, memory_order_relaxed)(transport, status);
	if (status == 0 || gateway->req == NULL) {
		return;
	}
	bool is_finished;
	gateway__resume(gateway, &is_finished);
}

void quorate_end_blocked_query(struct conn *connection)
{
	struct gateway *gateway = &connection->gateway;
	if (gateway->raft->patches != NULL && gateway->req != NULL && gateway->leader != NULL && gateway->leader->close_cb != NULL &&
	    uv_stream_get_write_queue_size(connection->transport.stream) > 0) {
		shutdown(quorate_socket_of(gateway), SHUT_RDWR);
	}
}

int quorate_write_answer(struct conn *connection, uv_buf_t *bytes, transport_write_cb written)
{
	struct transport *transport = &connection->transport;
	if (connection->gateway.raft->patches == NULL) {
		return transport__write(transport, bytes, written);
	}
	atomic_store_explicit(&after_write, written, memory_order_relaxed);
	quorate_announce_turns(connection, bytes);
	if (quorate_is_dropping(&connection->gateway)) {
		bytes->len = 0;
	} else if (!quorate_complete_answer(connection, bytes)) {
		shutdown(quorate_socket_of(&connection->gateway), SHUT_RDWR);
	}
	int code = transport__write(transport, bytes, end_unsent_query);
	quorate_end_blocked_query(connection);
	return code;
}
