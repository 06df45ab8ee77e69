/* The code that is linked with the libdqlite that this project builds. ../README.md lists what it corrects.
 *
 * It is compiled with dqlite's own headers, so the compiler checks each field. Where it defines __wrap_NAME, the linker
 * sends the calls of NAME from other files there, and __real_NAME is the original. What concerns clients leaves a node alone that
 * has not been given to quorate_engine_attach. */
#ifndef QUORATE_PATCHES_H
#define QUORATE_PATCHES_H

#include <pthread.h>
#include <sqlite3.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#include "extensions.h"
#include "hooks.h"
#include "include/dqlite.h"
#include "src/conn.h"
#include "src/gateway.h"
#include "src/server.h"
#include "src/utils.h"

#define EXPORTED __attribute__((visibility("default")))

/* Declares both names of a wrapped function, with the type that its header gives it. */
#define WRAPPED(name) __typeof__(name) __wrap_##name, __real_##name

/* The name under which a connection of SQLite has its client. */
#define CLIENT_DATA "quorate"

/* The stack of a statement's thread, as for libuv's threads. SQLite's limits on nesting count on it. */
#define STACK_SIZE (8 << 20)
/* The bytes of a request, or of a row. SQLite's largest value has 1,000,000,000. */
#define LARGEST_MESSAGE (1 << 30)
/* The code of a statement that is past a limit. Released drivers take SQLITE_NOMEM with a message of ours for raft's "not leader". */
#define OVER_LIMIT SQLITE_FULL

struct client;

/* The filter of messages.c, and the functions of raft that were replaced for it. */
struct filter {
	const struct filter_calls *calls;
	const void *context;
	__typeof__(((struct raft_io *)0)->start) start;
	__typeof__(((struct raft_io *)0)->send) send;
	__typeof__(((struct raft_fsm *)0)->apply) apply;
	raft_io_recv_cb receive;
};

/* Clients in the order of their arrival. */
struct clients {
	struct client *first, *last;
};

/* The threads that run the statements of one node. */
struct threads {
	pthread_mutex_t lock;
	pthread_cond_t has_work, has_ended;
	struct clients waiting, finished;
	/* In no order. */
	struct client *running;
	unsigned waiting_count;
	/* All threads, those without a statement, and those whose statement has run for long. */
	unsigned count, idle, slow;
	bool is_ending;
	/* The rest belongs to the node's loop. */
	uv_async_t wake;
	uv_timer_t watchdog;
	bool has_handles;
	unsigned unfinished;
};

/* The arguments with which dqlite begins the request of a client. */
struct request_call {
	struct gateway *gateway;
	struct handle *request;
	int type, schema;
	struct buffer *buffer;
	handle_cb answer;
};

/* What a leader knows of its majority, and the requests that wait for it. Times are nanoseconds. */
struct lease {
	uint64_t started, last_time;
	/* When a leader was last heard, or 0. Other threads read it. */
	_Atomic uint64_t heard;
	/* Whether a candidate has called since. */
	atomic_bool is_asked_to_vote;
	/* The term that the rest belongs to. */
	raft_term term;
	uint64_t term_began;
	/* The end of the log during the last transfer of the leadership. */
	raft_index transfer_index;
	struct voter *voters;
	unsigned count;
	struct held_request *first, *last;
};

/* What is added to a node. Its loop points to it. */
struct patches {
	dqlite_node *node;
	/* What dqlite_version() returns. */
	char version[32];
	bool has_exact_values;
	/* The milliseconds by which raft's clock is ahead. */
	_Atomic uint64_t lead;
	/* The functions of raft_io that were replaced. */
	__typeof__(((struct raft_io *)0)->time) time;
	__typeof__(((struct raft_io *)0)->async_work) async_work;
	struct filter filter;
	/* The client whose statement raft is passing to libuv at this moment. */
	struct client *submitting;
	struct threads threads;
	struct lease lease;
	/* What is told if raft gives up while the node runs. */
	void (*on_failure)(const void *context, const char *cause);
	const void *failure_context;
	/* copies.c: the copies that clients read, and the functions of raft_fsm that were replaced. */
	struct pin *pins;
	__typeof__(((struct raft_fsm *)0)->apply) copies_apply;
	__typeof__(((struct raft_fsm *)0)->restore) copies_restore;
};

/* How a node calls the functions of a client's program. */
struct callbacks {
	int socket;
	bool has_socket;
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
	/* Where the statement's part of the stack begins. */
	uintptr_t stack;
};

