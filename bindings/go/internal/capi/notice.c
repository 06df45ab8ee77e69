// The callback through which the library passes notices to Go.

#include "shim.h"
#include "_cgo_export.h"

static void forget(void *user_data)
{
    quorateGoForget((uintptr_t)user_data);
}

static void tell_notice(void *user_data, int32_t level, const quorate_error *notice)
{
    quorateGoNotice((uintptr_t)user_data, level, (quorate_error *)notice);
}

quorate_status qg_config_set_notice(const quorate_config *config, uintptr_t handle, quorate_error **error)
{
    return quorate_config_set_notice(config, tell_notice, (void *)handle, forget, error);
}

quorate_status qg_connection_set_notice(const quorate_connection *connection, uintptr_t handle, quorate_error **error)
{
    return quorate_connection_set_notice(connection, tell_notice, (void *)handle, forget, error);
}
