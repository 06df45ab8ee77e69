/* Runs the statements of a native connection, and notes what they have left: see PROTOCOL.md. */
#include "limits/limits.h"
#include "requests/requests.h"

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
	if (!quorate_fail_after_commit(client)) {
		return false;
	}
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
	const struct exec *exec = work->data;
	quorate_quota_note(client, exec->stmt);
	int code = work->work(work);
	bool has_failed = exec->status != RAFT_OK || !IN(code, RAFT_OK, SQLITE_ROW, SQLITE_DONE);
	if (has_failed && (quorate_explains(client, SQLITE_READONLY) || quorate_error_code(client->db) == SQLITE_BUSY_SNAPSHOT)) {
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
	if (quorate_error_code(client->db) != SQLITE_BUSY_SNAPSHOT || !IN(exec->status, RAFT_OK, RAFT_ERROR)) {
		return code;
	}
	sqlite3_reset(exec->stmt);
	exec->status = RAFT_OK;
	quorate_restart_without_snapshot(client);
	return fail(exec, is_query);
}

static void roll_back(struct client *client)
{
	if (sqlite3_exec(client->db, "ROLLBACK", NULL, NULL, NULL) != SQLITE_OK) {
		quorate_hang_up(client);
	}
}

static int step(struct client *client, struct raft_io_async_work *work)
{
	struct exec *exec = work->data;
	if (!client->is_native) {
		if (quorate_trusts_schema(exec->stmt)) {
			quorate_follow_schema(client->db);
		}
		return attempt(client, work);
	}
	struct request *request = &client->request;
	sqlite3 *db = client->db;
	bool is_query = quorate_is_query(client->gateway->req->type);
	if (request->resumed != NULL) {
		return quorate_resume_rows(client, exec);
	}
	if (sqlite3_stmt_busy(exec->stmt)) {
		if (quorate_stops_if_asked(client)) {
			quorate_undo_write(exec->stmt);
			return fail(exec, is_query);
		}
	} else if (quorate_stops_at_start(client, exec->stmt) || !quorate_make_way(client, exec->stmt)) {
		return fail(exec, is_query);
	} else if (request->needs_transaction && sqlite3_get_autocommit(db)) {
		quorate_fail_for_rollback(client);
		return fail(exec, is_query);
	} else if (request->commits_batch && !sqlite3_get_autocommit(db) && quorate_skips(client)) {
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
	request->has_committed = false;
	int code = run_write(client, work, is_query);
	if (!is_query) {
		discard_rows(client, exec);
	} else if (code == SQLITE_ROW) {
		/* It is never parked, since it has the lock. */
		quorate_look_after_rows(client);
	}
	if (is_query ? IN(code, SQLITE_ROW, SQLITE_DONE) : exec->status == RAFT_OK) {
		request->news = is_query && code == SQLITE_DONE ? HAS_ROW_ID : 0;
		return code;
	}
	if (!has_written && quorate_count_writes(db) == writes) {
		/* OR FAIL commits also at its first row. That commit is empty, so none is lost. */
		request->has_committed &= (sqlite3_errcode(db) & 0xff) != SQLITE_CONSTRAINT;
		return code;
	}
	if (!sqlite3_get_autocommit(db)) {
		request->news = quorate_was_undone(exec->stmt) ? 0 : HAS_KEPT_CHANGES;
	} else if (request->has_committed && (sqlite3_errcode(db) & 0xff) == SQLITE_CONSTRAINT && commit_before_failing(client, exec)) {
		return is_query ? SQLITE_DONE : RAFT_OK;
	}
	return code;
}

/* If the commit of a RELEASE fails, SQLite rolls back all writes, but keeps the transaction and its savepoints. Its rest could be
 * committed. The commit of a batch leaves no transaction either, since what is behind it was meant for another one, or for none. */
int quorate_step(struct client *client, struct raft_io_async_work *work)
{
	sqlite3 *db = client->db;
	const struct exec *exec = work->data;
	bool has_written = client->has_lock && sqlite3_txn_state(db, NULL) == SQLITE_TXN_WRITE;
	int code = step(client, work);
	bool has_failed_commit = client->request.commits_batch && exec->status != RAFT_OK;
	if ((has_failed_commit || (has_written && sqlite3_txn_state(db, NULL) != SQLITE_TXN_WRITE)) && !sqlite3_get_autocommit(db)) {
		char message[sizeof client->request.error.message];
		quorate_fail(client, FAILURE, quorate_error_code(db),
			     sqlite3_snprintf(sizeof message, message, "%s", quorate_error_message(db)));
		if (has_failed_commit) {
			/* A COMMIT that a foreign key has refused still counts as running. */
			sqlite3_reset(exec->stmt);
		}
		roll_back(client);
	}
	return code;
}

int quorate_run_before_lock(struct raft_io_async_work *work)
{
	struct client *client = quorate_running;
	struct exec *exec = work->data;
	client->request.restarts = quorate_make_way(client, exec->stmt);
	return fail(exec, quorate_is_query(client->gateway->req->type));
}

int quorate_run_step(struct raft_io_async_work *work)
{
	struct client *client = quorate_running;
	quorate_turn_into(work->data, client->gateway->req->type);
	return quorate_step(client, work);
}
