/* Objects that need no server: values, node lists, stores, texts, configurations and cancel handles. */
#ifndef RANDOM_OBJECTS_H
#define RANDOM_OBJECTS_H

#include "transactions.h"
#include <arpa/inet.h>
#include <errno.h>

/* Fills a builder in all ways, with or without names, and reads it back. */
static void build_values(void)
{
    quorate_params *params = NULL;
    const uint8_t uuid[16] = {1, 2, 3};
    const quorate_timestamp time = {1, 2, 3};
    char name[32] = "";
    bool named = one_in(2);
    size_t count = below(12), length = 7;
    int32_t kinds[12];
    CHECK(WORKS(quorate_params_new, &params));
    for (size_t i = 0; i < count; i++) {
        snprintf(name, sizeof name, ":n%zu", i);
        const char *given = named ? name : NULL;
        size_t len = !named ? below(3) : one_in(2) ? strlen(name) : QUORATE_NUL_TERMINATED;
        kinds[i] = (int32_t)below(11);
        switch (kinds[i]) {
        case QUORATE_TYPE_NULL: TRY(quorate_params_add_null, params, given, len); break;
        case QUORATE_TYPE_BOOL: TRY(quorate_params_add_bool, params, given, len, true); break;
        case QUORATE_TYPE_INT64: TRY(quorate_params_add_int64, params, given, len, (int64_t)i); break;
        case QUORATE_TYPE_DOUBLE: TRY(quorate_params_add_double, params, given, len, 0.5); break;
        case QUORATE_TYPE_TEXT: TRY(quorate_params_add_text, params, given, len, "a\0b", 3); break;
        case QUORATE_TYPE_BLOB: TRY(quorate_params_add_blob, params, given, len, NULL, 0); break;
        case QUORATE_TYPE_TIMESTAMP: TRY(quorate_params_add_timestamp, params, given, len, time); break;
        case QUORATE_TYPE_DATE: TRY(quorate_params_add_date, params, given, len, -7); break;
        case QUORATE_TYPE_UUID: TRY(quorate_params_add_uuid, params, given, len, uuid); break;
        case QUORATE_TYPE_DECIMAL: TRY(quorate_params_add_decimal, params, given, len, TEXT("1.5")); break;
        default: TRY(quorate_params_add_json, params, given, len, TEXT("{}"));
        }
    }
    must(S(MISUSE));
    TRY(quorate_params_add_text, params, NULL, 0, "\xff", 1);
    const quorate_value *values = ASK(quorate_params_values, params, &length);
    DEMAND(length == count, "%zu values, not %zu", length, count);
    for (size_t i = 0; i < count; i++) {
        DEMAND(values[i].kind == kinds[i] && (values[i].name != NULL) == named, "value %zu has kind %d", i, values[i].kind);
        DEMAND(kinds[i] != QUORATE_TYPE_TEXT || values[i].data.bytes.length == 3, "a text has lost its end");
    }
    FREE(quorate_params_free, params);
}

static quorate_nodes *some_nodes(size_t count)
{
    quorate_nodes *nodes = NULL;
    char address[32];
    CHECK(WORKS(quorate_nodes_new, &nodes));
    for (size_t i = 0; i < count; i++) {
        snprintf(address, sizeof address, "@random-%zu", i);
        CHECK(WORKS(quorate_nodes_add, nodes, i + 1, TEXT(address), (int32_t)(i % 3)));
    }
    return nodes;
}

static void look_at_nodes(const quorate_nodes *nodes, size_t count)
{
    uint64_t id = 7;
    const char *address = "";
    size_t length = 7;
    quorate_node_role role = 7;
    DEMAND(ASK(quorate_nodes_len, nodes) == count, "there are not %zu nodes", count);
    for (size_t i = 0; i <= count; i++) {
        if (i == count) must(S(MISUSE));
        if (!WORKS(quorate_nodes_get, nodes, i, &id, &address, &length, &role)) continue;
        DEMAND(id == i + 1 && strlen(address) == length && length == 9 && role == (int32_t)(i % 3), "node %zu is another", i);
    }
}

static int32_t no_nodes(void *token, quorate_nodes *nodes)
{
    (void)token, (void)nodes;
    return 0;
}

static int32_t keep_nothing(void *token, const quorate_nodes *nodes)
{
    (void)token, (void)nodes;
    return 0;
}

