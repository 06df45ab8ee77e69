/* COPY, LISTEN and notices: the calls in a wrong order, and who owns what. */
#include "../bindings/go/internal/capi/private.h"
#include "test.h"
#include <poll.h>

#define IN QUORATE_COPY_DIRECTION_IN
#define ANY QUORATE_COPY_DIRECTION_ANY
#define EXEC(connection, sql) quorate_connection_exec(connection, TEXT(sql), NULL, 0, DEFAULT, NULL, &error)

static void copies(quorate_pool *pool, const quorate_connection *connection)
{
    const uint8_t *data;
    size_t length, columns;
    uint64_t rows;
    bool writes, is_binary, is_written;
    quorate_value values[] = {quorate_make_int64(1), quorate_make_text(TEXT("a")), quorate_make_int64(2), quorate_make_null()};
    exec_sql(pool, "DROP TABLE IF EXISTS c_copy; CREATE TABLE c_copy (id int, name text)");
    EXPECT(MISUSE, quorate_connection_copy_finish(connection, DEFAULT, &rows, &error));

    OK(quorate_connection_copy_rows(connection, TEXT("c_copy"), DEFAULT, &columns, &error));
    CHECK(columns == 2 && quorate_connection_copy_column_type(connection, 1) == 25);
    OK(quorate_connection_copy_write_rows(connection, values, 4, 2, DEFAULT, &error));
    /* These leave the COPY running. */
    EXPECT(MISUSE, EXEC(connection, "SELECT 1"));
    EXPECT(MISUSE, quorate_connection_copy_read(connection, DEFAULT, &data, &length, &error));
    OK(quorate_connection_copy_write_pickle(connection, "?", 1, DEFAULT, &is_written, &error));
    OK(quorate_connection_copy_finish(connection, DEFAULT, &rows, &error));
    CHECK(rows == 2 && !is_written);

    /* Data that a call could not take ends it. */
    OK(quorate_connection_copy(connection, TEXT("COPY c_copy FROM STDIN"), IN, DEFAULT, NULL, NULL, NULL, &error));
    OK(quorate_connection_copy_write(connection, "3\tb\n", 4, DEFAULT, &error));
    EXPECT(MISUSE, quorate_connection_copy_write_rows(connection, values, 3, 2, DEFAULT, &error));
    EXPECT(MISUSE, quorate_connection_copy_finish(connection, DEFAULT, &rows, &error));
    OK(quorate_connection_copy_abort(connection, &error));

    /* So does the end of its transaction. */
    quorate_transaction *transaction;
    OK(quorate_connection_begin(connection, 0, DEFAULT, &transaction, &error));
    OK(quorate_connection_copy_rows(connection, TEXT("c_copy"), DEFAULT, NULL, &error));
    OK(quorate_connection_copy_write_rows(connection, values, 2, 1, DEFAULT, &error));
    OK(quorate_transaction_rollback(transaction, DEFAULT, &error));
    quorate_transaction_free(transaction);
    EXPECT(MISUSE, quorate_connection_copy_finish(connection, DEFAULT, &rows, &error));

    OK(quorate_connection_copy(connection, TEXT("COPY c_copy TO STDOUT"), ANY, DEFAULT, &writes, &is_binary, &columns, &error));
    CHECK(!writes && !is_binary && columns == 2);
    OK(quorate_connection_copy_read(connection, DEFAULT, &data, &length, &error));
    CHECK(length >= 4 && memcmp(data, "1\ta\n", 4) == 0);
    OK(quorate_connection_copy_finish(connection, DEFAULT, &rows, &error));
    CHECK(rows == 2);
    OK(EXEC(connection, "DROP TABLE c_copy"));
}

static void listens(quorate_pool *pool, const quorate_connection *connection)
{
    quorate_notification *next;
    quorate_socket socket;
    OK(quorate_connection_refuse_listen(connection, &error));
    EXPECT(MISUSE, EXEC(connection, "LISTEN c_news"));
    OK(quorate_connection_listen(connection, TEXT("c_news"), DEFAULT, &error));
    OK(quorate_connection_socket(connection, &socket, &error));
    exec_sql(pool, "SELECT pg_notify('c_news', repeat('x', 7999))");
    do {
        CHECK(poll(&(struct pollfd){.fd = socket.descriptor, .events = POLLIN}, 1, 30000) == 1);
        OK(quorate_connection_wait_for_notification(connection, 0, NULL, &next, &error));
    } while (!next);
    CHECK(strcmp(quorate_notification_channel(next, NULL), "c_news") == 0 && quorate_notification_process_id(next) > 0);
    CHECK(strlen(quorate_notification_payload(next, NULL)) == 7999);
    quorate_notification_free(next);
}

static void count(void *counter, int32_t level, const quorate_error *notice)
{
    CHECK(level == QUORATE_LOG_LEVEL_INFO && strcmp(quorate_error_message(notice, NULL), "hello") == 0);
    ++*(int *)counter;
}

static void destroy(void *counter)
{
    *(int *)counter += 100;
}

static void notices(void)
{
    const char *raise = "DO $$ BEGIN RAISE NOTICE 'hello'; END $$";
    static int of_pool, own;
    quorate_config *config;
    quorate_pool *pool;
    quorate_connection *connection;
    OK(quorate_config_new(TEXT(url()), &config, &error));
    OK(quorate_config_set_notice(config, count, &of_pool, NULL, &error));
    OK(quorate_pool_open_config(config, &pool, &error));
    quorate_config_free(config);
    OK(quorate_pool_acquire(pool, DEFAULT, &connection, &error));
    OK(quorate_connection_set_notice(connection, count, &own, destroy, &error));
    OK(EXEC(connection, raise));
    quorate_connection_free(connection);
    exec_sql(pool, raise);
    CHECK(own == 101 && of_pool == 1);
    quorate_pool_free(pool);
}

int main(void)
{
    quorate_pool *pool = open_pool();
    quorate_connection *connection;
    OK(quorate_pool_acquire(pool, DEFAULT, &connection, &error));
    if (is_dqlite()) {
        EXPECT(UNSUPPORTED, quorate_connection_copy_rows(connection, TEXT("t"), DEFAULT, NULL, &error));
    } else {
        copies(pool, connection);
        listens(pool, connection);
        notices();
    }
    quorate_connection_free(connection);
    quorate_pool_free(pool);
    return 0;
}
