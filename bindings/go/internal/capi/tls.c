// The callback through which the library has Go verify the certificates of a server.

#include "entry.h"

static int32_t verify(void *user_data, const char *name, size_t name_len, const quorate_bytes *chain, size_t count)
{
    (void)name, (void)name_len;
    return (int32_t)qg_call_go(QG_VERIFY, user_data, chain, count, 0);
}

quorate_status qg_config_set_tls_verifier(const quorate_config *config, uintptr_t handle, quorate_error **error)
{
    return quorate_config_set_tls_verifier(config, verify, (void *)handle, qg_forget, error);
}
