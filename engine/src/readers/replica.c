/* A database in a node's shared file (shared.h), as a read-only file of SQLite in another process, or in the same one.
 *
 * The file has no WAL. Its change counter is the number of the last commit, by which SQLite sees whether its cache is valid. Pages
 * are read with pread, so the process maps two slots and no more. */
#include "disk/runs.h"
#include "readers/readers.h"
#include "requests/requests.h"

#include <fcntl.h>
#include <linux/futex.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include "src/lib/byte.h"

/* How often a reader looks at the sequence while the node changes something, and how often it gives way to the node. */
#define SPINS 2000
#define YIELDS 4

/* Offsets in the header of a database. */
#define FORMAT_VERSIONS 18
#define CHANGE_COUNTER 24
#define PAGE_COUNT 28
#define SCHEMA_VERSION 40
#define VALID_FOR 92

struct file {
	sqlite3_file base;
	struct replica *replica;
};

static bool read_slot(const struct replica *replica, uint32_t slot, size_t offset, void *bytes, size_t size)
{
	return slot != 0 && pread(replica->file, bytes, size, (off_t)slot * SLOT_SIZE + (off_t)offset) == (ssize_t)size;
}

/* The system's pages may be larger than a slot. */
static const void *map_slot(int file, uint32_t slot)
{
	size_t size = (size_t)sysconf(_SC_PAGESIZE);
	off_t offset = (off_t)slot * SLOT_SIZE, start = offset - offset % (off_t)size;
	char *map = mmap(NULL, size, PROT_READ, MAP_SHARED, file, start);
	return map == MAP_FAILED ? NULL : map + (offset - start);
}

static void unmap_slot(const void *slot)
{
	size_t size = (size_t)sysconf(_SC_PAGESIZE);
	if (slot != NULL) {
		munmap((void *)((uintptr_t)slot / size * size), size);
	}
}

/* Begins to read what the node may change. Returns false if it is changing something for long. */
static bool begin_reading(const struct replica *replica, uint64_t *sequence)
{
	for (int attempt = 0; attempt < SPINS + YIELDS; attempt++) {
		if ((*sequence = replica->node->sequence) % 2 == 0) {
			return true;
		}
		if (attempt >= SPINS) {
			sched_yield();
		}
	}
	return false;
}

static bool was_whole(const struct replica *replica, uint64_t sequence)
{
	atomic_thread_fence(memory_order_acquire);
	return replica->node->sequence == sequence;
}

bool quorate_replica_is_gone(const struct replica *replica)
{
	return (replica->node->owner & FUTEX_TID_MASK) == 0 || (replica->database != NULL && replica->database->token != replica->token);
}

/* Each step is checked, since a list that changes could lead anywhere. */
static bool find(struct replica *replica, const char *name)
{
	struct shared_database found = { 0 };
	uint64_t sequence;
	bool is_whole = begin_reading(replica, &sequence);
	for (uint32_t slot = replica->node->first_database; is_whole; slot = found.next) {
		is_whole = read_slot(replica, slot, 0, &found, offsetof(struct shared_database, branches)) && was_whole(replica, sequence);
		if (is_whole && strncmp(found.name, name, sizeof found.name) == 0) {
			replica->token = found.token;
			replica->database = map_slot(replica->file, slot);
			return replica->database != NULL;
		}
	}
	return false;
}

enum read_result quorate_replica_open(struct replica *replica, int file, const char *name, bool runs_sql)
{
	struct shared_node own = { 0 };
	quorate_describe_process(&own);
	*replica = (struct replica){ .file = file, .node = map_slot(file, 0) };
	if (replica->node == NULL) {
		return NOT_NOW;
	}
	if (quorate_replica_is_gone(replica)) {
		return GONE;
	}
	replica->shares_clock = replica->node->clock == own.clock;
	bool is_usable =
		runs_sql ? strncmp(replica->node->build, own.build, sizeof own.build) == 0 : replica->node->pages_format == PAGES_FORMAT;
	/* The node takes such a name for a URI. */
	return is_usable && strncmp(name, "file:", 5) != 0 && find(replica, name) ? ANSWERED : NOT_NOW;
}

/* Any idle reader would keep all pages of a node that has died. If this fails, they stay until the last one is closed. */
static void empty_file(int file)
{
	char path[48];
	snprintf(path, sizeof path, "/proc/thread-self/fd/%d", file);
	int writable = open(path, O_WRONLY | O_CLOEXEC);
	if (writable >= 0) {
		fallocate(writable, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, lseek(writable, 0, SEEK_END));
		close(writable);
	}
}

void quorate_replica_close(struct replica *replica)
{
	if (replica->node != NULL && (replica->node->owner & FUTEX_OWNER_DIED) != 0) {
		empty_file(replica->file);
	}
	unmap_slot(replica->database);
	unmap_slot(replica->node);
}

