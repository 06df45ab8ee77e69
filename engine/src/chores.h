/* Work that would hold up the loop. */
#ifndef QUORATE_CHORES_H
#define QUORATE_CHORES_H

#include "common.h"

/* Reports whether it has started one. Without `joinable`, it is detached. */
bool quorate_start_thread(pthread_t *joinable, void *(*run)(void *), void *argument);

/* `run` is called on a thread, and then `done` on the loop, which does not end before. */
struct chore {
	void (*run)(struct chore *), (*done)(struct chore *);
	uv_async_t wake;
	pthread_t thread;
	bool has_thread;
	struct uv *files;
};
void quorate_begin_chore(struct patches *patches, struct chore *chore);
/* For a `run` that uses raft's `struct uv`, which is not closed before. */
void quorate_begin_chore_on_files(struct patches *patches, struct chore *chore);
/* Has each turn of the loop call `step`, until that returns false. It should return by the time `until` of uv_hrtime. This fails if the
 * node is not running, or without memory. */
bool quorate_begin_slices(struct patches *patches, bool (*step)(void *context, uint64_t until), void *context);
/* The C library keeps freed memory that lies below a block in use. This returns it to the system, and may take long. */
void quorate_trim_heap(void);
/* Closes a descriptor that may be the last of a large file without a name. Takes -1. */
void quorate_close_slowly(int descriptor);
/* For each tick of a node. */
void quorate_tidy_up(struct patches *patches);

#endif
