// Functions for what cgo cannot do from Go, or only with several calls into C: parameters whose bytes are in Go's
// memory, and a query together with its first rows.

#ifndef QUORATE_GO_SHIM_H
#define QUORATE_GO_SHIM_H

#include <quorate.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "private.h"

// The cancel handle of the call that this thread makes; NULL outside of calls, and in those that cannot be cancelled.
// The dial function and the store find their context by it.
extern _Thread_local const quorate_cancel *qg_current;

// Sets qg_current, and returns its last value. The goroutine must be locked to its thread until it has restored that.
static inline const quorate_cancel *qg_swap_current(const quorate_cancel *cancel)
{
    const quorate_cancel *outer = qg_current;
    qg_current = cancel;
    return outer;
}

// Defines a wrapper for a library function that may dial. It sets qg_current to the call's cancel handle.
#define QG_WITHIN(name, declared, given)                  \
    static inline quorate_status qg_##name declared       \
    {                                                     \
        const quorate_cancel *outer = qg_current;         \
        qg_current = cancel;                              \
        quorate_status status = quorate_##name given;     \
        qg_current = outer;                               \
        return status;                                    \
    }

QG_WITHIN(pool_acquire,
          (const quorate_pool *pool, int64_t timeout_ms, const quorate_cancel *cancel, quorate_connection **out,
           quorate_error **error),
          (pool, timeout_ms, cancel, out, error))
QG_WITHIN(pool_acquire_for,
          (const quorate_pool *pool, const char *sql, size_t sql_len, const quorate_value *params, size_t params_len,
           int64_t timeout_ms, const quorate_cancel *cancel, quorate_connection **out, quorate_error **error),
          (pool, sql, sql_len, params, params_len, timeout_ms, cancel, out, error))
QG_WITHIN(pool_discover,
          (const quorate_pool *pool, int64_t timeout_ms, const quorate_cancel *cancel, quorate_error **error),
          (pool, timeout_ms, cancel, error))
QG_WITHIN(pool_wait_balanced,
          (const quorate_pool *pool, int64_t timeout_ms, const quorate_cancel *cancel, quorate_error **error),
          (pool, timeout_ms, cancel, error))
QG_WITHIN(pool_settle,
          (const quorate_pool *pool, const char *token, size_t token_len, int64_t timeout_ms, const quorate_cancel *cancel,
           bool *out, quorate_error **error),
          (pool, token, token_len, timeout_ms, cancel, out, error))
QG_WITHIN(pool_ping,
          (const quorate_pool *pool, int64_t timeout_ms, const quorate_cancel *cancel, quorate_error **error),
          (pool, timeout_ms, cancel, error))
QG_WITHIN(pool_exec,
          (const quorate_pool *pool, const char *sql, size_t sql_len, const quorate_value *params, size_t params_len,
           int64_t timeout_ms, const quorate_cancel *cancel, quorate_result *out, quorate_error **error),
          (pool, sql, sql_len, params, params_len, timeout_ms, cancel, out, error))
QG_WITHIN(pool_scan,
          (const quorate_pool *pool, const char *sql, size_t sql_len, const quorate_value *params, size_t params_len,
           int64_t timeout_ms, const quorate_cancel *cancel, quorate_rows **out, quorate_error **error),
          (pool, sql, sql_len, params, params_len, timeout_ms, cancel, out, error))
QG_WITHIN(connection_scan,
          (const quorate_connection *connection, const char *sql, size_t sql_len, const quorate_value *params, size_t params_len,
           int64_t timeout_ms, const quorate_cancel *cancel, quorate_rows **out, quorate_error **error),
          (connection, sql, sql_len, params, params_len, timeout_ms, cancel, out, error))
QG_WITHIN(pool_query,
          (const quorate_pool *pool, const char *sql, size_t sql_len, const quorate_value *params, size_t params_len,
           int64_t timeout_ms, const quorate_cancel *cancel, quorate_rows **out, quorate_error **error),
          (pool, sql, sql_len, params, params_len, timeout_ms, cancel, out, error))
