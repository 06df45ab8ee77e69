/* Stops the requests of a native connection that have an INTERRUPT behind them: see PROTOCOL.md.
 *
 * dqlite reads no request while it works on one. So the thread of a statement peeks at the socket, which then always begins with a
 * request. The INTERRUPT stays there until its turn, and everything before it is stopped. A PARK is found in the same way. */
#include "requests/requests.h"

#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include "src/protocol.h"

/* SQLite rolls back the transaction of a write that is interrupted, so a statement that is about to end is left to do so. It is stopped
 * after it was seen running at so many ticks of the clock. One whose thread has merely not had a processor is not slow. */
#define LEAST_TICKS 3
/* The socket is looked at after each of so many messages of rows, and later after one of so many. */
#define PARTS_PER_LOOK 16
/* Each time this many bytes wait in the socket, the next look is a millisecond later. */
#define BYTES_PER_MILLISECOND (128 << 10)

/* A pipeline leaves requests in the socket that it has served, so a PARK with a statement behind it was meant for an earlier one. */
static void read_wishes(struct stop *stop, struct cursor requests)
{
	struct message header;
	while (!stop->is_asked && message__decode(&requests, &header) == 0) {
		if (header.type == DQLITE_REQUEST_INTERRUPT) {
			stop->is_asked = true;
		}
		stop->parks = header.type == REQUEST_PARK || (stop->parks && header.type == REQUEST_DROP_ROWS);
		size_t size = header.words <= requests.cap / 8 ? (size_t)header.words * 8 : requests.cap;
		requests.p += size;
		requests.cap -= size;
	}
}

static bool look(struct client *client, uint64_t time)
{
	struct stop *stop = &client->stop;
	int socket = quorate_socket_of(client->gateway), size = 0;
	char *requests = stop->is_asked || ioctl(socket, FIONREAD, &size) != 0 || size <= 0 ? NULL : malloc((size_t)size);
	stop->parks = false;
	if (requests != NULL) {
		ssize_t count = recv(socket, requests, (size_t)size, MSG_PEEK | MSG_DONTWAIT);
		read_wishes(stop, (struct cursor){ requests, count > 0 ? (size_t)count : 0 });
		free(requests);
	}
	stop->next_look = time + 1 + (uint64_t)size / BYTES_PER_MILLISECOND;
	return stop->is_asked;
}

static bool is_asked(struct client *client, uint64_t time)
{
	return client->stop.is_asked || (time >= client->stop.next_look && look(client, time));
}

/* Such a request waits for neither the lock nor a thread. Nor is it prepared, which is when many pragmas take effect. */
bool quorate_stops_on_arrival(const struct client *client, const struct request_call *call)
{
	bool stops = client->stop.is_asked &&
		     IN(call->type, DQLITE_REQUEST_EXEC, DQLITE_REQUEST_QUERY, DQLITE_REQUEST_EXEC_SQL, DQLITE_REQUEST_QUERY_SQL);
	if (stops) {
		quorate_answer_failure(call, STATEMENT_STOPPED, sqlite3_errstr(SQLITE_INTERRUPT));
	}
	return stops;
}

bool quorate_stops_at_start(struct client *client, sqlite3_stmt *statement)
{
	struct stop *stop = &client->stop;
	stop->ticks = stop->parts = 0;
	stop->parks = client->parking.has_paused = false;
	/* A COMMIT or a ROLLBACK is stopped only together with a statement before it. */
	bool rules_transaction = sqlite3_stmt_readonly(statement) && sqlite3_column_count(statement) == 0;
	return stop->has_struck = rules_transaction ? stop->is_asked : is_asked(client, quorate_now());
}

bool quorate_look_after_rows(struct client *client)
{
	struct stop *stop = &client->stop;
	bool is_due = ++stop->parts <= PARTS_PER_LOOK || stop->parts % PARTS_PER_LOOK == 0;
	return client->parking.has_paused || (is_due && !look(client, quorate_now()) && stop->parks);
}

bool quorate_stops_between_rows(struct client *client)
{
	return client->stop.has_struck = client->stop.is_asked;
}

bool quorate_stops_amid(struct client *client, uint64_t time)
{
	struct stop *stop = &client->stop;
	/* The INTERRUPT is not meant for a result that is being finished, which pauses instead. */
	if (!client->is_native || client->replica != NULL || !is_asked(client, time) || client->parking.is_finishing) {
		return false;
	}
	stop->ticks += time != stop->last_tick;
	stop->last_tick = time;
	stop->has_struck |= stop->ticks >= LEAST_TICKS;
	return stop->has_struck;
}
