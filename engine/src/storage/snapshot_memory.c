/* Keeps a node that loads or receives a snapshot from having its data in memory twice.
 *
 * Raft needs the snapshot at one address. Its memory is given back while the pages are copied out of it. A node that still has its old
 * pages moves the snapshot to a file without a name as it arrives, and maps that in its place. Without room on the disk, it stays in
 * memory. */
#include "common.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "src/raft/uv.h"

/* The bytes that are moved at a time, and the size of the smallest snapshot for which that is done. */
#define STEP (4 << 20)
#define LARGE (32 << 20)

/* One node of a process has it at a time. */
static struct {
	atomic_bool is_taken;
	_Atomic(char *) base;
	size_t size, moved;
	int file;
} spool;

bool quorate_will_spool(const struct raft_io *io, size_t size)
{
	const struct uv *files = io->impl;
	struct statvfs disk;
	/* The file of the snapshot needs room too. */
	return size >= LARGE && io->raft != NULL && io->raft->last_applied > 1 && statvfs(files->dir, &disk) == 0 &&
	       (uint64_t)disk.f_bavail * disk.f_frsize / 3 >= size && !spool.is_taken;
}

void *quorate_allocate_payload(const struct raft_io *io, const char *directory, bool is_snapshot, size_t size)
{
	/* Only a stand-in: see disk/incoming.c. */
	if (is_snapshot && io->raft != NULL && quorate_is_on_disk(io->raft->patches)) {
		return raft_malloc(1);
	}
	if (!is_snapshot || !quorate_will_spool(io, size) || atomic_exchange(&spool.is_taken, true)) {
		return raft_malloc(size);
	}
	void *base = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	if (base == MAP_FAILED) {
		spool.is_taken = false;
		return NULL;
	}
	spool.size = size;
	spool.moved = 0;
	spool.file = open(directory, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
	return spool.base = base;
}

static void close_file(void)
{
	if (spool.file >= 0) {
		close(spool.file);
	}
	spool.file = -1;
}

bool quorate_note_received(void *payload, size_t size)
{
	while (payload == spool.base && spool.file >= 0 && size - spool.moved >= STEP) {
		char *part = spool.base + spool.moved;
		if (write(spool.file, part, STEP) != STEP) {
			close_file();
		} else if (mmap(part, STEP, PROT_READ, MAP_PRIVATE | MAP_FIXED, spool.file, (off_t)spool.moved) == MAP_FAILED) {
			return false;
		} else {
			spool.moved += STEP;
		}
	}
	return true;
}

void quorate_note_stored(void *payload, size_t size)
{
	if (payload == spool.base) {
		quorate_discard(payload, size < spool.moved ? size : spool.moved);
	}
}

void quorate_free_payload(void *memory)
{
	if (memory == NULL || memory != spool.base) {
		return quorate_free(memory);
	}
	spool.base = NULL;
	munmap(memory, spool.size);
	close_file();
	spool.is_taken = false;
}
