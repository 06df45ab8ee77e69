/* Spares a node the wait for io_destroy(2), which sleeps for tens of milliseconds, however idle a context of the kernel's AIO is.
 *
 * A context is destroyed on a thread. The end of the node still has to wait for that, so a node that ends with each close of its database
 * has none. A thread of libuv makes the same direct, synced writes there. */
#include "chores.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>

#include "src/raft/uv_os.h"

/* How the address of an embedded database begins, if it was given none (src/embedded/node/transport/address.rs). */
#define PRIVATE "@quorate-"

struct disposal {
	pthread_t thread;
	aio_context_t context;
};

static void *destroy(void *disposal)
{
	UvOsIoDestroy(((struct disposal *)disposal)->context);
	return NULL;
}

void quorate_await_disposal(struct disposal **last)
{
	if (*last != NULL) {
		pthread_join((*last)->thread, NULL);
		free(*last);
		*last = NULL;
	}
}

int quorate_dispose(struct disposal **last, unsigned long context)
{
	struct disposal *next = last == NULL || context == 0 ? NULL : malloc(sizeof *next);
	if (next != NULL) {
		next->context = context;
	}
	if (next == NULL || !quorate_start_thread(&next->thread, destroy, next)) {
		free(next);
		return UvOsIoDestroy(context);
	}
	/* Only now, so that the two sleep at the same time. */
	quorate_await_disposal(last);
	*last = next;
	return 0;
}

bool quorate_wants_aio(const char *address)
{
	return strncmp(address, PRIVATE, strlen(PRIVATE)) != 0;
}

int quorate_write_plainly(const struct iocb *request)
{
	const struct iovec *parts = (const struct iovec *)(uintptr_t)request->aio_buf;
	ssize_t count = pwritev((int)request->aio_fildes, parts, (int)request->aio_nbytes, request->aio_offset);
	/* dqlite knows a full disk by a short write. */
	return count >= 0 ? (int)count : errno == ENOSPC ? 0 : -errno;
}
