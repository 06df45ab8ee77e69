/* The statement hook. Each statement has a token as its context, so that their count shows one report for each. */
#ifndef RANDOM_HOOK_H
#define RANDOM_HOOK_H

#include "watch.h"

static _Thread_local uint64_t last_wait_ns;

static void *begin_statement(void *token)
{
    CHECK(token);
    return new_token();
}

static void end_statement(void *token, const quorate_report *report)
{
    CHECK(token && report->context && report->size == sizeof *report && report->wait_ns <= report->duration_ns);
    CHECK(!report->error || report->rows_changed == -1);
    const quorate_trace_span *span = quorate_report_span(report);
    CHECK(span->size == sizeof *span && span->name.length > 0 && (span->error.length > 0) == (report->error != NULL));
    for (size_t i = 0; i < span->attributes_len; i++) CHECK(memchr(span->attributes[i].name, '.', span->attributes[i].name_length));
    CHECK(span->events_len <= report->retries);
    last_wait_ns = report->wait_ns;
    destroy_token(report->context);
}

static void set_hook(quorate_config *config)
{
    OK(quorate_config_set(config, TEXT("report_values"), TEXT("on"), &error));
    OK(quorate_config_set_statement_hook(config, begin_statement, end_statement, new_token(), destroy_token, &error));
}

/* Tells a pool that has the hook of waits outside of the library. */
static void wait_outside(const quorate_pool *pool)
{
    quorate_cancel *cancel = NULL;
    OK(quorate_pool_report_unsent(pool, TEXT("SELECT 1"), QUORATE_STATUS_POOL_TIMEOUT, 7, &error));
    CHECK(last_wait_ns == 7);
    EXPECT(MISUSE, quorate_pool_report_unsent(pool, TEXT("SELECT 1"), QUORATE_STATUS_OK, 7, &error));
    OK(quorate_cancel_new(&cancel, &error));
    OK(quorate_cancel_set_waited(cancel, 60000000000, &error));
    for (int call = 0; call < 2; call++) {
        OK(quorate_pool_exec(pool, TEXT("SELECT 1"), NULL, 0, QUORATE_TIMEOUT_DEFAULT, cancel, NULL, &error));
        CHECK((last_wait_ns >= 60000000000) == (call == 0));
    }
    quorate_cancel_free(cancel);
}

#endif
