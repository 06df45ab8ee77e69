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
#include "shared.h"
#include "include/dqlite.h"
#include "src/conn.h"
#include "src/gateway.h"
#include "src/server.h"
#include "src/utils.h"
#include "src/vfs.h"

#define EXPORTED __attribute__((visibility("default")))

/* Declares both names of a wrapped function, with the type that its header gives it. */
#define WRAPPED(name) __typeof__(name) __wrap_##name, __real_##name

/* The name under which a connection of SQLite has its client. */
#define CLIENT_DATA "quorate"

/* The stack of a statement's thread, as for libuv's threads. SQLite's limits on nesting count on it. */
#define STACK_SIZE (8 << 20)
/* The bytes of a request, or of a row. SQLite's largest value has 1,000,000,000. */
#define LARGEST_MESSAGE (1 << 30)
/* The most bytes that the loop copies or frees in one go. */
#define LARGE_WORK (4 << 20)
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
	/* The end of the log when the term began. */
	raft_index inherited;
	/* For other threads: until when the node may begin a read without asking, which for the only voter is UINT64_MAX. From the second on,
	 * reads go through the loop, which renews the lease. */
	_Atomic uint64_t until, renewal;
	/* For other threads: no statement has seen a later entry. */
	_Atomic uint64_t visible;
	/* Set by other threads: a client reads on a follower once that has applied this entry. */
	_Atomic uint64_t awaited;
	/* The functions of raft that were replaced. */
	__typeof__(((struct raft_io *)0)->send) send;
	__typeof__(((struct raft_fsm *)0)->apply) apply;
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
	/* NULL if the node shares no pages. */
	struct arena *arena;
	/* What is told if raft gives up while the node runs. */
	void (*on_failure)(const void *context, const char *cause);
	const void *failure_context;
	/* copies.c: the copies that clients read, and the functions of raft_fsm that were replaced. */
	struct pin *pins;
	__typeof__(((struct raft_fsm *)0)->apply) copies_apply;
	__typeof__(((struct raft_fsm *)0)->restore) copies_restore;
	struct dump *dumps;
	/* commits.c: the pages of a large entry, and whether slices copy them. */
	struct staging *staging;
	bool is_staging;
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

/* The numbers of ../../../reader/mod.rs. Unless a read is answered, the node runs it. */
enum read_result {
	ANSWERED,
	/* The replica is not current, or cannot be read at this moment. */
	NOT_NOW,
	/* The statement has failed, has taken too much, or has met a later commit. */
	NOT_THIS,
	/* The reader is of no more use. */
	GONE,
};

#define KNOWN_LEAVES 256

/* A database in the shared file of a node, as one reader sees it. */
struct replica {
	int file;
	const struct shared_node *node;
	const struct shared_database *database;
	uint64_t token;
	bool shares_clock;
	/* The snapshot, and whether a page of it could not be read. */
	uint32_t commit, page_count;
	bool has_missed;
	/* The 16 bytes from the change counter on, as SQLite has last read them. */
	uint8_t version[16];
	struct known_leaf {
		uint32_t index, slot;
	} leaves[KNOWN_LEAVES];
};

/* What is added to the connection of a client. It lives as long as its SQLite connection. */
struct client {
	sqlite3 *db;
	/* A reader in the process of a program (reader.c) has the last of these, and lacks the others. */
	struct patches *patches;
	struct gateway *gateway;
	struct replica *replica;
	bool has_exact_values;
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
	/* pipeline.c: the run in progress, whether the connection has dqlite's write lock, and answers for the loop to send. */
	struct run *pipeline;
	bool has_lock, has_sent_rows;
	struct unsent *unsent;
	/* turns.c: when the turn began, and at how many ticks of the clock its current request was seen running. */
	struct turn {
		uint64_t began, last_tick, ticks;
		bool is_timed, has_overrun;
	} turn;
	uint64_t slow_from;
	bool is_slow, runs_on_loop;
	uv_work_t *work;
	uv_work_cb run;
	uv_after_work_cb after;
	struct client *next;
	struct callbacks callbacks;
};

/* node.c. Whether any node has been attached. */
extern atomic_bool quorate_is_used;
/* Returns NULL for a node that is not attached. No statement of the connection may be running. */
struct client *quorate_client_of(struct gateway *gateway);

/* statements.c */
extern _Thread_local struct client *quorate_running;
void quorate_run_statement(struct client *client);
/* For the thread of a statement. The second is called before each. */
bool quorate_must_stop(struct client *client);
void quorate_watch_progress(struct client *client);
/* Ends the connection. dqlite closes it when the answer fails. */
void quorate_hang_up(struct client *client);
/* The socket stays open until the request in progress has ended. */
int quorate_socket_of(struct gateway *gateway);
/* The request has arrived `waited` milliseconds ago. */
void quorate_begin_request(struct client *client, uint64_t waited);
/* Has the loop go on as after an answer. */
void quorate_read_next(struct conn *connection);
/* For engine/changes/interrupts.change. Interrupts the statement of this thread if it has to stop, and reports whether it has. */
bool quorate_interrupt(void);
/* Passes a request to dqlite. It has arrived `waited` milliseconds ago. If the result is not 0, the connection must be stopped. */
int quorate_handle_request(const struct request_call *call, uint64_t waited);

/* Answers a request that dqlite does not get. */
void quorate_answer_failure(const struct request_call *call, int code, const char *message);
/* Milliseconds. */
uint64_t quorate_now(void);

/* engine/changes/counters.change. No statement may be running. */
void quorate_set_changes(sqlite3 *db, sqlite3_int64 count);

