/* A transaction that is retried as a whole, until it is committed or a part of it may have been applied. */
#include "test.h"
#include <time.h>

struct work {
    int runs, answer;
    quorate_pool *pool;
    quorate_transaction *blocker;
};

static int32_t insert(const quorate_transaction *transaction, quorate_error **out_error)
{
    return quorate_transaction_exec(transaction, TEXT("INSERT INTO c_run VALUES (1)"), NULL, 0, DEFAULT, NULL, out_error);
}

static int32_t write_one(void *user_data, const quorate_transaction *transaction, quorate_error **out_error)
{
    struct work *work = user_data;
    work->runs++;
    int32_t status = insert(transaction, out_error);
    return status != QUORATE_STATUS_OK ? status : work->answer;
}

/* Meets a transient failure in its first run: the lock of another transaction, or the end of its connection. */
static int32_t write_after_trouble(void *user_data, const quorate_transaction *transaction, quorate_error **out_error)
{
    struct work *work = user_data;
    if (work->runs++ > 0) return insert(transaction, out_error);
    int32_t status;
    if (is_dqlite()) {
        CHECK(quorate_transaction_exec(transaction, TEXT("SELECT * FROM c_run"), NULL, 0, DEFAULT, NULL, NULL) == QUORATE_STATUS_OK);
        status = insert(transaction, out_error);
        CHECK(status == QUORATE_STATUS_BUSY && quorate_error_is_retryable(*out_error));
        quorate_transaction_free(work->blocker);
    } else {
        CHECK(insert(transaction, out_error) == QUORATE_STATUS_OK);
        status = quorate_transaction_exec(transaction, TEXT("SELECT pg_terminate_backend(pg_backend_pid())"), NULL, 0,
                                          DEFAULT, NULL, out_error);
        CHECK(status == QUORATE_STATUS_DISCONNECTED && quorate_error_is_retryable(*out_error));
    }
    return status;
}

/* Passes no error on: the status is enough. */
static int32_t keep_waiting(void *user_data, const quorate_transaction *transaction, quorate_error **out_error)
{
    (void)out_error;
    ((struct work *)user_data)->runs++;
    /* After a read, a write does not wait for the lock. */
    int32_t status = quorate_transaction_exec(transaction, TEXT("SELECT * FROM c_run"), NULL, 0, DEFAULT, NULL, NULL);
    /* The last attempt may begin just before the deadline. */
    if (status == QUORATE_STATUS_TIMEOUT) return status;
    CHECK(status == QUORATE_STATUS_OK);
    return quorate_transaction_exec(transaction, TEXT("INSERT INTO c_run VALUES (1)"), NULL, 0, 60000, NULL, NULL, NULL);
}

static int32_t sleep_long(void *user_data, const quorate_transaction *transaction, quorate_error **out_error)
{
    ((struct work *)user_data)->runs++;
    return quorate_transaction_exec(transaction, TEXT("SELECT pg_sleep(60)"), NULL, 0, QUORATE_TIMEOUT_NONE, NULL, NULL,
                                    out_error);
}

static int32_t end_itself(void *user_data, const quorate_transaction *transaction, quorate_error **out_error)
{
    ((struct work *)user_data)->runs++;
    CHECK(insert(transaction, out_error) == QUORATE_STATUS_OK);
    CHECK(quorate_transaction_commit(transaction, DEFAULT, out_error) == QUORATE_STATUS_OK);
    return QUORATE_STATUS_BUSY;
}

static int32_t end_by_text(void *user_data, const quorate_transaction *transaction, quorate_error **out_error)
{
    ((struct work *)user_data)->runs++;
    CHECK(insert(transaction, out_error) == QUORATE_STATUS_OK);
    CHECK(quorate_transaction_exec(transaction, TEXT("COMMIT"), NULL, 0, DEFAULT, NULL, out_error) == QUORATE_STATUS_OK);
    return QUORATE_STATUS_BUSY;
}

int main(void)
{
    const int32_t mode = QUORATE_TRANSACTION_MODE_DEFERRED;
    quorate_pool *pool = open_with("pool_max_conns", "2");
    quorate_error *found = NULL;
    struct work work = {.pool = pool};
    int32_t code = 0;

    exec_sql(pool, "DROP TABLE IF EXISTS c_run");
    exec_sql(pool, "CREATE TABLE c_run (id INTEGER)");
    OK(quorate_pool_transaction(pool, mode, write_one, &work, DEFAULT, &error));
    CHECK(work.runs == 1 && one_int64(pool, "SELECT count(*) FROM c_run") == 1);

    /* A number of the caller's own rolls the transaction back, and is returned as the error's code. */
    work.answer = -7;
    CHECK(quorate_pool_transaction(pool, mode, write_one, &work, DEFAULT, &found) == QUORATE_STATUS_MISUSE);
    CHECK(quorate_error_code(found, &code) && code == -7 && work.runs == 2);
    quorate_error_free(found);
    CHECK(one_int64(pool, "SELECT count(*) FROM c_run") == 1);

    /* A transient failure is retried. */
    work.runs = 0;
    if (is_dqlite()) {
        OK(quorate_pool_begin(pool, QUORATE_TRANSACTION_MODE_IMMEDIATE, DEFAULT, &work.blocker, &error));
    }
    OK(quorate_pool_transaction(pool, mode, write_after_trouble, &work, DEFAULT, &error));
    CHECK(work.runs == 2 && one_int64(pool, "SELECT count(*) FROM c_run") == 2);

    /* The timeout applies to the whole transaction, whatever the timeouts of its calls. */
    work.runs = 0;
    time_t start = time(NULL);
    if (is_dqlite()) {
        OK(quorate_pool_begin(pool, QUORATE_TRANSACTION_MODE_IMMEDIATE, DEFAULT, &work.blocker, &error));
        EXPECT(BUSY, quorate_pool_transaction(pool, mode, keep_waiting, &work, 500, NULL, &error));
        CHECK(work.runs > 1);
        quorate_transaction_free(work.blocker);
    } else {
        EXPECT(TIMEOUT, quorate_pool_transaction(pool, mode, sleep_long, &work, 500, NULL, &error));
        CHECK(work.runs == 1);
    }
    CHECK(time(NULL) - start < 20);

    /* A transaction that has ended itself is not run again. */
    for (int i = 0; i < 2; i++) {
        work.runs = 0;
        CHECK(quorate_pool_transaction(pool, mode, i ? end_by_text : end_itself, &work, DEFAULT, &found) != QUORATE_STATUS_OK);
        CHECK(quorate_error_outcome(found) == QUORATE_OUTCOME_UNKNOWN && !quorate_error_is_retryable(found));
        CHECK(work.runs == 1 && one_int64(pool, "SELECT count(*) FROM c_run") == 3 + i);
        quorate_error_free(found);
    }
    EXPECT(NULL_POINTER, quorate_pool_transaction(pool, mode, NULL, NULL, DEFAULT, &error));
    EXPECT(MISUSE, quorate_pool_transaction(pool, 9, write_one, &work, DEFAULT, &error));
    exec_sql(pool, "DROP TABLE c_run");
    quorate_pool_free(pool);
    return 0;
}
