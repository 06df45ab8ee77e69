/* Lets a writer build on commits that raft has not applied yet. This is a part of dqlite's vfs.c: see requests/WRITERS.md.
 *
 * The frames of those commits lie ahead of the WAL's. All connections share one index of the WAL, as in SQLite, where the header of
 * that index says how many frames count. The shared header covers what is applied. The writer is shown another one, the head, which
 * also covers what lies ahead. Frames that are lost leave their entries in the index, as those of a writer that has crashed do, and
 * SQLite's next writer removes them. */

/* In pages. A larger commit is not shared, and no writer begins while more lie ahead. So the loop copies 4 MiB at most for an entry. */
#define LARGEST_SHARED_COMMIT 256
#define MOST_AHEAD 768

#define HEADERS_SIZE (2 * VFS__WAL_INDEX_HEADER_SIZE)
/* The word of such a header that has the number of frames. */
#define FRAME_COUNT 4

static bool has_state(const struct vfsMainFile *file)
{
	return file->vfs->config->patches != NULL;
}

bool quorate_is_of_node(sqlite3_file *file)
{
	return file->pMethods == &vfsMainFileMethods && has_state((struct vfsMainFile *)file);
}

volatile void *quorate_index_header(sqlite3_file *base, volatile void *shared)
{
	struct vfsMainFile *file = (struct vfsMainFile *)base;
	if (base->pMethods != &vfsMainFileMethods) {
		return shared;
	}
	struct ahead *ahead = &file->database->ahead;
	return ahead->has_head && (ahead->writer == file || ahead->holder == file) ? ahead->head : shared;
}

/* A reader that finds the two copies different takes the write lock for a moment, and looks again. */
static void publish_header(struct vfsDatabase *database, const uint32_t *headers)
{
	ssize_t written = pwrite(database->shm.fd, headers, HEADERS_SIZE, 0);
	dqlite_assert(written == HEADERS_SIZE);
}

/* The head counts until the shared header has caught up with it, which is later than when the frames of an entry move into the WAL. The
 * mutex is held. */
static void review_head(struct ahead *ahead)
{
	ahead->has_head = ahead->holder != NULL || ahead->count > 0 || ahead->proposed_count > 0;
	ahead->is_counted = ahead->is_counted && ahead->has_head;
}

/* The file has just got SQLite's write lock. Without a read lock, it wants to rebuild the index, which would lose what lies ahead. */
static int take_head(struct vfsMainFile *file)
{
	struct vfsDatabase *database = file->database;
	struct ahead *ahead = &database->ahead;
	bool rebuilds = file->sharedMask == 0;
	mtx_lock(&database->wal.mtx);
	bool is_refused = ahead->has_head && (rebuilds || ahead->writer != file);
	if (!is_refused && !rebuilds) {
		if (!ahead->has_head) {
			memcpy(ahead->sealed, file->mappedShmRegions.ptr[0], HEADERS_SIZE);
			memcpy(ahead->head, ahead->sealed, HEADERS_SIZE);
		}
		ahead->holder = file;
		review_head(ahead);
	}
	mtx_unlock(&database->wal.mtx);
	if (is_refused) {
		file->exclMask &= (uint16_t)~(1 << VFS__WAL_WRITE_LOCK);
		vfsShmUnlock(&database->shm, VFS__WAL_WRITE_LOCK, 1, true);
	}
	return is_refused ? SQLITE_BUSY : SQLITE_OK;
}

/* The file is about to release that lock. Its commit has been applied, or else the head goes back to the last one that was sealed. */
static int leave_head(struct vfsMainFile *file, bool is_applied)
{
	struct vfsDatabase *database = file->database;
	struct ahead *ahead = &database->ahead;
	mtx_lock(&database->wal.mtx);
	if (ahead->holder == file) {
		if (is_applied) {
			dqlite_assert(ahead->count == 0);
			publish_header(database, ahead->head);
		} else {
			memcpy(ahead->head, ahead->sealed, HEADERS_SIZE);
		}
		ahead->holder = NULL;
		review_head(ahead);
	}
	mtx_unlock(&database->wal.mtx);
	return SQLITE_OK;
}

