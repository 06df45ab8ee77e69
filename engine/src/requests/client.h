/* The state of one client's connection, by its lifetime. */
#ifndef QUORATE_CLIENT_H
#define QUORATE_CLIENT_H

#include "common.h"
#include "pages/pages.h"
#include "requests/parked.h"
#include "requests/repeats.h"
#include "requests/request.h"
#include "requests/sessions.h"
#include "requests/writers.h"

/* The name under which a connection of SQLite has its client. */
#define CLIENT_DATA "quorate"

/* What memory.c needs for the limits of a connection. */
struct memory {
	struct account *account;
	/* Bytes, when the statement began. */
	int64_t before_statement, database_size;
	/* The most that the connection has held since memory was last given back. */
	int64_t peak;
	/* Up to how much it may hold without another claim for large work, and for any. */
	int64_t cleared, admitted;
	/* Its claims: for the block that it has taken last, and for a commit that is not applied. */
	int64_t claim, for_commit;
	/* The least that it has held since its page cache was last emptied. */
	int64_t uncached;
	struct share share;
	/* The milliseconds for which its statement has waited for memory, and the bytes of rows that it may send without a claim. */
	uint64_t waited;
	int64_t sendable;
	/* Whether its job is counted among the large readers. */
	bool is_large_reader;
	/* Whether the statement is one that frees memory. Refusing it would keep that, and the write lock. */
	bool frees;
	/* Where the statement's part of the stack begins. */
	uintptr_t stack;
};

/* What ends with a transaction. A request that arrives outside of one clears it. */
struct transaction {
	/* Whether it has begun with BEGINS_WHOLE. */
	bool is_whole;
	/* After a failure, the code of the statements that were sent behind it; otherwise 0. */
	int gap;
	/* Whether it has had PRAGMA delete_database, and whether a collation has failed in one of its writes. */
	bool deletes_database, refuses_commit;
	/* Whether it has had a DELETE or a DROP, and whether another write. */
	bool deletes, adds;
	/* What it may have written, and how many of its savepoints are older than the last write, at most. */
	struct trees written;
	unsigned savepoints;
	/* Whether it began with the snapshot of parked results, and has yet to read. */
	bool borrows_snapshot;
	struct page_writes pages;
};

/* What is added to the connection of a client. It lives as long as its SQLite connection. Times are those of quorate_now. */
struct client {
	/* These are set when it opens. A reader in the process of a program (reader.c) has only the first three. */
	sqlite3 *db;
	struct replica *replica;
	bool is_native;
	struct patches *patches;
	struct gateway *gateway;
	struct writers *writers;
	sqlite3_file *file;
	pthread_t loop;
	bool is_on_disk, answers_early, has_pages;

	/* The loop uses these at any time. */
	struct {
		_Atomic enum request_state state;
		/* Until the next INTERRUPT has its turn. */
		_Atomic bool is_asked_to_stop;
		struct session session;
	} shared;
	/* In the list of its state, under the lock of that list. */
	struct client *next;

	/* The rest belongs to the owner of the state. */
	struct transaction transaction;
	struct request request;
	struct job job;
	/* The statement that waits or runs. NULL while it is prepared. */
	sqlite3_stmt *statement;
	/* prepare.c: how dqlite goes on. */
	void (*resume)(struct exec *);
	/* Whether it has the write lock of writers.c, without which it is refused SQLite's. That may outlast a transaction. */
	bool has_lock;
	/* written.c: where it notes the b-trees that it changes with that lock, or NULL. */
	struct written *written;
	bool is_gone;
	/* When the socket is next searched for an INTERRUPT, and when the last turn began. */
	uint64_t next_peek, turn_began;
	/* For WANTS_STATE: whether a query could have another result than on a new connection, and what the client was told last. */
	bool has_own_state;
	uint64_t told_state;
	/* schema.c: what quorate_drop_old_schema has returned last. */
	uint64_t schema_stamp;
	struct parking parking;
	struct memory memory;
	struct repeats repeats;
};

#endif
