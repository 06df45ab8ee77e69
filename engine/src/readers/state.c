/* Tells a client that reads a replica by itself what it has to know of its connection: see WANTS_STATE in extensions.h. */
#include "node.h"
#include "readers/readers.h"
#include "requests/requests.h"

static bool wants_state(const struct gateway *gateway)
{
	return IN((uint32_t)gateway->client_id, WANTS_STATE, WANTS_FLOOR);
}

/* The first two databases are main and temp. */
static bool is_like_new(const struct client *client)
{
	return !client->has_own_state && sqlite3_db_name(client->db, 2) == NULL;
}

uint64_t quorate_snapshot_to_tell(struct client *client, const struct gateway *gateway)
{
	sqlite3 *db = client->db;
	if (!wants_state(gateway) || sqlite3_get_autocommit(db) || !is_like_new(client) || quorate_has_changes(db)) {
		return 0;
	}
	if (sqlite3_txn_state(db, "main") != SQLITE_TXN_WRITE) {
		return quorate_has_parked_snapshot(client) ? 0 : quorate_version_read(client->file);
	}
	/* Nobody else commits, so once those before it are applied, the writer has the last version. */
	return client->has_lock && quorate_may_answer(client) ? quorate_last_version(client->file) : 0;
}

bool quorate_has_new_state(struct client *client, const struct gateway *gateway)
{
	if (!wants_state(gateway)) {
		return false;
	}
	struct lease *lease = &client->patches->lease;
	uint64_t entry = lease->visible;
	if ((uint32_t)gateway->client_id == WANTS_FLOOR) {
		lease->awaited = entry;
	}
	sqlite3 *db = client->db;
	bool is_plain = is_like_new(client) && sqlite3_get_autocommit(db) && sqlite3_txn_state(db, NULL) == SQLITE_TXN_NONE;
	uint64_t before = client->told_state;
	client->told_state = entry << 1 | (is_plain ? STATE_IS_PLAIN : 0);
	return client->told_state != before;
}
