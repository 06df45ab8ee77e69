/* Shows ThreadSanitizer what it would miss. Other builds have none of this. */
#include "common.h"

#ifdef __SANITIZE_THREAD__

#include <string.h>
#include <threads.h>

WRAPPED(mtx_lock);
WRAPPED(mtx_unlock);
WRAPPED(memcpy);
WRAPPED(memset);
void __tsan_read_range(void *start, long size);
void __tsan_write_range(void *start, long size);

/* In glibc, a mutex of C11 is one of pthreads, whose functions it calls past the sanitizer. */
int __wrap_mtx_lock(mtx_t *mutex)
{
	return pthread_mutex_lock((pthread_mutex_t *)mutex) == 0 ? thrd_success : thrd_error;
}

int __wrap_mtx_unlock(mtx_t *mutex)
{
	return pthread_mutex_unlock((pthread_mutex_t *)mutex) == 0 ? thrd_success : thrd_error;
}

/* The sanitizer has to ignore what the C library touches, since it sees no lock of the Rust code. Pages are copied with these two. */
void *__wrap_memcpy(void *restrict to, const void *restrict from, size_t size)
{
	__tsan_read_range((void *)from, (long)size);
	__tsan_write_range(to, (long)size);
	return __real_memcpy(to, from, size);
}

void *__wrap_memset(void *to, int byte, size_t size)
{
	__tsan_write_range(to, (long)size);
	return __real_memset(to, byte, size);
}

#endif
