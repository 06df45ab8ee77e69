/* The threads on which statements run. */
#ifndef QUORATE_THREADS_H
#define QUORATE_THREADS_H

#include "common.h"

/* Clients in the order of their arrival. */
struct clients {
	struct client *first, *last;
};

void quorate_push(struct clients *list, struct client *client);
/* The list is not empty. */
struct client *quorate_pop(struct clients *list);

/* The threads that run the statements of one node. */
struct threads {
	pthread_mutex_t lock;
	pthread_cond_t has_work, has_ended;
	struct clients waiting, finished;
	/* The struct writers that have commits for the loop to propose. */
	queue due;
	/* In no order. */
	struct client *running;
	unsigned waiting_count;
	/* All threads, those without a statement, and those whose statement has run for long. */
	unsigned count, idle, slow;
	bool is_ending;
	/* The rest belongs to the node's loop. */
	uv_async_t wake;
	uv_timer_t watchdog, review;
	bool has_handles;
	unsigned unfinished;
};

/* threads.c */
void quorate_threads_begin(struct patches *patches);
/* Reports whether it has started one. Without `joinable`, it is detached. */
bool quorate_start_thread(pthread_t *joinable, void *(*run)(void *), void *argument);
/* Reports whether SQL is short, and begins with a statement that only begins or ends a small transaction. */
bool quorate_is_brief(const struct client *client, const char *sql);
/* For the thread of a statement. Reports whether it may wait for its client, and then leaves its place among the threads to others. */
bool quorate_threads_linger(struct client *client);
/* For a statement that dqlite has submitted. The first gives it to a thread; with `is_taken_here`, the caller is one that is about to
 * look for work, and otherwise the loop. The second has the loop call the third, which lets dqlite go on, and may free the client. */
void quorate_threads_run(struct client *client, bool is_taken_here);
void quorate_threads_finish(struct client *client);
void quorate_threads_resume(struct client *client);
/* The first has the loop call quorate_propose, and the second takes that back. */
void quorate_threads_call_loop(struct writers *writers);
void quorate_threads_forget(struct writers *writers);
void quorate_threads_end(struct patches *patches);

/* For SQLite, before it sleeps for one of its locks. The loop may not: its statement fails, and begins again on a thread. */
bool quorate_may_wait(void);

#endif
