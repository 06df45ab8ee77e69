/* A database in a directory, and two apps in one cluster, one of which connects with the program's own function. */
#include "test.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

static int dials, told, destroyed;

static void destroy(void *data)
{
    CHECK(data == &destroyed);
    __atomic_add_fetch(&destroyed, 1, __ATOMIC_SEQ_CST);
}

static int dial(void *data, const char *address, size_t len, int64_t timeout_ms)
{
    char text[64];
    CHECK(data == &destroyed && timeout_ms > 0 && len < sizeof text);
    memcpy(text, address, len);
    text[len] = '\0';
    char *port = strchr(text, ':');
    *port++ = '\0';
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons((uint16_t)atoi(port))};
    CHECK(inet_pton(AF_INET, text, &to.sin_addr) == 1);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0 || connect(fd, (struct sockaddr *)&to, sizeof to) != 0) {
        int failure = -errno;
        if (fd >= 0) close(fd);
        return failure;
    }
    __atomic_add_fetch(&dials, 1, __ATOMIC_SEQ_CST);
    return fd;
}

static void roles(void *data, uint64_t leader, const quorate_nodes *nodes)
{
    CHECK(data == &destroyed && leader != 0 && quorate_nodes_len(nodes) >= 1);
    __atomic_add_fetch(&told, 1, __ATOMIC_SEQ_CST);
}

static int64_t count(quorate_pool *pool)
{
    quorate_rows *rows = NULL;
    bool found = false;
    int64_t number = 0;
    OK(quorate_pool_query(pool, TEXT("SELECT count(*) FROM t"), NULL, 0, DEFAULT, &rows, &error));
    OK(quorate_rows_next(rows, &found, &error));
    CHECK(found);
    OK(quorate_rows_get_int64(rows, 0, &number, &error));
    quorate_rows_free(rows);
    return number;
}

/* Runs a statement on a database in a directory, whose node ends with the call. */
static void run_in(const char *directory, const char *sql)
{
    char here[640];
    quorate_pool *pool = NULL;
    snprintf(here, sizeof here, "dqlite://%s/main", directory);
    OK(quorate_pool_open(TEXT(here), &pool, &error));
    exec_sql(pool, sql);
    OK(quorate_pool_close(pool, 5000, &error));
    quorate_pool_free(pool);
}

static void one_line(const char *directory)
{
    char here[640];
    quorate_pool *pool = NULL;
    run_in(directory, "CREATE TABLE t (a); INSERT INTO t VALUES (1)");
    snprintf(here, sizeof here, "dqlite://%s/main", directory);
    OK(quorate_pool_open(TEXT(here), &pool, &error));
    CHECK(count(pool) == 1);
    quorate_pool_free(pool);
}

#ifdef __SANITIZE_ADDRESS__
/* Does not fork: if a thread of the parent was allocating, the sanitizer's allocator stays locked in the child. */
static void forked(const char *directory)
{
    run_in(directory, "INSERT INTO t VALUES (2), (3), (4)");
}
#else
/* A child uses its parent's node, and runs the node itself once the parent was killed. */
static void forked(const char *directory)
{
    char here[640];
    int there[2], back[2];
    char byte = 0;
    snprintf(here, sizeof here, "dqlite://%s/main", directory);
    CHECK(pipe(there) == 0 && pipe(back) == 0);
    pid_t parent = fork();
    CHECK(parent >= 0);
    if (parent == 0) {
        quorate_pool *pool = NULL;
        OK(quorate_pool_open(TEXT(here), &pool, &error));
        exec_sql(pool, "INSERT INTO t VALUES (2)");
        if (fork() != 0)
            for (;;) pause();
        EXPECT(FORKED, quorate_pool_exec(pool, TEXT("SELECT 1"), NULL, 0, DEFAULT, NULL, &error));
        quorate_pool_free(pool);
        OK(quorate_pool_open(TEXT(here), &pool, &error));
        exec_sql(pool, "INSERT INTO t VALUES (3)");
        CHECK(write(back[1], &byte, 1) == 1 && read(there[0], &byte, 1) == 1);
        exec_sql(pool, "INSERT INTO t VALUES (4)");
        CHECK(count(pool) == 4);
        OK(quorate_pool_close(pool, 5000, &error));
        CHECK(write(back[1], &byte, 1) == 1);
        _exit(0);
    }
    CHECK(read(back[0], &byte, 1) == 1);
    CHECK(kill(parent, SIGKILL) == 0 && waitpid(parent, NULL, 0) == parent);
    CHECK(write(there[1], &byte, 1) == 1);
    close(back[1]);
    CHECK(read(back[0], &byte, 1) == 1);
}
#endif

