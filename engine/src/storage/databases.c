/* Which databases a node has: the names that it accepts, and those that a snapshot deletes. */
#include "limits/limits.h"
#include "node.h"
#include "requests/requests.h"
#include "storage/storage.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "src/db.h"
#include "src/protocol.h"
#include "src/raft/log.h"
#include "src/request.h"
#include "src/vfs.h"

/* SQLite opens no file whose journal has a name of more than 512 bytes in dqlite's VFS. */
#define LONGEST_NAME 504

EXPORTED void quorate_engine_withhold(struct patches *patches, bool is_withheld);

/* For any thread: see src/embedded/app/rivals.rs. */
void quorate_engine_withhold(struct patches *patches, bool is_withheld)
{
	patches->is_withheld = is_withheld;
}

/* Returns why no database can have this name, or NULL. */
static const char *fault_of(const char *name)
{
	if (name[0] == '\0' || strcmp(name, ":memory:") == 0) {
		return "SQLite takes an empty name and :memory: for a database that is not stored: choose another name";
	}
	if (strnlen(name, LONGEST_NAME + 1) > LONGEST_NAME) {
		return "the name of a database has at most 240 bytes: choose another name";
	}
	if (sqlite3_strglob("*-wal", name) == 0 || sqlite3_strglob("*-journal", name) == 0) {
		return "a name that ends in -wal or -journal is reserved for the files of another database: choose another name";
	}
	return NULL;
}

static bool is_uri(const char *name)
{
	return strncmp(name, "file:", 5) == 0;
}

/* Fills and returns `file` with the path of a URI (https://sqlite.org/uri.html). */
static const char *file_of(const char *uri, char file[LONGEST_NAME + 1])
{
	const char *rest = uri + strlen("file:");
	rest = strncmp(rest, "//", 2) == 0 ? strchrnul(rest + 2, '/') : rest;
	size_t length = 0;
	while (length < LONGEST_NAME && strchr("?#", *rest) == NULL) {
		bool is_escape = rest[0] == '%' && isxdigit((unsigned char)rest[1]) && isxdigit((unsigned char)rest[2]);
		file[length++] = is_escape ? (char)strtol((char[]){ rest[1], rest[2], '\0' }, NULL, 16) : *rest;
		rest += is_escape ? 3 : 1;
	}
	file[length] = '\0';
	return file;
}

/* Returns the first database whose name is a URI of this file, or NULL. */
static struct db *find_uri(struct registry *registry, const char *file)
{
	queue *item;
	QUEUE_FOREACH(item, &registry->dbs)
	{
		struct db *db = QUEUE_DATA(item, struct db, queue);
		char own[LONGEST_NAME + 1];
		if (is_uri(db->filename) && strcmp(file_of(db->filename, own), file) == 0) {
			return db;
		}
	}
	return NULL;
}

/* The log has the writes of `x` and of `file:x` as those of one file, so they stay one database. Its writers need one queue. */
struct db *quorate_database_of_file(struct registry *registry, struct db *db)
{
	char file[LONGEST_NAME + 1];
	if (!is_uri(db->filename)) {
		return db;
	}
	struct db *plain = is_uri(file_of(db->filename, file)) ? NULL : registry__get(registry, file);
	return plain != NULL ? plain : find_uri(registry, file);
}

/* Returns why no database of this name can be added, or NULL. */
static const char *fault_of_new(struct gateway *gateway, const char *name)
{
	struct registry *registry = gateway->registry;
	/* A backup of all databases opens one of its own, which stays empty. */
	if (CONTAINER_OF(gateway, struct conn, gateway)->origin.role == ROLE_READ) {
		return "there is no such database, and the role of this certificate may not create one";
	}
	if (is_uri(name)) {
		return "SQLite takes a name that begins with file: for a URI: choose another name";
	}
	if (find_uri(registry, name) != NULL) {
		return "a database whose name begins with file: is stored under this name: open that one, or choose another name";
	}
	/* Each database keeps a descriptor, and raft cannot write its log without some. */
	if (registry->size >= quorate_most_descriptors((registry->size / 3 + 1) * 4) / 4 * 3) {
		return "the node has as many databases as its limit of open files allows: delete some, or raise that limit";
	}
	return quorate_fault_of_name(name);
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
	if (gateway->raft->patches->is_withheld && IN(call->type, DQLITE_REQUEST_OPEN, DQLITE_REQUEST_ADD)) {
		quorate_answer_failure(call, call->type == DQLITE_REQUEST_OPEN ? CONNECT_AGAIN : SQLITE_BUSY,
				       "the node is still looking for another cluster on its list: try again");
		return true;
	}
	if (call->type != DQLITE_REQUEST_OPEN || gateway->raft->state != RAFT_LEADER || request_open__decode(&cursor, &open) != 0) {
		return false;
	}
	const char *fault = fault_of(open.filename);
	/* Earlier releases have made databases that a new one could not be, which stay. */
	if (fault == NULL && registry__get(gateway->registry, open.filename) == NULL &&
	    (fault = fault_of_new(gateway, open.filename)) != NULL && !knows_all_databases(gateway->raft)) {
		quorate_answer_failure(call, CONNECT_AGAIN, "the leader has yet to apply its log, which may have this database: connect again");
		return true;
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