/* Uses a store in memory, in a file, or made of the caller's functions. */
static void keep_nodes(void)
{
    char path[400];
    quorate_store *store = NULL, *clone = NULL;
    quorate_nodes *read = NULL;
    size_t count = below(4), way = below(4);
    quorate_nodes *nodes = some_nodes(count);
    look_at_nodes(nodes, count);
    must(S(MISUSE));
    TRY(quorate_nodes_add, nodes, 1, TEXT("a:1"), 3);
    if (way == 0) {
        CHECK(WORKS(quorate_store_new, nodes, &store));
    } else if (way == 1) {
        void *token = new_token();
        CHECK(WORKS(quorate_store_new_callbacks, no_nodes, keep_nothing, token, destroy_token, &store));
    } else {
        const char *end = way == 2 ? "yaml" : "db";
        snprintf(path, sizeof path, "%s/random-%d-%d.%s", getenv("QUORATE_TEST_DIR"), (int)getpid(), my.number, end);
        my.limit = 10;
        /* The library may be built without SQLite. */
        if (way == 3) may(S(UNSUPPORTED));
        if (!WORKS(quorate_store_open, TEXT(path), &store)) {
            FREE(quorate_nodes_free, nodes);
            return;
        }
    }
    CHECK(WORKS(quorate_store_clone, store, &clone));
    FREE(quorate_store_free, store);
    if (count == 0) must(S(MISUSE));
    my.limit = 10;
    bool set = WORKS(quorate_store_set, clone, nodes);
    my.limit = 10;
    if (WORKS(quorate_store_get, clone, &read)) {
        if (set) look_at_nodes(read, way == 1 ? 0 : count);
        FREE(quorate_nodes_free, read);
    }
    FREE(quorate_store_free, clone);
    FREE(quorate_nodes_free, nodes);
}

/* Reads the texts of statements: whole, cut off, and with random bytes in them. */
static void read_texts(void)
{
    static const char *const texts[] = {
        "INSERT INTO t VALUES (?, :a, 'it''s ?', \"?\", $1) RETURNING id",
        "BEGIN; UPDATE t SET a = $$ ? $$; COMMIT",
        "WITH t AS (SELECT 1) /* ? /* */ */ SELECT @a, $b::text, [x] FROM t -- ?",
        "",
        ";;",
        "CREATE TRIGGER a BEGIN SELECT 1; END",
    };
    char text[100];
    quorate_sql found;
    quorate_span spans[4];
    size_t count = 7;
    int32_t dialect = (int32_t)below(3);
    const char *whole = texts[below(6)];
    size_t length = below(strlen(whole) + 1);
    memcpy(text, whole, length);
    for (size_t i = below(3); i > 0 && length > 0; i--)
        text[below(length)] = one_in(4) ? (char)chance() : "?:'\"$@;/*-"[below(10)];
    if (dialect == 2) must(S(MISUSE));
    may(S(MISUSE));
    if (WORKS(quorate_sql_read, text, length, dialect, &found)) {
        DEMAND(memchr(found.command, 0, sizeof found.command) && found.statements <= 2, "%u statements", found.statements);
        bool changes;
        CHECK(WORKS(quorate_sql_changes_session, text, length, dialect, &changes));
    }
    size_t way = below(3);
    if (dialect == 2) must(S(MISUSE));
    may(S(MISUSE));
    if (!(way == 0   ? WORKS(quorate_sql_parameters, text, length, dialect, spans, 4, &count)
          : way == 1 ? WORKS(quorate_sql_pyformat_parameters, text, length, dialect, spans, 4, &count)
                     : WORKS(quorate_sql_statements, text, length, dialect, spans, 4, &count)))
        count = 0;
    for (size_t i = 0; i < count && i < 4; i++) {
        DEMAND(spans[i].length > 0 && spans[i].start < length && spans[i].length <= length - spans[i].start,
               "span %zu is outside", i);
    }
}

static bool answer_no(void *token)
{
    (void)token;
    return false;
}

