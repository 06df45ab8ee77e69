/* Random numbers, and the checks of each call: its time, its status, and whether its error fits. */
#ifndef RANDOM_WATCH_H
#define RANDOM_WATCH_H

#include "../../bindings/go/internal/capi/private.h"
#include "../test.h"
#include <pthread.h>
#include <stdatomic.h>
#include <time.h>
#include <unistd.h>

/* A set of statuses. */
typedef uint64_t statuses;
#define ONE(status) (UINT64_C(1) << ((status) < 64 ? (status) : (status) - 40))
#define S(name) ONE(QUORATE_STATUS_##name)

/* The statuses of a call whose connection is gone, and of a call that ran out of time. */
#define LOST (S(DISCONNECTED) | S(CONNECT) | S(NO_LEADER) | S(NOT_LEADER) | S(CLOSED) | S(BUSY))
#define LATE (S(TIMEOUT) | S(POOL_TIMEOUT) | S(NO_LEADER) | S(CONNECT) | S(BUSY))

/* The state of each thread. The seed and its number determine everything that it does. */
static _Thread_local struct {
    uint64_t seed, chance;
    int64_t step;
    int number;
    const char *call;
    /* The function of this program that makes the call. */
    const char *caller;
    double start;
    /* The time that the call may take, in seconds. */
    double limit;
    /* The statuses that are allowed besides success, and whether success is not allowed. */
    statuses may;
    bool must_fail;
    quorate_error *error;
    bool asks_for_error;
    /* The outcome of the last call's statement. */
    quorate_outcome outcome;
} my;

/* How many seconds longer than its timeout a call may take, on a machine that others use as well. */
static double grace = 3;

static double now(void)
{
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return (double)time.tv_sec + (double)time.tv_nsec / 1e9;
}

/* The last calls of a machine, which help to find the cause of a failure. */
enum { HISTORY = 64 };
static _Thread_local struct {
    int64_t step;
    const char *caller, *call;
    /* The connection that the call used. */
    const void *subject;
    quorate_status status;
} history[HISTORY];
static _Thread_local size_t history_len;
static _Thread_local const void *subject;

static void tell_history(void)
{
    for (size_t i = history_len < HISTORY ? 0 : history_len - HISTORY; i < history_len; i++) {
        fprintf(stderr, "  step %lld, connection %p: %s in %s: %d\n", (long long)history[i % HISTORY].step,
                history[i % HISTORY].subject, history[i % HISTORY].call, history[i % HISTORY].caller,
                (int)history[i % HISTORY].status);
    }
}

