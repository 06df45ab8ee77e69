/* The sizes of the databases, for quota.c. This is a part of dqlite's vfs.c. */

uint64_t quorate_count_sizes(sqlite3_vfs *vfs, bool were_admitted)
{
	const struct vfs *all = vfs->pAppData;
	uint64_t total = 0;
	for (unsigned i = 0; i < all->n_databases; i++) {
		struct vfsDatabase *database = all->databases[i];
		uint32_t applied = vfsDatabaseNumPages(database, true);
		/* Without a head, each commit that was admitted is applied or lost. With one, the last has left its size, which may
		 * be smaller. A quota that is not enforced sees no commits. */
		if (!database->ahead.has_head || (!were_admitted && applied > database->counted_pages)) {
			database->counted_pages = applied;
		}
		total += database->counted_pages;
	}
	return total;
}

uint32_t *quorate_counted_pages(sqlite3_file *file, uint32_t *applied)
{
	struct vfsDatabase *database = ((struct vfsMainFile *)file)->home;
	mtx_lock(&database->wal.mtx);
	*applied = vfsDatabaseNumPages(database, true);
	mtx_unlock(&database->wal.mtx);
	return &database->counted_pages;
}
