/* Gives each node that dqlite's tests create our state, as the library does. Without it, they would not run engine/src/requests. */
#include "node.h"

struct patches *quorate_engine_attach(dqlite_node *node, const char *version, bool has_exact_values);
void quorate_engine_detach(struct patches *patches);
WRAPPED(dqlite_node_create);
WRAPPED(dqlite_node_destroy);
WRAPPED(sqlite3_wal_checkpoint_v2);

int __wrap_dqlite_node_create(dqlite_node_id id, const char *address, const char *directory, dqlite_node **node)
{
	int code = __real_dqlite_node_create(id, address, directory, node);
	return code == 0 && quorate_engine_attach(*node, "", false) == NULL ? DQLITE_NOMEM : code;
}

void __wrap_dqlite_node_destroy(dqlite_node *node)
{
	if (node->initialized && node->raft.patches != NULL) {
		quorate_engine_detach(node->raft.patches);
	}
	__real_dqlite_node_destroy(node);
}

/* The tests of the VFS ask SQLite for their checkpoints, which engine/changes/checkpoints.change refuses. So they judge ours. */
int __wrap_sqlite3_wal_checkpoint_v2(sqlite3 *db, const char *schema, int mode, int *size, int *copied)
{
	(void)schema, (void)mode;
	*size = *copied = 0;
	/* SQLite refuses this before it asks the VFS. */
	return sqlite3_txn_state(db, NULL) == SQLITE_TXN_NONE ? VfsCheckpoint(db) : SQLITE_LOCKED;
}
