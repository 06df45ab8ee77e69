/* For LD_PRELOAD: each fsync and fdatasync takes as many milliseconds longer as the file in SLOW_SYNC has bytes. */
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static int delayed(long call, int file)
{
	struct stat delay;
	if (stat(getenv("SLOW_SYNC"), &delay) == 0) {
		usleep((useconds_t)delay.st_size * 1000);
	}
	return (int)syscall(call, file);
}

int fsync(int file)
{
	return delayed(SYS_fsync, file);
}

int fdatasync(int file)
{
	return delayed(SYS_fdatasync, file);
}
