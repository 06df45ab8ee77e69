/* Rows in memory, and the steps for loops that retry a transaction or write many rows. */
#include "../bindings/go/internal/capi/private.h"
#include "test.h"

#define COUNT "WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c WHERE n < 3000) SELECT n FROM c"

static int64_t current(const quorate_rows *rows)
{
    int64_t n = 0;
    OK(quorate_rows_get_int64(rows, 0, &n, &error));
    return n;
}

static void read_numbers(const quorate_rows *rows, int64_t first, int64_t last)
{
    for (int64_t n = first; n <= last; n++) {
        bool more = false;
        OK(quorate_rows_next(rows, &more, &error));
        CHECK(more && current(rows) == n);
    }
}

static void expect_unknown(quorate_status want, quorate_status got)
{
    CHECK(got == want && quorate_error_outcome(error) == QUORATE_OUTCOME_UNKNOWN);
    quorate_error_free(error);
    error = NULL;
}

static void rows_in_memory(quorate_pool *pool, const quorate_connection *connection)
{
    quorate_rows *rows = NULL;
    bool ended = true, more = true;
    OK(quorate_connection_query(connection, TEXT(COUNT), NULL, 0, DEFAULT, &rows, &error));
    CHECK(quorate_rows_outcome(rows) == quorate_connection_rows_outcome(connection));
    CHECK(!is_dqlite() || quorate_rows_outcome(rows) == QUORATE_OUTCOME_REJECTED);
    read_numbers(rows, 1, 10);
    OK(quorate_rows_read_ahead(rows, 1000, DEFAULT, &ended, &error));
    CHECK(!ended && current(rows) == 10);
    read_numbers(rows, 11, 12);
    OK(quorate_rows_read_ahead(rows, 1000, DEFAULT, &ended, &error));
    read_numbers(rows, 13, 900);
    size_t ready = 0;
    OK(quorate_rows_poll(rows, QUORATE_TIMEOUT_NONE, &ready, &error));
    CHECK(ready > 0 && current(rows) == 900);
    read_numbers(rows, 901, 1000);
    OK(quorate_rows_set_aside(rows, DEFAULT, &error));
    OK(quorate_connection_ping(connection, DEFAULT, &error));
    OK(quorate_rows_set_aside(rows, DEFAULT, &error));
    OK(quorate_rows_read_ahead(rows, 0, DEFAULT, &ended, &error));
    CHECK(ended && current(rows) == 1000);
    read_numbers(rows, 1001, 3000);
    OK(quorate_rows_next(rows, &more, &error));
    CHECK(!more);
    OK(quorate_rows_close(rows, &error));
    quorate_rows_free(rows);

    OK(quorate_connection_query(connection, TEXT(COUNT), NULL, 0, DEFAULT, &rows, &error));
    read_numbers(rows, 1, 10);
    OK(quorate_rows_receive_all(rows, DEFAULT, &error));
    OK(quorate_rows_poll(rows, 0, &ready, &error));
    CHECK(ready == SIZE_MAX && current(rows) == 10);
    read_numbers(rows, 11, 3000);
    quorate_rows_free(rows);

    OK(quorate_pool_query_first(pool, TEXT(COUNT), NULL, 0, DEFAULT, &rows, &error));
    read_numbers(rows, 1, 1);
    OK(quorate_rows_next(rows, &more, &error));
    CHECK(!more);
    quorate_rows_free(rows);
    OK(quorate_pool_query_first(pool, TEXT("SELECT id FROM c_steps"), NULL, 0, DEFAULT, &rows, &error));
    CHECK(rows == NULL);
}

/* Only the engine leaves a rest on the server. */
static void rows_set_aside(const quorate_connection *connection)
{
    quorate_rows *rows[2] = {NULL, NULL};
    bool more = true;
    for (int i = 0; i < 2; i++) {
        const char *many = "WITH RECURSIVE c (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c WHERE n < 60000) SELECT n FROM c";
        OK(quorate_connection_query(connection, many, strlen(many), NULL, 0, DEFAULT, &rows[i], &error));
        read_numbers(rows[i], 1, 10);
        OK(quorate_rows_set_aside(rows[i], DEFAULT, &error));
        OK(quorate_rows_set_aside(rows[i], DEFAULT, &error));
        CHECK(current(rows[i]) == 10 && !quorate_rows_needs_connection(rows[i]));
    }
    OK(quorate_connection_ping(connection, DEFAULT, &error));
    bool ended = false;
    OK(quorate_rows_read_ahead(rows[1], SIZE_MAX, DEFAULT, &ended, &error));
    CHECK(ended);
    for (int i = 0; i < 2; i++) {
        read_numbers(rows[i], 11, 60000);
        OK(quorate_rows_next(rows[i], &more, &error));
        CHECK(!more && !quorate_rows_needs_connection(rows[i]));
        quorate_rows_free(rows[i]);
    }
}