QG_WITHIN(pool_send_batch,
          (const quorate_pool *pool, const quorate_batch *batch, int64_t timeout_ms, const quorate_cancel *cancel,
           quorate_results **out, quorate_error **error),
          (pool, batch, timeout_ms, cancel, out, error))
QG_WITHIN(connection_exec,
          (const quorate_connection *connection, const char *sql, size_t sql_len, const quorate_value *params,
           size_t params_len, int64_t timeout_ms, const quorate_cancel *cancel, quorate_result *out,
           quorate_error **error),
          (connection, sql, sql_len, params, params_len, timeout_ms, cancel, out, error))
QG_WITHIN(connection_query,
          (const quorate_connection *connection, const char *sql, size_t sql_len, const quorate_value *params,
           size_t params_len, int64_t timeout_ms, const quorate_cancel *cancel, quorate_rows **out,
           quorate_error **error),
          (connection, sql, sql_len, params, params_len, timeout_ms, cancel, out, error))
QG_WITHIN(connection_send_batch,
          (const quorate_connection *connection, const quorate_batch *batch, int64_t timeout_ms,
           const quorate_cancel *cancel, quorate_results **out, quorate_error **error),
          (connection, batch, timeout_ms, cancel, out, error))
QG_WITHIN(connection_exec_many,
          (const quorate_connection *connection, const quorate_batch *batch, quorate_many *many, int64_t timeout_ms,
           const quorate_cancel *cancel, quorate_error **error),
          (connection, batch, many, timeout_ms, cancel, error))
QG_WITHIN(connection_prepare,
          (const quorate_connection *connection, const char *sql, size_t sql_len, int64_t timeout_ms,
           const quorate_cancel *cancel, quorate_statement **out, quorate_error **error),
          (connection, sql, sql_len, timeout_ms, cancel, out, error))
QG_WITHIN(connection_refuse_writes,
          (const quorate_connection *connection, int64_t timeout_ms, const quorate_cancel *cancel, quorate_error **error),
          (connection, timeout_ms, cancel, error))
QG_WITHIN(connection_ping,
          (const quorate_connection *connection, int64_t timeout_ms, const quorate_cancel *cancel,
           quorate_error **error),
          (connection, timeout_ms, cancel, error))
QG_WITHIN(connection_begin,
          (const quorate_connection *connection, int32_t mode, int64_t timeout_ms, const quorate_cancel *cancel,
           quorate_transaction **out, quorate_error **error),
          (connection, mode, timeout_ms, cancel, out, error))

// The result of a call.
typedef struct {
    quorate_status status;
    quorate_error *error;
    void *handle;
    quorate_result result;
    // The data of the socket of a leased connection.
    uintptr_t socket;
    // Whether a statement that was to share a connection has not been applied, and is to be run as usual.
    bool is_unrun;
} qg_answer;

// The object that a statement is for. A leased connection serves one statement, and then returns to its pool.
enum { QG_POOL, QG_CONNECTION, QG_SHARDING_KEY, QG_LEASED, QG_BATCH };

// A call for one statement. It holds the library's objects as numbers: cgo copies an argument that has pointers to the
// heap, and searches it for those to Go memory.
typedef struct {
    int32_t where;
    uintptr_t object;
    size_t sql_len;
    size_t params_len;
    int64_t timeout_ms;
    uintptr_t cancel;
    // Whether rows are wanted as the server sent them.
    bool raw;
} qg_call;

// Memory for rows, owned by C: values that point to bytes, these bytes, and the names of the columns.
typedef struct {
    quorate_value *values;
    size_t values_capacity;
    quorate_value_buffer buffer;
    char *names;
    size_t names_capacity;
    size_t names_len;
    size_t columns;
    size_t rows;
    bool done;
    // The outcome of an error that arises after the statement has run.
    quorate_outcome outcome;
    // Whether the values are the bytes that the server sent. Only then is the command tag stored, at the end of the rows.
    bool raw;
    quorate_command_tag tag;
} qg_rows_buffer;

#define QG_ON_STACK 16

