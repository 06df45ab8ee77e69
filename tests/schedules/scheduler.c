/* Threads, locks and the clock. The linker sends the engine's calls here. A thread is a coroutine, so only the seed decides which runs. */
#include "schedules.h"

#include <errno.h>
#include <poll.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <threads.h>
#include <ucontext.h>

#define MOST_THREADS 256
#define MOST_FILES 1024
#define LONGEST_RUN (300 * SECOND)

#define REPLACED(type, name, ...)                                                                                                          \
	WRAPPED(name);                                                                                                                     \
	type __wrap_##name(__VA_ARGS__)

static struct thread {
	void *(*run)(void *), *argument;
	/* It can run from `until` on. */
	const void *event;
	uint64_t until;
	ucontext_t *context;
} threads[MOST_THREADS], *const loop = threads, *current = threads;
static unsigned thread_count = 1;
/* At one of so many steps another thread is chosen, and after one of so many unlocks a thread loses its processor. */
static uint64_t switch_rate, pause_rate;
/* The other end of each socket. The address of an element is the event of its socket. */
static int peers[MOST_FILES];
uint64_t now = SECOND;

void begin_scheduling(void)
{
	static ucontext_t context;
	loop->context = &context;
	switch_rate = UINT64_C(1) << between(1, 7);
	pause_rate = UINT64_C(1) << between(3, 11);
}

unsigned thread_number(void)
{
	return (unsigned)(current - threads);
}

static struct thread *choose(void)
{
	struct thread *ready[MOST_THREADS], *first = threads;
	unsigned count = 0;
	for (struct thread *one = threads; one < threads + thread_count; one++) {
		first = one->until < first->until ? one : first;
		if (one->until <= now) {
			ready[count++] = one;
		}
	}
	now = count > 0 ? now : first->until;
	if (now > LONGEST_RUN) {
		violated("the run does not end");
	}
	return count > 0 ? ready[between(0, count - 1)] : first;
}

void await(const void *event, uint64_t until)
{
	struct thread *self = current;
	self->event = event;
	self->until = until;
	if ((current = choose()) != self) {
		/* These two are the engine's thread-local variables. */
		struct client *running = quorate_running;
		int error = errno;
		quorate_running = NULL;
		REQUIRE(swapcontext(self->context, current->context) == 0);
		quorate_running = running;
		errno = error;
	}
	self->event = NULL;
}

static void wake(const void *event, unsigned first, unsigned most)
{
	for (unsigned i = 0; i < thread_count && most > 0; i++) {
		struct thread *one = &threads[first + i < thread_count ? first + i : first + i - thread_count];
		if (one->event == event) {
			one->event = NULL;
			one->until = 0;
			most--;
		}
	}
}

void announce(const void *event)
{
	wake(event, 0, MOST_THREADS);
}

void rest(uint64_t time)
{
	await(NULL, now + time);
}

static void step(void)
{
	now++;
	if (switch_rate != 0 && one_in(switch_rate)) {
		rest(0);
	}
}

static void step_or_pause(void)
{
	if (pause_rate != 0 && one_in(pause_rate)) {
		rest(some_time(4 * MILLISECOND));
	} else {
		step();
	}
}

static void forbid_on_loop(const char *what)
{
	if (current == loop) {
		violated("the loop %s", what);
	}
}

static void enter_thread(void)
{
	current->run(current->argument);
	current->run = NULL;
	announce(current);
	await(NULL, NEVER);
}

pthread_t spawn(void *(*run)(void *), void *argument)
{
	ucontext_t *context = malloc(sizeof *context);
	REQUIRE(thread_count < MOST_THREADS && context != NULL && getcontext(context) == 0);
	size_t size = STACK_SIZE / 16;
	context->uc_stack = (stack_t){ .ss_sp = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0),
				       .ss_size = size };
	REQUIRE(context->uc_stack.ss_sp != MAP_FAILED);
	context->uc_link = NULL;
	makecontext(context, enter_thread, 0);
	threads[thread_count] = (struct thread){ .run = run, .argument = argument, .context = context };
	return (pthread_t)&threads[thread_count++];
}

REPLACED(int, pthread_create, pthread_t *thread, const pthread_attr_t *attributes, void *(*run)(void *), void *argument)
{
	(void)attributes;
	*thread = spawn(run, argument);
	return 0;
}

REPLACED(int, pthread_join, pthread_t thread, void **result)
{
	REQUIRE(result == NULL);
	while (((struct thread *)thread)->run != NULL) {
		await((struct thread *)thread, NEVER);
	}
	return 0;
}

REPLACED(pthread_t, pthread_self, void)
{
	return (pthread_t)current;
}

/* In the place of each kind of lock, which the C library begins with zeros. */
struct lock {
	/* NULL while it is shared. */
	struct thread *owner;
	unsigned depth;
	/* Only the mutex of a connection of SQLite is recursive. No other thread should want it, so it is no step. */
	bool is_recursive, is_wanted;
};

static int take(void *place, bool is_shared)
{
	struct lock *lock = place;
	if (!lock->is_recursive) {
		step();
	}
	while (lock->depth > 0 && !(is_shared ? lock->owner == NULL : lock->is_recursive && lock->owner == current)) {
		if (lock->is_recursive) {
			forbid_on_loop("waits for a connection of SQLite");
		}
		lock->is_wanted = true;
		await(lock, NEVER);
	}
	lock->owner = is_shared ? NULL : current;
	lock->depth++;
	return 0;
}

