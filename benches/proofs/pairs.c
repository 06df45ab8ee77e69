/* Times calls for which the driver does more work to be certain, each beside a similar call that needs none of it.
 *
 *     pairs URL      of a PostgreSQL server; creates the table `numbers` and the function `own` there
 */
#include <quorate.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define TEXT(text) text, strlen(text)
#define DEFAULT QUORATE_TIMEOUT_DEFAULT, NULL

enum { ROUNDS = 15, BATCH = 100 };

static const char SELECT[] = "SELECT v FROM numbers WHERE id = $1";
static quorate_error *error;
static quorate_pool *pool, *always_reset;

static void ok(quorate_status status)
{
    if (status == QUORATE_STATUS_OK) return;
    fprintf(stderr, "%s\n", quorate_error_text(error, NULL));
    exit(1);
}

static void row(quorate_pool *from, const char *sql)
{
    quorate_value id = quorate_make_int64(1), value;
    quorate_value_buffer buffer = {.values = &value};
    size_t columns;
    ok(quorate_pool_query_row(from, TEXT(sql), &id, 1, DEFAULT, &buffer, 1, &columns, &error));
}

static void insert(double number)
{
    quorate_value value = quorate_make_double(number);
    ok(quorate_pool_exec(pool, TEXT("INSERT INTO numbers (v) VALUES ($1)"), &value, 1, DEFAULT, NULL, &error));
}

static void batch(bool in_transaction)
{
    quorate_value id = quorate_make_int64(1);
    quorate_transaction *transaction = NULL;
    quorate_results *results;
    quorate_batch *selects;
    ok(quorate_batch_new(&selects, &error));
    for (int i = 0; i < BATCH; i++) ok(quorate_batch_queue(selects, TEXT(SELECT), &id, 1, &error));
    if (in_transaction) {
        ok(quorate_pool_begin(pool, 0, DEFAULT, &transaction, &error));
        ok(quorate_transaction_send_batch(transaction, selects, DEFAULT, &results, &error));
    } else {
        ok(quorate_pool_send_batch(pool, selects, DEFAULT, &results, &error));
    }
    ok(quorate_results_close(results, &error));
    quorate_results_free(results);
    if (transaction) ok(quorate_transaction_commit(transaction, DEFAULT, &error));
    quorate_transaction_free(transaction);
    quorate_batch_free(selects);
}

static void function(bool costly) { row(pool, costly ? "SELECT own($1)" : "SELECT abs($1::int)"); }
static void reset(bool costly) { row(costly ? always_reset : pool, SELECT); }
static void rounded(bool costly) { insert(costly ? 0.1 : 0.5); }
static void commits(bool costly) { batch(!costly); }

static double seconds_of(void (*work)(bool), bool costly, int calls)
{
    struct timespec start, end;
    work(costly);
    clock_gettime(CLOCK_MONOTONIC, &start);
    for (int i = 0; i < calls; i++) work(costly);
    clock_gettime(CLOCK_MONOTONIC, &end);
    return (double)(end.tv_sec - start.tv_sec) + (double)(end.tv_nsec - start.tv_nsec) / 1e9;
}

static int ascending(const void *a, const void *b)
{
    double left = *(const double *)a, right = *(const double *)b;
    return (left > right) - (left < right);
}

static void compare(const char *name, void (*work)(bool), int calls)
{
    double ratios[ROUNDS];
    for (int i = 0; i < ROUNDS; i++) ratios[i] = seconds_of(work, true, calls) / seconds_of(work, false, calls);
    qsort(ratios, ROUNDS, sizeof *ratios, ascending);
    printf("%-56s %.2f (%.2f to %.2f)\n", name, ratios[ROUNDS / 2], ratios[0], ratios[ROUNDS - 1]);
}

int main(int argc, char **argv)
{
    char url[1024];
    if (argc != 2) return fputs("usage: pairs URL\n", stderr), 2;
    snprintf(url, sizeof url, "%s?topology=off", argv[1]);
    ok(quorate_pool_open(TEXT(url), &pool, &error));
    snprintf(url, sizeof url, "%s?topology=off&session_reset=always", argv[1]);
    ok(quorate_pool_open(TEXT(url), &always_reset, &error));
    const char *schema = "CREATE TABLE numbers (id serial PRIMARY KEY, v real);"
                         "INSERT INTO numbers (v) SELECT generate_series(1, 100);"
                         "CREATE FUNCTION own(n int) RETURNS int LANGUAGE sql AS 'SELECT n'";
    ok(quorate_pool_exec(pool, TEXT(schema), NULL, 0, DEFAULT, NULL, &error));

    compare("a user-defined function / a built-in one", function, 1000);
    compare("point SELECT, session_reset=always / auto", reset, 1000);
    compare("batch of 100 SELECTs, outside of a transaction / in one", commits, 40);
    compare("INSERT into a real, 0.1 / 0.5", rounded, 200);
    quorate_pool_free(always_reset);
    quorate_pool_free(pool);
    return 0;
}
