/* Limits the time of a transaction that has the writes of several callers: see BEGINS_TURN in extensions.h. */
#include "requests/requests.h"

#include "src/protocol.h"

/* A statement is stopped only after it was seen running at so many ticks of the clock. One whose thread has merely not had a
 * processor is not slow. */
#define LEAST_TICKS 4

bool quorate_turn_admits(struct client *client, uint16_t extra)
{
	struct turn *turn = &client->turn;
	uint64_t now = quorate_now();
	if (extra == BEGINS_TURN) {
		turn->began = now;
	}
	bool is_in_turn = extra == BEGINS_TURN || extra == CONTINUES_TURN;
	if (is_in_turn || sqlite3_last_insert_rowid(client->db) == NO_ROW_ID) {
		sqlite3_set_last_insert_rowid(client->db, is_in_turn ? NO_ROW_ID : 0);
	}
	/* A callback that is stopped takes all others of its connection along. */
	turn->is_timed = is_in_turn && !client->callbacks.has_socket;
	turn->has_overrun = false;
	turn->ticks = 0;
	return !turn->is_timed || now - turn->began < TURN_TIME;
}

bool quorate_turn_is_over(struct client *client, uint64_t time)
{
	struct turn *turn = &client->turn;
	if (!turn->is_timed) {
		return false;
	}
	turn->ticks += time != turn->last_tick;
	turn->last_tick = time;
	turn->has_overrun = turn->ticks >= LEAST_TICKS && time - turn->began >= 2 * TURN_TIME;
	return turn->has_overrun;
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
