/* What all our C in the engine needs. README.md lists what it corrects.
 *
 * It is compiled with dqlite's own headers, so the compiler checks each field. What concerns clients leaves a node alone that has not
 * been given to quorate_engine_attach. */
#ifndef QUORATE_COMMON_H
#define QUORATE_COMMON_H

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
#include "src/lib/assert.h"
#include "src/server.h"
#include "src/utils.h"
#include "src/vfs.h"

#define EXPORTED __attribute__((visibility("default")))

/* Runs a function when the engine is loaded. The priority is the first that is not the C library's, so it precedes the constructors of a
 * program that has linked the engine statically, which may open a database. */
#define AT_LOAD __attribute__((constructor(101)))

/* backtrace.c */
void quorate_load_unwinder(void);

/* Declares both names of a wrapped function, with the type that its header gives it. The linker sends the calls of
 * NAME to __wrap_NAME, and __real_NAME is the original. That is for SQLite, libuv and the C library; dqlite calls hooks.h. */
#define WRAPPED(name) __typeof__(name) __wrap_##name, __real_##name

/* Tells ThreadSanitizer, which sees no lock of the Rust code, that this thread has the object to itself until the block ends. */
#ifdef __SANITIZE_THREAD__
void *quorate_take_over(void *object);
void quorate_hand_over(void **object);
#define OWNS(object) void *owned __attribute__((cleanup(quorate_hand_over))) = quorate_take_over(object)
/* Rust finalizes the statements of a reader itself. */
#define READER_MUTEX SQLITE_OPEN_FULLMUTEX
#else
#define OWNS(object) (void)0
#define READER_MUTEX SQLITE_OPEN_NOMUTEX
#endif

/* The stack of a statement's thread, as for libuv's threads. SQLite's limits on nesting count on it. */
#define STACK_SIZE (8 << 20)
/* The bytes of a request, or of a row. SQLite's largest value has 1,000,000,000. */
#define LARGEST_MESSAGE (1 << 30)
/* The most bytes that the loop copies or frees in one go. */
#define LARGE_WORK (4 << 20)
/* The code of a statement that is past a limit. Released drivers take SQLITE_NOMEM with a message of ours for raft's "not leader". */
#define OVER_LIMIT SQLITE_FULL
/* The code of a statement that was not applied, and whose connection is of no more use although the node leads. dqlite has it for a
 * database that is not open, so each driver connects anew. */
#define CONNECT_AGAIN SQLITE_NOTFOUND

struct client;

/* The arguments with which dqlite begins the request of a client. */
struct request_call {
	struct gateway *gateway;
	struct handle *request;
	int type, schema;
	struct buffer *buffer;
	handle_cb answer;
};

#endif
