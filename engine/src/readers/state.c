/* Tells a client that reads a replica by itself what it has to know of its connection: see WANTS_STATE in extensions.h. */
#include "node.h"
#include "readers/readers.h"
#include "requests/requests.h"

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
