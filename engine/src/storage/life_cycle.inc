/* A database exists from its first write until its deletion, and without connections it keeps only its pages. This is a part of dqlite's
 * vfs.c: see engine/changes/life-cycle.change. The offsets are those of SQLite's file format. */

/* For the loop, or the connection that has the write lock. */
static const uint8_t *newest_header(struct vfsDatabase *database)
{
	for (unsigned i = database->wal.n_frames; i-- > 0;) {
		if (vfsFrameGetPageNumber(database->wal.frames[i]) == 1) {
			return database->wal.frames[i]->page;
		}
	}
	return database->pages[0];
}

/* A deletion is a commit that leaves one page, with a size of 0 in its header. */
static bool is_deleted(struct vfsDatabase *database)
{
	return vfsDatabaseNumPages(database, true) <= 1 && ByteGetBe32(newest_header(database) + VFS__IN_HEADER_DATABASE_SIZE_OFFSET) == 0;
}

/* Each write transaction on a deleted database corrects that size. This must not keep it from being deleted again. */
static void forget_corrected_size(struct vfsDatabase *database)
{
	if (is_deleted(database) && database->wal.n_tx == 1) {
		vfsFrameDestroy(database->wal.tx[0]);
		sqlite3_free(database->wal.tx);
		database->wal.tx = NULL;
		database->wal.n_tx = 0;
	}
}

/* Opening a name makes one page on the leader, in which all fields from the freelist on are 0. So is the count of the schema's rows, which
 * is all that an INSERT under writable_schema changes. */
static bool exists(struct vfsDatabase *database)
{
	static const uint8_t unset[60];
	return database->n_pages > 0 && !is_deleted(database) &&
	       (vfsDatabaseNumPages(database, true) > 1 || memcmp(newest_header(database) + 32, unset, sizeof unset) != 0 ||
		ByteGetBe16(newest_header(database) + 103) != 0);
}

/* The last file of the database has been closed, on the loop. This may free its `struct db`. */
static int put_to_rest(struct vfsMainFile *last)
{
	struct vfsDatabase *database = last->home;
	free_unread_versions(database);
	if (!exists(database)) {
		return vfsDeleteDatabase(last->vfs, database);
	}
	/* Nobody has the index mapped, and that of an empty WAL is quickly made again. */
	if (vfsCheckpoint(NULL, last) == SQLITE_OK && database->shm.size > 0 && ftruncate(database->shm.fd, 0) == 0) {
		database->shm.size = 0;
	}
	return SQLITE_OK;
}

/* Returns NULL if only SQLite can tell the file of the name, or if there is none yet. The two are freed together. */
static struct vfsDatabase *file_of(struct db *db)
{
	if (db->file == NULL && strncmp(db->filename, "file:", 5) != 0) {
		struct vfsDatabase *found = vfsDatabaseLookup(db->vfs->pAppData, db->filename);
		db->file = found != NULL && found->n_pages > 0 && strcmp(found->name, db->filename) == 0 ? found : NULL;
	}
	return db->file;
}

bool quorate_is_absent(struct db *db)
{
	return file_of(db) != NULL && !exists(db->file);
}

/* A connection would take far more memory than a small database, and rebuild the index of the WAL. */
int quorate_hold_pages(struct db *db, sqlite3_file **held, struct vfsSnapshot *pages)
{
	sqlite3 *connection = NULL;
	struct vfsMainFile *file = malloc(sizeof *file), *opened = NULL;
	int code = file == NULL ? SQLITE_NOMEM : file_of(db) == NULL ? db__open(db, &connection) : SQLITE_OK;
	if (code != SQLITE_OK) {
		free(file);
		return code;
	}
	if (connection != NULL) {
		sqlite3_file_control(connection, NULL, SQLITE_FCNTL_FILE_POINTER, &opened);
	}
	*file = (struct vfsMainFile){ .vfs = db->vfs->pAppData, .database = opened != NULL ? opened->home : db->file };
	file->database->open_count++;
	add_file(file);
	sqlite3_close(connection);
	/* Beside a reader, the pages are taken from the WAL. */
	vfsCheckpoint(NULL, file);
	if ((code = acquire_pages(&file->base, pages)) != SQLITE_OK) {
		vfsMainFileClose(&file->base);
		free(file);
		return code;
	}
	*held = &file->base;
	return SQLITE_OK;
}

void quorate_release_pages(sqlite3_file *held, struct vfsSnapshot *pages)
{
	release_pages(held, pages);
	vfsMainFileClose(held);
	free(held);
}

void quorate_count_pages(sqlite3_vfs *vfs, struct page_totals *totals)
{
	const struct vfs *all = vfs->pAppData;
	*totals = (struct page_totals){ .databases = all->n_databases };
	for (unsigned i = 0; i < all->n_databases; i++) {
		totals->data_size += (uint64_t)vfsDatabaseNumPages(all->databases[i], true) * all->config->page_size;
		totals->wal_size += (uint64_t)all->databases[i]->wal.n_frames * all->config->page_size;
	}
}

void quorate_free_databases(sqlite3_vfs *vfs)
{
	struct vfs *all = vfs->pAppData;
	for (unsigned i = 0; i < all->n_databases;) {
		if (all->databases[i]->open_count > 0 || vfsDeleteDatabase(all, all->databases[i]) != SQLITE_OK) {
			i++;
		}
	}
}
