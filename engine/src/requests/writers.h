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
	/* In the list `due` of struct threads, under its lock, or else empty. */
	queue due;

	/* For the rest. It is taken before the lock of the threads. */
	pthread_mutex_t lock;
	/* Who has the write lock, or NULL, and when it was last given to anyone. */
	struct leader *owner;
	uint64_t locked_at;
	/* Those that wait for the lock, and those whose answer waits for a commit. */
	struct clients waiting, held;
	/* Commits are counted: those that SQLite has made, those of them that raft has, and those that it has applied. */
	uint64_t made, proposed, applied;
	uint64_t proposed_at;
	/* Whether the owner has built on commits that are lost, or has lost its leader. */
	atomic_bool is_lost;
};

/* A client's part in that. */
struct writer {
	struct writers *writers;
	sqlite3_file *file;
	/* The milliseconds for which a statement of the request may wait, if the client has said that. */
	uint64_t limit;
	bool has_limit;
	/* Whether the open transaction has begun with BEGINS_WHOLE. */
	bool is_whole;
	/* Whether an earlier statement of the request has run, and whether one has committed. */
	bool has_run, has_committed;
	/* While it waits: from when on it may be refused, and whether only a slow owner is a reason for that. */
	uint64_t expires_at;
	bool is_patient;
	/* Whether the statement runs without the lock, if it is refused that. */
	bool does_without;
	_Atomic enum { WRITER_ELSEWHERE, WRITER_WAITING, WRITER_HELD } place;
	/* Whether the statement has ended with a commit that can share an entry, and whether that is sealed. */
	bool may_share, has_commit;
	/* Whether it has run with the lock, and the last commit that it may have seen then. */
	bool has_seen;
	uint64_t awaited;
	/* If not 0, the code of raft with which the statement fails, whatever it has returned. */
	int failure;
	/* The word of HAS_SHARED_COMMIT, or 0. */
	uint64_t shared;
};

/* What this node has done as a leader. */
struct commit_totals {
	/* The transactions that it has committed, and the entries that they took. */
	uint64_t commits, entries;
	/* Commits that SQLite has made, and that were given up with their entry or the leadership. */
	uint64_t lost;
};

/* writers.c, for the loop. The first returns false if there is no memory. */
bool quorate_join_writers(struct client *client, struct leader *leader);
/* Takes what a request says of its wait, and of a refusal, from `extra`. Also for the thread of a pipeline. */
void quorate_limit_wait(struct client *client, uint16_t extra);
/* Reports whether a statement would get the lock now, and see only what is applied. */
bool quorate_is_lock_free(struct writers *writers);
/* Reports whether the statement has the lock. If not, it is later given to a thread, or finished with a failure. */
bool quorate_ask_for_lock(struct client *client);
/* For the timer of struct threads. */
void quorate_review_waiting(uv_timer_t *timer);
/* Gives the lock to `heir`, if `leader` has it. */
void quorate_bequeath_lock(struct leader *leader, struct leader *heir);
/* Returns the milliseconds for which the lock has been held, by `leader` unless that is NULL, or else SESSION_HAS_NONE. */
uint64_t quorate_lock_age(struct writers *writers, const struct leader *leader);
/* These need the lock of `writers`. `is_taken_here` says that the caller is a thread which is about to look for work. */
void quorate_release_lock(struct client *client);
void quorate_admit_next(struct writers *writers, bool is_taken_here);
void quorate_finish_writer(struct client *client, int failure);

/* shared_commits.c. A statement that had the lock has run: this seals its commit, passes on the lock, and finishes the statement once
 * all that it may have seen is applied. */
void quorate_conclude_write(struct client *client, bool is_taken_here);
/* For the thread of a statement. The first reports whether all that it may have seen is applied. The second waits for that, and fails if
 * the statement has to stop first. */
bool quorate_may_answer(struct client *client);
bool quorate_await_commits(struct client *client);
/* For the loop. The first makes an entry of the commits that are sealed. The second is called before dqlite goes on with a statement. */
void quorate_propose(struct writers *writers);
void quorate_resume_writer(struct client *client);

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
