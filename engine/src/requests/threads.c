/* The threads on which the statements of a node run.
 *
 * dqlite runs them on libuv's four threads, which also prepare the files of the log and connect to other nodes. Four slow
 * statements would stop replication, and every other client. Here a node has `pool_threads` threads of its own, and one
 * more for each statement that is slow. */
#include "requests/threads.h"
#include "chores.h"
#include "limits/limits.h"
#include "node.h"
#include "requests/requests.h"

#include "src/raft/uv.h"

/* The milliseconds after which a statement leaves its place among the threads to others. */
#define SLOW 10
/* For each of `pool_threads`, so many more may wait for the next request of their client (pipeline.c). */
#define LINGERING 8
/* Their stacks get this fraction of a ulimit. */
#define LINGERING_FRACTION 8
/* Another stack leaves so many addresses for the statement of each thread, up to that number. A statement waits, and does not fail. */
#define FOR_STATEMENT (3 << 20)
#define COUNTED_THREADS 8
/* What a thread touches of its stack, with the buffers of a pipeline. */
#define USED_STACK (256 * KIB)

void quorate_push(struct clients *list, struct client *client)
{
	client->next = NULL;
	*(list->first == NULL ? &list->first : &list->last->next) = client;
	list->last = client;
}

struct client *quorate_pop(struct clients *list)
{
	struct client *client = list->first;
	PRE(client != NULL);
	list->first = client->next;
	return client;
}

void quorate_threads_hand_back(struct client *client)
{
	struct threads *threads = &client->patches->threads;
	struct uv *io = client->patches->node->raft_io.impl;
	PRE(threads->unfinished > 0);
	if (--threads->unfinished == 0) {
		uv_unref((uv_handle_t *)&threads->wake);
		queue_remove(&threads->work);
	}
	threads->steps->hand_back(client);
	uvMaybeFireCloseCb(io);
}

static struct writers *first_due(struct threads *threads)
{
	pthread_mutex_lock(&threads->lock);
	struct writers *writers = queue_empty(&threads->due) ? NULL : QUEUE_DATA(queue_head(&threads->due), struct writers, due);
	pthread_mutex_unlock(&threads->lock);
	return writers;
}

static void on_wake(uv_async_t *wake)
{
	struct threads *threads = CONTAINER_OF(wake, struct threads, wake);
	quorate_answer_waiters(CONTAINER_OF(threads, struct patches, threads));
	for (struct writers *writers; (writers = first_due(threads)) != NULL;) {
		quorate_threads_forget(writers);
		threads->steps->propose(writers);
	}
	pthread_mutex_lock(&threads->lock);
	struct clients finished = threads->finished;
	threads->finished.first = NULL;
	pthread_mutex_unlock(&threads->lock);
	while (finished.first != NULL) {
		quorate_threads_hand_back(quorate_pop(&finished));
	}
}

static void on_turn(uv_idle_t *turn)
{
	uv_idle_stop(turn);
	on_wake(&CONTAINER_OF(turn, struct threads, turn)->wake);
}

/* The loop needs no system call to remind itself. A worker wakes it in `serve`, when it has no mutex for which the loop would wait. */
static void remind_loop(const struct client *client)
{
	if (quorate_is_on_loop(client)) {
		uv_idle_start(&client->patches->threads.turn, on_turn);
	}
}

void quorate_threads_finish(struct client *client)
{
	struct threads *threads = &client->patches->threads;
	remind_loop(client);
	quorate_move(client, FINISHED);
	pthread_mutex_lock(&threads->lock);
	quorate_push(&threads->finished, client);
	pthread_mutex_unlock(&threads->lock);
}

void quorate_threads_call_loop(struct client *client)
{
	struct threads *threads = &client->patches->threads;
	PRE(quorate_has_mutex(client->writers));
	pthread_mutex_lock(&threads->lock);
	if (queue_empty(&client->writers->due)) {
		queue_insert_tail(&threads->due, &client->writers->due);
	}
	pthread_mutex_unlock(&threads->lock);
	remind_loop(client);
}

