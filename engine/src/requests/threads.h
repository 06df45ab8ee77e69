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

/* What is done with a job. A worker calls the first two, and the loop the others. The last may free the client. */
struct job_steps {
	void (*run)(struct client *), (*conclude)(struct client *);
	void (*propose)(struct writers *), (*hand_back)(struct client *);
};

/* The threads that run the statements of one node. */
struct threads {
	const struct job_steps *steps;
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
	/* How many may wait for their clients, by the addresses of their stacks. */
	uint64_t most_lingering;
	bool is_ending;
	/* The rest belongs to the node's loop. */
	uv_async_t wake;
	uv_idle_t turn;
	uv_timer_t watchdog, review;
	bool has_handles;
	/* While there are jobs, `work` is among that of raft, which does not close before their end. */
	unsigned unfinished;
	queue work;
};

/* threads.c */
void quorate_threads_begin(struct patches *patches, const struct job_steps *steps);
/* For the thread of a statement. Reports whether it may wait for its client, and then leaves its place among the threads to others. */
bool quorate_threads_linger(struct client *client);
/* For the loop, before each job. Returns false if there is no thread. */
bool quorate_threads_expect(struct patches *patches);
/* The first gives a job to a worker. The second has the loop call the third, which lets dqlite go on, and may free the client. */
void quorate_threads_run(struct client *client);
void quorate_threads_finish(struct client *client);
void quorate_threads_hand_back(struct client *client);
/* The first has the loop propose the commits of the client's database, and the second takes that back. */
void quorate_threads_call_loop(struct client *client);
void quorate_threads_forget(struct writers *writers);
void quorate_threads_end(struct patches *patches);

#endif