static quorate_app *start(const char *directory, const char *address, const char *cluster, bool dials_itself)
{
    quorate_app_config *config = NULL;
    quorate_app *app = NULL;
    OK(quorate_app_config_new(TEXT(directory), &config, &error));
    OK(quorate_app_config_set(config, TEXT("address"), TEXT(address), &error));
    OK(quorate_app_config_set(config, TEXT("cluster"), TEXT(cluster), &error));
    OK(quorate_app_config_set(config, TEXT("roles_interval"), TEXT("50ms"), &error));
    OK(quorate_app_config_set(config, TEXT("network_latency"), TEXT("20ms"), &error));
    OK(quorate_app_config_set_roles(config, roles, &destroyed, destroy, &error));
    if (dials_itself) OK(quorate_app_config_set_dial(config, dial, &destroyed, destroy, &error));
    EXPECT(CONFIG, quorate_app_config_set(config, TEXT("voterz"), TEXT("3"), &error));
    EXPECT(CONFIG, quorate_app_config_set(config, TEXT("voters"), TEXT("many"), &error));
    OK(quorate_app_start(config, &app, &error));
    quorate_app_config_free(config);
    CHECK(quorate_app_id(app) != 0 && strcmp(quorate_app_address(app, NULL), address) == 0);
    return app;
}

int main(void)
{
    char directory[512], first[600], second[600], addresses[2][64];
    snprintf(directory, sizeof directory, "%s/app-%p", getenv("QUORATE_TEST_DIR"), (void *)&directory);
    snprintf(first, sizeof first, "%s/1", directory);
    snprintf(second, sizeof second, "%s/2", directory);
    const char *host = strstr(url(), "//") + 2;
    for (int i = 0; i < 2; i++)
        snprintf(addresses[i], sizeof addresses[i], "%.*s:%d", (int)(strchr(host, ':') - host), host, 9400 + i);

    /* A database that was alone becomes the first of a cluster. */
    one_line(first);
    forked(first);
    quorate_app *one = start(first, addresses[0], "", false);
    OK(quorate_app_ready(one, 20000, NULL, &error));
    CHECK(strcmp(quorate_app_local_address(one, NULL), quorate_app_bind_address(one, NULL)) == 0);
    EXPECT(CONFIG, quorate_app_leave(one, DEFAULT, &error));

    quorate_app *two = start(second, addresses[1], addresses[0], true);
    size_t len = 0;
    CHECK(quorate_app_local_address(two, &len)[0] == '@' && len > 1);
    OK(quorate_app_ready(two, 20000, NULL, &error));
    CHECK(dials > 0);
    quorate_config *config = NULL;
    quorate_pool *pool = NULL;
    EXPECT(CONFIG, quorate_app_client(two, TEXT("a/b"), &config, &error));
    OK(quorate_app_client(two, TEXT("main"), &config, &error));
    OK(quorate_pool_open_config(config, &pool, &error));
    CHECK(count(pool) == 4);
    quorate_cluster *cluster = NULL;
    quorate_nodes *nodes = NULL;
    OK(quorate_cluster_new(config, &cluster, &error));
    OK(quorate_cluster_nodes(cluster, DEFAULT, &nodes, &error));
    CHECK(quorate_nodes_len(nodes) == 2);
    quorate_nodes_free(nodes);
    while (__atomic_load_n(&told, __ATOMIC_SEQ_CST) == 0) usleep(1000);

    OK(quorate_app_handover(two, DEFAULT, &error));
    OK(quorate_app_leave(two, DEFAULT, &error));
    OK(quorate_cluster_nodes(cluster, DEFAULT, &nodes, &error));
    CHECK(quorate_nodes_len(nodes) == 1);
    quorate_nodes_free(nodes);
    OK(quorate_app_close(two, &error));
    OK(quorate_app_close(two, &error));
    EXPECT(CLOSED, quorate_app_ready(two, 1000, NULL, &error));
    EXPECT(CLOSED, quorate_app_handover(two, DEFAULT, &error));
    quorate_app_free(two);
    quorate_pool_free(pool);
    quorate_cluster_free(cluster);
    quorate_config_free(config);
    quorate_app_free(one);
    CHECK(destroyed == 3);

    /* Moves the directory to another address by force. */
    uint64_t term = 0, index = 0;
    OK(quorate_node_last_entry(TEXT(first), &term, &index, &error));
    CHECK(term > 0 && index > 0);
    OK(quorate_nodes_new(&nodes, &error));
    EXPECT(CONFIG, quorate_node_reconfigure(TEXT(first), nodes, &error));
    OK(quorate_nodes_add(nodes, 0x2dc171858c3155be, TEXT(addresses[1]), 0, &error));
    OK(quorate_node_reconfigure(TEXT(first), nodes, &error));
    EXPECT(NODE, quorate_node_reconfigure(TEXT("/no/such/directory"), nodes, &error));
    quorate_nodes_free(nodes);
    one = start(first, addresses[1], "", false);
    OK(quorate_app_client(one, TEXT("main"), &config, &error));
    OK(quorate_pool_open_config(config, &pool, &error));
    quorate_config_free(config);
    CHECK(count(pool) == 4);
    quorate_pool_free(pool);
    quorate_app_free(one);
    return 0;
}