static inline bool qg_has_bytes(int32_t kind)
{
    return kind == QUORATE_TYPE_TEXT || kind == QUORATE_TYPE_BLOB || kind == QUORATE_TYPE_DECIMAL ||
           kind == QUORATE_TYPE_JSON;
}

// Returns the parameters that are packed in Go's memory, or NULL if there is no memory. `packed` has `len` values and
// then their bytes, with offsets in place of pointers: while C runs, Go memory must not hold pointers to Go memory.
static inline quorate_value *qg_resolve(const char *packed, size_t len, quorate_value stack[QG_ON_STACK])
{
    quorate_value *values = len <= QG_ON_STACK ? stack : (quorate_value *)malloc(len * sizeof *values);
    if (values == NULL) return NULL;
    for (size_t i = 0; i < len; i++) {
        memcpy(&values[i], packed + i * sizeof *values, sizeof *values);
        values[i].name = values[i].name_length > 0 ? packed + (size_t)values[i].name : NULL;
        if (qg_has_bytes(values[i].kind)) {
            values[i].data.bytes.pointer = packed + (size_t)values[i].data.bytes.pointer;
        }
    }
    return values;
}

static inline const quorate_cancel *qg_cancel(qg_call call)
{
    return (const quorate_cancel *)call.cancel;
}

static inline qg_answer qg_no_memory(void)
{
    qg_answer answer = {QUORATE_STATUS_INTERNAL, NULL, NULL, {0, 0}, 0, false};
    return answer;
}

// Releases the connection that was leased for a statement, after the statement has run. The statement's rows keep it.
static inline void qg_end_lease(qg_call call)
{
    if (call.where == QG_LEASED) quorate_connection_free((quorate_connection *)call.object);
}

// Leases a connection for a statement, whose object is the pool.
static inline qg_answer qg_lease(qg_call call, const char *sql, const char *packed)
{
    qg_answer answer = {QUORATE_STATUS_OK, NULL, NULL, {0, 0}, 0, false};
    quorate_value stack[QG_ON_STACK];
    quorate_value *params = qg_resolve(packed, call.params_len, stack);
    if (params == NULL) return qg_no_memory();
    quorate_connection *connection = NULL;
    answer.status = qg_pool_acquire_for((const quorate_pool *)call.object, sql, call.sql_len, params, call.params_len,
                                        call.timeout_ms, qg_cancel(call), &connection, &answer.error);
    if (answer.status == QUORATE_STATUS_OK) {
        answer.status = quorate_connection_check_pool_call(connection, sql, call.sql_len, &answer.error);
    }
    if (answer.status != QUORATE_STATUS_OK) {
        quorate_connection_free(connection);
        connection = NULL;
    }
    answer.handle = connection;
    quorate_socket socket = {-1, NULL};
    if (answer.status == QUORATE_STATUS_OK) quorate_connection_socket(connection, &socket, NULL);
    answer.socket = (uintptr_t)socket.user_data;
    if (params != stack) free(params);
    return answer;
}

// Sends a statement on a connection, and returns the socket on which the reply arrives.
static inline quorate_socket qg_submit(qg_call call, const char *sql, const char *packed)
{
    quorate_socket socket = {-1, NULL};
    quorate_value stack[QG_ON_STACK];
    quorate_value *params = qg_resolve(packed, call.params_len, stack);
    if (params == NULL) return socket;
    // An error is reported by the call that runs the statement.
    quorate_connection_submit((const quorate_connection *)call.object, sql, call.sql_len, params, call.params_len,
                              call.timeout_ms, qg_cancel(call), &socket, NULL);
    if (params != stack) free(params);
    return socket;
}

static inline qg_answer qg_exec(qg_call call, const char *sql, const char *packed)
{
    qg_answer answer = {QUORATE_STATUS_OK, NULL, NULL, {0, 0}, 0, false};
    quorate_value stack[QG_ON_STACK];
    quorate_value *params = qg_resolve(packed, call.params_len, stack);
    if (params == NULL) {
        qg_end_lease(call);
        return qg_no_memory();
    }
    if (call.where == QG_POOL) {
        answer.status = qg_pool_exec((const quorate_pool *)call.object, sql, call.sql_len, params, call.params_len,
                                     call.timeout_ms, qg_cancel(call), &answer.result, &answer.error);
    } else {
        answer.status = qg_connection_exec((const quorate_connection *)call.object, sql, call.sql_len, params,
                                           call.params_len, call.timeout_ms, qg_cancel(call), &answer.result,
                                           &answer.error);
    }
    qg_end_lease(call);
    if (params != stack) free(params);
    return answer;
}

