/* The sizes of the databases, for quota.c. This is a part of dqlite's vfs.c. */

uint64_t quorate_count_sizes(sqlite3_vfs *vfs)
{
	const struct vfs *all = vfs->pAppData;
	uint64_t total = 0;
	for (unsigned i = 0; i < all->n_databases; i++) {
		struct vfsDatabase *database = all->databases[i];
		/* Without a head, each commit that was admitted is applied or lost, or is a load, which counts once it is applied. */
		if (!database->ahead.is_counted) {
			database->counted_pages = vfsDatabaseNumPages(database, true);
		}
		total += database->counted_pages;
	}
	return total;
}

uint32_t quorate_counted_pages(sqlite3_file *file, uint32_t *before)
{
	struct vfsDatabase *database = ((struct vfsMainFile *)file)->home;
	mtx_lock(&database->wal.mtx);
	*before = database->ahead.is_counted ? database->counted_pages : vfsDatabaseNumPages(database, true);
	mtx_unlock(&database->wal.mtx);
	return database->counted_pages;
}

void quorate_admit_pages(sqlite3_file *file, uint32_t pages)
{
	struct vfsDatabase *database = ((struct vfsMainFile *)file)->home;
	mtx_lock(&database->wal.mtx);
	database->counted_pages = pages;
	database->ahead.is_counted = database->ahead.has_head;
	mtx_unlock(&database->wal.mtx);
}
