/* Knows which version of its database (shared.h) a connection of the node reads. This is a part of dqlite's vfs.c.
 *
 * SQLite reads the header of the WAL's index before it takes a read lock, and begins again unless that is the same afterwards
 * (walTryBeginRead). So a snapshot is the version at the moment of that lock. A writer may be shown another header (ahead.inc), and
 * its own commit changes its snapshot. */

/* After each call of xShmLock. */
static void note_version(struct vfsMainFile *file, int flags, int code)
{
	bool begins_reading = code == SQLITE_OK && flags == (SQLITE_SHM_LOCK | SQLITE_SHM_SHARED) && file->exclMask == 0 &&
			      file->home->ahead.writer != file;
	file->version = begins_reading ? quorate_last_version(&file->base) : 0;
}

uint64_t quorate_version_read(sqlite3_file *file)
{
	return ((struct vfsMainFile *)file)->version;
}

uint64_t quorate_last_version(sqlite3_file *file)
{
	return quorate_table_version(((struct vfsMainFile *)file)->home->table);
}
