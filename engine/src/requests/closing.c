/* Ends a query, and closes a connection, on a thread if that has much to free or to roll back. engine/changes/closing.change calls
 * this. */
#include "chores.h"
#include "requests/requests.h"

#include <stdlib.h>

#include "src/db.h"

/* Returns the patches of a node whose client holds so much. */
static struct patches *patches_if_large(struct leader *leader)
{
	struct client *client = leader->client;
	return client != NULL && quorate_memory_held(client) > 2 * LARGE_WORK ? client->patches : NULL;
}

struct ending {
	struct chore chore;
	struct exec *query;
};

static void undo(sqlite3_stmt *statement)
{
	quorate_undo_write(statement);
	sqlite3_reset(statement);
}

static void end_query(struct chore *chore)
{
	undo(((struct ending *)chore)->query->stmt);
}

static void on_ended(struct chore *chore)
{
	leader_exec_resume(((struct ending *)chore)->query);
	free(chore);
}

void quorate_end_query(struct exec *query)
{
	struct patches *patches = patches_if_large(query->leader);
	struct ending *ending = patches == NULL ? NULL : malloc(sizeof *ending);
	if (ending == NULL) {
		undo(query->stmt);
		return leader_exec_resume(query);
	}
	*ending = (struct ending){ .chore = { .run = end_query, .done = on_ended }, .query = query };
	quorate_begin_chore(patches, &ending->chore);
}

struct closing {
	struct chore chore;
	sqlite3 *connection;
	struct stmt__registry statements;
	/* Another connection, which has the write lock in place of the first. It also keeps that from being the last one, whose end
	 * belongs on the loop. */
	struct leader heir;
};

static void close_connection(struct chore *chore)
{
	struct closing *closing = (struct closing *)chore;
	sqlite3_close_v2(closing->connection);
	stmt__registry_close(&closing->statements);
	quorate_trim_heap();
}

static void free_closing(struct leader *heir)
{
	free(CONTAINER_OF(heir, struct closing, heir));
}

static void on_closed(struct chore *chore)
{
	leader__close(&((struct closing *)chore)->heir, free_closing);
}

bool quorate_close_later(struct leader *leader)
{
	struct patches *patches = patches_if_large(leader);
	struct closing *closing = patches == NULL ? NULL : malloc(sizeof *closing);
	if (closing == NULL || quorate_open_client(&closing->heir, leader->db, leader->raft) != 0) {
		free(closing);
		return false;
	}
	struct gateway *gateway = leader->data;
	closing->chore = (struct chore){ .run = close_connection, .done = on_closed };
	closing->connection = leader->conn;
	closing->statements = gateway->stmts;
	stmt__registry_init(&gateway->stmts);
	quorate_bequeath_lock(leader, &closing->heir);
	quorate_begin_chore(patches, &closing->chore);
	return true;
}
