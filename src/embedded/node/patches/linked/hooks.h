/* What engine/changes makes dqlite call. The compiler reads this before each file of dqlite. */
#ifndef QUORATE_HOOKS_H
#define QUORATE_HOOKS_H

#include <stdbool.h>

struct buffer;
struct conn;
struct exec;
struct registry;
struct sqlite3;

/* prepare.c. Prepares the first statement of a request, and sets `is_prepared` and the status. Returns true if that happens later,
 * and calls `resume` on the loop then. */
bool quorate_prepare(struct exec *request, void (*resume)(struct exec *));
/* Reports whether what follows the statement that was prepared last, which may be NULL, has only blanks, comments and semicolons. */
bool quorate_is_blank(struct sqlite3 *connection, const char *tail);

/* requests.c. The first returns false unless it takes over the request whose header has arrived. The second frees most of a large
 * buffer, whose content is no longer needed. */
bool quorate_skip_large_request(struct conn *connection);
void quorate_shrink(struct buffer *buffer);

/* writes.c. Whether the statement on this thread may begin a write transaction. */
bool quorate_may_write(void);
/* Undoes a commit that dqlite has not replicated. */
void quorate_discard_commit(struct sqlite3 *connection);

/* databases.c. The last deletes each database that was not kept since the first, and returns a code of raft. */
void quorate_restore_begin(struct registry *registry);
void quorate_restore_keep(struct registry *registry, const char *name);
int quorate_restore_end(struct registry *registry);

#endif
