/* Runs the statements of a native connection, and tells its client what they have left: see PROTOCOL.md. */
#include "node.h"
#include "readers/readers.h"
#include "requests/requests.h"

#include <stdlib.h>
#include <string.h>

#include "src/protocol.h"
#include "src/response.h"

/* Returns what dqlite's work returns for a statement that has failed. */
static int fail(struct exec *exec, bool is_query)
{
	leader_exec_result(exec, RAFT_ERROR);
	return is_query ? SQLITE_ERROR : RAFT_OK;
}

/* SQLite commits the rows before a conflict that FAIL resolves, and dqlite replicates only what has succeeded. So the statement counts
 * as a success, and as the last of its text, until it is answered. */
static bool commit_before_failing(struct client *client, struct exec *exec)
{
	struct report *report = &client->report;
	report->message = strdup(sqlite3_errmsg(client->db));
	if (report->message == NULL) {
		return false;
	}
	report->code = sqlite3_extended_errcode(client->db);
	exec->status = RAFT_OK;
	exec->tail = NULL;
	return true;
}

/* dqlite fails an EXEC at its first row. A script may have queries and RETURNING, and PRAGMA incremental_vacuum has a row for each page. */
static void discard_rows(struct client *client, struct exec *exec)
{
	if (exec->status != RAFT_ERROR || !sqlite3_stmt_busy(exec->stmt) || sqlite3_errcode(client->db) != SQLITE_ROW) {
		return;
	}
	int code;
	while ((code = sqlite3_step(exec->stmt)) == SQLITE_ROW) {
	}
	exec->status = code == SQLITE_DONE ? RAFT_OK : RAFT_ERROR;
}

/* Does dqlite's work. If SQLite does not get its write lock, the statement may begin again, and then reads its parameters again. */
static int attempt(struct client *client, struct raft_io_async_work *work)
{
	struct handle *request = client->gateway->req;
	struct cursor values = request->cursor;
	struct tuple_decoder decoder = request->decoder;
	int code = work->work(work);
	const struct exec *exec = work->data;
	bool has_failed = exec->status != RAFT_OK || !IN(code, RAFT_OK, SQLITE_ROW, SQLITE_DONE);
	if (has_failed && (client->was_refused_lock || sqlite3_extended_errcode(client->db) == SQLITE_BUSY_SNAPSHOT)) {
		request->cursor = values;
		request->decoder = decoder;
		request->parameters_bound = false;
	}
	return code;
}

/* A snapshot that the connection has only for parked results may be too old for a write. That fails before it has done anything. */
static int run_write(struct client *client, struct raft_io_async_work *work, bool is_query)
{
	struct exec *exec = work->data;
	if (sqlite3_stmt_busy(exec->stmt) || !quorate_has_parked_snapshot(client)) {
		return attempt(client, work);
	}
	int code = attempt(client, work);
	if (sqlite3_extended_errcode(client->db) != SQLITE_BUSY_SNAPSHOT || !IN(exec->status, RAFT_OK, RAFT_ERROR)) {
		return code;
	}
	sqlite3_reset(exec->stmt);
	exec->status = RAFT_OK;
	quorate_restart_without_snapshot(client);
	return fail(exec, is_query);
}

int quorate_step(struct client *client, struct raft_io_async_work *work)
{
	if (!client->is_native) {
		return attempt(client, work);
	}
	struct exec *exec = work->data;
	struct report *report = &client->report;
	sqlite3 *db = client->db;
	bool is_query = IN(client->gateway->req->type, DQLITE_REQUEST_QUERY, DQLITE_REQUEST_QUERY_SQL);
	if (report->resumed != NULL) {
		return quorate_resume_rows(client, exec);
	}
	if (sqlite3_stmt_busy(exec->stmt)) {
		if (quorate_stops_between_rows(client)) {
			quorate_undo_write(exec->stmt);
			return fail(exec, is_query);
		}
	} else if (quorate_stops_at_start(client, exec->stmt) || !quorate_make_way(client, exec->stmt)) {
		return fail(exec, is_query);
	} else if (report->needs_transaction && sqlite3_get_autocommit(db)) {
		client->denial = TRANSACTION_ENDED;
		return fail(exec, is_query);
	}
	if (quorate_trusts_schema(exec->stmt)) {
		quorate_follow_schema(db);
	}
	if (sqlite3_stmt_readonly(exec->stmt)) {
		int code = work->work(work);
		if (!is_query) {
			discard_rows(client, exec);
		}
		return is_query && code == SQLITE_ROW && quorate_look_after_rows(client) ? quorate_park(client, exec) : code;
	}
	/* A write with RETURNING makes all its changes in its first step. */
	bool has_written = sqlite3_stmt_busy(exec->stmt);
	uint64_t writes = quorate_count_writes(db);
	report->has_committed = false;
	int code = run_write(client, work, is_query);
	if (!is_query) {
		discard_rows(client, exec);
	} else if (code == SQLITE_ROW) {
		/* It is never parked, since it has the lock. */
		quorate_look_after_rows(client);
	}
	if (is_query ? IN(code, SQLITE_ROW, SQLITE_DONE) : exec->status == RAFT_OK) {
		report->has_row_id = is_query && code == SQLITE_DONE;
		return code;
	}
	if (!has_written && quorate_count_writes(db) == writes) {
		return code;
	}
	if (!sqlite3_get_autocommit(db)) {
		report->has_kept_changes = !quorate_was_undone(exec->stmt);
	} else if (report->has_committed && (sqlite3_errcode(db) & 0xff) == SQLITE_CONSTRAINT && commit_before_failing(client, exec)) {
		return is_query ? SQLITE_DONE : RAFT_OK;
	}
	return code;
}

