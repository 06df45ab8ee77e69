/* Statements that are sent ahead of the call that runs them, for a host that waits for sockets by itself. */
#include "test.h"
#include <poll.h>
#include <sys/socket.h>
#include <time.h>

static quorate_pool *pool;
static quorate_connection *connection;

#define STATEMENT(sql, params) TEXT(sql), (params), (params) ? 1 : 0
#define INSERT "INSERT INTO c_submit VALUES (?)"
#define COUNT "SELECT count(*) FROM c_submit"

static void pause_ms(long ms)
{
    struct timespec time = {0, ms * 1000000};
    nanosleep(&time, NULL);
}

/* Marks the socket: the mark shows later that a statement was sent over it, even if the reply is there at once. */
static void mark_socket(void)
{
    static int mark;
    OK(quorate_connection_set_socket_data(connection, &mark, NULL, &error));
}

static void open_connection(void)
{
    OK(quorate_pool_acquire(pool, DEFAULT, &connection, &error));
    mark_socket();
}

/* Returns whether the statement was sent, and the descriptor to wait for, or -1. */
static bool send_ahead(const char *sql, const quorate_value *params, int *descriptor)
{
    quorate_socket socket = {-2, NULL};
    OK(quorate_connection_submit(connection, STATEMENT(sql, params), DEFAULT, &socket, &error));
    CHECK(socket.descriptor >= -1);
    *descriptor = socket.descriptor;
    return socket.descriptor >= 0 || socket.user_data != NULL;
}

/* Sends a statement, and waits until the reply arrives. */
static bool submit(const char *sql, const quorate_value *params)
{
    struct pollfd one = {-1, POLLIN, 0};
    bool sent = send_ahead(sql, params, &one.fd);
    if (one.fd >= 0) CHECK(poll(&one, 1, 20000) == 1);
    return sent;
}

static int64_t query(const char *sql, const quorate_value *params)
{
    quorate_rows *rows = NULL;
    bool more = false;
    int64_t value = 0;
    OK(quorate_connection_query(connection, STATEMENT(sql, params), DEFAULT, &rows, &error));
    OK(quorate_rows_next(rows, &more, &error));
    CHECK(more);
    OK(quorate_rows_get_int64(rows, 0, &value, &error));
    quorate_rows_free(rows);
    return value;
}

static quorate_status insert_until(const quorate_value *id, const quorate_cancel *cancel, quorate_error **out_error)
{
    return quorate_connection_exec(connection, TEXT(INSERT), id, 1, QUORATE_TIMEOUT_DEFAULT, cancel, NULL, out_error);
}

static quorate_status insert(const quorate_value *id, quorate_error **out_error)
{
    return insert_until(id, NULL, out_error);
}

/* Ends the connection, and the transaction with it, as the death of the leader would. */
static void lose_connection(void)
{
    quorate_socket socket;
    OK(quorate_connection_socket(connection, &socket, &error));
    CHECK(socket.descriptor >= 0 && shutdown(socket.descriptor, SHUT_RDWR) == 0);
}

/* Checks that nothing of a lost transaction runs by itself on the next connection, however long it was unused. */
static void lose_transaction(long unused_ms)
{
    quorate_value id = quorate_make_int64(100);
    quorate_error *found = NULL;
    OK(quorate_connection_exec(connection, TEXT("BEGIN"), NULL, 0, DEFAULT, NULL, &error));
    OK(insert(&id, &error));
    lose_connection();
    pause_ms(unused_ms);
    id = quorate_make_int64(101);
    submit(INSERT, &id);
    CHECK(insert(&id, &found) != QUORATE_STATUS_OK);
    quorate_error_free(found);
    found = NULL;
    CHECK(quorate_connection_exec(connection, TEXT("COMMIT"), NULL, 0, DEFAULT, NULL, &found) != QUORATE_STATUS_OK);
    quorate_error_free(found);
    quorate_connection_free(connection);
    CHECK(one_int64(pool, "SELECT count(*) FROM c_submit WHERE id >= 100") == 0);
    open_connection();
}

int main(void)
{
    quorate_value id = quorate_make_int64(0);
    quorate_cancel *cancel = NULL;
    quorate_error *found = NULL;
    quorate_socket socket;
    pool = open_with("pool_max_conns", "2");
    exec_sql(pool, "DROP TABLE IF EXISTS c_submit");
    exec_sql(pool, "CREATE TABLE c_submit (id INTEGER)");
    open_connection();

    /* The first time the text must be prepared, and there is nothing to wait for. */
    int sent = 0;
    for (int i = 0; i < 20; i++) {
        id = quorate_make_int64(i);
        sent += submit(INSERT, &id);
        OK(insert(&id, &error));
        submit(COUNT, NULL);
        CHECK(query(COUNT, NULL) == i + 1);
    }
    CHECK(sent == 19);

    /* A cancelled call reports the outcome of its statement, and the connection can be used again. */
    OK(quorate_cancel_new(&cancel, &error));
    id = quorate_make_int64(50);
    int descriptor;
    CHECK(send_ahead(INSERT, &id, &descriptor));
    OK(quorate_cancel_fire(cancel, &error));
    quorate_status status = insert_until(&id, cancel, &found);
    /* The engine's reply is awaited for a moment, and any other may have arrived before. */
    CHECK(status == QUORATE_STATUS_CANCELLED || status == QUORATE_STATUS_OK);
    bool is_unknown = status != QUORATE_STATUS_OK && quorate_error_outcome(found) == QUORATE_OUTCOME_UNKNOWN;
    quorate_error_free(found);
    int64_t written = query("SELECT count(*) FROM c_submit WHERE id = 50", NULL);
    CHECK(is_unknown ? written <= 1 : written == (status == QUORATE_STATUS_OK));

    /* If a connection is returned with a response outstanding, no later call gets that response. */
    id = quorate_make_int64(3);
    const char *find = "SELECT id FROM c_submit WHERE id = ?";
    CHECK(query(find, &id) == 3);
    /* The cancelled call may have ended the connection, and its mark with it. */
    mark_socket();
    CHECK(send_ahead(find, &id, &descriptor));
    quorate_connection_free(connection);
    OK(quorate_pool_acquire(pool, DEFAULT, &connection, &error));
    id = quorate_make_int64(4);
    CHECK(query(find, &id) == 4);

    OK(insert(&id, &error));
    lose_transaction(0);
    lose_transaction(50);

    EXPECT(NULL_POINTER, quorate_connection_submit(connection, TEXT(COUNT), NULL, 0, DEFAULT, NULL, &error));
    CHECK(quorate_connection_submit(connection, NULL, 5, NULL, 0, DEFAULT, &socket, NULL) != QUORATE_STATUS_OK);
    CHECK(socket.descriptor == -1);

    quorate_connection_free(connection);
    quorate_cancel_free(cancel);
    exec_sql(pool, "DROP TABLE c_submit");
    quorate_pool_free(pool);
    return 0;
}
