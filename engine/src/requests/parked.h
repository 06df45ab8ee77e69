/* The results that stay open on a connection while it runs other statements: see RESULTS.md. */
#ifndef QUORATE_PARKED_H
#define QUORATE_PARKED_H

#include "common.h"
#include "requests/spool.h"

#define MOST_TREES 128
#define REMEMBERED_TEXTS 64

/* Tables and indexes. With a count above MOST_TREES, it stands for all. */
struct trees {
	struct tree {
		const void *database;
		unsigned root;
	} all[MOST_TREES];
	unsigned count;
};

/* What the rows of a query depend on. */
struct sources {
	struct trees trees;
	bool has_database;
	/* It reads a table of FTS or R*Tree, whose module runs statements of its own. */
	bool has_module;
	/* It lists tables, columns or the like through a pragma. */
	bool lists_schema;
	/* Its trees do not tell which writes it would see. */
	bool is_opaque;
	/* The open transaction has changed one of them, or the schema. */
	bool is_uncommitted;
	/* At most so many of the savepoints are older than that change. */
	unsigned savepoints;
	int encoding;
	bool is_recursive;
};

/* The most that a statement may do. Each is harmless to fewer results than the one before. */
enum effect { READS, KEEPS_WRITES, UNDOES, WRITES_ROWS, DEFINES, DISTURBS_MODULES, CHANGES_DATABASE, CHANGES_ANYTHING };

/* The rest of a result: its spool, and then the rows of its statement. */
struct parked {
	uint64_t id;
	/* Messages of rows without their last word, and the bytes that they count as. */
	struct spool spool;
	uint64_t spooled;
	/* NULL once it has ended, with SQLITE_DONE or an error. */
	sqlite3_stmt *statement;
	int code;
	char message[256];
	/* Its parameters point into this. */
	struct buffer request;
	struct sources sources;
	/* What last_insert_rowid() and changes() give in its rows. */
	sqlite3_int64 row_id, changes;
	/* SQLite has rolled back what it reads, after an error that no statement announces. */
	bool is_undone;
	/* It waits for a thread that frees it. */
	bool is_dropped;
	struct parked *next;
};

/* What a connection knows of its parked results. */
struct parking {
	struct parked *first;
	uint64_t last_id;
	/* Of all requests. */
	size_t request_bytes;
	struct spools spools;
	/* The statement that is making a message, whether it has paused in place of a row, and the rows of that message. */
	sqlite3_stmt *encoded;
	bool has_paused;
	unsigned rows;
	/* The result whose statement is running, or NULL. */
	const struct parked *stepped;
	/* Whether a result is being finished for the sake of the current request, and whether amid its statement, which allows no pause. */
	bool is_finishing, is_amid;
	/* That of a pragma which the authorizer has refused because of open statements. */
	enum effect deferred;
	/* The entry of the database's last commit as the loop has last told it, and as it was before the connection took its snapshot. */
	raft_index latest, seen;
	/* The last entry of any database at that look of the loop. */
	raft_index visible;
	/* Whether a commit has failed whose pages the snapshot has. */
	bool is_spoiled;
	/* Hashes of texts that are harmless to all open statements. */
	uint64_t harmless[REMEMBERED_TEXTS];
	/* While a text is prepared only to learn what it does. */
	struct survey *survey;
};

/* parked.c. The loop calls the first for each request. It reports whether it has dealt with it, and otherwise may have made it another
 * one. The second does that on the thread of a pipeline, for a request that has no answer. */
bool quorate_parked_handle(struct client *client, struct request_call *call);
bool quorate_parked_take(struct client *client, struct handle *request);
/* Like the first, for a connection whose database has been closed. */
bool quorate_parked_handle_closed(const struct request_call *call);
/* For a query that has made a message of rows, and has more. Returns SQLITE_DONE if it has parked the rest, or else what a step does. */
int quorate_park(struct client *client, struct exec *exec);
/* Makes the next message for a RESUME. Returns SQLITE_ROW, SQLITE_DONE or an error. */
int quorate_resume_rows(struct client *client, struct exec *exec);