static void use_cancel(void)
{
    size_t index = below(CANCELS), other = below(CANCELS);
    quorate_cancel **handle = &all.cancels[index].handle;
    if (!*handle) {
        if (all.cancels[other].handle) {
            CHECK(WORKS(quorate_cancel_clone, all.cancels[other].handle, handle));
            all.cancels[index].group = all.cancels[other].group;
            return;
        }
        void *token = one_in(2) ? new_token() : NULL;
        if (token) CHECK(WORKS(quorate_cancel_new_interrupt, answer_no, token, destroy_token, handle));
        else CHECK(WORKS(quorate_cancel_new, handle));
        CHECK(WORKS(quorate_cancel_set_grace, *handle, (uint32_t)index));
        if (!token) must(S(MISUSE));
        CHECK(WORKS(quorate_cancel_ask, *handle, (uint32_t)index) == (token != NULL));
        all.cancels[index].group = ++all.groups % (sizeof all.fired / sizeof *all.fired);
        all.fired[all.cancels[index].group] = false;
        return;
    }
    bool *fired = &all.fired[all.cancels[index].group];
    DEMAND(ASK(quorate_cancel_is_fired, *handle) == *fired, "it is %s", *fired ? "not fired" : "fired");
    if (one_in(3)) {
        CHECK(WORKS(quorate_cancel_fire, *handle));
        *fired = true;
        CHECK(WORKS(quorate_cancel_wait, *handle));
    } else if (*fired || one_in(3)) {
        FREE(quorate_cancel_free, *handle);
    }
}

static void tell(void *token, int32_t level, const char *message, size_t length)
{
    CHECK(token && level >= QUORATE_LOG_LEVEL_ERROR && level <= QUORATE_LOG_LEVEL_DEBUG && message && length > 0);
}

static void notice(void *token, const quorate_event *event)
{
    CHECK(token && event->size == sizeof *event && event->kind > 0);
}

static size_t choose(void *token, const quorate_candidate *candidates, size_t length)
{
    CHECK(token && candidates && length > 1);
    return 0;
}

static int32_t dial(void *token, const char *address, size_t length, int64_t timeout_ms)
{
    char host[64];
    struct sockaddr_in to = {.sin_family = AF_INET};
    CHECK(token && length < sizeof host && timeout_ms >= 0);
    memcpy(host, address, length);
    host[length] = 0;
    char *port = strrchr(host, ':');
    *port++ = 0;
    to.sin_port = htons((uint16_t)atoi(port));
    if (inet_pton(AF_INET, host, &to.sin_addr) != 1) return -EHOSTUNREACH;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (connect(fd, (struct sockaddr *)&to, sizeof to) == 0) return fd;
    int failure = errno;
    close(fd);
    return -failure;
}

/* Gives a configuration the caller's functions. */
static void set_functions(quorate_config *config)
{
    if (one_in(3)) CHECK(WORKS(quorate_config_set_log, config, tell, new_token(), destroy_token));
    if (one_in(3)) CHECK(WORKS(quorate_config_set_event, config, notice, new_token(), destroy_token));
    if (one_in(3)) CHECK(WORKS(quorate_config_set_balance, config, choose, new_token(), destroy_token));
    if (one_in(3)) CHECK(WORKS(quorate_config_set_dial, config, dial, new_token(), destroy_token));
    must(S(NULL_POINTER));
    TRY(quorate_config_set_log, config, NULL, new_token(), destroy_token);
    must(S(NULL_POINTER));
    TRY(quorate_config_set_credentials, config, NULL, new_token(), destroy_token);
}

/* Makes a pool find the cluster through a store instead of the hosts. */
static void set_store(quorate_config *config)
{
    quorate_store *store = NULL;
    quorate_nodes *nodes = NULL;
    const char *start = strstr(url(), "//") + 2;
    CHECK(WORKS(quorate_nodes_new, &nodes));
    CHECK(WORKS(quorate_nodes_add, nodes, 1, start, strcspn(start, ",/"), QUORATE_NODE_ROLE_VOTER));
    CHECK(WORKS(quorate_store_new, nodes, &store));
    CHECK(WORKS(quorate_config_set_store, config, store));
    FREE(quorate_nodes_free, nodes);
    FREE(quorate_store_free, store);
}

static void set_option(quorate_config *config, const char *option, const char *value)
{
    quorate_buffer *read = NULL;
    size_t length = 7;
    CHECK(WORKS(quorate_config_set, config, TEXT(option), TEXT(value)));
    CHECK(WORKS(quorate_config_get, config, TEXT(option), &read));
    const char *text = ASK(quorate_buffer_data, read, &length);
    DEMAND(strcmp(text, value) == 0 && length == strlen(value), "%s is %s, not %s", option, text, value);
    FREE(quorate_buffer_free, read);
    CHECK(WORKS(quorate_config_url, config, &read));
    text = ASK(quorate_buffer_data, read, &length);
    DEMAND(strstr(text, "://") && length == strlen(text), "the connection string is %s", text);
    FREE(quorate_buffer_free, read);
}

