/* Callbacks that were revoked are never called again; others still are. */
#include "test.h"
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>

static atomic_int calls, returned, destroyed, others_destroyed;
static sem_t entered, released;

static void destroy(void *user_data)
{
    (void)user_data;
    destroyed++;
}

static void destroy_other(void *user_data)
{
    (void)user_data;
    others_destroyed++;
}

/* Blocks until it is released, if it has data. */
static int32_t get(void *blocks, quorate_nodes *nodes)
{
    (void)nodes;
    calls++;
    if (blocks) CHECK(sem_post(&entered) == 0 && sem_wait(&released) == 0);
    returned++;
    return 0;
}

static int32_t set(void *user_data, const quorate_nodes *nodes)
{
    (void)user_data, (void)nodes;
    return 0;
}

static int32_t dial(void *user_data, const char *address, size_t len, int64_t timeout_ms)
{
    (void)user_data, (void)address, (void)len, (void)timeout_ms;
    abort();
}

static void tell(void *user_data, int32_t level, const char *message, size_t len)
{
    (void)user_data, (void)level, (void)message, (void)len;
    abort();
}

static quorate_store *new_store(void *blocks, quorate_destroy_fn function)
{
    quorate_store *store = NULL;
    OK(quorate_store_new_callbacks(get, set, blocks, function, &store, &error));
    return store;
}

static void *read_store(void *store)
{
    quorate_nodes *nodes = NULL;
    CHECK(quorate_store_get(store, &nodes, NULL) == QUORATE_STATUS_OK);
    quorate_nodes_free(nodes);
    return NULL;
}

/* Revokes a callback while it runs. */
static void revoke_running(bool returns)
{
    quorate_store *store = new_store(&released, destroy);
    quorate_nodes *nodes = NULL;
    pthread_t thread;
    CHECK(pthread_create(&thread, NULL, read_store, store) == 0 && sem_wait(&entered) == 0);
    if (returns) {
        CHECK(sem_post(&released) == 0);
        OK(quorate_callbacks_revoke(destroy, QUORATE_TIMEOUT_NONE, &error));
        CHECK(returned == calls);
    } else {
        EXPECT(TIMEOUT, quorate_callbacks_revoke(destroy, 20, &error));
        CHECK(sem_post(&released) == 0);
    }
    CHECK(pthread_join(thread, NULL) == 0);
    EXPECT(STORE, quorate_store_get(store, &nodes, &error));
    quorate_store_free(store);
}

int main(void)
{
    CHECK(sem_init(&entered, 0, 0) == 0 && sem_init(&released, 0, 0) == 0);
    OK(quorate_callbacks_revoke(destroy, 0, &error));
    quorate_store *other = new_store(NULL, destroy_other);
    revoke_running(false);
    revoke_running(true);
    CHECK(calls == 2);

    quorate_config *config = NULL;
    quorate_pool *pool = NULL;
    OK(quorate_config_new(TEXT(url()), &config, &error));
    OK(quorate_config_set_dial(config, dial, NULL, destroy, &error));
    OK(quorate_config_set_log(config, tell, NULL, destroy, &error));
    OK(quorate_callbacks_revoke(destroy, 0, &error));
    OK(quorate_pool_open_config(config, &pool, &error));
    CHECK(quorate_pool_ping(pool, 200, NULL, NULL) != QUORATE_STATUS_OK);
    quorate_pool_free(pool);
    quorate_config_free(config);

    read_store(other);
    quorate_store_free(other);
    CHECK(calls == 3 && destroyed == 0 && others_destroyed == 1);
    return 0;
}
