// The callbacks through which the library reports statements to Go.

#include "hook.h"
#include "entry.h"

// Go keeps the handle, and the context that belongs to it, until the statement has ended.
static void *begin(void *user_data)
{
    (void)user_data;
    return (void *)qg_current;
}

static void end(void *user_data, const quorate_report *report)
{
    qg_call_go(QG_REPORT, user_data, report, 0, 0);
}

quorate_status qg_config_set_statement_hook(const quorate_config *config, uintptr_t handle, quorate_error **error)
{
    return quorate_config_set_statement_hook(config, begin, end, (void *)handle, qg_forget, error);
}