// Reads up to `max_rows` more rows, as far as the memory has room for them. At the end of the rows, they are freed
// with all that they hold, and the answer has no handle.
static inline qg_answer qg_fetch(quorate_rows *rows, qg_rows_buffer *memory, size_t max_rows)
{
    qg_answer answer = {QUORATE_STATUS_OK, NULL, rows, {0, 0}, 0, false};
    if (memory->columns == 0) {
        // The statement returns no rows, or rows without columns (SELECT FROM t), which can only be counted.
        quorate_rows_result(rows, &answer.result, NULL);
        bool is_row = true;
        for (memory->rows = 0; memory->rows < max_rows; memory->rows++) {
            answer.status = quorate_rows_next(rows, &is_row, &answer.error);
            if (answer.status != QUORATE_STATUS_OK || !is_row) break;
        }
        if (answer.status == QUORATE_STATUS_OK && !is_row) {
            // Closing the rows returns the error of the statement.
            answer.status = quorate_rows_close(rows, &answer.error);
            memory->done = true;
        }
    } else {
        size_t fitting = memory->values_capacity / memory->columns;
        memory->buffer.values = memory->values;
        answer.status = (memory->raw ? quorate_rows_fetch_raw : quorate_rows_fetch_values)(
            rows, max_rows < fitting ? max_rows : fitting, &memory->buffer, &memory->rows, &memory->done, &answer.error);
    }
    if (memory->done && memory->raw) quorate_rows_command_tag(rows, &memory->tag, NULL);
    if (memory->done || (answer.status != QUORATE_STATUS_OK && answer.status != QUORATE_STATUS_BUFFER_TOO_SMALL)) {
        quorate_rows_free(rows);
        answer.handle = NULL;
    }
    return answer;
}

// Makes room for `columns` values in a row and `bytes` bytes. Returns false if there is no memory.
static inline bool qg_make_room(qg_rows_buffer *memory, size_t columns, size_t bytes)
{
    if (columns > memory->values_capacity) {
        quorate_value *values = (quorate_value *)realloc(memory->values, columns * sizeof *values);
        if (values == NULL) return false;
        memory->values = values;
        memory->values_capacity = columns;
    }
    if (bytes > memory->buffer.bytes_capacity) {
        uint8_t *more = (uint8_t *)realloc(memory->buffer.bytes, bytes);
        if (more == NULL) return false;
        memory->buffer.bytes = more;
        memory->buffer.bytes_capacity = bytes;
    }
    return true;
}

// The header of a column, stored before its name: the type of its values and the server's number for that type, if
// the server reports them. The name of the type follows that of the column.
typedef struct {
    uint32_t name_length;
    uint32_t type_name_length;
    int32_t kind;
    uint32_t type_number;
    // Whether the name of the type is what SQLite calls the declared type.
    bool is_declared;
    quorate_raw_column raw;
} qg_column;

// Describes a column. The padding is zero, so that descriptions can be compared as bytes.
static inline void qg_describe(const quorate_rows *rows, size_t column, bool raw, qg_column *head)
{
    memset(head, 0, sizeof *head);
    if (raw) {
        quorate_raw_column sent;
        quorate_rows_raw_column(rows, column, &sent, NULL);
        memcpy(&head->raw, &sent, offsetof(quorate_raw_column, is_binary) + sizeof sent.is_binary);
        return;
    }
    quorate_type type = QUORATE_TYPE_NULL;
    quorate_rows_column_type(rows, column, &type, NULL);
    head->kind = type;
    int64_t number = 0;
    if (type != QUORATE_TYPE_NULL) {
        quorate_rows_column_detail(rows, column, QUORATE_COLUMN_DETAIL_TYPE_NUMBER, &number, NULL);
        quorate_raw_column sent;
        bool is_known = quorate_rows_raw_column(rows, column, &sent, NULL) == QUORATE_STATUS_OK;
        head->raw.type_modifier = is_known ? sent.type_modifier : -1;
    }
    head->type_number = (uint32_t)number;
}