#define DEMAND(condition, ...)                                                                                                 \
    do {                                                                                                                       \
        if (!(condition)) {                                                                                                    \
            tell_history();                                                                                                    \
            fprintf(stderr, "seed %llu, machine %d, step %lld, %s in %s: ", (unsigned long long)my.seed, my.number,            \
                    (long long)my.step, my.call, my.caller);                                                                   \
            fprintf(stderr, __VA_ARGS__);                                                                                      \
            fprintf(stderr, "\n%s:%d: check failed: %s\n", __FILE__, __LINE__, #condition);                                          \
            _exit(1);                                                                                                          \
        }                                                                                                                      \
    } while (0)

/* splitmix64: https://prng.di.unimi.it/splitmix64.c */
static uint64_t chance(void)
{
    uint64_t word = my.chance += UINT64_C(0x9e3779b97f4a7c15);
    word = (word ^ word >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    word = (word ^ word >> 27) * UINT64_C(0x94d049bb133111eb);
    return word ^ word >> 31;
}

static size_t below(size_t end)
{
    return (size_t)(chance() % end);
}

static bool one_in(size_t number)
{
    return below(number) == 0;
}

static void begun(const char *function)
{
    my.call = function;
    my.start = now();
}

static void ended(void)
{
    double took = now() - my.start;
    DEMAND(took <= my.limit + grace, "it took %.3f s, and may take %.3f s", took, my.limit);
    my.limit = 0;
}

/* Allows the next call to return one of these statuses as well. Success is named after `must`, to allow it too. */
static void may(statuses also)
{
    my.may |= also;
}

/* Requires the next call to fail with one of these statuses. */
static void must(statuses failures)
{
    my.may |= failures;
    my.must_fail = true;
}

/* Returns the place for a call's error, or at times NULL. Its earlier content must not matter. */
static quorate_error **place(void)
{
    my.asks_for_error = !one_in(8);
    my.error = (quorate_error *)&my;
    return my.asks_for_error ? &my.error : NULL;
}

static void look_at_text(const char *text, size_t length, bool needed)
{
    DEMAND(!needed || (text && length > 0), "a text of the error is missing");
    DEMAND(text ? text[length] == 0 : length == 0, "a text of the error has a wrong end");
}

/* Reads every part of an error. */
static void look_at(const quorate_error *error, int depth)
{
    size_t length = 7;
    int32_t code = 7;
    begun("quorate_error_text");
    const char *text = quorate_error_text(error, &length);
    look_at_text(text, length, true);
    begun("quorate_error_message");
    text = quorate_error_message(error, &length);
    look_at_text(text, length, true);
    begun("quorate_error_detail");
    text = quorate_error_detail(error, &length);
    look_at_text(text, length, false);
    begun("quorate_error_code_message");
    text = quorate_error_code_message(error, &length);
    look_at_text(text, length, false);
    begun("quorate_error_hint");
    text = quorate_error_hint(error, &length);
    look_at_text(text, length, false);
    begun("quorate_error_token");
    text = quorate_error_token(error, &length);
    look_at_text(text, length, false);
    begun("quorate_error_node");
    text = quorate_error_node(error, &length);
    look_at_text(text, length, false);
    begun("quorate_error_sqlstate");
    text = quorate_error_sqlstate(error, &length);
    look_at_text(text, length, false);
    DEMAND(!text || length == 5, "the SQLSTATE is %s", text);
    begun("quorate_error_field");
    text = quorate_error_field(error, (int32_t)below(16), &length);
    look_at_text(text, length, false);
    begun("quorate_error_code");
    DEMAND(quorate_error_code(error, &code) || code == 0, "there is no code, and it is %d", code);
    begun("quorate_error_outcome");
    quorate_outcome outcome = quorate_error_outcome(error);
    DEMAND(outcome >= QUORATE_OUTCOME_NOT_SENT && outcome <= QUORATE_OUTCOME_UNKNOWN, "the outcome is %d", (int)outcome);
    begun("quorate_error_is_retryable");
    DEMAND(!quorate_error_is_retryable(error) || outcome != QUORATE_OUTCOME_UNKNOWN,
           "the outcome is unknown, and it is retryable");
    begun("quorate_error_causes");
    size_t causes = quorate_error_causes(error);
    for (size_t i = 0; i <= causes && depth < 4; i++) {
        begun("quorate_error_cause_node");
        text = quorate_error_cause_node(error, i, &length);
        look_at_text(text, length, i < causes);
        begun("quorate_error_cause");
        const quorate_error *cause = quorate_error_cause(error, i);
        DEMAND((cause != NULL) == (i < causes), "cause %zu of %zu", i, causes);
        if (cause) look_at(cause, depth + 1);
    }
}

static quorate_status check_result(quorate_status status)
{
    const char *call = my.call;
    ended();
    const char *text = my.asks_for_error && my.error ? quorate_error_text(my.error, NULL) : "";
    size_t last = history_len++ % HISTORY;
    history[last].step = my.step, history[last].caller = my.caller, history[last].call = call;
    history[last].subject = subject, history[last].status = status;
    subject = NULL;
    int32_t code = 0;
    if (my.asks_for_error && my.error) quorate_error_code(my.error, &code);
    DEMAND((my.may & ONE(status)) != 0 || (status == QUORATE_STATUS_OK && !my.must_fail),
           "status %d is not among %#llx: %s (code %d)", (int)status, (unsigned long long)my.may, text, (int)code);
    my.outcome = status == QUORATE_STATUS_OK ? QUORATE_OUTCOME_NOT_SENT : QUORATE_OUTCOME_UNKNOWN;
    if (my.asks_for_error) {
        DEMAND((status == QUORATE_STATUS_OK) == (my.error == NULL), "status %d, and the error is %p", (int)status,
               (void *)my.error);
        begun("quorate_error_status");
        DEMAND(quorate_error_status(my.error) == status, "status %d, and the error says otherwise", (int)status);
        if (my.error) {
            my.outcome = quorate_error_outcome(my.error);
            look_at(my.error, 0);
        }
        begun("quorate_error_free");
        quorate_error_free(my.error);
    }
    my.call = call;
    my.may = 0;
    my.must_fail = false;
    return status;
}

/* Calls a function that can fail. The last argument, the error, is left out here. The status must be success, or
 * one that `may` or `must` has named. */
#define TRY(function, ...) check_result((my.caller = __func__, begun(#function), function(__VA_ARGS__, place())))
#define WORKS(function, ...) (TRY(function, __VA_ARGS__) == QUORATE_STATUS_OK)

/* Calls a function that cannot fail. */
#define ASK(function, ...) (begun(#function), function(__VA_ARGS__))

/* Frees a handle, which may take a second, and clears it. */
#define FREE(function, handle)                                                                                                 \
    do {                                                                                                                       \
        begun(#function);                                                                                                      \
        function(handle);                                                                                                      \
        my.limit = 1;                                                                                                          \
        ended();                                                                                                               \
        (handle) = NULL;                                                                                                       \
    } while (0)

/* The number of data objects that exist for the caller's functions. Each is destroyed once, which
 * the sanitizers and this count show. */
static atomic_int tokens;

static void *new_token(void)
{
    tokens++;
    return calloc(1, sizeof(int));
}

static void destroy_token(void *token)
{
    if (!token) return;
    tokens--;
    free(token);
}

#endif
