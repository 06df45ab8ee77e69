/* For LD_PRELOAD: the next thread that releases a mutex of dqlite renames the file `hold` to `held`, and waits until that is gone. The
 * event loop is left alone. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdbool.h>
#include <stdio.h>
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
	__typeof__(mtx_unlock) *next = dlsym(RTLD_NEXT, "mtx_unlock");
	int result = next(mutex);
	bool is_held = !has_polled && rename("hold", "held") == 0;
	while (is_held && access("held", F_OK) == 0) {
		usleep(1000);
	}
	return result;
}
