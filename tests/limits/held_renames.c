/* For LD_PRELOAD. While the file FAILS exists, a segment that is being closed waits for its new name. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fnmatch.h>
#include <stdio.h>
#include <unistd.h>

int rename(const char *from, const char *to)
{
	while (fnmatch("*/open-*", from, 0) == 0 && access(FAILS, F_OK) == 0) {
		usleep(10000);
	}
	return ((__typeof__(&rename))dlsym(RTLD_NEXT, "rename"))(from, to);
}
