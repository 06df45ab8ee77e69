/* Prepares statements on the threads that run them, where memory.c can stop that.
 *
 * SQLite needs seconds for a statement with thousands of parameters, and a short one can take all memory. */
#include "requests/requests.h"

static bool is_blank(const char *sql)
{
	return *quorate_skip_blanks(sql) == '\0';
}

bool quorate_is_blank(sqlite3 *connection, const char *tail)
{
	struct client *client = tail == NULL || tail[0] == '\0' ? NULL : sqlite3_get_clientdata(connection, CLIENT_DATA);
	return client == NULL ? is_blank(tail) : client->request.has_blank_tail;
}

static int prepare(struct exec *request, struct client *client)
{
	int code = sqlite3_prepare_v2(request->leader->conn, request->sql, -1, &request->stmt, &request->tail);
	if (code == SQLITE_OK && client != NULL) {
		client->request.has_blank_tail = is_blank(request->tail);
	}
	return code;
}

static int prepare_on_thread(struct raft_io_async_work *work)
{
	struct client *client = quorate_running;
	if (client == NULL || client->parking.first == NULL || client->request.resumed != NULL) {
		return prepare(work->data, client);
	}
	if (quorate_is_dropping(client->gateway)) {
		quorate_free_dropped(client);
		return SQLITE_OK;
	}
	client->parking.deferred = READS;
	const struct exec *request = work->data;
	int code = quorate_renew_snapshot(client, request->sql) ? prepare(work->data, client) : SQLITE_INTERRUPT;
	if (code == SQLITE_OK || client->parking.deferred == READS) {
		return code;
	}
	return quorate_finish_results(client, client->parking.deferred) ? prepare(work->data, client) : SQLITE_INTERRUPT;
}

static void on_prepared(struct raft_io_async_work *work, int code)
{
	struct exec *request = work->data;
	struct client *client = quorate_client_of(request->data);
	/* A verdict closes the connection too, and has its own error. */
	if (request->leader->close_cb != NULL && client->request.error.kind != VERDICT) {
		leader_exec_result(request, RAFT_LEADERSHIPLOST);
	}
	/* The loop has set any status that it has by now. dqlite finalizes no statement of a request that has failed here. */
	if (request->status != 0) {
		sqlite3_finalize(request->stmt);
		request->stmt = NULL;
	} else if (code != SQLITE_OK) {
		request->status = RAFT_ERROR;
	}
	request->is_prepared = true;
	client->resume(request);
}

bool quorate_prepare(struct exec *request, void (*resume)(struct exec *))
{
	struct gateway *gateway = request->data;
	struct client *client = quorate_client_of(gateway);
	/* A statement that the client keeps has to be charged to it. */
	bool is_kept = request->work_cb == NULL;
	if (client == NULL || (!is_kept && quorate_is_brief(client, request->sql)) || request->sql[0] == '\0') {
		request->status = prepare(request, client);
		return false;
	}
	client->resume = resume;
	gateway->work = (struct raft_io_async_work){ .data = request, .work = prepare_on_thread };
	request->status = quorate_submit(gateway, on_prepared);
	return request->status == 0;
}