/* For a caller that has just taken `count` locks from the write lock on, to change the WAL. Releases them if it may not. */
static bool yields_to_head(struct vfsDatabase *database, int count)
{
	bool yields = database->ahead.has_head;
	if (yields) {
		vfsShmUnlock(&database->shm, VFS__WAL_WRITE_LOCK, count, true);
	}
	return yields;
}

/* Returns the number of frames before those of the open transaction. It stays the same while the loop applies an entry. */
static unsigned count_sealed_frames(struct vfsDatabase *database)
{
	mtx_lock(&database->wal.mtx);
	unsigned count = database->wal.n_frames + database->ahead.count;
	mtx_unlock(&database->wal.mtx);
	return count;
}

/* Reads from the frame with this number, and reports whether it has, which it does unless the frame is applied. */
static bool read_ahead(struct vfsDatabase *database, unsigned number, uint8_t *target, size_t size, sqlite3_int64 offset)
{
	struct vfsWal *wal = &database->wal;
	struct ahead *ahead = &database->ahead;
	if (!ahead->has_head) {
		return false;
	}
	mtx_lock(&wal->mtx);
	const struct vfsFrame *frame = NULL;
	if (number > wal->n_frames) {
		unsigned index = number - wal->n_frames - 1;
		frame = index < ahead->count		   ? ahead->frames[index]
			: index - ahead->count < wal->n_tx ? wal->tx[index - ahead->count]
							   : NULL;
	}
	if (frame != NULL) {
		size_t start = (size_t)((offset - VFS__WAL_HEADER_SIZE) % vfsFrameSize(vfsWalGetPageSize(wal)));
		size_t of_header = start < VFS__FRAME_HEADER_SIZE ? VFS__FRAME_HEADER_SIZE - start : 0;
		of_header = of_header < size ? of_header : size;
		memcpy(target, frame->header + start, of_header);
		memcpy(target + of_header, frame->page, size - of_header);
	}
	mtx_unlock(&wal->mtx);
	return frame != NULL;
}

/* The mutex is held. */
static void drop_if_lost(struct ahead *ahead)
{
	if (ahead->is_lost && ahead->writer == NULL) {
		while (ahead->count > 0) {
			vfsFrameDestroy(ahead->frames[--ahead->count]);
		}
		free(ahead->frames);
		ahead->frames = NULL;
		ahead->is_lost = false;
		review_head(ahead);
	}
}

struct vfsDatabase *quorate_pages_of(sqlite3_file *file)
{
	return ((struct vfsMainFile *)file)->home;
}

void quorate_begin_writing(sqlite3_file *file)
{
	quorate_pages_of(file)->ahead.writer = (struct vfsMainFile *)file;
}

void quorate_end_writing(sqlite3_file *file)
{
	struct vfsDatabase *database = quorate_pages_of(file);
	mtx_lock(&database->wal.mtx);
	if (database->ahead.writer == (struct vfsMainFile *)file) {
		database->ahead.writer = NULL;
		drop_if_lost(&database->ahead);
	}
	mtx_unlock(&database->wal.mtx);
}

void quorate_lose_ahead(struct vfsDatabase *database)
{
	struct ahead *ahead = &database->ahead;
	mtx_lock(&database->wal.mtx);
	free(ahead->newest);
	ahead->newest = NULL;
	ahead->proposed_count = 0;
	ahead->is_lost = true;
	drop_if_lost(ahead);
	mtx_unlock(&database->wal.mtx);
}

