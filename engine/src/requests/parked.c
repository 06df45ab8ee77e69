/* Parks the statement of a query amid its rows, resumes it, and drops it: see RESULTS.md.
 *
 * dqlite resets a statement at the end of its request. So a copy takes the place of one that is parked, and dqlite never learns of it. */
#include "chores.h"
#include "node.h"
#include "requests/requests.h"

#include <stdlib.h>
#include <string.h>

#include "src/db.h"
#include "src/protocol.h"

/* The milliseconds after which a RESUME of a part ends, once it has a row. Its client waits for all of them. */
#define WINDOW_TIME 100
/* The bytes of the requests of a connection's parked statements, each of which has a page at least. */
#define MOST_REQUEST_BYTES (32 << 20)

/* The body of the QUERY_SQL that dqlite gets for a RESUME. It is never run. */
static const _Alignas(uint64_t) char carrier[32] = "\0\0\0\0\0\0\0\0SELECT 'parked rows'";
/* That of the PREPARE which takes a DROP_ROWS to a thread. */
static const _Alignas(uint64_t) char blank[16] = "\0\0\0\0\0\0\0\0 ";

bool quorate_pauses(sqlite3_stmt *statement)
{
	struct client *client = quorate_running;
	if (client == NULL || statement != client->parking.encoded) {
		return false;
	}
	if (client->parking.is_finishing) {
		return client->parking.has_paused = client->shared.is_asked_to_stop && !client->parking.is_amid;
	}
	const struct request *request = &client->request;
	bool is_late = request->resumed != NULL && (request->parts > 0 || client->parking.rows > 0) && quorate_now() >= request->window_end;
	/* A PARK may be sent right behind a query, whose first message is then wanted whole. */
	bool parks = request->parks && (request->parts > 0 || request->resumed != NULL);
	return client->parking.has_paused =
		       (is_late || parks) && !client->shared.is_asked_to_stop && !request->cannot_park && sqlite3_stmt_readonly(statement);
}

/* Only the last message of an answer may be without rows. */
static int go_on_unparked(struct client *client, sqlite3_stmt *statement)
{
	client->request.cannot_park = true;
	if (client->parking.rows > 0) {
		return SQLITE_ROW;
	}
	struct handle *request = client->gateway->req;
	request->buffer->offset = request->body_offset;
	return quorate_encode_rows(statement, request->buffer);
}

int quorate_park(struct client *client, struct exec *exec)
{
	struct parking *parking = &client->parking;
	struct conn *connection = CONTAINER_OF(client->gateway, struct conn, gateway);
	struct parked *result = parking->request_bytes < MOST_REQUEST_BYTES ? calloc(1, sizeof *result) : NULL;
	sqlite3_stmt *copy = result == NULL ? NULL : quorate_copy_query(client, exec->stmt, &result->sources);
	struct buffer fresh;
	if (copy == NULL || !quorate_part_from_schema(exec->stmt) || buffer__init(&fresh) != 0) {
		sqlite3_finalize(copy);
		free(result);
		return go_on_unparked(client, exec->stmt);
	}
	for (size_t id = 0; id < client->gateway->stmts.len; id++) {
		struct stmt *kept = stmt__registry_get(&client->gateway->stmts, id);
		if (kept != NULL && kept->stmt == exec->stmt) {
			kept->stmt = copy;
		}
	}
	result->statement = exec->stmt;
	exec->stmt = client->statement = copy;
	result->row_id = sqlite3_last_insert_rowid(client->db);
	result->changes = sqlite3_changes64(client->db);
	result->request = connection->read;
	connection->read = fresh;
	parking->request_bytes += result->request.n_pages * result->request.page_size;
	result->id = client->request.parked = ++parking->last_id;
	result->next = parking->first;
	parking->first = result;
	memset(parking->harmless, 0, sizeof parking->harmless);
	return SQLITE_DONE;
}

