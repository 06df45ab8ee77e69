/* Holds a state of a database at a cost that does not grow with its size. This is a part of dqlite's vfs.c, for the loop.
 *
 * A state is a reader like a connection: a checkpoint moves it to a frozen version (storage/old_readers.inc), whose pages may go to a file
 * between two requests. */

/* old_readers.inc */
static void *page_at(void *const *pages, uint32_t count, uint32_t index);

struct old_state {
	struct vfsMainFile file;
	unsigned frames;
	uint32_t page_count;
};

struct page_table *quorate_table_of(sqlite3_file *file)
{
	return ((struct vfsMainFile *)file)->home->table;
}

struct page_table *quorate_table_of_database(struct db *db)
{
	return file_of(db) == NULL ? NULL : db->file->table;
}

/* The page of a deleted database counts: without its schema cookie, connections would take a new schema for the old one. */
static uint32_t count_state_pages(struct vfsDatabase *database)
{
	return database->n_pages > 0 && is_deleted(database) ? 1 : exists(database) ? vfsDatabaseNumPages(database, true) : 0;
}

uint32_t quorate_count_existing_pages(sqlite3_file *file)
{
	return count_state_pages(((struct vfsMainFile *)file)->home);
}

static void close_state(struct old_state *state)
{
	vfsMainFileClose(&state->file.base);
	free(state);
}

struct old_state *quorate_hold_state(struct db *db)
{
	struct vfsDatabase *database = db->file;
	struct old_state *state = malloc(sizeof *state);
	if (state == NULL) {
		return NULL;
	}
	*state = (struct old_state){ .file = { .vfs = db->vfs->pAppData, .database = database, .is_state = true },
				     .frames = database->wal.n_frames,
				     .page_count = count_state_pages(database) };
	database->open_count++;
	add_file(&state->file);
	if (vfsMainFileShmLock(&state->file.base, VFS__WAL_READ_LOCK(0), 1, SQLITE_SHM_LOCK | SQLITE_SHM_SHARED) != SQLITE_OK) {
		close_state(state);
		return NULL;
	}
	return state;
}

void quorate_release_state(struct old_state *state)
{
	if (state != NULL) {
		vfsMainFileShmLock(&state->file.base, VFS__WAL_READ_LOCK(0), 1, SQLITE_SHM_UNLOCK | SQLITE_SHM_SHARED);
		close_state(state);
	}
}

bool quorate_list_state(struct old_state *state, uint64_t first, size_t count, void **pages)
{
	const struct vfsDatabase *version = state->file.database;
	if (first == 0 || first - 1 + count > state->page_count) {
		return false;
	}
	for (size_t i = 0; i < count; i++) {
		pages[i] = page_at(version->pages, version->n_pages, (uint32_t)(first - 1 + i));
	}
	for (unsigned i = 0; i < state->frames; i++) {
		uint64_t index = vfsFrameGetPageNumber(version->wal.frames[i]) - first;
		if (index < count) {
			pages[index] = version->wal.frames[i]->page;
		}
	}
	return true;
}

int quorate_list_ahead(sqlite3_file *file, int (*take)(void *, uint32_t, const void *), void *context, uint32_t *page_count)
{
	struct vfsDatabase *database = ((struct vfsMainFile *)file)->home;
	const struct ahead *ahead = &database->ahead;
	int code = SQLITE_OK;
	mtx_lock(&database->wal.mtx);
	if (ahead->count > 0) {
		*page_count = vfsFrameGetDatabaseSize(ahead->frames[ahead->count - 1]);
	}
	for (unsigned i = 0; code == SQLITE_OK && i < ahead->count; i++) {
		uint32_t number = vfsFrameGetPageNumber(ahead->frames[i]);
		unsigned later = i + 1;
		while (later < ahead->count && vfsFrameGetPageNumber(ahead->frames[later]) != number) {
			later++;
		}
		code = later < ahead->count ? SQLITE_OK : take(context, number, ahead->frames[i]->page);
	}
	mtx_unlock(&database->wal.mtx);
	return code;
}
