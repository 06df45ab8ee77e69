/* Reads pages that lie side by side in a file, and verifies them. The node and local readers both do it here. */
#include "disk/runs.h"
#include "readers/shared.h"

#include <endian.h>
#include <errno.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>
#include <xxhash.h>

/* RWF_NOWAIT of Linux 4.14. */
#define ONLY_CACHED 8

/* A file system that cannot tell what is cached is read all the same. */
static ssize_t read_parts(int descriptor, const struct iovec *parts, int count, uint64_t offset, bool may_wait)
{
	ssize_t size = may_wait ? -1 : syscall(SYS_preadv2, descriptor, parts, count, offset, 0, ONLY_CACHED);
	return size < 0 && (may_wait || errno == EOPNOTSUPP || errno == ENOSYS) ? preadv(descriptor, parts, count, (off_t)offset) : size;
}

int quorate_read_run(int descriptor, uint64_t offset, size_t count, const uint32_t *sums, bool may_wait, char *bytes)
{
	/* In a snapshot, a page is followed by its checksum and by the size of the next block, or the end mark. */
	uint32_t between[MOST_IN_RUN][2];
	struct iovec all[2 * MOST_IN_RUN], *parts = all;
	int left = 0;
	for (size_t i = 0; i < count; i++) {
		all[left++] = (struct iovec){ bytes + i * SLOT_SIZE, SLOT_SIZE };
		if (sums == NULL) {
			all[left++] = (struct iovec){ between[i], sizeof between[i] };
		}
	}
	while (left > 0) {
		ssize_t size = read_parts(descriptor, parts, left, offset, may_wait);
		if (size == 0 || (size < 0 && errno != EINTR)) {
			return size == 0 ? EBADMSG : errno;
		}
		offset += size < 0 ? 0 : (uint64_t)size;
		for (; size > 0 && left > 0 && (size_t)size >= parts->iov_len; parts++, left--) {
			size -= (ssize_t)parts->iov_len;
		}
		if (size > 0 && left > 0) {
			*parts = (struct iovec){ (char *)parts->iov_base + size, parts->iov_len - (size_t)size };
		}
	}
	for (size_t i = 0; i < count; i++) {
		if (XXH32(bytes + i * SLOT_SIZE, SLOT_SIZE, 0) != (sums == NULL ? le32toh(between[i][0]) : sums[i])) {
			return EBADMSG;
		}
	}
	return 0;
}

const char *quorate_fault_of_file(int code)
{
	return code == EBADMSG ? "it is cut short or has a wrong checksum" : strerror(code);
}
