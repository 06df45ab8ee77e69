/* Connections and pools: statements on them, prepared ones, statements that are sent ahead, and sessions that end. */
#ifndef RANDOM_CONNECTIONS_H
#define RANDOM_CONNECTIONS_H

#include "rows.h"
#include <poll.h>
#include <sys/socket.h>

struct connection {
    quorate_connection *handle;
    struct line *line;
};

enum { CONNECTIONS = 3 };
static _Thread_local struct connection connections[CONNECTIONS];

static void free_connection(struct connection *connection)
{
    if (!connection->handle) return;
    FREE(quorate_connection_free, connection->handle);
    leave(connection->line);
}

/* Records a statement that has run and left no rows to read. */
static void ran(struct line *line, const struct sql *sql, quorate_status status, const quorate_result *result)
{
    wrote(line, sql->id, status);
    if (line) used(line, status, true);
    DEMAND(status != QUORATE_STATUS_OK || sql->id < 0 || result->rows_affected == 1, "%d rows were written",
           (int)result->rows_affected);
}

static void open_connection(struct connection *connection)
{
    struct pool *pool = some_pool();
    struct sql sql;
    quorate_connection *made = (quorate_connection *)&sql;
    quorate_status status;
    bool hurries = one_in(4);
    if (hurries) {
        some_read(&sql);
        my.may = 0, my.must_fail = false;
        if (!sql.params) must(S(NULL_POINTER));
        if (sql.values[0].kind == 99 || sql.text_len == 13 || strstr(sql.text, "\xff")) may(S(MISUSE));
        status = TRY(quorate_pool_acquire_for, pool->handle, SQL(&sql), PARAMS(&sql), BOUNDS_FOR(pool), &made);
    } else {
        status = TRY(quorate_pool_acquire, pool->handle, BOUNDS_FOR(pool), &made);
    }
    DEMAND((status == QUORATE_STATUS_OK) == (made != NULL), "an output was not set");
    if (!made) return;
    *connection = (struct connection){made, new_line(pool)};
    if (hurries) connection->line->first = LATE;
}

/* Makes a call on the pool that leaves nothing behind. */
static void exec_on_pool(void)
{
    struct pool *pool = some_pool();
    quorate_result result = {7, 7};
    struct sql sql;
    some_write(&sql);
    ran(NULL, &sql, TRY(quorate_pool_exec, pool->handle, SQL(&sql), PARAMS(&sql), BOUNDS_FOR(pool), &result), &result);
}

static void query_on_pool(void)
{
    struct pool *pool = some_pool();
    struct rows *rows = room_for_rows();
    quorate_rows *made = NULL;
    struct sql sql;
    some_read(&sql);
    if (WORKS(quorate_pool_query, pool->handle, SQL(&sql), PARAMS(&sql), BOUNDS_FOR(pool), &made)) {
        start_rows(rows, made, new_line(pool), sql.length);
    }
}

/* A buffer for one row, and the number of columns read. */
struct row {
    quorate_value values[3];
    uint8_t bytes[16];
    quorate_value_buffer buffer;
    size_t columns;
};

static void make_room(struct row *row, const struct sql *sql)
{
    *row = (struct row){.columns = 7};
    row->buffer = (quorate_value_buffer){.values = row->values, .bytes = row->bytes, .bytes_capacity = one_in(8) ? 4 : 16};
    if (my.must_fail) return;
    if (sql->length == 0) must(S(NO_ROWS));
    else if (row->buffer.bytes_capacity == 4) must(S(BUFFER_TOO_SMALL));
}

static void look_at_first(const struct row *row, quorate_status status)
{
    DEMAND(row->columns == (status == QUORATE_STATUS_OK ? 3 : 0), "%zu columns", row->columns);
    if (status == QUORATE_STATUS_OK) look_at_row(row->values, 1);
}

static void query_row_on_pool(void)
{
    struct pool *pool = some_pool();
    struct sql sql;
    struct row row;
    some_read(&sql);
    make_room(&row, &sql);
    look_at_first(&row, TRY(quorate_pool_query_row, pool->handle, SQL(&sql), PARAMS(&sql), BOUNDS_FOR(pool), &row.buffer, 3,
                            &row.columns));
}

static void exec(struct connection *connection)
{
    quorate_result result = {7, 7};
    struct sql sql;
    some_write(&sql);
    use(connection->line);
    ran(connection->line, &sql, TRY(quorate_connection_exec, connection->handle, SQL(&sql), PARAMS(&sql), BOUNDS, &result),
        &result);
}

