// Callbacks through which the library calls Go functions.

#include "entry.h"

_Thread_local const quorate_cancel *qg_current;

static void close_socket(void *user_data)
{
    qg_call_go(QG_CLOSE_SOCKET, user_data, NULL, 0, 0);
}

static void log_message(void *user_data, int32_t level, const char *message, size_t message_len)
{
    qg_call_go(QG_LOG, user_data, message, message_len, level);
}

static size_t balance(void *user_data, const quorate_candidate *candidates, size_t candidates_len)
{
    return (size_t)qg_call_go(QG_BALANCE, user_data, candidates, candidates_len, 0);
}

static int32_t dial(void *user_data, const char *address, size_t address_len, int64_t timeout_ms)
{
    return (int32_t)qg_call_go(QG_DIAL, user_data, address, address_len, timeout_ms);
}

static int32_t credentials(void *user_data, const quorate_credentials *buffers)
{
    return (int32_t)qg_call_go(QG_CREDENTIALS, user_data, buffers, 0, 0);
}

static int32_t store_get(void *user_data, quorate_nodes *nodes)
{
    return (int32_t)qg_call_go(QG_STORE_GET, user_data, nodes, 0, 0);
}

static int32_t store_set(void *user_data, const quorate_nodes *nodes)
{
    return (int32_t)qg_call_go(QG_STORE_SET, user_data, nodes, 0, 0);
}

static void tell_roles(void *user_data, uint64_t leader_id, const quorate_nodes *nodes)
{
    qg_call_go(QG_ROLES, user_data, nodes, 0, (int64_t)leader_id);
}

quorate_status qg_connection_set_socket(const quorate_connection *connection, uintptr_t handle)
{
    return quorate_connection_set_socket_data(connection, (void *)handle, close_socket, NULL);
}

quorate_status qg_config_set_log(const quorate_config *config, uintptr_t handle, quorate_error **error)
{
    return quorate_config_set_log(config, log_message, (void *)handle, qg_forget, error);
}

quorate_status qg_config_set_balance(const quorate_config *config, uintptr_t handle, quorate_error **error)
{
    return quorate_config_set_balance(config, balance, (void *)handle, qg_forget, error);
}

quorate_status qg_config_set_dial(const quorate_config *config, uintptr_t handle, quorate_error **error)
{
    return quorate_config_set_dial(config, dial, (void *)handle, qg_forget, error);
}

quorate_status qg_config_set_credentials(const quorate_config *config, uintptr_t handle, quorate_error **error)
{
    return quorate_config_set_credentials(config, credentials, (void *)handle, qg_forget, error);
}

quorate_status qg_store_new(uintptr_t handle, quorate_store **store, quorate_error **error)
{
    return quorate_store_new_callbacks(store_get, store_set, (void *)handle, qg_forget, store, error);
}

quorate_status qg_node_config_set_dial(const quorate_node_config *config, uintptr_t handle, quorate_error **error)
{
    return quorate_node_config_set_dial(config, dial, (void *)handle, qg_forget, error);
}

quorate_status qg_app_config_set_dial(const quorate_app_config *config, uintptr_t handle, quorate_error **error)
{
    return quorate_app_config_set_dial(config, dial, (void *)handle, qg_forget, error);
}

quorate_status qg_app_config_set_roles(const quorate_app_config *config, uintptr_t handle, quorate_error **error)
{
    return quorate_app_config_set_roles(config, tell_roles, (void *)handle, qg_forget, error);
}

quorate_status qg_app_config_set_log(const quorate_app_config *config, uintptr_t handle, quorate_error **error)
{
    return quorate_app_config_set_log(config, log_message, (void *)handle, qg_forget, error);
}