int quorate_resume_rows(struct client *client, struct exec *exec)
{
	struct request *request = &client->request;
	struct parked *result = request->resumed;
	struct handle *handle = client->gateway->req;
	if (handle->parameters_bound ? quorate_stops_if_asked(client) : quorate_stops_at_start(client, exec->stmt)) {
		return SQLITE_INTERRUPT;
	}
	handle->parameters_bound = true;
	bool has_rows = quorate_next_message(client, result, handle->buffer);
	if (!has_rows) {
		quorate_fail(client, FAILURE, result->code, result->message);
	}
	if (!has_rows || (quorate_spool_is_empty(&result->spool) && result->code == SQLITE_DONE)) {
		quorate_free_result(client, result);
		request->resumed = NULL;
		return has_rows ? SQLITE_DONE : SQLITE_ERROR;
	}
	request->window -= handle->buffer->offset < request->window ? handle->buffer->offset : request->window;
	if (!quorate_look_after_rows(client) && request->window > 0 && quorate_now() < request->window_end) {
		return SQLITE_ROW;
	}
	request->parked = result->id;
	return SQLITE_DONE;
}

/* Returns the result whose id is the next word, or NULL. */
static struct parked *named_result(struct client *client, struct cursor *body)
{
	uint64_t id;
	struct parked *result = uint64__decode(body, &id) == 0 ? client->parking.first : NULL;
	while (result != NULL && (result->id != id || result->is_dropped)) {
		result = result->next;
	}
	return result;
}

/* Reports whether it has dealt with the request. */
static bool take(struct client *client, int type, struct cursor *body, bool may_take_long)
{
	struct cursor first = *body;
	uint64_t id;
	if (client->is_native && type == REQUEST_DROP_ROWS && uint64__decode(&first, &id) == 0 && id == THE_COUNTERS) {
		quorate_forget_counters(client->db);
	}
	struct parked *result = type == REQUEST_DROP_ROWS ? named_result(client, body) : NULL;
	if (result != NULL && !may_take_long) {
		result->is_dropped = true;
		return false;
	}
	if (result != NULL) {
		quorate_free_result(client, result);
	}
	return client->is_native && IN(type, REQUEST_PARK, REQUEST_DROP_ROWS);
}

bool quorate_parked_take(struct client *client, struct handle *request)
{
	return take(client, request->type, &request->cursor, true);
}

static void end_spoiled_statements(struct client *client)
{
	struct parking *parking = &client->parking;
	for (struct parked *result = parking->first; parking->is_spoiled && result != NULL; result = result->next) {
		if (result->statement != NULL && result->sources.has_database) {
			quorate_end_result(client, result, SQLITE_ABORT_ROLLBACK, "the rows have ended with a commit that has failed");
		}
	}
	parking->is_spoiled = false;
}

bool quorate_parked_handle_closed(const struct request_call *call)
{
	if (!call->gateway->is_native || !IN(call->type, REQUEST_PARK, REQUEST_DROP_ROWS, REQUEST_RESUME)) {
		return false;
	}
	if (call->type == REQUEST_RESUME) {
		bool leads = call->gateway->raft->state == RAFT_LEADER;
		quorate_answer_failure(call, leads ? CONNECT_AGAIN : SQLITE_IOERR_NOT_LEADER, leads ? "no database opened" : "not leader");
	} else {
		quorate_read_next(CONTAINER_OF(call->gateway, struct conn, gateway));
	}
	return true;
}

bool quorate_parked_handle(struct client *client, struct request_call *call)
{
	if (!client->is_native) {
		return false;
	}
	client->parking.latest = call->gateway->leader->db->read_index;
	client->parking.visible = client->patches->lease.visible;
	quorate_clear_interrupt(client->db);
	end_spoiled_statements(client);
	struct cursor *body = &call->request->cursor;
	if (take(client, call->type, body, quorate_memory_held(client) <= LARGE_WORK)) {
		quorate_read_next(CONTAINER_OF(call->gateway, struct conn, gateway));
		return true;
	}
	if (call->type == REQUEST_DROP_ROWS) {
		*body = (struct cursor){ blank, sizeof blank };
		call->type = DQLITE_REQUEST_PREPARE;
		call->schema = 0;
	}
	if (call->type != REQUEST_RESUME) {
		return false;
	}
	struct parked *result = named_result(client, body);
	if (result == NULL || uint64__decode(body, &client->request.window) != 0) {
		quorate_answer_failure(call, SQLITE_MISUSE, "no result is parked with this id");
		return true;
	}
	client->request.resumed = result;
	client->request.window_end = client->request.window == UINT64_MAX ? UINT64_MAX : quorate_now() + WINDOW_TIME;
	*body = (struct cursor){ carrier, sizeof carrier };
	call->type = DQLITE_REQUEST_QUERY_SQL;
	call->schema = 0;
	return false;
}
