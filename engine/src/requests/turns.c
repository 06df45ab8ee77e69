/* Limits the time of a transaction that has the writes of several callers: see BEGINS_TURN in extensions.h. */
#include "requests/requests.h"

#include "src/protocol.h"

/* A statement is stopped only after it was seen running at so many ticks of the clock. */
#define LEAST_TICKS 4

bool quorate_turn_admits(struct client *client, uint16_t extra)
{
	uint64_t now = quorate_now();
	if (extra == BEGINS_TURN) {
		client->turn_began = now;
	}
	bool is_in_turn = extra == BEGINS_TURN || extra == CONTINUES_TURN;
	if (is_in_turn || sqlite3_last_insert_rowid(client->db) == NO_ROW_ID) {
		sqlite3_set_last_insert_rowid(client->db, is_in_turn ? NO_ROW_ID : 0);
	}
	client->request.is_timed = is_in_turn;
	bool is_over = client->request.is_timed && now - client->turn_began >= TURN_TIME;
	if (is_over) {
		quorate_fail(client, FAILURE, SQLITE_BUSY, "the turn is over");
	}
	return !is_over;
}

bool quorate_turn_is_over(struct client *client, uint64_t time)
{
	struct request *request = &client->request;
	bool is_over = request->is_timed && quorate_count_tick(&request->turn_ticks, time) >= LEAST_TICKS &&
		       time - client->turn_began >= 2 * TURN_TIME;
	if (is_over) {
		quorate_fail(client, STOP, TURN_OVERRUN, sqlite3_errstr(SQLITE_INTERRUPT));
	}
	return is_over;
}

void quorate_announce_turns(struct conn *connection, uv_buf_t *answer)
{
	struct message *header = &connection->response;
	if (header->type == DQLITE_RESPONSE_WELCOME && connection->request.extra == BEGINS_TURN) {
		char *place = answer->base;
		header->extra |= HAS_TURNS;
		message__encode(header, &place);
	}
}
