/* For LD_PRELOAD. While the file FAILS exists, each read of a snapshot or a closed segment takes 50 ms, and adds a line to that file:
 * "loop" if its thread has waited in epoll, and otherwise "thread". */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <sys/uio.h>
#include <unistd.h>

#define REAL(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

static _Thread_local bool is_loop;

static void delay(int descriptor)
{
	char link[64], path[4096] = { 0 };
	snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
	if (readlink(link, path, sizeof path - 1) < 0 ||
	    (fnmatch("*/snapshot-*", path, 0) != 0 && fnmatch("*/0000*-0000*", path, 0) != 0)) {
		return;
	}
	int journal = open(FAILS, O_WRONLY | O_APPEND | O_CLOEXEC);
	if (journal >= 0) {
		dprintf(journal, is_loop ? "loop\n" : "thread\n");
		close(journal);
		usleep(50000);
	}
}

int epoll_pwait(int poller, struct epoll_event *events, int count, int timeout, const sigset_t *mask)
{
	is_loop = true;
	return REAL(epoll_pwait)(poller, events, count, timeout, mask);
}

ssize_t read(int descriptor, void *bytes, size_t size)
{
	delay(descriptor);
	return REAL(read)(descriptor, bytes, size);
}

ssize_t pread64(int descriptor, void *bytes, size_t size, off64_t offset)
{
	delay(descriptor);
	return REAL(pread64)(descriptor, bytes, size, offset);
}

ssize_t preadv64(int descriptor, const struct iovec *parts, int count, off64_t offset)
{
	delay(descriptor);
	return REAL(preadv64)(descriptor, parts, count, offset);
}
