#ifndef QUORATE_LOADABLE_H
#define QUORATE_LOADABLE_H

#include <sqlite3.h>
#include <stdbool.h>
#include <stddef.h>

typedef int (*entry_point)(sqlite3 *db, char **message, const sqlite3_api_routines *routines);

/* A loadable extension of SQLite, as in src/embedded/node/loadable.rs. Its code and its texts stay until the process ends. */
struct loadable {
	entry_point entry;
	/* The name of that function, that of the file without its folder and its suffix, and the file's SHA-256 in hexadecimal. */
	const char *symbol, *name, *digest;
};

struct loadables {
	struct loadable *all;
	size_t count;
};

struct client;
struct patches;

/* Gives a new connection the extensions of its node. Logs why it cannot. It replaces the connection's authorizer. */
bool quorate_loadables_begin(struct patches *patches, struct client *client, sqlite3 *db);
/* For the authorizer. Reports whether an extension would begin or end a transaction, and says why it may not. */
bool quorate_refuses_nested_control(struct client *client, int action, const char *verb, const char *savepoint);

#endif
