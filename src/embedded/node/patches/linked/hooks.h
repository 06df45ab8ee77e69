/* What engine/changes makes dqlite call. The compiler reads this before each file of dqlite. */
#ifndef QUORATE_HOOKS_H
#define QUORATE_HOOKS_H

#include <stdbool.h>

struct exec;
struct registry;
struct sqlite3;

/* prepare.c. Prepares the first statement of a request, and sets `is_prepared` and the status. Returns true if that happens later,
 * and calls `resume` on the loop then. */
bool quorate_prepare(struct exec *request, void (*resume)(struct exec *));
/* Reports whether SQL, which may be NULL, has only blanks, comments and semicolons. */
bool quorate_is_blank(const char *sql);

/* writes.c. Whether the statement on this thread may begin a write transaction. */
bool quorate_may_write(void);
/* Undoes a commit that dqlite has not replicated. */
void quorate_discard_commit(struct sqlite3 *connection);

/* databases.c. The last deletes each database that was not kept since the first, and returns a code of raft. */
void quorate_restore_begin(struct registry *registry);
void quorate_restore_keep(struct registry *registry, const char *name);
int quorate_restore_end(struct registry *registry);

#endif