/* Not every version of dqlite has RETURNING. */
static void rows_of_a_write(quorate_pool *pool, const quorate_connection *connection)
{
    quorate_rows *rows = NULL;
    bool ended = false;
    int64_t n = 0;
    exec_sql(pool, "CREATE TABLE c_once (n int UNIQUE DEFERRABLE INITIALLY DEFERRED)");
    OK(quorate_connection_query(connection, TEXT("INSERT INTO c_once VALUES (1), (1) RETURNING n"), NULL, 0, DEFAULT, &rows, &error));
    EXPECT(CONSTRAINT, quorate_rows_read_ahead(rows, SIZE_MAX, DEFAULT, &ended, &error));
    EXPECT(CONSTRAINT, quorate_rows_close(rows, &error));
    quorate_rows_free(rows);

    OK(quorate_connection_query(connection, TEXT("INSERT INTO c_once VALUES (1) RETURNING 'text'"), NULL, 0, DEFAULT, &rows, &error));
    OK(quorate_rows_next(rows, &ended, &error));
    expect_unknown(QUORATE_STATUS_CONVERSION, quorate_rows_get_int64(rows, 0, &n, &error));
    OK(quorate_connection_ping(connection, DEFAULT, &error));
    expect_unknown(QUORATE_STATUS_MISUSE, quorate_rows_close(rows, &error));
    quorate_rows_free(rows);
    exec_sql(pool, "DROP TABLE c_once");
}

static quorate_status insert(const quorate_connection *connection, quorate_many *many, int64_t first, int64_t second)
{
    quorate_batch *batch = NULL;
    quorate_value ids[] = {quorate_make_int64(first), quorate_make_int64(second)};
    OK(quorate_batch_new(&batch, &error));
    for (size_t i = 0; i < 2; i++) OK(quorate_batch_queue(batch, TEXT("INSERT INTO c_steps VALUES (?)"), &ids[i], 1, &error));
    quorate_status status = quorate_connection_exec_many(connection, batch, many, DEFAULT, &error);
    quorate_batch_free(batch);
    return status;
}

static void many_rows(quorate_pool *pool, const quorate_connection *connection)
{
    quorate_many many = {0}, undone = {0};
    OK(insert(connection, &many, 1, 2));
    expect_unknown(QUORATE_STATUS_CONSTRAINT, insert(connection, &many, 2, 3));
    CHECK(many.applied && many.statements == 2 && many.failed == 3 && many.result.rows_affected == 3);

    quorate_transaction *transaction = NULL;
    bool whole = false;
    OK(quorate_connection_begin(connection, QUORATE_TRANSACTION_MODE_CONFIGURED, DEFAULT, &transaction, &error));
    OK(insert(connection, &undone, 4, 5));
    CHECK(!undone.applied && quorate_many_stays(&undone));
    undone.rolls_back = true;
    CHECK(!quorate_many_stays(&undone) && quorate_many_stays(&many));
    OK(quorate_connection_can_roll_back(connection, DEFAULT, &whole, &error));
    CHECK(whole);
    OK(quorate_connection_exec(connection, TEXT("COMMIT"), NULL, 0, DEFAULT, NULL, &error));
    OK(quorate_connection_can_roll_back(connection, DEFAULT, &whole, &error));
    CHECK(!whole);
    quorate_transaction_free(transaction);

    for (int64_t id = 5; id <= 6; id++) {
        quorate_batch *batch = NULL;
        quorate_results *results = NULL;
        quorate_value value = quorate_make_int64(id);
        OK(quorate_batch_new(&batch, &error));
        OK(quorate_batch_queue(batch, TEXT("INSERT INTO c_steps VALUES (?)"), &value, 1, &error));
        OK(quorate_pool_send_batch(pool, batch, DEFAULT, &results, &error));
        (void)quorate_results_close(results, NULL);
        CHECK(quorate_results_applied(results) == (id == 6));
        quorate_results_free(results);
        quorate_batch_free(batch);
    }
}

static void retries(void)
{
    CHECK(quorate_retry_next(QUORATE_STATUS_BUSY, QUORATE_OUTCOME_REJECTED, 0) == QUORATE_RETRY_AGAIN);
    CHECK(quorate_retry_next(QUORATE_STATUS_DISCONNECTED, QUORATE_OUTCOME_UNKNOWN, 0) == QUORATE_RETRY_STOP);
    CHECK(quorate_retry_next(QUORATE_STATUS_CONNECT, QUORATE_OUTCOME_NOT_SENT, 0) == QUORATE_RETRY_STOP);
    CHECK(quorate_retry_next(QUORATE_STATUS_CONNECT, QUORATE_OUTCOME_NOT_SENT, 1) == QUORATE_RETRY_AGAIN);
    CHECK(quorate_retry_next(QUORATE_STATUS_TIMEOUT, QUORATE_OUTCOME_NOT_SENT, 1) == QUORATE_RETRY_REPORT_PREVIOUS);
    CHECK(quorate_retry_next(-1, 0, 1) == QUORATE_RETRY_STOP && quorate_retry_next(QUORATE_STATUS_BUSY, 9, 1) == QUORATE_RETRY_STOP);
    CHECK(0 < quorate_retry_pause(0) && quorate_retry_pause(0) < quorate_retry_pause(UINT32_MAX));
    CHECK(quorate_status_is_transient(QUORATE_STATUS_BUSY) && !quorate_status_is_transient(QUORATE_STATUS_CONSTRAINT));
}

int main(void)
{
    quorate_pool *pool = open_pool();
    quorate_connection *connection = NULL;
    exec_sql(pool, "CREATE TABLE c_steps (id INTEGER PRIMARY KEY)");
    OK(quorate_pool_acquire(pool, DEFAULT, &connection, &error));
    rows_in_memory(pool, connection);
    rows_set_aside(connection);
    if (!is_dqlite()) rows_of_a_write(pool, connection);
    many_rows(pool, connection);
    retries();
    quorate_connection_free(connection);
    exec_sql(pool, "DROP TABLE c_steps");
    quorate_pool_free(pool);
    return 0;
}
