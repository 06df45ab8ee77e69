/* Pools as a whole, the dqlite cluster behind them, and the comparison of the table with the written rows. */
#ifndef RANDOM_POOLS_H
#define RANDOM_POOLS_H

#include "objects.h"

/* The number of rows that are compared at once. */
enum { BATCH = 4096 };

static void open_own_pool(void)
{
    struct pool *pool = calloc(1, sizeof *pool);
    char max_conns[2] = "1";
    *pool = (struct pool){.users = 1, .own = true, .lossy = unsteady(), .max = 1 + (int)below(8)};
    max_conns[0] = (char)('0' + pool->max);
    quorate_config *config = some_config(max_conns);
    CHECK(WORKS(quorate_pool_open_config, config, &pool->handle));
    FREE(quorate_config_free, config);
    all.pools[1] = pool;
}

/* Frees the handle. Connections of the pool stay open. */
static void free_own_pool(void)
{
    struct pool *pool = all.pools[1];
    FREE(quorate_pool_free, pool->handle);
    pool->closed = true;
    leave_pool(pool);
}

static void close_pool(struct pool *pool)
{
    if (pool->in_use > 0) must(S(TIMEOUT));
    if (pool->lossy) may(S(OK));
    my.limit = pool->in_use > 0 ? 0.02 : 10;
    TRY(quorate_pool_close, pool->handle, pool->in_use > 0 ? 20 : 10000);
    pool->closed = true;
}

static void look_at_pool(struct pool *pool)
{
    quorate_endpoints *endpoints = NULL;
    quorate_sharding_key *key = NULL;
    quorate_pool *clone = NULL;
    uint64_t value = 7;
    CHECK(WORKS(quorate_pool_clone, pool->handle, &clone));
    CHECK(WORKS(quorate_pool_stat, clone, QUORATE_STAT_IN_USE, &value));
    DEMAND(!pool->own || value == (uint64_t)pool->in_use || (pool->lossy && value <= (uint64_t)pool->max),
           "%d connections are in use, not %d", (int)value, pool->in_use);
    int32_t stat = (int32_t)below(QUORATE_STAT_LOCAL_READS + 4) - 1;
    if (stat < 0 || stat > QUORATE_STAT_LOCAL_READS) must(S(MISUSE));
    TRY(quorate_pool_stat, clone, stat, &value);
    CHECK(WORKS(quorate_pool_endpoints, clone, &endpoints));
    size_t length = ASK(quorate_endpoints_len, endpoints);
    for (size_t i = 0; i <= length; i++) {
        const quorate_endpoint *one = ASK(quorate_endpoints_get, endpoints, i);
        DEMAND((one != NULL) == (i < length), "endpoint %zu of %zu", i, length);
        DEMAND(!one || (one->size == sizeof *one && one->address.length > 0), "endpoint %zu has no address", i);
    }
    FREE(quorate_endpoints_free, endpoints);
    must(S(UNSUPPORTED));
    TRY(quorate_pool_sharding_key, clone, TEXT("c_random"), BOUNDS_FOR(pool), &key);
    FREE(quorate_pool_free, clone);
}

static void watch_pool(struct pool *pool)
{
    quorate_watch *watch = NULL;
    bool changed;
    may(S(CLOSED) | LATE | S(CANCELLED));
    if (!is_dqlite()) must(S(UNSUPPORTED));
    if (!WORKS(quorate_pool_watch, pool->handle, NULL, 0, BOUNDS_FOR(pool), &watch)) return;
    if (one_in(2)) {
        CHECK(WORKS(quorate_watch_close, watch));
        must(S(CLOSED));
    }
    may(S(CLOSED) | S(CANCELLED));
    TRY(quorate_watch_wait, watch, (int64_t)below(3), NULL, &changed);
    FREE(quorate_watch_free, watch);
}

static void use_pool(void)
{
    struct pool *pool = some_pool();
    switch (below(21)) {
    case 0:
        if (!pool->own) break;
        if (one_in(2)) close_pool(pool);
        free_own_pool();
        open_own_pool();
        break;
    case 1:
        if (pool->own) close_pool(pool);
        break;
    case 2:
        if (one_in(2)) TRY(quorate_pool_ping, pool->handle, BOUNDS_FOR(pool));
        else {
            may(S(CLOSED) | LATE | S(CANCELLED));
            TRY(quorate_pool_discover, pool->handle, 1000, NULL);
        }
        break;
    case 3:
        may(S(CLOSED) | LATE | S(CANCELLED));
        TRY(quorate_pool_wait_balanced, pool->handle, 1000, NULL);
        break;
    case 4:
        if (pool->closed) may(S(CLOSED));
        TRY(quorate_pool_reset, pool->handle);
        break;
    case 5:
    case 6: look_at_pool(pool); break;
    case 7:
    case 8: run_transaction(); break;
    case 9:
    case 10:
    case 11: query_row_on_pool(); break;
    case 12:
    case 13:
    case 14: query_on_pool(); break;
    case 15: watch_pool(pool); break;
    default: exec_on_pool();
    }
}

static void look_at_dump(quorate_dump *dump)
{
    size_t files = ASK(quorate_dump_len, dump), name_length, length;
    const char *name, *data;
    for (size_t i = 0; i <= files; i++) {
        if (i == files) must(S(MISUSE));
        if (!WORKS(quorate_dump_get, dump, i, &name, &name_length, &data, &length)) continue;
        DEMAND(strlen(name) == name_length && (i > 0 || (length > 16 && memcmp(data, "SQLite format 3", 16) == 0)),
               "file %zu is none", i);
    }
    FREE(quorate_dump_free, dump);
}

