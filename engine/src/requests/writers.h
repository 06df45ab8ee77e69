/* The writers of one database: their queue, and their commits until these are applied. WRITERS.md has the design. */
#ifndef QUORATE_WRITERS_H
#define QUORATE_WRITERS_H

#include "requests/threads.h"

/* It lives while a client has the database open. Times are those of quorate_now. */
struct writers {
	struct patches *patches;
	struct db *db;
	struct vfsDatabase *pages;
	/* These belong to the loop. */
	unsigned users;
	queue link;
	struct raft_apply entry;
	/* When a statement has last found the lock taken. */
	uint64_t wanted_at;
	/* In the list `due` of struct threads, under its lock, or else empty. */
	queue due;

	/* For the rest. It is taken before the lock of the threads. */
	pthread_mutex_t lock;
	pthread_t holder;
	/* Who has the write lock, or NULL, and when it was last given to anyone. */
	struct leader *owner;
	uint64_t locked_at;
	/* Those that wait for the lock, and those whose answer waits for a commit. */
	struct clients waiting, held;
	/* Commits are counted: those that SQLite has made, those of them that raft has, and those that it has applied. Only the loop
	 * changes the last two. */
	uint64_t made, proposed, applied;
	uint64_t proposed_at;
	/* The ids of the commits that are not proposed. The list is NULL until a client of pages has written. */
	uint64_t *ids;
	unsigned id_count;
	/* If not 0, the code of raft for which the owner has lost its leader, or the commits that it has built on. */
	atomic_int loss;
	/* NULL until a client asks about them. Only the loop sets it. */
	struct changes *changes;
};

static inline bool quorate_has_mutex(const struct writers *writers)
{
	return pthread_equal(writers->holder, pthread_self());
}

/* dqlite's message for SQLITE_IOERR. Drivers know it for an unknown outcome, after which they connect anew. */
#define EXEC_FAILED "leader exec failed"
/* How ours begins if the cause is known. src/dqlite/outcome.rs has it too. */
#define NOT_LOGGED "the node could not add a commit to its log"

/* What this node has done as a leader. */
struct commit_totals {
	/* The transactions that it has committed, and the entries that they took. */
	uint64_t commits, entries;
	/* Commits that SQLite has made, and that were given up with their entry or the leadership. */
	uint64_t lost;
};

/* write_lock.c, for the loop. Reports whether a statement would get the lock now, and see only what is applied. */
bool quorate_is_lock_free(struct writers *writers);
/* Reports whether a statement waits for the lock, or has found it taken since that time. */
bool quorate_is_lock_wanted(struct writers *writers, uint64_t since);
/* Gives the lock to `heir`, if `leader` has it. */
void quorate_bequeath_lock(struct leader *leader, struct leader *heir);
/* Returns the milliseconds for which the lock has been held, by `leader` unless that is NULL, or else SESSION_HAS_NONE. */
uint64_t quorate_lock_age(struct writers *writers, const struct leader *leader);
/* For any thread. The first reports whether all that the client may have seen is applied. The second, for the owner of a client, reports
 * whether the answers of statements that have succeeded may leave without that. The others take and release the mutex. */
bool quorate_may_answer(struct client *client);
bool quorate_may_answer_early(const struct client *client);
void quorate_enter(struct writers *writers);
void quorate_leave(struct writers *writers);

/* writers.c, for the loop. The first returns false if there is no memory. */
bool quorate_join_writers(struct client *client, struct leader *leader);
/* Reports whether the statement has the lock. If not, it is later given to a thread, or finished with a failure. */
bool quorate_ask_for_lock(struct client *client, bool has_read);
/* For the timer of struct threads. */
void quorate_review_waiting(uv_timer_t *timer);
/* These need the mutex. */
void quorate_release_lock(struct client *client);
void quorate_admit_next(struct writers *writers);

/* shared_commits.c. A job that had the lock has run: this seals its commit, passes on the lock, and finishes the job once all that it may
 * have seen is applied. */
void quorate_conclude_write(struct client *client);
/* For the loop. Makes an entry of the commits that are sealed. */
void quorate_propose(struct writers *writers);

/* storage/ahead.inc. `file` is the main file of a connection. */
struct vfsDatabase *quorate_pages_of(sqlite3_file *file);
/* For engine/changes/read-locks.change, with any file of SQLite. Whether it is a database of a node with our state. */
bool quorate_is_of_node(sqlite3_file *file);
/* From now until quorate_end_writing or its close, the connection sees the commits that lie ahead. */
void quorate_begin_writing(sqlite3_file *file);
/* Whether the connection has SQLite's write lock, which it keeps after a commit until that is sealed, applied or discarded. */
bool quorate_has_wal_lock(sqlite3_file *file);
/* The first reports whether the connection has a commit that can lie ahead. The second puts it there, unless there is no memory. */
bool quorate_may_seal(sqlite3_file *file);
bool quorate_seal(sqlite3_file *file);
/* Whether no further writer should begin before an entry is applied. */
bool quorate_is_backed_up(struct vfsDatabase *pages, const struct vfsConfig *config);
/* For the loop. The first merges all that lies ahead into one commit, whose two lists the caller frees. The second applies that. `is_idle`
 * says that nobody has the write lock. Both fail only without memory. */
bool quorate_gather(struct vfsDatabase *pages, struct vfsTransaction *commit);
bool quorate_apply_ahead(sqlite3_vfs *vfs, struct vfsDatabase *pages, bool is_idle);
/* Drops all that lies ahead, as soon as no connection sees it. */
void quorate_lose_ahead(struct vfsDatabase *pages);

#endif