// Stores the columns. Returns false if there is no memory.
static inline bool qg_take_names(const quorate_rows *rows, qg_rows_buffer *memory)
{
    memory->columns = quorate_rows_columns(rows);
    memory->rows = 0;
    memory->done = false;
    memory->outcome = quorate_rows_outcome(rows);
    memory->names_len = 0;
    for (size_t column = 0; column < memory->columns; column++) {
        size_t len = 0;
        const char *name = quorate_rows_column_name(rows, column, &len);
        qg_column head;
        qg_describe(rows, column, memory->raw, &head);
        head.name_length = (uint32_t)len;
        size_t type_len = 0;
        const char *type_name = head.type_number == 0 ? quorate_rows_column_declared_type(rows, column, &type_len)
                                                      : quorate_rows_column_type_name(rows, column, &type_len);
        head.is_declared = head.type_number == 0 && type_name != NULL;
        head.type_name_length = (uint32_t)type_len;
        size_t needed = memory->names_len + sizeof head + len + type_len;
        if (needed > memory->names_capacity) {
            char *names = (char *)realloc(memory->names, 2 * needed);
            if (names == NULL) return false;
            memory->names = names;
            memory->names_capacity = 2 * needed;
        }
        memcpy(memory->names + memory->names_len, &head, sizeof head);
        if (len > 0) memcpy(memory->names + memory->names_len + sizeof head, name, len);
        if (type_len > 0) memcpy(memory->names + needed - type_len, type_name, type_len);
        memory->names_len = needed;
    }
    return qg_make_room(memory, memory->columns, 0);
}

// Starts to read rows: stores their columns and reads the first rows.
static inline qg_answer qg_begin_rows(quorate_rows *rows, qg_rows_buffer *memory, size_t max_rows, bool raw)
{
    memory->raw = raw;
    memory->tag.text[0] = 0;
    if (!qg_take_names(rows, memory)) {
        quorate_rows_free(rows);
        return qg_no_memory();
    }
    return qg_fetch(rows, memory, max_rows);
}

static inline qg_answer qg_query(qg_call call, const char *sql, const char *packed, uintptr_t memory, size_t max_rows)
{
    qg_answer answer = {QUORATE_STATUS_OK, NULL, NULL, {0, 0}, 0, false};
    quorate_value stack[QG_ON_STACK];
    quorate_value *params = qg_resolve(packed, call.params_len, stack);
    if (params == NULL) {
        qg_end_lease(call);
        return qg_no_memory();
    }
    quorate_rows *rows = NULL;
    if (call.where == QG_POOL) {
        answer.status = qg_pool_query((const quorate_pool *)call.object, sql, call.sql_len, params, call.params_len,
                                      call.timeout_ms, qg_cancel(call), &rows, &answer.error);
    } else {
        answer.status = qg_connection_query((const quorate_connection *)call.object, sql, call.sql_len, params,
                                            call.params_len, call.timeout_ms, qg_cancel(call), &rows, &answer.error);
    }
    qg_end_lease(call);
    if (params != stack) free(params);
    if (answer.status != QUORATE_STATUS_OK) return answer;
    return qg_begin_rows(rows, (qg_rows_buffer *)memory, max_rows, call.raw);
}

// Queues a statement to share a connection of its pool, and reports whether it has. Running it as usual reports an error.
static inline bool qg_share(qg_call call, const char *sql, const char *packed, bool wants_rows, uintptr_t pending, uint64_t tag)
{
    bool is_queued = false;
    quorate_value stack[QG_ON_STACK];
    quorate_value *params = qg_resolve(packed, call.params_len, stack);
    if (params == NULL) return false;
    quorate_pool_queue((const quorate_pool *)call.object, sql, call.sql_len, params, call.params_len, wants_rows,
                       call.timeout_ms, (const quorate_pending *)pending, tag, &is_queued, NULL);
    if (params != stack) free(params);
    return is_queued;
}

