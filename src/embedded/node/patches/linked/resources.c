/* What a node does when it runs out of descriptors, or cannot keep the files of its log in order. */
#include "patches.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>

#include "src/raft/convert.h"
#include "src/raft/uv.h"

/* The descriptors that connections leave for the log, for snapshots and for calls to other nodes. */
#define RESERVE 32

WRAPPED(uv_accept);
WRAPPED(UvAppend);

/* The kernel gives out the lowest number that is free. dqlite closes a connection for which this fails. */
int __wrap_uv_accept(uv_stream_t *listener, uv_stream_t *connection)
{
	int code = __real_uv_accept(listener, connection);
	struct rlimit limit;
	uv_os_fd_t socket;
	if (code != 0 || listener->type != UV_TCP || getrlimit(RLIMIT_NOFILE, &limit) != 0 || uv_fileno((uv_handle_t *)connection, &socket) != 0) {
		return code;
	}
	rlim_t reserve = limit.rlim_cur / 8 < RESERVE ? limit.rlim_cur / 8 : RESERVE;
	return (rlim_t)socket + reserve >= limit.rlim_cur ? UV_EMFILE : 0;
}

void quorate_give_up(struct raft *raft, const char *cause)
{
	if (raft->state != RAFT_UNAVAILABLE) {
		snprintf(raft->errmsg, sizeof raft->errmsg, "%s", cause);
		convertToUnavailable(raft);
	}
}

struct failed_append {
	struct raft_io_async_work work;
	struct raft_io *io;
	/* NULL if it is in dqlite's queue, and is cancelled when the node stops. */
	struct raft_io_append *request;
	int code;
};

static int do_nothing(struct raft_io_async_work *work)
{
	(void)work;
	return 0;
}

static void report_append(struct raft_io_async_work *work, int status)
{
	(void)status;
	struct failed_append *failed = CONTAINER_OF(work, struct failed_append, work);
	bool has_cause = failed->code != RAFT_NOMEM && failed->io->errmsg[0] != '\0';
	quorate_give_up(failed->io->data, has_cause ? failed->io->errmsg : raft_strerror(failed->code));
	if (failed->request != NULL) {
		failed->request->cb(failed->request, failed->code);
	}
	free(failed);
}

/* A leader aborts if an append fails at once, for want of a descriptor or of memory. Here it fails later, and stops the node. */
int __wrap_UvAppend(struct raft_io *io, struct raft_io_append *request, const struct raft_entry entries[], unsigned count,
		    raft_io_append_cb done)
{
	struct uv *files = io->impl;
	raft_index next = files->append_next_index;
	int code = __real_UvAppend(io, request, entries, count, done);
	struct failed_append *failed = code == 0 ? NULL : malloc(sizeof *failed);
	if (failed == NULL) {
		return code;
	}
	files->is_broken = true;
	request->cb = done;
	*failed = (struct failed_append){ { .work = do_nothing }, io, files->append_next_index == next ? request : NULL, code };
	if (UvAsyncWork(io, &failed->work, report_append) != 0) {
		free(failed);
		return code;
	}
	return 0;
}