/* turns.c. The first begins a request whose header has `extra`, and reports whether it may run. */
bool quorate_turn_admits(struct client *client, uint16_t extra);
bool quorate_turn_is_over(struct client *client, uint64_t time);
void quorate_announce_turns(struct conn *connection, uv_buf_t *answer);

/* lease.c. A request that is held is passed to quorate_handle_request later, unless its connection is forgotten first. */
enum hold { RUN, HELD, NO_MEMORY };
enum hold quorate_lease_hold(struct patches *patches, const struct request_call *call);
void quorate_lease_forget(struct patches *patches, struct gateway *gateway);
void quorate_note_heard(struct raft *raft);
/* For the thread of a statement. Reports whether the client may begin a read that the loop does not see. */
bool quorate_lease_is_fresh(const struct client *client);
/* Tells other threads and processes what holds now. */
void quorate_lease_publish(struct patches *patches);
/* Nanoseconds. This clock also runs while the machine is suspended. */
uint64_t quorate_boot_time(void);
void quorate_lease_begin(struct patches *patches);
void quorate_lease_end(struct patches *patches);

/* SQLite never writes the page at this offset, so dqlite may have none there. */
#define LOCK_BYTE 0x40000000

/* load.c. Keeps `count` pages, at least one, for the COMMIT of a connection whose database has `before`. Returns a code of SQLite. */
int quorate_load(struct gateway *gateway, uint64_t before, uint64_t count, struct cursor *request);
bool quorate_is_loading(sqlite3 *db);

/* pipeline.c. The loop calls the first before it passes a statement to a thread, and the second when that has ended. */
void quorate_pipeline_begin(struct client *client, struct raft_io_async_work *work);
void quorate_pipeline_end(struct client *client);
/* Keeps answers from waiting for a slow statement behind them. */
void quorate_run_tick(struct run *run, uint64_t time);
/* engine/changes/pipeline.change adds this to dqlite. A request that is running goes on as one of this type. */
void quorate_turn_into(struct exec *exec, int type);

/* state.c. The first brings `told_state` up to date, and reports whether it has changed. The second puts it into the answer that is
 * about to be written, and returns false if there is no memory. */
bool quorate_has_new_state(struct client *client, const struct gateway *gateway);
bool quorate_add_state(struct conn *connection, uv_buf_t *answer);

/* arena.c. Returns NULL if the node can have none. Closing ends the node's use of it. */
struct arena *quorate_arena_open(struct patches *patches);
void quorate_arena_close(struct arena *arena);
struct arena *quorate_arena_use(struct arena *arena);
void quorate_arena_release(struct arena *arena);
int quorate_arena_file(const struct arena *arena);
/* Makes this thread the one whose end readers see. */
void quorate_arena_own(struct arena *arena);
/* Returns a free slot, or NULL. */
void *quorate_arena_take(struct arena *arena);
void quorate_arena_give_back(struct arena *arena, uint32_t slot);
void *quorate_arena_at(struct arena *arena, uint32_t slot);
/* Returns 0 for any other memory. */
uint32_t quorate_arena_slot_of(struct arena *arena, const void *page);

/* replica.c. A replica has to be closed also if opening it has failed. */
enum read_result quorate_replica_open(struct replica *replica, int file, const char *name);
void quorate_replica_close(struct replica *replica);
bool quorate_replica_is_gone(const struct replica *replica);
bool quorate_replica_take_snapshot(struct replica *replica);
/* Opens the replica of `quorate_running`. Returns a code of SQLite. */
int quorate_replica_connect(sqlite3 **db);

/* reader.c */
bool quorate_reader_must_stop(struct client *client);
bool quorate_reader_may_take(struct client *client, int64_t more);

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
/* The pages of a database at one moment, while it has a connection. Holding returns a code of SQLite. A page that is not used is NULL. */
struct moment {
	sqlite3 *connection;
	struct vfsSnapshot snapshot;
};
int quorate_hold(struct moment *moment, struct db *db);
const void *quorate_page_of(const struct moment *moment, uint64_t index);
void quorate_release(struct moment *moment);

/* dumps.c. The first returns false unless it will answer the request. The second ends the dump of a connection that is closed, or with
 * NULL makes all fail. */
bool quorate_dumps_handle(const struct request_call *call);
void quorate_dumps_drop(struct patches *patches, struct gateway *gateway);

/* chores.c. `run` is called on a thread, and then `done` on the loop, which does not end before. */
struct chore {
	void (*run)(struct chore *), (*done)(struct chore *);
	uv_async_t wake;
	pthread_t thread;
	bool has_thread;
};
void quorate_begin_chore(struct patches *patches, struct chore *chore);
/* Has each turn of the loop call `step`, until that returns false. It should return by the time `until` of uv_hrtime. This fails if the
 * node is not running, or without memory. */
bool quorate_begin_slices(struct patches *patches, bool (*step)(void *context, uint64_t until), void *context);

/* commits.c. The first is for the thread of a statement that may have committed. */
void quorate_make_entry(struct client *client);
void quorate_free_pages(struct vfsTransaction *commit);
void quorate_commits_end(struct patches *patches);

/* callbacks.c */
void quorate_callbacks_begin(struct client *client, sqlite3 *db);
void quorate_callbacks_define(struct client *client, sqlite3 *db);
void quorate_callbacks_end(struct client *client);

/* threads.c */
void quorate_threads_begin(struct patches *patches);
/* Reports whether it has started one. Without `joinable`, it is detached. */
bool quorate_start_thread(pthread_t *joinable, void *(*run)(void *), void *argument);
/* Reports whether SQL is short, and begins with a statement that only begins or ends a small transaction. */
bool quorate_is_brief(const struct client *client, const char *sql);
/* For the thread of a statement. Reports whether it may wait for its client, and then leaves its place among the threads to others. */
bool quorate_threads_linger(struct client *client);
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
