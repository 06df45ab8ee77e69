/* The list of pages of a snapshot or a dump.
 *
 * VfsAcquireSnapshot allocates it for the size that the database has with its WAL, and fills it from the database without
 * the WAL. If the WAL has a VACUUM, that is the larger one, and the heap is overwritten. Here the list has room for both.
 * Nothing else changes, so this holds for every node, attached or not. */
#include "patches.h"

#include "src/vfs.h"

WRAPPED(VfsAcquireSnapshot);
WRAPPED(sqlite3_malloc64);

/* The least size of what dqlite allocates on this thread. */
static _Thread_local sqlite3_uint64 least_size;

void *__wrap_sqlite3_malloc64(sqlite3_uint64 size)
{
	return __real_sqlite3_malloc64(size < least_size ? least_size : size);
}

int __wrap_VfsAcquireSnapshot(sqlite3 *db, struct vfsSnapshot *snapshot)
{
	const sqlite3_uint64 least_page_size = 512;
	sqlite3_file *file;
	sqlite3_int64 size;
	int code = sqlite3_file_control(db, NULL, SQLITE_FCNTL_FILE_POINTER, &file);
	if (code != SQLITE_OK || (code = file->pMethods->xFileSize(file, &size)) != SQLITE_OK) {
		return code;
	}
	/* Only a checkpoint changes the size, and checkpoints run on this thread. */
	least_size = (sqlite3_uint64)size / least_page_size * sizeof *snapshot->pages;
	code = __real_VfsAcquireSnapshot(db, snapshot);
	least_size = 0;
	return code;
}
