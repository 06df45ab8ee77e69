/* For LD_PRELOAD, by causes.py. It records the stalls of a node's event loop and its failed assertions, and can pause its threads. */
#define _GNU_SOURCE
#include <assert.h>
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <threads.h>
#include <unistd.h>

/* Microseconds. */
#define LOOK_INTERVAL 100000
#define LONGEST_PAUSE 2000
/* In one turn of the loop: the looks that find it asleep, and the seconds of processor time. So neither a busy machine counts, nor a slow
 * disk, nor SIGSTOP. */
#define MOST_ASLEEP 10
#define MOST_SECONDS 5

#define NEXT(name)                                                                                                                         \
	static _Atomic(__typeof__(name) *) next;                                                                                           \
	if (next == NULL) {                                                                                                                \
		next = dlsym(RTLD_NEXT, #name);                                                                                            \
	}

static _Thread_local bool is_loop;
static atomic_int loop_id;
static clockid_t loop_clock;
/* Odd while the loop waits for events. */
static atomic_ulong turn;
static atomic_bool loop_pauses;
/* One of so many unlocks is followed by a pause, unless this is 0. */
static atomic_int pause_rate;

static void record(const char *what, const char *detail)
{
	const char *path = getenv("QUORATE_TEST_CAUSES");
	int file = path == NULL ? -1 : open(path, O_WRONLY | O_APPEND | O_CLOEXEC);
	dprintf(file < 0 ? STDERR_FILENO : file, "%ld\tdefect\t0\tprocess %d: %s%s\n", (long)time(NULL), getpid(), what, detail);
	close(file);
}

static void *watch(void *argument)
{
	int status = (int)(long)argument, asleep = 0;
	unsigned long watched = 1;
	struct timespec began = { 0 }, used;
	char line[128] = { 0 };
	/* These fail once the loop has ended. */
	for (; pread(status, line, sizeof line - 1, 0) > 0 && clock_gettime(loop_clock, &used) == 0; usleep(LOOK_INTERVAL)) {
		if (turn != watched || watched % 2 == 1) {
			watched = turn;
			began = used;
			asleep = 0;
			continue;
		}
		asleep += strstr(line, ") S ") != NULL && !loop_pauses;
		if (asleep == MOST_ASLEEP || used.tv_sec - began.tv_sec > MOST_SECONDS) {
			record("the event loop has stalled, ", asleep == MOST_ASLEEP ? "asleep" : "at work");
			break;
		}
	}
	close(status);
	return NULL;
}

static void begin_watch(void)
{
	const char *rate = getenv("QUORATE_TEST_PAUSES");
	pause_rate = rate == NULL ? 0 : atoi(rate);
	long status = open("/proc/thread-self/stat", O_RDONLY | O_CLOEXEC);
	pthread_t watcher;
	sigset_t all, before;
	sigfillset(&all);
	pthread_sigmask(SIG_BLOCK, &all, &before);
	if (status < 0 || pthread_getcpuclockid(pthread_self(), &loop_clock) != 0 ||
	    pthread_create(&watcher, NULL, watch, (void *)status) != 0) {
		record("the event loop cannot be watched", "");
	}
	pthread_sigmask(SIG_SETMASK, &before, NULL);
}

/* Of the programs of a campaign, only libuv calls this. */
int epoll_pwait(int poller, struct epoll_event *events, int most, int timeout, const sigset_t *mask)
{
	NEXT(epoll_pwait)
	if (loop_id == 0 && atomic_exchange(&loop_id, gettid()) == 0) {
		is_loop = true;
		begin_watch();
	}
	turn += is_loop;
	int result = next(poller, events, most, timeout, mask);
	turn += is_loop;
	return result;
}

static int perhaps_pause(int result)
{
	if (pause_rate > 0 && random() % pause_rate == 0) {
		loop_pauses ^= is_loop;
		usleep((useconds_t)(random() % LONGEST_PAUSE));
		loop_pauses ^= is_loop;
	}
	return result;
}

int mtx_unlock(mtx_t *mutex)
{
	NEXT(mtx_unlock)
	return perhaps_pause(next(mutex));
}

/* The recursive ones are those of SQLite's connections, which no other thread waits for. */
int pthread_mutex_unlock(pthread_mutex_t *mutex)
{
	NEXT(pthread_mutex_unlock)
	return (mutex->__data.__kind & PTHREAD_MUTEX_RECURSIVE) != 0 ? next(mutex) : perhaps_pause(next(mutex));
}

void __assert_fail(const char *condition, const char *file, unsigned line, const char *function)
{
	NEXT(__assert_fail)
	record("an assertion has failed: ", condition);
	next(condition, file, line, function);
	abort();
}