/* Returns a configuration for the run's cluster. Its options change how much is kept, but never where it connects. */
static quorate_config *some_config(const char *max_conns)
{
    static const char *const wrong[][2] = {
        {"timeout", "soon"}, {"pool_max_conns", "0"}, {"no_such_option", "1"}, {"statement_cache", "-1"}};
    static const char *const caches[] = {"0", "1", "2", "128"};
    quorate_config *config = NULL, *copy = NULL;
    quorate_buffer *name = NULL;
    CHECK(WORKS(quorate_config_new, TEXT(url()), &config));
    set_option(config, "pool_max_conns", max_conns);
    set_option(config, "statement_cache", caches[below(4)]);
    /* A lost session is replaced only if there is room, and there may be none. */
    set_option(config, "acquire_timeout", "2s");
    if (is_dqlite()) set_option(config, "busy_timeout", "2ms");
    size_t index = below(4);
    must(S(CONFIG));
    TRY(quorate_config_set, config, TEXT(wrong[index][0]), TEXT(wrong[index][1]));
    set_functions(config);
    if (is_dqlite() && one_in(3)) set_store(config);
    CHECK(WORKS(quorate_config_copy, config, &copy));
    FREE(quorate_config_free, config);
    CHECK(WORKS(quorate_config_name, copy, &name));
    DEMAND(strstr(url(), ASK(quorate_buffer_data, name, NULL)), "another database");
    FREE(quorate_buffer_free, name);
    return copy;
}

/* Passes texts that are no connection strings. Nothing is opened. */
static void refuse_config(void)
{
    static const char *const texts[] = {"dqlite://",       "http://a/b", "dqlite://127.0.0.1:1/a?timeout=x",
                                        "postgres://%zz@", "host='",     "\xff"};
    const char *text = texts[below(6)];
    quorate_config *config = (quorate_config *)&config;
    quorate_pool *pool = (quorate_pool *)&pool;
    must(S(CONFIG) | S(MISUSE));
    TRY(quorate_config_new, TEXT(text), &config);
    must(S(CONFIG) | S(MISUSE));
    TRY(quorate_pool_open, TEXT(text), &pool);
    DEMAND(!config && !pool, "an output was not cleared");
}

static void see_roles(void *token, uint64_t leader, const quorate_nodes *nodes)
{
    CHECK(token && leader && nodes);
}

/* Configures a node and an app without starting them. */
static void describe_servers(void)
{
    quorate_node_config *node = NULL;
    quorate_app_config *app = NULL;
    CHECK(WORKS(quorate_node_config_new, 1 + below(9), TEXT("@random"), TEXT("/nowhere"), &node));
    CHECK(WORKS(quorate_node_config_set, node, TEXT("stop_timeout"), TEXT("5s")));
    must(S(CONFIG));
    TRY(quorate_node_config_set, node, TEXT(one_in(2) ? "stop_timeout" : "stop"), TEXT("never"));
    CHECK(WORKS(quorate_node_config_set_dial, node, dial, new_token(), destroy_token));
    FREE(quorate_node_config_free, node);
    CHECK(WORKS(quorate_app_config_new, TEXT("/nowhere"), &app));
    CHECK(WORKS(quorate_app_config_set, app, TEXT("voters"), TEXT("5")));
    must(S(CONFIG));
    TRY(quorate_app_config_set, app, TEXT("voters"), TEXT("many"));
    CHECK(WORKS(quorate_app_config_set_dial, app, dial, new_token(), destroy_token));
    CHECK(WORKS(quorate_app_config_set_log, app, tell, new_token(), destroy_token));
    CHECK(WORKS(quorate_app_config_set_roles, app, see_roles, new_token(), destroy_token));
    FREE(quorate_app_config_free, app);
}

static void ask_plainly(void)
{
    int32_t status = (int32_t)below(120) - 5;
    const char *text = ASK(quorate_status_text, status);
    DEMAND(text && *text, "status %d has no text", status);
    begun("quorate_version");
    DEMAND(quorate_version() == QUORATE_VERSION_MAJOR * 1000000 + QUORATE_VERSION_MINOR * 1000 + QUORATE_VERSION_PATCH,
           "another version");
    begun("quorate_version_text");
    DEMAND(strchr(quorate_version_text(), '.'), "another version");
}

static void use_objects(void)
{
    static void (*const actions[])(void) = {
        build_values, keep_nodes, read_texts,    read_texts,       read_texts,  use_cancel,
        use_cancel,   use_cancel, refuse_config, describe_servers, ask_plainly,
    };
    actions[below(sizeof actions / sizeof *actions)]();
}

#endif
