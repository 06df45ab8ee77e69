// The callbacks through which the library reports statements to Go.

#include "hook.h"
#include "_cgo_export.h"

static void forget(void *user_data)
{
    quorateGoForget((uintptr_t)user_data);
}

// Go keeps the handle, and the context that belongs to it, until the statement has ended.
static void *begin(void *user_data)
{
    (void)user_data;
    return (void *)qg_current;
}

static void end(void *user_data, const quorate_report *report)
{
    quorateGoReport((uintptr_t)user_data, (quorate_report *)report);
}

quorate_status qg_config_set_statement_hook(const quorate_config *config, uintptr_t handle, quorate_error **error)
{
    return quorate_config_set_statement_hook(config, begin, end, (void *)handle, forget, error);
}
