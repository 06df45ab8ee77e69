/* For LD_PRELOAD. A file below the folder FAILS takes the place of the one with its path. With FAILS/no-tmpfile, no file system has
 * O_TMPFILE. */
#undef _FORTIFY_SOURCE
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

int open(const char *path, int flags, ...)
{
	va_list more;
	va_start(more, flags);
	int mode = va_arg(more, int);
	va_end(more);
	if ((flags & O_TMPFILE) == O_TMPFILE && access(FAILS "/no-tmpfile", F_OK) == 0) {
		errno = EOPNOTSUPP;
		return -1;
	}
	char other[4096];
	snprintf(other, sizeof other, FAILS "%s", path);
	return openat(AT_FDCWD, (flags & O_DIRECTORY) == 0 && access(other, F_OK) == 0 ? other : path, flags, mode);
}

int open64(const char *path, int flags, ...) __attribute__((alias("open")));
