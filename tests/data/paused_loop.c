/* For LD_PRELOAD: the event loop of a node loses its processor for a moment after some of dqlite's mutexes are released. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <threads.h>
#include <unistd.h>

static _Thread_local bool has_polled;

int epoll_pwait(int poller, struct epoll_event *events, int most, int timeout, const sigset_t *mask)
{
	__typeof__(epoll_pwait) *next = dlsym(RTLD_NEXT, "epoll_pwait");
	has_polled = true;
	return next(poller, events, most, timeout, mask);
}

int mtx_unlock(mtx_t *mutex)
{
	static _Thread_local __typeof__(mtx_unlock) *next;
	if (next == NULL) {
		next = dlsym(RTLD_NEXT, "mtx_unlock");
	}
	int result = next(mutex);
	if (has_polled && random() % 4 == 0) {
		usleep((useconds_t)(random() % 4000));
	}
	return result;
}
