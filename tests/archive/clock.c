/* A preloaded library that shifts the time of day by the seconds that the link CLOCK_SHIFT points to. */
#include <errno.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *time)
{
	int code = (int)syscall(SYS_clock_gettime, clock, time), error = errno;
	char seconds[32] = "";
	if (code == 0 && clock == CLOCK_REALTIME && readlink(getenv("CLOCK_SHIFT"), seconds, sizeof seconds - 1) > 0) {
		time->tv_sec += atol(seconds);
	}
	errno = error;
	return code;
}
