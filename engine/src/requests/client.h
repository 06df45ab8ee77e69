/* The state of one client's connection. */
#ifndef QUORATE_CLIENT_H
#define QUORATE_CLIENT_H

#include "common.h"
#include "requests/mailbox.h"
#include "requests/parked.h"
#include "requests/sessions.h"
#include "requests/writers.h"

/* The name under which a connection of SQLite has its client. */
#define CLIENT_DATA "quorate"

/* How a node calls the functions of a client's program. */
struct callbacks {
	int socket;
	bool has_socket;
	/* It may be NULL. */
	struct mailbox *mailbox;
	/* Whether a collation has failed in a write of the open transaction. */
	bool refuses_commit;
	/* The runs of aggregates so far. */
	uint64_t runs;
	/* What is defined at the end of the statement, if it has a name. */
	struct definition {
		char *name;
		int kind, arguments, flags;
		uintptr_t number;
	} next;
};

/* What memory.c needs for the limits of a connection. */
struct memory {
	struct account *account;
	/* Bytes, when the statement began. */
	int64_t before_statement, database_size;
	/* The most that the connection has held since memory was last given back. */
	int64_t peak;
	/* Where the statement's part of the stack begins. */
	uintptr_t stack;
};

/* What stops.c knows of an INTERRUPT that waits in the socket. */
struct stop {
	/* For COPY_STOP_SESSION, the loop sets it while a statement runs. */
	_Atomic bool is_asked;
	/* Whether it has stopped the current request. */
	bool has_struck;
	/* In milliseconds. */
	uint64_t next_look, last_tick;
	/* At how many ticks of the clock the current statement was seen running since it was asked to stop. */
	unsigned ticks;
	/* The messages of rows that the current statement has made. */
	unsigned parts;
	/* Whether the last look has found a PARK for it. */
	bool parks;
};

/* What native.c tells of the current request. */
struct report {
	/* A collation of the program has raised, and has interrupted the statement. */
	bool has_failed_collation;
	bool needs_transaction, has_committed, has_kept_changes, has_row_id;
	/* If the code is not 0, the error with which the request is answered once its changes are committed. */
	int code;
	char *message;
	/* parked.c: the id of the result that it leaves parked, or 0; the one that it resumes, the bytes that are still wanted of that, and
	 * until when. */
	uint64_t parked, window, window_end;
	struct parked *resumed;
	bool cannot_park;
};

/* What is added to the connection of a client. It lives as long as its SQLite connection. */
struct client {
	sqlite3 *db;
	/* A reader in the process of a program (reader.c) has the last of these, and lacks the others. */
	struct patches *patches;
	struct gateway *gateway;
	struct replica *replica;
	bool has_exact_values;
	/* Whether the client speaks the native protocol. */
	bool is_native;
	struct stop stop;
	struct report report;
	struct parking parking;
	/* The time in milliseconds from which the socket is looked at, and whether the client was found to be gone. */
	uint64_t next_look;
	bool is_gone;
	/* The part of a statement that waits or runs: up to its end, or to the end of one message of rows. NULL while it is prepared. */
	sqlite3_stmt *statement;
	void (*resume)(struct exec *);
	/* Why the last request was refused, if it was. */
	char refusal[256];
	/* If that was for memory: the code to answer with, and whether it was for a row, of which SQLite knows nothing. */
	int denial;
	bool has_lost_row;
	struct memory memory;
	bool has_blank_tail;
	/* For the commit of the last statement. */
	struct raft_buffer entry;
	bool has_entry;
	/* Whether the open transaction has had PRAGMA delete_database. */
	bool deletes_database;
	/* For WANTS_TYPES. */
	bool wants_types;
	char *typed_name;
	/* For WANTS_STATE: whether a query could have another result than on a new connection, and what the client was told last. */
	bool has_own_state;
	uint64_t told_state;
	/* schema.c: what quorate_drop_old_schema has returned last. */
	uint64_t schema_stamp;
	/* Whether the connection has the write lock of writers.c, without which it is refused SQLite's. */
	bool has_lock, was_refused_lock;
	struct writer writer;
	/* pipeline.c: the run in progress, and answers for the loop to send. */
	struct run *pipeline;
	bool has_sent_rows;
	struct unsent *unsent;
	/* turns.c: when the turn began, and at how many ticks of the clock its current request was seen running. */
	struct turn {
		uint64_t began, last_tick, ticks;
		bool is_timed, has_overrun;
	} turn;
	uint64_t slow_from;
	/* Whether the statement has failed on the loop, because it would have had to wait. */
	bool needs_thread;
	bool is_slow, runs_on_loop, needs_lock;
	int (*job)(struct raft_io_async_work *);
	uv_work_t *work;
	uv_work_cb run;
	uv_after_work_cb after;
	struct client *next;
	struct callbacks callbacks;
	struct session session;
};

#endif
