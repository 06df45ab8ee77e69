/* Keeps the messages of a result that had to be made before its client reads them.
 *
 * Their file is in the node's directory, where its data may be stored. It has no name, so not even a crash leaves it behind. */
#include "node.h"
#include "requests/requests.h"
#include "requests/threads.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "src/raft/uv.h"

/* The bytes that gather in memory before they move to the file. */
#define STEP (1 << 20)
/* Where there is no file to be had, a connection holds so many bytes, and so many times the size of its database. */
#define MOST_HELD (INT64_C(128) << 20)
#define HELD_COPIES 4
#define MOST_FILES 64
/* The disk keeps room for the log, and for snapshots of the database. */
#define ROOM_FOR_LOG (UINT64_C(256) << 20)
#define SNAPSHOTS 2

struct part {
	struct part *next;
	/* These two are written together. */
	size_t size;
	char bytes[];
};

/* The bytes of all files of the process. They leave as many free. */
static _Atomic uint64_t on_disk;

static void free_first(struct client *client, struct spool *spool)
{
	struct part *part = spool->first;
	spool->first = part->next;
	spool->held -= part->size;
	client->parking.spools.held -= part->size;
	sqlite3_free(part);
}

/* Returns 0 or an errno, as do the next two. */
static int transfer(int file, bool writes, char *bytes, size_t size, uint64_t offset)
{
	for (size_t done = 0; done < size;) {
		off_t at = (off_t)(offset + done);
		ssize_t count = writes ? pwrite(file, bytes + done, size - done, at) : pread(file, bytes + done, size - done, at);
		if (count > 0) {
			done += (size_t)count;
		} else if (count == 0 || errno != EINTR) {
			return count == 0 ? EIO : errno;
		}
	}
	return 0;
}

static int find_room(struct client *client, struct spool *spool)
{
	if (!spool->has_file) {
		if (client->parking.spools.files == MOST_FILES) {
			return EMFILE;
		}
		const struct uv *files = client->patches->node->raft_io.impl;
		if ((spool->file = open(files->dir, O_TMPFILE | O_EXCL | O_RDWR | O_CLOEXEC, 0600)) < 0) {
			return errno;
		}
		spool->has_file = true;
		client->parking.spools.files++;
	}
	struct statvfs disk;
	if (fstatvfs(spool->file, &disk) != 0) {
		return errno;
	}
	uint64_t needed = on_disk + 2 * spool->held + ROOM_FOR_LOG + SNAPSHOTS * (uint64_t)client->memory.database_size;
	return (uint64_t)disk.f_bavail * disk.f_frsize < needed ? ENOSPC : 0;
}

static int move_to_file(struct client *client, struct spool *spool)
{
	int error = find_room(client, spool);
	while (error == 0 && spool->first != NULL) {
		size_t size = sizeof spool->first->size + spool->first->size;
		error = transfer(spool->file, true, (char *)spool->first + offsetof(struct part, size), size, spool->written);
		if (error == 0) {
			spool->written += size;
			on_disk += size;
			free_first(client, spool);
		}
	}
	return error;
}

bool quorate_spool_put(struct client *client, struct spool *spool, const struct buffer *message)
{
	struct part *part = sqlite3_malloc64(sizeof *part + message->offset);
	if (part == NULL) {
		return false;
	}
	*part = (struct part){ .size = message->offset };
	memcpy(part->bytes, message->data, part->size);
	*(spool->first == NULL ? &spool->first : &spool->last->next) = part;
	spool->last = part;
	spool->held += part->size;
	client->parking.spools.held += part->size;
	if (spool->held >= STEP && spool->error == 0) {
		spool->error = move_to_file(client, spool);
	}
	return true;
}

bool quorate_spool_is_full(const struct client *client, const struct spool *spool)
{
	return spool->error != 0 && client->parking.spools.held >= (size_t)(MOST_HELD + HELD_COPIES * client->memory.database_size);
}

bool quorate_spool_is_empty(const struct spool *spool)
{
	return spool->read == spool->written && spool->first == NULL;
}

int quorate_spool_take(struct client *client, struct spool *spool, struct buffer *buffer)
{
	bool is_in_file = spool->read < spool->written;
	size_t size = is_in_file ? 0 : spool->first->size;
	int error = is_in_file ? transfer(spool->file, false, (char *)&size, sizeof size, spool->read) : 0;
	if (error != 0 || (is_in_file && size > spool->written - spool->read - sizeof size)) {
		return error != 0 ? error : EIO;
	}
	char *place = buffer__advance(buffer, size);
	if (place == NULL) {
		return ENOMEM;
	}
	if (is_in_file) {
		spool->read += sizeof size + size;
		return transfer(spool->file, false, place, size, spool->read - size);
	}
	memcpy(place, spool->first->bytes, size);
	free_first(client, spool);
	return 0;
}

static void *close_file(void *file)
{
	close((int)(intptr_t)file);
	return NULL;
}

void quorate_spool_clear(struct client *client, struct spool *spool)
{
	while (spool->first != NULL) {
		free_first(client, spool);
	}
	if (spool->has_file) {
		client->parking.spools.files--;
		on_disk -= spool->written;
		if (!quorate_start_thread(NULL, close_file, (void *)(intptr_t)spool->file)) {
			close(spool->file);
		}
	}
	*spool = (struct spool){ 0 };
}