static void query(struct connection *connection)
{
    struct rows *rows = room_for_rows();
    quorate_rows *made = NULL;
    struct sql sql;
    some_read(&sql);
    use(connection->line);
    quorate_status status = TRY(quorate_connection_query, connection->handle, SQL(&sql), PARAMS(&sql), BOUNDS, &made);
    used(connection->line, status, true);
    if (status != QUORATE_STATUS_OK) return;
    connection->line->handles++;
    start_rows(rows, made, connection->line, sql.length);
}

static void query_row(struct connection *connection)
{
    struct sql sql;
    struct row row;
    some_read(&sql);
    make_room(&row, &sql);
    use(connection->line);
    quorate_status status =
        TRY(quorate_connection_query_row, connection->handle, SQL(&sql), PARAMS(&sql), BOUNDS, &row.buffer, 3, &row.columns);
    used(connection->line, status, true);
    /* The call also reads past the rows after the first, within the same bounds. */
    if (all.late || all.cancelled) doubt(connection->line);
    look_at_first(&row, status);
}

/* Sends a statement ahead of the call that runs it. */
static void submit(struct connection *connection)
{
    quorate_socket socket = {7, NULL};
    quorate_result result = {7, 7};
    struct sql sql;
    do some_write(&sql), my.may = 0, my.must_fail = false;
    while (sql.id < 0);
    use(connection->line);
    quorate_status status =
        TRY(quorate_connection_submit, connection->handle, SQL(&sql), PARAMS(&sql), QUORATE_TIMEOUT_DEFAULT, NULL, &socket);
    if (status == QUORATE_STATUS_OK && socket.descriptor >= 0 && one_in(2)) {
        struct pollfd one = {socket.descriptor, POLLIN, 0};
        DEMAND(poll(&one, 1, 30000) == 1, "no answer came");
    }
    /* A call that is refused because of its arguments does not take the response. */
    do {
        if (is_dqlite()) may(S(BUSY));
        use(connection->line);
        if (connection->line->transaction) may(S(DATABASE));
        /* The response may have arrived already. */
        may(S(OK));
        status = TRY(quorate_connection_exec, connection->handle, SQL(&sql), PARAMS(&sql), BOUNDS, &result);
    } while (status == QUORATE_STATUS_MISUSE);
    ran(connection->line, &sql, status, &result);
}

/* Ends the session as the death of the server would: only the socket shows it. */
static void cut(struct connection *connection)
{
    quorate_socket socket = {7, NULL};
    struct line *line = connection->line;
    subject = line;
    if (line->closed) must(S(CLOSED));
    if (WORKS(quorate_connection_socket, connection->handle, &socket) && socket.descriptor >= 0) {
        shutdown(socket.descriptor, SHUT_RDWR);
        doubt(line);
    } else {
        DEMAND(socket.descriptor == -1 && (line->closed || line->pool->lossy), "there is no socket");
    }
}

static void look_at_connection(struct connection *connection)
{
    struct line *line = connection->line;
    subject = line;
    quorate_buffer *address = NULL;
    bool open = true;
    size_t length = 7;
    DEMAND(ASK(quorate_connection_is_open, connection->handle) == !line->closed, "it is %s", line->closed ? "open" : "closed");
    if (line->closed) must(S(CLOSED));
    if (WORKS(quorate_connection_in_transaction, connection->handle, &open)) {
        DEMAND(open == (line->transaction != 0) || line->may_be_gone || unsteady(), "in a transaction: %d", open);
    }
    if (line->closed) must(S(CLOSED));
    if (WORKS(quorate_connection_node, connection->handle, &address)) {
        const char *text = ASK(quorate_buffer_data, address, &length);
        DEMAND(strlen(text) == length && (length > 0 || line->pool->lossy), "it goes nowhere");
        FREE(quorate_buffer_free, address);
    }
    void *token = new_token();
    if (line->closed) must(S(CLOSED));
    if (line->pool->lossy) may(S(CLOSED));
    TRY(quorate_connection_set_socket_data, connection->handle, token, destroy_token);
}

/* Fires the handle that cancels the connection's current call, while there is none, or only rows or results to read. */
static void cancel_reading(struct connection *connection)
{
    struct line *line = connection->line;
    quorate_cancel *handle = NULL;
    if (line->closed) must(S(CLOSED));
    if (!WORKS(quorate_connection_cancel_handle, connection->handle, &handle)) return;
    CHECK(WORKS(quorate_cancel_fire, handle));
    FREE(quorate_cancel_free, handle);
    if (line->rows || line->results) line->cancelled = line->bounded = true;
}

static void ping(struct connection *connection)
{
    use(connection->line);
    used(connection->line, TRY(quorate_connection_ping, connection->handle, BOUNDS), true);
}

