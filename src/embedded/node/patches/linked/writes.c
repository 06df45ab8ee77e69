/* Keeps SQLite from writing what dqlite would not replicate. Either case would keep the lock for ever, or abort the node. */
#include "patches.h"

#include "src/vfs.h"

bool quorate_may_write(void)
{
	struct client *client = quorate_running;
	if (client == NULL || client->statement == NULL || !sqlite3_stmt_readonly(client->statement)) {
		return true;
	}
	quorate_refuse(client, "this statement writes, as `optimize` does, although SQLite takes it for a query: run it after BEGIN IMMEDIATE");
	return false;
}

/* SQLite commits some statements that fail or are reset: one with OR FAIL, and one whose rows nobody has asked for. */
void quorate_discard_commit(sqlite3 *connection)
{
	struct vfsTransaction commit = { 0 };
	if (VfsPoll(connection, &commit) != SQLITE_OK || commit.n_pages == 0) {
		return;
	}
	for (uint32_t i = 0; i < commit.n_pages; i++) {
		sqlite3_free(commit.pages[i]);
	}
	sqlite3_free(commit.pages);
	sqlite3_free(commit.page_numbers);
	VfsAbort(connection);
}