void quorate_threads_forget(struct writers *writers)
{
	struct threads *threads = &writers->patches->threads;
	pthread_mutex_lock(&threads->lock);
	queue_remove(&writers->due);
	queue_init(&writers->due);
	pthread_mutex_unlock(&threads->lock);
}

static void *serve(void *argument)
{
	struct patches *patches = argument;
	struct threads *threads = &patches->threads;
	pthread_mutex_lock(&threads->lock);
	while (!threads->is_ending) {
		struct client *client = threads->waiting.first;
		if (client == NULL && threads->count - threads->slow > patches->node->config.pool_thread_count) {
			break;
		}
		if (client == NULL) {
			pthread_cond_wait(&threads->has_work, &threads->lock);
			continue;
		}
		quorate_pop(&threads->waiting);
		threads->waiting_count--;
		threads->idle--;
		client->job.slow_from = quorate_now() + SLOW;
		client->next = threads->running;
		threads->running = client;
		pthread_mutex_unlock(&threads->lock);
		threads->steps->run(client);
		pthread_mutex_lock(&threads->lock);
		struct client **place = &threads->running;
		while (*place != client) {
			place = &(*place)->next;
		}
		*place = client->next;
		threads->slow -= client->job.slow_from == 0;
		/* A thread that may give itself the next writer is not free for another statement. */
		bool has_lock = client->has_lock;
		threads->idle += !has_lock;
		pthread_mutex_unlock(&threads->lock);
		threads->steps->conclude(client);
		pthread_mutex_lock(&threads->lock);
		if (threads->finished.first != NULL || !queue_empty(&threads->due)) {
			pthread_mutex_unlock(&threads->lock);
			/* The handle lives until all threads have ended. */
			uv_async_send(&threads->wake);
			pthread_mutex_lock(&threads->lock);
		}
		threads->idle += has_lock;
	}
	threads->idle--;
	threads->count--;
	pthread_cond_signal(&threads->has_ended);
	pthread_mutex_unlock(&threads->lock);
	return NULL;
}

/* Starts a thread if a statement waits for one and may have it, and reports whether it has. The lock is held. */
static bool grow(struct patches *patches)
{
	struct threads *threads = &patches->threads;
	if (threads->waiting_count <= threads->idle || threads->count - threads->slow >= patches->node->config.pool_thread_count) {
		return false;
	}
	int64_t beside = FOR_STATEMENT * quorate_least(threads->count, COUNTED_THREADS) + quorate_room_for_data() / 2;
	bool has_room = quorate_has_room_for_stack(beside) && quorate_has_room(LIGHT_WORK, USED_STACK);
	bool is_started = has_room && quorate_start_thread(NULL, serve, patches);
	threads->count += is_started;
	threads->idle += is_started;
	return is_started;
}

/* Runs on the loop while statements wait for a thread. A slow statement need not do anything to be noticed: it may be in one long
 * function. */
static void watch(uv_timer_t *watchdog)
{
	struct patches *patches = CONTAINER_OF(watchdog, struct patches, threads.watchdog);
	struct threads *threads = &patches->threads;
	uint64_t time = quorate_now();
	pthread_mutex_lock(&threads->lock);
	for (struct client *client = threads->running; client != NULL; client = client->next) {
		if (client->job.slow_from != 0 && time >= client->job.slow_from) {
			client->job.slow_from = 0;
			threads->slow++;
		}
	}
	while (grow(patches)) {
	}
	if (threads->waiting_count == 0) {
		uv_timer_stop(watchdog);
	}
	pthread_mutex_unlock(&threads->lock);
}

bool quorate_threads_linger(struct client *client)
{
	struct patches *patches = client->patches;
	struct threads *threads = &patches->threads;
	pthread_mutex_lock(&threads->lock);
	if (client->job.slow_from != 0 && threads->slow < LINGERING * patches->node->config.pool_thread_count &&
	    threads->slow < threads->most_lingering) {
		client->job.slow_from = 0;
		threads->slow++;
		grow(patches);
	}
	bool lingers = client->job.slow_from == 0;
	pthread_mutex_unlock(&threads->lock);
	return lingers;
}

