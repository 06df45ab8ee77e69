/* Statements that a host queues to share a connection, and waits for by itself. */
#include "test.h"
#include <poll.h>
#include <time.h>

#define SQL "SELECT 1 + CAST(? AS integer)"
#define STATEMENTS 4

static quorate_pool *pool;
static quorate_pending *pending;

static quorate_status queue(uint64_t tag, bool *is_queued)
{
    quorate_value value = quorate_make_int64((int64_t)tag);
    return quorate_pool_queue(pool, TEXT(SQL), &value, 1, true, QUORATE_TIMEOUT_DEFAULT, pending, tag, is_queued, &error);
}

static void check_rows(quorate_rows *rows, uint64_t tag)
{
    bool more = false;
    int64_t value = 0;
    OK(quorate_rows_next(rows, &more, &error));
    OK(quorate_rows_get_int64(rows, 0, &value, &error));
    CHECK(more && value == (int64_t)tag + 1);
    quorate_rows_free(rows);
}

static void run_as_usual(uint64_t tag)
{
    quorate_rows *rows = NULL;
    quorate_value value = quorate_make_int64((int64_t)tag);
    OK(quorate_pool_query(pool, TEXT(SQL), &value, 1, DEFAULT, &rows, &error));
    check_rows(rows, tag);
}

/* Does what a host does, and returns how many of the statements have shared a connection. */
static int run_all(void)
{
    int queued = 0, shared = 0;
    for (uint64_t tag = 0; tag < STATEMENTS; tag++) {
        bool is_queued = false;
        OK(queue(tag, &is_queued));
        if (is_queued) EXPECT(MISUSE, queue(tag, &(bool){false}));
        if (!is_queued) run_as_usual(tag);
        queued += is_queued;
    }
    while (queued > 0) {
        struct pollfd one = {quorate_pending_descriptor(pending), POLLIN, 0};
        uint64_t tags[STATEMENTS];
        size_t count = 0;
        CHECK(poll(&one, 1, 60000) == 1);
        OK(quorate_pending_ended(pending, tags, STATEMENTS, &count, &error));
        for (size_t i = 0; i < count; i++, queued--) {
            quorate_rows *rows = NULL;
            OK(quorate_pending_finish(pending, tags[i], NULL, &rows, &error));
            shared += rows != NULL;
            if (rows != NULL) check_rows(rows, tags[i]);
            else run_as_usual(tags[i]);
            EXPECT(MISUSE, quorate_pending_finish(pending, tags[i], NULL, &rows, &error));
        }
    }
    return shared;
}

int main(void)
{
    bool is_queued = true;
    OK(quorate_pending_new(&pending, &error));
    pool = open_with("multiplexing", "off");
    CHECK(!quorate_pool_multiplexes(pool));
    CHECK(run_all() + run_all() == 0);
    quorate_pool_free(pool);

    pool = open_with("multiplexing", "on");
    CHECK(quorate_pool_multiplexes(pool));
    /* A text shares once it has been quick, which takes a while on a busy machine. */
    for (time_t end = time(NULL) + 120; run_all() < STATEMENTS;) CHECK(time(NULL) < end);
    /* The handle frees what is not finished. */
    OK(queue(0, &is_queued));
    quorate_pending_free(pending);
    OK(quorate_pool_close(pool, QUORATE_TIMEOUT_DEFAULT, &error));
    quorate_pool_free(pool);
    return 0;
}
