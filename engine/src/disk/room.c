/* How much data the disk can hold, and room for a snapshot. */
#include "chores.h"
#include "disk/disk.h"
#include "node.h"
#include "requests/requests.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "src/raft/uv.h"

/* A snapshot leaves this for the open segments. */
#define ROOM_FOR_LOG (32 * MIB)
/* The directory of a node without data: the open segments and the least log. */
#define BASE_SIZE (96 * MIB)
/* Two snapshots, a third that is being written, two thirds of the data in the log, and a sort of all of it. */
#define COPIES 5
/* What a node needs without data, of memory and of addresses. The lists of its pages may take half of the rest. */
#define BASE_MEMORY (96 * MIB)
#define BASE_ADDRESSES (224 * MIB)
#define DATA_FOR_MEMORY 20
/* Milliseconds. */
#define MEASURE_PAUSE 10000

/* A file system that tells nothing has room. */
static uint64_t free_space(const char *directory)
{
	struct statvfs disk;
	return statvfs(directory, &disk) != 0 || disk.f_blocks == 0 ? UNLIMITED : (uint64_t)disk.f_bavail * disk.f_frsize;
}

/* What cannot be removed only leaves less room. */
static void remove_spare_files(struct uv *files)
{
	struct uvSnapshotInfo *snapshots;
	struct uvSegmentInfo *segments;
	size_t count, segment_count;
	char message[RAFT_ERRMSG_BUF_SIZE], name[NAME_SIZE];
	if (UvList(files->dir, &snapshots, &count, &segments, &segment_count, message) != 0) {
		return;
	}
	for (size_t i = 0; i + 1 < count; i++) {
		uvSnapshotFilenameOf(&snapshots[i], name);
		UvFsRemoveFile(files->dir, snapshots[i].filename, message);
		UvFsRemoveFile(files->dir, name, message);
	}
	/* A start has listed the segments already. */
	if (count > 0 && segment_count > 0 && files->state == UV__ACTIVE) {
		uvSegmentKeepTrailing(files, segments, segment_count, snapshots[count - 1].index, 1, message);
	}
	UvFsSyncDir(files->dir, message);
	raft_free(snapshots);
	raft_free(segments);
}

bool quorate_make_room(struct raft_io *io, uint64_t size)
{
	struct uv *files = io->impl;
	uint64_t needed = size / SLOT_SIZE * PAGED_STRIDE + (size < ROOM_FOR_LOG ? size : ROOM_FOR_LOG);
	if (free_space(files->dir) < needed) {
		remove_spare_files(files);
	}
	return free_space(files->dir) >= needed;
}

static uint64_t capacity_of(const char *directory)
{
	uint64_t bytes = free_space(directory);
	DIR *listing = opendir(directory);
	int descriptor = listing == NULL ? -1 : dirfd(listing);
	for (const struct dirent *entry; descriptor >= 0 && (entry = readdir(listing)) != NULL;) {
		struct stat status;
		if (fstatat(descriptor, entry->d_name, &status, AT_SYMLINK_NOFOLLOW) == 0 && S_ISREG(status.st_mode)) {
			bytes += (uint64_t)status.st_blocks * 512;
		}
	}
	if (listing != NULL) {
		closedir(listing);
	}
	return listing == NULL ? 0 : bytes;
}

struct measuring {
	struct chore chore;
	struct patches *patches;
	uint64_t began, capacity, free;
};

static void measure(struct chore *chore)
{
	struct measuring *measuring = (struct measuring *)chore;
	const struct uv *files = measuring->patches->node->raft_io.impl;
	measuring->capacity = capacity_of(files->dir);
	measuring->free = free_space(files->dir);
}

static void on_measured(struct chore *chore)
{
	struct measuring *measuring = (struct measuring *)chore;
	struct on_disk *disk = &measuring->patches->disk;
	disk->capacity = measuring->capacity == 0 ? disk->capacity : measuring->capacity;
	disk->free = measuring->free;
	disk->next_measure = disk->snapshot_at > measuring->began ? 0 : quorate_now() + MEASURE_PAUSE;
	free(measuring);
}

static void measure_if_due(struct patches *patches)
{
	struct on_disk *disk = &patches->disk;
	struct measuring *measuring = quorate_now() < disk->next_measure ? NULL : malloc(sizeof *measuring);
	if (measuring != NULL) {
		*measuring = (struct measuring){ { .run = measure, .done = on_measured }, .patches = patches, .began = quorate_now() };
		disk->next_measure = UINT64_MAX;
		if (patches->node->running) {
			quorate_begin_chore_on_files(patches, &measuring->chore);
		} else {
			measure(&measuring->chore);
			on_measured(&measuring->chore);
		}
	}
}

void quorate_watch_room(struct patches *patches)
{
	struct page_totals pages;
	quorate_count_pages(&patches->node->vfs, &pages);
	measure_if_due(patches);
	if (patches->node->running && patches->disk.free < 2 * pages.data_size + BASE_SIZE && quorate_keeps_removed_files(patches)) {
		quorate_end_readers_of_files(patches, patches->disk.snapshot_at);
	}
}

uint64_t quorate_disk_limit(struct patches *patches)
{
	measure_if_due(patches);
	int64_t capacity = (int64_t)patches->disk.capacity, memory = (int64_t)quorate_memory_size(),
		addresses = (int64_t)quorate_address_size();
	int64_t for_lists =
		quorate_least(memory - quorate_least(memory / 2, BASE_MEMORY), addresses - quorate_least(addresses, BASE_ADDRESSES));
	int64_t by_disk = (capacity - quorate_least(capacity, BASE_SIZE)) / COPIES;
	return (uint64_t)(for_lists < by_disk / DATA_FOR_MEMORY ? for_lists * DATA_FOR_MEMORY : by_disk) / MIB * MIB;
}
