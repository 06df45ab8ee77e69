/* The states of a request. Only the owner of a state touches the client, and only it moves the request on.
 *
 * Unlike in dqlite's sm.h, the state is atomic, since the loop lists the sessions whoever owns them. */
#include "requests/requests.h"

#include <stdio.h>
#include <sys/socket.h>
#include <time.h>

#include "src/protocol.h"

enum owner {
	LOOP,
	/* The thread that has the mutex of struct writers. */
	QUEUE,
	/* The worker that takes it from the list. */
	WORKER,
	/* The thread of the job, which for a brief statement is the loop. */
	RUNNER,
};

static const struct {
	const char *name;
	enum owner owner;
	uint64_t next;
} states[] = {
#define STATE(name, owner, next) [name] = { #name, owner, next }
	STATE(IDLE, LOOP, BITS(AWAITS_LEASE) | BITS(DISPATCHED)),
	STATE(AWAITS_LEASE, LOOP, BITS(DISPATCHED)),
	STATE(DISPATCHED, LOOP, BITS(AWAITS_LOCK) | BITS(QUEUED) | BITS(RUNNING) | BITS(ANSWERING) | BITS(IDLE)),
	STATE(AWAITS_LOCK, QUEUE, BITS(QUEUED) | BITS(FINISHED)),
	STATE(QUEUED, WORKER, BITS(RUNNING)),
	STATE(RUNNING, RUNNER, BITS(QUEUED) | BITS(AWAITS_COMMIT) | BITS(FINISHED)),
	STATE(AWAITS_COMMIT, LOOP, BITS(FINISHED)),
	STATE(FINISHED, LOOP, BITS(DISPATCHED)),
	STATE(ANSWERING, LOOP, BITS(DISPATCHED) | BITS(IDLE)),
};

_Thread_local struct client *quorate_running;

bool quorate_is_on_loop(const struct client *client)
{
	return pthread_equal(client->loop, pthread_self());
}

bool quorate_owns(const struct client *client)
{
	switch (states[client->shared.state].owner) {
	case LOOP:
		return quorate_is_on_loop(client);
	case QUEUE:
		return quorate_has_mutex(client->writers);
	case WORKER:
		return !quorate_is_on_loop(client);
	default:
		return pthread_equal(client->job.thread, pthread_self());
	}
}

bool quorate_has_job(const struct client *client)
{
	enum request_state state = client->shared.state;
	return IN(state, AWAITS_LOCK, QUEUED, RUNNING, AWAITS_COMMIT, FINISHED);
}

void quorate_move(struct client *client, enum request_state next)
{
	struct job *job = &client->job;
	enum request_state state = client->shared.state;
	bool is_allowed = (states[state].next & BITS(next)) != 0, is_owner = quorate_owns(client);
	if (!is_allowed || !is_owner) {
		fprintf(stderr, "a request goes from %s to %s\n", states[state].name, states[next].name);
	}
	PRE(is_allowed);
	PRE(is_owner);
	PRE(job->outbox == NULL);
	switch (next) {
	case AWAITS_LOCK:
		PRE(job->need != NEEDS_NO_LOCK && !client->has_lock);
		break;
	case RUNNING:
		PRE(ERGO(job->need == NEEDS_LOCK, client->has_lock));
		PRE(client->request.error.kind != VERDICT);
		job->thread = pthread_self();
		break;
	case AWAITS_COMMIT:
		PRE(IN(job->write, HAD_LOCK, HAS_SEALED));
		break;
	case FINISHED:
		PRE(ERGO(state == AWAITS_LOCK, client->request.error.kind == VERDICT));
		break;
	case IDLE:
	case ANSWERING:
		/* No answer overtakes those of a pipeline. */
		PRE(job->unsent == NULL);
		break;
	default:
		break;
	}
	atomic_store_explicit(&client->shared.state, next, memory_order_release);
}

struct client *quorate_client_of(const struct gateway *gateway)
{
	return gateway->leader == NULL ? NULL : gateway->leader->client;
}

bool quorate_is_query(int type)
{
	return IN(type, DQLITE_REQUEST_QUERY, DQLITE_REQUEST_QUERY_SQL);
}

bool quorate_is_dropping(struct gateway *gateway)
{
	return gateway->is_native && CONTAINER_OF(gateway, struct conn, gateway)->request.type == REQUEST_DROP_ROWS;
}

bool quorate_has_parked_snapshot(const struct client *client)
{
	return client->parking.first != NULL && (sqlite3_get_autocommit(client->db) || client->transaction.borrows_snapshot) &&
	       sqlite3_txn_state(client->db, "main") == SQLITE_TXN_READ;
}

uint64_t quorate_now(void)
{
	struct timespec time;
	clock_gettime(CLOCK_MONOTONIC_COARSE, &time);
	return (uint64_t)time.tv_sec * 1000 + (uint64_t)time.tv_nsec / 1000000;
}

uint64_t quorate_boot_time(void)
{
	struct timespec time;
	clock_gettime(CLOCK_BOOTTIME, &time);
	return (uint64_t)time.tv_sec * 1000000000 + (uint64_t)time.tv_nsec;
}

int quorate_socket_of(struct gateway *gateway)
{
	uv_os_fd_t socket = -1;
	uv_fileno((uv_handle_t *)CONTAINER_OF(gateway, struct conn, gateway)->transport.stream, &socket);
	return socket;
}

/* dqlite would otherwise run the requests that were sent behind this one, outside of the transaction that they were meant for. */
void quorate_hang_up(struct client *client)
{
	shutdown(quorate_socket_of(client->gateway), SHUT_RDWR);
	client->is_gone = true;
}
