/* Prepares statements on the threads that run them, where that can be stopped.
 *
 * SQLite needs seconds for a statement with thousands of parameters, and a short one can take all memory. Its parser looks for an
 * interrupt in few places, but gives up wherever an allocation fails. */
#include "patches.h"

#include <malloc.h>
#include <stdlib.h>
#include <string.h>

/* The most bytes that SQLite may hold for the preparation of one statement. 250,000 parameters take a tenth of this. */
#define MOST_MEMORY (INT64_C(1) << 30)

WRAPPED(malloc);
WRAPPED(realloc);
WRAPPED(free);

/* The client for which this thread prepares, and the bytes that this has taken. */
static _Thread_local struct client *preparing;
static _Thread_local int64_t taken;

/* `old` is what the new bytes replace, or NULL. */
static bool may_take(size_t size, void *old)
{
	if (quorate_must_stop(preparing)) {
		return false;
	}
	int64_t more = (int64_t)size - (int64_t)malloc_usable_size(old);
	if (taken + more > MOST_MEMORY) {
		quorate_refuse(preparing, "out of memory: a statement may take 1 GiB to prepare; split or simplify this one");
		return false;
	}
	taken += more;
	return true;
}

void *__wrap_malloc(size_t size)
{
	return preparing == NULL || may_take(size, NULL) ? __real_malloc(size) : NULL;
}

void *__wrap_realloc(void *old, size_t size)
{
	return preparing == NULL || may_take(size, old) ? __real_realloc(old, size) : NULL;
}

void __wrap_free(void *old)
{
	if (preparing != NULL) {
		taken -= (int64_t)malloc_usable_size(old);
	}
	__real_free(old);
}

static int prepare(struct exec *request)
{
	return sqlite3_prepare_v2(request->leader->conn, request->sql, -1, &request->stmt, &request->tail);
}

static int prepare_on_thread(struct raft_io_async_work *work)
{
	preparing = quorate_running;
	taken = 0;
	int code = prepare(work->data);
	preparing = NULL;
	return code;
}

static void on_prepared(struct raft_io_async_work *work, int code)
{
	struct exec *request = work->data;
	struct client *client = quorate_client_of(request->data);
	if (request->leader->close_cb != NULL) {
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
	if (client == NULL || quorate_is_brief(request->sql) || request->sql[0] == '\0') {
		request->status = prepare(request);
		return false;
	}
	client->resume = resume;
	gateway->work = (struct raft_io_async_work){ .data = request, .work = prepare_on_thread };
	request->status = gateway->raft->io->async_work(gateway->raft->io, &gateway->work, on_prepared);
	return request->status == 0;
}

bool quorate_is_blank(const char *sql)
{
	while (sql != NULL && *(sql += strspn(sql, " \t\n\f\r;")) != '\0') {
		if (strncmp(sql, "--", 2) == 0) {
			sql = strchr(sql, '\n');
		} else if (strncmp(sql, "/*", 2) == 0) {
			sql = strstr(sql + 2, "*/");
			sql = sql == NULL ? NULL : sql + 2;
		} else if (strncmp(sql, "\xef\xbb\xbf", 3) == 0) {
			/* SQLite takes a byte order mark for a blank. */
			sql += 3;
		} else {
			return false;
		}
	}
	return true;
}
