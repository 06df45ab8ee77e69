/* Destroys contexts of the kernel's AIO on a thread. io_destroy(2) sleeps for tens of milliseconds, however idle the context is. */
#include "requests/threads.h"

#include <stdlib.h>

#include "src/raft/uv_os.h"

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