/* What is added to the connection of a client. It lives as long as its SQLite connection. */
struct client {
	struct patches *patches;
	struct gateway *gateway;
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
	/* Whether the open transaction has had PRAGMA delete_database. */
	bool deletes_database;
	/* For WANTS_TYPES. */
	bool wants_types;
	char *typed_name;
	uint64_t slow_from;
	bool is_slow;
	uv_work_t *work;
	uv_work_cb run;
	uv_after_work_cb after;
	struct client *next;
	struct callbacks callbacks;
};

/* node.c. Whether any node has been attached. */
extern atomic_bool quorate_is_used;
/* Both return NULL for a node that is not attached. */
struct patches *quorate_patches_of(struct raft_io *io);
/* No statement of the connection may be running. */
struct client *quorate_client_of(struct gateway *gateway);

/* statements.c */
extern _Thread_local struct client *quorate_running;
void quorate_run_statement(struct client *client);
/* For the thread of a statement. */
bool quorate_must_stop(struct client *client);
/* For engine/changes/interrupts.change. Interrupts the statement of this thread if it has to stop, and reports whether it has. */
bool quorate_interrupt(void);
/* Passes a request to dqlite. It has arrived `waited` milliseconds ago. If the result is not 0, the connection must be stopped. */
int quorate_handle_request(const struct request_call *call, uint64_t waited);

/* Answers a request that dqlite does not get. */
void quorate_answer_failure(const struct request_call *call, int code, const char *message);
/* Milliseconds. */
uint64_t quorate_now(void);

/* lease.c. A request that is held is passed to quorate_handle_request later, unless its connection is forgotten first. */
enum hold { RUN, HELD, NO_MEMORY };
enum hold quorate_lease_hold(struct patches *patches, const struct request_call *call);
void quorate_lease_forget(struct patches *patches, struct gateway *gateway);
void quorate_note_heard(struct raft *raft);
void quorate_lease_begin(struct patches *patches);
void quorate_lease_end(struct patches *patches);

/* SQLite never writes the page at this offset, so dqlite may have none there. */
#define LOCK_BYTE 0x40000000

/* load.c. Keeps `count` pages, at least one, for the COMMIT of a connection whose database has `before`. Returns a code of SQLite. */
int quorate_load(struct gateway *gateway, uint64_t before, uint64_t count, struct cursor *request);

/* replication.c. The bytes of entries in one message of a backlog, which only a simulation changes. */
extern size_t quorate_part_size;
/* Sends a message without entries, which may be lost. */
void quorate_send(struct raft *raft, const struct raft_message *message);
void quorate_replication_tick(struct raft *raft);

/* copies.c. The first returns false unless it has answered the request. */
bool quorate_copies_handle(const struct request_call *call);
void quorate_copies_forget(struct patches *patches, struct gateway *gateway);
void quorate_copies_begin(struct patches *patches);
void quorate_copies_end(struct patches *patches);

/* callbacks.c */
void quorate_callbacks_begin(struct client *client, sqlite3 *db);
void quorate_callbacks_define(struct client *client, sqlite3 *db);
void quorate_callbacks_end(struct client *client);

/* threads.c */
void quorate_threads_begin(struct patches *patches);
/* Reports whether SQL is short, and begins with a statement that only begins or ends a small transaction. */
bool quorate_is_brief(const struct client *client, const char *sql);
void quorate_threads_end(struct patches *patches);

/* authorizer.c. The first returns a code of SQLite. The second gives the message of the error that SQLite is about to return. */
int quorate_restrict(struct client *client, sqlite3 *db);
__attribute__((format(printf, 2, 3))) void quorate_refuse(struct client *client, const char *format, ...);

/* databases.c and requests.c. Both return false unless they have answered the request. */
bool quorate_databases_refuse(const struct request_call *call);
bool quorate_requests_refuse(const struct request_call *call);
/* databases.c. Returns the database that stands for all whose names have the same file. */
struct db *quorate_database_of_file(struct registry *registry, struct db *db);

/* names.c. Returns why no new database can have this name, or NULL. */
const char *quorate_fault_of_name(const char *name);

/* memory.c. The first returns false if there is no memory. */
bool quorate_memory_begin(struct client *client);
int64_t quorate_memory_held(const struct client *client);
void quorate_memory_end(struct client *client);

/* writes.c. The first rolls back a write that has returned a row. The second is SQLite's commit hook. */
void quorate_undo_write(sqlite3_stmt *statement);
int quorate_on_commit(void *connection);

/* engine/changes/loop.change adds this to SQLite. */
bool quorate_has_written_virtual_table(sqlite3 *db);

#endif
