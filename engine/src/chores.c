/* Keeps work whose size a client chooses from holding up the loop: it runs on a thread of its own, or on the loop in slices. */
#include "chores.h"
#include "node.h"

#include <malloc.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "src/raft/log.h"
#include "src/raft/uv.h"

/* The least milliseconds between two times that a node trims the heap by itself. */
#define TRIM_PAUSE 5000
/* The nanoseconds of a slice. */
#define SLICE 2000000
/* From this size on, glibc gives a block a mapping of its own. */
#define OWN_MAPPING (32 << 20)
/* Linux 5.14. */
#define POPULATE_WRITE 23

bool quorate_start_thread(pthread_t *joinable, void *(*run)(void *), void *argument)
{
	pthread_attr_t attributes;
	pthread_t detached;
	if (!quorate_has_room_for_stack(0) || pthread_attr_init(&attributes) != 0) {
		return false;
	}
	pthread_attr_setstacksize(&attributes, STACK_SIZE);
	pthread_attr_setdetachstate(&attributes, joinable == NULL ? PTHREAD_CREATE_DETACHED : PTHREAD_CREATE_JOINABLE);
	/* As in src/thread.rs: the caller may be a thread of the program, whose signals the new one must not take. */
	sigset_t blocked, before;
	sigfillset(&blocked);
	for (const int *fault = (const int[]){ SIGSEGV, SIGBUS, SIGILL, SIGFPE, SIGTRAP, SIGSYS, 0 }; *fault != 0; fault++) {
		sigdelset(&blocked, *fault);
	}
	pthread_sigmask(SIG_BLOCK, &blocked, &before);
	bool is_started = pthread_create(joinable == NULL ? &detached : joinable, &attributes, run, argument) == 0;
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	pthread_attr_destroy(&attributes);
	return is_started;
}

static void *run_chore(void *argument)
{
	struct chore *chore = argument;
	chore->run(chore);
	uv_async_send(&chore->wake);
	return NULL;
}

static void on_closed(uv_handle_t *wake)
{
	struct chore *chore = CONTAINER_OF(wake, struct chore, wake);
	struct uv *files = chore->files;
	chore->done(chore);
	if (files != NULL && --files->chores == 0) {
		uvMaybeFireCloseCb(files);
	}
}

static void on_run(uv_async_t *wake)
{
	struct chore *chore = CONTAINER_OF(wake, struct chore, wake);
	if (chore->has_thread) {
		pthread_join(chore->thread, NULL);
	}
	uv_close((uv_handle_t *)wake, on_closed);
}

void quorate_begin_chore(struct patches *patches, struct chore *chore)
{
	chore->files = NULL;
	/* This fails only for the first such handle of a loop, which is dqlite's. */
	uv_async_init(&patches->node->loop, &chore->wake, on_run);
	chore->has_thread = quorate_start_thread(&chore->thread, run_chore, chore);
	if (!chore->has_thread) {
		run_chore(chore);
	}
}

void quorate_begin_chore_on_files(struct patches *patches, struct chore *chore)
{
	quorate_begin_chore(patches, chore);
	chore->files = patches->node->raft_io.impl;
	chore->files->chores++;
}

struct slices {
	uv_idle_t turn;
	bool (*step)(void *, uint64_t);
	void *context;
};

static void run_slice(uv_idle_t *turn)
{
	struct slices *slices = (struct slices *)turn;
	if (!slices->step(slices->context, uv_hrtime() + SLICE)) {
		uv_close((uv_handle_t *)turn, (uv_close_cb)free);
	}
}

bool quorate_begin_slices(struct patches *patches, bool (*step)(void *context, uint64_t until), void *context)
{
	struct slices *slices = patches->node->running ? malloc(sizeof *slices) : NULL;
	if (slices != NULL) {
		slices->step = step;
		slices->context = context;
		uv_idle_init(&patches->node->loop, &slices->turn);
		uv_idle_start(&slices->turn, run_slice);
	}
	return slices != NULL;
}

static void advise(void *start, size_t size, int advice)
{
	uintptr_t page = (uintptr_t)getpagesize(), from = ((uintptr_t)start + page - 1) / page * page,
		  to = ((uintptr_t)start + size) / page * page;
	if (from < to) {
		/* A failure, as for locked memory, costs only time or memory. */
		madvise((void *)from, to - from, advice);
	}
}

void quorate_discard(void *start, size_t size)
{
	advise(start, size, MADV_DONTNEED);
}

/* The wish for huge pages would outlast a smaller block, and keep the heap from shrinking. */
void quorate_expect_filling(void *block, size_t size)
{
	advise(block, size, size >= OWN_MAPPING ? MADV_HUGEPAGE : POPULATE_WRITE);
}

/* While the kernel unmaps a block, no other thread of the process can map anything. So its pages go first, a few at a time. */
static void *free_slowly(void *block)
{
	size_t size = malloc_usable_size(block);
	for (size_t done = 0; done < size; done += LARGE_WORK) {
		quorate_discard((char *)block + done, size - done < LARGE_WORK ? size - done : LARGE_WORK);
	}
	free(block);
	return NULL;
}

void quorate_free(void *block)
{
	if (block == NULL || malloc_usable_size(block) <= 4 * LARGE_WORK || !quorate_start_thread(NULL, free_slowly, block)) {
		free(block);
	}
}

static void *close_file(void *descriptor)
{
	close((int)(intptr_t)descriptor);
	return NULL;
}

void quorate_close_slowly(int descriptor)
{
	if (descriptor >= 0 && !quorate_start_thread(NULL, close_file, (void *)(intptr_t)descriptor)) {
		close(descriptor);
	}
}

void quorate_trim_heap(void)
{
#ifdef __GLIBC__
	malloc_trim(0);
#endif
}

static void *trim_heap(void *nothing)
{
	quorate_trim_heap();
	return nothing;
}

/* A snapshot frees a part of the log. */
void quorate_tidy_up(struct patches *patches)
{
	dqlite_node *node = patches->node;
	raft_index snapshot = logSnapshotIndex(node->raft.log);
	if (node->initialized && snapshot != patches->trimmed_snapshot && uv_now(&node->loop) >= patches->next_trim &&
	    quorate_start_thread(NULL, trim_heap, NULL)) {
		patches->trimmed_snapshot = snapshot;
		patches->next_trim = uv_now(&node->loop) + TRIM_PAUSE;
	}
}
