/* How much data the disk can hold, and room for a snapshot. */
#include "chores.h"
#include "disk/disk.h"
#include "node.h"
#include "requests/requests.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "src/raft/uv.h"

/* The directory of a node without data: the open segments and the least log, twice. */
#define BASE_SIZE (64 * MIB)
/* Two snapshots, a third that is being written, and a commit of all the data in the log behind each of the two. */
#define COPIES 5
/* What a node needs without data, of memory and of addresses. The lists of its pages take 2% of the data, and may have most of the
 * rest: 256 MiB must do for the copy of a table of 2.5 GB. */
#define BASE_MEMORY (96 * MIB)
#define BASE_ADDRESSES (224 * MIB)
#define DATA_FOR_MEMORY 36
/* Milliseconds. */
#define MEASURE_PAUSE 10000
/* A writer waits so long for the spare files to go, which they do only between two snapshots. */
#define ROOM_PATIENCE 30000
#define ROOM_RETRY 10
/* A snapshot can fail for other reasons than room, and each try may write all the data. */
#define EARLY_TRIES 3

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

static uint64_t room_for_snapshot(uint64_t size)
{
	return size / SLOT_SIZE * PAGED_STRIDE + (size < ROOM_FOR_SEGMENTS ? size : ROOM_FOR_SEGMENTS);
}

bool quorate_make_room(struct raft_io *io, uint64_t size)
{
	struct uv *files = io->impl;
	uint64_t needed = room_for_snapshot(size);
	if (free_space(files->dir) < needed) {
		remove_spare_files(files);
	}
	return free_space(files->dir) >= needed;
}

/* Returns the bytes of the files without a name that this process has open in a directory: those that raft has removed, and the
 * temporary ones. What cannot be learned counts as none. */
static uint64_t size_without_names(int directory)
{
	char number[16], own[PATH_MAX], path[PATH_MAX];
	DIR *descriptors = opendir("/proc/self/fd");
	int listed = descriptors == NULL ? -1 : dirfd(descriptors);
	snprintf(number, sizeof number, "%d", directory);
	ssize_t length = listed < 0 ? 0 : readlinkat(listed, number, own, sizeof own);
	uint64_t bytes = 0;
	/* A file may be open several times. */
	ino_t *known = NULL;
	size_t count = 0;
	for (const struct dirent *entry; length > 0 && (entry = readdir(descriptors)) != NULL;) {
		struct stat status;
		if (readlinkat(listed, entry->d_name, path, sizeof path) <= length || path[length] != '/' ||
		    memcmp(path, own, (size_t)length) != 0 || fstatat(listed, entry->d_name, &status, 0) != 0 || !S_ISREG(status.st_mode) ||
		    status.st_nlink != 0) {
			continue;
		}
		size_t i = 0;
		while (i < count && known[i] != status.st_ino) {
			i++;
		}
		ino_t *more = i < count ? NULL : realloc(known, (count + 1) * sizeof *known);
		if (more != NULL) {
			known = more;
			known[count++] = status.st_ino;
			bytes += (uint64_t)status.st_blocks * 512;
		}
	}
	free(known);
	if (descriptors != NULL) {
		closedir(descriptors);
	}
	return bytes;
}

/* A closed segment begins with an index of 16 digits. The user may keep other files in the directory. */
static bool is_of_raft(const char *name)
{
	return strspn(name, "0123456789") == 16 || strncmp(name, "open-", 5) == 0 || strncmp(name, "snapshot-", 9) == 0 ||
	       strncmp(name, "tmp-", 4) == 0;
}

/* Returns the free space and what the node takes, or 0. In this order, the bytes of a file that grows, is removed or is closed meanwhile
 * may be missed, but do not count twice. */
static uint64_t capacity_of(const char *directory)
{
	DIR *listing = opendir(directory);
	if (listing == NULL) {
		return 0;
	}
	int descriptor = dirfd(listing);
	uint64_t before = free_space(directory), bytes = size_without_names(descriptor);
	for (const struct dirent *entry; descriptor >= 0 && (entry = readdir(listing)) != NULL;) {
		struct stat status;
		if (is_of_raft(entry->d_name) && fstatat(descriptor, entry->d_name, &status, AT_SYMLINK_NOFOLLOW) == 0 &&
		    S_ISREG(status.st_mode)) {
			bytes += (uint64_t)status.st_blocks * 512;
		}
	}
	closedir(listing);
	uint64_t after = free_space(directory);
	return bytes + (before < after ? before : after);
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
	/* The blocks of a file are free only some time after its end, so one low measurement proves nothing. */
	if (measuring->capacity != 0 && measuring->began >= disk->period_end) {
		disk->capacity = disk->most_in_period;
		disk->most_in_period = 0;
		disk->period_end = measuring->began + MEASURE_PAUSE;
	}
	disk->most_in_period = measuring->capacity > disk->most_in_period ? measuring->capacity : disk->most_in_period;
	disk->capacity = measuring->capacity > disk->capacity ? measuring->capacity : disk->capacity;
	disk->free = measuring->free;
	/* Room that returns during the pause is for the snapshot. The log would take it, and then nothing could shorten the log. */
	bool awaits_room = quorate_now() < disk->next_snapshot && disk->early_tries < EARLY_TRIES;
	bool is_stale = disk->snapshot_at > measuring->began;
	if (awaits_room && !is_stale && disk->free >= room_for_snapshot(disk->failed_size)) {
		disk->next_snapshot = 0;
		disk->early_tries++;
	}
	disk->next_measure = is_stale || awaits_room ? 0 : quorate_now() + MEASURE_PAUSE;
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

struct clearing {
	struct chore chore;
	struct patches *patches;
};

static void clear(struct chore *chore)
{
	remove_spare_files(((struct clearing *)chore)->patches->node->raft_io.impl);
}

static void on_cleared(struct chore *chore)
{
	struct on_disk *disk = &((struct clearing *)chore)->patches->disk;
	disk->is_clearing = disk->wants_room = false;
	free(chore);
}

static void clear_if_wanted(struct patches *patches)
{
	const struct raft *raft = &patches->node->raft;
	bool is_due = patches->disk.wants_room && !patches->disk.is_clearing && patches->node->running &&
		      raft->snapshot.pending.term == 0 && raft->snapshot.put.data == NULL;
	struct clearing *clearing = is_due ? malloc(sizeof *clearing) : NULL;
	if (clearing != NULL) {
		*clearing = (struct clearing){ { .run = clear, .done = on_cleared }, patches };
		patches->disk.is_clearing = true;
		quorate_begin_chore_on_files(patches, &clearing->chore);
	}
}

void quorate_await_room(struct patches *patches)
{
	patches->disk.wants_room = true;
	for (int waited = 0; patches->disk.wants_room && waited < ROOM_PATIENCE; waited += ROOM_RETRY) {
		if (quorate_running != NULL && quorate_must_abort(quorate_running)) {
			return;
		}
		nanosleep(&(struct timespec){ .tv_nsec = ROOM_RETRY * 1000000L }, NULL);
	}
}

void quorate_watch_room(struct patches *patches)
{
	clear_if_wanted(patches);
	measure_if_due(patches);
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
