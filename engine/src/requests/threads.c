/* The threads on which the statements of a node run.
 *
 * dqlite runs them on libuv's four threads, which also prepare the files of the log and connect to other nodes. Four slow
 * statements would stop replication, and every other client. Here a node has `pool_threads` threads of its own, and one
 * more for each statement that is slow. */
#include "requests/threads.h"
#include "node.h"
#include "requests/requests.h"
#include "storage/storage.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "src/db.h"
#include "src/protocol.h"
#include "src/vfs.h"

/* The most bytes of a statement that runs on the loop, and of its connection's memory. */
#define BRIEF_TEXT 256
#define BRIEF_MEMORY (8 << 20)
/* The milliseconds after which a statement leaves its place among the threads to others. */
#define SLOW 10
/* For each of `pool_threads`, so many more may wait for the next request of their client (pipeline.c). */
#define LINGERING 8

WRAPPED(uv_queue_work);

void quorate_push(struct clients *list, struct client *client)
{
	client->next = NULL;
	*(list->first == NULL ? &list->first : &list->last->next) = client;
	list->last = client;
}

struct client *quorate_pop(struct clients *list)
{
	struct client *client = list->first;
	list->first = client->next;
	return client;
}

void quorate_threads_finish(struct client *client)
{
	struct threads *threads = &client->patches->threads;
	pthread_mutex_lock(&threads->lock);
	quorate_push(&threads->finished, client);
	/* The loop would wake only to wait for the lock. The handle lives until all threads have ended. */
	pthread_mutex_unlock(&threads->lock);
	uv_async_send(&threads->wake);
}

void quorate_threads_call_loop(struct writers *writers)
{
	struct threads *threads = &writers->patches->threads;
	pthread_mutex_lock(&threads->lock);
	if (queue_empty(&writers->due)) {
		queue_insert_tail(&threads->due, &writers->due);
	}
	pthread_mutex_unlock(&threads->lock);
	uv_async_send(&threads->wake);
}

void quorate_threads_forget(struct writers *writers)
{
	struct threads *threads = &writers->patches->threads;
	pthread_mutex_lock(&threads->lock);
	queue_remove(&writers->due);
	queue_init(&writers->due);
	pthread_mutex_unlock(&threads->lock);
}

static void conclude(struct client *client, bool is_on_thread)
{
	if (client->has_lock) {
		quorate_conclude_write(client, is_on_thread);
	} else {
		quorate_threads_finish(client);
	}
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
		client->slow_from = quorate_now() + SLOW;
		client->next = threads->running;
		threads->running = client;
		pthread_mutex_unlock(&threads->lock);
		quorate_run_statement(client);
		pthread_mutex_lock(&threads->lock);
		struct client **place = &threads->running;
		while (*place != client) {
			place = &(*place)->next;
		}
		*place = client->next;
		threads->slow -= client->is_slow;
		/* A thread that may give itself the next writer is not free for another statement. */
		bool has_lock = client->has_lock;
		threads->idle += !has_lock;
		pthread_mutex_unlock(&threads->lock);
		conclude(client, true);
		pthread_mutex_lock(&threads->lock);
		threads->idle += has_lock;
	}
	threads->idle--;
	threads->count--;
	pthread_cond_signal(&threads->has_ended);
	pthread_mutex_unlock(&threads->lock);
	return NULL;
}

