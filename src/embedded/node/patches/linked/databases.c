/* Which databases a node has: the names that it accepts, and those that a snapshot deletes. */
#include "patches.h"

#include <stdlib.h>
#include <string.h>

#include "src/db.h"
#include "src/protocol.h"
#include "src/raft/log.h"
#include "src/request.h"
#include "src/vfs.h"

/* SQLite opens no file whose journal has a name of more than 512 bytes in dqlite's VFS. */
#define LONGEST_NAME 504

/* Returns why no database can have this name, or NULL. */
static const char *fault_of(const char *name)
{
	if (name[0] == '\0' || strcmp(name, ":memory:") == 0) {
		return "SQLite takes an empty name and :memory: for a database that is not stored: choose another name";
	}
	if (sqlite3_strglob("*-wal", name) == 0 || sqlite3_strglob("*-journal", name) == 0) {
		return "a name that ends in -wal or -journal is that of a file of another database: choose another name";
	}
	return strlen(name) > LONGEST_NAME ? "the name of a database has at most 504 bytes: choose another name" : NULL;
}

/* A leader that has just been elected may not have applied the entry that has made a database. */
static bool knows_all_databases(struct raft *raft)
{
	return raft->last_applied == logLastIndex(raft->log) || logTermOf(raft->log, raft->last_applied) == raft->current_term;
}

bool quorate_databases_refuse(const struct request_call *call)
{
	struct gateway *gateway = call->gateway;
	struct cursor cursor = call->request->cursor;
	struct request_open open;
	if (call->type != DQLITE_REQUEST_OPEN || gateway->raft->state != RAFT_LEADER || request_open__decode(&cursor, &open) != 0) {
		return false;
	}
	const char *fault = fault_of(open.filename);
	/* Earlier releases have made databases of such names, which stay. */
	if (fault == NULL && strncmp(open.filename, "file:", 5) == 0 && registry__get(gateway->registry, open.filename) == NULL) {
		if (!knows_all_databases(gateway->raft)) {
			quorate_answer_failure(call, SQLITE_IOERR_NOT_LEADER, "not leader");
			return true;
		}
		fault = "SQLite takes a name that begins with file: for a URI: choose another name";
	}
	if (fault != NULL) {
		quorate_answer_failure(call, SQLITE_CANTOPEN, fault);
	}
	return fault != NULL;
}

void quorate_restore_begin(struct registry *registry)
{
	queue *item;
	QUEUE_FOREACH(item, &registry->dbs)
	{
		QUEUE_DATA(item, struct db, queue)->is_in_snapshot = false;
	}
}

void quorate_restore_keep(struct registry *registry, const char *name)
{
	/* A database that waits for its deletion is gone as soon as it is restored. */
	struct db *db = registry__get(registry, name);
	if (db != NULL) {
		db->is_in_snapshot = true;
	}
}

/* Gives a database the one page that `PRAGMA delete_database` leaves: no tables, and a size of 0 in the header. dqlite removes it when its
 * last connection closes, which may free `db`. The offsets are those of SQLite's file format. */
static int delete(struct db *db)
{
	size_t size = db->config->vfs.page_size;
	uint8_t *page = calloc(1, size);
	sqlite3 *connection = NULL;
	int code = page == NULL ? SQLITE_NOMEM : db__open(db, &connection);
	if (code == SQLITE_OK) {
		/* The page size, WAL mode for both versions, no reserved bytes, and the fixed fractions. */
		const uint8_t layout[] = { (uint8_t)(size >> 8), (uint8_t)(size >> 16), 2, 2, 0, 64, 32, 32 };
		memcpy(page, "SQLite format 3", 16);
		memcpy(page + 16, layout, sizeof layout);
		/* The schema is an empty leaf, whose content begins at the end of the page. */
		page[100] = 0x0d;
		page[105] = (uint8_t)(size >> 8);
		void *pages[] = { page };
		code = VfsRestore(connection, &(struct vfsSnapshot){ .pages = pages, .page_count = 1, .page_size = size });
	}
	sqlite3_close(connection);
	free(page);
	return code;
}

int quorate_restore_end(struct registry *registry)
{
	for (queue *item = queue_head(&registry->dbs); item != &registry->dbs;) {
		struct db *db = QUEUE_DATA(item, struct db, queue);
		item = item->next;
		int code = db->is_in_snapshot ? SQLITE_OK : delete(db);
		if (code != SQLITE_OK) {
			return code == SQLITE_BUSY ? RAFT_BUSY : code == SQLITE_NOMEM ? RAFT_NOMEM : RAFT_ERROR;
		}
	}
	return RAFT_OK;
}
