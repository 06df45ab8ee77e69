/* Lets a checkpoint go ahead beside readers. This is a part of dqlite's vfs.c: see engine/changes/old-readers.change.
 *
 * SQLite restarts a WAL only at a moment without readers. If none comes, the readers of that moment are moved to a frozen version of the
 * database: the same pages and frames, with a copy of the WAL's index at the same addresses. The database itself then has no lock, and
 * gets an ordinary checkpoint. A reader returns to it when its transaction ends.
 *
 * - Readers are moved in the step that publishes a commit, behind the database's gate. So each has missed that commit, and is rightly
 *   refused a write.
 * - A page is never changed, and is freed with the last version that has it. So an old reader costs at most the pages of its snapshot
 *   that were replaced since, and one WAL. On disk, those move to a file (disk/old_pages.c).
 * - Only the loop makes and frees versions. */

struct frozen {
	/* Its `open_count` is the number of its readers. */
	struct vfsDatabase database;
	struct vfsFrame *frames;
	/* The pages with all frames applied, as the database had them after that checkpoint. */
	void **result;
	uint32_t result_count;
	bool is_complete;
	/* Whether a look for old pages has met it before. And whether that has found a snapshot or a pin, which have the addresses of its
	 * pages and read them outside of the gate. */
	bool is_lasting, is_held;
	struct frozen *next;
};

static void *page_at(void *const *pages, uint32_t count, uint32_t index)
{
	return index < count ? pages[index] : NULL;
}

static void free_unless_frozen(struct vfsDatabase *database, uint32_t index, void *page)
{
	for (const struct frozen *version = database->frozen; version != NULL; version = version->next) {
		if (!version->is_complete || page == page_at(version->result, version->result_count, index) ||
		    page == page_at(version->database.pages, version->database.n_pages, index)) {
			return;
		}
	}
	quorate_page_free(database->table, page);
}

static void free_lists(struct frozen *version)
{
	sqlite3_free(version->database.pages);
	free(version->database.wal.frames);
	free(version->frames);
	free(version->result);
	free(version);
}

/* The version is no longer in the list of its database. */
static void free_version(struct vfsDatabase *database, struct frozen *version)
{
	struct vfsDatabase *old = &version->database;
	for (uint32_t i = 0; i < old->n_pages; i++) {
		if (old->pages[i] != page_at(version->result, version->result_count, i)) {
			free_unless_frozen(database, i, old->pages[i]);
		}
	}
	for (unsigned i = 0; i < old->wal.n_frames; i++) {
		struct vfsFrame *frame = &version->frames[i];
		if (frame->page != page_at(version->result, version->result_count, vfsFrameGetPageNumber(frame) - 1)) {
			quorate_page_free(database->table, frame->page);
		}
	}
	for (uint32_t i = 0; i < version->result_count; i++) {
		if (version->result[i] != page_at(database->pages, database->n_pages, i)) {
			free_unless_frozen(database, i, version->result[i]);
		}
	}
	vfsShmClose(&old->shm);
	mtx_destroy(&old->wal.mtx);
	mtx_destroy(&old->mtx);
	free_lists(version);
}

/* Reports whether no version is left. */
static bool free_unread_versions(struct vfsDatabase *database)
{
	for (struct frozen **place = &database->frozen; *place != NULL;) {
		struct frozen *version = *place;
		if (version->database.open_count > 0) {
			place = &version->next;
			continue;
		}
		*place = version->next;
		free_version(database, version);
	}
	return database->frozen == NULL;
}

void quorate_free_versions(sqlite3_vfs *vfs)
{
	struct vfs *all = vfs->pAppData;
	for (unsigned i = 0; all != NULL && i < all->n_databases; i++) {
		free_unread_versions(all->databases[i]);
	}
}

int64_t quorate_free_old_pages(sqlite3_vfs *vfs)
{
	struct vfs *all = vfs->pAppData;
	int64_t bytes = 0;
	quorate_free_versions(vfs);
	for (unsigned i = 0; i < all->n_databases; i++) {
		struct vfsDatabase *database = all->databases[i];
		int64_t size = (int64_t)database->wal.n_frames * all->config->page_size;
		if (size > 0 && !is_deleted(database)) {
			bytes += vfsCheckpoint(NULL, &(struct vfsMainFile){ .vfs = all, .database = database, .home = database }) ==
						 SQLITE_OK
					 ? size
					 : 0;
		}
	}
	return bytes;
}

