/* The campaign's client in C: client URL NAME SECONDS JOURNAL. run.py describes its work and journal. */
#define _GNU_SOURCE
#include <inttypes.h>
#include <quorate.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define TEXT QUORATE_TEXT
#define TIMEOUT_MS (1000 * atoll(getenv("QUORATE_FAULTS_TIMEOUT")))
#define DEFAULTS QUORATE_TIMEOUT_DEFAULT, NULL

static const char *const INSERT = "INSERT INTO written (client, n) VALUES (?, ?)";

static quorate_pool *pool;
static const char *name;
static FILE *journal;
static int64_t next;

static double now(void)
{
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return (double)time.tv_sec + (double)time.tv_nsec / 1e9;
}

/* For bindings/testing/causes.py. */
static void note(const quorate_error *error)
{
    struct timespec time;
    clock_gettime(CLOCK_REALTIME, &time);
    int32_t code = 0;
    quorate_error_code(error, &code);
    const char *message = quorate_error_message(error, NULL);
    FILE *record = fopen(getenv("QUORATE_TEST_CAUSES"), "a");
    if (!record) abort();
    fprintf(record, "%ld.%09ld\terror\t%d\t%.*s\n", (long)time.tv_sec, time.tv_nsec, code, (int)strcspn(message, "\n"), message);
    fclose(record);
}

/* Returns the outcome of a call and frees its error. */
static const char *outcome(quorate_status status, quorate_error *error)
{
    if (status == QUORATE_STATUS_OK) return "ok";
    note(error);
    static char word[80];
    const char *token = quorate_error_token(error, NULL);
    if (token) snprintf(word, sizeof word, "unknown=%s", token);
    else strcpy(word, quorate_error_outcome(error) == QUORATE_OUTCOME_UNKNOWN ? "unknown" : "refused");
    quorate_error_free(error);
    return word;
}

/* Writes the first line of a call with the values that it writes, and returns the time when it began. */
static double begin(const char *kind, int64_t first, int count)
{
    fprintf(journal, "begin\t%s\t", kind);
    for (int i = 0; i < count; i++) fprintf(journal, "%s%" PRId64, i ? "," : "", first + i);
    fprintf(journal, "%s\n", count ? "" : "-");
    return now();
}

static void end(const char *outcomes, double start)
{
    fprintf(journal, "end\t%s\t%.0f\n", outcomes, (now() - start) * 1e6);
}

static void insert(void)
{
    quorate_error *error = NULL;
    quorate_value row[] = {quorate_make_text(TEXT(name)), quorate_make_int64(next++)};
    double start = begin("insert", next - 1, 1);
    quorate_status status = quorate_pool_exec(pool, TEXT(INSERT), row, 2, DEFAULTS, NULL, &error);
    end(outcome(status, error), start);
}

static void count(void)
{
    quorate_error *error = NULL;
    quorate_value client = quorate_make_text(TEXT(name));
    const char *sql = "UPDATE counter SET n = n + 1 WHERE client = ?";
    double start = begin("count", 0, 0);
    quorate_status status = quorate_pool_exec(pool, TEXT(sql), &client, 1, DEFAULTS, NULL, &error);
    end(outcome(status, error), start);
}

static int32_t insert_three(void *first, const quorate_transaction *transaction, quorate_error **error)
{
    for (int i = 0; i < 3; i++) {
        quorate_value row[] = {quorate_make_text(TEXT(name)), quorate_make_int64(*(int64_t *)first + i)};
        int32_t status = quorate_transaction_exec(transaction, TEXT(INSERT), row, 2, DEFAULTS, NULL, error);
        if (status != QUORATE_STATUS_OK) return status;
    }
    return QUORATE_STATUS_OK;
}

static void transaction(void)
{
    quorate_error *error = NULL;
    int64_t first = next;
    next += 3;
    double start = begin("transaction", first, 3);
    quorate_status status =
        quorate_pool_transaction(pool, QUORATE_TRANSACTION_MODE_IMMEDIATE, insert_three, &first, DEFAULTS, &error);
    end(outcome(status, error), start);
}

