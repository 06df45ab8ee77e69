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
 * after it was seen running at so many ticks of the clock. */
#define LEAST_TICKS 3
/* The socket is looked at after each of so many messages of rows, and later after one of so many. */
#define PARTS_PER_LOOK 16
/* Each time this many bytes wait in the socket, the next look is a millisecond later. */
#define BYTES_PER_MILLISECOND (128 << 10)

/* A pipeline leaves requests in the socket that it has served, so a PARK with a statement behind it was meant for an earlier one. */
static void read_wishes(struct client *client, struct cursor requests)
{
	struct message header;
	while (!client->shared.is_asked_to_stop && message__decode(&requests, &header) == 0) {
		if (header.type == DQLITE_REQUEST_INTERRUPT) {
			client->shared.is_asked_to_stop = true;
		}
		client->request.parks = header.type == REQUEST_PARK || (client->request.parks && header.type == REQUEST_DROP_ROWS);
		size_t size = header.words <= requests.cap / 8 ? (size_t)header.words * 8 : requests.cap;
		requests.p += size;
		requests.cap -= size;
	}
}

static bool look(struct client *client, uint64_t time)
{
	int socket = quorate_socket_of(client->gateway), size = 0;
	char *requests = client->shared.is_asked_to_stop || ioctl(socket, FIONREAD, &size) != 0 || size <= 0 ? NULL : malloc((size_t)size);
	client->request.parks = false;
	if (requests != NULL) {
		ssize_t count = recv(socket, requests, (size_t)size, MSG_PEEK | MSG_DONTWAIT);
		read_wishes(client, (struct cursor){ requests, count > 0 ? (size_t)count : 0 });
		free(requests);
	}
	client->next_peek = time + 1 + (uint64_t)size / BYTES_PER_MILLISECOND;
	return client->shared.is_asked_to_stop;
}

static bool is_asked(struct client *client, uint64_t time)
{
	return client->shared.is_asked_to_stop || (time >= client->next_peek && look(client, time));
}

static bool strike(struct client *client, bool stops)
{
	if (stops) {
		quorate_fail(client, STOP, STATEMENT_STOPPED, sqlite3_errstr(SQLITE_INTERRUPT));
	}
	return stops;
}

bool quorate_stops_at_start(struct client *client, sqlite3_stmt *statement)
{
	client->request.stop_ticks.count = client->request.parts = 0;
	client->request.parks = client->parking.has_paused = false;
	/* A COMMIT or a ROLLBACK is stopped only together with a statement before it. */
	bool rules_transaction = sqlite3_stmt_readonly(statement) && sqlite3_column_count(statement) == 0;
	return strike(client, rules_transaction ? client->shared.is_asked_to_stop : is_asked(client, quorate_now()));
}

bool quorate_look_after_rows(struct client *client)
{
	bool is_due = ++client->request.parts <= PARTS_PER_LOOK || client->request.parts % PARTS_PER_LOOK == 0;
	return client->parking.has_paused || (is_due && !look(client, quorate_now()) && client->request.parks);
}

bool quorate_stops_if_asked(struct client *client)
{
	return strike(client, client->shared.is_asked_to_stop);
}

bool quorate_stops_amid(struct client *client, uint64_t time)
{
	/* The INTERRUPT is not meant for a result that is being finished, which pauses instead. */
	if (!client->is_native || client->replica != NULL || !is_asked(client, time) || client->parking.is_finishing) {
		return false;
	}
	return strike(client, quorate_count_tick(&client->request.stop_ticks, time) >= LEAST_TICKS || client->request.error.kind == STOP);
}
