/* Keeps SQLite from writing what dqlite would not replicate. Either case would keep the lock for ever, or abort the node. */
#include "requests/requests.h"
#include "watches/watches.h"

bool quorate_may_write(void)
{
	struct client *client = quorate_running;
	if (client == NULL || (client->has_lock && (client->statement == NULL || !sqlite3_stmt_readonly(client->statement)))) {
		return true;
	}
	quorate_explain(client, SQLITE_READONLY, SQLITE_READONLY,
			"this statement writes, as `optimize` does, although SQLite takes it for a query: run it after BEGIN IMMEDIATE");
	return false;
}

/* By an old schema, a definition with IF [NOT] EXISTS has nothing to write. SQLite prepares it again in its first step, and takes the lock
 * before it does anything else. */
bool quorate_restart_as_write(struct exec *request)
{
	struct gateway *gateway = request->data;
	struct client *client = request->leader->client;
	if (client == NULL || client->request.error.kind == VERDICT) {
		return false;
	}
	if (client->request.restarts) {
		client->request.restarts = false;
		request->status = request->leader->close_cb == NULL ? RAFT_OK : RAFT_LEADERSHIPLOST;
		return request->status == RAFT_OK;
	}
	if (!quorate_explains(client, SQLITE_READONLY) || client->has_lock || sqlite3_stmt_readonly(request->stmt) ||
	    gateway->req->cancellation_requested) {
		return false;
	}
	quorate_forget_error(client, EXPLANATION);
	sqlite3_reset(request->stmt);
	gateway->req->buffer->offset = gateway->req->body_offset;
	request->status = request->leader->close_cb == NULL ? RAFT_OK : RAFT_LEADERSHIPLOST;
	return request->status == RAFT_OK;
}

/* A mere reset would keep a write with RETURNING. */
void quorate_undo_write(sqlite3_stmt *statement)
{
	if (sqlite3_stmt_busy(statement) && !sqlite3_stmt_readonly(statement)) {
		sqlite3_interrupt(sqlite3_db_handle(statement));
		sqlite3_step(statement);
	}
}

/* The authorizer takes the pragma when it is parsed, so also under EXPLAIN. ROLLBACK TO may have undone it. */
void quorate_review_deletion(struct client *client)
{
	client->transaction.deletes_database = client->transaction.deletes_database && !sqlite3_stmt_isexplain(client->statement) &&
					       sqlite3_strnicmp(quorate_skip_blanks(sqlite3_sql(client->statement)), "ROLLBACK", 8) != 0;
}

/* dqlite learns of PRAGMA delete_database only now. It would delete the database however the transaction ends, and abort if the
 * connection ends first. */
int quorate_on_commit(void *connection)
{
	struct client *client = quorate_running;
	if (client == NULL) {
		return 0;
	}
	/* A function that was interrupted may have given a wrong result. */
	if (client->transaction.refuses_commit || sqlite3_is_interrupted(connection)) {
		return 1;
	}
	/* The page that stands for a deletion is made from the header that is applied. */
	if (client->transaction.deletes_database && !quorate_await_commits(client)) {
		return 1;
	}
	client->request.has_committed = true;
	if (!client->transaction.deletes_database) {
		return 0;
	}
	client->transaction.deletes_database = false;
	quorate_write_all(client);
	char *pragma[4] = { NULL, "delete_database" };
	int code = sqlite3_file_control(connection, "main", SQLITE_FCNTL_PRAGMA, pragma);
	sqlite3_free(pragma[0]);
	return code;
}

/* SQLite also calls this while it closes the connection, after it has freed the client. */
void quorate_on_rollback(void *connection)
{
	struct client *client = sqlite3_get_clientdata(connection, CLIENT_DATA);
	if (client == NULL) {
		return;
	}
	client->transaction.refuses_commit = false;
	for (struct parked *result = client->parking.first; result != NULL; result = result->next) {
		result->is_undone |= result->sources.is_uncommitted;
	}
}
