/* Corrects which statements dqlite refuses. */
#include "patches.h"

#include <string.h>

typedef int (*authorizer)(void *, int, const char *, const char *, const char *, const char *);

WRAPPED(sqlite3_set_authorizer);

/* dqlite gives all its connections the same function, without an argument. */
static _Atomic(authorizer) of_dqlite;

int __wrap_sqlite3_set_authorizer(sqlite3 *db, authorizer function, void *argument)
{
	atomic_store_explicit(&of_dqlite, function, memory_order_relaxed);
	return __real_sqlite3_set_authorizer(db, function, argument);
}

/* Reports whether a pragma that dqlite refuses changes nothing that it depends on. */
static bool is_harmless(const char *name, const char *value, const char *schema)
{
	/* This has an effect only with a shared cache. */
	if (sqlite3_stricmp(name, "read_uncommitted") == 0) {
		return true;
	}
	if (value == NULL) {
		return sqlite3_stricmp(name, "locking_mode") == 0 || sqlite3_stricmp(name, "busy_timeout") == 0;
	}
	/* Other databases than the main one are in memory. */
	return sqlite3_stricmp(name, "synchronous") == 0 && schema != NULL && sqlite3_stricmp(schema, "main") != 0;
}

static int authorize(void *argument, int action, const char *first, const char *second, const char *schema,
		     const char *trigger)
{
	if (action == SQLITE_ATTACH) {
		/* A name that is not a literal is NULL. dqlite allows that, and so any database of the node and any file. */
		bool is_new = first != NULL && (first[0] == '\0' || !strcmp(first, ":memory:") || !strcmp(first, "file::memory:"));
		return is_new ? SQLITE_OK : SQLITE_DENY;
	}
	if (action == SQLITE_PRAGMA && is_harmless(first, second, schema)) {
		return SQLITE_OK;
	}
	return atomic_load_explicit(&of_dqlite, memory_order_relaxed)(argument, action, first, second, schema, trigger);
}

void quorate_set_authorizer(sqlite3 *db)
{
	__real_sqlite3_set_authorizer(db, authorize, NULL);
}
