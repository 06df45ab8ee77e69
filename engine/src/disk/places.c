/* The files that have pages, and the places in them.
 *
 * A place has the number of its file in the upper 16 bits, then the offset, and a set lowest bit. No page has an odd address, and no
 * process such a high one, so a place that is taken for a page faults at once. */
#include "chores.h"
#include "disk/disk.h"
#include "node.h"
#include "raft/raft.h"
#include "readers/readers.h"
#include "requests/requests.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define FILE_SHIFT 48
#define MOST_FILES (1 << 16)

struct stored_file {
	uint64_t number;
	int descriptor;
	uint32_t *sums;
	/* Its places, and whoever has made it. */
	uint64_t users;
	struct arena *arena;
	/* For local readers. It may be NULL. */
	struct shared_file *shared;
	/* Where a read has failed, and its code of errno, or 0. */
	_Atomic uint64_t failed_at;
	atomic_int failure;
	queue link;
	char name[NAME_SIZE];
};

/* Those of all nodes of the process. The first is never used. */
static struct stored_file *_Atomic files[MOST_FILES];
static _Atomic uint64_t pages_read;

static struct stored_file *file_of(const void *place)
{
	return files[(uint64_t)(uintptr_t)place >> FILE_SHIFT];
}

static uint64_t offset_of(const void *place)
{
	return ((uint64_t)(uintptr_t)place & ((UINT64_C(1) << FILE_SHIFT) - 1)) >> 1;
}

static void share(struct stored_file *file, const char *directory)
{
	struct stat status;
	if (directory != NULL && fstat(file->descriptor, &status) == 0 && (file->shared = quorate_arena_take(file->arena)) != NULL) {
		*file->shared = (struct shared_file){ .device = status.st_dev, .inode = status.st_ino, .is_snapshot = file->sums == NULL };
		snprintf(file->shared->path, sizeof file->shared->path, "%s/%s", directory, file->name);
	}
}

bool quorate_is_on_disk(const struct patches *patches)
{
	return patches != NULL && patches->disk.is_used;
}

bool quorate_is_cold(const struct raft_entry *entry)
{
	return entry->buf.base == NULL && entry->buf.len > 0;
}

struct stored_file *quorate_adopt_file(struct patches *patches, int descriptor, const char *name, uint32_t *sums)
{
	struct stored_file *file = calloc(1, sizeof *file);
	uint64_t number = 1;
	while (file != NULL && number < MOST_FILES &&
	       (files[number] != NULL || !atomic_compare_exchange_strong(&files[number], &(struct stored_file *){ NULL }, file))) {
		number++;
	}
	if (file == NULL || number == MOST_FILES) {
		quorate_close_slowly(descriptor);
		free(sums);
		free(file);
		return NULL;
	}
	*file = (struct stored_file){
		.number = number, .descriptor = descriptor, .sums = sums, .users = 1, .arena = quorate_arena_use(patches->arena)
	};
	snprintf(file->name, sizeof file->name, "%s", name);
	share(file, patches->disk.path);
	queue_insert_tail(&patches->disk.files, &file->link);
	return file;
}

void quorate_release_file(struct stored_file *file)
{
	if (file == NULL || --file->users > 0) {
		return;
	}
	queue_remove(&file->link);
	files[file->number] = NULL;
	if (file->shared != NULL) {
		quorate_arena_give_back(file->arena, quorate_arena_slot_of(file->arena, file->shared));
	}
	quorate_arena_release(file->arena);
	quorate_close_slowly(file->descriptor);
	free(file->sums);
	free(file);
}

void *quorate_new_place(struct stored_file *file, uint64_t offset)
{
	file->users++;
	return (void *)(uintptr_t)(file->number << FILE_SHIFT | offset << 1 | 1);
}

void quorate_keep_place(void *place)
{
	file_of(place)->users++;
}

void quorate_free_place(void *place)
{
	quorate_release_file(file_of(place));
}

bool quorate_is_in_snapshot(const void *place)
{
	return file_of(place)->sums == NULL;
}

struct shared_page quorate_share_place(const void *place)
{
	const struct stored_file *file = file_of(place);
	uint64_t offset = offset_of(place);
	return (struct shared_page){ .slot = quorate_arena_slot_of(file->arena, file->shared),
				     .position = file->sums == NULL ? offset : offset << 32 | file->sums[offset / SLOT_SIZE] };
}

/* Returns how many of the pages lie side by side in their file. */
static size_t count_run(void *const *pages, size_t count)
{
	uintptr_t step = 2 * (file_of(pages[0])->sums == NULL ? PAGED_STRIDE : SLOT_SIZE);
	size_t run = 1;
	while (run < count && run < MOST_IN_RUN && (uintptr_t)pages[run] == (uintptr_t)pages[run - 1] + step) {
		run++;
	}
	return run;
}

bool quorate_read_places(void *const *pages, size_t count, char *bytes)
{
	for (size_t i = 0, run; i < count; i += run) {
		run = 1;
		if (!quorate_is_place(pages[i])) {
			continue;
		}
		struct stored_file *file = file_of(pages[i]);
		uint64_t offset = offset_of(pages[i]);
		run = count_run(pages + i, count - i);
		pages_read += run;
		int code = quorate_read_run(file->descriptor, offset, run, file->sums == NULL ? NULL : &file->sums[offset / SLOT_SIZE],
					    true, bytes + i * SLOT_SIZE);
		if (code != 0) {
			file->failed_at = offset;
			file->failure = code;
			return false;
		}
	}
	return true;
}

int quorate_read_place(void *place, void *bytes, int size)
{
	char page[SLOT_SIZE];
	if (!quorate_read_places(&place, 1, size == SLOT_SIZE ? bytes : page)) {
		if (quorate_running != NULL) {
			quorate_explain(quorate_running, SQLITE_IOERR, IS_DAMAGED, DAMAGE);
		}
		return IS_DAMAGED;
	}
	if (size < SLOT_SIZE) {
		memcpy(bytes, page, (size_t)size);
	}
	return SQLITE_OK;
}

void quorate_check_files(struct patches *patches)
{
	queue *item;
	QUEUE_FOREACH (item, &patches->disk.files) {
		const struct stored_file *file = QUEUE_DATA(item, struct stored_file, link);
		if (file->failure != 0) {
			char cause[RAFT_ERRMSG_BUF_SIZE];
			snprintf(cause, sizeof cause, "%s is damaged near byte %" PRIu64 ": %s", file->name, (uint64_t)file->failed_at,
				 quorate_fault_of_file(file->failure));
			return quorate_give_up(&patches->node->raft_io, cause);
		}
	}
}

bool quorate_keeps_removed_files(struct patches *patches)
{
	queue *item;
	QUEUE_FOREACH (item, &patches->disk.files) {
		struct stat status;
		if (fstat(QUEUE_DATA(item, struct stored_file, link)->descriptor, &status) == 0 && status.st_nlink == 0) {
			return true;
		}
	}
	return false;
}

/* A database with a connection outlives its node. */
void quorate_forget_files(struct patches *patches)
{
	while (!queue_empty(&patches->disk.files)) {
		queue *item = queue_head(&patches->disk.files);
		queue_remove(item);
		queue_init(item);
	}
}

uint64_t quorate_pages_read(void)
{
	return pages_read;
}
