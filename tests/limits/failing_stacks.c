/* While the file FAILS exists, no thread with a stack of 8 MiB starts, as near a ulimit. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <unistd.h>

int pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*run)(void *), void *argument)
{
	size_t size = 0;
	if (attributes != NULL && pthread_attr_getstacksize(attributes, &size) == 0 && size >= 8 << 20 && access(FAILS, F_OK) == 0) {
		return EAGAIN;
	}
	__typeof__(pthread_create) *next = dlsym(RTLD_NEXT, "pthread_create");
	return next(thread, attributes, run, argument);
}
