/*
 * The functions that only quorate's own Go and Python packages call. They follow the rules of quorate.h, but are no part
 * of its interface, and this header is not installed.
 *
 * `make header` writes this file from src/ffi/bindings: do not edit it.
 */

#ifndef QUORATE_PRIVATE_H
#define QUORATE_PRIVATE_H

#include <quorate.h>

/**
 * How a transaction begins. On dqlite, a write or a savepoint needs one. On PostgreSQL, any statement that can run in one does.
 */
enum quorate_begin
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    /**
     * As `QUORATE_TRANSACTION_MODE_DEFERRED`.
     */
    QUORATE_BEGIN_DEFERRED = 0,
    /**
     * As `QUORATE_TRANSACTION_MODE_IMMEDIATE`.
     */
    QUORATE_BEGIN_IMMEDIATE = 1,
    /**
     * As `QUORATE_TRANSACTION_MODE_EXCLUSIVE`.
     */
    QUORATE_BEGIN_EXCLUSIVE = 2,
    /**
     * Immediate, or deferred for a write before which the node has to finish open results.
     */
    QUORATE_BEGIN_UNCHOSEN = 3,
    /**
     * A statement begins none.
     */
    QUORATE_BEGIN_NEVER = 4,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_begin quorate_begin;
#else
typedef int32_t quorate_begin;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * What `quorate_session_step` does. Its answer is true unless stated otherwise.
 */
enum quorate_step
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    /**
     * Begins a transaction, or continues one that has written nothing.
     */
    QUORATE_STEP_BEGIN = 0,
    /**
     * Begins a transaction, and answers false if one is open.
     */
    QUORATE_STEP_BEGIN_UNLESS_OPEN = 1,
    /**
     * Begins the transaction that `sql` needs ahead of it, and answers whether it needs one.
     */
    QUORATE_STEP_PREPARE = 2,
    /**
     * Commits the transaction, if there is one.
     */
    QUORATE_STEP_COMMIT = 3,
    /**
     * Rolls back the transaction, if there is one.
     */
    QUORATE_STEP_ROLL_BACK = 5,
    /**
     * Rolls back, and answers as `quorate_connection_can_roll_back` would have.
     */
    QUORATE_STEP_ROLL_BACK_ATTEMPT = 7,
    /**
     * Has the BEGIN of later transactions name `sql`, such as `ISOLATION LEVEL SERIALIZABLE`.
     */
    QUORATE_STEP_CHARACTERIZE = 8,
    /**
     * Runs `sql`, which begins no transaction and counts as no write.
     */
    QUORATE_STEP_EXEC = 9,
    /**
     * Runs the writes in `sql` in the open transaction of dqlite, or answers false and leaves none of them.
     */
    QUORATE_STEP_TRY_EXEC = 10,
    /**
     * Records that the transaction may have written, as by COPY.
     */
    QUORATE_STEP_NOTE_WRITE = 11,
    /**
     * Takes open rows off the connection, as the next statement would.
     */
    QUORATE_STEP_SET_ROWS_ASIDE = 12,
    /**
     * Receives all of them into memory.
     */
    QUORATE_STEP_KEEP_ROWS = 13,
    /**
     * Gives them the timeout and the cancel handle of this call.
     */
    QUORATE_STEP_RENEW_ROWS = 14,
    /**
     * Discards them if their statement has yet to reach its commit, and returns its error.
     */
    QUORATE_STEP_FINISH_ROWS = 15,
    /**
     * The same, also if an Arrow stream has them.
     */
    QUORATE_STEP_FINISH_STREAM = 16,
    /**
     * Ends them as `quorate_rows_free` does.
     */
    QUORATE_STEP_ABANDON_ROWS = 17,
    /**
     * Ends them if they were cancelled, so that the next statement does not fail for them.
     */
    QUORATE_STEP_END_CANCELLED_ROWS = 18,
    /**
     * Returns the error of unread rows that has aborted the transaction, as its next statement would.
     */
    QUORATE_STEP_REPORT_ROWS = 19,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_step quorate_step;
#else
typedef int32_t quorate_step;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * Why a node asks for a change of roles.
 */
enum quorate_occasion
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    /**
     * It has started, and is the only candidate.
     */
    QUORATE_OCCASION_START = 0,
    /**
     * It is about to stop.
     */
    QUORATE_OCCASION_HANDOVER = 1,
    /**
     * It is the leader.
     */
    QUORATE_OCCASION_ADJUSTMENT = 2,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_occasion quorate_occasion;