/* Administers the cluster of the run, with changes that others do not notice for long. */
static void use_cluster(void)
{
    quorate_config *config = NULL;
    quorate_cluster *cluster = NULL;
    quorate_buffer *leader = NULL, *name = NULL;
    quorate_nodes *nodes = NULL;
    quorate_dump *dump = NULL;
    uint64_t id = 0, domain = 7, weight = 7;
    const char *address;
    size_t length;
    quorate_node_role role;
    if (!one_in(20)) return;
    CHECK(WORKS(quorate_config_new, TEXT(url()), &config));
    if (!is_dqlite()) must(S(UNSUPPORTED));
    bool made = WORKS(quorate_cluster_new, config, &cluster);
    CHECK(WORKS(quorate_config_name, config, &name));
    FREE(quorate_config_free, config);
    if (!made) {
        FREE(quorate_buffer_free, name);
        return;
    }
    const char *database = quorate_buffer_data(name, NULL);
    if (unsteady()) may(LOST);
    if (WORKS(quorate_cluster_leader, cluster, BOUNDS, &leader)) {
        const char *text = ASK(quorate_buffer_data, leader, NULL);
        if (unsteady()) may(LOST);
        TRY(quorate_cluster_describe, cluster, TEXT(text), BOUNDS, &domain, &weight);
        if (unsteady()) may(LOST);
        TRY(quorate_cluster_set_weight, cluster, TEXT(text), weight, BOUNDS);
        if (unsteady()) may(LOST);
        may(S(DATABASE));
        if (WORKS(quorate_cluster_dump_from, cluster, TEXT(text), TEXT(database), BOUNDS, &dump)) look_at_dump(dump);
        quorate_cluster *one = NULL;
        quorate_buffer *named = NULL;
        CHECK(WORKS(quorate_cluster_only, cluster, TEXT(text), &one));
        if (unsteady()) may(LOST);
        if (WORKS(quorate_cluster_view, one, TEXT(text), BOUNDS, &id, &named, &nodes)) {
            FREE(quorate_buffer_free, named);
            FREE(quorate_nodes_free, nodes);
        }
        FREE(quorate_cluster_free, one);
        FREE(quorate_buffer_free, leader);
    }
    if (unsteady()) may(LOST);
    if (WORKS(quorate_cluster_nodes, cluster, BOUNDS, &nodes)) {
        DEMAND(ASK(quorate_nodes_len, nodes) == 3, "another number of nodes");
        CHECK(WORKS(quorate_nodes_get, nodes, below(3), &id, &address, &length, &role));
        FREE(quorate_nodes_free, nodes);
    }
    if (unsteady()) may(LOST);
    if (WORKS(quorate_cluster_dump, cluster, TEXT(database), BOUNDS, &dump)) look_at_dump(dump);
    if (one_in(4)) {
        may(LOST | LATE | S(DATABASE) | S(MISUSE));
        TRY(quorate_cluster_transfer, cluster, one_in(2) ? id : 0, BOUNDS);
    }
    FREE(quorate_buffer_free, name);
    FREE(quorate_cluster_free, cluster);
}

/* Counts how often the ids from `first` on are in the table. Returns false if the reading fails. */
static bool count_rows(int64_t first, int64_t count, uint8_t *found)
{
    quorate_rows *rows = NULL;
    int64_t id = 0, times = 0;
    bool more = true;
    quorate_value range[2] = {quorate_make_int64(first), quorate_make_int64(first + count)};
    const char *sql = "SELECT id, count(*) FROM c_random WHERE id >= ? AND id < ? GROUP BY id";
    memset(found, 0, (size_t)count);
    if (unsteady()) may(LOST);
    my.limit = 30;
    if (!WORKS(quorate_pool_query, common_pool, TEXT(sql), range, 2, DEFAULT, &rows)) return false;
    for (;;) {
        if (unsteady()) may(LOST);
        my.limit = 30;
        if (!WORKS(quorate_rows_next, rows, &more) || !more) break;
        CHECK(WORKS(quorate_rows_get_int64, rows, 0, &id) && WORKS(quorate_rows_get_int64, rows, 1, &times));
        found[id - first] = (uint8_t)times;
    }
    bool complete = WORKS(quorate_rows_close, rows);
    FREE(quorate_rows_free, rows);
    return complete && !more;
}

/* Compares the ids from `first` on with the table. */
static void compare(int64_t first, int64_t count)
{
    static _Thread_local uint8_t found[BATCH];
    if (count > BATCH) count = BATCH;
    for (int tries = 1; !count_rows(first_id() + first, count, found); tries++) DEMAND(tries < 20, "the table cannot be read");
    for (int64_t i = 0; i < count; i++) {
        int there = found[i], least = all.least[first + i], most = all.most[first + i];
        DEMAND(there >= least && there <= most, "row %lld is there %d times, and was written %d to %d times",
               (long long)(first + i), there, least, most);
    }
}

static void compare_some(void)
{
    if (!one_in(20)) return;
    int64_t count = all.next < 1000 ? all.next : 1000;
    compare(all.next - count, count);
}

#endif
