/* Adds to an answer what its request has left (PROTOCOL.md), and writes those of the loop. */
#include "readers/readers.h"
#include "requests/requests.h"

#include <string.h>
#include <sys/socket.h>

#include "src/protocol.h"
#include "src/response.h"

size_t quorate_report(struct client *client, const struct gateway *gateway, struct message *header, uint64_t words[MOST_REPORTED])
{
	size_t count = 0;
	if (quorate_has_new_state(client, gateway)) {
		header->extra |= HAS_STATE;
		words[count++] = client->told_state;
	}
	if (!client->is_native) {
		return count;
	}
	header->extra |= sqlite3_get_autocommit(client->db) ? IS_NATIVE : IS_NATIVE | IN_TRANSACTION;
	if (header->type == DQLITE_RESPONSE_DB && quorate_name_session(&client->shared.session)) {
		header->extra |= HAS_SESSION_ID;
		words[count++] = client->shared.session.id;
	}
	if (header->type == DQLITE_RESPONSE_DB) {
		header->extra |= KNOWS_BATCHES | KNOWS_CHANGES | SKIPS_AFTER_FAILURES | (client->has_pages ? HAS_PAGES : 0);
	}
	if (header->type == DQLITE_RESPONSE_ROWS && client->request.parked != 0) {
		header->extra |= IS_PARKED;
		words[count++] = client->request.parked;
	}
	if (header->type == DQLITE_RESPONSE_FAILURE && (client->request.news & HAS_KEPT_CHANGES) != 0) {
		header->extra |= HAS_KEPT_CHANGES;
	}
	if (header->type == DQLITE_RESPONSE_ROWS && (client->request.news & HAS_ROW_ID) != 0) {
		header->extra |= HAS_ROW_ID;
		words[count++] = (uint64_t)sqlite3_last_insert_rowid(client->db);
	}
	if (client->request.shared != 0) {
		header->extra |= HAS_SHARED_COMMIT;
		words[count++] = client->request.shared;
		client->request.shared = 0;
	}
	uint64_t snapshot = quorate_snapshot_to_tell(client, gateway);
	if (snapshot != 0) {
		header->extra |= HAS_SNAPSHOT;
		words[count++] = snapshot;
	}
	return count;
}

/* Puts the error of a statement whose changes are now committed in the place of its answer. */
static bool turn_into_failure(struct conn *connection, struct request *request)
{
	struct response_failure failure = { .code = (uint64_t)request->error.code, .message = request->error.long_message };
	connection->write.offset = sizeof connection->response;
	char *place = buffer__advance(&connection->write, response_failure__sizeof(&failure));
	if (place == NULL) {
		return false;
	}
	response_failure__encode(&failure, &place);
	connection->response.type = DQLITE_RESPONSE_FAILURE;
	request->news |= HAS_KEPT_CHANGES;
	return true;
}

static bool is_failure(const struct conn *connection, uint64_t *code)
{
	struct cursor body = { (const char *)connection->write.data + sizeof connection->response, sizeof *code };
	return connection->response.type == DQLITE_RESPONSE_FAILURE && uint64__decode(&body, code) == 0;
}

/* Reports whether the answer leaves a gap in a transaction with BEGINS_WHOLE, for a reason that the next statement may not meet. Once a
 * transaction writes, it needs neither the lock nor the lease. So the loop has no change of the database to undo. */
static bool breaks_whole(const struct client *client, const struct conn *connection)
{
	uint64_t code;
	/* dqlite has that code also for the id of a statement that it does not know. */
	bool must_connect = client->request.error.kind != NO_ERROR && client->request.error.code == CONNECT_AGAIN;
	return client->transaction.is_whole && is_failure(connection, &code) &&
	       ((code & 0xff) == SQLITE_BUSY || code == SQLITE_IOERR_NOT_LEADER || must_connect) && !sqlite3_get_autocommit(client->db) &&
	       sqlite3_txn_state(client->db, "main") != SQLITE_TXN_WRITE;
}

/* Reports whether the answer says that SQLite's commit has not reached the log. A later statement of a text fails otherwise. */
static bool has_lost_commit(const struct conn *connection, const struct request *request)
{
	uint64_t code;
	return request->has_committed && is_failure(connection, &code) && !IN(code, SQLITE_ERROR, BUSY_AMID_TEXT, STATEMENT_STOPPED);
}

/* Returns false if there is no memory. */
static bool complete(struct conn *connection, uv_buf_t *answer)
{
	struct client *client = quorate_client_of(&connection->gateway);
	struct message *header = &connection->response;
	struct buffer *buffer = &connection->write;
	if (client == NULL) {
		return true;
	}
	client->parking.is_spoiled |= has_lost_commit(connection, &client->request);
	if (client->request.error.kind == AFTER_COMMIT && header->type != DQLITE_RESPONSE_FAILURE &&
	    !turn_into_failure(connection, &client->request)) {
		return false;
	}
	uint64_t code;
	if (is_failure(connection, &code)) {
		quorate_note_failure(client, code);
	}
	if (breaks_whole(client, connection) && sqlite3_exec(client->db, "ROLLBACK", NULL, NULL, NULL) != SQLITE_OK) {
		return false;
	}
	uint64_t words[MOST_REPORTED];
	size_t count = quorate_report(client, &connection->gateway, header, words), body = buffer->offset - sizeof *header;
	if (buffer__advance(buffer, count * sizeof *words) == NULL) {
		return false;
	}
	char *place = buffer->data;
	if (count > 0) {
		memmove(place + sizeof *header + count * sizeof *words, place + sizeof *header, body);
	}
	*answer = (uv_buf_t){ .base = place, .len = buffer->offset };
	header->words = (uint32_t)(body / 8 + count);
	message__encode(header, &place);
	for (size_t i = 0; i < count; i++) {
		uint64__encode(&words[i], &place);
	}
	return true;
}

/* dqlite has one function for the end of all writes to clients. */
static _Atomic(transport_write_cb) after_write;

static void move(struct gateway *gateway, enum request_state next)
{
	struct client *client = quorate_client_of(gateway);
	if (client != NULL) {
		quorate_move(client, next);
	}
}

void quorate_read_next(struct conn *connection)
{
	move(&connection->gateway, IDLE);
	atomic_load_explicit(&after_write, memory_order_relaxed)(&connection->transport, 0);
}

/* Ends a query whose rows could not be sent. dqlite cancels it and waits for its end, but only a write that succeeds
 * would let it go on. Its transaction would keep the lock for ever. */
static void end_unsent_query(struct transport *transport, int status)
{
	struct gateway *gateway = &CONTAINER_OF(transport, struct conn, transport)->gateway;
	move(gateway, gateway->req == NULL ? IDLE : DISPATCHED);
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
	connection->origin.unsent = 0;
	move(&connection->gateway, ANSWERING);
	quorate_announce_turns(connection, bytes);
	if (quorate_is_dropping(&connection->gateway)) {
		bytes->len = 0;
	} else if (!complete(connection, bytes)) {
		shutdown(quorate_socket_of(&connection->gateway), SHUT_RDWR);
	}
	int code = transport__write(transport, bytes, end_unsent_query);
	quorate_end_blocked_query(connection);
	return code;
}
