/* Parks the statement of a query amid its rows, resumes it, and drops it: see PROTOCOL.md.
 *
 * dqlite resets a statement at the end of its request. So a copy takes the place of one that is parked, and dqlite never learns of it. */
#include "chores.h"
#include "node.h"
#include "requests/requests.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "src/db.h"
#include "src/protocol.h"

/* The bytes of a connection's parts. A scan of a whole table has room, since the limit grows by this many times the database's size. */
#define MOST_PART_BYTES (INT64_C(128) << 20)
#define DATABASE_COPIES 4
/* The bytes of the requests of its parked statements, each of which has a page at least. */
#define MOST_REQUEST_BYTES (32 << 20)

/* The body of the QUERY_SQL that dqlite gets for a RESUME. It is never run. */
static const _Alignas(uint64_t) char carrier[32] = "\0\0\0\0\0\0\0\0SELECT 'parked rows'";

static size_t size_of(const struct buffer *buffer)
{
	return buffer->n_pages * buffer->page_size;
}

static void end_statement(struct client *client, struct parked *result, int code, const char *message)
{
	result->code = code;
	snprintf(result->message, sizeof result->message, "%s", message);
	if (result->statement != NULL) {
		sqlite3_finalize(result->statement);
		result->statement = NULL;
		client->parking.request_bytes -= size_of(&result->request);
		buffer__close(&result->request);
	}
}

void quorate_cut_short(struct client *client, struct parked *result)
{
	end_statement(client, result, OVER_LIMIT,
		      "the rest of this result was too large to keep while its connection ran other statements; read it on a connection "
		      "of its own, or in a transaction");
}

static void free_first_part(struct client *client, struct parked *result)
{
	struct part *part = result->first;
	result->first = part->next;
	client->parking.part_bytes -= part->size;
	sqlite3_free(part);
}

static void free_result(struct client *client, struct parked *result)
{
	struct parked **place = &client->parking.first;
	while (*place != result) {
		place = &(*place)->next;
	}
	*place = result->next;
	end_statement(client, result, SQLITE_DONE, "");
	while (result->first != NULL) {
		free_first_part(client, result);
	}
	free(result);
}

void quorate_free_dropped(struct client *client)
{
	for (struct parked *result = client->parking.first, *next; result != NULL; result = next) {
		next = result->next;
		if (result->is_dropped) {
			free_result(client, result);
		}
	}
}

void quorate_parking_end(struct client *client)
{
	while (client->parking.first != NULL) {
		free_result(client, client->parking.first);
	}
}

int quorate_park(struct client *client, struct exec *exec)
{
	struct parking *parking = &client->parking;
	struct conn *connection = CONTAINER_OF(client->gateway, struct conn, gateway);
	struct parked *result = parking->request_bytes < MOST_REQUEST_BYTES ? calloc(1, sizeof *result) : NULL;
	sqlite3_stmt *copy = result == NULL ? NULL : quorate_copy_query(client, exec->stmt, &result->reads);
	struct buffer fresh;
	if (copy == NULL || buffer__init(&fresh) != 0) {
		sqlite3_finalize(copy);
		free(result);
		return SQLITE_ROW;
	}
	for (size_t id = 0; id < client->gateway->stmts.len; id++) {
		struct stmt *kept = stmt__registry_get(&client->gateway->stmts, id);
		if (kept != NULL && kept->stmt == exec->stmt) {
			kept->stmt = copy;
		}
	}
	result->statement = exec->stmt;
	exec->stmt = client->statement = copy;
	result->request = connection->read;
	connection->read = fresh;
	parking->request_bytes += size_of(&result->request);
	result->may_see_writes = sqlite3_txn_state(client->db, NULL) == SQLITE_TXN_WRITE;
	result->id = client->report.parked = ++parking->last_id;
	result->next = parking->first;
	parking->first = result;
	memset(parking->harmless, 0, sizeof parking->harmless);
	return SQLITE_DONE;
}

/* Has the statement make one message, and reports whether it has. Its error is not that of the current request. */
static bool step(struct client *client, struct parked *result, struct buffer *buffer)
{
	sqlite3_stmt *current = client->statement;
	client->statement = result->statement;
	int code = quorate_encode_rows(result->statement, buffer);
	client->statement = current;
	if (code == SQLITE_DONE) {
		end_statement(client, result, code, "");
	} else if (code != SQLITE_ROW && client->stop.has_struck && result != client->report.resumed) {
		end_statement(client, result, SQLITE_ABORT,
			      "the rows have ended with another statement of their connection, which was stopped");
	} else if (code != SQLITE_ROW) {
		end_statement(client, result, sqlite3_extended_errcode(client->db), sqlite3_errmsg(client->db));
		quorate_forget_refusal(client);
	}
	return IN(code, SQLITE_ROW, SQLITE_DONE);
}

