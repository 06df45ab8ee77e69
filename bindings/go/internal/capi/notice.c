// The callback through which the library passes notices to Go.

#include "entry.h"

static void tell_notice(void *user_data, int32_t level, const quorate_error *notice)
{
    qg_call_go(QG_NOTICE, user_data, notice, 0, level);
}

quorate_status qg_config_set_notice(const quorate_config *config, uintptr_t handle, quorate_error **error)
{
    return quorate_config_set_notice(config, tell_notice, (void *)handle, qg_forget, error);
}

quorate_status qg_connection_set_notice(const quorate_connection *connection, uintptr_t handle, quorate_error **error)
{
    return quorate_connection_set_notice(connection, tell_notice, (void *)handle, qg_forget, error);
}