static int32_t move_one(void *unused, const quorate_transaction *transaction, quorate_error **error)
{
    (void)unused;
    const char *sql = "UPDATE account SET amount = amount + ? WHERE id = ?";
    quorate_value giver[] = {quorate_make_int64(-1), quorate_make_int64(next % 10)};
    quorate_value taker[] = {quorate_make_int64(1), quorate_make_int64((next + 3) % 10)};
    int32_t status = quorate_transaction_exec(transaction, TEXT(sql), giver, 2, DEFAULTS, NULL, error);
    if (status != QUORATE_STATUS_OK) return status;
    return quorate_transaction_exec(transaction, TEXT(sql), taker, 2, DEFAULTS, NULL, error);
}

static void transfer(void)
{
    quorate_error *error = NULL;
    double start = begin("transfer", 0, 0);
    quorate_status status =
        quorate_pool_transaction(pool, QUORATE_TRANSACTION_MODE_IMMEDIATE, move_one, NULL, DEFAULTS, &error);
    end(outcome(status, error), start);
}

static void batch(void)
{
    quorate_error *error = NULL;
    quorate_batch *batch;
    quorate_results *results;
    char outcomes[10 * 80] = "";
    int64_t first = next;
    next += 4;
    if (quorate_batch_new(&batch, NULL) != QUORATE_STATUS_OK) abort();
    for (int i = 0; i < 4; i++) {
        quorate_value row[] = {quorate_make_text(TEXT(name)), quorate_make_int64(first + i)};
        if (quorate_batch_queue(batch, TEXT(INSERT), row, 2, NULL) != QUORATE_STATUS_OK) abort();
    }
    double start = begin("batch", first, 4);
    /* The configured timeout would begin anew for each result. */
    quorate_status status = quorate_pool_send_batch(pool, batch, TIMEOUT_MS, NULL, &results, &error);
    if (status != QUORATE_STATUS_OK) {
        strcat(outcomes, outcome(status, error));
    } else {
        for (int i = 0; i < 4; i++) {
            if (i) strcat(outcomes, ",");
            error = NULL;
            status = quorate_results_exec(results, NULL, &error);
            strcat(outcomes, outcome(status, error));
        }
        quorate_results_free(results);
    }
    end(outcomes, start);
    quorate_batch_free(batch);
}

static void number(const char *kind, const char *sql, const quorate_value *parameters, size_t length)
{
    quorate_error *error = NULL;
    quorate_rows *rows = NULL;
    bool more = false;
    int64_t value = 0;
    char outcomes[10 * 80];
    double start = begin(kind, 0, 0);
    quorate_status status = quorate_pool_query(pool, TEXT(sql), parameters, length, DEFAULTS, &rows, &error);
    if (status == QUORATE_STATUS_OK) status = quorate_rows_next(rows, &more, &error);
    if (status == QUORATE_STATUS_OK && more) status = quorate_rows_get_int64(rows, 0, &value, &error);
    quorate_rows_free(rows);
    if (status == QUORATE_STATUS_OK) {
        snprintf(outcomes, sizeof outcomes, "ok=%" PRId64, value);
    } else {
        snprintf(outcomes, sizeof outcomes, "%s", outcome(status, error));
    }
    end(outcomes, start);
}

static void read_count(void)
{
    quorate_value client = quorate_make_text(TEXT(name));
    number("read", "SELECT n FROM counter WHERE client = ?", &client, 1);
}

static void sum(void)
{
    if (getenv("QUORATE_FAULTS_KEYED")) {
        read_count();
        return;
    }
    number("sum", "SELECT CAST(sum(amount) AS BIGINT) FROM account", NULL, 0);
}

int main(int argc, char **argv)
{
    static void (*const work[])(void) = {insert, count, read_count, transaction, insert, batch, transfer, count, sum};
    quorate_error *error = NULL;
    if (argc != 5 || !(journal = fopen(argv[4], "w"))) return 2;
    setvbuf(journal, NULL, _IOLBF, 0);
    name = argv[2];
    if (quorate_pool_open(TEXT(argv[1]), &pool, &error) != QUORATE_STATUS_OK) {
        fprintf(stderr, "%s\n", quorate_error_text(error, NULL));
        return 1;
    }
    double stop = now() + atof(argv[3]);
    for (size_t turn = 0; now() < stop; turn++) {
        work[turn % (sizeof work / sizeof *work)]();
        nanosleep(&(struct timespec){.tv_nsec = 2000000}, NULL);
    }
    quorate_pool_free(pool);
    return 0;
}