#else
typedef int32_t quorate_occasion;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * The rows of a statement behind those that came with its answer.
 */
typedef struct quorate_cursor quorate_cursor;

/**
 * The state of a session.
 */
typedef struct quorate_session_state {
    /**
     * The number of the open transaction, or 0 if there is none or a BEGIN of the program has begun it.
     */
    uint64_t transaction;
    /**
     * As `quorate_connection_in_transaction`.
     */
    bool in_transaction;
    /**
     * Whether the transaction was begun for a statement.
     */
    bool is_implicit;
    /**
     * Whether a call has begun it without the write lock.
     */
    bool is_deferred;
    /**
     * Whether it may have written, as far as the texts of its statements tell.
     */
    bool may_write;
    /**
     * Whether rows are on the connection.
     */
    bool is_reading;
    /**
     * Whether their statement has yet to reach its commit.
     */
    bool awaits_commit;
} quorate_session_state;

/**
 * A statement, and the buffer that receives its rows as a pickle. Reuse it for many calls, and change only the members
 * that differ: for a query that returns at once, passing the arguments costs a binding more than the rest of the call.
 */
typedef struct quorate_pickled_query {
    /**
     * `sizeof(quorate_pickled_query)`.
     */
    size_t size;
    /**
     * The SQL string, and its length in bytes.
     */
    const char *sql;
    size_t sql_len;
    /**
     * The parameters, and their number. May be NULL if the number is 0.
     */
    const quorate_value *params;
    size_t params_len;
    /**
     * The timeout, as for all functions.
     */
    int64_t timeout_ms;
    /**
     * The cancel handle, or NULL.
     */
    const quorate_cancel *cancel;
    /**
     * The maximum number of rows to return with the reply.
     */
    size_t max_rows;
    /**
     * The buffer, and its size in bytes, which is at least 256.
     */
    uint8_t *buffer;
    size_t buffer_len;
} quorate_pickled_query;

/**
 * A node of a cluster.
 */
typedef struct quorate_member {
    uint64_t id;
    /**
     * What the node reports about itself, if it is online.
     */
    uint64_t failure_domain;
    uint64_t weight;
    /**
     * A `quorate_node_role`.
     */
    int32_t role;
    bool is_online;
} quorate_member;