bool quorate_replica_take_snapshot(struct replica *replica, uint64_t version)
{
	uint64_t sequence;
	uint32_t last, page_count;
	do {
		if (!begin_reading(replica, &sequence)) {
			return false;
		}
		last = replica->database->commit;
		page_count = replica->database->page_count;
	} while (!was_whole(replica, sequence));
	uint64_t commit = version == 0 ? last : version - replica->token;
	if (commit > last) {
		return false;
	}
	/* The first page has the size. So an earlier commit had the same, or else that page of it can no longer be read. */
	if (commit != replica->commit) {
		replica->commit = (uint32_t)commit;
		replica->page_count = page_count;
	}
	replica->has_missed = false;
	return !quorate_replica_is_gone(replica);
}

/* Returns the entry that the page has had at `sequence`, or NULL. */
static const struct shared_page *find_page(struct replica *replica, uint32_t index, uint64_t sequence)
{
	struct known_strip *strip = &replica->strips[index / STRIP_SIZE % KNOWN_STRIPS];
	if (strip->sequence != sequence || strip->index != index / STRIP_SIZE) {
		uint32_t leaf = index / LEAF_SIZE;
		struct known_leaf *known = &replica->leaves[leaf % KNOWN_LEAVES];
		struct known_leaf found = known->index == leaf ? *known : (struct known_leaf){ .index = leaf };
		strip->sequence = 0;
		if (leaf / BRANCH_SIZE >= MOST_BRANCHES ||
		    (found.slot == 0 && !read_slot(replica, replica->database->branches[leaf / BRANCH_SIZE],
						   leaf % BRANCH_SIZE * sizeof found.slot, &found.slot, sizeof found.slot)) ||
		    !read_slot(replica, found.slot, index % LEAF_SIZE / STRIP_SIZE * sizeof strip->pages, strip->pages,
			       sizeof strip->pages) ||
		    !was_whole(replica, sequence)) {
			return NULL;
		}
		/* A leaf never moves. */
		*known = found;
		strip->index = index / STRIP_SIZE;
		strip->sequence = sequence;
	}
	return &strip->pages[index % STRIP_SIZE];
}

void quorate_replica_end_query(struct replica *replica)
{
	if (replica->stored.is_open) {
		close(replica->stored.descriptor);
	}
	replica->stored.is_open = false;
}

/* In another container, the path may lead nowhere, or to another file. */
static bool open_stored(struct replica *replica, uint32_t slot, uint64_t sequence)
{
	struct shared_file *file = &replica->stored.shared;
	if (replica->stored.slot != slot || replica->stored.sequence != sequence) {
		struct shared_file found;
		if (!read_slot(replica, slot, 0, &found, sizeof found) || !was_whole(replica, sequence)) {
			return false;
		}
		if (found.device != file->device || found.inode != file->inode) {
			quorate_replica_end_query(replica);
		}
		*file = found;
		file->path[sizeof file->path - 1] = '\0';
		replica->stored.slot = slot;
		replica->stored.sequence = sequence;
	}
	if (!replica->stored.is_open) {
		struct stat status;
		replica->stored.is_open =
			(replica->stored.descriptor = open(file->path, O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC)) >= 0;
		if (!replica->stored.is_open || fstat(replica->stored.descriptor, &status) != 0 || status.st_dev != file->device ||
		    status.st_ino != file->inode) {
			quorate_replica_end_query(replica);
		}
	}
	return replica->stored.is_open;
}

/* The caller's thread must not wait for the disk, since nothing could end that at its deadline. */
static bool read_stored(struct replica *replica, const struct shared_page *page, uint64_t sequence, size_t offset, void *bytes, size_t size)
{
	char whole[SLOT_SIZE];
	if (!open_stored(replica, page->slot, sequence)) {
		return false;
	}
	bool is_snapshot = replica->stored.shared.is_snapshot;
	if (quorate_read_run(replica->stored.descriptor, is_snapshot ? page->position : page->position >> 32, 1,
			     is_snapshot ? NULL : &(uint32_t){ (uint32_t)page->position }, false, size == SLOT_SIZE ? bytes : whole) != 0) {
		return false;
	}
	if (size < SLOT_SIZE) {
		memcpy(bytes, whole + offset, size);
	}
	return true;
}

/* Returns false unless the page is still that of the snapshot. */
static bool read_page(struct replica *replica, uint32_t index, size_t offset, void *bytes, size_t size)
{
	uint64_t sequence;
	for (int attempt = 0; attempt < YIELDS && begin_reading(replica, &sequence); attempt++) {
		const struct shared_page *page = find_page(replica, index, sequence);
		bool is_read = page != NULL && page->commit <= replica->commit &&
			       (page->position == 0 ? read_slot(replica, page->slot, offset, bytes, size)
						    : read_stored(replica, page, sequence, offset, bytes, size)) &&
			       !quorate_replica_is_gone(replica);
		if (was_whole(replica, sequence)) {
			return is_read;
		}
	}
	return false;
}