/* results.c. Puts the next message into the buffer, and reports whether there is one. */
bool quorate_next_message(struct client *client, struct parked *result, struct buffer *buffer);
/* Finalizes the statement. The code and the message follow the rows of the spool. */
void quorate_end_result(struct client *client, struct parked *result, int code, const char *message);
void quorate_free_result(struct client *client, struct parked *result);
/* Runs a statement to its end, into its spool. Returns false if the current request has to fail. The result loses nothing by that. */
bool quorate_finish_result(struct client *client, struct parked *result);
/* The same from within a step of a write, for which no stop counts meanwhile. */
void quorate_finish_amid(struct client *client, struct parked *result);
void quorate_free_dropped(struct client *client);
void quorate_parking_end(struct client *client);

/* engine/changes/parked-results.change adds these to SQLite. The first lists what a program and its triggers open to read, or to write.
 * SQLite itself clears an interrupt only when no statement is open. */
void quorate_list_trees(sqlite3_stmt *statement, bool written, struct trees *trees);
bool quorate_uses_database(sqlite3_stmt *statement);
bool quorate_has_changed_schema(sqlite3 *db);
void quorate_clear_interrupt(sqlite3 *db);
int quorate_encoding(sqlite3 *db);
bool quorate_has_fixed_encoding(sqlite3 *db);
/* Lists the shadow tables of the virtual tables that the open transaction has written. */
void quorate_list_pending_trees(sqlite3 *db, struct trees *trees);
/* Returns 1 for the oldest savepoint, and 0 for an unknown one. NULL stands for the newest. */
unsigned quorate_savepoint_depth(sqlite3 *db, const char *name);
/* Reports whether that savepoint has begun the transaction. */
bool quorate_would_release_commit(sqlite3 *db, const char *name);
/* Ends the reading of the main database, also within a transaction, unless a statement is open. */
void quorate_release_snapshot(sqlite3 *db);
/* These let a query outlive its schema. The first copies what it uses of that, and returns false without memory. */
bool quorate_part_from_schema(sqlite3_stmt *statement);
void quorate_forget_expiry(sqlite3_stmt *statement);
/* SQLite calls these: when a statement begins to use the main database, before it rolls back a transaction, and before it drops a tree or
 * ends cursors. */
void quorate_note_read(void);
void quorate_before_rollback(sqlite3 *db, bool is_nested);
int quorate_count_parked_readers(sqlite3 *db);
/* And these: two for the list of trees; before it writes one; with the module of each virtual table of a query that it prepares, or NULL
 * for a shadow table; and after its progress handler. If the last returns true, the step returns SQLITE_ROW without a row. */
void quorate_add_tree(struct trees *trees, const void *database, unsigned root);
void quorate_add_all_trees(struct trees *trees);
void quorate_note_write(const void *database, unsigned root);
void quorate_note_module(const char *name);
bool quorate_pauses(sqlite3_stmt *statement);

/* conflicts.c. The first prepares a query again, and notes what it reads. The second is the authorizer meanwhile. */
sqlite3_stmt *quorate_copy_query(struct client *client, sqlite3_stmt *query, struct sources *sources);
int quorate_survey(struct survey *survey, int action, const char *first, const char *second);
/* These finish the results whose snapshot is outdated, also those to which a statement is not harmless, and those to which an effect
 * without writes is not. They return false if the current request has to fail. */
bool quorate_renew_snapshot(struct client *client, const char *sql);
bool quorate_make_way(struct client *client, sqlite3_stmt *statement);
bool quorate_finish_results(struct client *client, enum effect effect);
/* Reports whether a pragma may be prepared only after results are finished for `deferred`. */
bool quorate_defers_pragma(struct client *client, const char *name, const char *value);
/* For a write that has the lock, and fails because the snapshot of parked results is outdated. They are finished without the lock. */
void quorate_restart_without_snapshot(struct client *client);
/* Reports whether the loop has to judge the age of the snapshot of parked results before the next statement. */
bool quorate_may_have_missed_commit(const struct client *client);
/* For the loop, when an entry has been applied whose last commit is that of this connection. */
void quorate_note_own_commit(struct client *client);

#endif