static void drop(struct lock *lock)
{
	REQUIRE(lock->depth > 0 && IN(lock->owner, NULL, current));
	if (--lock->depth == 0 && lock->is_wanted) {
		lock->is_wanted = false;
		announce(lock);
	}
}

static int release(void *place)
{
	struct lock *lock = place;
	drop(lock);
	if (!lock->is_recursive) {
		step_or_pause();
	}
	return 0;
}

REPLACED(int, pthread_mutex_init, pthread_mutex_t *mutex, const pthread_mutexattr_t *attributes)
{
	int type = PTHREAD_MUTEX_NORMAL;
	REQUIRE(attributes == NULL || pthread_mutexattr_gettype(attributes, &type) == 0);
	*(struct lock *)mutex = (struct lock){ .is_recursive = type == PTHREAD_MUTEX_RECURSIVE };
	return 0;
}

REPLACED(int, pthread_mutex_destroy, pthread_mutex_t *mutex)
{
	REQUIRE(((struct lock *)mutex)->depth == 0);
	return 0;
}

REPLACED(int, pthread_mutex_lock, pthread_mutex_t *mutex)
{
	return take(mutex, false);
}

REPLACED(int, pthread_mutex_unlock, pthread_mutex_t *mutex)
{
	return release(mutex);
}

REPLACED(int, mtx_lock, mtx_t *mutex)
{
	return take(mutex, false);
}

REPLACED(int, mtx_unlock, mtx_t *mutex)
{
	return release(mutex);
}

REPLACED(int, pthread_rwlock_rdlock, pthread_rwlock_t *lock)
{
	return take(lock, true);
}

REPLACED(int, pthread_rwlock_wrlock, pthread_rwlock_t *lock)
{
	return take(lock, false);
}

REPLACED(int, pthread_rwlock_unlock, pthread_rwlock_t *lock)
{
	return release(lock);
}

REPLACED(int, pthread_cond_wait, pthread_cond_t *condition, pthread_mutex_t *mutex)
{
	forbid_on_loop("waits for a condition");
	drop((struct lock *)mutex);
	await(condition, NEVER);
	return take(mutex, false);
}

REPLACED(int, pthread_cond_signal, pthread_cond_t *condition)
{
	wake(condition, (unsigned)between(0, thread_count - 1), 1);
	return 0;
}

REPLACED(int, clock_gettime, clockid_t clock, struct timespec *time)
{
	(void)clock;
	*time = (struct timespec){ .tv_sec = (time_t)(now / SECOND), .tv_nsec = (long)(now % SECOND * 1000) };
	return 0;
}

REPLACED(int, nanosleep, const struct timespec *time, struct timespec *left)
{
	(void)left;
	forbid_on_loop("sleeps");
	rest((uint64_t)time->tv_sec * SECOND + (uint64_t)time->tv_nsec / 1000);
	return 0;
}

REPLACED(ssize_t, getrandom, void *bytes, size_t size, unsigned flags)
{
	(void)flags;
	for (size_t i = 0; i < size; i++) {
		((uint8_t *)bytes)[i] = (uint8_t)between(0, UINT8_MAX);
	}
	return (ssize_t)size;
}

/* The sockets are real. What is written to one is at its other end at once, and never fills it. */
void make_sockets(int pair[2])
{
	REQUIRE(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair) == 0 && pair[0] < MOST_FILES && pair[1] < MOST_FILES);
	peers[pair[0]] = pair[1];
	peers[pair[1]] = pair[0];
}

static uint64_t end_of(int milliseconds)
{
	return milliseconds < 0 ? NEVER : now + (uint64_t)milliseconds * MILLISECOND;
}

REPLACED(int, poll, struct pollfd *files, nfds_t count, int timeout)
{
	int found;
	for (uint64_t end = end_of(timeout); (found = __real_poll(files, count, 0)) == 0 && now < end;) {
		REQUIRE(count == 1);
		forbid_on_loop("waits for one socket");
		await(&peers[files->fd], end);
	}
	return found;
}

REPLACED(int, epoll_pwait, int poller, struct epoll_event *events, int most, int timeout, const sigset_t *mask)
{
	int found;
	step();
	for (uint64_t end = end_of(timeout); (found = __real_epoll_pwait(poller, events, most, 0, mask)) == 0 && now < end;) {
		await(loop, end);
	}
	return found;
}

static ssize_t touch(int file, ssize_t result)
{
	if (file >= 0 && file < MOST_FILES) {
		announce(&peers[peers[file]]);
	}
	announce(loop);
	return result;
}

REPLACED(ssize_t, write, int file, const void *bytes, size_t size)
{
	return touch(file, __real_write(file, bytes, size));
}

REPLACED(ssize_t, send, int file, const void *bytes, size_t size, int flags)
{
	step();
	return touch(file, __real_send(file, bytes, size, flags));
}

REPLACED(int, shutdown, int file, int how)
{
	announce(&peers[file]);
	return (int)touch(file, __real_shutdown(file, how));
}

/* libuv's own way to close a file. */
int uv__close(int file);
REPLACED(int, uv__close, int file)
{
	return (int)touch(file, __real_uv__close(file));
}