bool quorate_start_thread(pthread_t *joinable, void *(*run)(void *), void *argument)
{
	pthread_attr_t attributes;
	pthread_t detached;
	if (pthread_attr_init(&attributes) != 0) {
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

/* Starts a thread if a statement waits for one and may have it, and reports whether it has. The lock is held. */
static bool grow(struct patches *patches)
{
	struct threads *threads = &patches->threads;
	if (threads->waiting_count <= threads->idle || threads->count - threads->slow >= patches->node->config.pool_thread_count) {
		return false;
	}
	bool is_started = quorate_start_thread(NULL, serve, patches);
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
		if (!client->is_slow && time >= client->slow_from) {
			client->is_slow = true;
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
	if (!client->is_slow && threads->slow < LINGERING * patches->node->config.pool_thread_count) {
		client->is_slow = true;
		threads->slow++;
		grow(patches);
	}
	bool lingers = client->is_slow;
	pthread_mutex_unlock(&threads->lock);
	return lingers;
}

void quorate_threads_run(struct client *client, bool is_taken_here)
{
	struct threads *threads = &client->patches->threads;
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

void quorate_threads_resume(struct client *client)
{
	struct threads *threads = &client->patches->threads;
	if (--threads->unfinished == 0) {
		uv_unref((uv_handle_t *)&threads->wake);
	}
	quorate_resume_writer(client);
	quorate_pipeline_end(client);
	client->after(client->work, 0);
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
	for (struct writers *writers; (writers = first_due(threads)) != NULL;) {
		quorate_threads_forget(writers);
		quorate_propose(writers);
	}
	pthread_mutex_lock(&threads->lock);
	struct clients finished = threads->finished;
	threads->finished.first = NULL;
	pthread_mutex_unlock(&threads->lock);
	while (finished.first != NULL) {
		quorate_threads_resume(quorate_pop(&finished));
	}
}

/* Such a statement takes less time than the way to a thread and back. */
bool quorate_is_brief(const struct client *client, const char *text)
{
	static const char *const verbs[] = { "BEGIN", "COMMIT", "SAVEPOINT ", "RELEASE " };
	for (size_t i = 0; text != NULL && i < sizeof verbs / sizeof *verbs; i++) {
		if (strncmp(verbs[i], text, strlen(verbs[i])) == 0) {
			return strnlen(text, BRIEF_TEXT) < BRIEF_TEXT && quorate_memory_held(client) < BRIEF_MEMORY &&
			       client->parking.first == NULL && !quorate_has_written_virtual_table(client->db);
		}
	}
	return false;
}

bool quorate_may_wait(void)
{
	struct client *client = quorate_running;
	if (client == NULL) {
		return false;
	}
	client->needs_thread = client->runs_on_loop;
	return !client->runs_on_loop;
}

/* Reports whether the statement has run. SQLite waits only before it begins a transaction, so otherwise nothing has happened. */
static bool try_on_loop(struct client *client)
{
	client->needs_thread = false;
	quorate_run_statement(client);
	if (client->needs_thread) {
		sqlite3_reset(client->statement);
		client->gateway->leader->exec->status = RAFT_OK;
		client->runs_on_loop = false;
	}
	return client->runs_on_loop;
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

int __wrap_uv_queue_work(uv_loop_t *loop, uv_work_t *work, uv_work_cb run, uv_after_work_cb after)
{
	struct patches *patches = loop->data;
	if (patches == NULL || patches->submitting == NULL) {
		return __real_uv_queue_work(loop, work, run, after);
	}
	struct client *client = patches->submitting;
	struct threads *threads = &patches->threads;
	if (!threads->has_handles) {
		int code = uv_async_init(loop, &threads->wake, on_wake);
		if (code != 0) {
			return code;
		}
		uv_timer_init(loop, &threads->watchdog);
		uv_timer_init(loop, &threads->review);
		uv_unref((uv_handle_t *)&threads->wake);
		uv_unref((uv_handle_t *)&threads->watchdog);
		uv_unref((uv_handle_t *)&threads->review);
		threads->has_handles = true;
	}
	if (!has_thread(patches)) {
		return UV_EAGAIN;
	}
	client->work = work;
	client->run = run;
	client->after = after;
	client->is_slow = false;
	threads->unfinished++;
	uv_ref((uv_handle_t *)&threads->wake);
	if (client->needs_lock && !quorate_ask_for_lock(client)) {
		return 0;
	}
	if (client->runs_on_loop && try_on_loop(client)) {
		conclude(client, false);
	} else {
		quorate_threads_run(client, false);
	}
	return 0;
}

/* The commit of a statement that has failed is discarded. */
static int run_job(struct raft_io_async_work *work)
{
	struct client *client = quorate_running;
	const struct exec *exec = work->data;
	int code = client->job(work);
	bool is_query = IN(client->gateway->req->type, DQLITE_REQUEST_QUERY, DQLITE_REQUEST_QUERY_SQL);
	client->writer.may_share = client->has_lock && exec->status == RAFT_OK && (!is_query || code == SQLITE_DONE) &&
				   quorate_may_seal(client->writer.file) && !quorate_is_loading(client->db);
	return code;
}

/* Decides where a statement runs, and what it needs. `exec` has none while that is prepared. */
static void plan(struct client *client, struct exec *exec, struct raft_io_async_work *work)
{
	sqlite3_stmt *statement = client->statement = exec->stmt;
	bool begins = !sqlite3_stmt_busy(statement);
	bool may_write = begins && !client->has_lock && !sqlite3_stmt_readonly(statement);
	/* In a transaction such a statement waits all the same, since a snapshot from before the owner's commit allows no later write. */
	client->writer.does_without = may_write && quorate_has_nothing_to_do(statement);
	client->needs_lock = may_write && !(client->writer.does_without && sqlite3_get_autocommit(client->db));
	client->runs_on_loop =
		quorate_is_brief(client, sqlite3_sql(statement)) && (!client->needs_lock || quorate_is_lock_free(client->writer.writers));
	client->writer.may_share = client->writer.has_seen = false;
	if (client->has_lock) {
		exec->leader->db->active_leader = NULL;
	}
	if (begins) {
		client->memory.before_statement = quorate_memory_held(client);
		client->memory.database_size = (int64_t)VfsDatabaseSize(exec->leader->conn, 0);
	}
	/* Spooling may take long, and nobody should wait for that. */
	client->parking.has_made_way = client->needs_lock && client->parking.first != NULL && !client->parking.has_made_way;
	if (client->parking.has_made_way) {
		client->needs_lock = client->runs_on_loop = false;
		work->work = quorate_run_before_lock;
	} else if (statement != NULL) {
		work->work = quorate_run_step;
		if (!client->runs_on_loop) {
			quorate_pipeline_begin(client, work);
		}
		client->job = work->work;
		work->work = run_job;
	}
}

/* raft_io's async_work. Raft still counts the work, and so does not close before its end. */
static int submit(struct raft_io *io, struct raft_io_async_work *work, raft_io_async_work_cb done)
{
	struct patches *patches = io->raft->patches;
	/* Raft's own work is a snapshot. All other work is that of a gateway. */
	if (work->data != &patches->node->raft) {
		struct exec *exec = work->data;
		if ((patches->submitting = quorate_client_of(exec->data)) != NULL) {
			plan(patches->submitting, exec, work);
		}
	}
	int code = patches->async_work(io, work, done);
	patches->submitting = NULL;
	return code;
}

void quorate_threads_begin(struct patches *patches)
{
	pthread_mutex_init(&patches->threads.lock, NULL);
	pthread_cond_init(&patches->threads.has_work, NULL);
	pthread_cond_init(&patches->threads.has_ended, NULL);
	queue_init(&patches->threads.due);
	patches->async_work = patches->node->raft_io.async_work;
	patches->node->raft_io.async_work = submit;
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
		uv_close((uv_handle_t *)&threads->watchdog, NULL);
		uv_close((uv_handle_t *)&threads->review, NULL);
		uv_close((uv_handle_t *)&threads->wake, NULL);
		uv_run(&patches->node->loop, UV_RUN_NOWAIT);
	}
	patches->node->raft_io.async_work = patches->async_work;
	pthread_cond_destroy(&threads->has_ended);
	pthread_cond_destroy(&threads->has_work);
	pthread_mutex_destroy(&threads->lock);
}