static void keep_part(struct client *client, struct parked *result, const struct buffer *rows)
{
	struct part *part = sqlite3_malloc64(sizeof *part + rows->offset);
	if (part == NULL) {
		quorate_forget_refusal(client);
		return end_statement(client, result, SQLITE_NOMEM, sqlite3_errstr(SQLITE_NOMEM));
	}
	*part = (struct part){ .size = rows->offset };
	memcpy(part->bytes, rows->data, part->size);
	*(result->first == NULL ? &result->first : &result->last->next) = part;
	result->last = part;
	client->parking.part_bytes += part->size;
}

bool quorate_spool(struct client *client, struct parked *result)
{
	struct buffer rows;
	if (buffer__init(&rows) != 0) {
		end_statement(client, result, SQLITE_NOMEM, sqlite3_errstr(SQLITE_NOMEM));
		return true;
	}
	size_t limit = (size_t)(MOST_PART_BYTES + DATABASE_COPIES * client->memory.database_size);
	bool stops = false;
	while (!stops && result->statement != NULL && client->parking.part_bytes < limit) {
		buffer__reset(&rows);
		if (step(client, result, &rows)) {
			keep_part(client, result, &rows);
		}
		quorate_look_after_rows(client);
		stops = quorate_stops_between_rows(client) || quorate_must_abort(client);
	}
	buffer__close(&rows);
	return !stops;
}

/* Puts the next message into the buffer, and reports whether there is one. */
static bool next_message(struct client *client, struct parked *result, struct buffer *buffer)
{
	if (result->first == NULL) {
		return result->statement != NULL && step(client, result, buffer);
	}
	void *place = buffer__advance(buffer, result->first->size);
	if (place == NULL) {
		end_statement(client, result, SQLITE_NOMEM, sqlite3_errstr(SQLITE_NOMEM));
		return false;
	}
	memcpy(place, result->first->bytes, result->first->size);
	free_first_part(client, result);
	return true;
}

int quorate_resume_rows(struct client *client, struct exec *exec)
{
	struct report *report = &client->report;
	struct parked *result = report->resumed;
	struct handle *request = client->gateway->req;
	if (request->parameters_bound ? quorate_stops_between_rows(client) : quorate_stops_at_start(client, exec->stmt)) {
		return SQLITE_INTERRUPT;
	}
	request->parameters_bound = true;
	bool has_rows = next_message(client, result, request->buffer);
	if (!has_rows) {
		client->denial = result->code;
		client->has_lost_row = true;
		quorate_refuse(client, "%s", result->message);
	}
	if (!has_rows || (result->first == NULL && result->code == SQLITE_DONE)) {
		free_result(client, result);
		report->resumed = NULL;
		return has_rows ? SQLITE_DONE : SQLITE_ERROR;
	}
	report->window -= request->buffer->offset < report->window ? request->buffer->offset : report->window;
	if (!quorate_look_after_rows(client) && report->window > 0) {
		return SQLITE_ROW;
	}
	report->parked = result->id;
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

static bool take(struct client *client, int type, struct cursor *body, bool may_take_long)
{
	struct parked *result = type == REQUEST_DROP_ROWS ? named_result(client, body) : NULL;
	if (result != NULL && may_take_long) {
		free_result(client, result);
	} else if (result != NULL) {
		result->is_dropped = true;
	}
	return client->is_native && IN(type, REQUEST_PARK, REQUEST_DROP_ROWS);
}

bool quorate_parked_take(struct client *client, struct handle *request)
{
	return take(client, request->type, &request->cursor, true);
}

/* SQLite clears an interrupt only when no statement runs, so it would fail each later one. */
static void end_doomed_statements(struct client *client)
{
	struct parking *parking = &client->parking;
	bool is_interrupted = sqlite3_is_interrupted(client->db);
	for (struct parked *result = parking->first; result != NULL; result = result->next) {
		if (result->statement != NULL && is_interrupted) {
			end_statement(client, result, SQLITE_INTERRUPT, sqlite3_errstr(SQLITE_INTERRUPT));
		} else if (result->statement != NULL && result->reads.count > 0 && parking->is_spoiled) {
			end_statement(client, result, SQLITE_ABORT_ROLLBACK, "the rows have ended with a commit that has failed");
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
		quorate_answer_failure(call, SQLITE_IOERR_NOT_LEADER, "not leader");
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
	end_doomed_statements(client);
	struct cursor *body = &call->request->cursor;
	if (take(client, call->type, body, quorate_memory_held(client) <= LARGE_WORK)) {
		quorate_read_next(CONTAINER_OF(call->gateway, struct conn, gateway));
		return true;
	}
	if (call->type != REQUEST_RESUME) {
		return false;
	}
	struct parked *result = named_result(client, body);
	if (result == NULL || uint64__decode(body, &client->report.window) != 0) {
		quorate_answer_failure(call, SQLITE_MISUSE, "no result is parked with this id");
		return true;
	}
	client->report.resumed = result;
	*body = (struct cursor){ carrier, sizeof carrier };
	call->type = DQLITE_REQUEST_QUERY_SQL;
	call->schema = 0;
	return false;
}
