/* Gives files without a name only such room and such descriptors as the log does not need. */
#include "requests/nameless.h"
#include "chores.h"
#include "node.h"
#include "requests/requests.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "src/raft/uv.h"

/* The disk keeps room for the log, and for snapshots of the database. */
#define ROOM_FOR_LOG (256 * MIB)
#define SNAPSHOTS 2
/* A small cgroup cannot take dirty pages back in time. So a file has no more of them than twice this fraction of the memory. */
#define DIRTY_FRACTION 32

/* The bytes of all files of the process. They leave as many free. */
static _Atomic uint64_t on_disk;

/* Returns a descriptor, or -1 and errno. Not each file system has O_TMPFILE (open(2)). */
static int create(const char *directory)
{
	int file = open(directory, O_TMPFILE | O_EXCL | O_RDWR | O_CLOEXEC, 0600);
	if (file < 0 && errno == EOPNOTSUPP) {
		char path[UV__PATH_SZ];
		snprintf(path, sizeof path, "%s/quorate-temporary-XXXXXX", directory);
		/* If this fails, the file only stays when it is closed. */
		if ((file = mkostemp(path, O_CLOEXEC)) >= 0) {
			unlink(path);
		}
	}
	return file;
}

/* `spare` bytes have to stay free. */
static int find_room(struct patches *patches, struct nameless *file, uint64_t bytes, uint64_t spare)
{
	if (!file->is_open) {
		const struct uv *files = patches->node->raft_io.impl;
		if ((file->descriptor = create(files->dir)) < 0) {
			return errno;
		}
		if (quorate_is_reserved(file->descriptor)) {
			close(file->descriptor);
			return EMFILE;
		}
		file->is_open = true;
	}
	struct statfs disk;
	if (fstatfs(file->descriptor, &disk) != 0) {
		return errno;
	}
	if (disk.f_type == TMPFS_MAGIC && !quorate_has_room(BULK, (int64_t)bytes)) {
		return ENOMEM;
	}
	/* A file system that tells nothing has room. */
	return disk.f_blocks != 0 && (uint64_t)disk.f_bavail * (uint64_t)disk.f_frsize < 2 * bytes + spare ? ENOSPC : 0;
}

static int grow(struct patches *patches, struct nameless *file, uint64_t bytes, uint64_t spare)
{
	if ((file->error = find_room(patches, file, bytes, spare)) == 0) {
		file->size += bytes;
		on_disk += bytes;
	}
	return file->error;
}

int quorate_nameless_grow_for_commit(struct patches *patches, struct nameless *file, uint64_t bytes)
{
	if (grow(patches, file, bytes, file->size + ROOM_FOR_SEGMENTS) == ENOSPC && !file->has_made_room) {
		file->has_made_room = true;
		quorate_await_room(patches);
		grow(patches, file, bytes, file->size + ROOM_FOR_SEGMENTS);
	}
	return file->error;
}

int quorate_nameless_grow_for_readers(struct patches *patches, struct nameless *file, uint64_t bytes)
{
	return grow(patches, file, bytes, on_disk + ROOM_FOR_LOG);
}

int quorate_nameless_grow(struct client *client, struct nameless *file, uint64_t bytes)
{
	/* What a writer sorts or copies is likely to be committed. */
	if (client->is_on_disk && client->has_lock && !quorate_is_on_loop(client)) {
		return quorate_nameless_grow_for_commit(client->patches, file, bytes);
	}
	uint64_t snapshots = (client->is_on_disk ? 1 : SNAPSHOTS) * (uint64_t)client->memory.database_size;
	return grow(client->patches, file, bytes, on_disk + ROOM_FOR_LOG + snapshots);
}

int quorate_nameless_transfer(struct nameless *file, bool writes, char *bytes, size_t size, uint64_t offset)
{
	for (size_t done = 0; done < size;) {
		off_t at = (off_t)(offset + done);
		ssize_t count = writes ? pwrite(file->descriptor, bytes + done, size - done, at)
				       : pread(file->descriptor, bytes + done, size - done, at);
		if (count > 0) {
			done += (size_t)count;
		} else if (count == 0 && !writes) {
			memset(bytes + done, 0, size - done);
			break;
		} else if (count == 0 || errno != EINTR) {
			return count == 0 ? EIO : errno;
		}
	}
	uint64_t before = file->dirty;
	file->dirty += writes ? size : 0;
	if (file->dirty / MIB == before / MIB || file->dirty < quorate_memory_size() / DIRTY_FRACTION) {
		return 0;
	}
	file->dirty = 0;
	return sync_file_range(file->descriptor, 0, 0, SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE) == 0 || errno == ENOSYS ? 0
																    : errno;
}

void quorate_nameless_close(struct nameless *file)
{
	on_disk -= file->size;
	quorate_close_slowly(file->is_open ? file->descriptor : -1);
	*file = (struct nameless){ 0 };
}
