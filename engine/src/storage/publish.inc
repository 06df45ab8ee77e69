/* Makes the pages of a commit in parts those of its database, without a WAL: PARTS.md. This is a part of dqlite's vfs.c. */

/* old_readers.inc */
static bool checkpoint_beside_readers(struct vfsMainFile *file);
/* life_cycle.inc */
static struct vfsDatabase *file_of(struct db *db);
/* engine/changes/commit-parts.change */
void quorate_forget_frames(sqlite3 *connection);

static void count_shared_locks(struct vfsMainFile *file, int more)
{
	for (int i = 0; file != NULL && i < SQLITE_SHM_NLOCK; i++) {
		file->home->shm.lock[i] += (file->sharedMask >> i & 1) * more;
	}
}

/* The database has no reader and no frame. Its list has room for `size` pages. */
static void replace_pages(struct vfsDatabase *database, const struct part_page *pages, size_t count, uint32_t size)
{
	uint32_t before = database->n_pages;
	quorate_table_lock(database->table);
	quorate_table_publish(database->table, database->pages, before);
	for (uint32_t i = before; i < size; i++) {
		database->pages[i] = NULL;
	}
	for (const struct part_page *one = pages; one < pages + count; one++) {
		if (database->pages[one->number - 1] != NULL) {
			free_unless_frozen(database, one->number - 1, database->pages[one->number - 1]);
		}
		quorate_table_write(database->table, one->number, database->pages[one->number - 1] = one->page);
	}
	for (uint32_t i = before; i < size; i++) {
		if (database->pages[i] == NULL) {
			database->pages[i] = quorate_page_copy(database->table, quorate_blank_page, PAGED_SIZE);
			dqlite_assert(database->pages[i] != NULL);
		}
	}
	for (uint32_t i = size; i < before; i++) {
		free_unless_frozen(database, i, database->pages[i]);
	}
	database->n_pages = size;
	quorate_table_commit(database->table, size);
	vfsRestartIndex(&database->shm);
	quorate_table_unlock(database->table);
}

/* The gate is closed. */
static int publish_behind_gate(struct vfsMainFile *file, const struct part_page *pages, size_t count)
{
	struct vfsDatabase *database = file->home;
	if (database->ahead.has_head || !checkpoint_beside_readers(file)) {
		return SQLITE_BUSY;
	}
	uint32_t size = database->n_pages, highest = 0;
	for (const struct part_page *one = pages; one < pages + count; one++) {
		size = one->number == 1 ? ByteGetBe32((const uint8_t *)one->page + VFS__IN_HEADER_DATABASE_SIZE_OFFSET) : size;
		highest = one->number > highest ? one->number : highest;
	}
	if (size == 0 || highest > size) {
		return SQLITE_CORRUPT;
	}
	mtx_lock(&database->mtx);
	void **list = size > database->n_pages ? sqlite3_realloc64(database->pages, size * sizeof *list) : database->pages;
	if (list != NULL) {
		database->pages = list;
		replace_pages(database, pages, count, size);
	}
	mtx_unlock(&database->mtx);
	/* The index has had eight bytes for each frame of the author. If this fails, they only stay. */
	fallocate(database->shm.fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, VFS__WAL_INDEX_REGION_SIZE, database->shm.size);
	return list == NULL ? SQLITE_NOMEM : SQLITE_OK;
}

int quorate_publish_pages(struct db *db, sqlite3 *author, const struct part_page *pages, size_t count)
{
	sqlite3 *connection = NULL;
	struct vfsMainFile *own = NULL, *opened = NULL;
	int code = file_of(db) == NULL ? db__open(db, &connection) : SQLITE_OK;
	if (code != SQLITE_OK) {
		return code;
	}
	if (connection != NULL) {
		sqlite3_file_control(connection, NULL, SQLITE_FCNTL_FILE_POINTER, &opened);
	}
	if (author != NULL) {
		sqlite3_file_control(author, NULL, SQLITE_FCNTL_FILE_POINTER, &own);
	}
	struct vfsDatabase *database = opened != NULL ? opened->home : db->file;
	free_unread_versions(database);
	pthread_rwlock_wrlock(&database->gate);
	/* The author has seen the commit, so it must not be moved to the version before it. */
	uint16_t locks = own == NULL ? 0 : own->sharedMask;
	if (locks != 0) {
		dqlite_assert(own->database == database);
		count_shared_locks(own, -1);
		own->sharedMask = 0;
	}
	code = publish_behind_gate(&(struct vfsMainFile){ .vfs = db->vfs->pAppData, .database = database, .home = database }, pages, count);
	if (locks != 0) {
		own->sharedMask = locks;
		count_shared_locks(own, 1);
	}
	if (locks != 0 && code == SQLITE_OK) {
		quorate_forget_frames(author);
	}
	pthread_rwlock_unlock(&database->gate);
	sqlite3_close(connection);
	return code;
}
