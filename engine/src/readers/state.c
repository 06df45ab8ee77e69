/* Tells a client that reads a replica by itself what it has to know of its connection: see WANTS_STATE in extensions.h. */
#include "node.h"
#include "readers/readers.h"
#include "requests/requests.h"

#include <string.h>

bool quorate_has_new_state(struct client *client, const struct gateway *gateway)
{
	uint32_t wish = (uint32_t)gateway->client_id;
	if (wish != WANTS_STATE && wish != WANTS_FLOOR) {
		return false;
	}
	struct lease *lease = &client->patches->lease;
	uint64_t entry = lease->visible;
	if (wish == WANTS_FLOOR) {
		lease->awaited = entry;
	}
	sqlite3 *db = client->db;
	/* The first two databases are main and temp. */
	bool is_plain = !client->has_own_state && sqlite3_get_autocommit(db) && sqlite3_txn_state(db, NULL) == SQLITE_TXN_NONE &&
			sqlite3_db_name(db, 2) == NULL;
	uint64_t before = client->told_state;
	client->told_state = entry << 1 | (is_plain ? STATE_IS_PLAIN : 0);
	return client->told_state != before;
}

bool quorate_add_state(struct conn *connection, uv_buf_t *answer)
{
	struct client *client = quorate_client_of(&connection->gateway);
	struct message *header = &connection->response;
	if (client == NULL || !quorate_has_new_state(client, &connection->gateway)) {
		return true;
	}
	if (buffer__advance(&connection->write, sizeof client->told_state) == NULL) {
		return false;
	}
	char *place = connection->write.data;
	memmove(place + sizeof *header + sizeof client->told_state, place + sizeof *header, answer->len - sizeof *header);
	*answer = (uv_buf_t){ .base = place, .len = connection->write.offset };
	header->words++;
	header->extra |= HAS_STATE;
	message__encode(header, &place);
	uint64__encode(&client->told_state, &place);
	return true;
}