#ifdef __cplusplus
extern "C" {
#endif // __cplusplus

/* ===============
 * Rows for Python
 * ===============
 *
 * These functions exchange rows and parameters in the format of Python's pickle, protocol 4. `pickle.loads` and
 * `pickle.dumps` convert between pickles and objects in compiled code of the interpreter. So a pure Python binding
 * needs no foreign call and runs no Python code for each value. The format is documented and does not change with the
 * version of Python (Lib/pickletools.py).
 *
 * The result of a statement is the pickle of a tuple with six items:
 *
 * - the columns, as bytes that are themselves a pickle: a list with a tuple for each column, which has its name, its
 * `quorate_type` and the OID of its type, as in `quorate_rows_column_type` and `quorate_rows_column_detail`. If
 * the server has sent declared types, their tuple is entry 0 of this pickle's memo, and no part of the list. Entry 1
 * is the session's time zone, if the pool has `parameter_types=value`. A reader that has seen the same bytes before
 * need not read them again;
 * - a list of rows, each a tuple of values;
 * - whether these were the last rows;
 * - the size in bytes of the buffer that the next row needs, if this buffer had no room for even one row; else
 * 0;
 * - the number of rows that a statement without rows has inserted, changed or deleted, and the row id of the
 * last one, as in `quorate_result`.
 *
 * Values are None, bool, int, float, str, bytes, `datetime.datetime`, `datetime.date`, `uuid.UUID`, `decimal.Decimal`,
 * and the result of `json.loads` for a document. An array of decimal numbers is its JSON text, so that no digits are
 * lost. The time zone of a timestamp is its offset, or None in a column without time zone. A string that is not UTF-8
 * becomes bytes. A value that these types cannot hold, such as a year after 9999, makes `pickle.loads` fail. A date
 * that dqlite stores in a DATE column is a `datetime.date`.
 *
 * With `parameter_types=value`, values are those of psycopg, and the pickle needs the Python package `quorate`: a `timestamptz` is
 * in the session's time zone, a `real` has the digits that the server prints, `time` and `interval` are `datetime.time` and
 * `datetime.timedelta`, `void` is an empty string, and an array is a list of such values.
 */

/**
 * Gets the rows of the last `quorate_session_query` again, from the first one, to read them in another way.
 * The cursor that it returned is invalidated.
 *
 * Returns `QUORATE_STATUS_MISUSE` if the connection has been used for something else since, or if more rows
 * were read.
 */
quorate_status quorate_connection_rows_again(const quorate_connection *connection,
                                             quorate_rows **out_rows,
                                             quorate_error **out_error);

/**
 * Reads up to `max_rows` rows, as many as fit into `buffer_len` bytes, and writes them to `buffer` as a pickle.
 * Blocks until they have arrived.
 *
 * Returns `QUORATE_STATUS_MISUSE` if `buffer_len` is less than 256.
 */
quorate_status quorate_rows_fetch_pickle(const quorate_rows *rows,
                                         size_t max_rows,
                                         uint8_t *buffer,
                                         size_t buffer_len,
                                         quorate_error **out_error);

/**
 * Writes the rows of a pickle to a COPY FROM; see `quorate_connection_copy_write_rows`. The pickle has the same format
 * as for `quorate_session_write`. `cancel` may be NULL.
 *
 * `out_written` is false if the pickle contains something that the library cannot decode. In that case nothing was
 * written, and the COPY continues.
 */
quorate_status quorate_connection_copy_write_pickle(const quorate_connection *connection,
                                                    const char *pickle,
                                                    size_t pickle_len,
                                                    int64_t timeout_ms,
                                                    const quorate_cancel *cancel,
                                                    bool *out_written,
                                                    quorate_error **out_error);

/* ===================
 * Sessions for Python
 * ===================
 *
 * These functions give a connection the rules of Python's DB-API: a statement begins the transaction that it needs, and the
 * rows of a cursor outlive all other calls on the connection. Each decision is made within one call, so a signal handler or a
 * finalizer may use the connection between any two, and after `quorate_cancel_complete` also during one. Do not mix them with
 * `quorate_connection_begin`.
 */

/**
 * Gets the state of a session. Never blocks.
 */
quorate_status quorate_session_inspect(const quorate_connection *connection,
                                       struct quorate_session_state *out_state,
                                       quorate_error **out_error);

/**
 * Takes a `quorate_step`. `begin` is a `quorate_begin`. `sql` is empty for a step without a text. `cancel` may be NULL.
 */
quorate_status quorate_session_step(const quorate_connection *connection,
                                    int32_t step,
                                    int32_t begin,
                                    const char *sql,
                                    size_t sql_len,
                                    int64_t timeout_ms,
                                    const quorate_cancel *cancel,
                                    bool *out_answer,
                                    quorate_error **out_error);

/**
 * Runs one statement, and writes its first rows to `query->buffer` as a pickle: those that arrived with the reply, up to
 * `query->max_rows`, as many as fit. `begin` is a `quorate_begin`. `out_cursor` gets NULL if no rows remain.
 *
 * A statement that may write or lock has ended on return, as after `quorate_rows_receive_all`. On PostgreSQL, any may.
 *
 * If `query->sql` is NULL, the buffer begins with what Python's `marshal.dumps((sql, parameters), 2)` returns. The parameters
 * are a tuple of None, bool, int of up to 64 bits, float, str or bytes. Returns `QUORATE_STATUS_MISUSE` for any other bytes, and
 * if the buffer is too small for any result. In that case nothing was run.
 *
 * If the first rows have only None, bool, int, float, str and bytes, the result may be in the format of `marshal.loads`
 * instead. Its first byte is `)`. It has the same items, but the fourth is whether `quorate_session_query_local` is worth
 * trying the next time.
 */
quorate_status quorate_session_query(const quorate_connection *connection,
                                     const struct quorate_pickled_query *query,
                                     int32_t begin,
                                     struct quorate_cursor **out_cursor,
                                     quorate_error **out_error);

/**
 * Like `quorate_session_query`, but returns with the first rows, and the others arrive as they are fetched. Only an INSERT,
 * UPDATE or DELETE has ended on return.
 */
quorate_status quorate_session_stream(const quorate_connection *connection,
                                      const struct quorate_pickled_query *query,
                                      int32_t begin,
                                      struct quorate_cursor **out_cursor,
                                      quorate_error **out_error);

/**
 * Like `quorate_session_query`, for an event loop: it waits for nothing, and calls no callback. It runs only a query that the
 * local pages of an embedded database answer within some milliseconds, and only with the same `query` structure as the
 * connection's last such call. Other threads wait for it, so it needs no lock of the caller.
 *
 * Returns `QUORATE_STATUS_UNSUPPORTED` for any other statement. In that case nothing was run, and the buffer is unchanged.
 */
quorate_status quorate_session_query_local(const quorate_connection *connection,
                                           const struct quorate_pickled_query *query,
                                           struct quorate_cursor **out_cursor,
                                           quorate_error **out_error);

/**
 * Runs `sql` with many sets of parameters: as `quorate_connection_exec_many` does. If `batch` is NULL, `sets` is the pickle
 * of a list of tuples, whose values are None, bool, int, float, str or bytes. `begin` is a `quorate_begin`. `batch` and `cancel`
 * may be NULL.
 *
 * With `many->separately`, each set of a pickle runs as an independent statement, as in a batch. Otherwise an error on
 * PostgreSQL undoes all sets of the call.
 */
quorate_status quorate_session_write(const quorate_connection *connection,
                                     const char *sql,
                                     size_t sql_len,
                                     const uint8_t *sets,
                                     size_t sets_len,
                                     const quorate_batch *batch,
                                     quorate_many *many,
                                     int32_t begin,
                                     int64_t timeout_ms,
                                     const quorate_cancel *cancel,
                                     quorate_error **out_error);

/**
 * Like `quorate_rows_fetch_pickle`, for a cursor of `connection`, with bounds of its own. It may return no rows before their
 * end. After `QUORATE_STATUS_CONVERSION`, the next call continues behind that row. `cancel` may be NULL.
 */
quorate_status quorate_cursor_fetch(const quorate_connection *connection,
                                    const struct quorate_cursor *cursor,
                                    size_t max_rows,
                                    uint8_t *buffer,
                                    size_t buffer_len,
                                    int64_t timeout_ms,
                                    const quorate_cancel *cancel,
                                    quorate_error **out_error);

/**
 * Ends the rows of a cursor of `connection`. Returns their error if their statement may write. `cancel` may be NULL.
 */
quorate_status quorate_cursor_close(const quorate_connection *connection,
                                    const struct quorate_cursor *cursor,
                                    int64_t timeout_ms,
                                    const quorate_cancel *cancel,
                                    quorate_error **out_error);

/**
 * Like `quorate_rows_outcome`, for the last `quorate_session_query`, which may return no handle.
 */
quorate_outcome quorate_connection_rows_outcome(const quorate_connection *connection);

/**
 * Like `quorate_rows_outcome`.
 */
quorate_outcome quorate_cursor_outcome(const struct quorate_cursor *cursor);

/**
 * Reports whether the rows have left their connection. If so, `out_total` gets the number of all rows of the statement, or -1
 * unless all were received, and `out_rowid` the last row id. Both may be NULL. Returns false for NULL.
 */
bool quorate_cursor_counts(const struct quorate_cursor *cursor,
                           int64_t *out_total,
                           int64_t *out_rowid);

/**
 * Frees a cursor, on any thread. The next call on its connection discards the rows. NULL is allowed.
 */
void quorate_cursor_free(struct quorate_cursor *cursor);

/* =====================
 * Exceptions for Python
 * =====================
 *
 * An error as an exception of Python's DB-API (PEP 249).
 */

/**
 * Returns all of an error as a JSON object, for Python: `class` is its class in PEP 249, `text` its text in Python's words, and
 * the others are the attributes of the package's exceptions. Free the buffer. Returns NULL for NULL.
 */
quorate_buffer *quorate_error_for_python(const quorate_error *error);

/* ===============
 * Arrow in Python
 * ===============
 *
 * Arrow streams and schemas that the library allocates, and the destructor for a Python capsule that holds one. The
 * destructor runs whenever Python releases the capsule, even while an exception is being raised, when no Python code
 * may run.
 */

/**
 * Allocates an empty stream, in the released state, for `quorate_rows_export_arrow` to fill. The capsule that it is
 * put into frees it.
 */
quorate_status quorate_arrow_stream_new(struct ArrowArrayStream **out_stream,
                                        quorate_error **out_error);

/**
 * Gets the schema of a stream that `quorate_rows_export_arrow` has filled, and that has not been moved or
 * released. The rows can still be read, and the schema can be requested again. Blocks until the first batch has
 * arrived, unless all types are declared. The capsule that the schema is put into frees it.
 */
quorate_status quorate_arrow_schema_new(struct ArrowArrayStream *stream,
                                        struct ArrowSchema **out_schema,
                                        quorate_error **out_error);

/**
 * The destructor for a Python capsule: pass it as the third argument of `PyCapsule_New`. Frees the stream of
 * `quorate_arrow_stream_new` in the capsule or, if the capsule's name is `arrow_schema`, the schema of
 * `quorate_arrow_schema_new`. Must be called while holding the global interpreter lock (GIL), which is released while
 * a stream is freed. NULL is allowed.
 */
void quorate_arrow_capsule_free(void *capsule);

/* =========================
 * Signal handlers in Python
 * =========================
 *
 * Python runs a signal handler within the `ask` callback of `quorate_cancel_new_interrupt`. These functions let that handler
 * use the connection of the call that it has interrupted.
 */

/**
 * Schedules one extra call of the `ask` callback of a handle from `quorate_cancel_new_interrupt`. The first call that
 * is waiting with this handle once `delay_ms` have passed runs the callback. If there are several requests, the
 * earliest time applies. This lets a binding run its own code on a waiting thread. Never blocks. Returns
 * `QUORATE_STATUS_MISUSE` for a handle without such a callback.
 */
quorate_status quorate_cancel_ask(const quorate_cancel *cancel,
                                  uint32_t delay_ms,
                                  quorate_error **out_error);

/**
 * Puts off the `ask` callback of a handle from `quorate_cancel_new_interrupt` until `grace_ms` have passed since a
 * function was last given the handle. A shorter call then ends before the application handles a signal, so that the
 * handler can use its connection. `quorate_cancel_ask` is not put off. Use such a handle for one call at a time. Does
 * nothing for a handle without that callback.
 */
quorate_status quorate_cancel_set_grace(const quorate_cancel *cancel,
                                        uint32_t grace_ms,
                                        quorate_error **out_error);

/**
 * For the `ask` callback of a handle that was given a grace period, even one of 0: completes the call that is waiting beneath
 * it, so that the callback can use its connection. That call has its outputs at once, and returns after the callback. Its
 * timeout and `cancel` still apply. Meanwhile only `quorate_cancel_ask` has a callback run, which is that of `instead`.
 *
 * Returns `QUORATE_STATUS_MISUSE`, and does nothing, unless the call is one of a session or a cursor, a ping, or is about
 * notifications. It also returns that if the call is still waiting after about `patience_ms`, for which 0 is no limit.
 */
quorate_status quorate_cancel_complete(const quorate_cancel *cancel,
                                       const quorate_cancel *instead,
                                       uint32_t patience_ms,
                                       quorate_error **out_error);

/* =============
 * Waiting in Go
 * =============
 *
 * A goroutine waits for a connection in `database/sql` or in the Go package, where it occupies no thread. These functions
 * tell the statement hook of that time, and tell Go when rows need their connection.
 */

/**
 * For a binding whose callers wait for a connection outside of the library: adds `waited_ns` to the reported duration
 * and wait time of the next call on a pool that uses this cancel handle. Never blocks.
 */
quorate_status quorate_cancel_set_waited(const quorate_cancel *cancel,
                                         uint64_t waited_ns,
                                         quorate_error **out_error);

/**
 * For a binding whose callers wait for a connection outside of the library: reports a statement that was abandoned
 * after waiting for `waited_ns`, and was never passed to the library. `status` is the `quorate_status` of its error,
 * such as `QUORATE_STATUS_POOL_TIMEOUT`.
 */
quorate_status quorate_pool_report_unsent(const quorate_pool *pool,
                                          const char *sql,
                                          size_t sql_len,
                                          int32_t status,
                                          uint64_t waited_ns,
                                          quorate_error **out_error);

/**
 * Returns whether rows that were set aside use their connection for the next row. Returns false for NULL.
 */
bool quorate_rows_needs_connection(const quorate_rows *rows);

/* ============
 * Roles for Go
 * ============
 *
 * The rules by which an app gives the nodes of its cluster their roles, for go-dqlite's `RolesChanges`.
 */

/**
 * Gets the next change of roles in a cluster that should have `voters` voters and `standbys` stand-bys. The node `id` asks
 * for it, and `occasion` is a `quorate_occasion`. Never blocks.
 *
 * The ids of the nodes that could take `out_role` are written to `candidates`, which has room for `members_len`: the best
 * first, and equal ones in the order of `members`. `out_count` gets their number, which is 0 if nothing should change.
 */
quorate_status quorate_roles_change(const struct quorate_member *members,
                                    size_t members_len,
                                    size_t voters,
                                    size_t standbys,
                                    int32_t occasion,
                                    uint64_t id,
                                    uint64_t *candidates,
                                    quorate_node_role *out_role,
                                    size_t *out_count,
                                    quorate_error **out_error);

#ifdef __cplusplus
}  // extern "C"
#endif  // __cplusplus

#endif  /* QUORATE_PRIVATE_H */