void quorate_threads_run(struct client *client)
{
	struct threads *threads = &client->patches->threads;
	/* A worker calls this only when it is about to look for work. */
	bool is_taken_here = !quorate_is_on_loop(client);
	quorate_move(client, QUEUED);
	pthread_mutex_lock(&threads->lock);
	quorate_push(&threads->waiting, client);
	threads->waiting_count++;
	if (!is_taken_here) {
		grow(client->patches);
		if (threads->waiting_count > threads->idle && !uv_is_active((uv_handle_t *)&threads->watchdog)) {
			uv_timer_start(&threads->watchdog, watch, SLOW, SLOW);
		}
	}
	/* The caller may take an earlier statement, and be slow with it. */
	bool needs_other = !is_taken_here || threads->waiting_count > 1;
	pthread_mutex_unlock(&threads->lock);
	if (needs_other) {
		pthread_cond_signal(&threads->has_work);
	}
}

/* Reports whether there is a thread. The last one ends only with the node. */
static bool has_thread(struct patches *patches)
{
	struct threads *threads = &patches->threads;
	pthread_mutex_lock(&threads->lock);
	if (threads->count == 0 && quorate_start_thread(NULL, serve, patches)) {
		threads->count = threads->idle = 1;
	}
	bool has_one = threads->count > 0;
	pthread_mutex_unlock(&threads->lock);
	return has_one;
}

bool quorate_threads_expect(struct patches *patches)
{
	struct threads *threads = &patches->threads;
	uv_loop_t *loop = &patches->node->loop;
	if (!threads->has_handles) {
		if (uv_async_init(loop, &threads->wake, on_wake) != 0) {
			return false;
		}
		uv_idle_init(loop, &threads->turn);
		uv_timer_init(loop, &threads->watchdog);
		uv_timer_init(loop, &threads->review);
		uv_unref((uv_handle_t *)&threads->wake);
		uv_unref((uv_handle_t *)&threads->watchdog);
		uv_unref((uv_handle_t *)&threads->review);
		threads->has_handles = true;
	}
	if (!has_thread(patches)) {
		return false;
	}
	if (threads->unfinished++ == 0) {
		struct uv *io = patches->node->raft_io.impl;
		queue_insert_tail(&io->async_work_reqs, &threads->work);
		uv_ref((uv_handle_t *)&threads->wake);
	}
	return true;
}

void quorate_threads_begin(struct patches *patches, const struct job_steps *steps)
{
	patches->threads.steps = steps;
	patches->threads.most_lingering = quorate_address_size() / LINGERING_FRACTION / STACK_SIZE;
	pthread_mutex_init(&patches->threads.lock, NULL);
	pthread_cond_init(&patches->threads.has_work, NULL);
	pthread_cond_init(&patches->threads.has_ended, NULL);
	queue_init(&patches->threads.due);
}

/* The node's own thread has ended, or was never started. */
void quorate_threads_end(struct patches *patches)
{
	struct threads *threads = &patches->threads;
	pthread_mutex_lock(&threads->lock);
	threads->is_ending = true;
	pthread_cond_broadcast(&threads->has_work);
	while (threads->count > 0) {
		pthread_cond_wait(&threads->has_ended, &threads->lock);
	}
	pthread_mutex_unlock(&threads->lock);
	if (threads->has_handles) {
		uv_close((uv_handle_t *)&threads->turn, NULL);
		uv_close((uv_handle_t *)&threads->watchdog, NULL);
		uv_close((uv_handle_t *)&threads->review, NULL);
		uv_close((uv_handle_t *)&threads->wake, NULL);
		uv_run(&patches->node->loop, UV_RUN_NOWAIT);
	}
	pthread_cond_destroy(&threads->has_ended);
	pthread_cond_destroy(&threads->has_work);
	pthread_mutex_destroy(&threads->lock);
}