bool quorate_has_old_versions(sqlite3_vfs *vfs)
{
	struct vfs *all = vfs->pAppData;
	bool has_one = false;
	for (unsigned i = 0; i < all->n_databases; i++) {
		has_one |= all->databases[i]->frozen != NULL;
	}
	return has_one;
}

const void *quorate_old_version(sqlite3_file *base)
{
	struct vfsMainFile *file = (struct vfsMainFile *)base;
	return file->database == file->home ? NULL : file->database;
}

static void note_holders(struct vfsDatabase *database)
{
	/* Behind the gate, no reader returns to the database. */
	pthread_rwlock_wrlock(&database->gate);
	for (struct frozen *version = database->frozen; version != NULL; version = version->next) {
		version->is_held = false;
		queue *item;
		QUEUE_FOREACH (item, &database->files) {
			const struct vfsMainFile *file = QUEUE_DATA(item, struct vfsMainFile, link);
			/* Only a connection maps the index. */
			version->is_held |= file->database == &version->database && file->mappedShmRegions.len == 0 && !file->is_state;
		}
	}
	pthread_rwlock_unlock(&database->gate);
}

/* The first page of a database stays in memory. No later version can get a page that the database no longer has. */
static void list_if_old(struct vfsDatabase *database, uint32_t index, void *page, struct old_pages *old)
{
	bool is_old = index > 0 && old->count < MOST_OLD_PAGES && page != NULL && page != quorate_blank_page && !quorate_is_place(page) &&
		      page != page_at(database->pages, database->n_pages, index);
	for (const struct frozen *other = database->frozen; is_old && other != NULL; other = other->next) {
		bool has_it = page == page_at(other->result, other->result_count, index) ||
			      page == page_at(other->database.pages, other->database.n_pages, index);
		is_old = !has_it || !other->is_held;
	}
	if (is_old) {
		old->list[old->count++] = (struct old_page){ .page = page, .index = index };
	}
}

static void list_version(struct vfsDatabase *database, const struct frozen *version, struct old_pages *old)
{
	for (uint32_t i = 0; i < version->database.n_pages; i++) {
		if (version->database.pages[i] != page_at(version->result, version->result_count, i)) {
			list_if_old(database, i, version->database.pages[i], old);
		}
	}
	for (unsigned i = 0; i < version->database.wal.n_frames; i++) {
		uint32_t index = vfsFrameGetPageNumber(&version->frames[i]) - 1;
		if (version->frames[i].page != page_at(version->result, version->result_count, index)) {
			list_if_old(database, index, version->frames[i].page, old);
		}
	}
	for (uint32_t i = 0; i < version->result_count; i++) {
		list_if_old(database, i, version->result[i], old);
	}
}

bool quorate_list_old_pages(sqlite3_vfs *vfs, bool also_new, struct old_pages *old)
{
	struct vfs *all = vfs->pAppData;
	for (unsigned i = 0; i < all->n_databases; i++) {
		struct vfsDatabase *database = all->databases[i];
		if (database->frozen != NULL) {
			note_holders(database);
		}
		for (struct frozen *version = database->frozen; version != NULL; version = version->next) {
			old->count = 0;
			if ((also_new || version->is_lasting) && version->database.open_count > 0 && !version->is_held &&
			    all->config->page_size == PAGED_SIZE) {
				list_version(database, version, old);
			}
			version->is_lasting = true;
			struct vfsMainFile *holder = old->count < LEAST_OLD_PAGES ? NULL : malloc(sizeof *holder);
			if (holder != NULL) {
				*holder = (struct vfsMainFile){ .vfs = all, .database = database };
				add_file(holder);
				holder->database = &version->database;
				database->open_count++;
				version->database.open_count++;
				old->holder = &holder->base;
				return true;
			}
		}
	}
	return false;
}

static int compare_old_pages(const void *one, const void *other)
{
	uintptr_t first = (uintptr_t)((const struct old_page *)one)->page, second = (uintptr_t)((const struct old_page *)other)->page;
	return (first > second) - (first < second);
}

/* Versions share a page by its address, so all of them get its place at once. */
static void give_places(struct frozen *version, const struct old_pages *old)
{
	for (const struct old_page *one = old->list; one < old->list + old->count; one++) {
		if (page_at(version->database.pages, version->database.n_pages, one->index) == one->page) {
			version->database.pages[one->index] = one->place;
		}
		if (page_at(version->result, version->result_count, one->index) == one->page) {
			version->result[one->index] = one->place;
		}
	}
	for (struct vfsFrame *frame = version->frames; frame < version->frames + version->database.wal.n_frames; frame++) {
		const struct old_page *one =
			bsearch(&(struct old_page){ .page = frame->page }, old->list, old->count, sizeof *one, compare_old_pages);
		frame->page = one == NULL ? frame->page : one->place;
	}
}

