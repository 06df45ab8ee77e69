// The functions for COPY that cgo cannot call as they are.

#include "shim.h"

QG_WITHIN(connection_copy,
          (const quorate_connection *connection, const char *sql, size_t sql_len, int32_t direction, int64_t timeout_ms,
           const quorate_cancel *cancel, quorate_error **error),
          (connection, sql, sql_len, direction, timeout_ms, cancel, NULL, NULL, NULL, error))
QG_WITHIN(connection_copy_rows,
          (const quorate_connection *connection, const char *target, size_t target_len, int64_t timeout_ms,
           const quorate_cancel *cancel, size_t *columns, quorate_error **error),
          (connection, target, target_len, timeout_ms, cancel, columns, error))
// With the option exactly_once, it may dial to settle the commit.
QG_WITHIN(connection_copy_finish,
          (const quorate_connection *connection, int64_t timeout_ms, const quorate_cancel *cancel, uint64_t *rows,
           quorate_error **error),
          (connection, timeout_ms, cancel, rows, error))

// Writes rows whose values are in Go's memory, with offsets into `bytes` in place of pointers.
static inline quorate_status qg_copy_write_rows(const quorate_connection *connection, const char *packed, size_t len,
                                                const char *bytes, size_t rows, int64_t timeout_ms,
                                                const quorate_cancel *cancel, quorate_error **error)
{
    quorate_value *values = (quorate_value *)malloc((len + 1) * sizeof *values);
    if (values == NULL) return QUORATE_STATUS_INTERNAL;
    memcpy(values, packed, len * sizeof *values);
    for (size_t i = 0; i < len; i++) {
        if (qg_has_bytes(values[i].kind)) values[i].data.bytes.pointer = bytes + (size_t)values[i].data.bytes.pointer;
    }
    quorate_status status = quorate_connection_copy_write_rows(connection, values, len, rows, timeout_ms, cancel, error);
    free(values);
    return status;
}
