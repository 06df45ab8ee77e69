/* What a node does when it runs out of descriptors, or cannot keep the files of its log in order. */
#include "patches.h"

#include <stdio.h>
#include <sys/resource.h>

#include "src/raft/convert.h"

/* The descriptors that connections leave for the log, for snapshots and for calls to other nodes. */
#define RESERVE 32

WRAPPED(uv_accept);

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