QG_WITHIN(pending_finish,
          (const quorate_pending *pending, uint64_t tag, const quorate_cancel *cancel, quorate_rows **out,
           quorate_error **error),
          (pending, tag, cancel, out, error))

// Returns the rows of a statement that was queued.
static inline qg_answer qg_finish(uintptr_t pending, uint64_t tag, uintptr_t cancel, uintptr_t memory, size_t max_rows, bool raw)
{
    qg_answer answer = {QUORATE_STATUS_OK, NULL, NULL, {0, 0}, 0, false};
    quorate_rows *rows = NULL;
    answer.status = qg_pending_finish((const quorate_pending *)pending, tag, (const quorate_cancel *)cancel, &rows, &answer.error);
    answer.is_unrun = answer.status == QUORATE_STATUS_OK && rows == NULL;
    return rows == NULL ? answer : qg_begin_rows(rows, (qg_rows_buffer *)memory, max_rows, raw);
}

// Returns the number of tags that were stored.
static inline size_t qg_ended(uintptr_t pending, uint64_t *tags, size_t len)
{
    size_t count = 0;
    quorate_pending_ended((const quorate_pending *)pending, tags, len, &count, NULL);
    return count;
}

// Like qg_query, for the pages of a table.
static inline qg_answer qg_scan(qg_call call, const char *sql, const char *packed, uintptr_t memory, size_t max_rows)
{
    qg_answer answer = {QUORATE_STATUS_OK, NULL, NULL, {0, 0}, 0, false};
    quorate_value stack[QG_ON_STACK];
    quorate_value *params = qg_resolve(packed, call.params_len, stack);
    if (params == NULL) return qg_no_memory();
    quorate_rows *rows = NULL;
    if (call.where == QG_POOL) {
        answer.status = qg_pool_scan((const quorate_pool *)call.object, sql, call.sql_len, params, call.params_len,
                                     call.timeout_ms, qg_cancel(call), &rows, &answer.error);
    } else {
        answer.status = qg_connection_scan((const quorate_connection *)call.object, sql, call.sql_len, params,
                                           call.params_len, call.timeout_ms, qg_cancel(call), &rows, &answer.error);
    }
    if (params != stack) free(params);
    if (answer.status != QUORATE_STATUS_OK) return answer;
    return qg_begin_rows(rows, (qg_rows_buffer *)memory, max_rows, false);
}

// Returns the rows of the next statement of a batch.
static inline qg_answer qg_results_query(const quorate_results *results, uintptr_t memory, size_t max_rows, bool raw)
{
    qg_answer answer = {QUORATE_STATUS_OK, NULL, NULL, {0, 0}, 0, false};
    quorate_rows *rows = NULL;
    answer.status = quorate_results_query(results, &rows, &answer.error);
    if (answer.status != QUORATE_STATUS_OK) return answer;
    return qg_begin_rows(rows, (qg_rows_buffer *)memory, max_rows, raw);
}

// Adds a statement to the batch that is the object of the call.
static inline qg_answer qg_queue(qg_call call, const char *sql, const char *packed)
{
    qg_answer answer = {QUORATE_STATUS_OK, NULL, NULL, {0, 0}, 0, false};
    quorate_value stack[QG_ON_STACK];
    quorate_value *params = qg_resolve(packed, call.params_len, stack);
    if (params == NULL) return qg_no_memory();
    answer.status = quorate_batch_queue((const quorate_batch *)call.object, sql, call.sql_len, params, call.params_len,
                                        &answer.error);
    if (params != stack) free(params);
    return answer;
}

static inline qg_answer qg_send_batch(int32_t where, const void *object, const quorate_batch *batch,
                                      int64_t timeout_ms, const quorate_cancel *cancel)
{
    qg_answer answer = {QUORATE_STATUS_OK, NULL, NULL, {0, 0}, 0, false};
    quorate_results *results = NULL;
    if (where == QG_POOL) {
        answer.status = qg_pool_send_batch((const quorate_pool *)object, batch, timeout_ms, cancel, &results,
                                                &answer.error);
    } else {
        answer.status = qg_connection_send_batch((const quorate_connection *)object, batch, timeout_ms, cancel,
                                                      &results, &answer.error);
    }
    answer.handle = results;
    return answer;
}

