/* Calls the whole interface in random order, with right and wrong arguments, and compares the results with a model.
 *
 *     random [SEED [STEPS]]
 *
 * Two machines run side by side, each in its own thread and with its own connections; they share a pool. The seed
 * alone determines what each of them does, and a failure prints the seed, the step and the calls before it. When a
 * machine has ended, the table must contain everything that was acknowledged, once, and nothing that was refused.
 *
 * tests/source/header.rs checks that every exported function is called here, or left out for a reason. */
#include "random/hook.h"
#include "random/pools.h"

enum { MACHINES = 2, FULL = 5000 };

static uint64_t seed = 1;
static int64_t steps;

static void *run(void *number)
{
    static void (*const actions[])(void) = {
        use_connection, use_connection, use_connection, use_connection,  read_rows,       read_rows,
        read_rows,      read_rows,      read_rows,      use_transaction, use_transaction, use_batch,
        use_results,    use_results,    use_pool,       use_objects,     use_cluster,     compare_some,
    };
    my.seed = seed;
    my.number = *(int *)number;
    my.chance = seed * 1000 + (uint64_t)my.number;
    my.caller = my.call = "none";
    all.least = calloc(IDS, 1), all.most = calloc(IDS, 1);
    all.pools[0] = calloc(1, sizeof *all.pools[0]);
    *all.pools[0] = (struct pool){.handle = common_pool, .users = 1, .max = 20};
    open_own_pool();
    for (my.step = 1; my.step <= steps; my.step++) actions[below(sizeof actions / sizeof *actions)]();

    for (size_t i = 0; i < CONNECTIONS; i++) free_connection(&connections[i]);
    for (size_t i = 0; i < TRANSACTIONS; i++) free_results(&batches[i]), free_transaction(&transactions[i]);
    for (size_t i = 0; i < ROWS; i++) free_rows(&readers[i]);
    for (size_t i = 0; i < CANCELS; i++) FREE(quorate_cancel_free, all.cancels[i].handle);
    FREE(quorate_batch_free, batch);
    FREE(quorate_params_free, builder);
    DEMAND(all.pools[0]->in_use == 0 && all.pools[1]->in_use == 0, "the model has lost a connection");
    free_own_pool();
    for (int64_t first = 0; first < all.next; first += BATCH) compare(first, all.next - first);
    leave_pool(all.pools[0]);
    free(all.least), free(all.most);
    return NULL;
}

int main(int argc, char **argv)
{
    bool slow = getenv("QUORATE_TEST_VALGRIND") != NULL;
    pthread_t threads[MACHINES];
    int numbers[MACHINES];
    if (slow) grace = 20;
    if (argc > 1) seed = strtoull(argv[1], NULL, 10);
    steps = argc > 2 ? atoll(argv[2]) : slow ? 1000 : FULL;

    quorate_config *config = NULL;
    OK(quorate_config_new(TEXT(url()), &config, &error));
    OK(quorate_config_set(config, TEXT("pool_max_conns"), TEXT("20"), &error));
    if (is_dqlite()) OK(quorate_config_set(config, TEXT("busy_timeout"), TEXT("2ms"), &error));
    set_hook(config);
    OK(quorate_pool_open_config(config, &common_pool, &error));
    quorate_config_free(config);
    wait_outside(common_pool);
    exec_sql(common_pool, "DROP TABLE IF EXISTS c_random");
    exec_sql(common_pool, "CREATE TABLE c_random (id BIGINT CHECK (id >= 0), name TEXT)");
    exec_sql(common_pool, "CREATE INDEX c_random_id ON c_random (id)");
    for (int i = 0; i < MACHINES; i++) {
        numbers[i] = i;
        CHECK(pthread_create(&threads[i], NULL, run, &numbers[i]) == 0);
    }
    for (int i = 0; i < MACHINES; i++) CHECK(pthread_join(threads[i], NULL) == 0);
    exec_sql(common_pool, "DROP TABLE c_random");
    quorate_pool_free(common_pool);
    /* The functions that a pool was given are destroyed with its thread, moments later. */
    for (int i = 0; i < 1000 && tokens > 0; i++) usleep(10000);
    CHECK(tokens == 0);
    printf("seed %llu, %d times %lld steps\n", (unsigned long long)seed, MACHINES, (long long)steps);
    return 0;
}
