/* Gives each statement the schema of the data that it would read.
 *
 * SQLite notices another connection's change of the schema only when a statement reads a table, or misses a name. Until then it refuses
 * valid statements, and answers some pragmas and views by the old one. A client that reads locally may never run such a statement here. */
#include "requests/requests.h"

void quorate_follow_schema(sqlite3 *db)
{
	struct client *client = quorate_running;
	/* A local reader follows it by itself, and no statement of the loop or of a client of pages needs a schema. */
	if (client == NULL || client->db != db || client->replica != NULL || client->has_pages || quorate_is_on_loop(client)) {
		return;
	}
	uint64_t stamp = quorate_drop_old_schema(db);
	if (stamp == client->schema_stamp) {
		return;
	}
	client->schema_stamp = stamp;
	for (sqlite3_stmt *statement = NULL; (statement = sqlite3_next_stmt(db, statement)) != NULL;) {
		if (quorate_trusts_schema(statement)) {
			quorate_expire(statement);
		}
	}
}