static void close_connection(struct connection *connection)
{
    if (one_in(2)) TRY(quorate_connection_close, connection->handle);
    else TRY(quorate_connection_discard, connection->handle);
    my.limit = 1;
    close_line(connection->line);
}

/* Uses a connection that another thread is using: one of the two calls is refused, and nothing else happens. */
static void *intrude(void *connection)
{
    bool open;
    quorate_error *found = NULL;
    for (int i = 0; i < 20; i++) {
        quorate_status status = quorate_connection_in_transaction(connection, &open, &found);
        CHECK(status == QUORATE_STATUS_OK || status == QUORATE_STATUS_MISUSE || status == QUORATE_STATUS_CLOSED);
        CHECK(quorate_error_status(found) == status);
        quorate_error_free(found);
        quorate_connection_is_open(connection);
    }
    return NULL;
}

static void share(struct connection *connection)
{
    pthread_t thread;
    quorate_result result = {7, 7};
    struct sql sql;
    CHECK(pthread_create(&thread, NULL, intrude, connection->handle) == 0);
    for (int i = 0; i < 3; i++) {
        some_write(&sql);
        use(connection->line);
        may(S(MISUSE));
        quorate_status status = TRY(quorate_connection_exec, connection->handle, SQL(&sql), PARAMS(&sql), BOUNDS, &result);
        if (status == QUORATE_STATUS_MISUSE && my.asks_for_error) {
            DEMAND(my.outcome != QUORATE_OUTCOME_UNKNOWN, "a call that was refused may have written");
        }
        ran(connection->line, &sql, status, &result);
    }
    CHECK(pthread_join(thread, NULL) == 0);
}

/* Prepares a statement, and runs it by its handle, on this connection or another. */
static void prepare(struct connection *connection)
{
    quorate_statement *made = NULL, *statement = NULL;
    struct rows *rows = room_for_rows();
    quorate_rows *answer = NULL;
    quorate_result result = {7, 7};
    struct sql sql;
    size_t length = 7;
    bool writes = one_in(2);
    use(connection->line);
    quorate_status status = TRY(quorate_connection_prepare, connection->handle, TEXT(writes ? INSERT : NUMBERS), BOUNDS, &made);
    /* A text that the connection has already prepared is not sent again. */
    used(connection->line, status, false);
    if (status != QUORATE_STATUS_OK) return;
    CHECK(WORKS(quorate_statement_clone, made, &statement));
    FREE(quorate_statement_free, made);
    DEMAND(ASK(quorate_statement_parameters, statement) == (writes ? 2 : 1), "another number of parameters");
    DEMAND((ASK(quorate_statement_parameter_type, statement, 0) == 0) == is_dqlite(), "another type of a parameter");
    DEMAND(strcmp(ASK(quorate_statement_sql, statement, &length), writes ? INSERT : NUMBERS) == 0, "another text");
    struct connection *other = &connections[below(CONNECTIONS)];
    if (!other->handle) other = connection;
    struct line *line = other->line;
    do writes ? some_write(&sql) : some_read(&sql), my.may = 0, my.must_fail = false;
    while (strcmp(sql.text, writes ? INSERT : NUMBERS) != 0 || !sql.params || sql.params_len != (writes ? 2 : 1) ||
           sql.values[0].kind == 99 || sql.values[0].data.integer < 0);
    use(line);
    if (writes && is_dqlite()) may(S(BUSY));
    if (writes) {
        ran(line, &sql, TRY(quorate_statement_exec, statement, other->handle, PARAMS(&sql), BOUNDS, &result), &result);
    } else {
        status = TRY(quorate_statement_query, statement, other->handle, PARAMS(&sql), BOUNDS, &answer);
        used(line, status, true);
        if (status == QUORATE_STATUS_OK) {
            line->handles++;
            start_rows(rows, answer, line, sql.length);
        }
    }
    FREE(quorate_statement_free, statement);
}

/* Does something with a connection. If there is none, takes one out of a pool. */
static void use_connection(void)
{
    static void (*const actions[])(struct connection *) = {
        exec, exec, exec, query, query, query, query_row, submit, submit, look_at_connection,
        cancel_reading, ping, prepare, prepare, free_connection, free_connection,
    };
    struct connection *connection = &connections[below(CONNECTIONS)];
    if (!connection->handle) open_connection(connection);
    else if (one_in(60)) cut(connection);
    else if (one_in(60)) close_connection(connection);
    else if (one_in(100)) share(connection);
    else actions[below(sizeof actions / sizeof *actions)](connection);
}

#endif