void quorate_end_old_pages(struct old_pages *old, struct stored_file *file)
{
	struct vfsMainFile *holder = (struct vfsMainFile *)old->holder;
	struct vfsDatabase *database = holder->home;
	old->count = file == NULL ? 0 : old->count;
	for (size_t i = 0; i < old->count; i++) {
		old->list[i].place = quorate_new_place(file, i * PAGED_SIZE);
	}
	qsort(old->list, old->count, sizeof *old->list, compare_old_pages);
	pthread_rwlock_wrlock(&database->gate);
	for (struct frozen *version = database->frozen; version != NULL; version = version->next) {
		give_places(version, old);
	}
	holder->database->open_count--;
	holder->database = database;
	pthread_rwlock_unlock(&database->gate);
	for (size_t i = 0; i < old->count; i++) {
		quorate_page_free(database->table, old->list[i].page);
	}
	vfsMainFileClose(&holder->base);
	free(holder);
}

/* The index keeps the size of the largest transaction. A region lists at least 4,062 frames (sqlite.org/walformat.html). */
static bool copy_index(struct vfsShm *copy, const struct vfsShm *index, unsigned frames)
{
	if (vfsShmInit(copy) != SQLITE_OK) {
		return false;
	}
	off_t used = (off_t)(frames / 4062 + 1) * VFS__WAL_INDEX_REGION_SIZE;
	used = used < index->size ? used : index->size;
	while (copy->size < used && sendfile(copy->fd, index->fd, &copy->size, (size_t)(used - copy->size)) > 0) {
	}
	if (copy->size < used || ftruncate(copy->fd, copy->size = index->size) != 0) {
		vfsShmClose(copy);
		return false;
	}
	return true;
}

/* Returns NULL if there is no memory or no descriptor. */
static struct frozen *freeze(struct vfsDatabase *database)
{
	struct frozen *version = calloc(1, sizeof *version);
	if (version == NULL) {
		return NULL;
	}
	struct vfsDatabase *old = &version->database;
	unsigned count = database->wal.n_frames;
	vfsWalInit(&old->wal);
	version->result_count = count > 0 ? vfsDatabaseNumPages(database, true) : database->n_pages;
	version->result = malloc(version->result_count * sizeof *version->result);
	version->frames = malloc((count + 1) * sizeof *version->frames);
	old->wal.frames = malloc((count + 1) * sizeof *old->wal.frames);
	old->pages = sqlite3_malloc64(database->n_pages * sizeof *old->pages);
	if (version->result == NULL || version->frames == NULL || old->wal.frames == NULL || old->pages == NULL ||
	    mtx_init(&old->mtx, mtx_plain) != thrd_success || !copy_index(&old->shm, &database->shm, count)) {
		free_lists(version);
		return NULL;
	}
	/* A snapshot may be using the list itself, so the database gets the copy. */
	void **copy = memcpy(old->pages, database->pages, database->n_pages * sizeof *copy);
	old->pages = database->pages;
	database->pages = copy;
	old->n_pages = database->n_pages;
	old->name = database->name;
	memcpy(old->wal.hdr, database->wal.hdr, sizeof old->wal.hdr);
	for (old->wal.n_frames = 0; old->wal.n_frames < count; old->wal.n_frames++) {
		version->frames[old->wal.n_frames] = *database->wal.frames[old->wal.n_frames];
		old->wal.frames[old->wal.n_frames] = &version->frames[old->wal.n_frames];
	}
	memcpy(old->shm.lock, database->shm.lock, sizeof old->shm.lock);
	memset(database->shm.lock, 0, sizeof database->shm.lock);
	version->next = database->frozen;
	return database->frozen = version;
}

static struct vfsDatabase *version_of(struct vfsMainFile *file)
{
	return file->database;
}

/* Maps the index of `version` at the addresses that SQLite has. */
static void move_to(struct vfsMainFile *file, struct vfsDatabase *version)
{
	file->database = version;
	int code = vfsRollbackShm(file);
	dqlite_assert(code == SQLITE_OK);
}

static void return_if_unlocked(struct vfsMainFile *file)
{
	struct vfsDatabase *version = file->database;
	if (version != file->home && file->sharedMask == 0 && file->exclMask == 0) {
		move_to(file, file->home);
		version->open_count--;
	}
}

