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

static int find_room(struct client *client, struct nameless *file, uint64_t bytes)
{
	if (!file->is_open) {
		const struct uv *files = client->patches->node->raft_io.impl;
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
	uint64_t needed =
		on_disk + 2 * bytes + ROOM_FOR_LOG + (client->is_on_disk ? 1 : SNAPSHOTS) * (uint64_t)client->memory.database_size;
	return (uint64_t)disk.f_bavail * (uint64_t)disk.f_frsize < needed ? ENOSPC : 0;
}

int quorate_nameless_grow(struct client *client, struct nameless *file, uint64_t bytes)
{
	if ((file->error = find_room(client, file, bytes)) == 0) {
		file->size += bytes;
		on_disk += bytes;
	}
	return file->error;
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
	return 0;
}

void quorate_nameless_close(struct nameless *file)
{
	on_disk -= file->size;
	quorate_close_slowly(file->is_open ? file->descriptor : -1);
	*file = (struct nameless){ 0 };
}
