/* The results that stay open on a connection while it runs other statements: see PROTOCOL.md. */
#ifndef QUORATE_PARKED_H
#define QUORATE_PARKED_H

#include "common.h"

#define MOST_TABLES 32
#define REMEMBERED_WRITES 16

/* Hashes of names. With a count above MOST_TABLES, it stands for all tables. */
struct tables {
	uint64_t names[MOST_TABLES];
	unsigned count;
};

/* A message of rows without its last word. */
struct part {
	struct part *next;
	size_t size;
	char bytes[];
};

/* The rest of a result: its parts, and then the rows of its statement. */
struct parked {
	uint64_t id;
	struct part *first, *last;
	/* NULL once it has ended, with SQLITE_DONE or an error. */
	sqlite3_stmt *statement;
	int code;
	char message[256];
	/* Its parameters point into this. */
	struct buffer request;
	struct tables reads;
	/* Whether it has begun in the open transaction, after that has taken the write lock. */
	bool may_see_writes;
	/* It waits for a thread that frees it. */
	bool is_dropped;
	struct parked *next;
};

/* What a connection knows of its parked results. */
struct parking {
	struct parked *first;
	uint64_t last_id;
	/* Of all requests, and of all parts. */
	size_t request_bytes, part_bytes;
	/* The entry of the database's last commit as the loop has last told it, and as it was before the connection took its snapshot. */
	raft_index latest, seen;
	/* The last entry of any database at that look of the loop. */
	raft_index visible;
	/* Whether the statement has made way before it asks for the write lock, and whether it is to begin again for that. */
	bool has_made_way, restarts;
	/* Whether a commit has failed whose pages the snapshot has. */
	bool is_spoiled;
	/* Hashes of writes for which all that they disturb is spooled. */
	uint64_t harmless[REMEMBERED_WRITES];
	/* While a text is prepared only to learn what it does. */
	struct survey *survey;
};

/* parked.c. The loop calls the first for each request. It reports whether it has dealt with it, and otherwise may have made it another
 * one. The second does that on the thread of a pipeline, for a request that has no answer. */
bool quorate_parked_handle(struct client *client, struct request_call *call);
bool quorate_parked_take(struct client *client, struct handle *request);
/* Like the first, for a connection whose database has been closed. */
bool quorate_parked_handle_closed(const struct request_call *call);
/* For a query that has made a message of rows, and has more. Returns SQLITE_DONE if it has parked the rest, or else SQLITE_ROW. */
int quorate_park(struct client *client, struct exec *exec);
/* Makes the next message for a RESUME. Returns SQLITE_ROW, SQLITE_DONE or an error. */
int quorate_resume_rows(struct client *client, struct exec *exec);
/* Reads the rest of a statement into parts, as far as these may grow. Returns false if the current request has to stop. */
bool quorate_spool(struct client *client, struct parked *result);
/* Has a result whose parts may not grow fail after these. */
void quorate_cut_short(struct client *client, struct parked *result);
void quorate_free_dropped(struct client *client);
void quorate_parking_end(struct client *client);

/* conflicts.c. The first prepares a query again, and notes the tables that it reads. The second is the authorizer meanwhile. */
sqlite3_stmt *quorate_copy_query(struct client *client, sqlite3_stmt *query, struct tables *reads);
int quorate_survey(struct survey *survey, int action, const char *first);
/* engine/changes/parked-results.change. SQLite calls this for each table of a query that it prepares. */
void quorate_note_table(const char *name, bool may_read_others);
/* These spool the results that a statement would disturb or that would disturb it, those that have a snapshot, and all. They return
 * false if the current request has to stop. */
bool quorate_make_way(struct client *client, sqlite3_stmt *statement);
bool quorate_give_up_snapshot(struct client *client);
bool quorate_spool_all(struct client *client);
void quorate_restart_without_snapshot(struct client *client);
/* Reports whether the connection has a snapshot only for parked results. */
bool quorate_has_parked_snapshot(const struct client *client);
/* Reports whether the loop has to judge the age of that snapshot before the next statement. */
bool quorate_may_have_missed_commit(const struct client *client);
/* For the loop, when an entry has been applied whose last commit is that of this connection. */
void quorate_note_own_commit(struct client *client);

#endif