bool quorate_is_backed_up(struct vfsDatabase *database, const struct vfsConfig *config)
{
	mtx_lock(&database->wal.mtx);
	unsigned count = database->ahead.count;
	/* A checkpoint needs a moment at which nothing lies ahead. */
	bool is_backed_up = count > 0 && (count >= MOST_AHEAD || needs_checkpoint(database, config, database->wal.n_frames + count));
	mtx_unlock(&database->wal.mtx);
	return is_backed_up;
}

bool quorate_has_wal_lock(sqlite3_file *file)
{
	return (((struct vfsMainFile *)file)->exclMask & 1 << VFS__WAL_WRITE_LOCK) != 0;
}

bool quorate_may_seal(sqlite3_file *file)
{
	const struct vfsWal *wal = &quorate_pages_of(file)->wal;
	const uint8_t *head = (const uint8_t *)quorate_pages_of(file)->ahead.head;
	/* The deletion of a database leaves the two copies different. */
	return quorate_has_wal_lock(file) && wal->n_tx > 0 && wal->n_tx <= LARGEST_SHARED_COMMIT &&
	       vfsFrameGetDatabaseSize(wal->tx[wal->n_tx - 1]) != 0 &&
	       memcmp(head, head + VFS__WAL_INDEX_HEADER_SIZE, VFS__WAL_INDEX_HEADER_SIZE) == 0;
}

bool quorate_seal(sqlite3_file *file)
{
	struct vfsDatabase *database = quorate_pages_of(file);
	struct vfsWal *wal = &database->wal;
	struct ahead *ahead = &database->ahead;
	mtx_lock(&wal->mtx);
	struct vfsFrame **frames = realloc(ahead->frames, (ahead->count + wal->n_tx) * sizeof *frames);
	if (frames != NULL) {
		memcpy(frames + ahead->count, wal->tx, wal->n_tx * sizeof *frames);
		ahead->frames = frames;
		ahead->count += wal->n_tx;
		/* The writer has seen every commit before its own. */
		dqlite_assert(ahead->holder == (struct vfsMainFile *)file && ahead->head[FRAME_COUNT] == wal->n_frames + ahead->count);
		dqlite_assert(!ahead->is_lost);
		memcpy(ahead->sealed, ahead->head, HEADERS_SIZE);
		sqlite3_free(wal->tx);
		wal->tx = NULL;
		wal->n_tx = 0;
	}
	mtx_unlock(&wal->mtx);
	return frames != NULL && lock_behind_gate(file, VFS__WAL_WRITE_LOCK, 1, SQLITE_SHM_UNLOCK | SQLITE_SHM_EXCLUSIVE) == SQLITE_OK;
}

static int compare_words(const void *one, const void *other)
{
	return (*(const uint64_t *)one > *(const uint64_t *)other) - (*(const uint64_t *)one < *(const uint64_t *)other);
}

bool quorate_gather(struct vfsDatabase *database, struct vfsTransaction *commit)
{
	struct ahead *ahead = &database->ahead;
	mtx_lock(&database->wal.mtx);
	dqlite_assert(ahead->count > 0 && ahead->proposed_count == 0 && !ahead->is_lost);
	unsigned count = ahead->proposed_count = ahead->count;
	memcpy(ahead->proposed, ahead->sealed, HEADERS_SIZE);
	uint64_t *order = malloc(count * sizeof *order);
	ahead->newest = malloc(count * sizeof *ahead->newest);
	*commit = (struct vfsTransaction){ .page_numbers = order, .pages = malloc(count * sizeof *commit->pages) };
	bool has_memory = order != NULL && ahead->newest != NULL && commit->pages != NULL;
	if (has_memory) {
		for (unsigned i = 0; i < count; i++) {
			order[i] = (uint64_t)vfsFrameGetPageNumber(ahead->frames[i]) << 32 | i;
		}
		qsort(order, count, sizeof *order, compare_words);
		/* A later commit may have cut off a page. */
		uint32_t size = vfsFrameGetDatabaseSize(ahead->frames[count - 1]);
		for (unsigned i = 0; i < count && order[i] >> 32 <= size; i++) {
			if (i + 1 == count || order[i + 1] >> 32 != order[i] >> 32) {
				struct vfsFrame *frame = ahead->newest[commit->n_pages] = ahead->frames[(uint32_t)order[i]];
				commit->pages[commit->n_pages] = frame->page;
				commit->page_numbers[commit->n_pages++] = order[i] >> 32;
			}
		}
		/* Any node can apply the entry. */
		dqlite_assert(commit->n_pages > 0 && commit->page_numbers[commit->n_pages - 1] <= size);
	}
	ahead->newest_count = commit->n_pages;
	mtx_unlock(&database->wal.mtx);
	return has_memory;
}

