/* While the file FAILS exists, the n-th malloc after each accept4 of a thread fails, where n is the size of that file. */
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

void *__libc_malloc(size_t size);

static _Thread_local long countdown __attribute__((tls_model("initial-exec")));

int accept4(int listener, void *address, void *length, int flags)
{
	struct stat status;
	long wanted = stat(FAILS, &status) == 0 ? status.st_size : 0;
	int socket = (int)syscall(SYS_accept4, listener, address, length, flags);
	countdown = socket < 0 ? 0 : wanted;
	return socket;
}

void *malloc(size_t size)
{
	return countdown > 0 && --countdown == 0 ? NULL : __libc_malloc(size);
}
