/* Shows ThreadSanitizer what it would miss. Other builds have none of this. */
#include "common.h"

#ifdef __SANITIZE_THREAD__

#include <string.h>
#include <threads.h>

WRAPPED(mtx_lock);
WRAPPED(mtx_unlock);
WRAPPED(memcpy);
WRAPPED(memset);
WRAPPED(uv_run);
void __tsan_acquire(void *object);
void __tsan_release(void *object);
void __tsan_read_range(void *start, long size);
void __tsan_write_range(void *start, long size);

void *quorate_take_over(void *object)
{
	__tsan_acquire(object);
	return object;
}

void quorate_hand_over(void **object)
{
	__tsan_release(*object);
}

/* One thread waits for the end of a node's loop, and another detaches the node. */
int __wrap_uv_run(uv_loop_t *loop, uv_run_mode mode)
{
	OWNS(loop);
	return __real_uv_run(loop, mode);
}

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
