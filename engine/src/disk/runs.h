/* For any thread of any process. */
#ifndef QUORATE_RUNS_H
#define QUORATE_RUNS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define MOST_IN_RUN 64

/* `sums` is NULL for a snapshot, which has them itself. Returns 0 or a code of errno: EBADMSG for damage, and unless it `may_wait`, EAGAIN
 * for what the kernel has not cached. */
int quorate_read_run(int descriptor, uint64_t offset, size_t count, const uint32_t *sums, bool may_wait, char *bytes);
const char *quorate_fault_of_file(int code);

#endif
