/* If a peer is gone while a statement is sent, there is an error but no SIGPIPE,
 * whose disposition is the default. */
#include "test.h"
#include <errno.h>
#include <netdb.h>
#include <pthread.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

/* Duplicates of all sockets that were dialled, since the pool's thread dials as well. */
static int dialled[256];
static int count;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static int32_t dial(void *user_data, const char *address, size_t len, int64_t timeout_ms)
{
    char host[64];
    struct addrinfo *to = NULL, hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICHOST | AI_NUMERICSERV};
    (void)user_data, (void)timeout_ms;
    CHECK(len < sizeof host);
    memcpy(host, address, len);
    host[len] = 0;
    char *port = strrchr(host, ':');
    *port++ = 0;
    if (getaddrinfo(host, port, &hints, &to) != 0) return -EHOSTUNREACH;
    int fd = socket(to->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    int failure = connect(fd, to->ai_addr, to->ai_addrlen) == 0 ? 0 : errno;
    freeaddrinfo(to);
    if (failure) {
        close(fd);
        return -failure;
    }
    CHECK(pthread_mutex_lock(&lock) == 0 && count < 256);
    dialled[count++] = dup(fd);
    CHECK(pthread_mutex_unlock(&lock) == 0);
    return fd;
}

/* Makes every later write raise SIGPIPE. */
static void shut(void)
{
    CHECK(pthread_mutex_lock(&lock) == 0);
    for (int i = 0; i < count; i++) shutdown(dialled[i], SHUT_RDWR);
    CHECK(pthread_mutex_unlock(&lock) == 0);
}

int main(void)
{
    quorate_config *config = NULL;
    int status = 0;
    quorate_pool *pool = NULL;
    quorate_connection *connection = NULL;
    CHECK(signal(SIGPIPE, SIG_DFL) != SIG_ERR);
    OK(quorate_config_new(TEXT(url()), &config, &error));
    OK(quorate_config_set_dial(config, dial, NULL, NULL, &error));
    OK(quorate_pool_open_config(config, &pool, &error));
    quorate_config_free(config);
    for (int i = 0; i < 4; i++) {
        quorate_transaction *transaction = NULL;
        OK(quorate_pool_acquire(pool, DEFAULT, &connection, &error));
        if (i % 2) {
            OK(quorate_connection_begin(connection, 0, DEFAULT, &transaction, &error));
            OK(quorate_connection_exec(connection, TEXT("SELECT 1"), NULL, 0, DEFAULT, NULL, &error));
        }
        shut();
        pid_t child = fork();
        if (child == 0) {
            /* The first write only reports the reset, if an answer for the pool's thread has met the shut socket. */
            _exit(write(dialled[0], "x", 1) == 1 || write(dialled[0], "x", 1) == 1);
        }
        CHECK(waitpid(child, &status, 0) == child && WIFSIGNALED(status) && WTERMSIG(status) == SIGPIPE);
        /* A statement that was not sent is retried on a new socket, except in a
         * transaction, which is lost with the old one. */
        quorate_status got = quorate_connection_exec(connection, TEXT("SELECT 1"), NULL, 0, DEFAULT, NULL, &error);
        expect_at(__FILE__, __LINE__, i % 2 ? QUORATE_STATUS_DISCONNECTED : QUORATE_STATUS_OK, got);
        quorate_transaction_free(transaction);
        quorate_connection_free(connection);
    }
    /* A pool drops idle connections of this kind, and continues. */
    OK(quorate_pool_ping(pool, DEFAULT, &error));
    shut();
    OK(quorate_pool_ping(pool, DEFAULT, &error));
    quorate_pool_free(pool);
    for (int i = 0; i < count; i++) close(dialled[i]);
    return 0;
}
