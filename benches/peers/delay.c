/* A relay that gives connections a longer round trip, by holding back what the server sends.
 *
 *     delay HOST PORT SERVER_PORT MILLISECONDS
 *
 * It prints a line once it listens, and ends with its standard input. The kernel's netem is not everywhere. */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

enum { MOST_PAIRS = 128, MILLISECOND_NS = 1000000, SECOND_NS = 1000000000, CHUNK = 65536 };
/* What is due this soon is sent with what is due now. */
enum { EARLY_NS = 50000 };

struct held {
    struct held *next;
    int64_t due;
    size_t size;
    char bytes[];
};

static struct pair {
    int client, server;
    struct held *first, *last;
} pairs[MOST_PAIRS];
static int count;
static int64_t delay_ns;

static int64_t now(void)
{
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return (int64_t)time.tv_sec * SECOND_NS + time.tv_nsec;
}

static void demand(int holds, const char *what)
{
    if (!holds) perror(what), exit(1);
}

static void accept_client(int listener, const struct sockaddr_in *server)
{
    struct pair pair = {accept(listener, NULL, NULL), socket(AF_INET, SOCK_STREAM, 0), NULL, NULL};
    demand(count < MOST_PAIRS && pair.client >= 0 && pair.server >= 0, "a new connection");
    demand(connect(pair.server, (const struct sockaddr *)server, sizeof *server) == 0, "connect");
    int on = 1;
    setsockopt(pair.client, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    setsockopt(pair.server, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    pairs[count++] = pair;
}

/* Returns 0 once the connection has ended. */
static int relay(struct pair *pair, int has_request, int has_reply)
{
    static char bytes[CHUNK];
    if (has_request) {
        ssize_t size = read(pair->client, bytes, CHUNK);
        if (size <= 0 || send(pair->server, bytes, (size_t)size, MSG_NOSIGNAL) != size) return 0;
    }
    if (has_reply) {
        ssize_t size = read(pair->server, bytes, CHUNK);
        if (size <= 0) return 0;
        struct held *held = malloc(sizeof *held + (size_t)size);
        demand(held != NULL, "malloc");
        *held = (struct held){NULL, now() + delay_ns, (size_t)size};
        memcpy(held->bytes, bytes, held->size);
        *(pair->first ? &pair->last->next : &pair->first) = held;
        pair->last = held;
    }
    if (!pair->first || pair->first->due > now()) return 1;
    size_t size = 0;
    int64_t until = now() + EARLY_NS;
    for (struct held *held; (held = pair->first) && held->due <= until && size + held->size <= CHUNK; free(held)) {
        memcpy(bytes + size, held->bytes, held->size);
        size += held->size;
        pair->first = held->next;
    }
    return send(pair->client, bytes, size, MSG_NOSIGNAL) == (ssize_t)size;
}

static void end(struct pair *pair)
{
    close(pair->client), close(pair->server);
    for (struct held *held; (held = pair->first); free(held)) pair->first = held->next;
    *pair = pairs[--count];
}

int main(int argc, char **argv)
{
    struct sockaddr_in own = {.sin_family = AF_INET}, server;
    demand(argc == 5 && inet_pton(AF_INET, argv[1], &own.sin_addr) == 1, "usage: delay HOST PORT SERVER_PORT MILLISECONDS");
    delay_ns = (int64_t)atoi(argv[4]) * MILLISECOND_NS;
    server = own;
    own.sin_port = htons((uint16_t)atoi(argv[2])), server.sin_port = htons((uint16_t)atoi(argv[3]));
    int listener = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    demand(bind(listener, (struct sockaddr *)&own, sizeof own) == 0 && listen(listener, MOST_PAIRS) == 0, "listen");
    prctl(PR_SET_TIMERSLACK, 1UL);
    puts("listening"), fflush(stdout);
    for (;;) {
        struct pollfd polled[2 + 2 * MOST_PAIRS] = {{STDIN_FILENO, POLLIN, 0}, {listener, POLLIN, 0}};
        int64_t begun = now(), wait = SECOND_NS - 1;
        for (int i = 0; i < count; i++) {
            polled[2 + 2 * i] = (struct pollfd){pairs[i].client, POLLIN, 0};
            polled[3 + 2 * i] = (struct pollfd){pairs[i].server, POLLIN, 0};
            if (pairs[i].first && pairs[i].first->due - begun < wait) wait = pairs[i].first->due - begun;
        }
        ppoll(polled, (nfds_t)(2 + 2 * count), &(struct timespec){0, wait > 0 ? wait : 0}, NULL);
        if (polled[0].revents) return 0;
        for (int i = count - 1; i >= 0; i--) {
            if (!relay(&pairs[i], polled[2 + 2 * i].revents, polled[3 + 2 * i].revents)) end(&pairs[i]);
        }
        if (polled[1].revents) accept_client(listener, &server);
    }
}
