/*
 * quorate: a blocking database driver for dqlite, Picodata and PostgreSQL, with an embedded dqlite.
 *
 * This header is the whole interface of the library. A program includes it, links with the output of
 * `pkg-config --libs quorate` (`quorate-static` for the static library), and needs nothing else.
 *
 *     quorate_pool *pool = NULL;
 *     quorate_error *error = NULL;
 *     const char *url = "dqlite://10.0.0.1:9001,10.0.0.2:9001/app";
 *     if (quorate_pool_open(url, QUORATE_NUL_TERMINATED, &pool, &error) != QUORATE_STATUS_OK) {
 *         fprintf(stderr, "%s\n", quorate_error_text(error, NULL));
 *         quorate_error_free(error);
 *     }
 *
 * NAMES. Functions are named quorate_<noun>_<verb>. `_open` and `_close` are for objects that use the network;
 * `_new` creates a plain object; `_clone` creates another handle to the same object; every handle has a `_free`.
 *
 * OWNERSHIP. The caller owns every handle that a function returns, and frees it once with the `_free` of its type.
 * Handles may be freed in any order, for example by a garbage collector: rows keep their connection alive, a
 * connection keeps its pool alive, and so on. `_free` does nothing for NULL. `_close` stops all network activity
 * and leaves the handle valid: later calls return QUORATE_STATUS_CLOSED. The library reads or copies its arguments
 * and never keeps them, except for callbacks with their data, and where the documentation says so.
 *
 * POINTERS. A pointer that is not NULL must point to what its type says until the function returns, and a handle
 * must not have been freed. Passing NULL where it is not allowed does not crash: the function returns
 * QUORATE_STATUS_NULL_POINTER. Each function documents which pointers may be NULL; `out_error` always may. A
 * function that returns a pointer documents how long it is valid.
 *
 * OUTPUTS. Parameters that begin with `out_` come last and are always written: they are first set to NULL, 0 or
 * false, whatever they held before, and then to the result if the function succeeds.
 *
 * STRINGS. A string is a pointer and a length in bytes. It is UTF-8 and may contain NULs. Wherever a function takes
 * a string, the length may be QUORATE_NUL_TERMINATED: the string then ends at its first NUL. A string that the
 * library returns is NUL-terminated only where the documentation says so.
 *
 * ERRORS. A function that can fail returns a quorate_status. If `out_error` is not NULL, it also sets an error
 * object with all details, which the caller frees. The outcome of an error says what became of the statement
 * that failed: not sent, rejected, or unknown. The library itself retries only what cannot have been applied.
 *
 * THREADS. Any thread may use a pool, a configuration, a statement, a batch, a sharding key, a store, a cluster, a
 * node, an app and a cancel handle, and several threads may use one at once. A connection, with its rows, results
 * and transaction, is used by one thread at a time, not necessarily always the same one. A call made while another
 * thread is using the connection returns QUORATE_STATUS_MISUSE and changes nothing. No object may be used while it
 * is being freed, or afterwards. No function is a cancellation point of pthread_cancel: a pthread_cancel request
 * takes effect after the call has returned. Use a cancel handle to cancel a call.
 *
 * TIMEOUTS. Every function that may block for a long time takes `timeout_ms`: QUORATE_TIMEOUT_DEFAULT (-1) is the
 * pool's configured timeout; 0 or more is a number of milliseconds, where 0 has already expired (it does not mean
 * "no limit"); QUORATE_TIMEOUT_NONE is no limit; less than -1 returns QUORATE_STATUS_MISUSE. The timeout covers
 * everything that the call does, and is enforced whatever the server does. Such functions also take a cancel
 * handle, or NULL. Functions that continue to read a reply (rows, results) take neither: the timeout and the cancel
 * handle of the call that sent the statement apply. An explicit timeout covers that call and all later reads
 * together; the configured timeout restarts with each read. Functions that only free or close may block for up to a
 * second, when they have to notify a server.
 *
 * FORK. In a child process, calls on inherited handles return QUORATE_STATUS_FORKED. Freeing them there is allowed
 * and does not affect the parent's connections. A child must open its own pool.
 *
 * SIGNALS. The library installs no signal handler, and its writes never raise SIGPIPE.
 *
 * CALLBACKS. The documentation of each callback type says on which thread it runs. Callbacks must return normally.
 * They are registered with `user_data` and a `destroy` function, which is called exactly once, even if the function
 * that takes them fails, unless they are revoked (`quorate_callbacks_revoke`).
 *
 * UNLOADING. A program that has opened the library with dlopen may close it, and open it again. The library stays
 * in memory; its threads exit shortly after the last handle is freed.
 *
 * VERSIONS. The numeric values of statuses, types and other enums are never reused; a caller must expect new ones.
 * The comment of a function that was added after 0.1.0 says in which version.
 */

#ifndef QUORATE_H
#define QUORATE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The Arrow C data and stream interfaces, copied from their specification:
 * https://arrow.apache.org/docs/format/CDataInterface.html and CStreamInterface.html. */
#ifndef ARROW_C_DATA_INTERFACE
#define ARROW_C_DATA_INTERFACE

#define ARROW_FLAG_DICTIONARY_ORDERED 1
#define ARROW_FLAG_NULLABLE 2
#define ARROW_FLAG_MAP_KEYS_SORTED 4

struct ArrowSchema {
    const char *format;
    const char *name;
    const char *metadata;
    int64_t flags;
    int64_t n_children;
    struct ArrowSchema **children;
    struct ArrowSchema *dictionary;
    void (*release)(struct ArrowSchema *);
    void *private_data;
};

struct ArrowArray {
    int64_t length;
    int64_t null_count;
    int64_t offset;
    int64_t n_buffers;
    int64_t n_children;
    const void **buffers;
    struct ArrowArray **children;
    struct ArrowArray *dictionary;
    void (*release)(struct ArrowArray *);
    void *private_data;
};

#endif

#ifndef ARROW_C_STREAM_INTERFACE
#define ARROW_C_STREAM_INTERFACE

struct ArrowArrayStream {
    int (*get_schema)(struct ArrowArrayStream *, struct ArrowSchema *out);
    int (*get_next)(struct ArrowArrayStream *, struct ArrowArray *out);
    const char *(*get_last_error)(struct ArrowArrayStream *);
    void (*release)(struct ArrowArrayStream *);
    void *private_data;
};

#endif

/**
 * Pass this as the length of a NUL-terminated string, wherever a function takes a string and its length.
 */
#define QUORATE_NUL_TERMINATED SIZE_MAX

/**
 * Expands to two arguments: a NUL-terminated string and `QUORATE_NUL_TERMINATED`.
 */
#define QUORATE_TEXT(text) (text), QUORATE_NUL_TERMINATED

/**
 * Expands to the first eight arguments of `quorate_vfs_register`. It needs sqlite3.h.
 */
#define QUORATE_SQLITE \
    (quorate_sqlite_function)sqlite3_vfs_find, (quorate_sqlite_function)sqlite3_vfs_register, \
    (quorate_sqlite_function)sqlite3_uri_key, (quorate_sqlite_function)sqlite3_uri_parameter, \
    (quorate_sqlite_function)sqlite3_filename_journal, (quorate_sqlite_function)sqlite3_filename_wal, \
    (quorate_sqlite_function)sqlite3_db_filename, (quorate_sqlite_function)sqlite3_malloc

/**
 * The major version of this header.
 */
#define QUORATE_VERSION_MAJOR 0

/**
 * The minor version of this header.
 */
#define QUORATE_VERSION_MINOR 7

/**
 * The patch version of this header.
 */
#define QUORATE_VERSION_PATCH 0



/**
 * The timeout that the pool is configured with: the option `timeout`, 30 seconds unless set.
 */
#define QUORATE_TIMEOUT_DEFAULT -1

/**
 * No timeout: the call runs until it completes or is cancelled.
 */
#define QUORATE_TIMEOUT_NONE INT64_MAX

/**
 * The result of a function: `QUORATE_STATUS_OK`, or what went wrong.
 */
enum quorate_status
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    /**
     * The call succeeded.
     */
    QUORATE_STATUS_OK = 0,
    /**
     * A connection string or an option is invalid: an unknown name, or a value out of range.
     */
    QUORATE_STATUS_CONFIG = 1,
    /**
     * The call was invalid: a wrong number of parameters, two threads on one connection, or a handle that is no longer
     * usable, such as a committed transaction.
     */
    QUORATE_STATUS_MISUSE = 2,
    /**
     * A value cannot be converted to the requested type, or a column does not exist.
     */
    QUORATE_STATUS_CONVERSION = 3,
    /**
     * The query returned no row, and one was required.
     */
    QUORATE_STATUS_NO_ROWS = 4,
    /**
     * The pool or the connection is closed.
     */
    QUORATE_STATUS_CLOSED = 5,
    /**
     * The deadline of the call passed.
     */
    QUORATE_STATUS_TIMEOUT = 6,
    /**
     * The deadline passed while the call waited for a connection: all of them were in use.
     */
    QUORATE_STATUS_POOL_TIMEOUT = 7,
    /**
     * The call was cancelled through its cancel handle.
     */
    QUORATE_STATUS_CANCELLED = 8,
    /**
     * No connection could be made: refused, unreachable, or the name was not found.
     */
    QUORATE_STATUS_CONNECT = 9,
    /**
     * The TLS handshake failed, or a certificate or key is unusable.
     */
    QUORATE_STATUS_TLS = 10,
    /**
     * The server refused the user or the password.
     */
    QUORATE_STATUS_AUTHENTICATION = 11,
    /**
     * No node of the cluster is the leader, or the leader could not be reached.
     */
    QUORATE_STATUS_NO_LEADER = 12,
    /**
     * The node that received the request is not the leader, or has lost leadership.
     */
    QUORATE_STATUS_NOT_LEADER = 13,
    /**
     * A connection broke while it was in use.
     */
    QUORATE_STATUS_DISCONNECTED = 14,
    /**
     * The server sent something that the protocol does not allow.
     */
    QUORATE_STATUS_PROTOCOL = 15,
    /**
     * The database is locked by another connection.
     */
    QUORATE_STATUS_BUSY = 16,
    /**
     * The statement violated a constraint of the table.
     */
    QUORATE_STATUS_CONSTRAINT = 17,
    /**
     * The server refused the statement for any other reason.
     */
    QUORATE_STATUS_DATABASE = 18,
    /**
     * The server, the installed library or this database does not support the request.
     */
    QUORATE_STATUS_UNSUPPORTED = 19,
    /**
     * A node store or a temporary file could not be read or written.
     */
    QUORATE_STATUS_STORE = 20,
    /**
     * An embedded node could not be created, started or stopped.
     */
    QUORATE_STATUS_NODE = 21,
    /**
     * The process was forked after the handle was created. The child must create its own.
     */
    QUORATE_STATUS_FORKED = 22,
    /**
     * A bug in this library.
     */
    QUORATE_STATUS_INTERNAL = 23,
    /**
     * A pointer that must not be NULL was NULL.
     */
    QUORATE_STATUS_NULL_POINTER = 100,
    /**
     * Not even one row fits into the caller's buffers. `bytes_needed` says how many bytes the row needs, and the
     * functions that fetch rows keep the row for the next call.
     */
    QUORATE_STATUS_BUFFER_TOO_SMALL = 101,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_status quorate_status;
#else
typedef int32_t quorate_status;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * What became of the statement that failed.
 */
enum quorate_outcome
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    /**
     * The statement was never sent completely, so no server can have run it; or it was part of a transaction
     * that was lost before its commit was sent, so nothing of it was applied.
     */
    QUORATE_OUTCOME_NOT_SENT = 0,
    /**
     * A server replied that it did not apply the statement.
     */
    QUORATE_OUTCOME_REJECTED = 1,
    /**
     * The statement may or may not have been applied.
     */
    QUORATE_OUTCOME_UNKNOWN = 2,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_outcome quorate_outcome;
#else
typedef int32_t quorate_outcome;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * The type of a value.
 */
enum quorate_type
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    /**
     * SQL NULL. No member of `data` is used.
     */
    QUORATE_TYPE_NULL = 0,
    /**
     * A boolean: false if `data.integer` is 0, else true.
     */
    QUORATE_TYPE_BOOL = 1,
    /**
     * A signed 64-bit integer: `data.integer`.
     */
    QUORATE_TYPE_INT64 = 2,
    /**
     * A 64-bit IEEE 754 number: `data.real`.
     */
    QUORATE_TYPE_DOUBLE = 3,
    /**
     * UTF-8 text: `data.bytes`.
     */
    QUORATE_TYPE_TEXT = 4,
    /**
     * Bytes: `data.bytes`.
     */
    QUORATE_TYPE_BLOB = 5,
    /**
     * A timestamp: `data.timestamp`.
     */
    QUORATE_TYPE_TIMESTAMP = 6,
    /**
     * A date: `data.integer` is the number of days since 1970-01-01.
     */
    QUORATE_TYPE_DATE = 7,
    /**
     * A universally unique identifier: `data.uuid`.
     */
    QUORATE_TYPE_UUID = 8,
    /**
     * A decimal number in its text form: `data.bytes`.
     */
    QUORATE_TYPE_DECIMAL = 9,
    /**
     * A JSON document in its text form: `data.bytes`.
     */
    QUORATE_TYPE_JSON = 10,
    /**
     * Only as a parameter: a value of any other PostgreSQL type. `data.bytes` is the OID of the type, a space, and the
     * value in text format, such as `1186 2 days`. The parameter has that type even if the server would infer another
     * one from the statement.
     */
    QUORATE_TYPE_TYPED = 11,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_type quorate_type;
#else
typedef int32_t quorate_type;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * What to do after a failed attempt to run a transaction; see `quorate_retry_next`.
 */
enum quorate_retry
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    /**
     * Do not retry. Return the error of this attempt.
     */
    QUORATE_RETRY_STOP = 0,
    /**
     * Sleep for the delay that `quorate_retry_pause` returns, and retry the whole transaction, unless your deadline
     * comes first.
     */
    QUORATE_RETRY_AGAIN = 1,
    /**
     * The retry timed out. Return the error of the previous attempt, which has the original cause.
     */
    QUORATE_RETRY_REPORT_PREVIOUS = 2,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_retry quorate_retry;
#else
typedef int32_t quorate_retry;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * The outcome of one row of a bulk write; see `quorate_error_row_range`.
 */
enum quorate_row_outcome
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    /**
     * Its statement was not applied, and will not be.
     */
    QUORATE_ROW_OUTCOME_NOT_WRITTEN = 0,
    /**
     * Its statement was applied. With `ON CONFLICT DO NOTHING`, that may have changed nothing.
     */
    QUORATE_ROW_OUTCOME_WRITTEN = 1,
    /**
     * Its statement may have been applied, or may still be.
     */
    QUORATE_ROW_OUTCOME_UNKNOWN = 2,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_row_outcome quorate_row_outcome;
#else
typedef int32_t quorate_row_outcome;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * The role of a node in its cluster.
 */
enum quorate_node_role
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    /**
     * Replicates the data and takes part in elections: only a voter can be the leader.
     */
    QUORATE_NODE_ROLE_VOTER = 0,
    /**
     * Replicates the data without a vote.
     */
    QUORATE_NODE_ROLE_STAND_BY = 1,
    /**
     * Neither replicates nor votes.
     */
    QUORATE_NODE_ROLE_SPARE = 2,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_node_role quorate_node_role;
#else
typedef int32_t quorate_node_role;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * A field of a server's error, with PostgreSQL's name for it.
 */
enum quorate_field
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    /**
     * `ERROR`, `FATAL` or `PANIC`, never translated. Picodata sends this field and no other.
     */
    QUORATE_FIELD_SEVERITY = 1,
    /**
     * The position of the error in the statement: a character index, counted from 1, into the SQL string that the
     * application passed. For a placeholder written as `?` or `:name` it is the first character of the placeholder.
     */
    QUORATE_FIELD_POSITION = 2,
    /**
     * The position of the error in `QUORATE_FIELD_INTERNAL_QUERY`, counted in the same way.
     */
    QUORATE_FIELD_INTERNAL_POSITION = 3,
    /**
     * The SQL of a statement that the server ran internally, such as one inside a function. It may contain row data.
     */
    QUORATE_FIELD_INTERNAL_QUERY = 4,
    /**
     * The context of the error: the functions and statements around it, innermost first, one per line.
     */
    QUORATE_FIELD_WHERE = 5,
    /**
     * The schema of the object that the error is about.
     */
    QUORATE_FIELD_SCHEMA = 6,
    /**
     * The table that the error is about.
     */
    QUORATE_FIELD_TABLE = 7,
    /**
     * The column that the error is about, such as one that must not be NULL.
     */
    QUORATE_FIELD_COLUMN = 8,
    /**
     * The data type that the error is about, such as a domain.
     */
    QUORATE_FIELD_DATA_TYPE = 9,
    /**
     * The constraint that was violated. Unique indexes count as constraints.
     */
    QUORATE_FIELD_CONSTRAINT = 10,
    /**
     * The file in the server's source that raised the error.
     */
    QUORATE_FIELD_FILE = 11,
    /**
     * The line in that file.
     */
    QUORATE_FIELD_LINE = 12,
    /**
     * The function in the server's source that raised the error.
     */
    QUORATE_FIELD_ROUTINE = 13,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_field quorate_field;
#else
typedef int32_t quorate_field;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * A detail of a column's type, for `quorate_rows_column_detail`.
 */
enum quorate_column_detail
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    /**
     * 1 if the timestamps of the column have no time zone, like PostgreSQL's `timestamp`. They are a date and a local
     * time, not a point in time: `seconds` is that time as if it were UTC, and `utc_offset` is 0.
     */
    QUORATE_COLUMN_DETAIL_WITHOUT_TIME_ZONE = 0,
    /**
     * The maximum number of digits in a decimal number: 10 for `numeric(10, 2)`.
     */
    QUORATE_COLUMN_DETAIL_PRECISION = 1,
    /**
     * The number of these digits after the decimal point: 2 for `numeric(10, 2)`. Known if the precision is not 0.
     */
    QUORATE_COLUMN_DETAIL_SCALE = 2,
    /**
     * The OID of the type: PostgreSQL's `oid` in `pg_type`. For a domain, this is the OID of its base type.
     */
    QUORATE_COLUMN_DETAIL_TYPE_NUMBER = 3,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_column_detail quorate_column_detail;
#else
typedef int32_t quorate_column_detail;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * A statistic of a pool.
 */
enum quorate_stat
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    /**
     * The maximum number of connections to one node.
     */
    QUORATE_STAT_MAX_CONNS = 0,
    /**
     * Open connections, both in use and idle.
     */
    QUORATE_STAT_CONNECTIONS = 1,
    /**
     * Open connections that are not in use.
     */
    QUORATE_STAT_IDLE = 2,
    /**
     * Connections in use.
     */
    QUORATE_STAT_IN_USE = 3,
    /**
     * Callers that are waiting for a connection now.
     */
    QUORATE_STAT_WAITING = 4,
    /**
     * The number of times that a connection was checked out of the pool.
     */
    QUORATE_STAT_ACQUIRES = 5,
    /**
     * The number of times that a caller had to wait because all connections were in use.
     */
    QUORATE_STAT_WAITS = 6,
    /**
     * The total time that callers have waited, in nanoseconds.
     */
    QUORATE_STAT_WAIT_NANOSECONDS = 7,
    /**
     * The number of connections opened.
     */
    QUORATE_STAT_CONNECTS = 8,
    /**
     * The number of failed attempts to open a connection.
     */
    QUORATE_STAT_CONNECT_FAILURES = 9,
    /**
     * The number of calls that failed because a connection broke, a deadline passed, or the node was not the
     * leader.
     */
    QUORATE_STAT_FAILURES = 10,
    /**
     * The number of times that another node became the leader.
     */
    QUORATE_STAT_LEADER_CHANGES = 11,
    /**
     * The number of times that the topology was read, failed attempts included.
     */
    QUORATE_STAT_REFRESHES = 12,
    /**
     * The number of times that reading the topology failed, and the last good one was kept.
     */
    QUORATE_STAT_REFRESH_FAILURES = 13,
    /**
     * The time since the topology was last read, in milliseconds; `UINT64_MAX` if it never was.
     */
    QUORATE_STAT_TOPOLOGY_AGE_MILLISECONDS = 14,
    /**
     * 1 if the last attempt to read the topology failed, so that an older one is in use; else 0.
     */
    QUORATE_STAT_TOPOLOGY_FAILING = 15,
    /**
     * With Picodata: the number of instances in the cluster, offline ones included.
     */
    QUORATE_STAT_INSTANCES = 16,
    /**
     * With Picodata: the number of instances that calls can currently be routed to.
     */
    QUORATE_STAT_USABLE_INSTANCES = 17,
    /**
     * With dqlite: the number of group commits. In a group commit, concurrent writes share one transaction.
     */
    QUORATE_STAT_GROUPS = 18,
    /**
     * The total number of writes in group commits.
     */
    QUORATE_STAT_GROUPED_WRITES = 19,
    /**
     * The largest number of writes in one group commit.
     */
    QUORATE_STAT_LARGEST_GROUP = 20,
    /**
     * Connections that are being opened. They also count as in use.
     */
    QUORATE_STAT_OPENING = 21,
    /**
     * The number of checkouts that found no idle connection, and had to wait for one or open one before they
     * succeeded.
     */
    QUORATE_STAT_EMPTY_ACQUIRES = 22,
    /**
     * The total time that those checkouts took, in nanoseconds.
     */
    QUORATE_STAT_EMPTY_ACQUIRE_NANOSECONDS = 23,
    /**
     * The number of checkouts that were cancelled or timed out.
     */
    QUORATE_STAT_CANCELLED_ACQUIRES = 24,
    /**
     * The number of connections that were closed because they had reached their maximum lifetime.
     */
    QUORATE_STAT_LIFETIME_CLOSES = 25,
    /**
     * The number of connections that were closed because they had been idle for too long.
     */
    QUORATE_STAT_IDLE_CLOSES = 26,
    /**
     * The number of statements that have shared a connection instead of waiting for one.
     */
    QUORATE_STAT_MULTIPLEXED = 27,
    /**
     * With an embedded database: the number of queries that have run on their caller's thread, without the node.
     */
    QUORATE_STAT_LOCAL_READS = 28,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_stat quorate_stat;
#else
typedef int32_t quorate_stat;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * The severity of a log message.
 */
enum quorate_log_level
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    /**
     * Something does not work, and will not recover by itself.
     */
    QUORATE_LOG_LEVEL_ERROR = 1,
    /**
     * Something does not work at the moment.
     */
    QUORATE_LOG_LEVEL_WARN = 2,
    /**
     * A change in the cluster.
     */
    QUORATE_LOG_LEVEL_INFO = 3,
    /**
     * Details for debugging.
     */
    QUORATE_LOG_LEVEL_DEBUG = 4,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_log_level quorate_log_level;
#else
typedef int32_t quorate_log_level;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * The kind of a `quorate_event`.
 */
enum quorate_event_kind
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    /**
     * Another node became the leader: `address`.
     */
    QUORATE_EVENT_KIND_LEADER = 1,
    /**
     * The list of nodes in a dqlite cluster has changed: `count` is the new number of nodes.
     */
    QUORATE_EVENT_KIND_NODES = 2,
    /**
     * A Picodata instance has appeared.
     */
    QUORATE_EVENT_KIND_INSTANCE_CAME = 3,
    /**
     * A Picodata instance has disappeared. The event has its last known description.
     */
    QUORATE_EVENT_KIND_INSTANCE_WENT = 4,
    /**
     * A Picodata instance has a new address. `before` is the old one.
     */
    QUORATE_EVENT_KIND_INSTANCE_MOVED = 5,
    /**
     * A Picodata instance has a new state. `before` is the old one.
     */
    QUORATE_EVENT_KIND_INSTANCE_STATE = 6,
    /**
     * A Picodata instance became the master of its replicaset (`is_master`), or no longer is.
     */
    QUORATE_EVENT_KIND_INSTANCE_ROLE = 7,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_event_kind quorate_event_kind;
