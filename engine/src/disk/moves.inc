/* Replaces pages by their copies in files, at a checkpoint: README.md. This is a part of dqlite's vfs.c. */

/* `from` is a page of the database or of its WAL, so nothing frees it before the next checkpoint. `to` is a place. */
struct move {
	void *from, *to;
	uint32_t index;
};

/* old_readers.inc */
static void *page_at(void *const *pages, uint32_t count, uint32_t index);

/* Without memory, the page stays where it is until the next snapshot. */
static void note_move(struct vfsDatabase *database, uint32_t index, void *from, struct stored_file *file, uint64_t offset)
{
	struct moves *moves = &database->moves;
	size_t capacity = moves->count < moves->capacity ? moves->capacity : moves->count + moves->count / 2 + 1024;
	struct move *list = capacity == moves->capacity ? moves->list : realloc(moves->list, capacity * sizeof *list);
	if (list != NULL) {
		list[moves->count++] = (struct move){ from, quorate_new_place(file, offset), index };
		moves->list = list;
		moves->capacity = capacity;
	}
}

static void drop_moves(struct vfsDatabase *database)
{
	for (size_t i = 0; i < database->moves.count; i++) {
		quorate_page_free(database->table, database->moves.list[i].to);
	}
	free(database->moves.list);
	database->moves = (struct moves){ 0 };
}

/* All locks are held, and the WAL is empty. The newest copy of a page wins. */
static void make_moves(struct vfsDatabase *database)
{
	struct moves *moves = &database->moves;
	if (moves->count == 0) {
		return;
	}
	quorate_table_lock(database->table);
	while (moves->count > 0) {
		struct move move = moves->list[--moves->count];
		if (page_at(database->pages, database->n_pages, move.index) != move.from) {
			quorate_page_free(database->table, move.to);
			continue;
		}
		database->pages[move.index] = move.to;
		quorate_table_move(database->table, move.index + 1, move.to);
		free_unless_frozen(database, move.index, move.from);
	}
	quorate_table_unlock(database->table);
	drop_moves(database);
}

void quorate_make_moves(sqlite3_vfs *vfs)
{
	struct vfs *all = vfs->pAppData;
	for (unsigned i = 0; i < all->n_databases; i++) {
		struct vfsDatabase *database = all->databases[i];
		if (database->moves.count > 0 && !is_deleted(database)) {
			/* Beside a reader or a writer this does nothing. */
			vfsCheckpoint(NULL, &(struct vfsMainFile){ .vfs = all, .database = database, .home = database });
		}
	}
}

void quorate_move_to_snapshot(sqlite3_file *held, const struct vfsSnapshot *pages, struct stored_file *file, uint64_t offset)
{
	struct vfsMainFile *holder = (struct vfsMainFile *)held;
	struct vfsDatabase *database = holder->home;
	/* A reader that never ends would have those of each snapshot pile up. */
	size_t kept = 0;
	for (size_t i = 0; i < database->moves.count; i++) {
		if (quorate_is_in_snapshot(database->moves.list[i].to)) {
			quorate_page_free(database->table, database->moves.list[i].to);
		} else {
			database->moves.list[kept++] = database->moves.list[i];
		}
	}
	database->moves.count = kept;
	for (uint32_t i = 1; i < pages->page_count; i++) {
		/* A holder has left the database if there was a checkpoint. */
		if (holder->database == database || page_at(database->pages, database->n_pages, i) == pages->pages[i]) {
			note_move(database, i, pages->pages[i], file, offset + (uint64_t)i * PAGED_STRIDE);
		}
	}
}

const char *quorate_find_copy(const void *page, uint32_t number, const struct logged_page *copies, size_t count)
{
	if (number == 1 || page == NULL || quorate_is_place(page)) {
		return NULL;
	}
	size_t low = 0;
	for (size_t high = count; low < high;) {
		size_t middle = (low + high) / 2;
		low = copies[middle].number < number ? middle + 1 : low;
		high = copies[middle].number < number ? high : middle;
	}
	for (; low < count && copies[low].number == number; low++) {
		if (memcmp(page, copies[low].bytes, PAGED_SIZE) == 0) {
			return copies[low].bytes;
		}
	}
	return NULL;
}

void quorate_move_to_segment(sqlite3_vfs *vfs, const struct logged_page *copies, size_t count, struct stored_file *file, const char *start)
{
	struct vfsDatabase *database = vfsDatabaseLookup(vfs->pAppData, copies->database);
	if (database == NULL || database->n_pages == 0 || vfsDatabaseGetPageSize(database) != PAGED_SIZE) {
		return;
	}
	for (size_t i = 0; i < count + database->wal.n_frames; i++) {
		const struct vfsFrame *frame = i < count ? NULL : database->wal.frames[i - count];
		uint32_t number = frame == NULL ? copies[i].number : vfsFrameGetPageNumber(frame);
		void *page = frame == NULL ? page_at(database->pages, database->n_pages, number - 1) : frame->page;
		bool is_repeated = frame == NULL && i > 0 && number == copies[i - 1].number;
		const char *copy = is_repeated ? NULL : quorate_find_copy(page, number, copies, count);
		if (copy != NULL) {
			note_move(database, number - 1, page, file, (uint64_t)(copy - start));
		}
	}
}

/* In place of vfsDatabaseRestore, which writes into the old pages. */
static int adopt_pages(struct vfsDatabase *database, const struct vfsSnapshot *snapshot)
{
	void **pages = sqlite3_malloc64(snapshot->page_count * sizeof *pages);
	size_t count = 0;
	while (pages != NULL && count < snapshot->page_count &&
	       (pages[count] = quorate_page_copy(database->table, snapshot->pages[count], snapshot->page_size)) != NULL) {
		count++;
	}
	if (count < snapshot->page_count) {
		while (count > 0) {
			quorate_page_free(database->table, pages[--count]);
		}
		sqlite3_free(pages);
		return SQLITE_NOMEM;
	}
	drop_moves(database);
	int code = vfsDatabaseTruncate(database, 0);
	dqlite_assert(code == SQLITE_OK);
	database->pages = pages;
	database->n_pages = (unsigned)count;
	return SQLITE_OK;
}

/* The caller is behind the gate, which the loop may want meanwhile. Its read lock keeps the place. */
static int read_place(struct vfsDatabase *home, void *place, void *bytes, int size)
{
	pthread_rwlock_unlock(&home->gate);
	int code = quorate_read_place(place, bytes, size);
	pthread_rwlock_rdlock(&home->gate);
	return code;
}

bool quorate_has_auto_vacuum(sqlite3_file *file)
{
	/* In the header: the largest root page, in that mode. */
	enum { LARGEST_ROOT = 52 };
	struct vfsDatabase *database = ((struct vfsMainFile *)file)->home;
	mtx_lock(&database->mtx);
	bool has_it = database->n_pages > 0 && ByteGetBe32((const uint8_t *)database->pages[0] + LARGEST_ROOT) != 0;
	mtx_unlock(&database->mtx);
	return has_it;
}

bool quorate_keeps_files(sqlite3_file *base)
{
	const struct vfsMainFile *file = (struct vfsMainFile *)base;
	return file->database != file->home || (file->home->moves.count > 0 && file->sharedMask != 0 && file->exclMask == 0);
}