// Returns the bucket of a row with these values in the columns of a sharding key, which is the statement's object.
static inline qg_answer qg_bucket(qg_call call, const char *packed, uint64_t *bucket)
{
    qg_answer answer = {QUORATE_STATUS_OK, NULL, NULL, {0, 0}, 0, false};
    quorate_value stack[QG_ON_STACK];
    quorate_value *params = qg_resolve(packed, call.params_len, stack);
    if (params == NULL) return qg_no_memory();
    answer.status = quorate_sharding_key_bucket((const quorate_sharding_key *)call.object, params, call.params_len,
                                                bucket, &answer.error);
    if (params != stack) free(params);
    return answer;
}

// Checks out a connection to the master of the bucket that qg_bucket returns.
static inline qg_answer qg_acquire_by_key(qg_call call, const char *packed)
{
    qg_answer answer = {QUORATE_STATUS_OK, NULL, NULL, {0, 0}, 0, false};
    quorate_connection *connection = NULL;
    quorate_value stack[QG_ON_STACK];
    quorate_value *params = qg_resolve(packed, call.params_len, stack);
    if (params == NULL) return qg_no_memory();
    answer.status = quorate_sharding_key_acquire((const quorate_sharding_key *)call.object, params, call.params_len,
                                                 call.timeout_ms, qg_cancel(call), &connection, &answer.error);
    answer.handle = connection;
    if (params != stack) free(params);
    return answer;
}

// Returns its result by value: a variable of Go whose address is passed to C is allocated on the heap.
static inline bool qg_in_transaction(const quorate_connection *connection)
{
    bool is_open = false;
    quorate_connection_in_transaction(connection, &is_open, NULL);
    return is_open;
}

static inline bool qg_change_user(const quorate_connection *connection)
{
    bool is_lost = false;
    return !qg_in_transaction(connection) && quorate_connection_change_user(connection, NULL) == QUORATE_STATUS_OK &&
           quorate_connection_is_lost(connection, &is_lost, NULL) == QUORATE_STATUS_OK && !is_lost;
}

static inline qg_rows_buffer *qg_rows_buffer_new(size_t values, size_t bytes)
{
    qg_rows_buffer *memory = (qg_rows_buffer *)calloc(1, sizeof *memory);
    if (memory != NULL && !qg_make_room(memory, values, bytes)) {
        free(memory->values);
        free(memory);
        return NULL;
    }
    return memory;
}

static inline void qg_rows_buffer_free(qg_rows_buffer *memory)
{
    free(memory->values);
    free(memory->buffer.bytes);
    free(memory->names);
    free(memory);
}

// Functions that pass Go functions and objects to the library, by the numbers of their handles.
quorate_status qg_config_set_log(const quorate_config *config, uintptr_t handle, quorate_error **error);
quorate_status qg_config_set_balance(const quorate_config *config, uintptr_t handle, quorate_error **error);
quorate_status qg_config_set_dial(const quorate_config *config, uintptr_t handle, quorate_error **error);
quorate_status qg_config_set_credentials(const quorate_config *config, uintptr_t handle, quorate_error **error);
quorate_status qg_node_config_set_dial(const quorate_node_config *config, uintptr_t handle, quorate_error **error);
quorate_status qg_app_config_set_dial(const quorate_app_config *config, uintptr_t handle, quorate_error **error);
quorate_status qg_app_config_set_roles(const quorate_app_config *config, uintptr_t handle, quorate_error **error);
quorate_status qg_app_config_set_log(const quorate_app_config *config, uintptr_t handle, quorate_error **error);
quorate_status qg_connection_set_socket(const quorate_connection *connection, uintptr_t handle);
quorate_status qg_store_new(uintptr_t handle, quorate_store **store, quorate_error **error);

#endif