#else
typedef int32_t quorate_event_kind;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * When a transaction acquires its locks (see "BEGIN TRANSACTION" in SQLite's manual).
 */
enum quorate_transaction_mode
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    /**
     * At its first read or write. A transaction that reads first may be unable to write later, and must then be
     * retried as a whole.
     */
    QUORATE_TRANSACTION_MODE_DEFERRED = 0,
    /**
     * Acquires the write lock when the transaction begins.
     */
    QUORATE_TRANSACTION_MODE_IMMEDIATE = 1,
    /**
     * Like immediate. In SQLite's journal modes other than WAL, it also blocks readers.
     */
    QUORATE_TRANSACTION_MODE_EXCLUSIVE = 2,
    /**
     * The mode set by the pool's option `transaction_mode`, which is immediate by default.
     */
    QUORATE_TRANSACTION_MODE_CONFIGURED = 3,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_transaction_mode quorate_transaction_mode;
#else
typedef int32_t quorate_transaction_mode;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * The SQL dialect of an SQL string.
 */
enum quorate_dialect
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    /**
     * The dialect of SQLite, and so of dqlite.
     */
    QUORATE_DIALECT_SQLITE = 0,
    /**
     * The dialect of PostgreSQL, and so of Picodata.
     */
    QUORATE_DIALECT_POSTGRES = 1,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_dialect quorate_dialect;
#else
typedef int32_t quorate_dialect;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * The statements that `quorate_connection_copy` accepts.
 */
enum quorate_copy_direction
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    /**
     * Either direction.
     */
    QUORATE_COPY_DIRECTION_ANY = 0,
    /**
     * `COPY … FROM STDIN`: the application writes the data.
     */
    QUORATE_COPY_DIRECTION_IN = 1,
    /**
     * `COPY … TO STDOUT`: the application reads the data.
     */
    QUORATE_COPY_DIRECTION_OUT = 2,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_copy_direction quorate_copy_direction;
#else
typedef int32_t quorate_copy_direction;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * A running app.
 */
typedef struct quorate_app quorate_app;

/**
 * The configuration from which an app is started. Any thread may use it.
 */
typedef struct quorate_app_config quorate_app_config;

/**
 * Statements that are sent together. Any thread may use a batch.
 */
typedef struct quorate_batch quorate_batch;

/**
 * Bytes that the caller owns.
 */
typedef struct quorate_buffer quorate_buffer;

/**
 * A handle that cancels calls from any thread.
 */
typedef struct quorate_cancel quorate_cancel;

/**
 * A client that administers a cluster.
 */
typedef struct quorate_cluster quorate_cluster;

/**
 * The configuration of a pool. Any thread may use it.
 */
typedef struct quorate_config quorate_config;

/**
 * A connection from a pool. Only one thread at a time may use it.
 */
typedef struct quorate_connection quorate_connection;

/**
 * The files of a database on one node: the database and its write-ahead log.
 */
typedef struct quorate_dump quorate_dump;

/**
 * A snapshot of the endpoints of a pool. Any thread may use it.
 */
typedef struct quorate_endpoints quorate_endpoints;

/**
 * An error: what went wrong, what became of the statement, and which server reported it.
 */
typedef struct quorate_error quorate_error;

/**
 * A running node.
 */
typedef struct quorate_node quorate_node;

/**
 * The configuration from which a node is started. Any thread may use it.
 */
typedef struct quorate_node_config quorate_node_config;

/**
 * A list of nodes.
 */
typedef struct quorate_nodes quorate_nodes;

/**
 * A notification sent with NOTIFY. Any thread may read it.
 */
typedef struct quorate_notification quorate_notification;

/**
 * A builder for an array of parameters. Only one thread at a time may fill it; any thread may use its array while the
 * builder does not change.
 */
typedef struct quorate_params quorate_params;

/**
 * A set of statements that were queued with `quorate_pool_queue` and not finished yet. They may belong to different
 * pools. Any thread may use it, and several threads at once.
 */
typedef struct quorate_pending quorate_pending;

/**
 * A pool of connections to a cluster. Any thread may use it, and several threads at once.
 */
typedef struct quorate_pool quorate_pool;

/**
 * The results of a batch, in the order of its statements. They use their connection, so only one thread at a time may
 * use them, and they are invalidated when the connection is used for something else.
 *
 * An error belongs to one statement, and the next result is that of the next statement. If the connection
 * breaks, all remaining results fail, each with its own outcome. An error in rows that were not read is returned by
 * `quorate_results_close`.
 */
typedef struct quorate_results quorate_results;

/**
 * The rows of a query, read as they arrive.
 */
typedef struct quorate_rows quorate_rows;

/**
 * The sharding key of a table. Any thread may use it.
 */
typedef struct quorate_sharding_key quorate_sharding_key;

/**
 * A prepared statement.
 */
typedef struct quorate_statement quorate_statement;

/**
 * A store for the list of a cluster's nodes.
 */
typedef struct quorate_store quorate_store;

/**
 * A transaction. It uses its connection, so only one thread at a time may use it.
 */
typedef struct quorate_transaction quorate_transaction;

/**
 * A watch of some tables. It keeps its pool open, as a clone of that does. Any thread may use it; if several wait, a change wakes one.
 */
typedef struct quorate_watch quorate_watch;

/**
 * Receives a log message from the library: its `quorate_log_level`, and a string of `message_len` bytes, which is
 * valid during the call and is not NUL-terminated.
 *
 * Called on the thread that logs the message: an application thread inside a call, the pool's background thread, or a
 * short-lived thread that looks for the leader.
 */
typedef void (*quorate_log_fn)(void *user_data,
                               int32_t level,
                               const char *message,
                               size_t message_len);

/**
 * Called once with `user_data`, when the library will no longer call the callback that the data belongs to.
 * `NULL` if there is nothing to do.
 */
typedef void (*quorate_destroy_fn)(void *user_data);

/**
 * Connects to `address` (`address_len` bytes, valid during the call, not NUL-terminated) and returns the file
 * descriptor of a connected stream socket, which the library then owns and closes. The socket may be blocking or not.
 * Set `SOCK_CLOEXEC` on it unless programs that the process starts should inherit it. Returns a negative errno on
 * failure, such as `-ECONNREFUSED`.
 *
 * It should return within `timeout_ms` milliseconds (`QUORATE_TIMEOUT_NONE` is no limit): nothing else limits how
 * long it takes, unless it uses `quorate_cancel_wait`. Called on the thread that needs the connection, or on a
 * short-lived thread that looks for the leader.
 */
typedef int32_t (*quorate_dial_fn)(void *user_data,
                                   const char *address,
                                   size_t address_len,
                                   int64_t timeout_ms);

/**
 * A pointer to bytes, and their length.
 */
typedef struct quorate_bytes {
    /**
     * The first byte. May be NULL if `length` is 0.
     */
    const char *pointer;
    /**
     * The number of bytes. For a string that the caller passes, `QUORATE_NUL_TERMINATED` is allowed too.
     */
    size_t length;
} quorate_bytes;

/**
 * A change that a pool has noticed. A member that does not apply to its kind, or is not known, is 0 or empty.
 *
 * The strings are valid during the call and are not NUL-terminated. Later versions add kinds, and members at the end.
 */
typedef struct quorate_event {
    /**
     * The number of bytes of this struct that the library has filled in. Check it in a program that may run with an
     * older library than it was built with.
     */
    size_t size;
    /**
     * A `quorate_event_kind`.
     */
    int32_t kind;
    /**
     * Whether the instance is the master of its replicaset.
     */
    bool is_master;
    /**
     * Whether the instance is the raft leader.
     */
    bool is_leader;
    /**
     * The number of nodes.
     */
    uint64_t count;
    /**
     * The address of the node or the instance.
     */
    struct quorate_bytes address;
    /**
     * The name of the instance.
     */
    struct quorate_bytes name;
    /**
     * The uuid of the instance.
     */
    struct quorate_bytes uuid;
    /**
     * The uuid of the instance's replicaset.
     */
    struct quorate_bytes replicaset;
    /**
     * The tier of the instance.
     */
    struct quorate_bytes tier;
    /**
     * The state of the instance, as the cluster reports it: `Online`, `Offline`, `Expelled`.
     */
    struct quorate_bytes state;
    /**
     * The old address or state.
     */
    struct quorate_bytes before;
} quorate_event;

/**
 * Receives an event, which is valid during the call.
 *
 * Called on the thread that noticed the change: an application thread inside a call, or the pool's background thread.
 * It may read the pool's statistics (`quorate_pool_stat`), but must make no call that uses a connection.
 */
typedef void (*quorate_event_fn)(void *user_data,
                                 const struct quorate_event *event);

/**
 * An instance that a call can be routed to, with its current load.
 *
 * The strings are valid during the call and are not NUL-terminated. A string that is not known has the length 0.
 */
typedef struct quorate_candidate {
    /**
     * The address that accepts connections, as `host:port`.
     */
    struct quorate_bytes address;
    /**
     * The name of the instance, such as `default_1_1`.
     */
    struct quorate_bytes name;
    /**
     * The uuid of the instance, in lower case with hyphens. It stays the same when the name or the address changes. If
     * the instances are not discovered from the cluster, this is the address.
     */
    struct quorate_bytes uuid;
    /**
     * The uuid of the replicaset.
     */
    struct quorate_bytes replicaset;
    /**
     * The tier.
     */
    struct quorate_bytes tier;
    /**
     * The response time in microseconds, as a moving average that decreases while the instance gets no calls; -1
     * if it never got one.
     */
    int64_t latency_us;
    /**
     * The number of connections of this pool to the instance that are in use.
     */
    uint32_t in_use;
    /**
     * The maximum number of connections of this pool to the instance.
     */
    uint32_t max_conns;
    /**
     * Whether the instance is the master of its replicaset: the one whose writes the others replicate.
     */
    bool is_master;
    /**
     * Whether the instance is the raft leader of the cluster.
     */
    bool is_leader;
    /**
     * Reserved for later versions; 0.
     */
    uint64_t reserved[4];
} quorate_candidate;

/**
 * Chooses one of `candidates_len` candidates and returns its index. There are always at least two. An index that is
 * out of range is treated as 0.
 *
 * All candidates are online and match the options `role`, `tier` and `failure_domain`. Instances that failed
 * recently are left out while there are others. The candidates are in the order of their uuids, which is the same
 * for every call. If no connection to the chosen instance can be made, the callback is called again with the
 * others.
 *
 * Called on the thread that checks out a connection of the pool, possibly by several threads at once. It should
 * return within microseconds, and must not use the pool.
 */
typedef size_t (*quorate_balance_fn)(void *user_data,
                                     const struct quorate_candidate *candidates,
                                     size_t candidates_len);

/**
 * The credentials for a new connection. The callback writes NUL-terminated strings into the buffers.
 *
 * The struct and its buffers are valid during the call. A user name or password that fills its whole buffer is
 * considered truncated, which is an error. Later versions add members at the end.
 */
typedef struct quorate_credentials {
    /**
     * The number of bytes of this struct that the library has filled in.
     */
    size_t size;
    /**
     * The server: `host:port`, or the path of a Unix socket. It is not NUL-terminated.
     */
    struct quorate_bytes address;
    /**
     * How long the library waits for the callback, in milliseconds, or `QUORATE_TIMEOUT_NONE`.
     */
    int64_t timeout_ms;
    /**
     * The user name. It initially contains the configured user.
     */
    char *user;
    /**
     * The size of `user` in bytes.
     */
    size_t user_size;
    /**
     * The password. If the callback leaves it empty, the password from the configuration or its passfile is used.
     */
    char *password;
    /**
     * The size of `password` in bytes.
     */
    size_t password_size;
    /**
     * If the callback fails, it may write the reason here, for the error message. It must not contain secrets.
     */
    char *reason;
    /**
     * The size of `reason` in bytes.
     */
    size_t reason_size;
} quorate_credentials;

/**
 * Writes the password for a new connection into `credentials`, and optionally a different user name. Returns 0 on
 * success, or any other number to fail the call that needs the connection with `QUORATE_STATUS_AUTHENTICATION`.
 *
 * Called on a short-lived thread of the library. The call that needs the connection waits no longer than its own timeout and the
 * option `dial_timeout`, whatever the callback does.
 */
typedef int32_t (*quorate_credentials_fn)(void *user_data,
                                          const struct quorate_credentials *credentials);

/**
 * Returns 1 to accept a server, and 0 to refuse it. `chain` is an array of `count` DER-encoded certificates, beginning
 * with the server's own. `name` is the option `sslservername`, or else the host.
 *
 * Called during each handshake, by several threads at once. It must make no call that uses a connection.
 */
typedef int32_t (*quorate_verify_fn)(void *user_data,
                                     const char *name,
                                     size_t name_len,
                                     const struct quorate_bytes *chain,
                                     size_t count);

/**
 * A timestamp: a point in time, with a UTC offset.
 */
typedef struct quorate_timestamp {
    /**
     * Whole seconds since 1970-01-01T00:00:00Z.
     */
    int64_t seconds;
    /**
     * Nanoseconds after those seconds, 0 to 999,999,999.
     */
    uint32_t nanoseconds;
    /**
     * Seconds east of UTC: the offset that the timestamp was written with.
     */
    int32_t utc_offset;
} quorate_timestamp;

/**
 * The content of a value. The type of the value says which member is used.
 */
typedef union quorate_value_data {
    /**
     * For `QUORATE_TYPE_BOOL`, `_INT64` and `_DATE`.
     */
    int64_t integer;
    /**
     * For `QUORATE_TYPE_DOUBLE`.
     */
    double real;
    /**
     * For `QUORATE_TYPE_TEXT`, `_BLOB`, `_DECIMAL` and `_JSON`.
     */
    struct quorate_bytes bytes;
    /**
     * For `QUORATE_TYPE_TIMESTAMP`.
     */
    struct quorate_timestamp timestamp;
    /**
     * For `QUORATE_TYPE_UUID`.
     */
    uint8_t uuid[16];
} quorate_value_data;

/**
 * A value with its type. A parameter may also have a name.
 */
typedef struct quorate_value {
    /**
     * A `quorate_type`.
     */
    int32_t kind;
    /**
     * The number of bytes in `name`, or `UINT32_MAX` if the name ends at its first NUL.
     */
    uint32_t name_length;
    /**
     * The name of the parameter, with or without its prefix (`:id`, `@id`, `$id`, `id`), or NULL for a parameter
     * that is bound by its position. Either all parameters of a call have names, or none has. NULL in the values
     * of rows.
     */
    const char *name;
    /**
     * The content, in the member that belongs to `kind`.
     */
    union quorate_value_data data;
} quorate_value;

/**
 * The result of a statement without rows.
 */
typedef struct quorate_result {
    /**
     * The row id of the last row that this connection inserted into a table with row ids (dqlite); 0 if there
     * is none.
     */
    int64_t last_insert_id;
    /**
     * The number of rows that the statement inserted, changed or deleted.
     */
    uint64_t rows_affected;
} quorate_result;

/**
 * The connections of a pool to one node or instance. Later versions add members at the end.
 */
typedef struct quorate_endpoint {
    /**
     * The number of bytes of this struct that the library has filled in.
     */
    size_t size;
    /**
     * The address. It is not NUL-terminated.
     */
    struct quorate_bytes address;
    /**
     * Open connections, both in use and idle.
     */
    uint32_t connections;
    /**
     * Open connections that are not in use.
     */
    uint32_t idle;
    /**
     * Connections in use.
     */
    uint32_t in_use;
    /**
     * Callers that are waiting for a connection now.
     */
    uint32_t waiting;
    /**
     * The response time in microseconds, as a moving average; -1 if it is not measured. It is measured only for
     * a balancing strategy that uses it.
     */
    int64_t latency_us;
    /**
     * Whether calls avoid the endpoint for now, because several calls to it have failed.
     */
    bool left_out;
} quorate_endpoint;

/**
 * The socket of a connection. It belongs to the library. To wait for it in an event loop, register a duplicate of the
 * descriptor (`dup`).
 */
typedef struct quorate_socket {
    /**
     * The file descriptor; -1 if there is no socket.
     */
    int32_t descriptor;
    /**
     * The pointer set by `quorate_connection_set_socket_data`; NULL until then.
     */
    void *user_data;
} quorate_socket;

/**
 * Does the work of a transaction. Return `QUORATE_STATUS_OK` to commit it, and any other number to roll it back: the
 * status of the call that failed, or a number of your own.
 *
 * `transaction` is valid during the call, and the callback must not free it, commit it or roll it back. Pass
 * `out_error` to the functions that you call on the transaction; an error that is stored there belongs to the library.
 * The status alone decides whether the transaction is retried, so if the error is not passed on, only its message is
 * lost.
 *
 * The callback may be called several times, so do nothing outside the database in it that must not happen twice. It
 * runs on the calling thread. The timeout of the whole transaction also limits the calls that it makes, even if their
 * own timeout is longer.
 */
typedef int32_t (*quorate_transaction_fn)(void *user_data,
                                          const struct quorate_transaction *transaction,
                                          struct quorate_error **out_error);

/**
 * The properties of an SQL string. All except `statements` and `may_end_transaction` are about its first
 * statement.
 */
typedef struct quorate_sql {
    /**
     * PostgreSQL's command tag, NUL-terminated: `INSERT`, `CREATE TABLE`, or `COMMIT`, which also stands for END.
     * Empty if there is no statement.
     */
    char command[32];
    /**
     * The number of statements; 2 means two or more.
     */
    uint32_t statements;
    /**
     * Whether the statement is one that returns rows, even if there are none.
     */
    bool answers_rows;
    /**
     * Whether it inserts, changes or deletes rows.
     */
    bool changes_rows;
    /**
     * Whether a transaction that was open before the SQL string runs may have ended afterwards.
     */
    bool may_end_transaction;
    /**
     * Reserved for later versions.
     */
    uint32_t reserved[4];
} quorate_sql;

/**
 * A part of an SQL string, in bytes.
 */
typedef struct quorate_span {
    /**
     * The offset of the first byte.
     */
    size_t start;
    /**
     * The number of bytes.
     */
    size_t length;
} quorate_span;

/**
 * The caller's buffers for one column. The caller sets all members except those marked as outputs. Buffers must
 * be aligned for their elements.
 */
typedef struct quorate_column {
    /**
     * The `quorate_type` to read the column as. `QUORATE_TYPE_NULL` skips the column.
     */
    int32_t kind;
    /**
     * `max_rows` elements: `uint8_t` for bool, `int64_t` for int64, for date (days from 1970-01-01) and for
     * timestamp (microseconds from 1970-01-01T00:00:00Z, rounded down), `double` for double, 16 bytes for uuid.
     * Not used for text, blob, decimal and json. The element of a NULL is 0.
     */
    void *values;
    /**
     * For text, blob, decimal and json: `max_rows + 1` elements. Row `i` is the bytes from `offsets[i]` to
     * `offsets[i + 1]`.
     */
    size_t *offsets;
    /**
     * For text, blob, decimal and json: room for `bytes_capacity` bytes. The values of the rows are stored
     * contiguously.
     */
    uint8_t *bytes;
    /**
     * The size of `bytes`.
     */
    size_t bytes_capacity;
    /**
     * Output: the number of bytes that the next row needs in this column, after
     * `QUORATE_STATUS_BUFFER_TOO_SMALL`.
     */
    size_t bytes_needed;
    /**
     * `(max_rows + 7) / 8` bytes: bit `i % 8` of byte `i / 8` is 1 if row `i` is not NULL. May be NULL; a NULL in
     * the column is then a conversion error.
     */
    uint8_t *validity;
    /**
     * Output: the number of rows that are NULL in this column.
     */
    size_t null_count;
} quorate_column;

/**
 * The caller's buffers for values.
 */
typedef struct quorate_value_buffer {
    /**
     * Room for `max_rows` times as many values as there are columns. The values are stored row by row.
     */
    struct quorate_value *values;
    /**
     * Room for `bytes_capacity` bytes. String and blob values point into it.
     */
    uint8_t *bytes;
    /**
     * The size of `bytes`.
     */
    size_t bytes_capacity;
    /**
     * Output: the number of bytes used.
     */
    size_t bytes_used;
    /**
     * Output: the number of bytes that the next row needs, after `QUORATE_STATUS_BUFFER_TOO_SMALL`.
     */
    size_t bytes_needed;
} quorate_value_buffer;

/**
 * The server's description of a column (see PostgreSQL's manual, "Message Formats", RowDescription).
 */
typedef struct quorate_raw_column {
    /**
     * The `oid` of its type. An array of a domain has its own `oid`.
     */
    uint32_t type_number;
    /**
     * The modifier of its type; -1 if there is none.
     */
    int32_t type_modifier;
    /**
     * The `oid` of the table that it comes from, or 0.
     */
    uint32_t table_number;
    /**
     * Its number in that table, or 0.
     */
    uint16_t table_column;
    /**
     * The size of its type in bytes; negative if that varies.
     */
    int16_t type_size;
    /**
     * Whether its values are in binary format. If not, they are in text format.
     */
    bool is_binary;
} quorate_raw_column;

/**
 * The command tag with which the server reports what a statement has done.
 */
typedef struct quorate_command_tag {
    /**
     * `INSERT 0 1`, `CREATE TABLE` and the like, NUL-terminated. All of PostgreSQL's tags fit; a longer one would be
     * truncated.
     */
    char text[64];
} quorate_command_tag;

/**
 * The running totals of a bulk write that is sent in several batches. Set all members to zero before the first batch,
 * and then set `rolls_back` if it applies.
 */
typedef struct quorate_many {
    /**
     * The number of statements in the batches that have succeeded.
     */
    uint64_t statements;
    /**
     * After an error, the position of the statement that caused it, counted from 1 across all batches; 0 if no single
     * statement caused it.
     */
    uint64_t failed;
    /**
     * The number of rows that were inserted, changed or deleted, and the row id of the last one.
     */
    struct quorate_result result;
    /**
     * The number of rows that the statements have returned, not counting those that are counted as changed in
     * `result`.
     */
    uint64_t returned;
    /**
     * Whether something was, or may have been, applied that a rollback cannot undo.
     */
    bool applied;
    /**
     * Whether something was written in the open transaction.
     */
    bool pending;
    /**
     * Input: whether you roll the transaction back after any error. If not, the outcome of an error is also unknown if
     * other rows are in the transaction and it can still be committed.
     */
    bool rolls_back;
    /**
     * Reserved for the library's Python package. Set it to false.
     */
    bool separately;
} quorate_many;

/**
 * Receives a notice and its `quorate_log_level`: `WARN` for a warning, `DEBUG` for the severities LOG and DEBUG, and
 * otherwise `INFO`.
 *
 * A notice has the fields of an error: read it with `quorate_error_message`, `quorate_error_detail`,
 * `quorate_error_hint`, `quorate_error_sqlstate` and `quorate_error_field`. It is valid during the call, and must not be
 * freed. Called on the thread that reads the server's response. It must make no call that uses a connection.
 */
typedef void (*quorate_notice_fn)(void *user_data,
                                  int32_t level,
                                  const struct quorate_error *notice);

/**
 * Returns true to cancel the call that waits on this thread.
 *
 * Called on the thread of a call that uses the cancel handle, between two waits: after one of the application's signal
 * handlers has interrupted the wait, and every half second. It must not use the connection of the call.
 */
typedef bool (*quorate_interrupt_fn)(void *user_data);

/**
 * Returns the `context` of a statement's report, such as the caller's span. Called once for each statement, on the thread
 * of the call that sends it. It must not use the pool.
 */
typedef void *(*quorate_begin_fn)(void *user_data);

/**
 * The report of a completed statement. The report and everything it points to are valid during the call of the hook.
 * The strings are not NUL-terminated. Later versions add members at the end.
 */
typedef struct quorate_report {
    /**
     * The number of bytes of this struct that the library has filled in.
     */
    size_t size;
    /**
     * The pointer that the `begin` callback returned for the statement; NULL if there is none.
     */
    void *context;
    /**
     * The SQL string, as the application passed it.
     */
    struct quorate_bytes sql;
    /**
     * The parameters, if the option `report_values` is on. There are none for a bulk write.
     */
    const struct quorate_value *params;
    size_t params_len;
    /**
     * The number of parameter sets: 1, or the number of rows in one round trip of `quorate_connection_exec_many`.
     */
    uint64_t sets;
    /**
     * When the call began, in nanoseconds since 1970.
     */
    uint64_t started_ns;
    /**
     * The duration of the statement. For a query, it lasts until the rows have been read or closed.
     */
    uint64_t duration_ns;
    /**
     * The part of that time that it took to get a connection: to wait for one, to find the leader, to connect.
     */
    uint64_t wait_ns;
    /**
     * The address of the node or instance of the last attempt. Empty if that attempt got no connection.
     */
    struct quorate_bytes node;
    /**
     * The number of rows that were read.
     */
    uint64_t rows_returned;
    /**
     * The number of rows that were inserted, changed or deleted; -1 after an error, and if the number is unknown
     * because the rows or the result were not read.
     */
    int64_t rows_changed;
    /**
     * The error, with the outcome of the statement; NULL after success. It belongs to the library.
     */
    const struct quorate_error *error;
    /**
     * How many times the statement was retried.
     */
    uint32_t retries;
    /**
     * Whether the write was part of a group commit.
     */
    bool is_grouped;
    /**
     * Whether the response to the write was lost, and its receipt showed that it was applied.
     */
    bool is_settled;
    /**
     * `dqlite`, `picodata` or `postgresql`.
     */
    struct quorate_bytes system;
    /**
     * The name of the database.
     */
    struct quorate_bytes database;
    /**
     * For `quorate_report_span`.
     */
    const void *internal;
} quorate_report;

/**
 * Receives the report of a statement, once for each call of `begin`. Called on the thread of the call in which the
 * statement completes, before that call returns. It must not use the pool.
 */
typedef void (*quorate_hook_fn)(void *user_data,
                                const struct quorate_report *report);

/**
 * Something that happened during a span.
 */
typedef struct quorate_trace_event {
    /**
     * What happened: `retry`.
     */
    struct quorate_bytes name;
    /**
     * When it happened, in nanoseconds since 1970.
     */
    uint64_t time_ns;
    /**
     * The attributes of the event, in the same form as those of a span.
     */
    const struct quorate_value *attributes;
    size_t attributes_len;
} quorate_trace_event;

/**
 * A statement described as an OpenTelemetry span of the kind `client`. Its start time and duration are in the report.
 * Later versions add members at the end.
 */
typedef struct quorate_trace_span {
    /**
     * The number of bytes of this struct that the library has filled in.
     */
    size_t size;
    /**
     * The command and the first table, such as `INSERT fruit`.
     */
    struct quorate_bytes name;
    /**
     * The standard attributes, and those that begin with `quorate.`: strings, integers, doubles and booleans. The
     * `name` of each value is the attribute's key.
     */
    const struct quorate_value *attributes;
    size_t attributes_len;
    /**
     * The description for the span status `error`; empty after success.
     */
    struct quorate_bytes error;
    /**
     * An event for each of the first attempts that were retried.
     */
    const struct quorate_trace_event *events;
    size_t events_len;
} quorate_trace_span;

/**
 * Adds the stored nodes to `nodes`, which is empty, with `quorate_nodes_add`; adds none if nothing was stored. Returns
 * 0 on success, or any other number on failure; the error message then includes that number.
 *
 * Called on the thread that looks for the leader, possibly by several threads at once. It must not use the
 * pool.
 */
typedef int32_t (*quorate_store_get_fn)(void *user_data,
                                        struct quorate_nodes *nodes);

/**
 * Stores `nodes`, which are valid during the call, in place of the stored ones. Returns the same as
 * `quorate_store_get_fn`. Called on the pool's background thread.
 */
typedef int32_t (*quorate_store_set_fn)(void *user_data,
                                        const struct quorate_nodes *nodes);

/**
 * Receives the id of the leader and the nodes of the cluster, each time the roles were checked. The list is valid
 * during the call and must not be freed.
 *
 * Called on the app's background thread, which waits for the callback. It must not close or free the app.
 */
typedef void (*quorate_roles_fn)(void *user_data,
                                 uint64_t leader_id,
                                 const struct quorate_nodes *nodes);

/**
 * A function of SQLite, of any type.
 */
typedef void (*quorate_sqlite_function)(void);

/* ======
 * Values
 * ======
 *
 * A parameter is a `quorate_value`, and `quorate_rows_get_value` and `quorate_rows_fetch_values` return such values.
 * The layout is part of the interface: on machines with 64-bit pointers a value is 32 bytes long, with the member
 * `data` at byte 16. Fill a value by hand, or with the `quorate_make_…` functions below.
 */

/* These create the value of a parameter. A string or a blob is not copied: it must outlive the value. */

static inline quorate_value quorate_make_null(void)
{
    quorate_value value = {0, 0, NULL, {0}};
    return value;
}

static inline quorate_value quorate_make_bool(bool truth)
{
    quorate_value value = quorate_make_null();
    value.kind = QUORATE_TYPE_BOOL;
    value.data.integer = truth;
    return value;
}

static inline quorate_value quorate_make_int64(int64_t integer)
{
    quorate_value value = quorate_make_null();
    value.kind = QUORATE_TYPE_INT64;
    value.data.integer = integer;
    return value;
}

static inline quorate_value quorate_make_double(double real)
{
    quorate_value value = quorate_make_null();
    value.kind = QUORATE_TYPE_DOUBLE;
    value.data.real = real;
    return value;
}

static inline quorate_value quorate_make_text(const char *text, size_t length)
{
    quorate_value value = quorate_make_null();
    value.kind = QUORATE_TYPE_TEXT;
    value.data.bytes.pointer = text;
    value.data.bytes.length = length;
    return value;
}

static inline quorate_value quorate_make_blob(const void *bytes, size_t length)
{
    quorate_value value = quorate_make_null();
    value.kind = QUORATE_TYPE_BLOB;
#ifdef __cplusplus
    value.data.bytes.pointer = static_cast<const char *>(bytes);
#else
    value.data.bytes.pointer = bytes;
#endif
    value.data.bytes.length = length;
    return value;
}

static inline quorate_value quorate_make_timestamp(quorate_timestamp timestamp)
{
    quorate_value value = quorate_make_null();
    value.kind = QUORATE_TYPE_TIMESTAMP;
    value.data.timestamp = timestamp;
    return value;
}

/* `days` counts from 1970-01-01. */
static inline quorate_value quorate_make_date(int64_t days)
{
    quorate_value value = quorate_make_int64(days);
    value.kind = QUORATE_TYPE_DATE;
    return value;
}

/* Copies the 16 bytes. */
static inline quorate_value quorate_make_uuid(const uint8_t *bytes)
{
    quorate_value value = quorate_make_null();
    value.kind = QUORATE_TYPE_UUID;
    for (size_t i = 0; i < sizeof value.data.uuid; i++) value.data.uuid[i] = bytes[i];
    return value;
}

static inline quorate_value quorate_make_decimal(const char *text, size_t length)
{
    quorate_value value = quorate_make_text(text, length);
    value.kind = QUORATE_TYPE_DECIMAL;
    return value;
}

static inline quorate_value quorate_make_json(const char *text, size_t length)
{
    quorate_value value = quorate_make_text(text, length);
    value.kind = QUORATE_TYPE_JSON;
    return value;
}

/* Returns `value` with the name of its parameter. The name is not copied. */
static inline quorate_value quorate_make_named(const char *name, size_t length, quorate_value value)
{
    value.name = name;
    value.name_length = UINT32_MAX;
    if (length < UINT32_MAX) value.name_length = length & UINT32_MAX;
    return value;
}

#ifdef __cplusplus
extern "C" {
#endif // __cplusplus

/* ======
 * Status
 * ======
 *
 * Every function that can fail returns a `quorate_status`. 0 is success, and every other number says what went wrong.
 * A number is never reused and never changes its meaning. Treat an unknown number as a generic error.
 */

/**
 * Returns a short description of a status, in lower case, such as `no leader available`. The text of an error uses the
 * same words. The result is a static, NUL-terminated string. Returns `unknown status` for an unknown number.
 */
const char *quorate_status_text(int32_t status);

/* ======
 * Errors
 * ======
 *
 * Every function that can fail has a last parameter `out_error`, which may be NULL. If it is not NULL and the function
 * fails, it is set to an error, which the caller owns and frees with `quorate_error_free`. If the function succeeds,
 * it is set to NULL. The strings of an error are valid until the error is freed, are NUL-terminated, and contain no
 * passwords or keys. Any thread may read an error.
 */

/**
 * Returns the status that the failing function returned. Returns `QUORATE_STATUS_OK` for NULL.
 */
quorate_status quorate_error_status(const struct quorate_error *error);

/**
 * Returns what became of the statement. Returns `QUORATE_OUTCOME_NOT_SENT` for NULL.
 *
 * With `QUORATE_OUTCOME_UNKNOWN` the statement may have been applied: running it again may apply it twice.
 */
quorate_outcome quorate_error_outcome(const struct quorate_error *error);

/**
 * Reports whether the call can be retried without the risk of applying the statement twice, and with a chance of
 * success: nothing was applied, and the cause is transient.
 *
 * For an error in a transaction, the result is about the whole transaction: true means that nothing of it was applied,
 * nor will be once it is freed, and that it can be retried from the beginning. It is false if a part may have been
 * applied (see "Transactions").
 */
bool quorate_error_is_retryable(const struct quorate_error *error);

/**
 * Gets the server's error code; for dqlite this is SQLite's extended result code. Returns whether there is one, and
 * sets `out_code` to 0 if not. `out_code` may be NULL.
 */
bool quorate_error_code(const struct quorate_error *error,
                        int32_t *out_code);

/**
 * Returns the complete text of the error, for a log: the node, the kind, the message, the outcome if it is unknown,
 * and the error of each node that was tried. It is one line, unless the server's message has several. `out_len` may be
 * NULL. Returns NULL for NULL.
 */
const char *quorate_error_text(const struct quorate_error *error,
                               size_t *out_len);

/**
 * Returns the message that says what happened, without the kind and the node. `out_len` may be NULL. Returns NULL
 * for NULL.
 */
const char *quorate_error_message(const struct quorate_error *error,
                                  size_t *out_len);

/**
 * Returns the message that came with `quorate_error_code`, such as SQLite's, without the context and the advice that
 * `quorate_error_message` adds. Returns NULL if there is no code. `out_len` may be NULL.
 *
 * Since 0.4.0.
 */
const char *quorate_error_code_message(const struct quorate_error *error,
                                       size_t *out_len);

/**
 * Returns additional detail from the server, or NULL if there is none. For PostgreSQL this is the detail, such as
 * `Key (id)=(1) already exists.`; for Picodata it is the complete message, of which `quorate_error_message` returns
 * the innermost sentence. It may contain row data, and is not part of `quorate_error_text`. `out_len` may be NULL.
 */
const char *quorate_error_detail(const struct quorate_error *error,
                                 size_t *out_len);

/**
 * Returns PostgreSQL's hint on how to fix the error, or NULL if there is none. `out_len` may be NULL.
 */
const char *quorate_error_hint(const struct quorate_error *error,
                               size_t *out_len);

/**
 * Returns the token of a write whose outcome is unknown, or NULL if there is none. Tokens need the option
 * `exactly_once`. A token can be stored, and passed to `quorate_pool_settle` in any process. `out_len` may be NULL.
 *
 * Since 0.2.0.
 */
const char *quorate_error_token(const struct quorate_error *error,
                                size_t *out_len);

/**
 * Returns the five characters of the SQLSTATE, or NULL if the server sent none. `out_len` may be NULL.
 */
const char *quorate_error_sqlstate(const struct quorate_error *error,
                                   size_t *out_len);

/**
 * Returns a field of PostgreSQL's error; `field` is a `quorate_field`. Returns NULL if the server has not sent the
 * field, or if there is no such field. Picodata sends only the severity, and dqlite sends no fields. Line numbers
 * and positions are decimal numbers. No field is part of `quorate_error_text`. `out_len` may be NULL.
 */
const char *quorate_error_field(const struct quorate_error *error,
                                int32_t field,
                                size_t *out_len);

/**
 * Returns the address of the node that the call went to, or NULL if it went to none. `out_len` may be NULL.
 */
const char *quorate_error_node(const struct quorate_error *error,
                               size_t *out_len);

/**
 * If several nodes were tried, returns the number of causes: the errors of the individual nodes. Returns 0 otherwise,
 * and for NULL.
 */
size_t quorate_error_causes(const struct quorate_error *error);

/**
 * Returns the address of the node with the cause `index`, counted from 0, or NULL if there is no such cause.
 * `out_len` may be NULL.
 */
const char *quorate_error_cause_node(const struct quorate_error *error,
                                     size_t index,
                                     size_t *out_len);

/**
 * Returns the error of the node with the cause `index`, or NULL if there is no such cause. It belongs to `error`: it
 * is valid until `error` is freed, and must not be freed itself.
 */
const struct quorate_error *quorate_error_cause(const struct quorate_error *error,
                                                size_t index);

/**
 * Frees an error. NULL is allowed.
 */
void quorate_error_free(struct quorate_error *error);

/* ==============
 * Configurations
 * ==============
 *
 * A configuration is used to open a pool or a cluster client. It consists of a connection string, options that are set
 * by name, and callbacks.
 *
 * The documentation of each callback type says on which thread it is called. A callback may be called by several
 * threads at once, and must return normally: neither an exception nor a `longjmp` may leave it. It may use the
 * library, but not the pool that calls it, unless the documentation of its type says so. Its `destroy` function is
 * called exactly once, with its `user_data`, when the configuration and everything opened with it are gone, or when
 * the function that takes the callback fails.
 */

/**
 * Creates a configuration from a connection string:
 *
 * - `dqlite://10.0.0.1:9001,10.0.0.2:9001,[::1]:9001/app?pool_max_conns=20&timeout=5s`
 * - `picodata://app:secret@10.0.0.1:4327,10.0.0.2:4327/app?sslmode=verify-full&sslrootcert=ca.crt`
 * - `postgres://app@db1,db2:5433/app`
 * - `host=db1,db2 port=5432,5433 user=app password='it\'s' dbname=app`
 * - `dqlite:///var/lib/app/main`: the embedded database `main` in the data directory `/var/lib/app`, whose node runs
 *   on this machine; `dqlite://./data/main` is relative to the working directory
 * - `dqlite://:memory:`: a temporary database for tests, which is removed with its last pool
 *
 * For dqlite a host is `host:port`, `[IPv6]:port`, `@name` for an abstract Unix socket, or a percent-encoded path
 * for a Unix socket (`%2Frun%2Fapp.sock`). The path of the URL is the name of the database.
 *
 * For Picodata and PostgreSQL a host is a name, an IP address, or a directory with a Unix socket
 * (`%2Frun%2Fpostgresql`). Settings that the string leaves out are taken from the service file and the environment
 * (PGHOST, PGUSER, PGPASSWORD and so on), as in libpq.
 *
 * One node or instance is enough: the others are discovered from the cluster. Special characters in values are
 * percent-encoded in a URL, and quoted after `keyword=`.
 */
quorate_status quorate_config_new(const char *url,
                                  size_t url_len,
                                  struct quorate_config **out_config,
                                  struct quorate_error **out_error);

/**
 * Sets an option by its name, as in a connection string, but without percent-encoding the value. Durations are written
 * as `1h30m`, `500ms` or as a plain number of seconds.
 *
 * The options are those of docs/options.md.
 *
 * Options of all databases:
 *
 * - `timeout` (default 30s): the deadline of each call that sets none; 0 is no deadline. For `wait_balanced`, the default is 10m
 * - `acquire_timeout` (default 10s): the longest time that a call waits for a connection, including the lookup of the leader; 0 is no separate limit
 * - `pool_max_conns` (default 10): the maximum number of connections to one node
 * - `pool_min_conns` (default 0): the number of connections that are kept open
 * - `pool_max_conn_lifetime` (default 1h): the age after which a connection is closed once it is idle; 0 is never
 * - `pool_max_conn_lifetime_jitter` (default 6m): a random duration of up to this is added to each lifetime, so that connections do not all close at once
 * - `pool_max_conn_idle_time` (default 30m): the idle time after which a connection is closed (checked every 30 s); 0 is never
 * - `pool_health_check_period` (default 1m): how often the pool restores the number of connections that are kept open
 * - `statement_cache` (default 128): the number of prepared statements that a connection keeps; 0 prepares none, for a transaction pooler
 * - `placeholders` (default native): the style of parameters: `native`, `question` (`?`), `named` (`:name`), `numbered` (`$1`), `sqlite` ([`$1` is a name](sql.md#numbered-parameters)), `pyformat` (psycopg's `%s` or `%(name)s`, with `%%` for `%` in a statement that has one; any other may have the native style). PostgreSQL's native style is `$1`; dqlite accepts all its native styles with each value
 * - `sslmode` (default prefer): `disable`, `allow`, `prefer`, `require`, `verify-ca`, `verify-full`; for dqlite, the default is `disable`, which [a node off loopback](operations.md#use-tls) must be given explicitly, and `allow` and `prefer` are not supported. For Picodata and PostgreSQL, the default is `verify-full` if `sslrootcert` is given, and `require` if only `sslcert` is; the option is ignored on a Unix socket. `allow` and `prefer` protect only against passive eavesdropping
 * - `sslrootcert`: the file of CA certificates, or `system`
 * - `sslcert`, `sslkey`: the files of the client's certificate and its key
 * - `sslservername`: the name to look for in the server's certificate instead of the host
 * - `dial_timeout` (default 5s): the time limit for opening one connection, including TLS
 * - `keepalives` (default on): whether the server of an idle connection is probed, which also keeps firewalls from dropping the connection
 * - `keepalives_idle`, `keepalives_interval`, `keepalives_count` (default 60s, 10s, 3): the idle time before the first probe, the time between probes, and the number of probes without a response after which the connection is closed; 0 is the system's default
 * - `tcp_user_timeout` (default 0): how long sent data may remain unacknowledged; a number alone is in milliseconds; 0 is the system's default. A server does not read while it runs a statement, so this must be longer than any statement
 * - `on_connect`: the statements that run on each new connection, separated by `;`: `PRAGMA …`, `SET …`
 * - `session_reset` (default auto): when a session is reset for its next user: `auto` after statements that may have changed it, calls of unknown functions included; `always` after any; `explicit` only after SET and the like
 * - `exactly_once` (default off): whether each commit leaves a receipt in the table `quorate_receipts`, which shows whether it was applied if its response is lost. See docs/exactly-once.md
 * - `consistency` (default leader): the read consistency level: `leader` trusts the server that responds, `linearizable` has a quorum confirm that the statement sees every acknowledged write. That is supported on dqlite, and for queries on Picodata (docs/picodata.md), but not on PostgreSQL.
 * - `multiplexing` (default reads): which calls on a pool share a connection instead of waiting for one: `reads` the queries of Picodata and a remote dqlite; `on` also single statements that may write, as any of PostgreSQL may; `off` none. See docs/multiplexing.md
 * - `log_slow` (default 0): a statement that takes this long is logged as a warning, or to standard error if the program has no logger; 0 logs none. See docs/tracing.md
 * - `report_values` (default off): whether the statement hook gets the parameters, and whether spans and the slow query log show parameters, literals and the server's messages
 *
 * Options of dqlite:
 *
 * - `busy_timeout` (default 5s): how long a statement waits while another connection holds the write lock; 0 is no wait, except on the engine behind transactions of less than 50 ms. A transaction that has read a table does not wait.
 * - `transaction_mode`, `_txlock` (default immediate): how a transaction begins if the program names no mode: `immediate` waits for the write lock, for up to `busy_timeout`; `deferred` takes the lock at the first write, which may fail after a read; `exclusive`. `_txlock` is go-sqlite3's name for this option
 * - `group_commit` (default pool): which concurrent writes the driver puts into one commit, on a server that shares none itself: `pool` those made directly on the pool, `on` also those on checked-out connections, such as those of database/sql, `off` none. See docs/old-servers.md
 * - `max_staleness` (default 0s): lets a pool on a follower read its own replica if that is no further behind the leader than this; 0 is off. It needs an embedded database or an app, and excludes `consistency=linearizable`
 * - `rewrite` (default on): whether statements are rewritten so that times and decimal numbers compare by their values; `off` sends SQL as it is written. See docs/types.md
 * - `sqlite_values` (default off): whether values are sent as by SQLite's other drivers: a time with its own offset and not in UTC, and a string of digits also to a column that rounds it. The replacement for go-dqlite sets it
 * - `convert_types` (default on): whether values in columns declared BOOLEAN, DATE, DATETIME or TIMESTAMP are returned as booleans and timestamps; `off` returns the integers and strings that are stored
 * - `early_answers` (default off): whether the statements of a write transaction may show commits that are not durable yet, so that concurrent transactions share their commits. Its COMMIT waits for them. See docs/dqlite.md
 * - `max_message` (default 4294967295): the largest response that is accepted, in bytes
 * - `refresh` (default on): whether the nodes are learned from the leader, and written to the store; `off` asks only the given hosts or those of the store, and the leader that they name.
 * - `refresh_interval` (default 30s): how often the list of nodes is read; after an error, it is read at once
 * - `store`: the file for the list of nodes, which is kept up to date: `….yaml`, or SQLite for any other name
 * - `address`: `host:port` at which other nodes reach the node of an embedded database; it is saved in the data directory
 * - `join`: the nodes whose cluster an embedded database joins, separated by commas; used until it has joined
 * - `node_process` (default auto): where the node of an embedded database runs: `separate` in a process of its own, or the open fails; `caller` in this process; `auto` in a process of its own if the `quorate` executable is found
 * - `node_linger` (default 2s): how long the node of an embedded database keeps running after its last user has closed it, if that process opens and closes it repeatedly. One with an `address` runs until that process ends. 0 always stops it
 * - `attempt_timeout` (default 15s): how long one node may take to name the leader
 * - `probe_limit` (default 10): how many nodes are asked at once
 * - `probe_delay` (default 250ms): the longest that the last known leader may take before other nodes are asked too
 * - `backoff_factor`, `backoff_cap` (default 50ms, 250ms): the first delay between leader lookups, which doubles with jitter, and its maximum; in the first two seconds, as during an election, it doubles only once
 * - `retry_limit` (default 0): how often a lookup that found no leader is retried; 0 is until the deadline
 *
 * Options of the node of an embedded database:
 *
 * - `bind_address`: `host:port` on which the node listens, if that is not its `address`
 * - `monitor`: `host:port` at which the node serves [`/livez`, `/readyz` and `/metrics`](monitoring.md) over HTTP
 * - `quota`: the size, such as `2GiB`, beyond which [all databases together may not grow](sizing.md#quota); with `auto`, as without it, that follows from the disk or the memory
 * - `storage`: `disk`, where [the databases may be larger than the memory](sizing.md#storage), or `memory`. The directory records it; a new one has `disk`
 * - `extensions`: the files of [loadable extensions](extensions.md), separated by commas; without it, those of `QUORATE_EXTENSIONS`. Their code is run, so accept no connection string from a source that you do not trust
 * - `network_latency`: the one-way latency to the other nodes, 1ms to 1h; a follower that hears nothing for 15 to 30 times as long starts an election. Without it, that is 3 to 6 s
 * - `fast_election`: whether a follower starts an election as soon as the leader accepts no connections or hangs. Without it: on in a directory that quorate has set up, unless `network_latency` is given
 * - `snapshot_params`: the snapshot threshold, which is the number of log entries between two snapshots, and the number of trailing entries kept after one, as in `1024,8192`. Without it, the log follows the size of the data
 * - `auto_recovery`: whether the node starts with what is left of a corrupt log; by default only if that loses nothing, or its cluster has other voters
 * - `pool_threads`: the number of threads for SQLite's work; 4 without it
 * - `stop_timeout`: how long the node may take to stop; 10s without it
 * - `initial_cluster`: in place of `join`, all nodes that [start a cluster together](cluster.md#the-same-command-on-every-node), separated by commas; it needs `address`
 * - `voters`, `standbys`: how many of each the cluster should have; 3 without them
 * - `roles_interval`: how often the leader checks the roles; 30s without it
 * - `failure_domain`, `weight`: numbers by which [roles](cluster.md#roles) are assigned: voters are spread over the domains, such as availability zones, and lower weights are preferred
 *
 * Options of Picodata and PostgreSQL:
 *
 * - `user` (default the system's user): the user
 * - `password`: the password; without one, the passfile is searched
 * - `passfile` (default `~/.pgpass`): a file with lines `host:port:database:user:password`; read for each new connection, and ignored if others than its owner can read it
 * - `dbname` (default the user): the database; Picodata accepts any name
 * - `application_name`, `fallback_application_name`: a name that the server may show
 * - `options`: options for the server; for Picodata `name=value,name=value`
 * - `connect_timeout` (default 5s): libpq's name for `dial_timeout`, in seconds; 0 is no limit
 * - `allow_cleartext_password` (default off): whether a password may be sent in clear text over a connection without TLS
 * - `transaction_guard` (default on): whether transactions are refused on Picodata, which accepts `BEGIN` and ignores it
 * - `parameter_types` (default auto): on PostgreSQL, `value` gives every parameter but a string [the type of its value](postgres.md#values), as psycopg does; Python has only that
 * - `crash_guard` (default on): whether statements and values that crash or corrupt a Picodata instance are refused; see [Picodata](picodata.md#what-crashes-or-corrupts-an-instance)
 * - `wait_for_cluster` (default on): whether a call on Picodata is retried until its deadline while no instance can be reached, while it is [held back](picodata.md#what-the-driver-holds-back), or while none can run a read, a bulk insert or a write to a global table yet; `off` returns that error at once; `switchover` waits only for what is held back, and for up to 5 s for a query, or a write to one bucket, that is refused while a master is replaced
 * - `startup_parameters`: settings that each session starts with: `search_path=app TimeZone=UTC`, with a backslash before a space or a backslash in a value. Picodata ignores those that it does not know
 * - `balance` (default round_robin): how the next instance is chosen: `round_robin`, `random`, `least_busy`, `lowest_latency`
 * - `sharding` (default auto): whether a statement is sent to the master of its bucket if the server reports it (Picodata 26.1 and later): `auto`, `off`
 * - `sharding_delay` (default 15s): how long all instances must agree on the location of the buckets where [no proof](picodata.md#adding-and-removing-a-replicaset) can be had, before statements and `ShardingKey` use it, and how long a pause between moves must be before statements are no longer held back; their maps lag by up to 10 s
 * - `rows_in_flight` (default 256): how many rows `exec_many`, `ExecMany` and `executemany` send before they wait for the results, up to 65536 ([bulk inserts](many-rows.md#picodata)); Python sends PostgreSQL at least 1024
 * - `role` (default any): the role of the instances that are used: `any`, `master`, `replica`; the user must be allowed to read `_pico_replicaset`
 * - `tier`: the tiers whose instances are used, separated by commas; all by default
 * - `forbidden_tiers`: the tiers whose instances get no calls, separated by commas
 * - `failure_domain`: instances that share the most of `name=value,name=value` are preferred
 * - `topology` (default on): whether the instances are learned from the cluster; `off` uses only the given hosts
 * - `topology_interval` (default 500ms): how often the list of instances is read; after an error, it is read at once
 * - `service_url`: the connection string of the instance from which that list is read while it knows a Raft leader; by default any instance of the pool
 * - `require_auth`: the authentication methods that the server may request: `scram-sha-256`, `md5`, `password`, `none`, separated by commas; with a `!` before each, those that it may not request
 * - `channel_binding` (default disable): whether authentication is bound to its TLS connection, so that an attacker in the middle cannot forward it: `disable`, `prefer`, `require`; Picodata does not support it
 * - `ssl_min_protocol_version`, `ssl_max_protocol_version` (default TLSv1.2, TLSv1.3): the oldest and the newest version of TLS that are used
 * - `sslcrl`, `sslcrldir`: a file of revocation lists in PEM, and a directory of them that `openssl rehash` has prepared; without either, `~/.postgresql/root.crl` if it exists. Each CA of the chain needs a current list
 * - `sslsni` (default on): whether the host name is sent in plain text when TLS starts
 * - `sslcertmode` (default allow): `disable` never sends the client's certificate
 * - `sslnegotiation` (default postgres): `direct` starts TLS without asking the server first, which saves a round trip; needs PostgreSQL 17
 * - `requiressl` (default off): an old name for `sslmode=require`
 * - `sslpassword`, `sslcompression`: accepted without effect: an encrypted key is refused, and nothing is compressed
 * - `target_session_attrs` (default any): the servers on which sessions are opened: `any`, `read-write`, `read-only`, `primary`, `standby`, `prefer-standby`; for Picodata only `any`, see `role`
 * - `load_balance_hosts` (default disable): the order in which the hosts are tried: `disable` (as given), `random`; without effect on Picodata, see `balance`
 * - `client_encoding`, `gssencmode`, `gssdelegation`, `requirepeer`, `min_protocol_version`, `max_protocol_version`: accepted only with values that need no unsupported feature, such as `gssencmode=disable`
 */
quorate_status quorate_config_set(const struct quorate_config *config,
                                  const char *option,
                                  size_t option_len,
                                  const char *value,
                                  size_t value_len,
                                  struct quorate_error **out_error);

/**
 * Sets the store that holds the nodes of a dqlite cluster. It replaces the hosts of the connection string.
 */
quorate_status quorate_config_set_store(const struct quorate_config *config,
                                        const struct quorate_store *store,
                                        struct quorate_error **out_error);

/**
 * Sets the callback that receives the library's log messages. Without one they are discarded, except for a few
 * important warnings, which go to standard error, for example those of the option `log_slow`. `user_data` and
 * `destroy` may be NULL.
 */
quorate_status quorate_config_set_log(const struct quorate_config *config,
                                      quorate_log_fn log,
                                      void *user_data,
                                      quorate_destroy_fn destroy,
                                      struct quorate_error **out_error);

/**
 * Sets the callback that opens network connections. If TLS is configured, it runs over the socket that the callback
 * returns. `user_data` and `destroy` may be NULL.
 */
quorate_status quorate_config_set_dial(const struct quorate_config *config,
                                       quorate_dial_fn dial,
                                       void *user_data,
                                       quorate_destroy_fn destroy,
                                       struct quorate_error **out_error);

/**
 * Gets the value of an option by its name, written as `quorate_config_set` accepts it. `out_value` is set to NULL if
 * the option has no value, and for a password, which is never returned.
 */
quorate_status quorate_config_get(const struct quorate_config *config,
                                  const char *option,
                                  size_t option_len,
                                  struct quorate_buffer **out_value,
                                  struct quorate_error **out_error);

/**
 * Gets the name of the database.
 */
quorate_status quorate_config_name(const struct quorate_config *config,
                                   struct quorate_buffer **out_name,
                                   struct quorate_error **out_error);

/**
 * Gets the configuration as a connection string, for logs: with the absolute path of the data directory, with the name
 * of a temporary (`:memory:`) database, and without secrets.
 *
 * Since 0.2.0.
 */
quorate_status quorate_config_url(const struct quorate_config *config,
                                  struct quorate_buffer **out_url,
                                  struct quorate_error **out_error);

/**
 * Creates an independent copy. The copy shares the callbacks.
 */
quorate_status quorate_config_copy(const struct quorate_config *config,
                                   struct quorate_config **out_config,
                                   struct quorate_error **out_error);

/**
 * Frees a configuration. Pools that were opened with it continue to work. NULL is allowed.
 */
void quorate_config_free(struct quorate_config *config);

/* ======
 * Events
 * ======
 *
 * Changes that a pool notices in its cluster.
 */

/**
 * Sets the callback that receives events. `user_data` and `destroy` may be NULL.
 */
quorate_status quorate_config_set_event(const struct quorate_config *config,
                                        quorate_event_fn event,
                                        void *user_data,
                                        quorate_destroy_fn destroy,
                                        struct quorate_error **out_error);

/* ==============
 * Load balancing
 * ==============
 *
 * A callback can choose the Picodata instance for each call, if the choices of the option `balance` are not
 * enough. In a dqlite cluster calls go to the leader, so the callback is never called.
 */

/**
 * Sets the callback that chooses among the Picodata instances. It replaces the option `balance`, and setting that
 * option later replaces the callback. For dqlite it is stored but never called. `user_data` and `destroy` may be NULL.
 */
quorate_status quorate_config_set_balance(const struct quorate_config *config,
                                          quorate_balance_fn balance,
                                          void *user_data,
                                          quorate_destroy_fn destroy,
                                          struct quorate_error **out_error);

/* ===========
 * Credentials
 * ===========
 *
 * A callback can supply the user and the password of each new connection to PostgreSQL or Picodata: for example a
 * cloud provider's authentication token, or a secret that is rotated while the pool is open.
 */

/**
 * Sets the callback that supplies the user and the password of each new connection. dqlite has no users, so opening a
 * dqlite pool fails if this callback is set. `user_data` and `destroy` may be NULL.
 *
 * Since 0.2.0.
 */
quorate_status quorate_config_set_credentials(const struct quorate_config *config,
                                              quorate_credentials_fn credentials,
                                              void *user_data,
                                              quorate_destroy_fn destroy,
                                              struct quorate_error **out_error);

/* =======================================================
 * TLS with in-memory certificates and custom verification
 * =======================================================
 *
 * The options `sslrootcert`, `sslcert` and `sslkey` name files. These functions are for a binding whose language keeps
 * certificates in memory, and has its own rules to verify them.
 */

/**
 * Sets a callback that verifies the certificate chain of each server, in addition to the checks that `sslmode` and
 * `sslrootcert` require. The library verifies that the server has the private key. With this callback set, opening a
 * pool fails if an unencrypted connection is possible: with `sslmode` `disable`, `allow` or `prefer`, or with
 * PostgreSQL on a Unix socket. `user_data` and `destroy` may be NULL.
 *
 * Since 0.3.0.
 */
quorate_status quorate_config_set_tls_verifier(const struct quorate_config *config,
                                               quorate_verify_fn verify,
                                               void *user_data,
                                               quorate_destroy_fn destroy,
                                               struct quorate_error **out_error);

/**
 * Sets the client's certificate chain and private key, both in PEM, in place of the files `sslcert` and `sslkey`. They
 * are checked when a pool is opened. If a server lists the CAs that it accepts, and none of them has issued the chain,
 * no client certificate is sent.
 *
 * Since 0.3.0.
 */
quorate_status quorate_config_set_tls_identity(const struct quorate_config *config,
                                               const char *chain,
                                               size_t chain_len,
                                               const char *key,
                                               size_t key_len,
                                               struct quorate_error **out_error);

/* =====
 * Pools
 * =====
 *
 * Open a pool once, from a connection string or a configuration, and use it from every thread. It finds the
 * leader, follows it when it changes, and keeps connections open. Opening a pool makes no connection: if the
 * cluster cannot be reached, the first call fails.
 */

/**
 * Opens a pool from a connection string such as `dqlite://10.0.0.1:9001,10.0.0.2:9001/app?timeout=5s`. Does not
 * block on the network.
 *
 * Returns `QUORATE_STATUS_CONFIG` if the string is invalid. The error says what is wrong and, for an unknown option,
 * suggests a similar one. See `quorate_config_set` for the options.
 */
quorate_status quorate_pool_open(const char *url,
                                 size_t url_len,
                                 struct quorate_pool **out_pool,
                                 struct quorate_error **out_error);

/**
 * Opens a pool from a configuration, which is copied: later changes to it do not affect the pool.
 */
quorate_status quorate_pool_open_config(const struct quorate_config *config,
                                        struct quorate_pool **out_pool,
                                        struct quorate_error **out_error);

/**
 * Creates another handle to the same pool.
 */
quorate_status quorate_pool_clone(const struct quorate_pool *pool,
                                  struct quorate_pool **out_pool,
                                  struct quorate_error **out_error);

/**
 * Runs statements that return no rows, on a connection of the pool.
 *
 * Several statements in one SQL string run one after the other, up to the first that fails. On dqlite the parameters
 * are distributed over the statements; on Picodata and PostgreSQL several statements cannot have parameters. The
 * result is that of the last statement. If a statement returns rows, they are discarded. `params` may be NULL if
 * `params_len` is 0; `cancel` and `out_result` may be NULL.
 *
 * A statement is retried until the timeout if a server refused it because it is not the leader, or if the
 * statement never left this process. A statement whose outcome is unknown is not retried.
 */
quorate_status quorate_pool_exec(const struct quorate_pool *pool,
                                 const char *sql,
                                 size_t sql_len,
                                 const struct quorate_value *params,
                                 size_t params_len,
                                 int64_t timeout_ms,
                                 const struct quorate_cancel *cancel,
                                 struct quorate_result *out_result,
                                 struct quorate_error **out_error);

/**
 * Runs one statement and returns its rows, which hold a connection of the pool until they are freed.
 *
 * The timeout and the cancel handle also apply to reading the rows. With `QUORATE_TIMEOUT_DEFAULT`, the
 * configured timeout applies to each call that reads. `params` may be NULL if `params_len` is 0; `cancel` may be
 * NULL.
 */
quorate_status quorate_pool_query(const struct quorate_pool *pool,
                                  const char *sql,
                                  size_t sql_len,
                                  const struct quorate_value *params,
                                  size_t params_len,
                                  int64_t timeout_ms,
                                  const struct quorate_cancel *cancel,
                                  struct quorate_rows **out_rows,
                                  struct quorate_error **out_error);

/**
 * Reads any number of rows of a Picodata table, whereas an ordinary query fails above 5,000 rows. `sql` is a
 * `SELECT … FROM` on one table, with or without `WHERE`. The other arguments are as for `quorate_pool_query`; `cancel`
 * may be NULL.
 *
 * The rows come in the order of the primary key, and are read page by page in constant memory. A page that fails is
 * retried, possibly on another instance. With `QUORATE_TIMEOUT_DEFAULT`, each page has the configured timeout, or else
 * two minutes. A row that exists during the whole scan is returned once, as it was when its page was read. One that is
 * inserted or deleted meanwhile is returned once or not at all. Returns `QUORATE_STATUS_UNSUPPORTED` with dqlite and
 * PostgreSQL.
 *
 * Since 0.3.0.
 */
quorate_status quorate_pool_scan(const struct quorate_pool *pool,
                                 const char *sql,
                                 size_t sql_len,
                                 const struct quorate_value *params,
                                 size_t params_len,
                                 int64_t timeout_ms,
                                 const struct quorate_cancel *cancel,
                                 struct quorate_rows **out_rows,
                                 struct quorate_error **out_error);

/**
 * Sends all statements of a batch at once. The results hold a connection of the pool until they are freed.
 *
 * A batch is not a transaction: each statement has its own result or error, and a statement that fails does not
 * stop those after it. Between BEGIN and COMMIT it does, and that transaction is rolled back. The timeout and the
 * cancel handle apply as for `quorate_pool_query`. `cancel` may be NULL.
 */
quorate_status quorate_pool_send_batch(const struct quorate_pool *pool,
                                       const struct quorate_batch *batch,
                                       int64_t timeout_ms,
                                       const struct quorate_cancel *cancel,
                                       struct quorate_results **out_results,
                                       struct quorate_error **out_error);

/**
 * Begins a transaction on a connection of its own, which returns to the pool when the transaction is freed.
 * `mode` is a `quorate_transaction_mode`. `cancel` may be NULL. The outcome of an error is never
 * `QUORATE_OUTCOME_UNKNOWN`, because beginning a transaction applies nothing.
 */
quorate_status quorate_pool_begin(const struct quorate_pool *pool,
                                  int32_t mode,
                                  int64_t timeout_ms,
                                  const struct quorate_cancel *cancel,
                                  struct quorate_transaction **out_transaction,
                                  struct quorate_error **out_error);

/**
 * Checks out a connection of the pool, until it is closed or freed.
 *
 * Makes no round trip if an idle connection is available. Returns `QUORATE_STATUS_POOL_TIMEOUT` if all
 * connections stay in use. `cancel` may be NULL.
 */
quorate_status quorate_pool_acquire(const struct quorate_pool *pool,
                                    int64_t timeout_ms,
                                    const struct quorate_cancel *cancel,
                                    struct quorate_connection **out_connection,
                                    struct quorate_error **out_error);

/**
 * Settles a token from `quorate_error_token`: asks the database whether that write was applied. If it was not, it
 * never will be, and it can be retried. Any pool for the same database can settle the token, in any process. `cancel`
 * may be NULL.
 *
 * Returns `QUORATE_STATUS_NO_ROWS` if the receipt has expired, after a week, or is in another database. The outcome
 * is still unknown then, as after any other error.
 *
 * Since 0.2.0.
 */
quorate_status quorate_pool_settle(const struct quorate_pool *pool,
                                   const char *token,
                                   size_t token_len,
                                   int64_t timeout_ms,
                                   const struct quorate_cancel *cancel,
                                   bool *out_applied,
                                   struct quorate_error **out_error);

/**
 * Uses a connection of the pool to check that the server responds: with dqlite the leader, with Picodata every
 * instance. `cancel` may be NULL.
 */
quorate_status quorate_pool_ping(const struct quorate_pool *pool,
                                 int64_t timeout_ms,
                                 const struct quorate_cancel *cancel,
                                 struct quorate_error **out_error);

/**
 * Waits until the pool knows its servers: a host of Picodata or PostgreSQL has accepted the login, and Picodata has
 * listed its instances. Unlike `quorate_pool_ping`, it waits for no other instance. Returns at once with dqlite. `cancel`
 * may be NULL.
 *
 * Since 0.4.0.
 */
quorate_status quorate_pool_discover(const struct quorate_pool *pool,
                                     int64_t timeout_ms,
                                     const struct quorate_cancel *cancel,
                                     struct quorate_error **out_error);

/**
 * Waits until a Picodata cluster has finished rebalancing: each replicaset has its share of the buckets, none is
 * moving, and all instances know where they are. Returns at once with dqlite and PostgreSQL. `cancel` may be NULL.
 *
 * While buckets move, after an instance has joined or left, a newly written row may be stored on an instance where a
 * lookup by its key does not find it. This can happen with any driver. Returns `QUORATE_STATUS_TIMEOUT` if the timeout
 * expires first; the error says what the call waited for. The default timeout of this call is ten minutes, unless the
 * option `timeout` is set.
 *
 * Since 0.2.0.
 */
quorate_status quorate_pool_wait_balanced(const struct quorate_pool *pool,
                                          int64_t timeout_ms,
                                          const struct quorate_cancel *cancel,
                                          struct quorate_error **out_error);

/**
 * Closes all idle connections at once, and those in use when they are returned. The pool stays open.
 */
quorate_status quorate_pool_reset(const struct quorate_pool *pool,
                                  struct quorate_error **out_error);

/**
 * Gets a statistic of the pool; `stat` is a `quorate_stat`. Never blocks on the network.
 */
quorate_status quorate_pool_stat(const struct quorate_pool *pool,
                                 int32_t stat,
                                 uint64_t *out_value,
                                 struct quorate_error **out_error);

/**
 * Closes the pool. Calls that wait for a connection fail with `QUORATE_STATUS_CLOSED`, and so do later calls.
 * This call waits until the connections in use have been returned.
 *
 * May be called more than once and from any thread. The handle stays valid and must still be freed. If this call
 * returns `QUORATE_STATUS_TIMEOUT`, the error says how many connections are still in use, and the pool is closed
 * nevertheless.
 */
quorate_status quorate_pool_close(const struct quorate_pool *pool,
                                  int64_t timeout_ms,
                                  struct quorate_error **out_error);

/**
 * Frees a handle. The pool closes when its last handle is freed and its last connection has been returned. This may
 * take up to a second if the pool's background thread is busy. NULL is allowed.
 */
void quorate_pool_free(struct quorate_pool *pool);

/* =========
 * Endpoints
 * =========
 *
 * The connections of a pool to each node or instance that it has connected to, as a snapshot that does not
 * change.
 */

/**
 * Takes a snapshot of the pool's endpoints. Never blocks on the network. The snapshot must be freed.
 */
quorate_status quorate_pool_endpoints(const struct quorate_pool *pool,
                                      struct quorate_endpoints **out_endpoints,
                                      struct quorate_error **out_error);

/**
 * Returns the number of endpoints. Returns 0 for NULL.
 */
size_t quorate_endpoints_len(const struct quorate_endpoints *endpoints);

/**
 * Returns the endpoint `index`, counted from 0 in the order of the addresses, or NULL if there is no such
 * endpoint. It belongs to `endpoints` and is valid until that is freed.
 */
const struct quorate_endpoint *quorate_endpoints_get(const struct quorate_endpoints *endpoints,
                                                     size_t index);

/**
 * Frees a snapshot. NULL is allowed.
 */
void quorate_endpoints_free(struct quorate_endpoints *endpoints);

/* ===========
 * Connections
 * ===========
 *
 * A connection that is checked out of a pool. Only one thread at a time may use it: a call made while another thread
 * is using it returns `QUORATE_STATUS_MISUSE`. A connection is not tied to one socket: outside a transaction, a
 * statement that cannot have been applied is retried on a new socket. Rows, results and a transaction of a connection
 * use it too, and keep it alive. It returns to its pool when it is closed, or when the last of these handles is freed.
 */

/**
 * Runs statements that return no rows on the connection; see `quorate_pool_exec`.
 *
 * Invalidates rows and results that are being read on the connection. `params` may be NULL if `params_len` is 0;
 * `cancel` and `out_result` may be NULL.
 */
quorate_status quorate_connection_exec(const struct quorate_connection *connection,
                                       const char *sql,
                                       size_t sql_len,
                                       const struct quorate_value *params,
                                       size_t params_len,
                                       int64_t timeout_ms,
                                       const struct quorate_cancel *cancel,
                                       struct quorate_result *out_result,
                                       struct quorate_error **out_error);

/**
 * Runs one statement on the connection and returns its rows; see `quorate_pool_query`.
 *
 * The rows are valid until the connection is used for something else. `params` may be NULL if `params_len` is
 * 0; `cancel` may be NULL.
 */
quorate_status quorate_connection_query(const struct quorate_connection *connection,
                                        const char *sql,
                                        size_t sql_len,
                                        const struct quorate_value *params,
                                        size_t params_len,
                                        int64_t timeout_ms,
                                        const struct quorate_cancel *cancel,
                                        struct quorate_rows **out_rows,
                                        struct quorate_error **out_error);

/**
 * Reads any number of rows of a Picodata table on the connection; see `quorate_pool_scan`.
 *
 * The rows are valid until the connection is used for something else. `cancel` may be NULL.
 *
 * Since 0.3.0.
 */
quorate_status quorate_connection_scan(const struct quorate_connection *connection,
                                       const char *sql,
                                       size_t sql_len,
                                       const struct quorate_value *params,
                                       size_t params_len,
                                       int64_t timeout_ms,
                                       const struct quorate_cancel *cancel,
                                       struct quorate_rows **out_rows,
                                       struct quorate_error **out_error);

/**
 * Sends all statements of a batch at once on the connection; see `quorate_pool_send_batch`.
 *
 * The results are valid until the connection is used for something else. `cancel` may be NULL.
 */
quorate_status quorate_connection_send_batch(const struct quorate_connection *connection,
                                             const struct quorate_batch *batch,
                                             int64_t timeout_ms,
                                             const struct quorate_cancel *cancel,
                                             struct quorate_results **out_results,
                                             struct quorate_error **out_error);

/**
 * Prepares a statement, so that an error in it is reported now and its first run is faster. `cancel` may be NULL.
 *
 * A prepared statement is not tied to the connection and can be run on any other. Each connection caches the
 * statements that it has prepared, by their SQL string (the option `statement_cache`). So running the same SQL again
 * does not prepare it again, with or without this call.
 */
quorate_status quorate_connection_prepare(const struct quorate_connection *connection,
                                          const char *sql,
                                          size_t sql_len,
                                          int64_t timeout_ms,
                                          const struct quorate_cancel *cancel,
                                          struct quorate_statement **out_statement,
                                          struct quorate_error **out_error);

/**
 * Begins a transaction on the connection; `mode` is a `quorate_transaction_mode`. `cancel` may be NULL.
 *
 * Until it is committed or rolled back, the functions of the connection run in the transaction too. Returns
 * `QUORATE_STATUS_MISUSE` if a transaction is already open. The outcome of an error is as for
 * `quorate_pool_begin`.
 */
quorate_status quorate_connection_begin(const struct quorate_connection *connection,
                                        int32_t mode,
                                        int64_t timeout_ms,
                                        const struct quorate_cancel *cancel,
                                        struct quorate_transaction **out_transaction,
                                        struct quorate_error **out_error);

/**
 * Makes the open transaction read-only. Afterwards the connection has the settings that it had before, however the
 * transaction ends. Returns `QUORATE_STATUS_MISUSE` if none is open. `cancel` may be NULL.
 *
 * Since 0.4.0.
 */
quorate_status quorate_connection_refuse_writes(const struct quorate_connection *connection,
                                                int64_t timeout_ms,
                                                const struct quorate_cancel *cancel,
                                                struct quorate_error **out_error);

/**
 * Checks that the server responds. `cancel` may be NULL.
 */
quorate_status quorate_connection_ping(const struct quorate_connection *connection,
                                       int64_t timeout_ms,
                                       const struct quorate_cancel *cancel,
                                       struct quorate_error **out_error);

/**
 * Gets a handle that cancels, from any thread, the call that is running on the connection, or the query whose
 * rows are being read, unless these have a cancel handle of their own. Otherwise firing it does nothing, and
 * does not cancel the next call. The handle may outlive the connection, and must be freed.
 */
quorate_status quorate_connection_cancel_handle(const struct quorate_connection *connection,
                                                struct quorate_cancel **out_cancel,
                                                struct quorate_error **out_error);

/**
 * Gets the address of the node that the connection is connected to. It is empty after a failure, while there is no
 * such node.
 */
quorate_status quorate_connection_node(const struct quorate_connection *connection,
                                       struct quorate_buffer **out_address,
                                       struct quorate_error **out_error);

/**
 * Reports in `out_open` whether a transaction is open on the connection, or was lost and has not been rolled
 * back yet.
 */
quorate_status quorate_connection_in_transaction(const struct quorate_connection *connection,
                                                 bool *out_open,
                                                 struct quorate_error **out_error);

/**
 * Reports in `out_lost` whether the connection has lost a session that cannot be replaced, so that every statement returns
 * `QUORATE_STATUS_CLOSED`. A connection pool of your own closes such a connection. Never blocks.
 *
 * Since 0.7.0.
 */
quorate_status quorate_connection_is_lost(const struct quorate_connection *connection,
                                          bool *out_lost,
                                          struct quorate_error **out_error);

/**
 * Returns the connection to its pool, after rolling back a transaction on it. Its rows, results and transaction are
 * invalidated. The handle stays valid, returns `QUORATE_STATUS_CLOSED` from now on, and must still be freed. Closing a
 * second time does nothing, and neither does closing in a child process that has inherited the connection. Blocks for
 * up to a second.
 */
quorate_status quorate_connection_close(const struct quorate_connection *connection,
                                        struct quorate_error **out_error);

/**
 * Closes the connection and its session on the server, instead of returning it to its pool. A transaction on it is
 * rolled back, and its temporary tables, settings and advisory locks are discarded. Otherwise the same as
 * `quorate_connection_close`.
 *
 * Since 0.2.0.
 */
quorate_status quorate_connection_discard(const struct quorate_connection *connection,
                                          struct quorate_error **out_error);

/**
 * For a connection pool of your own: call this when you hand the connection to its next user. That one does not see
 * SQLite's counters, such as `last_insert_rowid()`. With `session_reset=always`, this resets the whole session. In a
 * transaction, it does nothing. Never blocks.
 *
 * Since 0.2.0.
 */
quorate_status quorate_connection_change_user(const struct quorate_connection *connection,
                                              struct quorate_error **out_error);

/**
 * For a connection pool of your own: call this before you run `sql` on a connection that returns to the pool afterwards.
 * Returns `QUORATE_STATUS_MISUSE` where `quorate_pool_exec` does: if `sql` would leave a transaction open, only changes a
 * setting, or reads `last_insert_rowid()` of an earlier call. Never blocks.
 *
 * Since 0.4.0.
 */
quorate_status quorate_connection_check_pool_call(const struct quorate_connection *connection,
                                                  const char *sql,
                                                  size_t sql_len,
                                                  struct quorate_error **out_error);

/**
 * Reports whether the connection is open. Returns false for NULL, and while another thread uses it.
 */
bool quorate_connection_is_open(const struct quorate_connection *connection);

/**
 * Frees a handle. Rows, results and a transaction of the connection continue to work, and keep it alive. NULL
 * is allowed.
 */
void quorate_connection_free(struct quorate_connection *connection);

/* ====================================
 * Waiting for a reply in an event loop
 * ====================================
 *
 * These functions are for a runtime that schedules its own threads, such as Go's, where each call that waits for a
 * server would block an operating system thread. The caller sends a statement (`quorate_connection_submit`), waits
 * until the socket is readable, and then makes the call that runs the statement, which finds the reply there. It must
 * make that call in any case, even if it gave up waiting: the call reports what became of the statement.
 */

/**
 * Sends a statement, and does not wait for the reply.
 *
 * The next call on the connection must be `quorate_connection_query` or `quorate_connection_exec` with the same
 * statement and parameters: it reads the reply, or runs the statement if it was not sent yet. `out_socket` becomes
 * readable when the reply begins to arrive. Its descriptor is -1 if there is nothing to wait for: the reply has begun
 * to arrive; or the statement is not prepared on the connection yet, or cannot be sent, which the next call reports.
 * In the first case, `user_data` is that of the socket, and otherwise NULL. `timeout_ms` also limits that next call,
 * counted from now.
 *
 * `params` may be NULL if `params_len` is 0; `cancel` may be NULL.
 *
 * Since 0.2.0.
 */
quorate_status quorate_connection_submit(const struct quorate_connection *connection,
                                         const char *sql,
                                         size_t sql_len,
                                         const struct quorate_value *params,
                                         size_t params_len,
                                         int64_t timeout_ms,
                                         const struct quorate_cancel *cancel,
                                         struct quorate_socket *out_socket,
                                         struct quorate_error **out_error);

/**
 * Gets the socket of the connection. Its descriptor is -1 after a failure, while there is no socket.
 *
 * Since 0.2.0.
 */
quorate_status quorate_connection_socket(const struct quorate_connection *connection,
                                         struct quorate_socket *out_socket,
                                         struct quorate_error **out_error);

/**
 * Attaches `user_data` to the socket of the connection. It stays attached when the pool reuses the socket for another
 * connection handle. `destroy` is called after the socket is closed, from any thread. Both may be NULL.
 *
 * Since 0.2.0.
 */
quorate_status quorate_connection_set_socket_data(const struct quorate_connection *connection,
                                                  void *user_data,
                                                  quorate_destroy_fn destroy,
                                                  struct quorate_error **out_error);

/**
 * Checks out a connection of the pool for one statement, as `quorate_pool_query` does: if there are several instances,
 * it chooses the one closest to the statement's rows. The time that this takes counts towards the timeout of the
 * statement. `params` may be NULL if `params_len` is 0; `cancel` may be NULL.
 *
 * Since 0.2.0.
 */
quorate_status quorate_pool_acquire_for(const struct quorate_pool *pool,
                                        const char *sql,
                                        size_t sql_len,
                                        const struct quorate_value *params,
                                        size_t params_len,
                                        int64_t timeout_ms,
                                        const struct quorate_cancel *cancel,
                                        struct quorate_connection **out_connection,
                                        struct quorate_error **out_error);

/* =============
 * Sharding keys
 * =============
 *
 * The sharding key consists of the columns of a Picodata table by which its rows are distributed over the instances.
 * With it you can get the bucket of a row, and a connection to the instance that has the bucket. A statement that runs
 * there needs no extra network hop inside the cluster. Any other instance can run the statement too, and during
 * rebalancing, connections go to any instance: see quorate_pool_wait_balanced.
 *
 * A key describes the table as it was when the key was requested. It keeps its pool open, and any thread may use it.
 */

/**
 * Gets the sharding key of a Picodata table. `table` is its name as in the table `_pico_table`. `cancel` may be
 * NULL.
 *
 * If the table is already known, returns at once. Otherwise reads its description over a connection of the pool.
 *
 * Returns `QUORATE_STATUS_UNSUPPORTED` if the table is global, if the database is dqlite or plain PostgreSQL, or if
 * the server is older than 25.5.1 and the user may not read `_pico_tier`. Returns `QUORATE_STATUS_DATABASE` if there
 * is no such table.
 */
quorate_status quorate_pool_sharding_key(const struct quorate_pool *pool,
                                         const char *table,
                                         size_t table_len,
                                         int64_t timeout_ms,
                                         const struct quorate_cancel *cancel,
                                         struct quorate_sharding_key **out_key,
                                         struct quorate_error **out_error);

/**
 * Returns the name of the table, which is NUL-terminated and valid until `key` is freed. `out_len` gets its length and
 * may be NULL. Returns NULL for NULL.
 */
const char *quorate_sharding_key_table(const struct quorate_sharding_key *key,
                                       size_t *out_len);

/**
 * Returns the name of the tier that has the table's buckets, in the same form as `quorate_sharding_key_table`.
 * `out_len` may be NULL. Returns NULL for NULL.
 */
const char *quorate_sharding_key_tier(const struct quorate_sharding_key *key,
                                      size_t *out_len);

/**
 * Returns the number of columns in the key. Returns 0 for NULL.
 */
size_t quorate_sharding_key_columns(const struct quorate_sharding_key *key);

/**
 * Returns the name of a column, which is NUL-terminated and valid until `key` is freed. Columns are counted from 0, in
 * the order for values that are given by position. `out_len` gets the length of the name and may be NULL. Returns NULL
 * if there is no such column.
 */
const char *quorate_sharding_key_column_name(const struct quorate_sharding_key *key,
                                             size_t column,
                                             size_t *out_len);

/**
 * Gets the bucket of a row, from 1 to the number of buckets of the tier. `params` are the row's values for the key
 * columns, by position or by name. Never blocks. `params` may be NULL if `params_len` is 0.
 *
 * A value must have the type of its column, except that an integer is accepted for a double or a decimal. Returns
 * `QUORATE_STATUS_MISUSE` if a column has no value or two values, or if there is no such column, and
 * `QUORATE_STATUS_CONVERSION` if the type of a value does not match its column. Both errors name the column.
 */
quorate_status quorate_sharding_key_bucket(const struct quorate_sharding_key *key,
                                           const struct quorate_value *params,
                                           size_t params_len,
                                           uint64_t *out_bucket,
                                           struct quorate_error **out_error);

/**
 * Checks out a connection of the pool to the master of a row's bucket, or to any instance if the master is not known
 * or cannot be reached. `params` are the row's values for the key columns. Otherwise the same as
 * `quorate_pool_acquire`. `params` may be NULL if `params_len` is 0; `cancel` may be NULL.
 */
quorate_status quorate_sharding_key_acquire(const struct quorate_sharding_key *key,
                                            const struct quorate_value *params,
                                            size_t params_len,
                                            int64_t timeout_ms,
                                            const struct quorate_cancel *cancel,
                                            struct quorate_connection **out_connection,
                                            struct quorate_error **out_error);

/**
 * Creates another handle to the same key.
 */
quorate_status quorate_sharding_key_clone(const struct quorate_sharding_key *key,
                                          struct quorate_sharding_key **out_key,
                                          struct quorate_error **out_error);

/**
 * Frees a key. Connections that were checked out with it continue to work. NULL is allowed.
 */
void quorate_sharding_key_free(struct quorate_sharding_key *key);

/* ============
 * Transactions
 * ============
 *
 * A transaction is begun on a connection (`quorate_connection_begin`) or on a pool (`quorate_pool_begin`),
 * and is rolled back if it is freed without a commit. If its connection breaks or the leader changes, the
 * transaction is lost: nothing of it was applied, its statements fail with `QUORATE_STATUS_DISCONNECTED`, and
 * a new one must be begun.
 *
 * If a statement in a transaction or its commit fails, and `quorate_error_is_retryable` returns true for the error (a
 * lock, a new leader, a broken connection, a timeout), free the transaction and retry it from the beginning.
 * `quorate_error_is_retryable` returns false, with `QUORATE_OUTCOME_UNKNOWN`, if a part may have been applied: the
 * commit was sent and got no reply, or a statement had already ended the transaction.
 */

/**
 * Runs statements that return no rows in the transaction; see `quorate_pool_exec`.
 *
 * Invalidates rows and results that are being read on the connection. `params` may be NULL if `params_len` is 0;
 * `cancel` and `out_result` may be NULL.
 */
quorate_status quorate_transaction_exec(const struct quorate_transaction *transaction,
                                        const char *sql,
                                        size_t sql_len,
                                        const struct quorate_value *params,
                                        size_t params_len,
                                        int64_t timeout_ms,
                                        const struct quorate_cancel *cancel,
                                        struct quorate_result *out_result,
                                        struct quorate_error **out_error);

/**
 * Runs one statement in the transaction and returns its rows; see `quorate_pool_query`.
 *
 * The rows are valid until the connection is used for something else. `params` may be NULL if `params_len` is
 * 0; `cancel` may be NULL.
 */
quorate_status quorate_transaction_query(const struct quorate_transaction *transaction,
                                         const char *sql,
                                         size_t sql_len,
                                         const struct quorate_value *params,
                                         size_t params_len,
                                         int64_t timeout_ms,
                                         const struct quorate_cancel *cancel,
                                         struct quorate_rows **out_rows,
                                         struct quorate_error **out_error);

/**
 * Sends all statements of a batch at once in the transaction; see `quorate_pool_send_batch`.
 *
 * The results are valid until the connection is used for something else. `cancel` may be NULL.
 */
quorate_status quorate_transaction_send_batch(const struct quorate_transaction *transaction,
                                              const struct quorate_batch *batch,
                                              int64_t timeout_ms,
                                              const struct quorate_cancel *cancel,
                                              struct quorate_results **out_results,
                                              struct quorate_error **out_error);

/**
 * Commits the transaction. It ends even if the commit fails, and must still be freed. `cancel` may be NULL.
 *
 * With `QUORATE_OUTCOME_NOT_SENT` and `QUORATE_OUTCOME_REJECTED` nothing was applied. With `QUORATE_OUTCOME_UNKNOWN`
 * (the connection broke, the timeout expired, leadership was lost) everything may have been applied, or nothing.
 */
quorate_status quorate_transaction_commit(const struct quorate_transaction *transaction,
                                          int64_t timeout_ms,
                                          const struct quorate_cancel *cancel,
                                          struct quorate_error **out_error);

/**
 * Rolls the transaction back. It ends, and its changes are undone, even if this call fails: a connection that
 * does not respond is closed, and the server then rolls back. `cancel` may be NULL.
 */
quorate_status quorate_transaction_rollback(const struct quorate_transaction *transaction,
                                            int64_t timeout_ms,
                                            const struct quorate_cancel *cancel,
                                            struct quorate_error **out_error);

/**
 * Sets a savepoint, so that the following part of the transaction can be undone by itself. Savepoints nest.
 * `cancel` may be NULL.
 */
quorate_status quorate_transaction_savepoint(const struct quorate_transaction *transaction,
                                             int64_t timeout_ms,
                                             const struct quorate_cancel *cancel,
                                             struct quorate_error **out_error);

/**
 * Releases the last savepoint, and keeps the changes made since then as a part of the enclosing savepoint or
 * transaction. `cancel` may be NULL. Returns `QUORATE_STATUS_MISUSE` if there is no savepoint.
 */
quorate_status quorate_transaction_release(const struct quorate_transaction *transaction,
                                           int64_t timeout_ms,
                                           const struct quorate_cancel *cancel,
                                           struct quorate_error **out_error);

/**
 * Rolls back to the last savepoint, and releases it. If this fails, the whole transaction is lost. `cancel` may be
 * NULL. Returns `QUORATE_STATUS_MISUSE` if there is no savepoint.
 */
quorate_status quorate_transaction_undo(const struct quorate_transaction *transaction,
                                        int64_t timeout_ms,
                                        const struct quorate_cancel *cancel,
                                        struct quorate_error **out_error);

/**
 * Gets a handle to the connection of the transaction, for functions that only a connection has. It is the
 * same connection: statements on it run in the transaction. The handle must be freed.
 */
quorate_status quorate_transaction_connection(const struct quorate_transaction *transaction,
                                              struct quorate_connection **out_connection,
                                              struct quorate_error **out_error);

/**
 * Frees a transaction, and rolls it back unless it was committed. Blocks for up to a second. NULL is allowed.
 */
void quorate_transaction_free(struct quorate_transaction *transaction);

/* =================================
 * Transactions with automatic retry
 * =================================
 *
 * `quorate_pool_transaction` runs a callback in a transaction and commits it. If the database was busy, or the leader
 * or the connection was lost before the commit was sent, nothing was applied. The whole transaction is then retried
 * after a delay, until the timeout expires.
 */

/**
 * Runs `body` in a transaction on a connection of its own. Commits the transaction if `body` returns
 * `QUORATE_STATUS_OK`; otherwise rolls it back and returns the status of `body`.
 *
 * After `QUORATE_STATUS_BUSY`, `_NOT_LEADER` and `_DISCONNECTED`, the whole transaction is retried with backoff until
 * the timeout expires, as long as nothing can have been applied. It is not retried after `QUORATE_OUTCOME_UNKNOWN`,
 * which means that something may have been applied: the commit was sent and got no reply, or `body` ended the
 * transaction itself. `mode` is a `quorate_transaction_mode`. `user_data` and `cancel` may be NULL. If `body` returns
 * a number that is not a status, the result is `QUORATE_STATUS_MISUSE`, with the number as `quorate_error_code`.
 *
 * Since 0.2.0.
 */
quorate_status quorate_pool_transaction(const struct quorate_pool *pool,
                                        int32_t mode,
                                        quorate_transaction_fn body,
                                        void *user_data,
                                        int64_t timeout_ms,
                                        const struct quorate_cancel *cancel,
                                        struct quorate_error **out_error);

/* ===================
 * Prepared statements
 * ===================
 *
 * A prepared statement is an SQL string that a server has accepted, not a handle on the server. It can be run on any
 * connection of any pool, and freeing it costs nothing on the server. Any thread may use one.
 */

/**
 * Returns the SQL string, which is NUL-terminated and valid until the statement is freed. `out_len` may be NULL.
 * Returns NULL for NULL.
 */
const char *quorate_statement_sql(const struct quorate_statement *statement,
                                  size_t *out_len);

/**
 * Returns the number of parameters, as the server counted them. Returns 0 for NULL.
 */
size_t quorate_statement_parameters(const struct quorate_statement *statement);

/**
 * Returns the OID of a parameter's type: the `oid` in PostgreSQL's `pg_type`. Parameters are counted from 0. Returns 0
 * if there is none, as with dqlite, and for NULL.
 *
 * Since 0.2.0.
 */
uint32_t quorate_statement_parameter_type(const struct quorate_statement *statement,
                                          size_t parameter);

/**
 * Runs the statement on a connection and discards its rows, if any; see `quorate_connection_exec`. `params` may be
 * NULL if `params_len` is 0; `cancel` and `out_result` may be NULL.
 */
quorate_status quorate_statement_exec(const struct quorate_statement *statement,
                                      const struct quorate_connection *connection,
                                      const struct quorate_value *params,
                                      size_t params_len,
                                      int64_t timeout_ms,
                                      const struct quorate_cancel *cancel,
                                      struct quorate_result *out_result,
                                      struct quorate_error **out_error);

/**
 * Runs the statement on a connection and returns its rows; see `quorate_connection_query`. `params` may be
 * NULL if `params_len` is 0; `cancel` may be NULL.
 */
quorate_status quorate_statement_query(const struct quorate_statement *statement,
                                       const struct quorate_connection *connection,
                                       const struct quorate_value *params,
                                       size_t params_len,
                                       int64_t timeout_ms,
                                       const struct quorate_cancel *cancel,
                                       struct quorate_rows **out_rows,
                                       struct quorate_error **out_error);

/**
 * Creates another handle to the same statement.
 */
quorate_status quorate_statement_clone(const struct quorate_statement *statement,
                                       struct quorate_statement **out_statement,
                                       struct quorate_error **out_error);

/**
 * Frees a statement. NULL is allowed.
 */
void quorate_statement_free(struct quorate_statement *statement);

/* ======================
 * Inspecting SQL strings
 * ======================
 *
 * These functions scan an SQL string as the library does before sending it, for programs that need the same
 * information. They do not contact a server, and never block.
 */

/**
 * Gets the properties of an SQL string. `dialect` is a `quorate_dialect`.
 *
 * Since 0.2.0.
 */
quorate_status quorate_sql_read(const char *sql,
                                size_t sql_len,
                                int32_t dialect,
                                struct quorate_sql *out_sql,
                                struct quorate_error **out_error);

/**
 * Reports whether an SQL string changes the state of its session, for example by changing a setting or creating a
 * temporary table. `dialect` is a `quorate_dialect`.
 *
 * Since 0.4.0.
 */
quorate_status quorate_sql_changes_session(const char *sql,
                                           size_t sql_len,
                                           int32_t dialect,
                                           bool *out_changes,
                                           struct quorate_error **out_error);

/**
 * Finds the parameters of an SQL string: `?`, `?5`, `:name`, `@name` and `$name` in SQLite's dialect;
 * `:name` in PostgreSQL's, as with the option `placeholders=named`. `dialect` is a
 * `quorate_dialect`.
 *
 * `out_count` gets the number of parameters. The first ones are written to `spans`, which has room
 * for `spans_len` and may be NULL if that is 0.
 *
 * Returns `QUORATE_STATUS_MISUSE` if there are parameters of another style.
 *
 * Since 0.2.0.
 */
quorate_status quorate_sql_parameters(const char *sql,
                                      size_t sql_len,
                                      int32_t dialect,
                                      struct quorate_span *spans,
                                      size_t spans_len,
                                      size_t *out_count,
                                      struct quorate_error **out_error);

/**
 * Finds the parameters `%s` and `%(name)s` of an SQL string, as with the option `placeholders=pyformat`.
 * The arguments are those of `quorate_sql_parameters`.
 *
 * Since 0.2.0.
 */
quorate_status quorate_sql_pyformat_parameters(const char *sql,
                                               size_t sql_len,
                                               int32_t dialect,
                                               struct quorate_span *spans,
                                               size_t spans_len,
                                               size_t *out_count,
                                               struct quorate_error **out_error);

/**
 * Finds the statements of a script, each without its `;` and the whitespace and comments around it. A `;` in a string,
 * in a comment or in the body of a trigger or a function does not end a statement. The arguments are those of
 * `quorate_sql_parameters`.
 *
 * Since 0.2.0.
 */
quorate_status quorate_sql_statements(const char *sql,
                                      size_t sql_len,
                                      int32_t dialect,
                                      struct quorate_span *spans,
                                      size_t spans_len,
                                      size_t *out_count,
                                      struct quorate_error **out_error);

/* ==========
 * Parameters
 * ==========
 *
 * Every function that runs a statement takes an array of `quorate_value`, with one value for each parameter
 * of the statement. Fill the array by hand or use a builder, which copies its input and returns the array
 * with `quorate_params_values`. A builder can be cleared and filled again. Its functions take the name of the
 * parameter, or NULL for the next one by position. Adding a name again replaces its value.
 */

/**
 * Creates an empty builder.
 */
quorate_status quorate_params_new(struct quorate_params **out_params,
                                  struct quorate_error **out_error);

/**
 * Adds NULL. `name` may be NULL.
 */
quorate_status quorate_params_add_null(const struct quorate_params *params,
                                       const char *name,
                                       size_t name_len,
                                       struct quorate_error **out_error);

/**
 * Adds a boolean. `name` may be NULL.
 */
quorate_status quorate_params_add_bool(const struct quorate_params *params,
                                       const char *name,
                                       size_t name_len,
                                       bool value,
                                       struct quorate_error **out_error);

/**
 * Adds an integer. `name` may be NULL.
 */
quorate_status quorate_params_add_int64(const struct quorate_params *params,
                                        const char *name,
                                        size_t name_len,
                                        int64_t value,
                                        struct quorate_error **out_error);

/**
 * Adds a floating-point number. `name` may be NULL.
 */
quorate_status quorate_params_add_double(const struct quorate_params *params,
                                         const char *name,
                                         size_t name_len,
                                         double value,
                                         struct quorate_error **out_error);

/**
 * Adds a UTF-8 string. `name` may be NULL.
 */
quorate_status quorate_params_add_text(const struct quorate_params *params,
                                       const char *name,
                                       size_t name_len,
                                       const char *value,
                                       size_t value_len,
                                       struct quorate_error **out_error);

/**
 * Adds a blob. `value` may be NULL if `value_len` is 0. `name` may be NULL.
 */
quorate_status quorate_params_add_blob(const struct quorate_params *params,
                                       const char *name,
                                       size_t name_len,
                                       const uint8_t *value,
                                       size_t value_len,
                                       struct quorate_error **out_error);

/**
 * Adds a timestamp. `name` may be NULL.
 */
quorate_status quorate_params_add_timestamp(const struct quorate_params *params,
                                            const char *name,
                                            size_t name_len,
                                            struct quorate_timestamp value,
                                            struct quorate_error **out_error);

/**
 * Adds a date, as the number of days since 1970-01-01. `name` may be NULL.
 */
quorate_status quorate_params_add_date(const struct quorate_params *params,
                                       const char *name,
                                       size_t name_len,
                                       int64_t days,
                                       struct quorate_error **out_error);

/**
 * Adds a UUID of 16 bytes. `name` may be NULL.
 */
quorate_status quorate_params_add_uuid(const struct quorate_params *params,
                                       const char *name,
                                       size_t name_len,
                                       const uint8_t *value,
                                       struct quorate_error **out_error);

/**
 * Adds a decimal number in its text form. `name` may be NULL.
 */
quorate_status quorate_params_add_decimal(const struct quorate_params *params,
                                          const char *name,
                                          size_t name_len,
                                          const char *value,
                                          size_t value_len,
                                          struct quorate_error **out_error);

/**
 * Adds a JSON document in its text form. `name` may be NULL.
 */
quorate_status quorate_params_add_json(const struct quorate_params *params,
                                       const char *name,
                                       size_t name_len,
                                       const char *value,
                                       size_t value_len,
                                       struct quorate_error **out_error);

/**
 * Returns the array for the functions that run a statement. It is valid until the builder is changed or
 * freed. `out_len` gets its length, and may be NULL. Returns NULL for NULL.
 */
const struct quorate_value *quorate_params_values(const struct quorate_params *params,
                                                  size_t *out_len);

/**
 * Removes all parameters.
 */
quorate_status quorate_params_clear(const struct quorate_params *params,
                                    struct quorate_error **out_error);

/**
 * Frees a builder. NULL is allowed.
 */
void quorate_params_free(struct quorate_params *params);

/* ====
 * Rows
 * ====
 *
 * The result set of a query, read as it arrives: at most one message from the server is in memory. Read rows one at a
 * time (`quorate_rows_next` and `quorate_rows_get_…`), in bulk (`quorate_rows_fetch_columns`,
 * `quorate_rows_fetch_values`) or as an Arrow stream. These ways can be mixed.
 *
 * Columns are counted from 0. The strings and blobs of a row are pointers into the receive buffer, and are not
 * NUL-terminated. They are valid until the next call that uses the rows or their connection; reading another column of
 * the same row does not count. Reading a column as a type that does not fit, or reading NULL as any type, returns
 * `QUORATE_STATUS_CONVERSION`, and the row stays current.
 *
 * Rows use their connection, so only one thread at a time may use them. When the connection is used for something else
 * they are invalidated, and calls on them return `QUORATE_STATUS_MISUSE`, unless `quorate_rows_set_aside` was called.
 *
 * Freeing rows early tells the server to stop. dqlite sends all rows
 * anyway, so the library skips the rest, for up to a second. If that is not enough, it closes the connection, and a
 * transaction on it is lost. In a transaction, therefore, do not query more rows than you read.
 *
 * The rows of a statement that writes (`INSERT … RETURNING`) may arrive before the write is replicated. The write is
 * acknowledged when `quorate_rows_next` has reported that there are no more rows, or when `quorate_rows_close` has
 * succeeded. This applies to any query, because a function, a view or a policy may write. An error that arises after
 * the statement has run, such as a conversion error, has the outcome that `quorate_rows_outcome` returns.
 */

/**
 * Returns the number of columns. Returns 0 for a statement that returns no rows, and for NULL.
 */
size_t quorate_rows_columns(const struct quorate_rows *rows);

/**
 * Gets the result of a statement that returns no rows; all zeros for a statement that returns rows. Makes no round
 * trip. So a caller need not know in advance whether a statement returns rows.
 */
quorate_status quorate_rows_result(const struct quorate_rows *rows,
                                   struct quorate_result *out_result,
                                   struct quorate_error **out_error);

/**
 * Returns the name of a column, which is NUL-terminated and valid until `rows` is freed. `out_len` gets its length and
 * may be NULL. Returns NULL if there is no such column.
 */
const char *quorate_rows_column_name(const struct quorate_rows *rows,
                                     size_t column,
                                     size_t *out_len);

/**
 * Finds the first column called `name`. If no name matches exactly, the search ignores case. Returns
 * `QUORATE_STATUS_CONVERSION` if there is no such column.
 */
quorate_status quorate_rows_column_index(const struct quorate_rows *rows,
                                         const char *name,
                                         size_t name_len,
                                         size_t *out_column,
                                         struct quorate_error **out_error);

/**
 * Gets the type of the values in a column, if the server announces it before the first row, as PostgreSQL and Picodata
 * do. `QUORATE_TYPE_NULL` means that the type is not known. It is never known with dqlite, where each value has its
 * own type; see `quorate_rows_get_type`. An infinite PostgreSQL timestamp or date is returned as text, regardless of
 * the column's type.
 */
quorate_status quorate_rows_column_type(const struct quorate_rows *rows,
                                        size_t column,
                                        quorate_type *out_type,
                                        struct quorate_error **out_error);

/**
 * Returns the server's name for the type of a column: `int4`, `timestamptz`, `text[]`, or the name of a user-defined
 * type. It is NUL-terminated and valid until `rows` is freed. `out_len` gets its length and may be NULL. Returns NULL
 * if there is no such column, or no name, as with dqlite.
 *
 * Since 0.2.0.
 */
const char *quorate_rows_column_type_name(const struct quorate_rows *rows,
                                          size_t column,
                                          size_t *out_len);

/**
 * Returns the declared type of a column, as `sqlite3_column_decltype` does: `DECIMAL(10, 2)`, or an empty string for an
 * expression. It is NUL-terminated and valid until `rows` is freed. `out_len` gets its length and may be NULL. Returns
 * NULL if there is no such column, or unless the server is dqlite and runs this release's engine.
 *
 * Since 0.4.0.
 */
const char *quorate_rows_column_declared_type(const struct quorate_rows *rows,
                                              size_t column,
                                              size_t *out_len);

/**
 * Gets a detail of a column's type; `detail` is a `quorate_column_detail`. 0 means that it does not apply or is not
 * known, as always with dqlite.
 *
 * Since 0.2.0.
 */
quorate_status quorate_rows_column_detail(const struct quorate_rows *rows,
                                          size_t column,
                                          int32_t detail,
                                          int64_t *out_value,
                                          struct quorate_error **out_error);

/**
 * Moves to the next row. `out_row` says whether there is one. Blocks until the row has arrived.
 *
 * After an error there are no more rows.
 */
quorate_status quorate_rows_next(const struct quorate_rows *rows,
                                 bool *out_row,
                                 struct quorate_error **out_error);

/**
 * Gets the type of a column in the current row. SQLite gives each value its own type, so it may differ from row to
 * row.
 */
quorate_status quorate_rows_get_type(const struct quorate_rows *rows,
                                     size_t column,
                                     quorate_type *out_type,
                                     struct quorate_error **out_error);

/**
 * Gets the server's name for the type of a column in the current row. With dqlite it is `INTEGER`, `FLOAT`, `TEXT`,
 * `BLOB`, `NULL`, `TIME` or `BOOL`; with Picodata also `TIMESTAMP`, `DATE`, `UUID`, `DECIMAL` or `JSON`. The name is a
 * static, NUL-terminated string. `out_len` gets its length.
 */
quorate_status quorate_rows_get_type_name(const struct quorate_rows *rows,
                                          size_t column,
                                          const char **out_text,
                                          size_t *out_len,
                                          struct quorate_error **out_error);

/**
 * Gets a column of any type. Strings and blobs are pointers, with the same lifetime as those of the other
 * `quorate_rows_get_…` functions.
 */
quorate_status quorate_rows_get_value(const struct quorate_rows *rows,
                                      size_t column,
                                      struct quorate_value *out_value,
                                      struct quorate_error **out_error);

/**
 * Reports in `out_null` whether a column is NULL. From other builds of dqlite than the engine, a NULL in a column declared
 * BOOLEAN arrives as false.
 */
quorate_status quorate_rows_is_null(const struct quorate_rows *rows,
                                    size_t column,
                                    bool *out_null,
                                    struct quorate_error **out_error);

/**
 * Gets a boolean, or an integer that is 0 or 1. In a dqlite column declared BOOLEAN, any other integer is true. So is a
 * count above 1, unless AS has renamed it.
 */
quorate_status quorate_rows_get_bool(const struct quorate_rows *rows,
                                     size_t column,
                                     bool *out_value,
                                     struct quorate_error **out_error);

/**
 * Gets an integer, or a boolean as 0 or 1.
 */
quorate_status quorate_rows_get_int64(const struct quorate_rows *rows,
                                      size_t column,
                                      int64_t *out_value,
                                      struct quorate_error **out_error);

/**
 * Gets a floating-point number, or an integer that a double represents exactly.
 */
quorate_status quorate_rows_get_double(const struct quorate_rows *rows,
                                       size_t column,
                                       double *out_value,
                                       struct quorate_error **out_error);

/**
 * Gets a string. Returns `QUORATE_STATUS_CONVERSION` if it is not UTF-8; `quorate_rows_get_blob` reads such a string.
 */
quorate_status quorate_rows_get_text(const struct quorate_rows *rows,
                                     size_t column,
                                     const char **out_text,
                                     size_t *out_len,
                                     struct quorate_error **out_error);

/**
 * Gets the bytes of a blob, or those of a string as the server sent them.
 */
quorate_status quorate_rows_get_blob(const struct quorate_rows *rows,
                                     size_t column,
                                     const char **out_bytes,
                                     size_t *out_len,
                                     struct quorate_error **out_error);

/**
 * Gets a timestamp, or a string that contains one.
 */
quorate_status quorate_rows_get_timestamp(const struct quorate_rows *rows,
                                          size_t column,
                                          struct quorate_timestamp *out_value,
                                          struct quorate_error **out_error);

/**
 * Gets a date, as the number of days since 1970-01-01. A timestamp, or a string that contains one, is accepted if it
 * is midnight.
 */
quorate_status quorate_rows_get_date(const struct quorate_rows *rows,
                                     size_t column,
                                     int64_t *out_value,
                                     struct quorate_error **out_error);

/**
 * Gets a UUID, or a string or 16 bytes that contain one. `out_bytes` must have room for 16 bytes.
 */
quorate_status quorate_rows_get_uuid(const struct quorate_rows *rows,
                                     size_t column,
                                     uint8_t *out_bytes,
                                     struct quorate_error **out_error);

/**
 * Gets a decimal number in its text form, or a string.
 */
quorate_status quorate_rows_get_decimal(const struct quorate_rows *rows,
                                        size_t column,
                                        const char **out_text,
                                        size_t *out_len,
                                        struct quorate_error **out_error);

/**
 * Gets a JSON document in its text form, or a string.
 */
quorate_status quorate_rows_get_json(const struct quorate_rows *rows,
                                     size_t column,
                                     const char **out_text,
                                     size_t *out_len,
                                     struct quorate_error **out_error);

/**
 * Stops reading, even if rows are left, and returns the server's final status, which matters for a statement that
 * writes. The handle must still be freed. Closing a second time does nothing.
 */
quorate_status quorate_rows_close(const struct quorate_rows *rows,
                                  struct quorate_error **out_error);

/**
 * Frees rows, and stops reading. Blocks for up to a second. NULL is allowed. If rows are left, what their statement
 * has written may be undone. Its transaction then fails, or else a warning is logged: call `quorate_rows_close` first.
 */
void quorate_rows_free(struct quorate_rows *rows);

/* ==============
 * Rows in memory
 * ==============
 *
 * Outside of a transaction, PostgreSQL commits a statement after its last row, and the commit can still fail because
 * of a deferred constraint or a serialization failure. These functions buffer rows in memory before you read them, so
 * that such a failure is known early, or so that the connection is free for another statement.
 */

/**
 * Returns the outcome for an error of your own that arises after the statement has run, such as a value that does not
 * fit: `QUORATE_OUTCOME_REJECTED` if the statement is known to change nothing, and otherwise
 * `QUORATE_OUTCOME_UNKNOWN`. Returns `QUORATE_OUTCOME_UNKNOWN` for NULL.
 *
 * Since 0.2.0.
 */
quorate_outcome quorate_rows_outcome(const struct quorate_rows *rows);

/**
 * Buffers rows in memory, until there are no more or another `max_bytes` bytes are buffered. They are then read as
 * usual, and the current row stays current. `out_ended` says whether the statement has completed, and so was
 * acknowledged.
 *
 * If the query fails, returns its error. The call that reads past the last buffered row returns that error again. The
 * timeout of the query applies too. `cancel` may be NULL, in which case the query's cancel handle applies.
 *
 * Since 0.2.0.
 */
quorate_status quorate_rows_read_ahead(const struct quorate_rows *rows,
                                       size_t max_bytes,
                                       int64_t timeout_ms,
                                       const struct quorate_cancel *cancel,
                                       bool *out_ended,
                                       struct quorate_error **out_error);

/**
 * Lets the statement run to its end, and returns its error. The rows are then read as usual, and the current row stays
 * current. Up to 16 MiB of them are in memory, and the rest is in a file without a name in `TMPDIR`. A rest that was set
 * aside on a node is received into memory.
 *
 * If that file cannot be written, discards the rows as `quorate_rows_close` does, and returns `QUORATE_STATUS_STORE`. The
 * timeout of the query applies too. `cancel` may be NULL, in which case the query's cancel handle applies.
 *
 * Since 0.7.0.
 */
quorate_status quorate_rows_receive_all(const struct quorate_rows *rows,
                                        int64_t timeout_ms,
                                        const struct quorate_cancel *cancel,
                                        struct quorate_error **out_error);

/**
 * Sets `out_ready` to the number of rows that can be read without waiting, or to `SIZE_MAX` if that holds for all. If there
 * are none, first buffers up to 256 KiB of them, unless they belong to a batch or were set aside. Reaching the timeout is
 * no error, and the query goes on.
 *
 * Since 0.5.0.
 */
quorate_status quorate_rows_poll(const struct quorate_rows *rows,
                                 int64_t timeout_ms,
                                 size_t *out_ready,
                                 struct quorate_error **out_error);

/**
 * Frees the connection for other statements. The rows stay readable, and the current row stays current. If the query
 * fails, its error is returned by the call that reads past the last row, or by `quorate_rows_close`. With the
 * engine, a large rest waits on the node until it is read, or the rows or their connection are closed. It is lost with
 * the session. With other servers, what exceeds 16 MiB goes to a file without a name in `TMPDIR`.
 *
 * If this call times out, is cancelled or cannot write that file (`QUORATE_STATUS_STORE`), the rows stay on their
 * connection. They can be read on, or set aside by another call.
 *
 * The call that reaches a rest on the node uses the connection, within the default timeout, and invalidates other
 * rows that were not set aside. `quorate_rows_read_ahead` does that within bounds of your own.
 * The timeout of the query applies too. `cancel` may be NULL, in which case the query's cancel handle applies.
 *
 * Since 0.4.0.
 */
quorate_status quorate_rows_set_aside(const struct quorate_rows *rows,
                                      int64_t timeout_ms,
                                      const struct quorate_cancel *cancel,
                                      struct quorate_error **out_error);

/**
 * Like `quorate_pool_query_row`, but `out_rows` gets a `quorate_rows` with the first row buffered in memory, or NULL
 * if there is no row. On return, the statement has completed, and the connection is back in the pool. `params` may be
 * NULL if `params_len` is 0; `cancel` may be NULL.
 *
 * Since 0.2.0.
 */
quorate_status quorate_pool_query_first(const struct quorate_pool *pool,
                                        const char *sql,
                                        size_t sql_len,
                                        const struct quorate_value *params,
                                        size_t params_len,
                                        int64_t timeout_ms,
                                        const struct quorate_cancel *cancel,
                                        struct quorate_rows **out_rows,
                                        struct quorate_error **out_error);

/* ============
 * Rows in bulk
 * ============
 *
 * These functions read many rows in one call, into the caller's buffers: by column, each with one type
 * (`quorate_rows_fetch_columns`), or as values, each with its own type (`quorate_rows_fetch_values`).
 *
 * A call reads up to `max_rows` rows. It returns fewer at the end of the rows (`out_done`), when a buffer for bytes is
 * full, and before a row that cannot be converted. The row that did not fit or could not be converted is kept, and the
 * next call begins with it. So no row is lost, and the rows before an error are returned before the error. If not even
 * one row fits, the call returns `QUORATE_STATUS_BUFFER_TOO_SMALL`, and `bytes_needed` says how many bytes the row
 * needs. To skip a row that was kept, or to read its columns one by one, call `quorate_rows_next`, which makes it the
 * current row. One timeout covers the whole call.
 */

/**
 * Reads up to `max_rows` rows into `columns`, an array of `columns_len` elements, one for each column of the
 * rows. `out_rows` gets the number of rows read, and `out_done` whether they were the last.
 */
quorate_status quorate_rows_fetch_columns(const struct quorate_rows *rows,
                                          size_t max_rows,
                                          struct quorate_column *columns,
                                          size_t columns_len,
                                          size_t *out_rows,
                                          bool *out_done,
                                          struct quorate_error **out_error);

/**
 * Reads up to `max_rows` rows into `buffer` as values, each with its own type. A string that is not UTF-8 is
 * returned as a blob. `out_rows` gets the number of rows read, and `out_done` whether they were the last.
 */
quorate_status quorate_rows_fetch_values(const struct quorate_rows *rows,
                                         size_t max_rows,
                                         struct quorate_value_buffer *buffer,
                                         size_t *out_rows,
                                         bool *out_done,
                                         struct quorate_error **out_error);

/**
 * Runs one statement and writes its first row to `buffer`, which has room for `values_len` values. This is a
 * single-row query in one call. Further rows are discarded. `out_columns` gets the number of values written. `params`
 * may be NULL if `params_len` is 0; `cancel` may be NULL.
 *
 * Returns `QUORATE_STATUS_NO_ROWS` if there is no row. After `QUORATE_STATUS_BUFFER_TOO_SMALL` the statement was run,
 * and `bytes_needed` says how many bytes its row needs. If the row has more columns than `values_len`, returns
 * `QUORATE_STATUS_MISUSE`, and the statement was run too.
 */
quorate_status quorate_pool_query_row(const struct quorate_pool *pool,
                                      const char *sql,
                                      size_t sql_len,
                                      const struct quorate_value *params,
                                      size_t params_len,
                                      int64_t timeout_ms,
                                      const struct quorate_cancel *cancel,
                                      struct quorate_value_buffer *buffer,
                                      size_t values_len,
                                      size_t *out_columns,
                                      struct quorate_error **out_error);

/**
 * Like `quorate_pool_query_row`, on a connection. Invalidates rows and results that are being read on it. `params` may
 * be NULL if `params_len` is 0; `cancel` may be NULL.
 */
quorate_status quorate_connection_query_row(const struct quorate_connection *connection,
                                            const char *sql,
                                            size_t sql_len,
                                            const struct quorate_value *params,
                                            size_t params_len,
                                            int64_t timeout_ms,
                                            const struct quorate_cancel *cancel,
                                            struct quorate_value_buffer *buffer,
                                            size_t values_len,
                                            size_t *out_columns,
                                            struct quorate_error **out_error);

/**
 * Like `quorate_pool_query_row`, in a transaction. Invalidates rows and results that are being read on its connection.
 * `params` may be NULL if `params_len` is 0; `cancel` may be NULL.
 */
quorate_status quorate_transaction_query_row(const struct quorate_transaction *transaction,
                                             const char *sql,
                                             size_t sql_len,
                                             const struct quorate_value *params,
                                             size_t params_len,
                                             int64_t timeout_ms,
                                             const struct quorate_cancel *cancel,
                                             struct quorate_value_buffer *buffer,
                                             size_t values_len,
                                             size_t *out_columns,
                                             struct quorate_error **out_error);

/* ===========
 * Raw results
 * ===========
 *
 * These functions are for a binding that decodes the values of Picodata and PostgreSQL itself, with a library that
 * supports their wire formats. They return `QUORATE_STATUS_UNSUPPORTED` with dqlite, and with the option
 * `exactly_once`.
 */

/**
 * Sets the OIDs of the types that the caller can decode in binary format. The library then requests these types from
 * PostgreSQL in binary format, and all others in text format. Without this call, and always on Picodata, it requests
 * the formats that it decodes best. Functions that decode a value return a blob for a listed type that the library
 * does not support.
 *
 * Since 0.3.0.
 */
quorate_status quorate_config_set_binary_types(const struct quorate_config *config,
                                               const uint32_t *types,
                                               size_t types_len,
                                               struct quorate_error **out_error);

/**
 * Gets the server's description of a column.
 *
 * Since 0.2.0.
 */
quorate_status quorate_rows_raw_column(const struct quorate_rows *rows,
                                       size_t column,
                                       struct quorate_raw_column *out_description,
                                       struct quorate_error **out_error);

/**
 * Like `quorate_rows_fetch_values`, but each value is NULL or a blob: the bytes that the server has sent, in the
 * format that `quorate_rows_raw_column` reports. Returns `QUORATE_STATUS_MISUSE` for rows that were buffered in
 * memory.
 *
 * Since 0.2.0.
 */
quorate_status quorate_rows_fetch_raw(const struct quorate_rows *rows,
                                      size_t max_rows,
                                      struct quorate_value_buffer *buffer,
                                      size_t *out_rows,
                                      bool *out_done,
                                      struct quorate_error **out_error);

/**
 * Gets the command tag of the statement, once all its rows have been read or the rows were closed. It is empty before
 * that, for an empty statement, and if the server was asked to stop the statement early.
 *
 * Since 0.2.0.
 */
quorate_status quorate_rows_command_tag(const struct quorate_rows *rows,
                                        struct quorate_command_tag *out_tag,
                                        struct quorate_error **out_error);

/**
 * Gets the command tag of the last statement that `quorate_connection_exec` has run.
 *
 * Since 0.2.0.
 */
quorate_status quorate_connection_command_tag(const struct quorate_connection *connection,
                                              struct quorate_command_tag *out_tag,
                                              struct quorate_error **out_error);

/* =======================
 * Rows as an Arrow stream
 * =======================
 *
 * The rows as record batches, through the Arrow C stream interface
 * (<https://arrow.apache.org/docs/format/CStreamInterface.html>). pyarrow, pandas, polars and others import them
 * without copying each cell.
 */

/**
 * Moves the remaining rows into `out_stream`, a struct that the caller provides, and whose `release` the caller must
 * call. Afterwards `rows` can only be freed, which may happen at once. Like the rows, the stream is used by one thread
 * at a time.
 *
 * A batch has up to `batch_rows` rows; 0 means 4096. `types` has a `quorate_type` for each column, which the
 * column is read as; for `QUORATE_TYPE_NULL` the library chooses the type. `types` may be NULL if `types_len` is
 * 0, and the library then chooses all types.
 *
 * The library chooses by the values of the first batch:
 *
 * - If all values of a column have the same type, the column has that type.
 * - Int64 and double together become double, if that loses nothing.
 * - Blob and text together become blob.
 * - Any other mixture becomes text.
 * - A column without values has the type that the server announces (`quorate_rows_column_type`), or text if that
 *   is not known.
 *
 * The Arrow types are bool, int64, float64, large_utf8 (for text, decimal and json), large_binary, timestamp in
 * microseconds UTC (rounded down), date32, and fixed_size_binary(16) for uuid. If the server says more about a
 * column (`quorate_rows_column_detail`), timestamps without a time zone have none in Arrow, times of day are
 * time64 in microseconds, and decimal numbers of up to 38 digits are decimal128. Their number of digits after
 * the decimal point is the one that the server announces, or else the greatest in the first batch. If the first
 * batch has a NaN or 24:00:00, these columns are text.
 *
 * Any value except a blob can be converted to text. A value that the type of its column cannot hold, perhaps in
 * a later batch, is an error that names its row and column; declare the type in this case. The rows before the
 * value are returned before the error, and the rows after it can be read after the error.
 */
quorate_status quorate_rows_export_arrow(const struct quorate_rows *rows,
                                         size_t batch_rows,
                                         const int32_t *types,
                                         size_t types_len,
                                         struct ArrowArrayStream *out_stream,
                                         struct quorate_error **out_error);

/* =======
 * Batches
 * =======
 *
 * Statements that are sent together, in one round trip. Their results are in the same order.
 */

/**
 * Creates an empty batch.
 */
quorate_status quorate_batch_new(struct quorate_batch **out_batch,
                                 struct quorate_error **out_error);

/**
 * Appends a statement. Its SQL string and parameters are copied. `params` may be NULL if `params_len` is 0. An error
 * in the SQL is reported when the batch is sent.
 */
quorate_status quorate_batch_queue(const struct quorate_batch *batch,
                                   const char *sql,
                                   size_t sql_len,
                                   const struct quorate_value *params,
                                   size_t params_len,
                                   struct quorate_error **out_error);

/**
 * Makes the server skip all statements after the first one that fails. This applies until the batch is cleared.
 * PostgreSQL also rolls back the earlier statements, unless the batch itself has committed them: the batch runs in one
 * transaction, and only the last result confirms the commit. On Picodata the earlier statements stay applied. The
 * skipped statements fail with the SQLSTATE 25P02.
 *
 * Sending such a batch returns `QUORATE_STATUS_UNSUPPORTED` with dqlite, and with the option `exactly_once`.
 *
 * Since 0.2.0.
 */
quorate_status quorate_batch_stop_at_error(const struct quorate_batch *batch,
                                           struct quorate_error **out_error);

/**
 * Returns the number of statements in the batch. Returns 0 for NULL.
 */
size_t quorate_batch_len(const struct quorate_batch *batch);

/**
 * Removes all statements, so that the batch can be filled again.
 */
quorate_status quorate_batch_clear(const struct quorate_batch *batch,
                                   struct quorate_error **out_error);

/**
 * Frees a batch. Its results continue to work. NULL is allowed.
 */
void quorate_batch_free(struct quorate_batch *batch);

/**
 * Returns the number of results that were not requested yet. Returns 0 for NULL, and after the results were
 * invalidated.
 */
size_t quorate_results_left(const struct quorate_results *results);

/**
 * Gets the result of the next statement, and discards its rows, if any. `out_result` may be NULL. Returns
 * `QUORATE_STATUS_MISUSE` if no result is left.
 */
quorate_status quorate_results_exec(const struct quorate_results *results,
                                    struct quorate_result *out_result,
                                    struct quorate_error **out_error);

/**
 * Gets the rows of the next statement, which are valid until the next result is requested. For a statement
 * without rows there are none. Returns `QUORATE_STATUS_MISUSE` if no result is left.
 */
quorate_status quorate_results_query(const struct quorate_results *results,
                                     struct quorate_rows **out_rows,
                                     struct quorate_error **out_error);

/**
 * Reads the remaining results and returns the first error among them, with the outcome of the whole batch:
 * `QUORATE_OUTCOME_UNKNOWN` if another statement was applied, because sending the batch again would apply that
 * statement twice, or if it is in a transaction that can still be committed.
 *
 * To get the result of each statement, call `quorate_results_exec` instead. The handle must
 * still be freed.
 */
quorate_status quorate_results_close(const struct quorate_results *results,
                                     struct quorate_error **out_error);

/**
 * Reports whether a statement of the batch was, or may have been, permanently applied. Also returns true until all
 * results are read, after they were invalidated, and for NULL.
 *
 * Since 0.2.0.
 */
bool quorate_results_applied(const struct quorate_results *results);

/**
 * Frees results, and skips those that are left. Blocks for up to a second. NULL is allowed.
 */
void quorate_results_free(struct quorate_results *results);

/* =============================================
 * Helpers for custom retry and bulk write loops
 * =============================================
 *
 * These functions are for a binding that retries a transaction, or writes many rows, in a loop written in its own
 * language. They make the decisions for such a loop, and use no callbacks.
 */

/**
 * Decides whether to retry a failed transaction, by the same rules as `quorate_pool_transaction`. `status` and
 * `outcome` are the `quorate_status` and the `quorate_outcome` of a whole attempt; see
 * `quorate_connection_can_roll_back`. `retries` is the number of earlier attempts. Returns `QUORATE_RETRY_STOP` for an
 * unrecognized status or outcome.
 *
 * Since 0.2.0.
 */
quorate_retry quorate_retry_next(int32_t status,
                                 int32_t outcome,
                                 uint32_t retries);

/**
 * Returns the backoff delay, in microseconds, after a failed attempt. `retries` is the number of attempts before that
 * one. The delay grows with `retries`, and has random jitter, so that conflicting transactions do not collide again.
 *
 * Since 0.2.0.
 */
uint64_t quorate_retry_pause(uint32_t retries);

/**
 * Reports whether an error with this `quorate_status` is retryable if nothing was applied.
 *
 * Since 0.2.0.
 */
bool quorate_status_is_transient(int32_t status);

/**
 * Reports in `out_whole` whether a rollback undoes everything since `quorate_connection_begin`. If so, an attempt that
 * is rolled back has applied nothing, whatever the outcome of its failed statement. If not, a statement or an error has
 * ended the transaction early, and the outcome of the attempt is unknown.
 *
 * Invalidates rows and results that are being read on the connection. After an error in a batch it may need a round
 * trip to the server. `cancel` may be NULL.
 *
 * Since 0.2.0.
 */
quorate_status quorate_connection_can_roll_back(const struct quorate_connection *connection,
                                                int64_t timeout_ms,
                                                const struct quorate_cancel *cancel,
                                                bool *out_whole,
                                                struct quorate_error **out_error);

/**
 * Sends the next batch of a bulk write, reads all its results, and adds them to `many`. Invalidates rows and results
 * that are being read on the connection. `cancel` may be NULL.
 *
 * Returns the first error, with the outcome of all batches together: `QUORATE_OUTCOME_UNKNOWN` if another statement
 * was applied. The statements after it in the batch may have run too, and are counted. On Picodata,
 * `quorate_error_row_range` reports which ones have run.
 *
 * From Picodata 26.1 on, a batch that repeats one INSERT is sent as multi-row statements to the masters that store the
 * rows, over additional connections of the pool. The size of the batch takes the place of the option `rows_in_flight`.
 *
 * Since 0.2.0.
 */
quorate_status quorate_connection_exec_many(const struct quorate_connection *connection,
                                            const struct quorate_batch *batch,
                                            struct quorate_many *many,
                                            int64_t timeout_ms,
                                            const struct quorate_cancel *cancel,
                                            struct quorate_error **out_error);

/**
 * Reports whether any rows would stay written if your loop stopped now with an error of its own. If so, the outcome of
 * that error is unknown. Returns false for NULL.
 *
 * Since 0.2.0.
 */
bool quorate_many_stays(const struct quorate_many *many);

/* ===============================
 * Multiplexing with an event loop
 * ===============================
 *
 * Calls on a pool share connections automatically; see the option `multiplexing`. These functions are for a runtime
 * that schedules its own threads, such as Go's, whose callers should not block inside the library while they wait for
 * a connection. The binding queues their statements, polls one file descriptor, and collects the results.
 */

/**
 * Reports whether the pool can multiplex statements on a shared connection, as far as is known so far. Returns false
 * for NULL.
 *
 * Since 0.3.0.
 */
bool quorate_pool_multiplexes(const struct quorate_pool *pool);

/**
 * Creates an empty set of pending statements. It uses a file descriptor.
 *
 * Since 0.3.0.
 */
quorate_status quorate_pending_new(struct quorate_pending **out_pending,
                                   struct quorate_error **out_error);

/**
 * Returns a file descriptor that becomes readable when `quorate_pending_ended` has tags to return. It is non-blocking
 * and belongs to `pending`. In an event loop, register a duplicate of it (`dup`). Returns -1 for NULL.
 *
 * Since 0.3.0.
 */
int32_t quorate_pending_descriptor(const struct quorate_pending *pending);

/**
 * Queues a statement to run on a shared connection, if it would otherwise have to wait for a connection of the pool.
 * Never blocks. If `out_queued` gets false, nothing was done, and you should run the statement in the usual way.
 * Otherwise you must call `quorate_pending_finish` later.
 *
 * `tag` is a number that you choose to identify the statement; it must be unique in `pending`. Set `wants_rows` to
 * true to run it like `quorate_pool_query`, or to false to run it like `quorate_pool_exec`. `params` may be NULL if
 * `params_len` is 0.
 *
 * Since 0.3.0.
 */
quorate_status quorate_pool_queue(const struct quorate_pool *pool,
                                  const char *sql,
                                  size_t sql_len,
                                  const struct quorate_value *params,
                                  size_t params_len,
                                  bool wants_rows,
                                  int64_t timeout_ms,
                                  const struct quorate_pending *pending,
                                  uint64_t tag,
                                  bool *out_queued,
                                  struct quorate_error **out_error);

/**
 * Moves up to `tags_len` tags of completed statements into `tags`, and their number into `out_count`. Never blocks.
 * Before you wait again, call it until it returns fewer than `tags_len` tags. A tag may be reported before
 * `quorate_pool_queue` has returned, or after `quorate_pending_finish` was called for it.
 *
 * Since 0.3.0.
 */
quorate_status quorate_pending_ended(const struct quorate_pending *pending,
                                     uint64_t *tags,
                                     size_t tags_len,
                                     size_t *out_count,
                                     struct quorate_error **out_error);

/**
 * Returns the result of a queued statement as rows, or its error. Waits for the statement if it has not completed,
 * within the timeout given to `quorate_pool_queue`. The rows are in memory and hold no connection. `cancel` may be
 * NULL.
 *
 * If `out_rows` gets NULL without an error, the statement was not applied, and you should run it in the usual way with
 * the remaining timeout.
 *
 * Since 0.3.0.
 */
quorate_status quorate_pending_finish(const struct quorate_pending *pending,
                                      uint64_t tag,
                                      const struct quorate_cancel *cancel,
                                      struct quorate_rows **out_rows,
                                      struct quorate_error **out_error);

/**
 * Frees a handle. Statements that have not been sent yet will never be sent; the outcome of the others is unknown.
 * NULL is allowed.
 *
 * Since 0.3.0.
 */
void quorate_pending_free(struct quorate_pending *pending);

/* ====
 * COPY
 * ====
 *
 * PostgreSQL's `COPY … FROM STDIN` and `COPY … TO STDOUT` run on a connection: begin one, write or read its data, and
 * finish it. Meanwhile the connection refuses other statements, except a rollback. dqlite and Picodata have no COPY.
 *
 * Nothing is applied before `quorate_connection_copy_finish`, so only that call can fail with an unknown outcome for a
 * COPY FROM. Data is sent in chunks of 64 KiB, so the server's error for a row is returned by a later call. An error
 * aborts the COPY, and later calls return it again.
 */

/**
 * Begins a `COPY … FROM STDIN` or a `COPY … TO STDOUT`; `direction` is a `quorate_copy_direction`.
 *
 * `out_writes` says whether it is a COPY FROM, `out_binary` whether its format is binary, and `out_columns` the number
 * of its columns. `cancel`, `out_writes`, `out_binary` and `out_columns` may be NULL.
 *
 * Since 0.2.0.
 */
quorate_status quorate_connection_copy(const struct quorate_connection *connection,
                                       const char *sql,
                                       size_t sql_len,
                                       int32_t direction,
                                       int64_t timeout_ms,
                                       const struct quorate_cancel *cancel,
                                       bool *out_writes,
                                       bool *out_binary,
                                       size_t *out_columns,
                                       struct quorate_error **out_error);

/**
 * Begins a COPY for `quorate_connection_copy_write_rows`, in the fastest format for the types of its columns. `target` is
 * SQL: a table, with or without its columns, such as `item (id, name)`. `cancel` and `out_columns` may be NULL.
 *
 * Since 0.2.0.
 */
quorate_status quorate_connection_copy_rows(const struct quorate_connection *connection,
                                            const char *target,
                                            size_t target_len,
                                            int64_t timeout_ms,
                                            const struct quorate_cancel *cancel,
                                            size_t *out_columns,
                                            struct quorate_error **out_error);

/**
 * Returns the OID of the type of a column that a COPY FROM writes; for a domain, that of its base type. Columns are
 * counted from 0. Returns 0 if there is no such column, and for NULL.
 *
 * Since 0.2.0.
 */
uint32_t quorate_connection_copy_column_type(const struct quorate_connection *connection,
                                             size_t column);

/**
 * Writes data in the format of the COPY. It need not end at a row boundary. `cancel` may be NULL.
 *
 * Since 0.2.0.
 */
quorate_status quorate_connection_copy_write(const struct quorate_connection *connection,
                                             const char *data,
                                             size_t data_len,
                                             int64_t timeout_ms,
                                             const struct quorate_cancel *cancel,
                                             struct quorate_error **out_error);

/**
 * Writes `rows` rows, whose values are stored row by row in `values`. They are converted like parameters of the
 * columns' types. The format must be `binary`, or `text` without options. `cancel` may be NULL.
 *
 * Since 0.2.0.
 */
quorate_status quorate_connection_copy_write_rows(const struct quorate_connection *connection,
                                                  const struct quorate_value *values,
                                                  size_t values_len,
                                                  size_t rows,
                                                  int64_t timeout_ms,
                                                  const struct quorate_cancel *cancel,
                                                  struct quorate_error **out_error);

/**
 * Gets the next chunk of a COPY TO: one or more whole rows, valid until the next call on the connection.
 * `out_data_len` is 0 once the statement has succeeded. `cancel` may be NULL.
 *
 * Since 0.2.0.
 */
quorate_status quorate_connection_copy_read(const struct quorate_connection *connection,
                                            int64_t timeout_ms,
                                            const struct quorate_cancel *cancel,
                                            const uint8_t **out_data,
                                            size_t *out_data_len,
                                            struct quorate_error **out_error);

/**
 * Ends the data of a COPY FROM, which commits it outside of a transaction, or discards the rest of a COPY TO. Gets the
 * total number of rows. `cancel` and `out_rows` may be NULL.
 *
 * Since 0.2.0.
 */
quorate_status quorate_connection_copy_finish(const struct quorate_connection *connection,
                                              int64_t timeout_ms,
                                              const struct quorate_cancel *cancel,
                                              uint64_t *out_rows,
                                              struct quorate_error **out_error);

/**
 * Aborts the COPY, if one is in progress, as closing the connection does. Nothing of a COPY FROM is applied, and an
 * open transaction fails. A COPY TO is cancelled, so what its query writes may or may not be applied. Blocks for up to
 * a second.
 *
 * Since 0.2.0.
 */
quorate_status quorate_connection_copy_abort(const struct quorate_connection *connection,
                                             struct quorate_error **out_error);

/* =======
 * Notices
 * =======
 *
 * PostgreSQL and Picodata send messages that are not errors, for example from `RAISE NOTICE`. Without a callback for
 * them, they go to the log callback: warnings at `QUORATE_LOG_LEVEL_WARN`, all others at `QUORATE_LOG_LEVEL_DEBUG`.
 */

/**
 * Sets the callback that receives the notices of all connections. `user_data` and `destroy` may be NULL.
 *
 * Since 0.2.0.
 */
quorate_status quorate_config_set_notice(const struct quorate_config *config,
                                         quorate_notice_fn notice,
                                         void *user_data,
                                         quorate_destroy_fn destroy,
                                         struct quorate_error **out_error);

/**
 * Sets the callback that receives the notices of one connection, in place of the pool's callback, until the connection
 * is closed. `notice` may be NULL, which removes it. `user_data` and `destroy` may be NULL.
 *
 * Since 0.2.0.
 */
quorate_status quorate_connection_set_notice(const struct quorate_connection *connection,
                                             quorate_notice_fn notice,
                                             void *user_data,
                                             quorate_destroy_fn destroy,
                                             struct quorate_error **out_error);

/* =============
 * Notifications
 * =============
 *
 * PostgreSQL's LISTEN works on a connection from `quorate_pool_acquire`, until that is closed. On a pool it returns
 * `QUORATE_STATUS_MISUSE`, since no caller would get the notifications. dqlite and Picodata have none.
 */

/**
 * Listens on a channel. The name is used verbatim, as in `pg_notify`. The statement LISTEN does the same. `cancel` may
 * be NULL.
 *
 * Since 0.2.0.
 */
quorate_status quorate_connection_listen(const struct quorate_connection *connection,
                                         const char *channel,
                                         size_t channel_len,
                                         int64_t timeout_ms,
                                         const struct quorate_cancel *cancel,
                                         struct quorate_error **out_error);

/**
 * Makes the connection reject LISTEN statements, as a pool does. This is for a connection pool of your own that may
 * run each statement on a different connection. `quorate_connection_listen` still works. Never blocks.
 *
 * Since 0.2.0.
 */
quorate_status quorate_connection_refuse_listen(const struct quorate_connection *connection,
                                                struct quorate_error **out_error);

/**
 * Gets the next notification, and waits up to `timeout_ms` for one. Succeeds, with `out_notification` set to NULL, if
 * there is none by then. `cancel` may be NULL.
 *
 * Notifications that arrive during other calls are buffered for this function, up to 64 MiB. In an event loop, call it
 * with a timeout of 0 until it yields NULL. Do that after every other call, and whenever the socket of
 * `quorate_connection_socket` is readable.
 *
 * If the connection was lost, first returns the notifications that were already received, and then
 * `QUORATE_STATUS_DISCONNECTED` from every wait. Notifications sent in the meantime are missed: run
 * LISTEN on another connection, and then read what has changed. Returns `QUORATE_STATUS_MISUSE` for a wait in a
 * transaction, where the server sends none.
 *
 * Since 0.2.0.
 */
quorate_status quorate_connection_wait_for_notification(const struct quorate_connection *connection,
                                                        int64_t timeout_ms,
                                                        const struct quorate_cancel *cancel,
                                                        struct quorate_notification **out_notification,
                                                        struct quorate_error **out_error);

/**
 * Returns the name of the channel, which is valid until the notification is freed. `out_len` may be NULL. Returns NULL for
 * NULL.
 *
 * Since 0.2.0.
 */
const char *quorate_notification_channel(const struct quorate_notification *notification,
                                         size_t *out_len);

/**
 * Returns the payload, which is empty if there is none, and valid until the notification is freed. `out_len` may be NULL.
 * Returns NULL for NULL.
 *
 * Since 0.2.0.
 */
const char *quorate_notification_payload(const struct quorate_notification *notification,
                                         size_t *out_len);

/**
 * Returns the `pg_backend_pid()` of the session that has sent the notification. Returns 0 for NULL.
 *
 * Since 0.2.0.
 */
int32_t quorate_notification_process_id(const struct quorate_notification *notification);

/**
 * Frees a notification. NULL is allowed.
 *
 * Since 0.2.0.
 */
void quorate_notification_free(struct quorate_notification *notification);

/* =======
 * Watches
 * =======
 *
 * A watch waits until tables of a dqlite database have changed, whoever writes them. Begin the watch, then read, then wait: no
 * change gets in between. All watches of a pool share one more connection and one thread.
 */

/**
 * Begins to watch tables or views, whose names are NUL-terminated and not quoted. With a `tables_len` of 0, `tables` may be NULL,
 * and the watch is for the whole database. The timeout and `cancel`, which may be NULL, are only for this call.
 *
 * An unknown table is SQLite's error. Returns `QUORATE_STATUS_UNSUPPORTED` with PostgreSQL and Picodata.
 *
 * Since 0.6.0.
 */
quorate_status quorate_pool_watch(const struct quorate_pool *pool,
                                  const char *const *tables,
                                  size_t tables_len,
                                  int64_t timeout_ms,
                                  const struct quorate_cancel *cancel,
                                  struct quorate_watch **out_watch,
                                  struct quorate_error **out_error);

/**
 * Sets `out_changed` to true as soon as the tables may have changed since the watch began or last said so, and to false after
 * `timeout_ms`. The pool's next read sees the change. `cancel` may be NULL.
 *
 * Any doubt counts as a change: a failover, a restore, a changed schema, or a leader that does not answer. At the timeout the leader
 * has 100 ms to confirm that nothing has changed. Returns `QUORATE_STATUS_CLOSED` once the watch or its pool is closed. No
 * change is lost by an error.
 *
 * Since 0.6.0.
 */
quorate_status quorate_watch_wait(const struct quorate_watch *watch,
                                  int64_t timeout_ms,
                                  const struct quorate_cancel *cancel,
                                  bool *out_changed,
                                  struct quorate_error **out_error);

/**
 * Ends a watch, and the waits of other threads for it. Never blocks, and may be called more than once.
 *
 * Since 0.6.0.
 */
quorate_status quorate_watch_close(const struct quorate_watch *watch,
                                   struct quorate_error **out_error);

/**
 * Closes a watch and frees it. NULL is allowed.
 *
 * Since 0.6.0.
 */
void quorate_watch_free(struct quorate_watch *watch);

/* ================================
 * Per-row outcomes of a bulk write
 * ================================
 *
 * Picodata has no transactions, so some rows stay written after an error of `quorate_connection_exec_many`. The error
 * reports which. Rows are counted from 1, over all batches that were added to the same `quorate_many`.
 */

/**
 * Returns the number of ranges into which the error divides the rows that were given. Returns 0 for NULL, and for an
 * error whose own outcome applies to all rows, as on a database with transactions.
 *
 * Since 0.2.0.
 */
size_t quorate_error_row_ranges(const struct quorate_error *error);

/**
 * Returns the outcome of the rows in the range `index`, counted from 0, and gets the numbers of its first and its last
 * row. The ranges are contiguous, and rows after the last one are not written. For NULL, and if there is no such
 * range, both numbers are 0. `out_first` may be NULL; `out_last` may be NULL.
 *
 * Since 0.2.0.
 */
quorate_row_outcome quorate_error_row_range(const struct quorate_error *error,
                                            size_t index,
                                            uint64_t *out_first,
                                            uint64_t *out_last);

/* ==============
 * Cancel handles
 * ==============
 *
 * A cancel handle lets another thread cancel calls. Pass it to calls as their `cancel`. Once fired it stays fired, and
 * every running or future call that uses it fails promptly with `QUORATE_STATUS_CANCELLED`, whatever the server does.
 * Rows and results use the handle of their query or batch. Any thread may use a cancel handle at any time, but a
 * signal handler must not.
 */

/**
 * Creates a handle that can be passed to calls.
 */
quorate_status quorate_cancel_new(struct quorate_cancel **out_cancel,
                                  struct quorate_error **out_error);

/**
 * Creates a handle that calls `ask` to find out whether to cancel, for programs whose signal handlers only set a flag.
 * Once `ask` has returned true, the handle is fired and stays fired. A call that need not wait does not call `ask`,
 * and costs no more than one without a handle. `user_data` and `destroy` may be NULL.
 */
quorate_status quorate_cancel_new_interrupt(quorate_interrupt_fn ask,
                                            void *user_data,
                                            quorate_destroy_fn destroy,
                                            struct quorate_cancel **out_cancel,
                                            struct quorate_error **out_error);

/**
 * Creates another handle to the same object: firing one fires both.
 */
quorate_status quorate_cancel_clone(const struct quorate_cancel *cancel,
                                    struct quorate_cancel **out_cancel,
                                    struct quorate_error **out_error);

/**
 * Cancels all calls that use the handle. Never blocks, and may be called any number of times.
 */
quorate_status quorate_cancel_fire(const struct quorate_cancel *cancel,
                                   struct quorate_error **out_error);

/**
 * Waits until the handle is fired. This is for a dial callback that connects on another thread, which fires the handle
 * when it is done or out of time.
 *
 * On the thread of such a callback, it returns `QUORATE_STATUS_CLOSED` or `QUORATE_STATUS_CANCELLED` as soon as the
 * connection is no longer needed, for example because the pool is being closed. The callback should then fail at once.
 *
 * Since 0.4.0.
 */
quorate_status quorate_cancel_wait(const struct quorate_cancel *cancel,
                                   struct quorate_error **out_error);

/**
 * Reports whether the handle was fired. Returns false for NULL.
 */
bool quorate_cancel_is_fired(const struct quorate_cancel *cancel);

/**
 * Frees a handle. Calls that use it continue, and can then be cancelled only through a clone of it. NULL is allowed.
 */
void quorate_cancel_free(struct quorate_cancel *cancel);

/* ==================
 * The statement hook
 * ==================
 *
 * The statement hook is a callback for logs, metrics and traces. It receives a report when a statement of a pool
 * completes, however the statement was run. A pool without a hook has no overhead for it.
 */

/**
 * Sets the statement hook. `begin`, `user_data` and `destroy` may be NULL.
 *
 * Since 0.2.0.
 */
quorate_status quorate_config_set_statement_hook(const struct quorate_config *config,
                                                 quorate_begin_fn begin,
                                                 quorate_hook_fn hook,
                                                 void *user_data,
                                                 quorate_destroy_fn destroy,
                                                 struct quorate_error **out_error);

/**
 * Describes the statement of a report as a span, which is valid as long as the report. It contains no literals,
 * parameters or server messages, unless the option `report_values` is on. Call it on the thread of the hook. Returns
 * NULL for NULL.
 *
 * Since 0.2.0.
 */
const struct quorate_trace_span *quorate_report_span(const struct quorate_report *report);

/* =========
 * Callbacks
 * =========
 *
 * Threads of the library may call a callback until its `destroy` function has been called, which may be a moment after
 * its pool was closed. If your code cannot be called after some point, as in an interpreter that shuts down, revoke
 * its callbacks before that point.
 */

/**
 * Revokes all callbacks that this process has registered so far with this `destroy` function, and waits for those that
 * are running. The library never calls them again, nor `destroy` for them. From then on, log messages and events are
 * dropped, dialling and node stores fail, and load balancing chooses the first instance.
 *
 * Returns `QUORATE_STATUS_TIMEOUT` if a callback still runs after `timeout_ms`; all are revoked nevertheless.
 * `QUORATE_TIMEOUT_DEFAULT` means no limit. Do not call it from one of these callbacks.
 *
 * Since 0.2.0.
 */
quorate_status quorate_callbacks_revoke(quorate_destroy_fn destroy,
                                        int64_t timeout_ms,
                                        struct quorate_error **out_error);

/* =======
 * Buffers
 * =======
 *
 * A string or bytes that no other object owns are returned in a buffer, which the caller frees. Any thread may read a
 * buffer.
 */

/**
 * Returns the bytes, followed by a NUL that `out_len` does not count. They are valid until the buffer is
 * freed. `out_len` may be NULL. Returns NULL for NULL.
 */
const char *quorate_buffer_data(const struct quorate_buffer *buffer,
                                size_t *out_len);

/**
 * Frees a buffer. NULL is allowed.
 */
void quorate_buffer_free(struct quorate_buffer *buffer);

/* ==============
 * Lists of nodes
 * ==============
 *
 * The nodes of a cluster, as described by its leader or a store. Only one thread at a time may change a list.
 */

/**
 * Creates an empty list.
 */
quorate_status quorate_nodes_new(struct quorate_nodes **out_nodes,
                                 struct quorate_error **out_error);

/**
 * Appends a node. `id` is its raft id, or 0 if that is not known; `address` is `host:port` or `@name`;
 * `role` is a `quorate_node_role`.
 */
quorate_status quorate_nodes_add(const struct quorate_nodes *nodes,
                                 uint64_t id,
                                 const char *address,
                                 size_t address_len,
                                 int32_t role,
                                 struct quorate_error **out_error);

/**
 * Returns the number of nodes. Returns 0 for NULL.
 */
size_t quorate_nodes_len(const struct quorate_nodes *nodes);

/**
 * Gets the node `index`, counted from 0. The address is NUL-terminated and valid until the list is freed. Returns
 * `QUORATE_STATUS_MISUSE` if there is no such node.
 */
quorate_status quorate_nodes_get(const struct quorate_nodes *nodes,
                                 size_t index,
                                 uint64_t *out_id,
                                 const char **out_address,
                                 size_t *out_address_len,
                                 quorate_node_role *out_role,
                                 struct quorate_error **out_error);

/**
 * Frees a list. NULL is allowed.
 */
void quorate_nodes_free(struct quorate_nodes *nodes);

/* ===========
 * Node stores
 * ===========
 *
 * A store keeps the addresses of a dqlite cluster between runs: in memory, in a file that go-dqlite's
 * programs can share, or wherever callbacks put them. Pass a store to a configuration with
 * `quorate_config_set_store`. Any thread may use one.
 */

/**
 * Creates a store in memory. `nodes` is its initial content, which is copied, and may be NULL.
 */
quorate_status quorate_store_new(const struct quorate_nodes *nodes,
                                 struct quorate_store **out_store,
                                 struct quorate_error **out_error);

/**
 * Opens the store in the file at `path`. The file is YAML if its name ends in `.yaml` or `.yml`, and an
 * SQLite database otherwise, which is created if it is missing.
 */
quorate_status quorate_store_open(const char *path,
                                  size_t path_len,
                                  struct quorate_store **out_store,
                                  struct quorate_error **out_error);

/**
 * Creates a store from callbacks. `user_data` and `destroy` may be NULL.
 */
quorate_status quorate_store_new_callbacks(quorate_store_get_fn get,
                                           quorate_store_set_fn set,
                                           void *user_data,
                                           quorate_destroy_fn destroy,
                                           struct quorate_store **out_store,
                                           struct quorate_error **out_error);

/**
 * Gets the nodes of a store. The list must be freed.
 */
quorate_status quorate_store_get(const struct quorate_store *store,
                                 struct quorate_nodes **out_nodes,
                                 struct quorate_error **out_error);

/**
 * Replaces the nodes of a store. Returns `QUORATE_STATUS_MISUSE` if the list or an address is empty.
 */
quorate_status quorate_store_set(const struct quorate_store *store,
                                 const struct quorate_nodes *nodes,
                                 struct quorate_error **out_error);

/**
 * Creates another handle to the same store.
 */
quorate_status quorate_store_clone(const struct quorate_store *store,
                                   struct quorate_store **out_store,
                                   struct quorate_error **out_error);

/**
 * Frees a handle. Pools that use the store keep it. NULL is allowed.
 */
void quorate_store_free(struct quorate_store *store);

/* ========
 * Clusters
 * ========
 *
 * Administration of a dqlite cluster: its leader, its nodes, their roles, and dumps of its databases. Each call finds
 * the leader, as a pool does, and uses a connection of its own. A change that the cluster refused because the node was
 * not the leader is retried on the leader. A change whose outcome is unknown is not retried. Any thread may use a
 * client.
 */

/**
 * Creates a client from a configuration, which is copied. Does not connect yet. Returns `QUORATE_STATUS_UNSUPPORTED`
 * if the configuration is for Picodata.
 */
quorate_status quorate_cluster_new(const struct quorate_config *config,
                                   struct quorate_cluster **out_cluster,
                                   struct quorate_error **out_error);

/**
 * Creates a client that talks to the node at `address` instead of the leader. It sends each request once, without
 * retries, and keeps its connection open. Use it if this process cannot reach the node at the address that the cluster
 * knows it by. The leader, the list of nodes and a dump then reflect that node's view, and a change returns
 * `QUORATE_STATUS_NOT_LEADER` unless that node is the leader. Only `quorate_cluster_restore` still looks for the
 * leader. Does not connect yet. Both clients must be freed.
 *
 * Since 0.2.0.
 */
quorate_status quorate_cluster_only(const struct quorate_cluster *cluster,
                                    const char *address,
                                    size_t address_len,
                                    struct quorate_cluster **out_cluster,
                                    struct quorate_error **out_error);

/**
 * Gets the leader and the nodes of the cluster, as the node at `address` knows them. Only this node is asked, and it
 * answers even if there is no leader: the id is 0 then, and the address is empty. `cancel` may be NULL. The buffer and
 * the list must be freed.
 *
 * Since 0.2.0.
 */
quorate_status quorate_cluster_view(const struct quorate_cluster *cluster,
                                    const char *address,
                                    size_t address_len,
                                    int64_t timeout_ms,
                                    const struct quorate_cancel *cancel,
                                    uint64_t *out_leader_id,
                                    struct quorate_buffer **out_leader,
                                    struct quorate_nodes **out_nodes,
                                    struct quorate_error **out_error);

/**
 * Gets the address of the leader. `cancel` may be NULL. After `QUORATE_STATUS_NO_LEADER` the error has the reply of
 * each node.
 */
quorate_status quorate_cluster_leader(const struct quorate_cluster *cluster,
                                      int64_t timeout_ms,
                                      const struct quorate_cancel *cancel,
                                      struct quorate_buffer **out_address,
                                      struct quorate_error **out_error);

/**
 * Gets the nodes of the cluster, as the leader lists them. If no leader is found within 3 s or half of the timeout,
 * whichever is shorter, gets the list of another node that responds, which may be older. `cancel` may be NULL.
 */
quorate_status quorate_cluster_nodes(const struct quorate_cluster *cluster,
                                     int64_t timeout_ms,
                                     const struct quorate_cancel *cancel,
                                     struct quorate_nodes **out_nodes,
                                     struct quorate_error **out_error);

/**
 * Adds a node as a spare, which holds no data until it gets another role. `cancel` may be NULL.
 */
quorate_status quorate_cluster_add(const struct quorate_cluster *cluster,
                                   uint64_t id,
                                   const char *address,
                                   size_t address_len,
                                   int64_t timeout_ms,
                                   const struct quorate_cancel *cancel,
                                   struct quorate_error **out_error);

/**
 * Assigns a role to a node; `role` is a `quorate_node_role`. Making a node a voter waits until it has caught up.
 * `cancel` may be NULL.
 */
quorate_status quorate_cluster_assign(const struct quorate_cluster *cluster,
                                      uint64_t id,
                                      int32_t role,
                                      int64_t timeout_ms,
                                      const struct quorate_cancel *cancel,
                                      struct quorate_error **out_error);

/**
 * Removes a node. The node itself is not notified, and should be stopped. `cancel` may be NULL.
 */
quorate_status quorate_cluster_remove(const struct quorate_cluster *cluster,
                                      uint64_t id,
                                      int64_t timeout_ms,
                                      const struct quorate_cancel *cancel,
                                      struct quorate_error **out_error);

/**
 * Transfers leadership to the voter `id`, or to any voter if `id` is 0. `cancel` may be NULL.
 */
quorate_status quorate_cluster_transfer(const struct quorate_cluster *cluster,
                                        uint64_t id,
                                        int64_t timeout_ms,
                                        const struct quorate_cancel *cancel,
                                        struct quorate_error **out_error);

/**
 * Gets the number of the failure domain of the node at `address`, and its weight for the assignment of roles.
 * `cancel` may be NULL.
 */
quorate_status quorate_cluster_describe(const struct quorate_cluster *cluster,
                                        const char *address,
                                        size_t address_len,
                                        int64_t timeout_ms,
                                        const struct quorate_cancel *cancel,
                                        uint64_t *out_failure_domain,
                                        uint64_t *out_weight,
                                        struct quorate_error **out_error);

/**
 * Sets the weight of the node at `address`. Nodes with a lower weight are preferred when roles are assigned.
 * `cancel` may be NULL.
 */
quorate_status quorate_cluster_set_weight(const struct quorate_cluster *cluster,
                                          const char *address,
                                          size_t address_len,
                                          uint64_t weight,
                                          int64_t timeout_ms,
                                          const struct quorate_cancel *cancel,
                                          struct quorate_error **out_error);

/**
 * Copies the database `name` from the leader into memory. `cancel` may be NULL. The dump must be freed.
 */
quorate_status quorate_cluster_dump(const struct quorate_cluster *cluster,
                                    const char *name,
                                    size_t name_len,
                                    int64_t timeout_ms,
                                    const struct quorate_cancel *cancel,
                                    struct quorate_dump **out_dump,
                                    struct quorate_error **out_error);

/**
 * Copies the database `name` from the node at `address` into memory, even if that node is not the leader. A node
 * that lags behind has an older state. `cancel` may be NULL. The dump must be freed.
 */
quorate_status quorate_cluster_dump_from(const struct quorate_cluster *cluster,
                                         const char *address,
                                         size_t address_len,
                                         const char *name,
                                         size_t name_len,
                                         int64_t timeout_ms,
                                         const struct quorate_cancel *cancel,
                                         struct quorate_dump **out_dump,
                                         struct quorate_error **out_error);

/**
 * Writes the SQLite database in the file at `path` to the database `name`, which must be new or empty. Writes either
 * all of it or nothing. The timeout covers the whole operation. `cancel` and `out_rows`, which gets the number of
 * rows, may be NULL.
 *
 * Returns `QUORATE_STATUS_STORE` if the file is not an SQLite database or is corrupt, and `QUORATE_STATUS_MISUSE` if
 * the database `name` is not empty.
 *
 * Since 0.2.0.
 */
quorate_status quorate_cluster_restore(const struct quorate_cluster *cluster,
                                       const char *path,
                                       size_t path_len,
                                       const char *name,
                                       size_t name_len,
                                       int64_t timeout_ms,
                                       const struct quorate_cancel *cancel,
                                       uint64_t *out_rows,
                                       struct quorate_error **out_error);

/**
 * Returns the number of files. Returns 0 for NULL.
 */
size_t quorate_dump_len(const struct quorate_dump *dump);

/**
 * Gets the file `index`, counted from 0: its name, which is NUL-terminated, and its content. Both are valid until the
 * dump is freed. Returns `QUORATE_STATUS_MISUSE` if there is no such file.
 */
quorate_status quorate_dump_get(const struct quorate_dump *dump,
                                size_t index,
                                const char **out_name,
                                size_t *out_name_len,
                                const char **out_data,
                                size_t *out_data_len,
                                struct quorate_error **out_error);

/**
 * Frees a dump. NULL is allowed.
 */
void quorate_dump_free(struct quorate_dump *dump);

/**
 * Frees a client. NULL is allowed.
 */
void quorate_cluster_free(struct quorate_cluster *cluster);

/* =====
 * Nodes
 * =====
 *
 * A node is a dqlite server that runs inside this process, on the engine that is linked into this library. Configure a node with
 * a `quorate_node_config`, then start it. Its threads run with all signals blocked, except those for faults. Any
 * thread may use a node.
 */

/**
 * Creates the configuration of the node `id`. Other nodes reach it at `address` (`host:port`, or `@name` for an
 * abstract Unix socket inside this process). With the option `bind_address`, the address may be any string that their
 * dial callbacks accept. The node keeps its data in `directory`, which is created if it is missing.
 *
 * Start a node with the same id, address and directory every time. Otherwise starting it returns
 * `QUORATE_STATUS_CONFIG` (see the option `moved`). The id 1 bootstraps a new cluster; for a node that joins one,
 * generate an id with `quorate_node_generate_id`.
 */
quorate_status quorate_node_config_new(uint64_t id,
                                       const char *address,
                                       size_t address_len,
                                       const char *directory,
                                       size_t directory_len,
                                       struct quorate_node_config **out_config,
                                       struct quorate_error **out_error);

/**
 * Sets an option by its name. Durations are written as `500ms` or as a plain number of seconds, and booleans as `true`
 * and `false`.
 *
 * - `bind_address`: where the node listens, if that is not its address
 * - `monitor`: the `host:port` at which the node serves `/livez`, `/readyz` and `/metrics` over HTTP
 * - `quota`: the size, such as `2GiB`, beyond which the databases may not grow, or `auto`, the default
 * - `storage`: `disk`, the default, where the databases may be larger than the memory, or `memory`; the directory records it
 * - `extensions`: the files of loadable extensions of SQLite, separated by commas, with a backslash before a comma or a
 *   backslash in a name; by default those of the environment variable `QUORATE_EXTENSIONS`
 * - `moved`: allow an address that differs from the one recorded in the data directory
 * - `stop_timeout` (default 10s): how long stopping the node may take before the library stops waiting for it
 * - `failure_domain`: the number of the failure domain that the node reports
 * - `network_latency`: the average one-way latency to the other nodes, 1ms to 1h
 * - `fast_election`: start an election as soon as the leader accepts no connections; the default in a new directory
 *   without `network_latency`
 * - `snapshot_params`: the number of log entries between two snapshots, and the number kept after one, as
 *   `1024,8192`
 * - `dynamic_trailing`: keep fewer entries if they take more room than the snapshot
 * - `block_size`: the size in bytes of a block of the log
 * - `auto_recovery`: whether corrupt files may be removed at startup
 * - `snapshot_compression`: whether snapshots are compressed
 * - `pool_threads`: the number of threads for SQLite's work on disk
 * - `busy_timeout`: how long a write waits for another transaction
 * - `sslcert`, `sslkey`, `sslrootcert`: the files of the node's certificate, its key and the cluster's CA. They
 *   turn on TLS between the nodes and to clients, and are read again when they change
 * - `sslmode` (default verify-ca with `sslcert`): `verify-full` also checks the names in the certificates of
 *   other nodes. Without a certificate, a node listens only on loopback, unless this is set to `disable`
 * - `sslservername`: the name to expect in those certificates instead of the host
 */
quorate_status quorate_node_config_set(const struct quorate_node_config *config,
                                       const char *option,
                                       size_t option_len,
                                       const char *value,
                                       size_t value_len,
                                       struct quorate_error **out_error);

/**
 * Sets the callback that connects the node to other nodes. The library does not add TLS to the connections that it
 * returns. The callback is called on libdqlite's threads, and should return within its timeout of 5 seconds, because
 * stopping the node waits for it. `user_data` and `destroy` may be NULL.
 *
 * Since 0.2.0.
 */
quorate_status quorate_node_config_set_dial(const struct quorate_node_config *config,
                                            quorate_dial_fn dial,
                                            void *user_data,
                                            quorate_destroy_fn destroy,
                                            struct quorate_error **out_error);

/**
 * Frees a configuration. Nodes that were started from it continue to run. NULL is allowed.
 */
void quorate_node_config_free(struct quorate_node_config *config);

/**
 * Starts a node. Blocks without a timeout until the node accepts connections, which includes reading its log.
 * Concurrent starts in one process run one after the other.
 */
quorate_status quorate_node_start(const struct quorate_node_config *config,
                                  struct quorate_node **out_node,
                                  struct quorate_error **out_error);

/**
 * Like `quorate_node_start`, with a timeout. `QUORATE_TIMEOUT_DEFAULT` means no timeout. `cancel` may be NULL. If the
 * node is still starting when the call returns, it is stopped once it has started, and uses its directory until then.
 *
 * Since 0.2.0.
 */
quorate_status quorate_node_start_within(const struct quorate_node_config *config,
                                         int64_t timeout_ms,
                                         const struct quorate_cancel *cancel,
                                         struct quorate_node **out_node,
                                         struct quorate_error **out_error);

/**
 * Returns the id of a node. Returns 0 for NULL.
 */
uint64_t quorate_node_id(const struct quorate_node *node);

/**
 * Returns the address at which clients and other nodes reach a node. It is NUL-terminated and valid until the node is
 * freed. `out_len` may be NULL. Returns NULL for NULL.
 */
const char *quorate_node_address(const struct quorate_node *node,
                                 size_t *out_len);

/**
 * Returns the address that a node listens on, with host names resolved. It is NUL-terminated and valid until the node
 * is freed. `out_len` may be NULL. Returns NULL for NULL.
 */
const char *quorate_node_bind_address(const struct quorate_node *node,
                                      size_t *out_len);

/**
 * Returns the address at which only this process reaches a node, without TLS: the address that the node listens on or,
 * if the node uses TLS, an abstract Unix socket. Otherwise the same as `quorate_node_address`.
 *
 * Since 0.2.0.
 */
const char *quorate_node_local_address(const struct quorate_node *node,
                                       size_t *out_len);

/**
 * Hands over a node's duties before it is stopped: leadership to another voter, then its vote to another node. Blocks
 * without a timeout. Returns `QUORATE_STATUS_NODE` if not everything could be handed over. You can still stop the
 * node.
 */
quorate_status quorate_node_handover(const struct quorate_node *node,
                                     struct quorate_error **out_error);

/**
 * Stops a node. It closes its connections, and its data is on disk when this call returns. Blocks until running
 * requests have completed, for up to the option `stop_timeout`. After `QUORATE_STATUS_TIMEOUT` the node is abandoned
 * and keeps running until the process exits; everything that it has acknowledged is on disk. Stopping a second time
 * does nothing. The handle must still be freed.
 */
quorate_status quorate_node_stop(const struct quorate_node *node,
                                 struct quorate_error **out_error);

/**
 * Frees a node, after stopping it if it is running. NULL is allowed.
 */
void quorate_node_free(struct quorate_node *node);

/**
 * Generates a node id from an address and the clock. Two calls return two different ids.
 */
quorate_status quorate_node_generate_id(const char *address,
                                        size_t address_len,
                                        uint64_t *out_id,
                                        struct quorate_error **out_error);

/**
 * Forcibly replaces the cluster membership in a data directory, to recover a cluster that has lost the majority of its
 * voters. Data that other nodes have and this one does not have is lost.
 *
 * 1. Stop all nodes of the cluster.
 * 2. Find the directory whose last entry (`quorate_node_last_entry`) has the highest term and, among equal terms, the
 *    highest index.
 * 3. Call this function once, on that directory, with the nodes that will remain.
 * 4. Copy the directory to each of the other nodes in place of their own. An app keeps its own `info.yaml`.
 * 5. Start the nodes.
 *
 * Since 0.2.0.
 */
quorate_status quorate_node_reconfigure(const char *directory,
                                        size_t directory_len,
                                        const struct quorate_nodes *nodes,
                                        struct quorate_error **out_error);

/**
 * Gets the term and the index of the last log entry in a data directory whose node is not running. Both are 0 if
 * there is no log.
 *
 * Since 0.2.0.
 */
quorate_status quorate_node_last_entry(const char *directory,
                                       size_t directory_len,
                                       uint64_t *out_term,
                                       uint64_t *out_index,
                                       struct quorate_error **out_error);

/**
 * Gets the version of the engine's dqlite: major × 1,000,000 + minor × 1,000 + release.
 */
quorate_status quorate_node_library_version(uint32_t *out_version,
                                            struct quorate_error **out_error);

/**
 * Gets the version of the SQLite with which nodes run statements, as a number of the same form.
 *
 * Since 0.3.0.
 */
quorate_status quorate_node_sqlite_version(uint32_t *out_version,
                                           struct quorate_error **out_error);

/* ====
 * Apps
 * ====
 *
 * An app is a node that manages itself: it joins its cluster and gets a role, and the cluster replaces it when it is
 * gone. Configure an app with a `quorate_app_config`, then start it. Its data directory has the same files as that of
 * go-dqlite's `app`, and apps of both libraries can be in one cluster. Everything that applies to nodes applies to the
 * node of an app too. Any thread may use an app, and several threads at once.
 */

/**
 * Creates the configuration of an app that keeps its data in `directory`, which is created if it is missing.
 *
 * Since 0.2.0.
 */
quorate_status quorate_app_config_new(const char *directory,
                                      size_t directory_len,
                                      struct quorate_app_config **out_config,
                                      struct quorate_error **out_error);

/**
 * Sets an option by its name. Durations are written as `500ms` or as a plain number of seconds.
 *
 * - `address`: `host:port`, at which other nodes and clients reach the node. If it is not set, the address recorded in
 *   the data directory is used, or, for a new directory, the address of the network interface with port 9000. The only
 *   node of a cluster may change its address later
 * - `cluster`: the addresses of voters or stand-bys of the cluster to join, separated by commas; without it the node
 *   bootstraps a new cluster. Only until the node has joined
 * - `initial_cluster`: in place of `cluster`, the addresses of all nodes that start a new cluster together, in any
 *   order, separated by commas; the same for all of them. A node joins the cluster if it exists already
 * - `voters` (default 3): how many voters the cluster should have, an odd number, at least 3; the same for all its
 *   apps
 * - `standbys` (default 3): how many stand-bys the cluster should have; the same for all its apps
 * - `early_standby` (default true): whether the second node of a cluster becomes a stand-by, which has a replica of
 *   the data; otherwise it stays a spare until a third one joins, as in go-dqlite
 * - `socket_file` (default true): whether the socket for other processes of the machine is a file in the data
 *   directory; otherwise the directory has only regular files, as in go-dqlite, and these processes need the same
 *   network namespace
 * - `roles_interval` (default 30s): how often the leader checks whether roles have to change
 * - `weight` (default 0): among several candidates for a role, the one with the lowest weight gets it
 * - `failure_domain` (default 0): the number of the node's failure domain; voters are spread over the failure
 *   domains
 * - `sslcert`, `sslkey`, `sslrootcert`: the files of the node's certificate, its key and the cluster's CA. They
 *   turn on TLS between the nodes and to clients, and are read again when they change
 * - `sslmode` (default verify-ca with `sslcert`): `verify-full` also checks the names in the certificates of other
 *   nodes. Without a certificate, a node listens only on loopback, unless this is set to `disable`
 * - `sslservername`: the name to expect in those certificates instead of the host
 *
 * All options of `quorate_node_config_set` except `moved` are allowed too.
 *
 * Since 0.2.0.
 */
quorate_status quorate_app_config_set(const struct quorate_app_config *config,
                                      const char *option,
                                      size_t option_len,
                                      const char *value,
                                      size_t value_len,
                                      struct quorate_error **out_error);

/**
 * Sets the callback that connects to other nodes, for the app's node and for its clients. The library does not add TLS
 * to the connections that it returns. The node then listens only on an abstract Unix socket
 * (`quorate_app_local_address`), and the caller forwards the connections of other nodes to it. For programs that do
 * TLS themselves. `user_data` and `destroy` may be NULL.
 *
 * Since 0.2.0.
 */
quorate_status quorate_app_config_set_dial(const struct quorate_app_config *config,
                                           quorate_dial_fn dial,
                                           void *user_data,
                                           quorate_destroy_fn destroy,
                                           struct quorate_error **out_error);

/**
 * Sets the callback that receives the roles. `user_data` and `destroy` may be NULL.
 *
 * Since 0.2.0.
 */
quorate_status quorate_app_config_set_roles(const struct quorate_app_config *config,
                                            quorate_roles_fn roles,
                                            void *user_data,
                                            quorate_destroy_fn destroy,
                                            struct quorate_error **out_error);

/**
 * Sets the callback that receives the app's log messages. Without one they are discarded, except for a few important
 * warnings, which go to standard error. `user_data` and `destroy` may be NULL.
 *
 * Since 0.2.0.
 */
quorate_status quorate_app_config_set_log(const struct quorate_app_config *config,
                                          quorate_log_fn log,
                                          void *user_data,
                                          quorate_destroy_fn destroy,
                                          struct quorate_error **out_error);

/**
 * Frees a configuration. Apps that were started from it continue to run. NULL is allowed.
 *
 * Since 0.2.0.
 */
void quorate_app_config_free(struct quorate_app_config *config);

/**
 * Starts an app. Blocks without a timeout until its node accepts connections, which includes reading its log. Use
 * `quorate_app_ready` to wait until it has joined its cluster and has its role. Returns `QUORATE_STATUS_CONFIG` if an
 * option is invalid or contradicts the data directory.
 *
 * Since 0.2.0.
 */
quorate_status quorate_app_start(const struct quorate_app_config *config,
                                 struct quorate_app **out_app,
                                 struct quorate_error **out_error);

/**
 * Like `quorate_app_start`, with a timeout. `QUORATE_TIMEOUT_DEFAULT` means no timeout. `cancel` may be NULL. If the
 * app is still starting when the call returns, it is closed once it has started, and uses its directory until then.
 *
 * Since 0.2.0.
 */
quorate_status quorate_app_start_within(const struct quorate_app_config *config,
                                        int64_t timeout_ms,
                                        const struct quorate_cancel *cancel,
                                        struct quorate_app **out_app,
                                        struct quorate_error **out_error);

/**
 * Returns the id of an app's node. Returns 0 for NULL.
 *
 * Since 0.2.0.
 */
uint64_t quorate_app_id(const struct quorate_app *app);

/**
 * Returns the address at which clients and other nodes reach an app's node. It is NUL-terminated and valid until the
 * app is freed. `out_len` may be NULL. Returns NULL for NULL.
 *
 * Since 0.2.0.
 */
const char *quorate_app_address(const struct quorate_app *app,
                                size_t *out_len);

/**
 * Returns the address that an app's node listens on, with host names resolved. Otherwise the same as
 * `quorate_app_address`.
 *
 * Since 0.2.0.
 */
const char *quorate_app_bind_address(const struct quorate_app *app,
                                     size_t *out_len);

/**
 * Returns the address at which only this process reaches an app's node, without TLS: `@name` for an abstract Unix
 * socket, or `host:port`. Otherwise the same as `quorate_app_address`.
 *
 * Since 0.2.0.
 */
const char *quorate_app_local_address(const struct quorate_app *app,
                                      size_t *out_len);

/**
 * Waits until the node is a member of its cluster and has its role. The default timeout is 30 seconds. `cancel` may
 * be NULL. After `QUORATE_STATUS_TIMEOUT` the error says why the app is not ready.
 *
 * Since 0.2.0.
 */
quorate_status quorate_app_ready(const struct quorate_app *app,
                                 int64_t timeout_ms,
                                 const struct quorate_cancel *cancel,
                                 struct quorate_error **out_error);

/**
 * Gets the configuration of a client for the database `name`. It knows the nodes of the cluster and how to reach
 * them. Set more options if necessary, and then use it for a pool (`quorate_pool_open_config`) or a client that
 * administers the cluster (`quorate_cluster_new`). The configuration must be freed.
 *
 * Since 0.2.0.
 */
quorate_status quorate_app_client(const struct quorate_app *app,
                                  const char *name,
                                  size_t name_len,
                                  struct quorate_config **out_config,
                                  struct quorate_error **out_error);

/**
 * Hands over the node's duties before the app is closed: its role to a node with a lesser one, and leadership to
 * another voter. The default timeout is 30 seconds. `cancel` may be NULL. After an error you can still close the app.
 *
 * Since 0.2.0.
 */
quorate_status quorate_app_handover(const struct quorate_app *app,
                                    int64_t timeout_ms,
                                    const struct quorate_cancel *cancel,
                                    struct quorate_error **out_error);

/**
 * Hands over the node's duties, and removes the node from the cluster. Close the app afterwards. If an app is
 * started in its directory again, the node joins again. The default timeout is 30 seconds. `cancel` may be NULL.
 * Returns `QUORATE_STATUS_CONFIG` if the node is the only one.
 *
 * Since 0.2.0.
 */
quorate_status quorate_app_leave(const struct quorate_app *app,
                                 int64_t timeout_ms,
                                 const struct quorate_cancel *cancel,
                                 struct quorate_error **out_error);

/**
 * Stops an app and its node, whose data is on disk when this call returns. Blocks as `quorate_node_stop` does, and
 * up to 5 seconds longer if the callback that receives the roles does not return. Closing a second time does
 * nothing. The handle must still be freed.
 *
 * Since 0.2.0.
 */
quorate_status quorate_app_close(const struct quorate_app *app,
                                 struct quorate_error **out_error);

/**
 * Frees an app, after closing it if it is running. NULL is allowed.
 *
 * Since 0.2.0.
 */
void quorate_app_free(struct quorate_app *app);

/* =======
 * The VFS
 * =======
 *
 * With the VFS `quorate`, a program's own SQLite uses a database of a cluster: see docs/vfs.md. A program that does not link this
 * library can load it as an extension of SQLite.
 */

/**
 * Registers the VFS with the program's SQLite, which must be 3.37 or later. Pass `QUORATE_SQLITE` for the first eight arguments:
 * `quorate_vfs_register(QUORATE_SQLITE, false, &error)`. With `as_default`, each path that SQLite opens from now on is a database of a
 * node.
 *
 * It may be called more than once, from any thread.
 *
 * Since 0.7.0.
 */
quorate_status quorate_vfs_register(quorate_sqlite_function vfs_find,
                                    quorate_sqlite_function vfs_register,
                                    quorate_sqlite_function uri_key,
                                    quorate_sqlite_function uri_parameter,
                                    quorate_sqlite_function filename_journal,
                                    quorate_sqlite_function filename_wal,
                                    quorate_sqlite_function db_filename,
                                    quorate_sqlite_function allocate,
                                    bool as_default,
                                    struct quorate_error **out_error);

/**
 * Returns the error with which the VFS has last refused to open a database on this thread, and forgets it. SQLite only says "unable to
 * open database file". Returns `QUORATE_STATUS_OK` if there is none.
 *
 * Since 0.7.0.
 */
quorate_status quorate_vfs_last_error(struct quorate_error **out_error);

/* =======
 * Version
 * =======
 *
 * The `QUORATE_VERSION_…` macros are the version of the header, and these functions return the version of the library.
 * If the major versions differ, the program was compiled for an incompatible interface. Otherwise it also works with a
 * newer library.
 */

/**
 * Returns the version of the library at run time: major × 1,000,000 + minor × 1,000 + patch.
 */
uint32_t quorate_version(void);

/**
 * Returns the version of the library at run time as a string such as `0.1.0`, which is static and NUL-terminated.
 */
const char *quorate_version_text(void);

#ifdef __cplusplus
}  // extern "C"
#endif  // __cplusplus

#endif  /* QUORATE_H */
