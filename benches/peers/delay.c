/* A relay that gives connections a longer round trip, by holding back replies and requests for so many milliseconds.
 *
 *     delay HOST PORT SERVER_PORT REPLIES REQUESTS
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

/* One direction of a connection. */
struct way {
    int from, to;
    int64_t delay_ns;
    struct held *first, *last;
};

enum { REQUESTS, REPLIES, WAYS };

static struct way pairs[MOST_PAIRS][WAYS];
static int count;
static int64_t delays_ns[WAYS];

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

static void accept_client(int listener, const struct sockaddr_in *address)
{
    int client = accept(listener, NULL, NULL), server = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    demand(count < MOST_PAIRS && client >= 0 && server >= 0, "a new connection");
    if (connect(server, (const struct sockaddr *)address, sizeof *address) != 0) {
        /* A node may look for another one that has not started yet. */
        close(client), close(server);
        return;
    }
    setsockopt(client, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    setsockopt(server, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    pairs[count][REQUESTS] = (struct way){client, server, delays_ns[REQUESTS], NULL, NULL};
    pairs[count++][REPLIES] = (struct way){server, client, delays_ns[REPLIES], NULL, NULL};
}

/* Returns 0 once the connection has ended. */
static int relay(struct way *way, int has_bytes)
{
    static char bytes[CHUNK];
    if (has_bytes) {
        ssize_t size = read(way->from, bytes, CHUNK);
        if (size <= 0) return 0;
        struct held *held = malloc(sizeof *held + (size_t)size);
        demand(held != NULL, "malloc");
        *held = (struct held){NULL, now() + way->delay_ns, (size_t)size};
        memcpy(held->bytes, bytes, held->size);
        *(way->first ? &way->last->next : &way->first) = held;
        way->last = held;
    }
    if (!way->first || way->first->due > now()) return 1;
    size_t size = 0;
    int64_t until = now() + EARLY_NS;
    for (struct held *held; (held = way->first) && held->due <= until && size + held->size <= CHUNK; free(held)) {
        memcpy(bytes + size, held->bytes, held->size);
        size += held->size;
        way->first = held->next;
    }
    return send(way->to, bytes, size, MSG_NOSIGNAL) == (ssize_t)size;
}

static void end(struct way *pair)
{
    for (struct way *way = pair; way < pair + WAYS; way++) {
        close(way->from);
        for (struct held *held; (held = way->first); free(held)) way->first = held->next;
    }
    memmove(pair, pairs[--count], sizeof *pairs);
}

int main(int argc, char **argv)
{
    struct sockaddr_in own = {.sin_family = AF_INET}, server;
    demand(argc == 6 && inet_pton(AF_INET, argv[1], &own.sin_addr) == 1, "usage: delay HOST PORT SERVER_PORT REPLIES REQUESTS");
    delays_ns[REPLIES] = (int64_t)atoi(argv[4]) * MILLISECOND_NS;
    delays_ns[REQUESTS] = (int64_t)atoi(argv[5]) * MILLISECOND_NS;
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
        for (int i = 0; i < WAYS * count; i++) {
            const struct way *way = &pairs[i / WAYS][i % WAYS];
            polled[2 + i] = (struct pollfd){way->from, POLLIN, 0};
            if (way->first && way->first->due - begun < wait) wait = way->first->due - begun;
        }
        ppoll(polled, (nfds_t)(2 + 2 * count), &(struct timespec){0, wait > 0 ? wait : 0}, NULL);
        if (polled[0].revents) return 0;
        for (int i = count - 1; i >= 0; i--) {
            const struct pollfd *own = &polled[2 + WAYS * i];
            if (!relay(&pairs[i][REQUESTS], own[REQUESTS].revents) || !relay(&pairs[i][REPLIES], own[REPLIES].revents)) end(pairs[i]);
        }
        if (polled[1].revents) accept_client(listener, &server);
    }
}
