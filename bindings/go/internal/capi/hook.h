// Functions for the statement hook, which finds the context of a statement by the cancel handle of its call.

#ifndef QUORATE_GO_HOOK_H
#define QUORATE_GO_HOOK_H

#include "shim.h"

QG_WITHIN(transaction_commit,
          (const quorate_transaction *transaction, int64_t timeout_ms, const quorate_cancel *cancel, quorate_error **error),
          (transaction, timeout_ms, cancel, error))
QG_WITHIN(transaction_rollback,
          (const quorate_transaction *transaction, int64_t timeout_ms, const quorate_cancel *cancel, quorate_error **error),
          (transaction, timeout_ms, cancel, error))
QG_WITHIN(pool_report_unsent,
          (const quorate_pool *pool, const char *sql, size_t sql_len, int32_t kind, uint64_t waited_ns,
           const quorate_cancel *cancel),
          (pool, sql, sql_len, kind, waited_ns, NULL))
// These two roll back an open transaction.
QG_WITHIN(connection_close, (const quorate_connection *connection, const quorate_cancel *cancel, quorate_error **error),
          (connection, error))
QG_WITHIN(connection_discard, (const quorate_connection *connection, const quorate_cancel *cancel, quorate_error **error),
          (connection, error))

quorate_status qg_config_set_statement_hook(const quorate_config *config, uintptr_t handle, quorate_error **error);

#endif