bool quorate_replica_read(struct replica *replica, uint32_t number, void *page)
{
	return read_page(replica, number - 1, 0, page, SLOT_SIZE);
}

bool quorate_replica_schema_version(struct replica *replica, uint32_t *version)
{
	return read_page(replica, 0, SCHEMA_VERSION, version, sizeof *version);
}

static int read_file(sqlite3_file *file, void *bytes, int size, sqlite3_int64 offset)
{
	struct replica *replica = ((struct file *)file)->replica;
	uint8_t *header = bytes;
	/* SQLite compares these bytes with those of the first page that it has read. Any others empty its cache. */
	if (offset == CHANGE_COUNTER && size == sizeof replica->version) {
		BytePutBe32(replica->commit, memcpy(header, replica->version, sizeof replica->version));
		return SQLITE_OK;
	}
	if (offset % SLOT_SIZE + size > SLOT_SIZE ||
	    !read_page(replica, (uint32_t)(offset / SLOT_SIZE), (size_t)(offset % SLOT_SIZE), bytes, (size_t)size)) {
		replica->has_missed = true;
		return SQLITE_IOERR_READ;
	}
	if (offset == 0 && size >= VALID_FOR + 4) {
		header[FORMAT_VERSIONS] = header[FORMAT_VERSIONS + 1] = 1;
		BytePutBe32(replica->commit, header + CHANGE_COUNTER);
		BytePutBe32(replica->page_count, header + PAGE_COUNT);
		BytePutBe32(replica->commit, header + VALID_FOR);
		memcpy(replica->version, header + CHANGE_COUNTER, sizeof replica->version);
	}
	return SQLITE_OK;
}

static int size_of_file(sqlite3_file *file, sqlite3_int64 *size)
{
	*size = (sqlite3_int64)((struct file *)file)->replica->page_count * SLOT_SIZE;
	return SQLITE_OK;
}

static int do_nothing(sqlite3_file *file)
{
	(void)file;
	return 0;
}

static int change_lock(sqlite3_file *file, int level)
{
	(void)file;
	return level <= SQLITE_LOCK_SHARED ? SQLITE_OK : SQLITE_READONLY;
}

static int check_reserved(sqlite3_file *file, int *is_reserved)
{
	(void)file;
	return *is_reserved = 0;
}

static int control(sqlite3_file *file, int operation, void *argument)
{
	(void)file, (void)operation, (void)argument;
	return SQLITE_NOTFOUND;
}

/* Only the database can be opened, and only for reading, so nothing is ever written. */
static int open_file(sqlite3_vfs *vfs, const char *name, sqlite3_file *file, int flags, int *granted)
{
	static const sqlite3_io_methods methods = {
		.iVersion = 1,
		.xClose = do_nothing,
		.xRead = read_file,
		.xFileSize = size_of_file,
		.xLock = change_lock,
		.xUnlock = change_lock,
		.xCheckReservedLock = check_reserved,
		.xFileControl = control,
		.xSectorSize = do_nothing,
		.xDeviceCharacteristics = do_nothing,
	};
	(void)vfs, (void)name;
	struct replica *replica = quorate_running == NULL ? NULL : quorate_running->replica;
	bool is_database = replica != NULL && (flags & SQLITE_OPEN_MAIN_DB) && (flags & SQLITE_OPEN_READONLY);
	*(struct file *)file = (struct file){ .base.pMethods = is_database ? &methods : NULL, .replica = replica };
	if (granted != NULL) {
		*granted = flags;
	}
	return is_database ? SQLITE_OK : SQLITE_CANTOPEN;
}

static int check_access(sqlite3_vfs *vfs, const char *name, int flags, int *exists)
{
	(void)vfs, (void)name, (void)flags;
	return *exists = 0;
}

static int full_name(sqlite3_vfs *vfs, const char *name, int size, char *full)
{
	(void)vfs;
	sqlite3_snprintf(size, full, "%s", name);
	return SQLITE_OK;
}

/* The clock is that of the system's file system. */
static void register_file_system(void)
{
	static sqlite3_vfs vfs;
	sqlite3_vfs *system = sqlite3_vfs_find("unix");
	if (system != NULL) {
		vfs = *system;
		vfs.zName = "quorate-replica";
		vfs.szOsFile = sizeof(struct file);
		vfs.xOpen = open_file;
		vfs.xAccess = check_access;
		vfs.xFullPathname = full_name;
		sqlite3_vfs_register(&vfs, false);
	}
}

int quorate_replica_connect(sqlite3 **db)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	pthread_once(&once, register_file_system);
	return sqlite3_open_v2("replica", db, SQLITE_OPEN_READONLY | READER_MUTEX, "quorate-replica");
}