/* Reports whether a WAL of so many frames needs a checkpoint whoever reads. A version costs time for each page of the database, so a
 * large one waits for longer. On disk, that must not take memory in proportion to the data. */
static bool needs_checkpoint(const struct vfsDatabase *database, const struct vfsConfig *config, unsigned frames)
{
	unsigned more = database->n_pages / 16, most = quorate_table_is_on_disk(database->table) ? 2048 : UINT_MAX;
	return frames >= 2 * config->checkpoint_threshold + (more < most ? more : most);
}

/* Closes the gate, and returns true, if the commit that is about to be published needs that. */
static bool begin_forced_checkpoint(struct vfsMainFile *file)
{
	struct vfsDatabase *database = file->home;
	const struct vfsConfig *config = file->vfs->config;
	free_unread_versions(database);
	bool is_due = needs_checkpoint(database, config, database->wal.n_frames) || is_deleted(database);
	return config->patches != NULL && is_due && pthread_rwlock_wrlock(&database->gate) == 0;
}

/* The gate is closed. Reports whether the database has neither frames nor readers afterwards. */
static bool checkpoint_beside_readers(struct vfsMainFile *file)
{
	struct vfsDatabase *database = file->home;
	bool is_done = vfsCheckpoint(NULL, file) == SQLITE_OK, needs_version = !is_done;
	/* With an exclusive lock, a reader is rebuilding the index. */
	for (int i = 0; i < SQLITE_SHM_NLOCK; i++) {
		needs_version &= database->shm.lock[i] >= 0;
	}
	struct frozen *version = needs_version ? freeze(database) : NULL;
	if (version != NULL) {
		queue *item;
		QUEUE_FOREACH (item, &database->files) {
			struct vfsMainFile *reader = QUEUE_DATA(item, struct vfsMainFile, link);
			if (reader->database == database && reader->sharedMask != 0) {
				move_to(reader, &version->database);
				version->database.open_count++;
			}
		}
		int code = vfsCheckpoint(NULL, file);
		dqlite_assert(code == SQLITE_OK && database->n_pages == version->result_count);
		memcpy(version->result, database->pages, version->result_count * sizeof *version->result);
		version->is_complete = true;
	}
	return is_done || version != NULL;
}

/* If this cannot be done now, the next commit tries again. */
static void end_forced_checkpoint(struct vfsMainFile *file)
{
	checkpoint_beside_readers(file);
	pthread_rwlock_unlock(&file->home->gate);
}

static int try_behind_gate(sqlite3_file *base, int first, int count, int flags)
{
	struct vfsMainFile *file = (struct vfsMainFile *)base;
	PASS_GATE(file->home);
	if (file->database != file->home && first == VFS__WAL_WRITE_LOCK && (flags & SQLITE_SHM_LOCK) != 0) {
		return SQLITE_BUSY_SNAPSHOT;
	}
	int code = vfsMainFileShmLock(base, first, count, flags);
	note_version(file, flags, code);
	return_if_unlocked(file);
	return code;
}

static int lock_behind_gate(sqlite3_file *base, int first, int count, int flags)
{
	struct vfsMainFile *file = (struct vfsMainFile *)base;
	int code, attempts = 0;
	while ((code = try_behind_gate(base, first, count, flags)) == SQLITE_BUSY && first == VFS__WAL_WRITE_LOCK &&
	       file->home->ahead.writer == file && quorate_waits_for_reader(attempts++)) {
	}
	return code;
}

static int map_behind_gate(sqlite3_file *base, int region, int size, int extends, void volatile **mapped)
{
	/* Behind the gate, no allocation may wait for the loop. */
	extern _Thread_local struct client *quorate_running;
	struct client *client = quorate_running;
	quorate_running = NULL;
	PASS_GATE(((struct vfsMainFile *)base)->home);
	int code = vfsMainFileShmMap(base, region, size, extends, mapped);
	quorate_running = client;
	return code;
}

/* On the loop. */
static void add_file(struct vfsMainFile *file)
{
	file->home = file->database;
	mtx_lock(&file->home->mtx);
	queue_insert_tail(&file->home->files, &file->link);
	mtx_unlock(&file->home->mtx);
}

static void remove_file(struct vfsMainFile *file)
{
	PASS_GATE(file->home);
	quorate_end_writing(&file->base);
	return_if_unlocked(file);
	mtx_lock(&file->home->mtx);
	queue_remove(&file->link);
	mtx_unlock(&file->home->mtx);
}
