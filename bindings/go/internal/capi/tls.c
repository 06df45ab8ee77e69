// The callback through which the library has Go verify the certificates of a server.

#include "shim.h"
#include "_cgo_export.h"

static void forget(void *user_data)
{
    quorateGoForget((uintptr_t)user_data);
}

static int32_t verify(void *user_data, const char *name, size_t name_len, const quorate_bytes *chain, size_t count)
{
    (void)name, (void)name_len;
    return quorateGoVerify((uintptr_t)user_data, (quorate_bytes *)chain, count);
}

quorate_status qg_config_set_tls_verifier(const quorate_config *config, uintptr_t handle, quorate_error **error)
{
    return quorate_config_set_tls_verifier(config, verify, (void *)handle, forget, error);
}