/* Makes the proposed frames those of the WAL. The newest version of each page moves to where other processes can read it; nobody reads
 * the others again. */
static bool move_frames(struct vfsDatabase *database)
{
	struct vfsWal *wal = &database->wal;
	struct ahead *ahead = &database->ahead;
	uint32_t page_size = vfsWalGetPageSize(wal);
	unsigned count = ahead->proposed_count;
	mtx_lock(&wal->mtx);
	struct vfsFrame **frames = sqlite3_realloc64(wal->frames, (wal->n_frames + count) * sizeof *frames);
	if (frames != NULL) {
		for (unsigned i = 0; i < ahead->newest_count; i++) {
			struct vfsFrame *frame = ahead->newest[i];
			uint8_t *page = quorate_page_new(database->table, page_size);
			if (page != NULL) {
				memcpy(page, frame->page, page_size);
				sqlite3_free(frame->page);
				frame->page = page;
				frame->table = database->table;
			}
		}
		memcpy(frames + wal->n_frames, ahead->frames, count * sizeof *frames);
		wal->frames = frames;
		wal->n_frames += count;
		ahead->count -= count;
		memmove(ahead->frames, ahead->frames + count, ahead->count * sizeof *frames);
		if (ahead->count == 0) {
			free(ahead->frames);
			ahead->frames = NULL;
		}
	}
	mtx_unlock(&wal->mtx);
	return frames != NULL;
}

bool quorate_apply_ahead(sqlite3_vfs *vfs, struct vfsDatabase *database, bool is_idle)
{
	struct vfsMainFile file = { .vfs = vfs->pAppData, .database = database, .home = database };
	struct ahead *ahead = &database->ahead;
	bool was_empty = database->wal.n_frames == 0;
	if (!move_frames(database)) {
		return false;
	}
	/* As in vfsApplyTo, the node's own connections and the readers see the entry at the same moment. */
	quorate_table_lock(database->table);
	if (was_empty) {
		quorate_table_publish(database->table, database->pages, database->n_pages);
	}
	for (unsigned i = 0; i < ahead->newest_count; i++) {
		quorate_table_write(database->table, vfsFrameGetPageNumber(ahead->newest[i]), ahead->newest[i]->page);
	}
	quorate_table_commit(database->table, vfsDatabaseNumPages(database, true));
	free(ahead->newest);
	ahead->newest = NULL;
	bool may_checkpoint = is_idle && ahead->count == 0;
	bool is_forced = may_checkpoint && begin_forced_checkpoint(&file);
	mtx_lock(&database->wal.mtx);
	/* Readers see all that is applied, and nothing else. */
	dqlite_assert(ahead->proposed[FRAME_COUNT] == database->wal.n_frames);
	publish_header(database, ahead->proposed);
	ahead->proposed_count = 0;
	review_head(ahead);
	mtx_unlock(&database->wal.mtx);
	quorate_table_unlock(database->table);
	if (is_forced) {
		end_forced_checkpoint(&file);
	} else if (may_checkpoint && database->wal.n_frames >= file.vfs->config->checkpoint_threshold) {
		/* Beside a reader this does nothing. */
		vfsCheckpoint(NULL, &file);
	}
	return true;
}
