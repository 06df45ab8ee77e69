/* The temporary files of a node: for sorts, temporary tables, the journals of statements, and VACUUM.
 *
 * Such a file is in the memory of its connection, up to a generous size for all that the connection holds, or until the node is short of
 * memory. The rest is in a file without a name (nameless.c), or in memory too if there is no room for that. */
#include "limits/limits.h"
#include "requests/requests.h"

#include <stdlib.h>
#include <string.h>

#define PART_SIZE (64 << 10)
/* A connection may hold so many bytes before its files move, in each kind of storage, and no more than a fraction of the memory. */
#define MOST_IN_MEMORY (256 * MIB)
#define MOST_ON_DISK (16 * MIB)
#define MEMORY_FRACTION 16
/* While the disk has no room, it is asked again for one of so many parts. */
#define PARTS_PER_TRY 64

/* Stands for a part that is on the disk, at its own offset. A part that is NULL has only zeros. */
static char on_disk[1];

struct temporary {
	sqlite3_file base;
	char **parts;
	size_t count;
	int64_t size, threshold;
	struct nameless file;
};

static bool has_room_on_disk(struct temporary *file, size_t index)
{
	struct client *client = quorate_running;
	bool is_large = client != NULL && (quorate_memory_held(client) > file->threshold || file->file.is_open ||
					   quorate_is_short_of_memory() || quorate_crowd_is_full());
	return is_large && (file->file.error == 0 || index % PARTS_PER_TRY == 0) &&
	       quorate_nameless_grow(client, &file->file, PART_SIZE) == 0;
}

static char *make_part(struct temporary *file, size_t index)
{
	if (index >= file->count) {
		size_t count = 2 * index + 1;
		char **parts = sqlite3_realloc64(file->parts, count * sizeof *parts);
		if (parts == NULL) {
			return NULL;
		}
		memset(parts + file->count, 0, (count - file->count) * sizeof *parts);
		file->parts = parts;
		file->count = count;
	}
	if (file->parts[index] == NULL && has_room_on_disk(file, index)) {
		file->parts[index] = on_disk;
	} else if (file->parts[index] == NULL && (file->parts[index] = sqlite3_malloc(PART_SIZE)) != NULL) {
		memset(file->parts[index], 0, PART_SIZE);
	}
	return file->parts[index];
}

static int transfer(struct temporary *file, bool writes, char *bytes, size_t size, uint64_t offset)
{
	for (size_t length; size > 0; size -= length, bytes += length, offset += length) {
		size_t index = (size_t)(offset / PART_SIZE), within = offset % PART_SIZE;
		length = size < PART_SIZE - within ? size : PART_SIZE - within;
		char *part = writes ? make_part(file, index) : index < file->count ? file->parts[index] : NULL;
		if (part == on_disk) {
			if (quorate_nameless_transfer(&file->file, writes, bytes, length, offset) != 0) {
				return writes ? SQLITE_IOERR_WRITE : SQLITE_IOERR_READ;
			}
		} else if (part != NULL) {
			memcpy(writes ? part + within : bytes, writes ? bytes : part + within, length);
		} else if (writes) {
			return SQLITE_NOMEM;
		} else {
			memset(bytes, 0, length);
		}
	}
	return SQLITE_OK;
}

static int read_file(sqlite3_file *base, void *bytes, int size, sqlite3_int64 offset)
{
	struct temporary *file = (struct temporary *)base;
	int64_t present = offset >= file->size ? 0 : quorate_least(size, file->size - offset);
	memset((char *)bytes + present, 0, (size_t)(size - present));
	int code = transfer(file, false, bytes, (size_t)present, (uint64_t)offset);
	return code == SQLITE_OK && present < size ? SQLITE_IOERR_SHORT_READ : code;
}

static int write_file(sqlite3_file *base, const void *bytes, int size, sqlite3_int64 offset)
{
	struct temporary *file = (struct temporary *)base;
	int code = transfer(file, true, (char *)bytes, (size_t)size, (uint64_t)offset);
	file->size = code == SQLITE_OK && offset + size > file->size ? offset + size : file->size;
	return code;
}

/* SQLite reads no byte behind the new end before it has written it. */
static int truncate_file(sqlite3_file *base, sqlite3_int64 size)
{
	struct temporary *file = (struct temporary *)base;
	for (size_t index = (size_t)((size + PART_SIZE - 1) / PART_SIZE); index < file->count; index++) {
		if (file->parts[index] != on_disk || size == 0) {
			sqlite3_free(file->parts[index] == on_disk ? NULL : file->parts[index]);
			file->parts[index] = NULL;
		}
	}
	if (size == 0) {
		quorate_nameless_close(&file->file);
	}
	file->size = size;
	return SQLITE_OK;
}

static int close_file(sqlite3_file *base)
{
	truncate_file(base, 0);
	sqlite3_free(((struct temporary *)base)->parts);
	return SQLITE_OK;
}

static int get_size(sqlite3_file *base, sqlite3_int64 *size)
{
	*size = ((struct temporary *)base)->size;
	return SQLITE_OK;
}

static int do_nothing(sqlite3_file *base, int number)
{
	(void)base, (void)number;
	return SQLITE_OK;
}

static int check_lock(sqlite3_file *base, int *is_reserved)
{
	(void)base;
	*is_reserved = 0;
	return SQLITE_OK;
}

static int control(sqlite3_file *base, int request, void *argument)
{
	(void)base, (void)request, (void)argument;
	return SQLITE_NOTFOUND;
}

static int give_zero(sqlite3_file *base)
{
	(void)base;
	return 0;
}

static const sqlite3_io_methods methods = {
	.iVersion = 1,
	.xClose = close_file,
	.xRead = read_file,
	.xWrite = write_file,
	.xTruncate = truncate_file,
	.xSync = do_nothing,
	.xFileSize = get_size,
	.xLock = do_nothing,
	.xUnlock = do_nothing,
	.xCheckReservedLock = check_lock,
	.xFileControl = control,
	.xSectorSize = give_zero,
	.xDeviceCharacteristics = give_zero,
};

int quorate_open_temporary(sqlite3_vfs *vfs, sqlite3_file *base)
{
	static _Atomic int64_t threshold;
	PRE((size_t)vfs->szOsFile >= sizeof(struct temporary));
	if (threshold == 0) {
		threshold = quorate_least(MOST_IN_MEMORY,
					  quorate_least((int64_t)quorate_memory_size(), (int64_t)quorate_address_size()) / MEMORY_FRACTION);
	}
	bool is_on_disk = quorate_running != NULL && quorate_running->is_on_disk;
	*(struct temporary *)base =
		(struct temporary){ .base = { &methods }, .threshold = is_on_disk ? quorate_least(threshold, MOST_ON_DISK) : threshold };
	return SQLITE_OK;
}
