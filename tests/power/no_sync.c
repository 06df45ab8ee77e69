/* Preloaded, it takes the syncs away from the files whose paths match the pattern in NO_SYNC. The test must then fail. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static bool matches(const char *path)
{
	const char *pattern = getenv("NO_SYNC");
	return pattern != NULL && fnmatch(pattern, path, 0) == 0;
}

static int sync_unless_matched(long call, int descriptor)
{
	char link[64];
	char path[PATH_MAX] = { 0 };
	(void)snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
	bool is_dropped = readlink(link, path, sizeof path - 1) > 0 && matches(path);
	return is_dropped ? 0 : (int)syscall(call, descriptor);
}

int fsync(int descriptor)
{
	return sync_unless_matched(SYS_fsync, descriptor);
}

int fdatasync(int descriptor)
{
	return sync_unless_matched(SYS_fdatasync, descriptor);
}

/* The log is written with O_DSYNC. */
int open64(const char *path, int flags, ...)
{
	va_list rest;
	va_start(rest, flags);
	mode_t mode = (flags & O_CREAT) != 0 || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(rest, mode_t) : 0;
	va_end(rest);
	return openat64(AT_FDCWD, path, matches(path) ? flags & ~O_DSYNC : flags, mode);
}

int open(const char *path, int flags, ...) __attribute__((alias("open64")));