int quorate_run_before_lock(struct raft_io_async_work *work)
{
	struct client *client = quorate_running;
	struct exec *exec = work->data;
	client->parking.restarts = quorate_make_way(client, exec->stmt);
	return fail(exec, IN(client->gateway->req->type, DQLITE_REQUEST_QUERY, DQLITE_REQUEST_QUERY_SQL));
}

int quorate_run_step(struct raft_io_async_work *work)
{
	struct client *client = quorate_running;
	quorate_turn_into(work->data, client->gateway->req->type);
	return quorate_step(client, work);
}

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
	if (header->type == DQLITE_RESPONSE_DB && quorate_name_session(&client->session)) {
		header->extra |= HAS_SESSION_ID;
		words[count++] = client->session.id;
	}
	if (header->type == DQLITE_RESPONSE_ROWS && client->report.parked != 0) {
		header->extra |= IS_PARKED;
		words[count++] = client->report.parked;
	}
	if (header->type == DQLITE_RESPONSE_FAILURE && client->report.has_kept_changes) {
		header->extra |= HAS_KEPT_CHANGES;
	}
	if (header->type == DQLITE_RESPONSE_ROWS && client->report.has_row_id) {
		header->extra |= HAS_ROW_ID;
		words[count++] = (uint64_t)sqlite3_last_insert_rowid(client->db);
	}
	if (client->writer.shared != 0) {
		header->extra |= HAS_SHARED_COMMIT;
		words[count++] = client->writer.shared;
		client->writer.shared = 0;
	}
	uint64_t snapshot = quorate_snapshot_to_tell(client, gateway);
	if (snapshot != 0) {
		header->extra |= HAS_SNAPSHOT;
		words[count++] = snapshot;
	}
	return count;
}

/* Puts the error of a statement whose changes are now committed in the place of its answer. */
static bool turn_into_failure(struct conn *connection, struct report *report)
{
	struct response_failure failure = { .code = (uint64_t)report->code, .message = report->message };
	connection->write.offset = sizeof connection->response;
	char *place = buffer__advance(&connection->write, response_failure__sizeof(&failure));
	if (place == NULL) {
		return false;
	}
	response_failure__encode(&failure, &place);
	connection->response.type = DQLITE_RESPONSE_FAILURE;
	report->has_kept_changes = true;
	report->code = 0;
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
	return client->writer.is_whole && is_failure(connection, &code) &&
	       ((code & 0xff) == SQLITE_BUSY || code == SQLITE_IOERR_NOT_LEADER) && !sqlite3_get_autocommit(client->db) &&
	       sqlite3_txn_state(client->db, "main") != SQLITE_TXN_WRITE;
}

/* Reports whether the answer says that SQLite's commit has not reached the log. A later statement of a text fails otherwise. */
static bool has_lost_commit(const struct conn *connection, const struct report *report)
{
	uint64_t code;
	return report->has_committed && is_failure(connection, &code) && !IN(code, SQLITE_ERROR, BUSY_AMID_TEXT, STATEMENT_STOPPED);
}

bool quorate_complete_answer(struct conn *connection, uv_buf_t *answer)
{
	struct client *client = quorate_client_of(&connection->gateway);
	struct message *header = &connection->response;
	struct buffer *buffer = &connection->write;
	if (client == NULL) {
		return true;
	}
	client->parking.is_spoiled |= has_lost_commit(connection, &client->report);
	if (client->report.code != 0 && header->type != DQLITE_RESPONSE_FAILURE && !turn_into_failure(connection, &client->report)) {
		return false;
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
