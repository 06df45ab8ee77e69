/* Ends the statement of a client that has gone.
 *
 * dqlite does not read from a connection while it works for it, so it notices no hang-up. SQLite's progress handler looks
 * at the socket instead. SQLite rolls back the transaction of a write that is stopped. */
#include "readers/readers.h"
#include "requests/outbox.h"
#include "requests/requests.h"

#include <poll.h>
#include <time.h>

/* The instructions of SQLite between two calls of the progress handler. */
#define INSTRUCTIONS 200
/* The microseconds between two looks of a statement that waits for commits. */
#define PAUSE 200
/* The milliseconds between two looks at the socket. */
#define LOOK_INTERVAL 20
/* The most milliseconds for which a statement waits for another that rebuilds the index of the WAL. */
#define RECOVERY_WAIT 5000

EXPORTED bool quorate_engine_must_stop(void);

bool quorate_must_abort(struct client *client)
{
	if (client->replica != NULL) {
		return quorate_reader_must_stop(client);
	}
	uint64_t time = quorate_now();
	struct gateway *gateway = client->gateway;
	/* No answer waits for a slow statement behind it. */
	if (client->job.outbox != NULL && client->job.outbox->settled != time) {
		quorate_settle(client->job.outbox);
	}
	if (!client->is_gone && time >= client->request.next_look) {
		client->request.next_look = time + LOOK_INTERVAL;
		struct pollfd socket = { .fd = quorate_socket_of(gateway), .events = POLLRDHUP };
		if (poll(&socket, 1, 0) > 0) {
			quorate_hang_up(client);
		}
	}
	/* The node's loop sets these when it closes the connection, or loses the leadership. */
	return client->is_gone || quorate_turn_is_over(client, time) ||
	       __atomic_load_n(&gateway->req->cancellation_requested, __ATOMIC_RELAXED) ||
	       __atomic_load_n(&gateway->leader->close_cb, __ATOMIC_RELAXED) != NULL;
}

bool quorate_must_stop(struct client *client)
{
	return quorate_must_abort(client) || quorate_stops_amid(client, quorate_now());
}

/* For an SQL function that may take long, on the thread of its statement. */
bool quorate_engine_must_stop(void)
{
	return quorate_running != NULL && quorate_must_stop(quorate_running);
}

bool quorate_interrupt(void)
{
	bool stops = quorate_engine_must_stop();
	if (stops) {
		sqlite3_interrupt(quorate_running->db);
	}
	return stops;
}

static int on_progress(void *argument)
{
	struct client *client = argument;
	/* SQLite also calls this after a statement has committed, and would report it as interrupted. */
	return (client->statement == NULL || sqlite3_stmt_busy(client->statement)) && quorate_must_stop(client);
}

void quorate_watch_progress(struct client *client)
{
	/* A statement may have waited for a thread, for the lock, or for others of its text. */
	sqlite3_progress_handler(client->db, quorate_must_abort(client) ? 1 : INSTRUCTIONS, on_progress, client);
}

bool quorate_await_commits(struct client *client)
{
	while (!quorate_may_answer(client)) {
		if (client->writers->loss != 0 || quorate_must_stop(client)) {
			return false;
		}
		/* The loop would wait for an entry that only it can apply. */
		PRE(!quorate_is_on_loop(client));
		nanosleep(&(struct timespec){ .tv_nsec = PAUSE * 1000L }, NULL);
	}
	return true;
}

bool quorate_may_wait(void)
{
	struct client *client = quorate_running;
	if (client == NULL) {
		return false;
	}
	client->job.needs_thread = quorate_is_on_loop(client);
	return !client->job.needs_thread;
}

/* The queue of writers.c keeps writers apart, so SQLite meets only the locks of a recovery. */
int quorate_wait_for_recovery(void *argument, int attempts)
{
	(void)argument;
	if (attempts >= RECOVERY_WAIT || !quorate_may_wait()) {
		return false;
	}
	/* The lock is not why such a statement ends. */
	if (quorate_must_abort(quorate_running)) {
		quorate_explain(quorate_running, SQLITE_BUSY, SQLITE_INTERRUPT, "%s", sqlite3_errstr(SQLITE_INTERRUPT));
		return false;
	}
	return !quorate_must_stop(quorate_running) && sqlite3_sleep(1) > 0;
}

/* For the owner of the queue's lock. SQLite calls no busy handler for a transaction that has read, since it takes whoever has the WAL's
 * write lock for a writer. Here that is a reader, which looks at the header of the index again. */
bool quorate_waits_for_reader(int attempts)
{
	return quorate_running != NULL && sqlite3_txn_state(quorate_running->db, "main") == SQLITE_TXN_READ &&
	       quorate_wait_for_recovery(NULL, attempts);
}
